"""Writes the addresses of a service's pods into EndpointSlices, at most a hundred in each (k8s.io/endpointslice)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from hashlib import md5
from typing import Any, NamedTuple

from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.pods import controller_reference, ready_since
from ksched.cluster.controllers.common.workqueue import Steps
from ksched.cluster.controllers.services.service_pods import (
    HEADLESS,
    MANAGED_BY,
    TRIGGER_TIME,
    Key,
    OwnedSlices,
    ServicePods,
    addresses_of,
    given,
    has_endpoint,
    has_name_of_its_own,
    is_headless,
    port_of,
    target_of,
)
from ksched.cluster.controllers.services.topology_hints import TopologyHints
from ksched.objects.core.networking import (
    Endpoint,
    EndpointConditions,
    EndpointHints,
    EndpointPort,
    EndpointSlice,
    ForZone,
    Service,
    has_auto_topology,
)
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.machinery.meta import ObjectMeta
from ksched.objects.wellknown import SERVICE_NAME, ZONE_LABEL

CONTROLLER = "endpointslice-controller.k8s.io"
MOST = 100
"""Endpoints in one slice."""
_NEAR = ("PreferClose", "PreferSameZone", "PreferSameNode")
"""Traffic distributions that produce hints."""

_Desired = dict[tuple[object, ...], Endpoint]
"""Endpoints by identity."""


class _Offer(NamedTuple):
    """A pod's contribution to a service, cached because most pods are unchanged between syncs."""

    built_from: tuple[Pod, Service, Node | None]
    ports: tuple[EndpointPort, ...]
    group: str
    endpoint: Endpoint
    identity: tuple[object, ...]


class EndpointSliceController(Controller):
    """Keys are (namespace, name) of services."""

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._nodes = context.informer(Node)
        self._pods = ServicePods(context, self.queue.add)
        self._slices = OwnedSlices(context, CONTROLLER, self.queue.add)
        self._hints = TopologyHints(context)
        self._offers: dict[Key, dict[str, dict[str, _Offer]]] = {}
        """By service and address family, what its pods offered at the last sync, by uid."""
        self._nodes.follow(self._node_changed, self._node_changed)

    def _node_changed(self, node: Node) -> None:
        for key in self._hints.node_changed():
            self.queue.add(key)

    def sync(self, key: Key) -> Steps:
        """Update a service's slices. Those of a deleted service are garbage-collected."""
        service = self._pods.services.get(*key)
        if service is None:
            self._offers.pop(key, None)
        if service is None or not has_auto_topology(service):
            self._hints.forget(key)
        if service is None or service.spec.type == "ExternalName" or not service.spec.selector:
            return
        slices = self._slices.of(key)
        if slices is None:
            return
        pods = self._pods.of(service)
        trigger_time = self._pods.trigger_time(service, pods)
        families = service.spec.ip_families or ("IPv4",)
        wanted: list[EndpointSlice] = []
        unwanted = [one for one in slices if one.address_type not in families]
        for family in families:
            existing = [one for one in slices if one.address_type == family]
            changed, surplus = self._reconcile(service, pods, family, existing)
            if has_auto_topology(service):
                touched = {one.name for one in (*changed, *surplus)}
                unchanged = [one for one in existing if one.name not in touched]
                changed = self._hints.divide(key, family, changed, unchanged)
            wanted += changed
            unwanted += surplus
        if service.metadata.deletion_timestamp is not None:
            wanted = [one for one in wanted if one.name]
        yield from self._slices.write(key, [_dated(one, trigger_time) for one in wanted], unwanted)

    def _reconcile(
        self, service: Service, pods: Sequence[Pod], family: str, existing: Sequence[EndpointSlice]
    ) -> tuple[list[EndpointSlice], list[EndpointSlice]]:
        """Return the slices to write and to delete for one address family, grouping endpoints by ports."""
        labels = _labels(service)
        desired: dict[str, tuple[tuple[EndpointPort, ...], _Desired]] = {}
        # Zone-distributed endpoints keep their hints here; TopologyHints may override them.
        divided = (
            {_identity(end): end.hints for one in existing for end in one.endpoints}
            if has_auto_topology(service)
            else {}
        )
        of_service = self._offers.setdefault((service.namespace, service.name), {})
        known = of_service.get(family, {})
        offers: dict[str, _Offer] = {}
        for pod in pods:
            node = self._nodes.get(None, pod.spec.node_name or "")
            if has_endpoint(pod, also_terminating=True) and (node or service.spec.publish_not_ready_addresses):
                uid = pod.metadata.uid or ""
                offer = known.get(uid)
                if offer is None or offer.built_from != (pod, service, node):
                    offer = _offer(service, pod, node, family)
                offers[uid] = offer
                if offer.endpoint.addresses:
                    hints = divided.get(offer.identity)
                    endpoint = offer.endpoint if hints is None else offer.endpoint.replaced(hints=hints)
                    desired.setdefault(offer.group, (offer.ports, {}))[1][offer.identity] = endpoint
        of_service[family] = offers
        changed: list[EndpointSlice] = []
        surplus = [one for one in existing if _group(one.ports) not in desired]
        new: list[EndpointSlice] = []
        for group, (ports, endpoints) in desired.items():
            matching = [one for one in existing if _group(one.ports) == group]
            updated, emptied, left = _fill(matching, endpoints, labels)
            changed += updated
            surplus += emptied
            new += [
                _new_slice(service, family, ports, labels, left[at : at + MOST]) for at in range(0, len(left), MOST)
            ]
        if len(surplus) == len(existing) and not new:
            empty = _new_slice(service, family, (), labels, ())
            if len(surplus) == 1 and not surplus[0].endpoints and surplus[0].metadata.labels == labels:
                return changed, []  # a service without endpoints keeps one empty slice
            new.append(empty)
        # Reuse a slice that would be deleted.
        while new and surplus:
            old = surplus.pop(0)
            built = new.pop()
            changed.append(built.replaced(metadata=old.metadata.replaced(labels=labels)))
        return changed + new, surplus


