"""What an api-server makes of a pod that is new to it, and why it would refuse the pod.

Upstream: plugin/pkg/admission/{limitranger,priority,runtimeclass,resourcequota}.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from ksched.errors import nearest
from ksched.framework.explain.given import Given
from ksched.objects import KubeObject, Pod, amount, pod_requests, shown
from ksched.objects.apis.scheduling import PriorityClass, priority_class
from ksched.objects.core.limits import LimitRange, LimitRangeItem, ResourceQuota, RuntimeClass
from ksched.objects.core.pod import Container, PodSpec
from ksched.objects.validation.quantities import overcommit_allowed
from ksched.objects.wellknown import FINISHED

_COMPUTED = ("cpu", "memory")


def with_defaults(given: Given, pod: Pod) -> Pod:
    """``pod`` with the overhead and node selector of its RuntimeClass, and the requests its namespace defaults to."""
    spec = pod.spec
    found = given.get(RuntimeClass, spec.runtime_class_name or "")
    if found is not None and found.overhead is not None and not spec.overhead:
        spec = spec.replaced(overhead=found.overhead.pod_fixed)
    if found is not None and found.scheduling is not None:
        rules = found.scheduling
        added = tuple(toleration for toleration in rules.tolerations if toleration not in spec.tolerations)
        selector = spec.node_selector | rules.node_selector
        spec = spec.replaced(node_selector=selector, tolerations=spec.tolerations + added)
    items = list(_items(given, pod))
    if items:
        spec = spec.replaced(
            containers=tuple(_within(container, items) for container in spec.containers),
            init_containers=tuple(_within(container, items) for container in spec.init_containers),
        )
    return pod if spec is pod.spec else pod.replaced(spec=spec)


def find_additions(written: Pod, new: Pod) -> Iterator[str]:
    """Sentences where the pod requests more than its manifest says, or its manifest says too little."""
    before, after = pod_requests(written.spec), pod_requests(new.spec)
    more = [
        f"{name} {shown(name, value)} instead of {shown(name, before.get(name, 0))}"
        for name, value in after.items()
        if value != before.get(name, 0)
    ]
    if more:
        source = "the namespace's LimitRange"
        if new.spec.overhead != written.spec.overhead:
            source = f"the overhead of RuntimeClass {new.spec.runtime_class_name}"
        yield f"with {source} the pod requests {', '.join(more)}"
    for container in (*new.spec.init_containers, *new.spec.containers):
        resources = container.resources
        for resource in sorted(resources.requests.keys() - resources.limits.keys()):
            if not overcommit_allowed(resource):
                yield f"an api-server wants a limit for {resource} in container {container.name}, equal to its request"


def _items(given: Given, pod: Pod) -> Iterator[LimitRangeItem]:
    for limit_range in given.every(LimitRange):
        if limit_range.namespace == pod.namespace:
            yield from (item for item in limit_range.spec.limits if item.type == "Container")


def _within(container: Container, items: Iterable[LimitRangeItem]) -> Container:
    """A default request is, in this order, the item's defaultRequest, default, max or min; a limit default or max."""
    requests, limits = container.resources.requests, container.resources.limits
    for item in items:
        requests = {**item.min, **item.max, **item.default, **item.default_request, **requests}
        limits = {**item.max, **item.default, **limits}
    return container.replaced(resources=container.resources.replaced(requests=requests, limits=limits))


def find_refusal(given: Given, pod: Pod) -> str | None:
    """Why an api-server does not take the new ``pod``, which has its defaults; None where nothing is known."""
    return next(_refusals(given, pod), None)


