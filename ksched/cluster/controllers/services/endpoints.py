"""Writes the addresses of a service's pods into its Endpoints (pkg/controller/endpoint)."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.pods import ready_since
from ksched.cluster.controllers.common.workqueue import Steps, call
from ksched.cluster.controllers.services.service_pods import (
    HEADLESS,
    TRIGGER_TIME,
    Key,
    ServicePods,
    addresses_of,
    given,
    has_endpoint,
    has_name_of_its_own,
    is_headless,
    port_of,
    target_of,
)
from ksched.objects.core.endpoints import EndpointAddress, Endpoints, EndpointSubset, SubsetPort
from ksched.objects.core.networking import Service
from ksched.objects.core.pod import Pod
from ksched.objects.machinery.meta import ObjectMeta

MANAGED_BY = "endpoints.kubernetes.io/managed-by"
CONTROLLER = "endpoint-controller"
OVER_CAPACITY = "endpoints.kubernetes.io/over-capacity"
CAPACITY = 1000
"""The most addresses one object holds."""


class _Port(NamedTuple):
    name: str | None
    port: int | None
    protocol: str | None
    app_protocol: str | None


class EndpointsController(Controller):
    """Keys are (namespace, name) of services."""

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._endpoints = context.informer(Endpoints)
        self._pods = ServicePods(context, self.queue.add)
        self._endpoints.add_handler(on_delete=lambda gone: self.queue.add((gone.namespace, gone.name)))

    def sync(self, key: Key) -> Steps:
        """Update a service's Endpoints, or delete them with the service."""
        service = self._pods.services.get(*key)
        if service is None:
            if self._endpoints.get(*key) is not None:
                yield call(self._client.delete, Endpoints, *key)
            return
        if service.spec.type == "ExternalName" or not service.spec.selector:
            return
        pods = self._pods.of(service)
        trigger_time = self._pods.trigger_time(service, pods)
        subsets = _subsets(service, pods)
        labels = {**service.metadata.labels, MANAGED_BY: CONTROLLER}
        if is_headless(service):
            labels[HEADLESS] = ""
        current = self._endpoints.get(*key)
        if current is not None and current.subsets == subsets and current.metadata.labels == labels:
            return
        metadata = (
            current.metadata if current is not None else ObjectMeta(name=service.name, namespace=service.namespace)
        )
        annotations = {k: v for k, v in metadata.annotations.items() if k not in (TRIGGER_TIME, OVER_CAPACITY)}
        if trigger_time is not None:
            annotations[TRIGGER_TIME] = trigger_time
        if sum(len(subset.addresses) + len(subset.not_ready_addresses) for subset in subsets) > CAPACITY:
            annotations[OVER_CAPACITY] = "truncated"
            subsets = _truncated(subsets)
        wanted = Endpoints(metadata=metadata.replaced(labels=labels, annotations=annotations), subsets=subsets)
        _, error = yield call(self._client.create if current is None else self._client.update, wanted)
        # 403: the namespace is terminating.
        if error is not None and error.code != 403:
            raise error


def _subsets(service: Service, pods: Iterable[Pod]) -> tuple[EndpointSubset, ...]:
    """Group ports that have the same addresses into subsets."""
    also_unready = bool(service.spec.publish_not_ready_addresses)
    addresses: dict[str, EndpointAddress] = {}
    behind: dict[_Port, dict[str, bool]] = {}
    for pod in pods:
        address = _address(service, pod) if has_endpoint(pod, also_terminating=also_unready) else None
        if address is None:
            continue
        uid = pod.metadata.uid or ""
        addresses[uid] = address
        for port in _ports(service, pod):
            behind.setdefault(port, {})[uid] = also_unready or ready_since(pod) is not None
    grouped: dict[tuple[tuple[str, bool], ...], list[_Port]] = {}
    for port, members in behind.items():
        grouped.setdefault(tuple(sorted(members.items())), []).append(port)
    built = []
    for key, ports in grouped.items():
        # The key is ordered by uid, which therefore breaks ties.
        found = sorted(((addresses[uid], is_ready) for uid, is_ready in key), key=lambda member: member[0].ip or "")
        ready = tuple(address for address, is_ready in found if is_ready)
        others = tuple(address for address, is_ready in found if not is_ready)
        offered = tuple(SubsetPort(**given(**port._asdict())) for port in ports if port.port)
        built.append(EndpointSubset(**given(addresses=ready, not_ready_addresses=others, ports=offered)))
    return tuple(built)


def _ports(service: Service, pod: Pod) -> list[_Port]:
    """Return the pod's ports that the service leads to; a headless service without ports leads to the pod alone."""
    if not service.spec.ports and is_headless(service):
        return [_Port(None, None, None, None)]
    found = ((port, port_of(pod, port)) for port in service.spec.ports)
    return [_Port(port.name, number, port.protocol, port.app_protocol) for port, number in found if number is not None]


def _address(service: Service, pod: Pod) -> EndpointAddress | None:
    """Return the pod's address of the service's first family, None if it has none."""
    v6 = service.spec.ip_families[:1] == ("IPv6",)
    ip = next(iter(addresses_of(pod, v6=v6)), None)
    if ip is None:
        return None
    name = pod.spec.hostname if has_name_of_its_own(pod, service) else None
    return EndpointAddress(**given(ip=ip, hostname=name, node_name=pod.spec.node_name, target_ref=target_of(pod)))


def _truncated(subsets: tuple[EndpointSubset, ...]) -> tuple[EndpointSubset, ...]:
    """Truncate the addresses to capacity, preferring ready ones."""
    left = CAPACITY
    kept = []
    for subset in subsets:
        ready = subset.addresses[:left]
        left -= len(ready)
        kept.append(subset.replaced(addresses=ready))
    for index, subset in enumerate(kept):
        others = subset.not_ready_addresses[:left]
        left -= len(others)
        kept[index] = subset.replaced(not_ready_addresses=others)
    return tuple(kept)
