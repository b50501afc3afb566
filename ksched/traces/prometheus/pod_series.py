"""Collect what the series of kube-state-metrics say about each pod, and about its owners.

The server reduces the samples to a few values for each pod and piece of time. They are merged here by their maximum
or minimum, so neither a second exporter nor the division of a query changes them.
"""

from __future__ import annotations

import math
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple, TypeVar

from ksched.errors import InputError
from ksched.traces.prometheus.coverage import Coverage
from ksched.traces.prometheus.queries import Labels, Queries, Span, own_label

T = TypeVar("T")
Pairs = tuple[tuple[str, str], ...]
REQUESTS = "kube_pod_container_resource_requests"
INIT_REQUESTS = "kube_pod_init_container_resource_requests"
LIMITS = "kube_pod_container_resource_limits"
INIT_LIMITS = "kube_pod_init_container_resource_limits"
DELETIONS = "kube_pod_deletion_timestamp"
_NAMESPACE = "namespace,exported_namespace"
_CONTAINER = "container,exported_container"
_INFO = f"{_NAMESPACE},pod,exported_pod,node,exported_node,created_by_kind,created_by_name,priority_class"
_TIMES = {
    "kube_pod_created": "created",
    "kube_pod_status_scheduled_time": "scheduled",
    "kube_pod_start_time": "started",
    "kube_pod_completion_time": "completed",
    DELETIONS: "deadline",
}
_OVERHEADS = {"kube_pod_overhead_cpu_cores": "cpu", "kube_pod_overhead_memory_bytes": "memory"}
_FINAL_PHASES = 'phase=~"Succeeded|Failed",'
_TOLERATION = ("key", "operator", "value", "effect", "toleration_seconds")
_DISRUPTIONS = {
    "PreemptionByScheduler": "PreemptionByScheduler",
    "TerminationByKubelet": "TerminationByKubelet",
    "Evicted": "TerminationByKubelet",
    "Shutdown": "TerminationByKubelet",
    "NodeLost": "DeletionByPodGC",
}
"""The reasons of the condition DisruptionTarget, by the reason in a pod's status."""
_OWNER_METRICS = {"ReplicaSet": ("kube_replicaset_owner", "replicaset"), "Job": ("kube_job_owner", "job_name")}


class SeriesOwner(NamedTuple):
    """A controller."""

    kind: str
    namespace: str
    name: str


class SeriesRequest(NamedTuple):
    """An amount of a resource. ``field`` is containers, initContainers or overhead."""

    field: str
    container: str
    resource: str
    amount: float


@dataclass(slots=True)
class SeenPod:
    """A pod in the series. Times are Unix seconds. Names of resources and labels are still those of the metrics.

    Attributes:
        node: A label that the exporter's own node may have set, so it counts only if the pod was bound.
        completed: When a container ended, even one that restarted.
        deadline: The end of its grace period, if it was seen being deleted, first at ``first_seen_deleted``.
        phase: Succeeded or Failed, if it was seen so, first at ``first_seen_ended``.
        requests: The greatest amounts, if it ``is_resized``. So are the ``limits``.
    """

    uid: str
    namespace: str
    name: str
    owner: SeriesOwner | None = None
    node: str = ""
    priority_class: str = ""
    created: float | None = None
    scheduled: float | None = None
    started: float | None = None
    completed: float | None = None
    deadline: float | None = None
    first_seen: float = math.inf
    last_seen: float = -math.inf
    first_seen_ended: float = math.inf
    first_seen_deleted: float = math.inf
    phase: str = ""
    disruption: str = ""
    restart_policy: str = ""
    scheduler: str = ""
    requests: tuple[SeriesRequest, ...] = ()
    limits: tuple[SeriesRequest, ...] = ()
    is_resized: bool = False
    containers: tuple[str, ...] = ()
    init_containers: tuple[str, ...] = ()
    sidecars: tuple[str, ...] = ()
    tolerations: tuple[Pairs, ...] = ()
    labels: Pairs = ()
    node_selector: Pairs = ()


