"""Cluster IPs and node ports of Services (pkg/registry/core/service/storage/alloc.go), on a cluster with IPv4 alone."""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Iterable
from typing import Any

from ksched.cluster.apiserver import errors
from ksched.objects.core.networking import SERVICE, Service, ServicePort, ServiceSpec
from ksched.objects.core.service_updates import EXTERNAL_NAME, LOAD_BALANCER, has_health_check, has_node_ports

ADDRESSES = ipaddress.IPv4Network("10.96.0.0/12")
NODE_PORTS = range(30000, 32768)
HEADLESS = "None"
SINGLE_STACK = "SingleStack"
REQUIRE_DUAL_STACK = "RequireDualStack"
_TAKEN_IP = "provided IP is already allocated"
_PORT_RANGE = f"provided port is not in the valid range. The range of valid ports is {NODE_PORTS[0]}-{NODE_PORTS[-1]}"


class ServiceAllocator:
    """Allocates the cluster IPs and node ports that a Service leaves unset. ``services()`` lists the existing ones.

    In a ``dry_run``, every Service gets the first address of the range, which is never really allocated.
    """

    def __init__(self, services: Callable[[], Iterable[Service]], *, dry_run: bool = False) -> None:
        self._services = services
        self._dry_run = dry_run
        self._given = 0
        """The number of allocations so far. Addresses are tried in turn, so none is reused until all were used."""

    def for_dry_run(self) -> ServiceAllocator:
        """Return an allocator whose allocations are not kept."""
        return ServiceAllocator(self._services, dry_run=True)

    def allocate(self, service: Service) -> Service:
        """Fill in the Service's IP families, addresses and ports. Raises ApiError 422 if one is unavailable."""
        spec = _with_families(service)
        if spec.type != EXTERNAL_NAME:
            spec = self._with_address(service, spec)
        if has_node_ports(spec):
            spec = self._with_ports(service, spec)
        return service if spec is service.spec else service.replaced(spec=spec)

    def _others(self, service: Service) -> Iterable[ServiceSpec]:
        return (other.spec for other in self._services() if other.metadata.uid != service.metadata.uid)

    def _with_address(self, service: Service, spec: ServiceSpec) -> ServiceSpec:
        if spec.cluster_ip:
            if spec.cluster_ip != HEADLESS:
                self._check_address(service, spec)
            return spec
        if self._dry_run:
            address = str(ADDRESSES[0])
            return spec.replaced(cluster_ip=address, cluster_ips=(address,))
        taken = {other.cluster_ip for other in self._others(service)}
        while True:
            self._given = self._given % (ADDRESSES.num_addresses - 2) + 1
            address = str(ADDRESSES[self._given])
            if address not in taken:
                return spec.replaced(cluster_ip=address, cluster_ips=(address,))

    def _check_address(self, service: Service, spec: ServiceSpec) -> None:
        address = ipaddress.ip_address(spec.cluster_ip or "")
        why = ""
        if address not in ADDRESSES:
            why = f"the provided network does not match the current range. The range of valid IPs is {ADDRESSES}"
        elif any(other.cluster_ip == spec.cluster_ip for other in self._others(service)):
            why = _TAKEN_IP
        if why:
            _refuse(service, "spec.clusterIPs", list(spec.cluster_ips), f"failed to allocate IP {address}: {why}")

    def _with_ports(self, service: Service, spec: ServiceSpec) -> ServiceSpec:
        taken: set[tuple[int | None, Any]] = {
            (port.node_port, port.protocol) for other in self._others(service) for port in other.ports if port.node_port
        }
        free, named = iter(NODE_PORTS), {port.node_port for port in spec.ports}
        wants = spec.type != LOAD_BALANCER or spec.allocate_load_balancer_node_ports is not False
        ports: list[ServicePort] = []
        for index, port in enumerate(spec.ports):
            if port.node_port:
                self._check_port(service, f"spec.ports[{index}].nodePort", port, taken)
            elif wants:
                number = next(n for n in free if (n, port.protocol) not in taken and n not in named)
                port = port.replaced(node_port=number)
            taken.add((port.node_port, port.protocol))
            ports.append(port)
        changes: dict[str, Any] = {} if tuple(ports) == spec.ports else {"ports": tuple(ports)}
        if has_health_check(spec) and not spec.health_check_node_port:
            changes["health_check_node_port"] = next(n for n in free if (n, "TCP") not in taken)
        return spec.replaced(**changes) if changes else spec

    def _check_port(self, service: Service, path: str, port: ServicePort, taken: set[tuple[int | None, Any]]) -> None:
        if port.node_port not in NODE_PORTS:
            _refuse(service, path, port.node_port, _PORT_RANGE)
        if (port.node_port, port.protocol) in taken:
            _refuse(service, path, port.node_port, "provided port is already allocated")


def _with_families(service: Service) -> ServiceSpec:
    spec = service.spec
    if spec.type == EXTERNAL_NAME:
        return spec
    # Endpoints that a user writes for a headless service may be of any family.
    both = spec.cluster_ip == HEADLESS and not spec.selector
    changes: dict[str, Any] = {}
    if spec.ip_family_policy is None:
        changes["ip_family_policy"] = REQUIRE_DUAL_STACK if both else SINGLE_STACK
    elif spec.ip_family_policy == REQUIRE_DUAL_STACK and not both:
        why = "this cluster is not configured for dual-stack services"
        _refuse(service, "spec.ipFamilyPolicy", spec.ip_family_policy, why)
    if not spec.ip_families:
        changes["ip_families"] = ("IPv4", "IPv6") if both else ("IPv4",)
    return spec.replaced(**changes) if changes else spec


def _refuse(service: Service, path: str, value: Any, why: str) -> None:
    raise errors.invalid_value(SERVICE.qualified_name, service.name, path, value, why)
