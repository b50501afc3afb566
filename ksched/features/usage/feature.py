"""Give containers a time series of usage (constant, recorded in a trace, or random), and record the table ``usage``."""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Sequence
from statistics import NormalDist
from typing import Any, Final, NamedTuple, Protocol

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.cluster.apiserver.cacher import DELETED
from ksched.cluster.cluster import Cluster
from ksched.cluster.kubelet.execution.behavior import Use, Used
from ksched.cluster.kubelet.execution.metrics import SUMS, MetricsServer, UsageMeter
from ksched.common.randomness import keyed_uniform
from ksched.features.usage.options import Drawn, UsageOptions
from ksched.objects import CPU, MEMORY, Container, Node, Pod
from ksched.objects.resources import amount
from ksched.objects.wellknown import WORKLOAD_ANNOTATION
from ksched.runs.feature import Feature
from ksched.runs.recording.recorder import Recorder
from ksched.tables.pod_view import completion_index
from ksched.traces import Trace
from ksched.traces.specs import object_name
from ksched.traces.trace import column, valid
from ksched.units import HOUR


class UsageFeature(Feature[UsageOptions]):
    """Takes usage from the trace or draws it, and shows it to policies through a metrics server."""

    key, options_type = "usage", UsageOptions | None
    description = "the resources that pods use, as opposed to those they request"

    def attach(self, cluster: Cluster) -> None:
        options, trace = self.options, None if self.setup.replay is None else self.setup.trace()
        self._meter = meter = UsageMeter(cluster.kernel, _Source(cluster, options, trace).of)
        cluster.processes.usage = meter
        metrics = MetricsServer(cluster.kernel, meter, options.scrape, options.window)
        for scheduler in cluster.schedulers:
            scheduler.cache.table.metrics = metrics
        cluster.api.observe(Node, lambda event: meter.node_changed(event.object, is_there=event.type != DELETED))
        cluster.kubelets.on_silence.append(
            lambda node, is_reachable: meter.set_reachable(node, is_reachable=is_reachable)
        )

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        self._log = UsageLog(self._meter)
        recorder.on_sample.append(self._log.sample)

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        return {"usage": self._log.to_arrow()}


FEATURE = UsageFeature


class _Source:
    """The source of a starting container's usage: recorded if available, otherwise random."""

    def __init__(self, cluster: Cluster, options: UsageOptions, trace: Trace | None) -> None:
        self._kernel = cluster.kernel
        self._seed = cluster.seed
        self._options = options
        known = recorded_usage(trace) if options.trace and trace is not None else ({}, {})
        self._recorded: dict[str, dict[tuple[str, int], Recorded]] = dict(zip((CPU, MEMORY), known, strict=True))

    def of(self, pod: Pod, container: Container) -> Use:
        annotations = pod.metadata.annotations
        work = (annotations.get(WORKLOAD_ANNOTATION, pod.key), completion_index(annotations))
        options = self._options
        return Both(
            self._series(work, container, CPU, options.cpu), self._series(work, container, MEMORY, options.memory)
        )

    def _series(self, work: tuple[str, int], container: Container, resource: str, drawn: Drawn) -> UsageSeries:
        recorded = self._recorded[resource].get(work)
        if recorded is not None:
            return recorded
        asked, limits = container.resources.requests.get(resource), container.resources.limits
        request = 0 if asked is None else amount(resource, asked)
        most = amount(resource, limits[resource]) if resource in limits else None
        if drawn == Drawn():
            return Constant(request)
        key = f"{self._seed}/usage/{resource}/{work[0]}/{work[1]}/{container.name}"
        return Drawing(drawn, request, most, key, self._kernel.now, self._options.step, self._options.peak)


_KINDS = {
    "t_us": pa.int64(),
    "used_cpu": pa.float64(),
    "used_memory": pa.float64(),
    "overloaded": pa.float64(),
    "overloaded_nodes": pa.int64(),
}


class UsageLog:
    """A row per sample."""

    def __init__(self, meter: UsageMeter) -> None:
        self._meter = meter
        self._rows: list[tuple[float, ...]] = []
        self._before = np.zeros(len(SUMS))

    def sample(self, t_us: int) -> None:
        """Close a row now."""
        meter = self._meter
        sums = meter.sums().sum(axis=1)
        cpu, capacity, overloaded, time = sums - self._before
        self._before = sums
        memory, allocatable = meter.used[1].sum(), meter.allocatable[1].sum()
        self._rows.append(
            (
                t_us,
                cpu / capacity if capacity else 0.0,
                memory / allocatable if allocatable else 0.0,
                overloaded / time if time else 0.0,
                meter.overloaded.sum(),
            )
        )

    def to_arrow(self) -> pa.Table:
        columns = dict(zip(_KINDS, zip(*self._rows, strict=True), strict=True))
        return pa.table({name: pa.array(columns[name]).cast(kind) for name, kind in _KINDS.items()})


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

PodKey = tuple[str, int]
"""A workload's name and a pod's index in it."""


def recorded_usage(trace: Trace) -> tuple[dict[PodKey, Recorded], dict[PodKey, Recorded]]:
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


def _names(trace: Trace, rows: np.ndarray[Any, Any]) -> list[PodKey]:
    workload = pc.index_in(
        trace.pods["workload_id"].combine_chunks().take(pa.array(rows)),
        value_set=trace.workloads["workload_id"].combine_chunks(),
    )
    names = trace.workloads["name"].take(workload).to_pylist()
    ids = trace.workloads["workload_id"].take(workload).to_pylist()
    index = column(trace.pods, "index")[rows].tolist()
    return [(object_name(name, number), place) for name, number, place in zip(names, ids, index, strict=True)]


def _series_by_pod(pods: list[PodKey], begins: Any, amounts: Any, known: Any) -> dict[PodKey, Recorded]:
    """Group windows by pod in order of time, relative to the first."""
    windows: dict[PodKey, list[tuple[int, int]]] = {}
    for row in np.flatnonzero(known).tolist():
        windows.setdefault(pods[row], []).append((begins.item(row), round(amounts.item(row))))
    by_pod = {}
    for pod, of_pod in windows.items():
        of_pod.sort()
        first = of_pod[0][0]
        by_pod[pod] = Recorded([1000 * (begin - first) for begin, _ in of_pod], [amount for _, amount in of_pod])
    return by_pod