def _refusals(given: Given, pod: Pod) -> Iterator[str]:
    spec = pod.spec
    wanted: dict[type[KubeObject], str | None] = {
        PriorityClass: spec.priority_class_name,
        RuntimeClass: spec.runtime_class_name,
    }
    for kind, name in wanted.items():
        known = [one.name for one in given.every(kind)]
        built_in = kind is PriorityClass and priority_class(name, ()) is not None
        if name and known and name not in known and not built_in:
            close = nearest(name, known)
            yield f"there is no {kind.KIND} {name}" + (f"; did you mean {close}?" if close else "")
    for item in _items(given, pod):
        for container in (*spec.init_containers, *spec.containers):
            yield from _out_of_bounds(container, item)
    for quota in given.every(ResourceQuota):
        if quota.namespace == pod.namespace and not quota.spec.scopes and quota.spec.scope_selector is None:
            yield from _over(given, quota, pod)


def _out_of_bounds(container: Container, item: LimitRangeItem) -> Iterator[str]:
    requests, limits = container.resources.requests, container.resources.limits
    for resource in sorted(requests.keys() & limits.keys()):
        if requests[resource].nano > limits[resource].nano:
            yield (
                f"{container.name} requests {requests[resource]} {resource}, which must be less than or equal to its "
                f"limit of {limits[resource]} (LimitRange)"
            )
    for resource, bound in item.max.items():
        for what, given in (("limit", limits), ("request", requests)):
            if resource in given and given[resource].nano > bound.nano:
                yield (
                    f"maximum {resource} usage per Container is {bound}, but {what} of {container.name} is "
                    f"{given[resource]} (LimitRange)"
                )
    for resource, bound in item.min.items():
        if resource in requests and requests[resource].nano < bound.nano:
            yield (
                f"minimum {resource} usage per Container is {bound}, but request of {container.name} is "
                f"{requests[resource]} (LimitRange)"
            )


def _over(given: Given, quota: ResourceQuota, pod: Pod) -> Iterator[str]:
    """What of the quota the pod leaves out, or has no room in."""
    hard = quota.status.hard or quota.spec.hard
    usage = _usage(pod.spec)
    for name in hard:
        group, _, resource = name.rpartition(".")
        of = "limits" if group == "limits" else "requests"
        if resource in _COMPUTED and group in ("", "limits", "requests"):
            lacking = [c.name or "" for c in pod.spec.containers if resource not in getattr(c.resources, of)]
            if lacking:
                yield f"failed quota: {quota.name}: must specify {name} for: {', '.join(lacking)}"
    over = []
    for name, limit in hard.items():
        resource = _resource(name)
        used = _used(given, quota, name, pod)
        if name in usage and used + usage[name] > amount(resource, limit):
            over.append((name, *(shown(resource, value) for value in (usage[name], used, amount(resource, limit)))))
    if over:
        asked, taken, most = (", ".join(f"{one[0]}={one[place]}" for one in over) for place in (1, 2, 3))
        yield f"exceeded quota: {quota.name}, requested: {asked}, used: {taken}, limited: {most}"


def _used(given: Given, quota: ResourceQuota, name: str, pod: Pod) -> int:
    """What counts against the quota already: what it says itself, or else the pods that are there."""
    if name in quota.status.used:
        return amount(_resource(name), quota.status.used[name])
    others = (
        other
        for other in given.every(Pod)
        if other.namespace == pod.namespace and other.name != pod.name and other.status.phase not in FINISHED
    )
    return sum(_usage(other.spec).get(name, 0) for other in others)


def _resource(name: str) -> str:
    """The resource that a quota's key is about."""
    return name.removeprefix("requests.").removeprefix("limits.")


def _usage(spec: PodSpec) -> Mapping[str, int]:
    """What a pod counts for, by the keys of quotas."""
    requests = pod_requests(spec)
    limited = spec.replaced(
        containers=tuple(_with_limits(container) for container in spec.containers),
        init_containers=tuple(_with_limits(container) for container in spec.init_containers),
    )
    return {
        "pods": 1,
        "count/pods": 1,
        **requests,
        **{f"requests.{name}": value for name, value in requests.items()},
        **{f"limits.{name}": value for name, value in pod_requests(limited).items()},
    }


def _with_limits(container: Container) -> Container:
    resources = container.resources
    return container.replaced(resources=resources.replaced(requests=resources.limits))
