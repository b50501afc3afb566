"""The effective resource requests of pods, as the scheduler counts them.

From upstream v1.36: ``PodRequests`` in k8s.io/component-helpers/resource/helpers.go, ``CalculateResource`` in
pkg/scheduler/framework/types.go, the defaults in pkg/scheduler/util/pod_resources.go. Sums are exact and rounded up
once at the end, as there. All functions expect specs after defaulting and cache by the identity of the spec.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Final, TypeVar

from ksched.objects.machinery.base import IdentityCache
from ksched.objects.machinery.quantity import Quantity

if TYPE_CHECKING:
    from ksched.objects.core.node import NodeStatus
    from ksched.objects.core.pod import Container, Pod, PodSpec

CPU: Final = "cpu"
MEMORY: Final = "memory"
EPHEMERAL_STORAGE: Final = "ephemeral-storage"
STORAGE: Final = "storage"
PODS: Final = "pods"

DEFAULT_MILLI_CPU_REQUEST: Final = 100
DEFAULT_MEMORY_REQUEST: Final = 200 * 1024 * 1024

_NANO: Final = 10**9
_MILLI: Final = 10**6
HUGE_PAGES: Final = "hugepages-"
_RESIZE_PENDING: Final = "PodResizePending"
_NON_MISSING: Final = {CPU: DEFAULT_MILLI_CPU_REQUEST * _MILLI, MEMORY: DEFAULT_MEMORY_REQUEST * _NANO}

_Amount = TypeVar("_Amount", int, Quantity)

_allocatable: IdentityCache[NodeStatus, dict[str, int]] = IdentityCache()
_requests: IdentityCache[PodSpec, dict[str, int]] = IdentityCache()
_by_container: IdentityCache[PodSpec, dict[str, dict[str, int]]] = IdentityCache()
_nonzero: IdentityCache[PodSpec, dict[str, int]] = IdentityCache()
_nonzero_without_sidecars: IdentityCache[PodSpec, dict[str, int]] = IdentityCache()


def amount(resource: str, quantity: Quantity) -> int:
    """Convert a quantity to millicores for CPU and to whole units (bytes) otherwise, rounding up."""
    return quantity.milli_value() if resource == CPU else quantity.value()


def amounts(resources: Mapping[str, Quantity]) -> dict[str, int]:
    """Return every entry of a resource list by :func:`amount`, sorted by name."""
    return {name: amount(name, resources[name]) for name in sorted(resources)}


def allocatable_amounts(status: NodeStatus) -> dict[str, int]:
    """Return every entry of a node's ``allocatable`` by :func:`amount`. Do not change the dict: it is shared."""
    cached = _allocatable.get(status)
    if cached is None:
        cached = _allocatable.put(status, {name: amount(name, value) for name, value in status.allocatable.items()})
    return cached


def shown(resource: str, value: int) -> str:
    """Format an :func:`amount`: 1500 of CPU is "1500m", 3 * 2**30 of memory is "3Gi"."""
    if resource == CPU:
        return f"{value}m"
    if resource in (MEMORY, EPHEMERAL_STORAGE) or resource.startswith(HUGE_PAGES):
        for unit, size in (("Gi", 1 << 30), ("Mi", 1 << 20), ("Ki", 1 << 10)):
            if value and value % size == 0:
                return f"{value // size}{unit}"
    return str(value)


def is_native(resource: str) -> bool:
    """Return whether Kubernetes itself defines the resource."""
    return "/" not in resource or "kubernetes.io/" in resource


def is_extended(resource: str) -> bool:
    """Return whether the name is qualified with a domain outside kubernetes.io, such as nvidia.com/gpu."""
    return not is_native(resource) and not resource.startswith("requests.")


def is_sidecar(container: Container) -> bool:
    """Return whether an init container is a restartable one, which keeps running beside the containers."""
    return container.restart_policy == "Always"


def pod_requests(spec: PodSpec) -> dict[str, int]:
    """Return the pod's effective request per resource (cpu milli, memory bytes, the rest in units), sorted by name.

    max(sum of containers + sidecars, running maximum of the init containers with the sidecars started before them),
    replaced by what the pod as a whole requests (``spec.resources``), + overhead. Do not change the dict: it is shared.
    """
    cached = _requests.get(spec)
    if cached is None:
        cached = _requests.put(spec, _in_units(_effective(spec, {}, _of_pod(spec), _named)))
    return cached


