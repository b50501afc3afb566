"""What each service is today: its current template, and the usage of its current release.

A snapshot has the templates. Without one, the newest pod that outlasts the trace stands for its template.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np

from ksched.cluster.apiserver.admission.recorded import RecordedAdmission
from ksched.features.right_sizing.strategies import Strategy, rollout_strategy
from ksched.features.usage.recorded import Recorded, Span
from ksched.framework.extensions.requests import Sizes
from ksched.objects import DaemonSet, Deployment, Node, Pod, PodSpec, StatefulSet
from ksched.objects.resources import amounts, container_requests, lasting_containers
from ksched.objects.wellknown import DEFAULT_NAMESPACE
from ksched.traces.kubernetes.controllers import recorded_controllers
from ksched.traces.kubernetes.recorded import is_cluster, origins_of, pods_per_row
from ksched.traces.kubernetes.request_uses import RequestUses, request_uses
from ksched.traces.recorded.recorded_sizing import RecordedOwner, recorded_owners
from ksched.traces.replaying.nodes import cluster_nodes, node_changes
from ksched.traces.replaying.service_identity import ServiceId
from ksched.traces.replaying.specs import shapes_of
from ksched.traces.times import observed_end, services
from ksched.traces.trace import Array, Trace, column, per_trace, valid, workload_rows
from ksched.units import US_PER_HOUR

ROLLING_KINDS: Mapping[str, Any] = {kind.KIND: kind for kind in (Deployment, StatefulSet, DaemonSet)}
_ENDLESS = np.iinfo(np.int64).max
_START_US = 600_000_000
"""The time in which a container counts as starting."""
_USUALLY_INJECTED = frozenset({"istio-proxy", "linkerd-proxy", "daprd", "vault-agent", "consul-dataplane"})
"""The names that the webhooks of these projects give to their sidecars."""


class Template(NamedTuple):
    """The current template of a service.

    Attributes:
        owner: The service, with the rows and incidents of all its jobs.
        spec: That of a new pod, with its injected containers and default requests.
        written: The template itself; None without a snapshot that has it.
        release: The rows of ``pods`` that have its containers.
        replicas: Its pods at the end.
        operator: The kind of the object that owns it, if any.
        injected: The containers that it lacks, and that its pods have.
        is_gone: Whether it was deleted.
        is_unseen: Whether its resources are those of none of its last pods.
        workload: Its Deployment or other object; None without a snapshot that has it.
        strategy: How its pods are replaced.
        uses: What its programs make of their requests; None if that is unknown.
        names_containers: False if a table did not name them.
    """

    owner: RecordedOwner
    spec: PodSpec
    written: PodSpec | None
    release: tuple[int, ...]
    replicas: int
    operator: str
    injected: frozenset[str]
    is_gone: bool
    is_unseen: bool
    workload: Any
    strategy: Strategy
    uses: RequestUses | None
    names_containers: bool

    def is_cut(self, sizes: Sizes, container: str, resource: str) -> bool:
        """Return whether some new requests lower that of a container."""
        if (container, resource) not in sizes:
            return False
        return sizes[container, resource] < container_requests(self.spec)[container].get(resource, 0)


def resources_by_container(spec: PodSpec) -> dict[str, Hashable]:
    """Return the requests and limits of each container, in a form that can be compared."""
    resources: dict[str, Hashable] = {}
    for container in lasting_containers(spec):
        name = container.name or ""
        both = container_requests(spec)[name], amounts(container.resources.limits)
        resources[name] = tuple(own.get(resource, 0) for own in both for resource in ("cpu", "memory"))
    return resources


def pod_with(spec: PodSpec, namespace: str) -> Pod:
    """Build a pod for admission."""
    return Pod.model_validate({"metadata": {"name": "new", "namespace": namespace}, "spec": spec})


@per_trace
def last_nodes(trace: Trace) -> list[Node]:
    """List the nodes at the end of a trace."""
    nodes = {node.name: node for node in cluster_nodes(trace)}
    for change in node_changes(trace):
        node = change.objects[0]
        assert isinstance(node, Node)
        if change.action == "leave":
            nodes.pop(node.name, None)
        else:
            nodes[node.name] = node
    return list(nodes.values())


@per_trace
def recorded_admission(trace: Trace) -> RecordedAdmission:
    """Return the admission by a trace's LimitRanges and ResourceQuotas."""
    return RecordedAdmission(obj for obj in recorded_controllers(trace) if obj.KIND in ("LimitRange", "ResourceQuota"))


