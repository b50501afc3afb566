"""Ports of Services with the endpoints behind them, and which of these a node uses.

Rules: pkg/proxy/topology.go, serviceport.go and endpointslicecache.go.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from ksched.objects.core.networking import Endpoint, EndpointPort, EndpointSlice, Service
from ksched.sim.kernel import SECOND

HEADLESS = "None"


class Backend(NamedTuple):
    """An endpoint of a port. ``address`` is ip:port, ``pod`` is namespace/name; "" is unknown."""

    address: str
    pod: str
    node: str
    ready: bool = True
    serving: bool = True
    terminating: bool = False
    for_zones: frozenset[str] = frozenset()
    for_nodes: frozenset[str] = frozenset()

    @property
    def ip(self) -> str:
        """The address without the port."""
        return self.address.rpartition(":")[0]


Backends = Mapping[str, Backend]
"""By address, in its order."""


class Reach(NamedTuple):
    """The backends a node sends connections to. Without any they are ``dropped`` or else refused."""

    backends: Backends
    dropped: bool = False


class ServicePort:
    """A port of a Service.

    What a node uses is worked out once for all nodes that use the same: everywhere, in a zone, on a node.
    """

    def __init__(self, service: Service, port: Any, backends: Iterable[Backend]) -> None:
        spec = service.spec
        self.service = service.key
        self.name: str = port.name or ""
        self.port: int = port.port
        self.protocol: str = port.protocol or "TCP"
        self.node_port: int | None = port.node_port or None
        self.backends: Backends = {one.address: one for one in sorted(backends)}
        self.affinity_ns = _affinity(service)
        self.is_local_inside = spec.internal_traffic_policy == "Local"
        self.is_local_outside = self.node_port is not None and spec.external_traffic_policy == "Local"
        ready = [one for one in self.backends.values() if one.ready]
        self._zones = _hinted(one.for_zones for one in ready)
        self._nodes = _hinted(one.for_nodes for one in ready)
        self._usable: dict[tuple[str, str], Backends] = {}

    @property
    def key(self) -> tuple[str, str, str]:
        """What kube-proxy tells ports apart by."""
        return self.service, self.name, self.protocol

    def reach(self, node: str, zone: str, *, outside: bool = False, ipvs: bool = False) -> Reach:
        """What connections on a node reach: those of its pods to the Service's address, or those that come to the
        node's own port from ``outside`` the cluster."""
        only_local = self.is_local_outside if outside else self.is_local_inside
        if not only_local:
            return Reach(self.backends_for(node, zone))
        local = self._local(node)
        if local:
            return Reach(local)
        if ipvs:
            # Endpoints elsewhere are only kept for ports that other connections may use them by.
            return Reach(self.backends_for(node, zone) if self.node_port or not self.is_local_inside else {})
        return Reach({}, dropped=any(one.ready or _is_last_resort(one) for one in self.backends.values()))

    def differs_by_node(self, *, outside: bool = False) -> bool:
        """Whether nodes of one zone may reach different backends."""
        return bool(self._nodes) or (self.is_local_outside if outside else self.is_local_inside)

    def backends_for(self, node: str, zone: str) -> Backends:
        """The endpoints in the whole cluster that a node uses, by the hints they carry."""
        if node in self._nodes:
            return self._kept("node", node, lambda one: one.ready and node in one.for_nodes)
        if zone in self._zones:
            return self._kept("zone", zone, lambda one: one.ready and zone in one.for_zones)
        return self._kept("", "", lambda one: one.ready) or self._kept("ending", "", _is_last_resort)

    def _local(self, node: str) -> Backends:
        ready = self._kept("ready on", node, lambda one: one.ready and one.node == node)
        return ready or self._kept("ending on", node, lambda one: one.node == node and _is_last_resort(one))

    def _kept(self, what: str, value: str, wanted: Callable[[Backend], bool]) -> Backends:
        found = self._usable.get((what, value))
        if found is None:
            found = self._usable[what, value] = {key: one for key, one in self.backends.items() if wanted(one)}
        return found


def _is_last_resort(one: Backend) -> bool:
    """Whether it is used where no endpoint is ready."""
    return one.serving and one.terminating


def _hinted(hints: Iterable[frozenset[str]]) -> frozenset[str]:
    """All that is hinted at; nothing if an endpoint has no hint, since hints are ignored then."""
    found = list(hints)
    return frozenset().union(*found) if all(found) else frozenset()


def _affinity(service: Service) -> int | None:
    if service.spec.session_affinity != "ClientIP":
        return None
    seconds: int = service.spec.session_affinity_config["clientIP"]["timeoutSeconds"]
    return seconds * SECOND


def service_ports(service: Service, slices: Iterable[EndpointSlice]) -> tuple[ServicePort, ...]:
    """The ports of a Service that has an address."""
    if service.spec.cluster_ip in (None, "", HEADLESS) or service.spec.type == "ExternalName":
        return ()
    found: dict[tuple[str, str], dict[str, Backend]] = {}
    for one in slices:
        if one.address_type == "IPv4":
            for port in one.ports:
                by_address = found.setdefault((port.name or "", port.protocol or "TCP"), {})
                by_address.update((backend.address, backend) for backend in _backends(port, one.endpoints))
    return tuple(
        ServicePort(service, port, found.get((port.name or "", port.protocol or "TCP"), {}).values())
        for port in service.spec.ports
    )


def _backends(port: EndpointPort, endpoints: Iterable[Endpoint]) -> Iterator[Backend]:
    for one in endpoints:
        if not one.addresses or not port.port:
            continue
        conditions, target, hints = one.conditions, one.target_ref, one.hints
        yield Backend(
            address=f"{one.addresses[0]}:{port.port}",
            pod=f"{target.namespace}/{target.name}" if target is not None and target.kind == "Pod" else "",
            node=one.node_name or "",
            ready=conditions is None or conditions.ready is not False,
            serving=conditions is None or conditions.serving is not False,
            terminating=conditions is not None and bool(conditions.terminating),
            for_zones=frozenset(zone.name or "" for zone in hints.for_zones) if hints is not None else frozenset(),
            for_nodes=frozenset(node["name"] for node in hints.for_nodes or ()) if hints is not None else frozenset(),
        )
