"""Time series of a container's usage: constant, recorded in a trace, or random."""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Sequence
from statistics import NormalDist
from typing import Any, Final, NamedTuple, Protocol

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.cluster.kubelet.execution.behavior import Used
from ksched.common.randomness import keyed_uniform
from ksched.features.usage.options import Drawn
from ksched.traces import Trace
from ksched.traces.specs import object_name
from ksched.traces.trace import column, valid
from ksched.units import HOUR

_DAY = 24 * HOUR
_NORMAL = NormalDist()


class UsageSeries(Protocol):
    """The usage of one resource over time."""

    def at(self, since: int) -> tuple[int, int | None]:
        """Return the usage ``since`` ns after the start, and the time of its next change."""


class Constant(NamedTuple):
    """Constant usage."""

    amount: int

    def at(self, since: int) -> tuple[int, int | None]:
        return self.amount, None


class Recorded(NamedTuple):
    """Usage measured in windows: ``begins`` (ns after the start, the first 0) and ``amounts``."""

    begins: Sequence[int]
    amounts: Sequence[int]

    def at(self, since: int) -> tuple[int, int | None]:
        """- The last window is extended if the pod outlives the recording."""
        window = bisect_right(self.begins, since) - 1
        return self.amounts[window], self.begins[window + 1] if window + 1 < len(self.begins) else None


class Drawing(NamedTuple):
    """A random share of ``request``, capped at ``most``. ``key`` names the random stream."""

    options: Drawn
    request: int
    most: int | None
    key: str
    started: int
    step: int
    peak: int

    def at(self, since: int) -> tuple[int, int | None]:
        drawn, step = self.options, since // self.step
        amount = self.request * drawn.share * _factor(drawn.spread, self.key)
        if drawn.varies:
            amount *= _factor(drawn.varies, f"{self.key}/{step}")
        if drawn.daily:
            hour = (self.started + step * self.step - self.peak) / _DAY
            amount *= 1 + drawn.daily * math.cos(2 * math.pi * hour)
        capped = round(amount) if self.most is None else min(round(amount), self.most)
        return capped, (step + 1) * self.step if drawn.varies or drawn.daily else None


class Both(NamedTuple):
    """A container's CPU and memory usage; implements the kubelet's ``Use``."""

    cpu: UsageSeries
    memory: UsageSeries

    def at(self, since: int) -> tuple[Used, int | None]:
        (cpu, cpu_until), (memory, memory_until) = self.cpu.at(since), self.memory.at(since)
        changes = [until for until in (cpu_until, memory_until) if until is not None]
        return Used(cpu, memory, 0), min(changes, default=None)


def _factor(deviation: float, key: str) -> float:
    """Draw a lognormal factor with mean 1 and this standard deviation."""
    if not deviation:
        return 1.0
    variance = math.log1p(deviation**2)
    draws = keyed_uniform(key, size=6)
    return math.exp(math.sqrt(variance) * _NORMAL.inv_cdf(draws) - variance / 2)


_OF_PODS: Final = 1
_OF_REQUEST: Final = 1
_OF_NODE: Final = 2

Pod = tuple[str, int]
"""A workload's name and a pod's index in it."""


def recorded_usage(trace: Trace) -> tuple[dict[Pod, Recorded], dict[Pod, Recorded]]:
    """Read each pod's recorded (CPU in millicores, memory in bytes) from the trace."""
    usage = trace.table("usage")
    if usage is None:
        return {}, {}
    usage = usage.filter(pc.and_(pc.equal(usage["subject"], _OF_PODS), pc.not_equal(usage["unit"], _OF_NODE)))
    rows = pc.index_in(usage["subject_id"].cast(pa.int64()), value_set=trace.pods["pod_id"].combine_chunks())
    usage, rows = usage.filter(rows.is_valid()), rows.drop_null().to_numpy()
    pods = _names(trace, rows)
    relative = column(usage, "unit") == _OF_REQUEST
    found = []
    for name, request in (("cpu_mean", "cpu_milli"), ("mem_mean", "memory_b")):
        amounts = column(usage, name) * np.where(relative, column(trace.pods, request)[rows], 1)
        found.append(_series_by_pod(pods, column(usage, "t0"), amounts, valid(usage, name)))
    return found[0], found[1]


def _names(trace: Trace, rows: np.ndarray[Any, Any]) -> list[Pod]:
    workload = pc.index_in(
        trace.pods["workload_id"].combine_chunks().take(pa.array(rows)),
        value_set=trace.workloads["workload_id"].combine_chunks(),
    )
    names = trace.workloads["name"].take(workload).to_pylist()
    ids = trace.workloads["workload_id"].take(workload).to_pylist()
    index = column(trace.pods, "index")[rows].tolist()
    return [(object_name(name, number), place) for name, number, place in zip(names, ids, index, strict=True)]


def _series_by_pod(pods: list[Pod], begins: Any, amounts: Any, known: Any) -> dict[Pod, Recorded]:
    """Group windows by pod in order of time, relative to the first."""
    windows: dict[Pod, list[tuple[int, int]]] = {}
    for row in np.flatnonzero(known).tolist():
        windows.setdefault(pods[row], []).append((begins.item(row), round(amounts.item(row))))
    by_pod = {}
    for pod, of_pod in windows.items():
        of_pod.sort()
        first = of_pod[0][0]
        by_pod[pod] = Recorded([1000 * (begin - first) for begin, _ in of_pod], [amount for _, amount in of_pod])
    return by_pod