@per_trace
def current_templates(trace: Trace) -> dict[ServiceId, Template]:
    """Return the template of each service, CronJob and other owner."""
    by_service: defaultdict[ServiceId, list[RecordedOwner]] = defaultdict(list)
    for owner in recorded_owners(trace).values():
        by_service[owner.identity].append(owner)
    today = _Today(trace)
    return {service: today.template(_joined(owners)) for service, owners in by_service.items()}


def _joined(owners: Sequence[RecordedOwner]) -> RecordedOwner:
    kills: defaultdict[str, int] = defaultdict(int)
    for owner in owners:
        for container, count in owner.oom_kills.items():
            kills[container] += count
    resized = tuple(name for owner in owners for name in owner.resized_pods)
    rows = tuple(sorted(row for owner in owners for row in owner.pod_rows))
    return owners[-1]._replace(oom_kills=dict(kills), resized_pods=resized, pod_rows=rows)


class _Today:
    """The end of a trace, and its snapshot."""

    def __init__(self, trace: Trace) -> None:
        self._trace = trace
        self._submit = column(trace.pods, "t_submit")
        self._ends = np.where(valid(trace.pods, "t_end"), column(trace.pods, "t_end"), _ENDLESS)
        self._is_lasting = services(trace)[workload_rows(trace)]
        self._pods = pods_per_row(trace, cluster_nodes(trace))
        self._objects: dict[ServiceId, Any] = {}
        for obj in recorded_controllers(trace):
            self._objects[ServiceId(obj.namespace or DEFAULT_NAMESPACE, obj.KIND, obj.name)] = obj
        self._listed_kinds = {service.kind for service in self._objects}
        # In a table, a pod ends with its last sample, and the last round of samples may be incomplete.
        self._step_us = 0
        usage = trace.table("usage")
        if usage is not None and usage.num_rows and not is_cluster(trace):
            self._step_us = usage["t1"][-1].as_py() - usage["t0"][-1].as_py()

    def template(self, owner: RecordedOwner) -> Template:
        """Find out what a service is today."""
        rows = np.array(owner.pod_rows)
        last = self._last_pods(rows)
        newest = last[-1]
        workload = self._objects.get(owner.identity)
        written = _template_of(workload or self._replica_set(newest))
        spec = self._spec(newest)
        injected = _USUALLY_INJECTED.intersection(container_requests(spec))
        if len(injected) == len(container_requests(spec)):  # as in Istio's own gateways
            injected = frozenset()
        is_unseen = False
        if written is not None:
            admitted = recorded_admission(self._trace).admit(pod_with(written, owner.namespace))[0].spec
            wanted = resources_by_container(admitted)
            matching = [row for row in last if wanted.items() <= resources_by_container(self._spec(row)).items()]
            is_unseen = not matching
            newest = (matching or last)[-1]
            injected = frozenset(container_requests(self._spec(newest)).keys() - wanted.keys())
            spec = _with_resources(self._spec(newest), admitted)

        # An operator restores what it owns, with or without the flag ``controller``.
        references = () if workload is None else workload.metadata.owner_references
        owners = sorted(references, key=lambda reference: not reference.controller)
        current = _release_of(self._spec(newest))
        replicas = int(self._pods[last].sum())
        return Template(
            owner,
            spec,
            written,
            release=tuple(row for row in owner.pod_rows if _release_of(self._spec(row)) == current),
            replicas=replicas,
            operator=owners[0].kind if owners else "",
            injected=injected,
            is_gone=self._is_gone(owner, rows),
            is_unseen=is_unseen,
            workload=workload,
            strategy=rollout_strategy(owner, workload, replicas),
            uses=None if workload is None else request_uses(workload.metadata.annotations),
            names_containers=self._trace.pods["containers"][newest].is_valid,
        )

    def _spec(self, row: int) -> PodSpec:
        shapes = shapes_of(self._trace)
        return shapes.spec(shapes.code.item(row), "Always" if self._is_lasting[row] else "Never")

    def _last_pods(self, rows: Array) -> list[int]:
        """List the pods that a service had last, the newest at the end."""
        if self._is_lasting[rows[0]]:
            # Replicas may be sampled at different times within a step.
            rows = rows[self._ends[rows] > self._ends[rows].max() - max(self._step_us, 1)]
        else:
            rows = rows[self._submit[rows] == self._submit[rows].max()]
        return sorted(rows.tolist(), key=self._submit.item)

    def _replica_set(self, row: int) -> Any:
        """Return a pod's own controller, since a snapshot may lack the kind above it."""
        metadata = origins_of(self._trace).metadata(row)
        owner = metadata.get("owner", {})
        return self._objects.get(ServiceId(metadata.get("namespace", ""), owner.get("kind"), owner.get("name")))

    def _is_gone(self, owner: RecordedOwner, rows: Array) -> bool:
        if owner.kind in self._listed_kinds:
            return owner.identity not in self._objects
        end_us = observed_end(self._trace)
        if end_us is None:
            return False
        if self._is_lasting[rows[0]]:
            return bool(self._ends[rows].max() < end_us - self._step_us)
        starts = np.unique(self._submit[rows])
        if owner.kind != "CronJob" or len(starts) < 3:
            return False
        # A schedule of working days has pauses of three periods.
        return bool(end_us - starts[-1] > 3 * np.diff(starts).max())


