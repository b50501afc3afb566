"""The scheduler's view of a pod, compiled once per distinct spec.

Thousands of pods share a handful of specs, so everything that derives from the spec alone is computed once and
kept in a :class:`SpecInfo`; a :class:`PodView` adds the pod's own metadata.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, fields, replace
from functools import lru_cache
from operator import attrgetter
from typing import Any, NamedTuple

from ksched.objects import (
    Container,
    GpuRequest,
    Pod,
    PodSpec,
    Toleration,
    gpu_request,
    pod_nonzero_requests,
    pod_requests,
)
from ksched.objects.core.volumes import Volume
from ksched.objects.gpu import device_indices, means_whole_gpus
from ksched.objects.host_ports import HostPort, host_ports
from ksched.objects.job_identity import completion_index, gang_name, job_name
from ksched.objects.machinery.base import IdentityCache
from ksched.objects.machinery.selectors import requirement_matches
from ksched.objects.resources import amount as amount_of
from ksched.objects.resources import (
    container_requests,
    held_nonzero_requests,
    held_nonzero_without_sidecars,
    is_sidecar,
    pod_limits,
    resized_requests,
)
from ksched.objects.spec_templates import template_of
from ksched.objects.wellknown import (
    APP_LABEL,
    DEADLINE,
    DEFAULT_NAMESPACE,
    DEFAULT_SCHEDULER,
    ESTIMATED_RUN,
    ESTIMATED_SHARES,
    GANG_MIN,
    MODEL,
    PREEMPTIBLE_LABEL,
    QUEUE_LABEL,
    REQUESTED_RUN,
    TENANT_LABEL,
    USER_LABEL,
    WORKLOAD_ANNOTATION,
)
from ksched.tables import unknown_names
from ksched.tables.arrays import FloatArray
from ksched.tables.known_names import preferred_labels
from ksched.tables.memo import Memo
from ksched.tables.own_columns import pod_cell, pod_watts
from ksched.tables.unknown_names import note, note_input, note_optional, note_present, note_run_time, watched
from ksched.tables.usage_history import Unknown, UsageSamples, history_of, query
from ksched.tables.volumes import VolumeUse, relevant_volumes, volume_uses

_SPEC_CACHE_SIZE = 1 << 16


@dataclass(frozen=True, slots=True, eq=False)
class SpecInfo:
    """The scheduling data derived from a PodSpec alone. Compared and hashed by identity.

    ``requests`` is the effective request (cpu in millicores, memory and storage in bytes, the rest in units),
    ``nonzero_requests`` the cpu and memory with upstream's scoring defaults for an incoming pod, ``held_nonzero`` the
    same for a pod on a node, ``held_without_sidecars`` as it was counted before v1.32.
    """

    spec: PodSpec
    priority: int
    requests: Mapping[str, int]
    nonzero_requests: Mapping[str, int]
    held_nonzero: Mapping[str, int]
    held_without_sidecars: Mapping[str, int]
    tolerations: tuple[Toleration, ...]
    host_ports: tuple[HostPort, ...]
    sidecar_ports: tuple[HostPort, ...]
    images: tuple[str, ...]
    image_volumes: tuple[str, ...]
    gpu: GpuRequest | None
    pod_affinity: bool
    """Whether the pod has pod affinity or anti-affinity."""
    scheduler_name: str
    volumes: tuple[Volume, ...]
    """Claims and disks, excluding node-local volumes (emptyDir, configMap, ...)."""
    has_claimed_gpus: bool = False
    """Whether ``gpu`` comes from ResourceClaims, and so not from the spec alone."""
    template: SpecInfo | None = None
    """What it shares with the specs that differ from it only in their amounts, if there are any."""

    def whole_gpus(self, resource: str) -> int:
        """Return the number of its devices if that is what a plugin means by ``resource``, and otherwise 0."""
        if self.gpu is None or not means_whole_gpus(resource, self.requests):
            return 0
        return self.gpu.count

    def request(self, resource: str) -> int:
        """Return the request that a plugin reads as ``resource``."""
        return self.requests.get(resource) or self.whole_gpus(resource)


class LazySpecInfo(SpecInfo):
    """The data of a ``template`` with other ``requests``. ``build`` makes its spec when that is first read."""

    __slots__ = ("_build",)
    __setattr__ = object.__setattr__  # a frozen dataclass is slow to build

    def __init__(self: Any, template: SpecInfo, requests: Mapping[str, int], build: Callable[[], PodSpec]) -> None:
        nonzero = {name: requests.get(name, default) for name, default in template.nonzero_requests.items()}
        self._build = build
        self.template = template
        self.requests = requests
        self.nonzero_requests = self.held_nonzero = self.held_without_sidecars = nonzero
        self.priority = template.priority
        self.gpu = template.gpu
        self.scheduler_name = template.scheduler_name

    def __getattr__(self, name: str) -> Any:
        if name not in _FIELDS:
            raise AttributeError(name)
        value = self._build() if name == "spec" else getattr(self.template, name)
        setattr(self, name, value)
        return value


@dataclass(frozen=True, slots=True)
class ExpectedPod:
    """A common pod shape in a workload, with its number of pods."""

    info: SpecInfo
    count: int


class _Assumption(NamedTuple):
    """A pod's object without a node, and the copy with its reserved node that a view shows instead."""

    pending: Pod
    shown: Pod


