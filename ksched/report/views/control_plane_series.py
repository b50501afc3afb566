"""The numbers behind the charts of what happens around the policies: faults, start-up by phase, load."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Sequence

import numpy as np
import numpy.typing as npt
import pandas as pd

from ksched.features.control_plane.report import CONTROL_PLANE, QUEUES, REQUESTS, phases
from ksched.features.run_time.report import USAGE
from ksched.features.traffic.report import TRAFFIC
from ksched.report.analysis.comparison import Comparison
from ksched.report.data.results import RunTables
from ksched.report.views.series import bin_means, points, runs_of

MOST_FAULTS = 100
"""Faults marked in a chart; of more those that last longest."""
SLOWEST = 0.01
"""The share of pods whose start is shown beside that of all."""
STARTS = ("in the queue", "then, until it runs", "the same, slowest 1 % of pods")
"""Panels of the chart of start-up times: a long queue would hide all else on one axis."""
LOADS = ("requests to the api-server, per s", "write to etcd, ms", "pods in the scheduler's queue")
"""Panels of the chart of load."""
CALLS = ("lost requests, %", "latency of the others, ms", "traffic between zones, MiB/s")
"""Panels of the chart of traffic."""
USED = ("CPU used, %", "memory used, %", "time with too little CPU, %")
"""Panels of the chart of usage."""

Floats = npt.NDArray[np.float64]


def faults(comparison: Comparison, workload: str) -> pd.DataFrame:
    """Columns begin_s, end_s, fault: what failed in the runs of a workload, in order. An end may be infinite.
    Policies meet the same faults; where seeds do not, each fault says in how many of them it occurs."""
    runs = next(iter(runs_of(comparison, workload).values()), [])
    tables = [table for run in runs if (table := RunTables(run).optional("faults")) is not None]
    seeds = Counter(
        (begin / 1e6, math.inf if pd.isna(end) else end / 1e6, f"{kind} {target}")
        for table in tables
        for begin, end, kind, target in table[["t_begin_us", "t_end_us", "kind", "target"]].itertuples(index=False)
    )
    longest = sorted(seeds, key=lambda fault: (fault[0] - fault[1], fault))[:MOST_FAULTS]
    rows = []
    for begin, end, text in sorted(longest):
        count = seeds[begin, end, text]
        rows.append((begin, end, text if count == len(runs) else f"{text} ({count} of {len(runs)} seeds)"))
    return pd.DataFrame(rows, columns=["begin_s", "end_s", "fault"])


def start_up(comparison: Comparison, workload: str) -> pd.DataFrame:
    """Columns policy, panel (of STARTS), phase, seconds: mean over pods, then over seeds."""
    rows = []
    for policy, runs in runs_of(comparison, workload).items():
        for run in runs:
            found = phases(RunTables(run))
            if found is None:
                continue
            then = found.drop(columns="queue")
            slowest = then.loc[then.sum(axis=1).nlargest(max(1, round(SLOWEST * len(then)))).index]
            for panel, some in zip(STARTS, (found[["queue"]], then, slowest), strict=True):
                rows += [(policy, panel, str(phase), seconds) for phase, seconds in some.mean().items()]
    frame = pd.DataFrame(rows, columns=["policy", "panel", "phase", "seconds"])
    return frame.groupby(["policy", "panel", "phase"], sort=False)["seconds"].mean().reset_index()


def control_plane(comparison: Comparison, workload: str) -> pd.DataFrame:
    """The panels of LOADS over time (:func:`_over_time`)."""
    return _over_time(comparison, workload, CONTROL_PLANE.name, LOADS, _load)


def traffic(comparison: Comparison, workload: str) -> pd.DataFrame:
    """The panels of CALLS over time (:func:`_over_time`)."""
    return _over_time(comparison, workload, TRAFFIC.name, CALLS, _calls)


def usage(comparison: Comparison, workload: str) -> pd.DataFrame:
    """The panels of USED over time (:func:`_over_time`)."""
    return _over_time(comparison, workload, USAGE.name, USED, _used)


def _over_time(
    comparison: Comparison,
    workload: str,
    table: str,
    panels: Sequence[str],
    curves: Callable[[pd.DataFrame, Floats], tuple[Floats, ...]],
) -> pd.DataFrame:
    """Columns policy, panel, x (seconds), value, lo, hi: mean, lowest and highest over seeds; empty without the table.

    ``curves`` makes of a run's table and the edges of bins of time the values of each panel, NaN where there are none.
    """
    runs = {
        policy: [run for run in some if run.pending_time_meaningful and run.counts.get(table)]
        for policy, some in runs_of(comparison, workload).items()
    }
    end_us = min((run.t_end_us for some in runs.values() for run in some), default=0)
    if not end_us:
        return pd.DataFrame(columns=["policy", "panel", "x", "value", "lo", "hi"])
    edges = np.linspace(0, end_us / 1e6, points(comparison, len(panels)) + 1)
    rows = []
    for policy, some in runs.items():
        found = [curves(run.table(table), edges) for run in some]
        for number, panel in enumerate(panels if found else ()):
            seeds = pd.DataFrame([values[number] for values in found])
            summary = {"value": seeds.mean(), "lo": seeds.min(), "hi": seeds.max()}
            rows.append(pd.DataFrame({"policy": policy, "panel": panel, "x": (edges[1:] + edges[:-1]) / 2, **summary}))
    return pd.concat(rows, ignore_index=True)


def _load(load: pd.DataFrame, edges: Floats) -> tuple[Floats, ...]:
    times = load["t_us"].to_numpy(dtype="float64") / 1e6
    writes = load["etcd_writes"].to_numpy(dtype="float64")
    waited = load["etcd_write_mean_us"].to_numpy(dtype="float64", na_value=0) * writes

    def within(counts: Floats) -> Floats:
        """What of the counts, each over the time since the row before, falls into each bin."""
        total: Floats = np.diff(np.interp(edges, times, np.cumsum(counts)))
        return total

    requests = load[list(REQUESTS)].sum(axis=1).to_numpy(dtype="float64")
    waiting = bin_means(times, load[list(QUEUES)].sum(axis=1).to_numpy(dtype="float64"), edges)
    return within(requests) / np.diff(edges), _ratio(within(waited), within(writes)) / 1e3, waiting


def _calls(calls: pd.DataFrame, edges: Floats) -> tuple[Floats, ...]:
    times = calls["t_us"].to_numpy(dtype="float64") / 1e6
    requests = calls["requests"].to_numpy(dtype="float64")
    lost = calls["reached"].isna().to_numpy()

    def within(amounts: Floats) -> Floats:
        total: Floats = np.histogram(times, edges, weights=amounts)[0]
        return total

    latency = within(requests * ~lost * calls["latency_us"].to_numpy(dtype="float64"))
    far = within(calls["bytes"].to_numpy(dtype="float64") * (calls["reached"] == "far").to_numpy(dtype=bool))
    return (
        100 * _ratio(within(requests * lost), within(requests)),
        _ratio(latency, within(requests * ~lost)) / 1e3,
        far / np.diff(edges) / 2**20,
    )


def _used(rows: pd.DataFrame, edges: Floats) -> tuple[Floats, ...]:
    times = rows["t_us"].to_numpy(dtype="float64") / 1e6
    columns = ("used_cpu", "used_memory", "overloaded")
    return tuple(100 * bin_means(times, rows[name].to_numpy(dtype="float64"), edges) for name in columns)


def _ratio(amounts: Floats, counts: Floats) -> Floats:
    """Amounts over counts; NaN where nothing was counted."""
    ratio: Floats = np.divide(amounts, counts, out=np.full(len(counts), np.nan), where=counts > 0)
    return ratio
