"""Give containers their resource usage, and record the table ``usage``."""

from __future__ import annotations

import numpy as np
import pyarrow as pa

from ksched.cluster.apiserver.cacher import DELETED
from ksched.cluster.cluster import Cluster
from ksched.cluster.kubelet.execution.behavior import Use
from ksched.cluster.kubelet.execution.metrics import SUMS, MetricsServer, UsageMeter
from ksched.features.usage.options import Drawn, UsageOptions
from ksched.features.usage.series import Both, Constant, Drawing, Recorded, UsageSeries, recorded_usage
from ksched.objects import CPU, MEMORY, Container, Node, Pod
from ksched.objects.resources import amount
from ksched.objects.wellknown import WORKLOAD_ANNOTATION
from ksched.runs.feature import Feature
from ksched.runs.recording.recorder import Recorder
from ksched.tables.pod_view import completion_index
from ksched.traces import Trace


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