class PodView:
    """A pod as plugins see it.

    Attributes: ``name``, ``namespace``, ``uid``, ``labels``, ``annotations``, ``spec``, ``priority``, ``requests``,
    ``nonzero_requests``, ``tolerations``, ``host_ports``, ``images``, ``gpu``, ``scheduler_name``, ``owner``,
    ``workload`` (pairing id), ``index`` (completion index) and the whole ``pod``. From the trace, None where unknown:
    ``user``, ``tenant``, ``queue``, ``app``, ``model``, ``deadline_s``, ``requested_run_s``, ``gang``; and
    ``estimated_run_s``, if the replay has estimates.

    Examples:
        >>> pod = ksched.tables.PodView(ksched.testing.make_pod("web", cpu="500m", priority=10))
        >>> pod.key, pod.request("cpu"), pod.priority, pod.gang
        ('default/web', 500, 10, None)
    """

    __slots__ = (
        *("_assumption", "_label_key", "_start_unit", "gpu", "info", "key", "name", "namespace", "pod", "uid"),
        "workload",
    )

    is_current = False
    """Whether it is the view of a loop, which has no object yet, and whose pod has no claims and is never resized."""
    earlier_attempts = 0
    """In a loop, which has no scheduling queue to count them: the attempts before this one."""
    first_tie_break: int | None = None
    """The draw that breaks a tie in the pod's first attempt, if it was computed in advance."""

    def __init__(self, pod: Pod) -> None:
        self.pod = pod
        spec, meta = pod.spec, pod.metadata
        compiled = _specs.entries.get(id(spec))
        self.info = info = compiled[1] if compiled is not None else compile_spec(spec)
        self.gpu: GpuRequest | None = info.gpu
        """GPU devices wanted, None for a pod without GPUs."""
        # A pod's identity is immutable and read at every step from queue to binding.
        name = meta.name
        self.name: str = name or ""
        self.namespace: str = meta.namespace or DEFAULT_NAMESPACE
        self.key = key = f"{self.namespace}/{name}"
        self.uid: str = meta.uid or key
        """The pod's key if no api-server assigned a uid."""
        self.workload: str = pairing_id(meta.annotations, key)
        """The pairing id: the trace workload, or the pod's own key where it belongs to none."""
        self._label_key: tuple[tuple[str, str], ...] | None = None
        self._start_unit: tuple[str, str] | None = None
        self._assumption: _Assumption | None = None

    @property
    def index(self) -> int:
        """The completion index, 0 where absent."""
        return completion_index(self.plain_annotations) or 0

    @property
    def labels(self) -> Mapping[str, str]:
        """The pod's labels."""
        labels = self.pod.metadata.labels
        return watched("pod label", labels) if unknown_names.watches_pods else labels

    @property
    def plain_labels(self) -> Mapping[str, str]:
        """:attr:`labels` for optional keys: reading one that no pod has gives no warning."""
        return self.pod.metadata.labels

    @property
    def shared_labels(self) -> Mapping[str, str]:
        """The labels, possibly without those that a Job adds, in a map that a job's pods may share."""
        return self.pod.metadata.labels

    @property
    def label_key(self) -> tuple[tuple[str, str], ...]:
        """The labels as a sorted tuple: equal for pods that no label selector can distinguish."""
        if self._label_key is None:
            self._label_key = tuple(sorted(self.plain_labels.items()))
        return self._label_key

    @property
    def user(self) -> str | None:
        """The user who submitted the pod, None where unknown."""
        return self.origin(USER_LABEL, "user")

    @property
    def tenant(self) -> str | None:
        """The user's organisation or subscription, None where unknown."""
        return self.origin(TENANT_LABEL, "tenant")

    @property
    def queue(self) -> str | None:
        """The queue it was submitted to, None where unknown."""
        return self.origin(QUEUE_LABEL, "queue")

    @property
    def app(self) -> str | None:
        """The application, which repeated submissions of one thing share; None where unknown."""
        return self.origin(APP_LABEL, "app")

    @property
    def preemptible(self) -> bool:
        """False if its trace protects it. Such a pod is never preempted, suspended or moved by a policy."""
        return self.plain_labels.get(PREEMPTIBLE_LABEL) != "false"

    @property
    def model(self) -> str | None:
        """The program or network that it runs, None where unknown."""
        model = self.plain_annotations.get(MODEL)
        if model is None and unknown_names.watches_pods:
            note_optional("column", "model")
        return model

    def column(self, name: str) -> Any:
        """Return its value in a column of the job table, by the header as written: a float (NaN if empty) or a string.

        Times are seconds on the run's clock. A pod from no table gives its label or annotation of that name, or NaN.

        Raises:
            PluginError: There is no such column, or a policy asks for one that only the job's run shows.
        """
        return pod_cell(self, name)

    @property
    def watts(self) -> float:
        """The power that it draws, from the job table's column ``power``; NaN where unknown, as in a real cluster."""
        return pod_watts(self)

    def origin(self, key: str, column: str | None = None) -> str | None:
        """Return the full text of the label that holds a trace's ``column``."""
        value = self.plain_labels.get(key)
        if value is not None:
            if unknown_names.watches_pods and column is not None:
                unknown_names.note_owner(column)
            return self._texts().get(key, value)
        if unknown_names.watches_pods and column is not None:
            note_optional("column", column)
        return None

    def _texts(self) -> Mapping[str, str]:
        """Return the full values of the labels that had to be shortened or sanitized."""
        return self.plain_annotations

    @property
    def deadline_s(self) -> float | None:
        """The deadline in seconds on the clock of ``cycle.now`` (which is in ns); None if there is none."""
        deadline = self.plain_annotations.get(DEADLINE)
        if deadline is not None:
            note_input("deadlines")
        elif unknown_names.watches_pods:
            note_optional("column", "deadline")
        return _number(deadline)

    @property
    def requested_run_s(self) -> float | None:
        """The run time its user asked for, in seconds, None where unknown."""
        requested = self.plain_annotations.get(REQUESTED_RUN)
        if requested is None and unknown_names.watches_pods:
            note_optional("column", "requested run time")
        if requested is not None:
            note_run_time(REQUESTED_RUN)
        return _number(requested)

    @property
    def estimated_run_s(self) -> float | None:
        """The estimated run time in seconds, as configured by ``replay: {estimates: ...}``; None if unset."""
        if ESTIMATED_RUN in self.plain_annotations:
            note_run_time(ESTIMATED_RUN)
        else:
            note("estimate", "estimated_run_s")
        return self.plain_estimate_s()

    def plain_estimate_s(self) -> float | None:
        """Return :attr:`estimated_run_s` for ksched's own use, which does not count as a read by a plugin."""
        seconds = _number(self.plain_annotations.get(ESTIMATED_RUN))
        if seconds is None or ESTIMATED_SHARES not in self.plain_annotations:
            return seconds
        return round(seconds * _shares(self.plain_annotations[ESTIMATED_SHARES]).get(str(self.index), 1.0), 6)

    @property
    def job(self) -> str:
        """The name of its job, unique in the namespace: its gang, trace workload or controller, else the pod itself."""
        return job_name(self.pod)

    @property
    def start_unit(self) -> tuple[str, str]:
        """A key that pods share if they start together: namespace and job for a gang, else namespace and uid."""
        if self._start_unit is None:
            self._start_unit = self.namespace, self.uid if self.gang is None else self.job
        return self._start_unit

    @property
    def gang(self) -> str | None:
        """The group whose pods start together or not at all, None for a pod that starts alone."""
        return gang_name(self.pod)

    @property
    def gang_min(self) -> int:
        """The number of gang members that must start together; 1 without a gang."""
        least = self.plain_annotations.get(GANG_MIN)
        return int(least) if least and least.isdecimal() else 1

    @property
    def terminating(self) -> bool:
        """Whether the pod is being deleted."""
        return self.pod.metadata.deletion_timestamp is not None

    @property
    def is_leaving(self) -> bool:
        """Whether the pod is being evicted or deleted."""
        return is_leaving(self.pod)

    @property
    def node_name(self) -> str:
        """The node that the pod is placed on, even if it is not bound yet; "" if it has none."""
        return self.pod.spec.node_name or ""

    @property
    def nominated_node(self) -> str:
        """The node that its status nominates after a preemption; "" if there is none."""
        return self.pod.status.nominated_node_name or ""

    @property
    def annotations(self) -> Mapping[str, str]:
        """The pod's annotations."""
        annotations = self.pod.metadata.annotations
        return watched("pod annotation", annotations) if unknown_names.watches_pods else annotations

    @property
    def plain_annotations(self) -> Mapping[str, str]:
        """:attr:`annotations` for optional keys: reading one that no pod has gives no warning."""
        return self.pod.metadata.annotations

    @property
    def spec(self) -> PodSpec:
        """The pod's spec; immutable and shared with other pods."""
        return self.pod.spec

    @property
    def version(self) -> object:
        """An object that is replaced whenever the pod changes."""
        return self.pod

    def start_ns(self, parse: Callable[[str], int]) -> int | None:
        """Return status.startTime, given the function that reads timestamps; None if it has none."""
        text = self.pod.status.start_time
        return None if text is None else parse(text)

    def showing(self, pod: Pod) -> PodView:
        """Return a view of another version of this pod, whose requests and constraints are the same."""
        view = PodView(self.pod)
        view.pod = pod
        view.info = self.info
        view.gpu = self.gpu
        return view

    def assume(self, node_name: str) -> None:
        """Show the node that the pod has reserved, until it is bound or :meth:`unassume` is called.

        The view itself changes, since a plugin may use it as a key from one hook to the next.
        """
        if self.node_name == node_name:
            return
        pending = self.stored_object
        self.pod = pending.replaced(spec=pending.spec.replaced(node_name=node_name))
        self._assumption = _Assumption(pending, self.pod)

    def unassume(self) -> None:
        """Undo :meth:`assume`."""
        if self.is_assumed:
            self.pod = self.stored_object
        self._assumption = None

    @property
    def is_assumed(self) -> bool:
        """Whether :attr:`node_name` is only reserved."""
        return self._assumption is not None and self._assumption.shown is self.pod

    @property
    def stored_object(self) -> Pod:
        """The object without an assumed node."""
        if self._assumption is not None and self.is_assumed:
            return self._assumption.pending
        return self.pod

    def show_claimed_gpus(self, gpu: GpuRequest | None) -> None:
        """Set ``gpu`` to what the pod's claims are for."""
        if gpu == self.gpu:
            return
        # Results are cached by the identity of ``info``, so equal pods keep sharing one.
        info = _with_claims.get((self.info, gpu))
        if info is None:
            info = _with_claims[self.info, gpu] = replace(
                self.info, gpu=gpu, has_claimed_gpus=gpu is not None, template=None
            )
        self.info = info
        self.gpu = gpu

    def on_node(self, node_name: str) -> PodView:
        """Return the pod as it is on a node that it may not be bound to yet (upstream: the assumed pod)."""
        if self.node_name == node_name:
            return self
        pod = self.pod
        view = _assumed.get(pod)
        if view is None or view.node_name != node_name:
            view = _assumed.put(pod, self.showing(pod.replaced(spec=pod.spec.replaced(node_name=node_name))))
        return view

    @property
    def priority(self) -> int:
        """spec.priority, 0 where absent."""
        return self.info.priority

    @property
    def requests(self) -> Mapping[str, int]:
        """Effective request per resource: cpu in millicores, memory and storage in bytes, the rest in units.

        The keys are those of the pod's spec. For GPUs under any name, use :meth:`request`.
        """
        return self.info.requests

    @property
    def nonzero_requests(self) -> Mapping[str, int]:
        """cpu (millicores) and memory (bytes) with 100m and 200 MiB for containers that request none."""
        return self.info.nonzero_requests

    @property
    def tolerations(self) -> tuple[Toleration, ...]:
        """spec.tolerations."""
        return self.info.tolerations

    def prefers(self, key: str, value: str) -> bool:
        """Return whether a term of the pod's preferred node affinity asks for this value of a node label."""
        unknown_names.note_preference(key, value)
        for wanted in preferred_labels(self.info.spec):
            if wanted.key == key and requirement_matches(wanted.operator, wanted.values, value):
                return True
        return False

    @property
    def host_ports(self) -> tuple[HostPort, ...]:
        """Host ports of the (non-init) containers."""
        return self.info.host_ports

    @property
    def images(self) -> tuple[str, ...]:
        """Images of init containers and containers, normalised (":latest" where no tag is given)."""
        return self.info.images

    def count_as_reported(self) -> None:
        """Count a running pod with the resources its status reports, if it does: they differ while it is resized."""
        reported = resized_requests(self.pod) if self.pod.status.reports_resources else None
        if reported is not None:
            requests, nonzero = reported
            self.info = replace(
                self.info, requests=requests, held_nonzero=nonzero, held_without_sidecars=nonzero, template=None
            )

    @property
    def scheduler_name(self) -> str:
        """spec.schedulerName."""
        return self.info.scheduler_name

    @property
    def owner(self) -> str | None:
        """uid of the controlling owner, None for a bare pod."""
        for reference in self.pod.metadata.owner_references:
            if reference.controller:
                return reference.uid
        return None

    @property
    def volume_uses(self) -> tuple[VolumeUse, ...]:
        """The claims and disks the pod uses, in the order of its volumes."""
        return volume_uses(self.info.volumes, self.namespace, self.name)

    @property
    def device_indices(self) -> tuple[int, ...]:
        """GPU devices a bound pod holds on its node."""
        return device_indices(self.pod)

    def request(self, resource: str) -> int:
        """Return the effective request of one resource, 0 where absent.

        "gpu" and "nvidia.com/gpu" count whole GPUs, also those of a job table. A share of a device counts as 1.
        """
        amount = self.info.requests.get(resource)
        if amount is None:
            amount = self.info.whole_gpus(resource)
            if not amount:
                note("resource", resource)
        return amount

    def literal_request(self, resource: str) -> int:
        """Return the effective request under exactly this name, as kube-scheduler reads it; 0 where absent."""
        amount = self.info.requests.get(resource)
        if amount is None:
            note("resource", resource)
            note("literal resource", resource)
            return 0
        return amount

    @property
    def limits(self) -> Mapping[str, int]:
        """Effective limit per resource, in the units of :attr:`requests`. A container without a limit adds nothing."""
        spec = self.info.spec
        limits = _limits.get(spec)
        return _limits.put(spec, pod_limits(spec)) if limits is None else limits

    def limit(self, resource: str) -> int:
        """Return the effective limit of one resource, 0 where absent."""
        amount = self.limits.get(resource)
        if amount is None:  # the limit of GPUs equals their request
            amount = self.info.whole_gpus(resource) or None
        if amount is None:
            note("limit", resource)
            return 0
        note_present("limit", (resource,))
        return amount

    @property
    def container_requests(self) -> Mapping[str, Mapping[str, int]]:
        """The requests of each container and sidecar by its name, in the units of :attr:`requests`."""
        return container_requests(self.info.spec)

    def usage_history(
        self, resource: str, *, days: float = 7, unknown: Unknown = "nan", container: str | None = None
    ) -> FloatArray:
        """Return what one pod of this pod's workload has used, in steps of five minutes up to now, float64[steps].

        A sample is the mean CPU demand (millicores) of the replicas, or the highest memory (bytes) of any.

        Args:
            resource: "cpu" or "memory".
            days: How far back to go.
            unknown: What stands for a sample in which no replica was measured: "nan", "zero" or the "request".
            container: One of :attr:`container_requests`; by default their sum.
        """
        if container is not None:
            self._require_container(container)
        return history_of(resource).of_pod(query(resource, days, unknown), self, container)

    def usage_by_pod(self, resource: str, container: str, *, days: float = 7, after: int | None = None) -> UsageSamples:
        """Return the samples behind :meth:`usage_history`, for each present and former pod of the workload.

        ``after`` leaves out those up to a ``time`` that an earlier call has returned.
        """
        self._require_container(container)
        return history_of(resource).samples(query(resource, days), self, container, after)

    def _require_container(self, name: str) -> None:
        if name not in self.container_requests:
            raise ValueError(f"the pod has no container {name!r}, but {', '.join(self.container_requests)}")

    def __repr__(self) -> str:
        return f"PodView({self.key})"


