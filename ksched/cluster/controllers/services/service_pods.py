"""Track the pods and EndpointSlices of services (k8s.io/endpointslice/util)."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final

from ksched.cluster.controllers.common.context import Context, SelectedPods
from ksched.cluster.controllers.common.pods import is_finished, ready_since
from ksched.cluster.controllers.common.workqueue import call, if_found
from ksched.objects.core.networking import EndpointSlice, Service, ServicePort
from ksched.objects.core.pod import Pod
from ksched.objects.machinery.meta import ObjectReference, condition_of
from ksched.objects.machinery.selectors import LabelSelectorMatcher
from ksched.objects.resources import is_sidecar
from ksched.objects.wellknown import SERVICE_NAME

TRIGGER_TIME: Final = "endpoints.kubernetes.io/last-change-trigger-time"
"""Annotation: when the change happened that led to the last write."""
HEADLESS: Final = "service.kubernetes.io/headless"
Key = tuple[str, str]


class ServicePods:
    """Calls ``changed`` with (namespace, name) of services whose endpoints may have changed."""

    def __init__(self, context: Context, changed: Callable[[Key], object]) -> None:
        self.services = context.informer(Service)
        self._changed = changed
        self._pods = SelectedPods(context, self._pod_changed)
        self._seen: dict[Key, dict[str, str]] = {}
        """By service, when each of its pods last became ready or unready, as of the last sync."""
        self.services.follow(self._service_changed, self._service_gone)

    def _service_changed(self, service: Service) -> None:
        selector = service.spec.selector
        if selector:
            self._pods.select(service.namespace, service.name, LabelSelectorMatcher(selector))
        else:
            self._pods.forget(service.namespace, service.name)
        self._changed((service.namespace, service.name))

    def _service_gone(self, service: Service) -> None:
        self._pods.forget(service.namespace, service.name)
        self._seen.pop((service.namespace, service.name), None)
        self._changed((service.namespace, service.name))

    def _pod_changed(self, old: Pod | None, new: Pod | None, before: Sequence[str], after: Sequence[str]) -> None:
        pod = new or old
        if pod is None or (old is not None and new is not None and not _matters(old, new) and before == after):
            return
        for name in dict.fromkeys((*before, *after)):
            self._changed((pod.namespace, name))

    def of(self, service: Service) -> list[Pod]:
        """Return the pods a service selects."""
        return self._pods.of(service.namespace, service.name)

    def trigger_time(self, service: Service, pods: Sequence[Pod]) -> str | None:
        """Return when the first change since the last call happened; None if there was none that has a time."""
        key = (service.namespace, service.name)
        before = self._seen.get(key)
        now = {
            pod.name: ready.last_transition_time or ""
            for pod in pods
            if (ready := condition_of(pod.status.conditions, "Ready")) is not None
        }
        self._seen[key] = now
        if before is None:
            return service.metadata.creation_timestamp
        return min((time for name, time in now.items() if time > before.get(name, "")), default=None)


def _matters(old: Pod, new: Pod) -> bool:
    """Return whether a change of a pod may change an endpoint."""
    return (
        old.metadata.deletion_timestamp is not None
        or new.metadata.deletion_timestamp is not None
        or (ready_since(old) is None) != (ready_since(new) is None)
        or old.status.pod_ips != new.status.pod_ips
        or (old.spec.hostname, old.spec.subdomain) != (new.spec.hostname, new.spec.subdomain)
    )


def has_endpoint(pod: Pod, *, also_terminating: bool) -> bool:
    """Return whether a pod can be reached, or could be if it were ready."""
    if is_finished(pod) or not (pod.status.pod_ip or pod.status.pod_ips):
        return False
    return also_terminating or pod.metadata.deletion_timestamp is None


def addresses_of(pod: Pod, *, v6: bool) -> tuple[str, ...]:
    """Return the pod's addresses of one family."""
    found = [entry["ip"] for entry in pod.status.pod_ips or ()] or [pod.status.pod_ip or ""]
    return tuple(address for address in found if address and (":" in address) == v6)