class PodOwners:
    """The pods of a cluster with only their names, nodes and controllers, and the ``parents`` of those."""

    def __init__(self, queries: Queries) -> None:
        self.pods: dict[str, SeenPod] = {}
        self.metrics: set[str] = set()
        self.parents: dict[SeriesOwner, SeriesOwner | None] = {}
        self.parallelism: dict[SeriesOwner, int] = {}
        self._queries = queries
        self._shared: dict[object, object] = {}

    def read(self, span: Span) -> None:
        """Add a piece of time."""
        self._read_identities(span)
        self._read_owners(span)

    def _share(self, value: T) -> T:
        """Return one object for all equal values, since the pods of a workload have the same."""
        return self._shared.setdefault(value, value)  # type: ignore[return-value]

    def _rows(self, metric: str, query: str, span: Span) -> Iterator[tuple[Labels, float]]:
        for row in self._queries.over(query, span):
            self.metrics.add(metric)
            yield row

    def _read_identities(self, span: Span) -> list[SeenPod]:
        """Add the pods, and list those of this span. Binding changes a pod's series, so it may have two."""
        pods = {}
        query = f'max by (uid,{_INFO}) (max_over_time(kube_pod_info{{uid!="",$selected}}[$range]))'
        for labels, _ in self._rows("kube_pod_info", query, span):
            uid = labels["uid"]
            namespace = sys.intern(own_label(labels, "namespace"))
            if uid not in self.pods:
                self.pods[uid] = SeenPod(uid, namespace, own_label(labels, "pod"))
            pod = pods[uid] = self.pods[uid]
            if "exported_node" in labels or not pod.node:
                pod.node = sys.intern(own_label(labels, "node"))
            pod.owner = pod.owner or self._owner(labels, "created_by_kind", "created_by_name")
            pod.priority_class = sys.intern(labels.get("priority_class", ""))
        return list(pods.values())

    def _owner(self, labels: Labels, kind: str, name: str) -> SeriesOwner | None:
        if labels.get(kind, "<none>") == "<none>" or name not in labels:
            return None
        return self._share(SeriesOwner(labels[kind], own_label(labels, "namespace"), labels[name]))

    def _read_owners(self, span: Span) -> None:
        for kind, (metric, label) in _OWNER_METRICS.items():
            query = (
                f"max by ({_NAMESPACE},{label},owner_kind,owner_name) (max_over_time({metric}{{$selected}}[$range]))"
            )
            for labels, _ in self._rows(metric, query, span):
                owned = SeriesOwner(kind, own_label(labels, "namespace"), labels.get(label, ""))
                self.parents[owned] = self.parents.get(owned) or self._owner(labels, "owner_kind", "owner_name")
        query = f"max by ({_NAMESPACE},job_name) (max_over_time(kube_job_spec_parallelism{{$selected}}[$range]))"
        for labels, value in self._rows("kube_job_spec_parallelism", query, span):
            job = SeriesOwner("Job", own_label(labels, "namespace"), labels.get("job_name", ""))
            self.parallelism[job] = max(self.parallelism.get(job, 0), int(value))