class EndedPod(PodView):
    """A pod as ``pod_ended`` sees it: a :class:`PodView` with its run time."""

    __slots__ = ("ran_s",)

    def __init__(self, pod: Pod, ran_s: float) -> None:
        super().__init__(pod)
        self.ran_s: float = ran_s
        """Seconds from the kubelet's acceptance of the pod to its end, as in ``cycle.running.ran_s``; 0 without one.

        Kubernetes rounds the start (status.startTime) down to a whole second. Earlier pods of its job do not count.
        """


_specs: IdentityCache[PodSpec, SpecInfo] = IdentityCache(_SPEC_CACHE_SIZE)
_limits: IdentityCache[PodSpec, dict[str, int]] = IdentityCache(_SPEC_CACHE_SIZE)
_with_claims: Memo[tuple[SpecInfo, GpuRequest | None], SpecInfo] = Memo()
_assumed: IdentityCache[Pod, PodView] = IdentityCache()
_unbound: IdentityCache[tuple[Container, ...], SpecInfo] = IdentityCache()
"""The latest compiled spec without a node, by its containers, which its bound copies share."""
_FIELDS = [field.name for field in fields(SpecInfo) if field.name != "template"]
_after_spec = attrgetter(*_FIELDS[1:])
_after_amounts = attrgetter(*_FIELDS[_FIELDS.index("tolerations") :])