def has_name_of_its_own(pod: Pod, service: Service) -> bool:
    """Return whether the pod has a hostname within the service, as StatefulSet pods do."""
    return bool(pod.spec.hostname) and pod.spec.subdomain == service.name


def is_headless(service: Service) -> bool:
    """Return whether the service has no address of its own."""
    return service.spec.cluster_ip in (None, "", "None")


def target_of(pod: Pod) -> ObjectReference:
    """Build an endpoint's reference to its pod."""
    return ObjectReference(kind="Pod", namespace=pod.namespace, name=pod.name, uid=pod.metadata.uid)


def given(**fields: Any) -> dict[str, Any]:
    """Return the fields that are set: the api-server stores neither nulls nor empty lists of an endpoint."""
    return {name: value for name, value in fields.items() if value not in (None, ())}


def port_of(pod: Pod, port: ServicePort) -> int | None:
    """Return the number of the pod's port that a service's port leads to; None if no container has one of that name."""
    target = port.target_port
    if isinstance(target, int):
        return target
    for container in (*pod.spec.containers, *filter(is_sidecar, pod.spec.init_containers)):
        for offered in container.ports:
            if offered.name == target and (offered.protocol or "TCP") == port.protocol:
                return offered.container_port
    return None


MANAGED_BY: Final = "endpointslice.kubernetes.io/managed-by"


class OwnedSlices:
    """The EndpointSlices that one controller writes, by service.

    ``changed`` is called with (namespace, name) of a service whose slices were changed by another, or whose slices
    were awaited.
    """

    def __init__(self, context: Context, manager: str, changed: Callable[[Key], object]) -> None:
        self._client = context.client
        self._manager = manager
        self._changed = changed
        self._slices: dict[Key, dict[str, EndpointSlice]] = {}
        self._written: dict[str, int] = {}
        """By uid, the revision of the last write that the informer may not show yet."""
        context.informer(EndpointSlice).follow(self._seen, self._gone)

    def _key(self, found: EndpointSlice) -> Key | None:
        labels = found.metadata.labels
        return (found.namespace, labels.get(SERVICE_NAME, "")) if labels.get(MANAGED_BY) == self._manager else None

    def _seen(self, found: EndpointSlice) -> None:
        key, uid = self._key(found), found.metadata.uid or ""
        if key is None:
            return
        self._slices.setdefault(key, {})[uid] = found
        awaited = self._written.get(uid)
        if awaited is None or awaited <= _revision(found):
            self._written.pop(uid, None)
            self._changed(key)

    def _gone(self, found: EndpointSlice) -> None:
        key, uid = self._key(found), found.metadata.uid or ""
        self._written.pop(uid, None)
        if key is not None:
            self._slices.get(key, {}).pop(uid, None)
            self._changed(key)

    def of(self, key: Key) -> list[EndpointSlice] | None:
        """Return the slices of a service; None while not all that was written to them can be seen."""
        found = self._slices.get(key, {})
        if any(uid in self._written for uid in found):
            return None
        return [one for one in found.values() if one.metadata.deletion_timestamp is None]

    def write(self, key: Key, wanted: Iterable[EndpointSlice], unwanted: Iterable[EndpointSlice]) -> Any:
        """Create unnamed slices, update the others and delete obsolete ones, as sync steps."""
        for one in wanted:
            written, error = yield call(self._client.update if one.name else self._client.create, one)
            if error is not None:
                if error.code == 403:
                    return  # the namespace is terminating
                raise error
            uid = written.metadata.uid
            known = self._slices.setdefault(key, {})
            if uid not in known or _revision(known[uid]) < _revision(written):
                self._written[uid] = _revision(written)
                known.setdefault(uid, written)
        for one in unwanted:
            yield from if_found(self._client.delete, EndpointSlice, one.namespace, one.name)


def _revision(found: EndpointSlice) -> int:
    return int(found.metadata.resource_version or 0)
