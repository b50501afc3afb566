"""Preparation of Services for validation: keep allocated values and drop fields that the type does not use.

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
    """Return whether the service can be reached from outside the cluster."""
    return has_node_ports(spec) or (spec.type == CLUSTER_IP and bool(spec.external_ips))


def has_node_ports(spec: ServiceSpec) -> bool:
    """Return whether its ports are open on every node."""
    return spec.type in (NODE_PORT, LOAD_BALANCER)


def has_health_check(spec: ServiceSpec) -> bool:
    """Return whether the load balancer must probe each node for local endpoints."""
    return spec.type == LOAD_BALANCER and spec.external_traffic_policy == LOCAL


def prepare_service(service: Service) -> Service:
    """Clear the status of a new Service, and the internal traffic policy of an ExternalName one."""
    service = without_status(service)
    if service.spec.type != EXTERNAL_NAME or service.spec.internal_traffic_policy is None:
        return service
    return service.replaced(spec=service.spec.replaced(internal_traffic_policy=None))


def prepare_service_update(new: Service, old: Service) -> Service:
    """Carry over omitted addresses and ports, and drop those that the new type does not use."""
    spec = with_allocated(new.spec, old.spec)
    changes = _unused_fields(spec, old.spec)
    if changes:
        spec = spec.replaced(**changes)
    if spec.type != LOAD_BALANCER and new.status.load_balancer:
        new = new.replaced(status=new.status.replaced(load_balancer=None))
    return new if spec is new.spec else new.replaced(spec=spec)


def with_allocated(new: ServiceSpec, old: ServiceSpec) -> ServiceSpec:
    """Fill unset fields of ``new`` with the values allocated for ``old``."""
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
    """Keep ``clusterIP`` equal to the first of ``clusterIPs`` when a client changes only one of them."""
    ip, ips = new.cluster_ip or old.cluster_ip, new.cluster_ips
    if not ips and ip == old.cluster_ip:
        ips = old.cluster_ips
    if ip != old.cluster_ip and ips == old.cluster_ips:
        ips = (ip,) if ip else ()
    return {"cluster_ip": ip, "cluster_ips": ips} if (ip, ips) != (new.cluster_ip, new.cluster_ips) else {}


def _with_node_ports(new: tuple[ServicePort, ...], old: tuple[ServicePort, ...]) -> tuple[ServicePort, ...]:
    """Carry over node ports by port name, unless another port now uses them."""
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


def _unused_fields(new: ServiceSpec, old: ServiceSpec) -> dict[str, Any]:
    """Return resets for unchanged fields that the old type used and the new type does not."""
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