def compile_spec(spec: PodSpec) -> SpecInfo:
    """Return the compiled form of ``spec``, the same object for the same spec."""
    compiled = _specs.entries.get(id(spec))
    if compiled is not None:
        return compiled[1]
    if not spec.node_name:
        return _specs.put(spec, _unbound.put(spec.containers, _compile(spec)))
    # Binding copies a spec once per node, and nothing that is compiled depends on the node.
    pending = _unbound.get(spec.containers)
    if pending is not None and _is_bound_copy(spec, pending.spec):
        return _specs.put(spec, SpecInfo(spec, *_after_spec(pending)))
    return _specs.put(spec, _compile(spec))


def _is_bound_copy(spec: PodSpec, pending: PodSpec) -> bool:
    """Return whether two specs differ only in their node. ``spec`` may store only its set fields."""
    expected = vars(pending) | {"node_name": spec.node_name}
    return spec.model_fields_set >= pending.model_fields_set and vars(spec).items() <= expected.items()


def is_leaving(pod: Pod) -> bool:
    """Return whether the pod is being evicted or deleted."""
    disruption = pod.status.disruption
    return pod.metadata.deletion_timestamp is not None or (disruption is not None and disruption.status == "True")


def pairing_id(annotations: Mapping[str, str], key: str) -> str:
    """Return the trace workload named in the annotations, or else the pod's ``key``."""
    return annotations.get(WORKLOAD_ANNOTATION) or key


