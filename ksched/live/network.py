"""The calls and round trips of a real cluster, as plugins read them."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, cast

from ksched.cluster.apiserver.client import Client
from ksched.cluster.apiserver.informer import Informer
from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.features.traffic.call_graph import CallGraph
from ksched.features.traffic.directory import Directory, Workload
from ksched.features.traffic.options import TrafficOptions
from ksched.features.traffic.topology import Topology
from ksched.features.traffic.weights import average_periods, choose_unit
from ksched.live.services import service_of_labelled, service_of_pod
from ksched.live.watches import Watches
from ksched.objects import Pod, ReplicaSet
from ksched.objects.apis.apps import StatefulSet
from ksched.objects.core.networking import Service
from ksched.objects.job_identity import job_name
from ksched.tables import NODE, PodView
from ksched.tables.network import Dependency, JobKey, Link, Network
from ksched.traces.prometheus.pod_series import SeriesOwner

_SCALED_KINDS = (ReplicaSet, StatefulSet)


class LiveNetwork(Network):
    """Resolves the names in calls again whenever the cluster's workloads or Services have changed."""

    def __init__(self, options: TrafficOptions, warn: Callable[[str], object]) -> None:
        super().__init__(self._links_of, self._wanted, options.distances)
        self._calls = average_periods(options.listed)
        self._unit = options.unit or choose_unit(self._calls)
        self._warn = warn
        self._warnings: set[str] = set()

    def attach(self, scheduler: Scheduler) -> None:
        """Follow the cluster that a new scheduler watches."""
        self._objects = scheduler.objects
        self._table = scheduler.cache.table
        self._pods: dict[JobKey, dict[str, Pod]] = {}
        """The pods that are not terminating, by job and name."""
        self._controllers: dict[JobKey, Any] = {}
        self._versions: list[int] = []
        self._resolved_for: object = None
        self._informer = cast("Informer[Pod]", scheduler.pods)
        self._informer.add_handler(self._add, self._update, self._remove)
        client = cast("Client", scheduler.client)
        watches = cast("Watches", client.api)
        watches.before_pods = partial(self._add_first_pods, watches.before_pods)

    def _add_first_pods(self, then: Callable[[list[Pod]], object] | None, pods: list[Pod]) -> None:
        """Add the whole first list at once. The queue ranks each pod as it is reported, perhaps before its callees."""
        for pod in pods:
            self._add(pod)
        if then is not None:
            then(pods)

    def _add(self, pod: Pod) -> None:
        if pod.metadata.deletion_timestamp is None:
            job = pod.namespace, job_name(pod)
            if job not in self._pods:
                self._resolved_for = None
            self._pods.setdefault(job, {})[pod.name] = pod

    def _update(self, old: Pod, new: Pod) -> None:
        is_relabelled = old.metadata.labels != new.metadata.labels or job_name(old) != job_name(new)
        if is_relabelled:
            self._resolved_for = None  # other Services may select it now
        if is_relabelled or new.metadata.deletion_timestamp is not None:
            self._remove(old)
        self._add(new)

    def _remove(self, pod: Pod) -> None:
        job = pod.namespace, job_name(pod)
        if self._pods.get(job, {}).pop(pod.name, None) is not None and not self._pods[job]:
            del self._pods[job]
            self._resolved_for = None

    def _read_controllers(self) -> None:
        versions = [self._objects.version(kind) for kind in _SCALED_KINDS]
        if versions == self._versions:
            return
        self._versions = versions
        owners: list[Any] = [owner for kind in _SCALED_KINDS for owner in self._objects.list(kind)]
        controllers = {}
        for owner in owners:
            if owner.spec.replicas:
                controllers[owner.namespace, f"{owner.KIND.lower()}/{owner.name}"] = owner
        if controllers.keys() != self._controllers.keys():
            self._resolved_for = None
        self._controllers = controllers

    def _workloads(self) -> Iterator[Workload]:
        for job, pods in self._pods.items():
            service = service_of_pod(next(iter(pods.values())))
            yield _workload(job, service, [pod.metadata.labels for pod in pods.values()])
        for job, owner in self._controllers.items():
            if job not in self._pods:  # its pods are still to be created
                labels = owner.spec.template.metadata.labels
                yield _workload(job, service_of_labelled(SeriesOwner(owner.KIND, job[0], owner.name), labels), [labels])

    def _resolve(self) -> None:
        if self._informer.store:
            # The queue is notified of a new pod before this class is, and may be asking for its rank.
            self._add(next(reversed(self._informer.store.values())))
        self._read_controllers()
        state = self._objects.version(Service), self._table.logs[NODE].position
        if state == self._resolved_for:
            return
        directory = Directory(self._workloads(), self._objects.list(Service), "--calls")
        self._graph = CallGraph(directory, self._calls, self._unit, drops_invalid=True)
        self._call_graph = self._graph.call_graph()
        self._topology = Topology(self.distances, lambda: self._table.nodes)
        self._among.clear()
        self._resolved_for = state
        unused = self._topology.describe_unused(self._graph.calls)
        warnings = {*self._graph.warnings(), *(record.text for record in unused)}
        for text in sorted(warnings - self._warnings):
            self._warn(text)
        self._warnings = warnings

    def call_graph(self) -> Sequence[Dependency]:
        self._resolve()
        return self._call_graph

    def _links_of(self, pod: PodView) -> tuple[Sequence[JobKey], Sequence[Link]]:
        self._resolve()
        return self._graph.links((pod.namespace, pod.job), 0, self._topology, self._wanted)

    def _wanted(self, jobs: Sequence[JobKey]) -> int:
        replicas = 0
        for job in jobs:
            owner = self._controllers.get(job)
            replicas += len(self._pods.get(job, ())) if owner is None else owner.spec.replicas
        return replicas


def _workload(job: JobKey, service: SeriesOwner, labels: Sequence[Mapping[str, str]]) -> Workload:
    return Workload(job, (f"{service.namespace}/{service.name}", service.name), labels)