def _template_of(workload: Any) -> PodSpec | None:
    if workload is None:
        return None
    holder = workload.spec.job_template if workload.KIND == "CronJob" else workload
    spec: PodSpec = holder.spec.template.spec
    return spec if spec.containers else None


def _release_of(spec: PodSpec) -> tuple[object, ...]:
    return resources_by_container(spec), {container.name: container.image for container in spec.containers}


def _with_resources(of_pod: PodSpec, template: PodSpec) -> PodSpec:
    """Give a pod's spec the containers of its template, and the class by which a quota may select it."""
    fields: dict[str, Any] = {"priority_class_name": template.priority_class_name}
    own = {container.name for container in (*template.containers, *template.init_containers)}
    for field in ("containers", "init_containers"):
        injected = (container for container in getattr(of_pod, field) if container.name not in own)
        fields[field] = (*getattr(template, field), *injected)
    return of_pod.replaced(**fields)


class Observed(NamedTuple):
    """A container's usage of a resource in some pods.

    ``sustained`` is its highest sample. ``peak`` includes the bursts within one, as does ``at_start``, which covers
    the first minutes of each pod.
    """

    mean: float
    median: float
    sustained: int
    peak: int
    at_start: int
    hours: float


def observed_usage(
    trace: Trace, series: Mapping[str, Recorded], rows: Sequence[int]
) -> dict[tuple[str, str], Observed]:
    """Summarize the series of some rows of ``pods``, by container and resource."""
    observed = {}
    for resource, recorded in series.items():
        for container, own in spans_by_container(trace, recorded, rows).items():
            values = np.concatenate([recorded.values[span.first : span.last + 1] for span in own])
            begin_us = min(span.start_us for span in own)
            at_start = 0
            for span in own:
                if span.start_us > trace.manifest.t_start_us + _START_US:  # otherwise it was running already
                    end = min(recorded.keys.searchsorted(recorded.keys[span.first] + _START_US), span.last + 1)
                    at_start = max(at_start, _peak(recorded, slice(span.first, end)))
            hours = (max(span.end_us for span in own) - begin_us) / US_PER_HOUR
            peak = max(_peak(recorded, slice(span.first, span.last + 1)) for span in own)
            observed[container, resource] = Observed(
                float(values.mean()), float(np.median(values)), int(values.max()), peak, at_start, hours
            )
    return observed


def spans_by_container(trace: Trace, recorded: Recorded, rows: Sequence[int]) -> dict[str, list[Span]]:
    """Collect the series of some rows of ``pods``."""
    shapes = shapes_of(trace)
    spans = defaultdict(list)
    for row in rows:
        names = list(container_requests(shapes.spec(shapes.code.item(row))))
        for container, _, span in recorded.of_row(row):
            if container or len(names) == 1:
                spans[container or names[0]].append(span)
    return spans


def _peak(recorded: Recorded, windows: slice) -> int:
    peak = int(recorded.values[windows].max())
    return peak if recorded.bursts is None else max(peak, int(recorded.bursts.peaks[windows].max()))
