"""Compute the offered load: the resources held if every pod started on submission.

A pod holds its request for its run time or, if that is unknown, until its t_end or else the end of the trace.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from ksched.traces.kubernetes.recorded import pods_per_row
from ksched.traces.replaying.nodes import cluster_nodes, there_at_start, whole_millicores
from ksched.traces.times import daemon_rows, open_ended
from ksched.traces.trace import Array, Trace, column, valid

RESOURCES = ("cpu", "memory", "gpu")


@dataclass(frozen=True)
class Curve:
    """A step function: from ``times[i]`` (us) on, ``level[i]`` is held; both int64, times strictly increasing."""

    times: Array
    level: Array

    @property
    def peak(self) -> int:
        """The highest level; 0 without steps."""
        return int(self.level.max(initial=0))

    def mean(self) -> float:
        """Return the time average from the first step to the last."""
        if len(self.times) < 2:
            return 0.0
        widths = np.diff(self.times)
        return float((self.level[:-1].astype(np.float64) * widths).sum() / widths.sum())


class Intervals:
    """Half-open time intervals [start, end)."""

    def __init__(self, starts: Array, ends: Array, *, whole_amounts: bool = False) -> None:
        times = np.concatenate([starts, ends])
        # The order of equal times changes only how fractions are rounded, and a stable sort is far slower.
        self._order = np.argsort(times, kind=None if whole_amounts else "stable")
        times = times[self._order]
        last = np.ones(len(times), dtype=bool)
        last[:-1] = times[1:] != times[:-1]
        self._last = np.flatnonzero(last)
        self.times = times[last]

    def held(self, amounts: Array) -> Curve:
        """Return the total held over time, given each interval's amount."""
        return Curve(self.times, np.cumsum(np.concatenate([amounts, -amounts])[self._order])[self._last])


def concurrency(starts: Array, ends: Array, amounts: Array) -> Curve:
    """Return the total held over time by the intervals [start, end)."""
    return Intervals(starts, ends).held(amounts)


def capacities(trace: Trace) -> dict[str, int]:
    """Return the capacity at the first submission, in millicores, bytes and thousandths of a GPU."""
    nodes = trace.nodes
    count = column(nodes, "count").astype(np.int64) * there_at_start(trace)
    return {
        "cpu": int((column(nodes, "cpu_milli") * count).sum()),
        "memory": int((column(nodes, "memory_b") * count).sum()),
        "gpu": int((column(nodes, "gpu_count").astype(np.int64) * count).sum()) * 1000,
    }


def requests(trace: Trace) -> dict[str, Array]:
    """Return the requests per row of ``pods``, int64[n], in the units of :func:`capacities`."""
    pods = trace.pods
    return {
        "cpu": whole_millicores(column(pods, "cpu_milli")),
        "memory": column(pods, "memory_b"),
        "gpu": column(pods, "gpu_count").astype(np.int64) * column(pods, "gpu_milli"),
    }


def missing_requests(trace: Trace) -> dict[str, tuple[int, str]]:
    """Find pods without cpu or memory, as column -> (count, message). Skip a resource that the nodes lack too."""
    pods = trace.pods
    is_known = valid(pods, "containers")  # a Kubernetes pod may request nothing
    wording = {
        "cpu_milli": f"CPU request{trace.manifest.in_source('cpu')}",
        "memory_b": f"memory request{trace.manifest.in_source('memory')}",
    }
    missing = {name: int((~valid(pods, name) & ~is_known).sum()) for name in wording}
    return {
        name: (count, f"{count:,} of {pods.num_rows:,} pods have no {wording[name]}: replayed as 0")
        for name, count in missing.items()
        if count and (count < pods.num_rows or valid(trace.nodes, name).any())
    }


def lifetimes(trace: Trace) -> tuple[Array, Array, Array]:
    """Return (start us, end us, known) per row of ``pods``. The end equals the start where it is unknown."""
    pods = trace.pods
    start = column(pods, "t_submit")
    run, end = column(pods, "run_us"), column(pods, "t_end")
    has_run, has_end = valid(pods, "run_us"), valid(pods, "t_end")
    ends = np.where(has_run, start + run, np.where(has_end, np.maximum(end, start), start))
    return start, ends, has_run | has_end


def offered_load(trace: Trace, among: Array | None = None) -> dict[str, Curve]:
    """Return the curves of :data:`RESOURCES` and of running ``pods``, optionally for a mask of rows."""
    (start, end, known), (is_open, lasts) = lifetimes(trace), open_ended(trace)
    end, known = np.where(is_open, start + lasts, end), (known | is_open) & (True if among is None else among)
    running = Intervals(start[known], end[known])
    amounts = {**requests(trace), "pods": np.ones(len(known), dtype=np.int64)}
    if daemon_rows(trace).any():
        counts = pods_per_row(trace, cluster_nodes(trace))
        amounts = {name: values * counts for name, values in amounts.items()}
    return {name: running.held(values[known]) for name, values in amounts.items()}