def _fill(
    existing: Iterable[EndpointSlice], desired: _Desired, labels: Mapping[str, str]
) -> tuple[list[EndpointSlice], list[EndpointSlice], Sequence[Endpoint]]:
    """Return the changed slices, the emptied slices and the endpoints that do not fit.

    Existing endpoints stay. New ones fill already changed slices, fullest first, or else the best-fitting slice.
    """
    missing = dict(desired)
    changed, unchanged, emptied = [], [], []
    for one in existing:
        kept = tuple(missing.pop(key) for key in map(_identity, one.endpoints) if key in missing)
        if one.endpoints and not kept:
            emptied.append(one)
        elif kept != one.endpoints or one.metadata.labels != labels:
            changed.append(one.replaced(metadata=one.metadata.replaced(labels=labels), endpoints=kept))
        else:
            unchanged.append(one)
    left: Sequence[Endpoint] = tuple(missing.values())
    changed.sort(key=lambda one: -len(one.endpoints))
    for at, one in enumerate(changed):
        free = MOST - len(one.endpoints)
        changed[at], left = one.replaced(endpoints=(*one.endpoints, *left[:free])), left[free:]
    rest = len(left) % MOST
    fitting = [one for one in unchanged if rest and len(one.endpoints) + rest <= MOST]
    if fitting:
        best = max(fitting, key=lambda one: len(one.endpoints))
        changed.append(best.replaced(endpoints=(*best.endpoints, *left[-rest:])))
        left = left[:-rest]
    return changed, emptied, left


def _identity(endpoint: Endpoint) -> tuple[object, ...]:
    target = endpoint.target_ref
    return endpoint.addresses, endpoint.hostname, target.name if target is not None else None


def _labels(service: Service) -> dict[str, str]:
    labels = dict(service.metadata.labels)
    labels.pop(HEADLESS, None)
    if is_headless(service):
        labels[HEADLESS] = ""
    return labels | {SERVICE_NAME: service.name, MANAGED_BY: CONTROLLER}


def _new_slice(
    service: Service,
    family: str,
    ports: tuple[EndpointPort, ...],
    labels: Mapping[str, str],
    endpoints: Sequence[Endpoint],
) -> EndpointSlice:
    metadata = ObjectMeta(
        generate_name=f"{service.name}-",
        namespace=service.namespace,
        labels=dict(labels),
        owner_references=(controller_reference(service),),
    )
    return EndpointSlice(metadata=metadata, address_type=family, **given(endpoints=tuple(endpoints), ports=ports))


def _dated(one: EndpointSlice, trigger_time: str | None) -> EndpointSlice:
    """Return the slice with the time of the change that led to it; without one if that is not known."""
    annotations = {key: value for key, value in one.metadata.annotations.items() if key != TRIGGER_TIME}
    if trigger_time is not None:
        annotations[TRIGGER_TIME] = trigger_time
    return one.replaced(metadata=one.metadata.replaced(annotations=annotations))


def _offer(service: Service, pod: Pod, node: Node | None, family: str) -> _Offer:
    ports = _ports(service, pod)
    endpoint = _endpoint(service, pod, node, addresses_of(pod, v6=family == "IPv6"))
    return _Offer((pod, service, node), ports, _group(ports), endpoint, _identity(endpoint))


def _endpoint(service: Service, pod: Pod, node: Node | None, addresses: tuple[str, ...]) -> Endpoint:
    serving = ready_since(pod) is not None
    terminating = pod.metadata.deletion_timestamp is not None
    ready = bool(service.spec.publish_not_ready_addresses) or (serving and not terminating)
    zone = node.metadata.labels.get(ZONE_LABEL) if node is not None else None
    hints: dict[str, Any] = {}
    if ready and service.spec.traffic_distribution in _NEAR and not has_auto_topology(service):
        if zone:
            hints["for_zones"] = (ForZone(name=zone),)
        if service.spec.traffic_distribution == "PreferSameNode":
            hints["for_nodes"] = [{"name": pod.spec.node_name}]
    return Endpoint(
        **given(
            addresses=addresses,
            conditions=EndpointConditions(ready=ready, serving=serving, terminating=terminating),
            target_ref=target_of(pod),
            node_name=pod.spec.node_name,
            hostname=pod.spec.hostname if has_name_of_its_own(pod, service) else None,
            zone=zone or None,
            hints=EndpointHints(**hints) if hints else None,
        )
    )


def _ports(service: Service, pod: Pod) -> tuple[EndpointPort, ...]:
    """Return the pod's ports that the service leads to."""
    found = []
    for port in service.spec.ports:
        number = port_of(pod, port)
        if number is not None:
            fields = given(name=port.name or "", port=number, protocol=port.protocol, app_protocol=port.app_protocol)
            found.append(EndpointPort(**fields))
    return tuple(sorted(found, key=_hash))


def _hash(port: EndpointPort) -> str:
    """Hash a port as Go prints it, which is upstream's sort key."""
    details = (
        f"(v1.EndpointPort){{Name:(*string){port.name} Protocol:(*v1.Protocol){port.protocol} "
        f"Port:(*int32){port.port} AppProtocol:(*string){port.app_protocol or '<nil>'}}}"
    )
    return md5(details.encode(), usedforsecurity=False).hexdigest()


def _group(ports: Iterable[EndpointPort]) -> str:
    """Return a grouping key for a set of ports."""
    return " ".join(sorted(map(_hash, ports)))