def _number(text: str | None) -> float | None:
    """Return the number an annotation holds; None where there is none."""
    try:
        return None if text is None else float(text)
    except ValueError:
        return None


@lru_cache(maxsize=256)
def _shares(text: str) -> dict[str, float]:
    return dict(json.loads(text))


def _compile_amounts(spec: PodSpec, template: SpecInfo) -> SpecInfo:
    """Compile a spec whose one container has other amounts than its template's."""
    quantities = spec.containers[0].resources.requests
    requests = {name: amount_of(name, quantities[name]) for name in template.requests}
    nonzero = {name: requests.get(name, default) for name, default in template.nonzero_requests.items()}
    rest: tuple[Any, ...] = (*_after_amounts(template), template)
    return SpecInfo(spec, template.priority, requests, nonzero, nonzero, nonzero, *rest)


def _compile(spec: PodSpec) -> SpecInfo:
    template = template_of(spec)
    if template is not None:
        return _compile_amounts(spec, compile_spec(template))
    return SpecInfo(
        spec=spec,
        priority=spec.priority or 0,
        requests=pod_requests(spec),
        nonzero_requests=pod_nonzero_requests(spec),
        held_nonzero=held_nonzero_requests(spec),
        held_without_sidecars=held_nonzero_without_sidecars(spec),
        tolerations=spec.tolerations,
        host_ports=host_ports(spec.containers),
        sidecar_ports=host_ports(c for c in spec.init_containers if is_sidecar(c)),
        images=tuple(normalized_image(c.image) for c in (*spec.init_containers, *spec.containers) if c.image),
        image_volumes=tuple(
            normalized_image(v.image.reference) for v in spec.volumes if v.image is not None and v.image.reference
        ),
        gpu=gpu_request(spec),
        pod_affinity=_pod_affinity(spec),
        scheduler_name=spec.scheduler_name or DEFAULT_SCHEDULER,
        volumes=relevant_volumes(spec.volumes) if spec.volumes else (),
    )


def _pod_affinity(spec: PodSpec) -> bool:
    affinity = spec.affinity
    return affinity is not None and (affinity.pod_affinity is not None or affinity.pod_anti_affinity is not None)


def normalized_image(name: str) -> str:
    """Return ``name`` with ":latest" if no tag follows the last "/" (upstream: imagelocality.normalizedImageName)."""
    return name if name.rfind(":") > name.rfind("/") else f"{name}:latest"
