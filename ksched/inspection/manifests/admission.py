"""Run the API server's admission plugins on a new pod, against the objects in manifests."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from ksched.cluster.apiserver.admission.admission import PLUGINS
from ksched.cluster.apiserver.admission.plugin import AdmissionContext, Plugin
from ksched.cluster.apiserver.admission.pod_classes import Priority
from ksched.cluster.apiserver.admission.refusals import NamespaceLifecycle
from ksched.cluster.apiserver.admission.resource_quota import check_quotas
from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.apiserver.registry import Names
from ksched.cluster.clock import EPOCH, Clock
from ksched.cluster.quota import total_usage
from ksched.errors import nearest
from ksched.inspection.manifests.missing import find_namespace
from ksched.inspection.manifests.objects import Manifests
from ksched.objects import Namespace, Pod, PriorityClass, pod_requests, shown
from ksched.objects.core.limits import ResourceQuota, RuntimeClass
from ksched.objects.kinds import violations
from ksched.objects.validation.quantities import overcommit_allowed
from ksched.sim.kernel import Kernel
from ksched.sim.streams import Streams


class _ManifestLookup:
    """Manifests as the object source of admission plugins."""

    def __init__(self, given: Manifests) -> None:
        self._given = given

    def find(self, resource_name: str, namespace: str | None, name: str) -> Any | None:
        if resource_name == Namespace.PLURAL:
            return find_namespace(self._given, name)
        return next((obj for obj in self.every(resource_name, namespace) if obj.name == name), None)

    def every(self, resource_name: str, namespace: str | None = None) -> list[Any]:
        objects = sorted(self._given.of_resource(resource_name), key=lambda obj: obj.key)
        return [obj for obj in objects if namespace in (None, obj.namespace)]


def admit(given: Manifests, pod: Pod) -> tuple[Pod, str | None]:
    """Return the pod as admission mutates it, and the first reason to reject it, if any."""
    lookup = _ManifestLookup(given)
    plugins = list(_plugins(lookup))
    tolerated = {(error.path, error.body) for error in violations(pod).found}
    reasons: list[str] = []
    for plugin in plugins:
        with _collect_rejection(reasons):
            pod = plugin.create(pod)
    reasons += [f"{e.path}: {e.body}" for e in violations(pod).found if (e.path, e.body) not in tolerated]
    with _collect_rejection(reasons):
        for plugin in plugins:
            plugin.check(pod, None)
        quotas = lookup.every("resourcequotas", pod.namespace)
        check_quotas([_with_status(given, quota, pod) for quota in quotas], pod, None)
    return pod, reasons[0] + _suggestion(given, pod, reasons[0]) if reasons else None


def _plugins(lookup: _ManifestLookup) -> Iterator[Plugin]:
    """Yield the plugins whose input is in the manifests. A kind that is absent may still exist in the cluster."""
    clock, names = Clock(Kernel(), EPOCH), Names(Streams(0))
    if lookup.every(Namespace.PLURAL):
        yield NamespaceLifecycle(AdmissionContext(lookup, clock, names, None, is_strict=True))
    for plugin in PLUGINS:
        if "pods" in plugin.resources and not plugin.only_strict and any(map(lookup.every, plugin.reads)):
            # Manifests, like traces, may give a priority without a class.
            yield plugin(AdmissionContext(lookup, clock, names, None, is_strict=plugin is not Priority))


@contextmanager
def _collect_rejection(reasons: list[str]) -> Iterator[None]:
    try:
        yield
    except ApiError as error:
        reasons.append(error.message.split(" is forbidden: ", 1)[-1])


def _with_status(given: Manifests, quota: ResourceQuota, pod: Pod) -> ResourceQuota:
    """Complete a quota's status from the other pods, as the quota controller would."""
    used = total_usage(quota, (other for other in given.every(Pod) if other.key != pod.key))
    status = quota.status
    return quota.replaced(status=status.replaced(hard=status.hard or quota.spec.hard, used={**used, **status.used}))


def _suggestion(given: Manifests, pod: Pod, reason: str) -> str:
    """Suggest a similar name if the pod was rejected for an unknown class."""
    for kind, name in ((PriorityClass, pod.spec.priority_class_name), (RuntimeClass, pod.spec.runtime_class_name)):
        known = [one.name for one in given.every(kind)]
        if name and kind.KIND in reason and name not in known and (close := nearest(name, known)):
            return f"; did you mean {close}?"
    return ""


def find_additions(written: Pod, new: Pod) -> Iterator[str]:
    """Yield warnings about requests added by admission and about missing limits."""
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
                yield (
                    f"the api-server requires a limit for {resource} in container {container.name}, equal to its "
                    "request"
                )
