"""What containers use, and who asks for it, started in a cluster."""

from __future__ import annotations

import numpy as np
import pyarrow as pa

from ksched.cluster.apiserver.cacher import DELETED, WatchEvent
from ksched.cluster.cluster import Cluster
from ksched.cluster.kubelet.execution.behavior import Use
from ksched.cluster.kubelet.execution.metrics import SUMS, MetricsServer, UsageMeter
from ksched.features.usage.options import Drawn, UsageOptions
from ksched.features.usage.series import Both, Constant, Course, Drawing, Recorded, recorded_usage
from ksched.objects import CPU, MEMORY, Container, Node, Pod
from ksched.objects.resources import amount
from ksched.objects.wellknown import WORKLOAD_ANNOTATION
from ksched.tables.pod_view import completion_index
from ksched.traces import Trace


def start_usage(cluster: Cluster, options: UsageOptions | None, trace: Trace | None = None) -> UsageMeter | None:
    """Let containers use what the options or the trace say, and policies see it as metrics-server tells it.

    To be called before there are nodes.
    """
    if options is None:
        return None
    meter = UsageMeter(cluster.kernel, _Source(cluster, options, trace).of)
    cluster.processes.usage = meter
    metrics = MetricsServer(cluster.kernel, meter, options.scrape, options.window)
    for scheduler in cluster.schedulers:
        scheduler.cache.table.metrics = metrics

    def node_changed(event: WatchEvent) -> None:
        meter.node_changed(event.object, is_there=event.type != DELETED)

    cluster.api.observe(Node, node_changed)
    cluster.kubelets.on_silence.append(lambda node, is_heard: meter.answers(node, is_heard=is_heard))
    return meter


class _Source:
    """What a container uses that starts: as recorded, else drawn."""

    def __init__(self, cluster: Cluster, options: UsageOptions, trace: Trace | None) -> None:
        self._kernel = cluster.kernel
        self._seed = cluster.seed
        self._options = options
        known = recorded_usage(trace) if options.trace and trace is not None else ({}, {})
        self._recorded: dict[str, dict[tuple[str, int], Recorded]] = dict(zip((CPU, MEMORY), known, strict=True))

    def of(self, pod: Pod, container: Container) -> Use:
        """See :class:`ksched.cluster.kubelet.execution.behavior.Usage`."""
        annotations = pod.metadata.annotations
        work = (annotations.get(WORKLOAD_ANNOTATION, pod.key), completion_index(annotations))
        options = self._options
        return Both(
            self._course(work, container, CPU, options.cpu), self._course(work, container, MEMORY, options.memory)
        )

    def _course(self, work: tuple[str, int], container: Container, resource: str, drawn: Drawn) -> Course:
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


# Table ``usage``: what pods really used, from sample to sample.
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
        memory, room = meter.used[1].sum(), meter.room[1].sum()
        self._rows.append(
            (
                t_us,
                cpu / capacity if capacity else 0.0,
                memory / room if room else 0.0,
                overloaded / time if time else 0.0,
                meter.overloaded.sum(),
            )
        )

    def to_arrow(self) -> pa.Table:
        """The table."""
        columns = dict(zip(_KINDS, zip(*self._rows, strict=True), strict=True))
        return pa.table({name: pa.array(columns[name]).cast(kind) for name, kind in _KINDS.items()})