def pod_nonzero_requests(spec: PodSpec) -> dict[str, int]:
    """Return the CPU (milli) and memory (bytes) that NodeResourcesFit scores for an incoming pod.

    The sum of its containers, 100m and 200 MiB where one names none; an explicit 0 stays 0. ``spec.resources`` is left
    out, as upstream does. Do not change the dict: it is shared.
    """
    cached = _nonzero.get(spec)
    if cached is None:
        cached = _nonzero.put(spec, _cpu_and_memory(_effective(spec, _NON_MISSING, {}, _named)))
    return cached


def held_nonzero_requests(spec: PodSpec) -> dict[str, int]:
    """Return the non-zero requests of a bound pod: ``spec.resources``, with defaults for the resources it omits."""
    of_pod = _of_pod(spec)
    return _held(spec, of_pod, _named)[1] if of_pod else pod_nonzero_requests(spec)


def held_nonzero_without_sidecars(spec: PodSpec) -> dict[str, int]:
    """Return the non-zero requests before v1.32, when sidecars only raised the defaulted init container maximum."""
    cached = _nonzero_without_sidecars.get(spec)
    if cached is None:
        cached = _nonzero_without_sidecars.put(spec, _nonzero_on_node(spec))
    return cached


def resized_requests(pod: Pod) -> tuple[dict[str, int], dict[str, int]] | None:
    """Return :func:`pod_requests` and :func:`held_nonzero_requests` of a running pod that reports its resources.

    While a resize is on its way the larger of old and new counts (upstream: resourcehelper.PodRequests with
    UseStatusResources). None for all other pods.
    """
    status = pod.status
    reported = {c.name: c for c in (*status.container_statuses, *status.init_container_statuses) if c.resources}
    if not reported and status.resources is None:
        return None
    infeasible = any(c.type == _RESIZE_PENDING and c.reason == "Infeasible" for c in status.conditions)

    spec = pod.spec
    never_resized = {container.name for container in spec.init_containers if not is_sidecar(container)}

    def requested(container: Container) -> dict[str, int]:
        asked = _named(container)
        seen = reported.get(container.name)
        if seen is None or seen.resources is None or container.name in never_resized:
            return asked
        return _largest({} if infeasible else asked, seen.resources.requests, seen.allocated_resources)

    of_pod = _of_pod(spec)
    if of_pod and status.resources is not None:
        of_pod = _largest({} if infeasible else of_pod, status.resources.requests, status.allocated_resources)
    return _held(spec, of_pod, requested)


def _held(
    spec: PodSpec, of_pod: Mapping[str, int], requested: Callable[[Container], dict[str, int]]
) -> tuple[dict[str, int], dict[str, int]]:
    """Return the effective and non-zero requests. Defaults apply per container, or to what ``of_pod`` omits."""
    actual = _effective(spec, {}, of_pod, requested)
    missing = {name: value for name, value in _NON_MISSING.items() if not of_pod or name not in actual}
    nonzero = _effective(spec, missing, of_pod, requested)
    return _in_units(actual), _cpu_and_memory(nonzero)


def _largest(first: dict[str, int], *others: Mapping[str, Quantity]) -> dict[str, int]:
    result = dict(first)
    for other in others:
        _raise_to(result, _nano(other))
    return result


def _cpu_and_memory(nano: Mapping[str, int]) -> dict[str, int]:
    effective = _in_units(nano)
    return {CPU: effective.get(CPU, 0), MEMORY: effective.get(MEMORY, 0)}


def _in_units(nano: Mapping[str, int]) -> dict[str, int]:
    return {name: amount(name, Quantity(nano[name], 0)) for name in sorted(nano)}


def _of_pod(spec: PodSpec) -> dict[str, int]:
    """Return the pod-level requests in nano-units. Only CPU, memory and huge pages are supported."""
    if spec.resources is None:
        return {}
    requests = spec.resources.requests.items()
    return {name: q.nano for name, q in requests if name in _NON_MISSING or name.startswith(HUGE_PAGES)}