class PodSeries(PodOwners):
    """The pods of a cluster, read one piece of time after the other.

    Attributes:
        metrics: The names of the metrics that had samples.
        parents: The Deployments of ReplicaSets and the CronJobs of Jobs.
        parallelism: How many pods each Job runs at a time.
    """

    def __init__(self, queries: Queries, coverage: Coverage) -> None:
        super().__init__(queries)
        self._coverage = coverage

    def read(self, span: Span) -> None:
        """Add a piece of time."""
        self._queries.keep_for(())
        pods = self._read_identities(span)
        self._queries.keep_for(f"{pod.uid} {pod.name} {pod.node}" for pod in pods)
        if not pods:
            return
        self._read_times(span, pods)
        self._read_requests(span)
        self._read_containers(span)
        self._read_specs(span)
        self._read_owners(span)

    def _of_pods(self, metric: str, query: str, span: Span) -> Iterator[tuple[SeenPod, Labels, float]]:
        for labels, value in self._rows(metric, query, span):
            if "uid" not in labels:
                hint = "ksched needs kube-state-metrics 2.1 or later, and a scrape configuration that keeps this label"
                raise InputError(f"{metric} lacks the label uid", where=self._queries.address, hint=hint)
            if (pod := self.pods.get(labels["uid"])) is not None:
                yield pod, labels, value

    def _maxima(self, metric: str, span: Span, by: str = "", only: str = "") -> Iterator[tuple[SeenPod, Labels, float]]:
        """Yield the greatest value of a metric for each pod and further labels."""
        grouping = f"uid,{by}".rstrip(",")
        return self._of_pods(metric, f"max by ({grouping}) (max_over_time({metric}{{{only}$selected}}[$range]))", span)

    def _read_times(self, span: Span, pods: list[SeenPod]) -> None:
        for metric, field in _TIMES.items():
            for pod, _, value in self._maxima(metric, span):
                if value > (getattr(pod, field) or 0):
                    setattr(pod, field, value)
        for pod, labels, value in self._maxima("kube_pod_status_phase", span, "phase", _FINAL_PHASES):
            if value:
                pod.phase = sys.intern(labels["phase"])
        for pod, labels, _ in self._holding("kube_pod_status_reason", span, "reason"):
            pod.disruption = pod.disruption or _DISRUPTIONS.get(labels.get("reason", ""), "")
        for pod, labels, _ in self._holding("kube_pod_status_disruption_reason", span, "reason"):
            pod.disruption = labels.get("reason", "")
        seen = "kube_pod_info{$selected}"
        for pod, value in self._extremes("max", seen, span):
            pod.last_seen = max(pod.last_seen, value)
        if any(pod.created is None for pod in pods):
            for pod, value in self._extremes("min", seen, span):
                pod.first_seen = min(pod.first_seen, value)
        if any(pod.deadline is not None for pod in pods):
            for pod, value in self._extremes("min", f"{DELETIONS}{{$selected}}", span):
                pod.first_seen_deleted = min(pod.first_seen_deleted, value)
        if any(pod.phase and pod.completed is None and pod.first_seen_ended > span.begin for pod in pods):
            phase = f"kube_pod_status_phase{{{_FINAL_PHASES}$selected}}"
            for pod, value in self._extremes("min", phase, span):
                pod.first_seen_ended = min(pod.first_seen_ended, value)

    def _holding(self, metric: str, span: Span, by: str) -> Iterator[tuple[SeenPod, Labels, float]]:
        """Yield the series of a metric that were 1. Older exporters have a series for each value that is false."""
        return self._of_pods(metric, f"max by (uid,{by}) (max_over_time({metric}{{$selected}}[$range])) > 0", span)

    def _extremes(self, function: str, series: str, span: Span) -> Iterator[tuple[SeenPod, float]]:
        """Yield the first (min) or the last (max) scrape in which a series of a pod was positive."""
        steps = f"(max by (uid) (max_over_time({series}[$window])) > 0) * 0 + time()"
        for pod, _, step in self._of_pods("kube_pod_info", f"{function}_over_time(({steps})[$range:$step])", span):
            yield pod, self._coverage.scrape_in(step)

    def _read_requests(self, span: Span) -> None:
        for metric, field in ((REQUESTS, "containers"), (INIT_REQUESTS, "initContainers")):
            for pod, labels, value in self._maxima(metric, span, f"{_CONTAINER},resource"):
                self._add_request(pod, SeriesRequest(field, own_label(labels, "container"), labels["resource"], value))
            grouping = f"by (uid,{_CONTAINER},resource)"
            samples = f"{metric}{{$selected}}[$range]"
            changed = f"max {grouping} (max_over_time({samples})) > min {grouping} (min_over_time({samples}))"
            for pod, _, _ in self._of_pods(metric, changed, span):
                pod.is_resized = True
        for metric, resource in _OVERHEADS.items():
            for pod, _, value in self._maxima(metric, span):
                self._add_request(pod, SeriesRequest("overhead", "", resource, value))

    def _add_request(self, pod: SeenPod, request: SeriesRequest) -> None:
        if request not in pod.requests:
            pod.is_resized |= any(known[:3] == request[:3] for known in pod.requests)
            pod.requests = self._greatest(*pod.requests, request)

    def _greatest(self, *amounts: SeriesRequest) -> tuple[SeriesRequest, ...]:
        greatest = {amount[:3]: amount for amount in sorted(amounts)}
        return self._share(tuple(greatest.values()))

    def _read_containers(self, span: Span) -> None:
        """Read their limits, and their names, since some request nothing."""
        for metric, field in ((LIMITS, "containers"), (INIT_LIMITS, "initContainers")):
            for pod, labels, value in self._maxima(metric, span, f"{_CONTAINER},resource", 'resource=~"cpu|memory",'):
                limit = SeriesRequest(field, own_label(labels, "container"), labels["resource"], value)
                pod.limits = self._greatest(*pod.limits, limit)
        for pod, labels, _ in self._maxima("kube_pod_container_info", span, _CONTAINER):
            pod.containers = self._with_container(pod.containers, labels)
        for pod, labels, _ in self._maxima("kube_pod_init_container_info", span, f"{_CONTAINER},restart_policy"):
            pod.init_containers = self._with_container(pod.init_containers, labels)
            if labels.get("restart_policy") == "Always":
                pod.sidecars = self._with_container(pod.sidecars, labels)

    def _with_container(self, names: tuple[str, ...], labels: Labels) -> tuple[str, ...]:
        return self._share(tuple(sorted({*names, own_label(labels, "container")})))

    def _read_specs(self, span: Span) -> None:
        for pod, labels, _ in self._holding("kube_pod_restart_policy", span, "type"):
            pod.restart_policy = sys.intern(labels.get("type", ""))
        for pod, labels, _ in self._holding("kube_pod_scheduler", span, "name"):
            pod.scheduler = sys.intern(labels.get("name", ""))
        for pod, labels, _ in self._maxima("kube_pod_tolerations", span, ",".join(_TOLERATION)):
            toleration = tuple((name, labels[name]) for name in _TOLERATION if labels.get(name))
            pod.tolerations = self._share(tuple(sorted({*pod.tolerations, toleration})))
        for metric, field, prefix in (
            ("kube_pod_labels", "labels", "label_"),
            ("kube_pod_nodeselectors", "node_selector", "nodeselector_"),
        ):
            for pod, labels, _ in self._of_pods(metric, f"max_over_time({metric}{{$selected}}[$range])", span):
                pairs = sorted(prefixed_labels(labels, prefix).items())
                setattr(pod, field, max(getattr(pod, field), self._share(tuple(pairs))))


def prefixed_labels(labels: Labels, prefix: str) -> dict[str, str]:
    """Return the labels of an object, which a series has under a prefix."""
    return {name.removeprefix(prefix): value for name, value in labels.items() if name.startswith(prefix)}
