"""LimitRanger: default requests and limits for the containers of a namespace, and bounds on them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from operator import gt, lt
from typing import TYPE_CHECKING, Any, Final

from ksched.cluster.apiserver.admission.plugin import Plugin, refused
from ksched.cluster.apiserver.pod_resources import pod_limits, pod_requests
from ksched.objects.core.pod import Container, Pod
from ksched.objects.core.storage import PersistentVolumeClaim
from ksched.objects.machinery.quantity import Quantity

if TYPE_CHECKING:  # simulated clusters have no such objects, and need not load their models
    from ksched.objects.core.limits import LimitRange, LimitRangeItem

_ANNOTATION: Final = "kubernetes.io/limit-ranger"
_CONTAINER: Final = "Container"
Amounts = Mapping[str, Quantity]


class LimitRanger(Plugin):
    """Fills in the requests and limits of containers; checks those of containers, pods and claims."""

    resources = ("pods", "persistentvolumeclaims")
    reads = ("limitranges",)

    def create(self, obj: Any) -> Any:
        if isinstance(obj, Pod):
            for limit_range in self._ranges(obj):
                obj = _filled(obj, limit_range)
        return obj

    def check(self, obj: Any, old: Any | None) -> None:
        if old is not None and (old.metadata.deletion_timestamp is not None or _amounts(obj) == _amounts(old)):
            return
        for limit_range in self._ranges(obj):
            broken = dict.fromkeys(_broken(obj, limit_range))
            if broken:
                raise refused(obj, next(iter(broken)) if len(broken) == 1 else f"[{', '.join(broken)}]")

    def _ranges(self, obj: Any) -> list[LimitRange]:
        return self.context.objects.every("limitranges", obj.namespace)


def _amounts(obj: Pod | PersistentVolumeClaim) -> list[Any]:
    """Return the amounts that a LimitRange constrains."""
    if isinstance(obj, PersistentVolumeClaim):
        return [obj.spec.resources]
    return [container.resources for container in (*obj.spec.containers, *obj.spec.init_containers)]


def _filled(pod: Pod, limit_range: LimitRange) -> Pod:
    """Add the range's defaults to a pod, with an annotation that lists them."""
    requests: dict[str, Quantity] = {}
    limits: dict[str, Quantity] = {}
    for item in limit_range.spec.limits:
        if item.type == _CONTAINER:
            requests |= item.default_request
            limits |= item.default
    done: list[str] = []

    def fill(container: Container, kind: str) -> Container:
        own = container.resources
        new_requests = {name: amount for name, amount in requests.items() if name not in own.requests}
        new_limits = {name: amount for name, amount in limits.items() if name not in own.limits}
        for what, added in (("request", new_requests), ("limit", new_limits)):
            if added:
                done.append(f"{', '.join(sorted(added))} {what} for {kind} {container.name}")
        if not new_requests and not new_limits:
            return container
        resources = own.replaced(requests=own.requests | new_requests, limits=own.limits | new_limits)
        return container.replaced(resources=resources)

    containers = tuple(fill(container, "container") for container in pod.spec.containers)
    init_containers = tuple(fill(container, "init container") for container in pod.spec.init_containers)
    if not done:
        return pod
    spec = pod.spec.replaced(containers=containers)
    if init_containers:
        spec = spec.replaced(init_containers=init_containers)
    annotations = pod.metadata.annotations | {_ANNOTATION: f"LimitRanger plugin set: {'; '.join(done)}"}
    return pod.replaced(spec=spec, metadata=pod.metadata.replaced(annotations=annotations))


def _broken(obj: Pod | PersistentVolumeClaim, limit_range: LimitRange) -> Iterator[str]:
    """Describe the object's violations of the range."""
    for item in limit_range.spec.limits:
        if isinstance(obj, PersistentVolumeClaim):
            if item.type == "PersistentVolumeClaim":
                yield from _broken_by(item, obj.spec.resources.requests if obj.spec.resources else {}, None)
        elif item.type == _CONTAINER:
            for container in (*obj.spec.containers, *obj.spec.init_containers):
                yield from _broken_by(item, container.resources.requests, container.resources.limits)
        elif item.type == "Pod":
            yield from _broken_by(item, pod_requests(obj.spec), pod_limits(obj.spec))


def _broken_by(item: LimitRangeItem, requests: Amounts, limits: Amounts | None) -> Iterator[str]:
    """A minimum requires a request and a maximum a limit. A claim has no ``limits``, and needs a request for both."""
    request = [("request", requests)]
    limit = [] if limits is None else [("limit", limits)]
    for word, bounds, breaks, sides in (
        ("minimum", item.min, lt, request + limit),
        ("maximum", item.max, gt, limit + request),
    ):
        required, given = sides[0]
        for name, bound in bounds.items():
            rule = f"{word} {name} usage per {item.type} is {bound.canonical()}"
            stated = [(side, amounts[name]) for side, amounts in sides if name in amounts]
            beyond = [f"{side} is {amount.canonical()}" for side, amount in stated if breaks(amount, bound)]
            if name not in given:
                yield f"{rule}.  No {required} is specified"
            elif beyond:
                yield f"{rule}, but {beyond[0]}"
    if limits is not None:
        for name, bound in item.max_limit_request_ratio.items():
            rule = f"{name} max limit to request ratio per {item.type} is {bound.canonical()}"
            least, most = requests.get(name), limits.get(name)
            if not least:
                yield f"{rule}, but no request is specified or request is 0"
            elif not most:
                yield f"{rule}, but no limit is specified or limit is 0"
            elif most.nano * Quantity.of(1).nano > bound.nano * least.nano:
                yield f"{rule}, but provided ratio is {most.nano / least.nano:f}"