def _effective(
    spec: PodSpec, defaults: dict[str, int], of_pod: Mapping[str, int], requested: Callable[[Container], dict[str, int]]
) -> dict[str, int]:
    """Return the effective requests in nano-units. ``defaults`` apply per container; ``of_pod`` overrides their sum."""
    total = aggregate(spec, lambda container: defaults | requested(container))
    total.update(of_pod)
    add(total, _nano(spec.overhead))
    return total


def aggregate(spec: PodSpec, of: Callable[[Container], Mapping[str, _Amount]]) -> dict[str, _Amount]:
    """Return the sum ``of`` containers and sidecars, or what the init containers need at most if that is more."""
    total: dict[str, _Amount] = {}
    for container in spec.containers:
        add(total, of(container))
    sidecars, steps = _initialisation(spec.init_containers, of)
    add(total, sidecars)
    for step in steps:
        _raise_to(total, step)
    return total


def containers_nano(spec: PodSpec) -> dict[str, int]:
    """Return the aggregate requests of all containers in nano-units."""
    return aggregate(spec, _named)


def containers_limits(spec: PodSpec) -> dict[str, int]:
    """Return the aggregate limits of all containers in nano-units."""
    return aggregate(spec, lambda container: _nano(container.resources.limits))


def pod_limits(spec: PodSpec) -> dict[str, int]:
    """Return the effective limits, in the units of requests (upstream: resourcehelper.PodLimits).

    A container without a limit adds nothing, and the overhead counts only for resources that have a limit.
    """
    limits = containers_limits(spec)
    if spec.resources is not None:
        limits.update(_nano(spec.resources.limits))
    add(limits, {name: value for name, value in _nano(spec.overhead).items() if limits.get(name)})
    return _in_units(limits)


def _initialisation(
    containers: Iterable[Container], of: Callable[[Container], Mapping[str, _Amount]]
) -> tuple[dict[str, _Amount], list[dict[str, _Amount]]]:
    """Return the sum of the sidecars, and the steps: each init container with all sidecars started before it."""
    started: dict[str, _Amount] = {}
    steps = []
    for container in containers:
        if is_sidecar(container):
            add(started, of(container))
            step = dict(started)
        else:
            step = dict(of(container))
            add(step, started)
        steps.append(step)
    return started, steps


def _nonzero_on_node(spec: PodSpec) -> dict[str, int]:
    total = {CPU: 0, MEMORY: 0}
    for container in spec.containers:
        add(total, _nonzero_of(_named(container)))
    for step in _initialisation(spec.init_containers, _named)[1]:
        _raise_to(total, _nonzero_of(step))
    for name in (CPU, MEMORY):
        if name in spec.overhead:
            total[name] += amount(name, spec.overhead[name])
    return total


def _nonzero_of(nano: Mapping[str, int]) -> dict[str, int]:
    return _in_units({CPU: nano.get(CPU, _NON_MISSING[CPU]), MEMORY: nano.get(MEMORY, _NON_MISSING[MEMORY])})


def _named(container: Container) -> dict[str, int]:
    return _nano(container.resources.requests)


def _nano(resources: Mapping[str, Quantity]) -> dict[str, int]:
    return {name: quantity.nano for name, quantity in resources.items()}


def add(total: dict[str, _Amount], more: Mapping[str, _Amount]) -> None:
    """Add ``more`` to ``total``."""
    for name, value in more.items():
        total[name] = total[name] + value if name in total else value


def _raise_to(total: dict[str, _Amount], other: Mapping[str, _Amount]) -> None:
    for name, value in other.items():
        if name not in total or value > total[name]:
            total[name] = value


def lasting_containers(spec: PodSpec) -> tuple[Container, ...]:
    """Return the containers that run for as long as their pod: its sidecars and its main containers."""
    return (*filter(is_sidecar, spec.init_containers), *spec.containers) if spec.init_containers else spec.containers


def container_requests(spec: PodSpec) -> dict[str, dict[str, int]]:
    """Return the requests of each of the :func:`lasting_containers`. Do not change the dicts: they are shared."""
    cached = _by_container.get(spec)
    if cached is None:
        requests = {one.name or "": amounts(one.resources.requests) for one in lasting_containers(spec)}
        cached = _by_container.put(spec, requests)
    return cached
