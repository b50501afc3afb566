"""What becomes of a Service before it is checked: what an update keeps of the old one, and what goes with its type.

Upstream: pkg/registry/core/service/strategy.go and storage/storage.go.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ksched.objects.machinery.kind import without_status

if TYPE_CHECKING:
    from ksched.objects.core.networking import Service, ServicePort, ServiceSpec

CLUSTER_IP = "ClusterIP"
EXTERNAL_NAME = "ExternalName"
LOAD_BALANCER = "LoadBalancer"
NODE_PORT = "NodePort"
LOCAL = "Local"


def is_external(spec: ServiceSpec) -> bool:
    """Whether the service can be reached from outside the cluster."""
    return has_node_ports(spec) or (spec.type == CLUSTER_IP and bool(spec.external_ips))


def has_node_ports(spec: ServiceSpec) -> bool:
    """Whether its ports are open on every node."""
    return spec.type in (NODE_PORT, LOAD_BALANCER)


def has_health_check(spec: ServiceSpec) -> bool:
    """Whether a load balancer has to ask each node if there is an endpoint."""
    return spec.type == LOAD_BALANCER and spec.external_traffic_policy == LOCAL


def prepare_service(service: Service) -> Service:
    """A service as it is created: without a status, and an alias without a policy for traffic that it never sees."""
    service = without_status(service)
    if service.spec.type != EXTERNAL_NAME or service.spec.internal_traffic_policy is None:
        return service
    return service.replaced(spec=service.spec.replaced(internal_traffic_policy=None))


def prepare_service_update(new: Service, old: Service) -> Service:
    """The new service with the old one's addresses and ports where it names none, and none that its type lacks."""
    spec = with_allocated(new.spec, old.spec)
    changes = _without_purpose(spec, old.spec)
    if changes:
        spec = spec.replaced(**changes)
    if spec.type != LOAD_BALANCER and new.status.load_balancer:
        new = new.replaced(status=new.status.replaced(load_balancer=None))
    return new if spec is new.spec else new.replaced(spec=spec)


def with_allocated(new: ServiceSpec, old: ServiceSpec) -> ServiceSpec:
    """``new`` with what was allocated for ``old``, unless it says otherwise."""
    changes: dict[str, Any] = {}
    if EXTERNAL_NAME not in (new.type, old.type):
        changes |= _kept_addresses(new, old)
    if has_node_ports(new) and has_node_ports(old):
        ports = _with_node_ports(new.ports, old.ports)
        if ports != new.ports:
            changes["ports"] = ports
    if has_health_check(new) and has_health_check(old) and not new.health_check_node_port:
        changes["health_check_node_port"] = old.health_check_node_port
    return new.replaced(**changes) if changes else new


def _kept_addresses(new: ServiceSpec, old: ServiceSpec) -> dict[str, Any]:
    """``clusterIP`` is the first of ``clusterIPs``; a client may have changed one of them alone."""
    ip, ips = new.cluster_ip or old.cluster_ip, new.cluster_ips
    if not ips and ip == old.cluster_ip:
        ips = old.cluster_ips
    if ip != old.cluster_ip and ips == old.cluster_ips:
        ips = (ip,) if ip else ()
    return {"cluster_ip": ip, "cluster_ips": ips} if (ip, ips) != (new.cluster_ip, new.cluster_ips) else {}


def _with_node_ports(new: tuple[ServicePort, ...], old: tuple[ServicePort, ...]) -> tuple[ServicePort, ...]:
    """Ports keep their node ports by name, those that no other port has taken."""
    taken = _node_ports(new) & _node_ports(old)
    by_name = {port.name or "": port.node_port for port in old}
    found = []
    for port in new:
        known = by_name.get(port.name or "")
        if not port.node_port and known and known not in taken:
            port = port.replaced(node_port=known)
            taken.add(known)
        found.append(port)
    return tuple(found)


def _node_ports(ports: tuple[ServicePort, ...]) -> set[int]:
    return {port.node_port for port in ports if port.node_port}


def _without_purpose(new: ServiceSpec, old: ServiceSpec) -> dict[str, Any]:
    """Fields to be emptied: the old type had a use for them, the new one has none, and the client left them alone."""
    changes: dict[str, Any] = {}
    if new.type == EXTERNAL_NAME and old.type != EXTERNAL_NAME:
        if (new.cluster_ip, new.cluster_ips) == (old.cluster_ip, old.cluster_ips):
            changes |= {"cluster_ip": None, "cluster_ips": ()}
        if new.ip_families == old.ip_families:
            changes["ip_families"] = ()
        if new.ip_family_policy == old.ip_family_policy:
            changes["ip_family_policy"] = None
    if new.type == EXTERNAL_NAME and new.internal_traffic_policy is not None:
        changes["internal_traffic_policy"] = None
    if has_node_ports(old) and not has_node_ports(new) and _node_ports(new.ports) <= _node_ports(old.ports):
        changes["ports"] = tuple(port.replaced(node_port=None) if port.node_port else port for port in new.ports)
    unused = {
        "health_check_node_port": has_health_check(old) and not has_health_check(new),
        "allocate_load_balancer_node_ports": old.type == LOAD_BALANCER != new.type,
        "load_balancer_class": old.type == LOAD_BALANCER != new.type,
        "external_traffic_policy": is_external(old) and not is_external(new),
    }
    for field, is_unused in unused.items():
        value = getattr(new, field)
        if is_unused and value is not None and value == getattr(old, field):
            changes[field] = None
    return changes
