"""Rules for Services and EndpointSlices (pkg/apis/core/validation, pkg/apis/discovery/validation)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from ksched.objects.core.service_updates import (
    CLUSTER_IP,
    EXTERNAL_NAME,
    LOAD_BALANCER,
    NODE_PORT,
    has_health_check,
    is_external,
)
from ksched.objects.validation import names
from ksched.objects.validation.addresses import check_endpoint_ip, check_network
from ksched.objects.validation.field_errors import IMMUTABLE, FieldErrors
from ksched.objects.validation.metadata import check_labels
from ksched.objects.validation.values import PROTOCOLS, check, check_port, check_required

if TYPE_CHECKING:
    from ksched.objects.core.networking import Endpoint, EndpointSlice, Service, ServicePort, ServiceSpec

_TYPES: Final = (CLUSTER_IP, EXTERNAL_NAME, LOAD_BALANCER, NODE_PORT)
_POLICIES: Final = ("Cluster", "Local")
_FAMILIES: Final = ("IPv4", "IPv6")
_FAMILY_POLICIES: Final = ("PreferDualStack", "RequireDualStack", "SingleStack")
_DISTRIBUTIONS: Final = ("PreferClose", "PreferSameZone", "PreferSameNode")
_LONGEST_AFFINITY: Final = 86400
_FOR_LOAD_BALANCERS: Final = "may only be used when `type` is 'LoadBalancer'"
_FIXED: Final = "may not change once set"


def check_service(errors: FieldErrors, service: Service) -> None:
    """Validate a new or updated Service."""
    spec = service.spec
    if not spec.ports and not _is_headless(spec) and spec.type != EXTERNAL_NAME:
        errors.required("spec.ports")
    if spec.type in (LOAD_BALANCER, NODE_PORT) and _is_headless(spec):
        errors.invalid("spec.clusterIPs[0]", "None", f"may not be set to 'None' for {spec.type} services")
    if spec.type == EXTERNAL_NAME:
        _check_external_name(errors, spec)
    taken: set[str] = set()
    for index, port in enumerate(spec.ports):
        _check_port(errors, f"spec.ports[{index}]", port, taken, needs_name=len(spec.ports) > 1)
    check_labels(errors, "spec.selector", spec.selector)
    _check_affinity(errors, spec)
    if spec.type != EXTERNAL_NAME:
        _check_cluster_ips(errors, spec)
    for index, ip in enumerate(spec.external_ips):
        if check(errors, f"spec.externalIPs[{index}]", ip, names.ip_address):
            check_endpoint_ip(errors, f"spec.externalIPs[{index}]", ip)
    errors.one_of("spec.type", spec.type, _TYPES)
    _check_port_numbers(errors, spec)
    _check_load_balancer(errors, spec)
    _check_traffic(errors, spec)


def _is_headless(spec: ServiceSpec) -> bool:
    return spec.cluster_ips == ("None",) or (spec.cluster_ip == "None" and not spec.cluster_ips)


def _check_external_name(errors: FieldErrors, spec: ServiceSpec) -> None:
    for path, value in (
        ("spec.clusterIPs", spec.cluster_ips),
        ("spec.ipFamilies", spec.ip_families),
        ("spec.ipFamilyPolicy", spec.ip_family_policy),
    ):
        if value:
            errors.forbidden(path, "may not be set for ExternalName services")
    name = (spec.external_name or "").removesuffix(".")
    check_required(errors, "spec.externalName", name, names.dns_subdomain)


def _check_port(errors: FieldErrors, path: str, port: ServicePort, taken: set[str], *, needs_name: bool) -> None:
    if port.name:
        check(errors, f"{path}.name", port.name, names.dns_label)
        errors.unique(f"{path}.name", port.name, taken)
    elif needs_name:
        errors.required(f"{path}.name")
    errors.within(f"{path}.port", port.port or 0, 1, 65535)
    errors.one_of(f"{path}.protocol", port.protocol, PROTOCOLS)
    check_port(errors, f"{path}.targetPort", port.target_port)
    check(errors, f"{path}.appProtocol", port.app_protocol, names.qualified_name)


def _check_affinity(errors: FieldErrors, spec: ServiceSpec) -> None:
    errors.one_of("spec.sessionAffinity", spec.session_affinity, ("ClientIP", "None"))
    timeout = _affinity_timeout(spec.session_affinity_config)
    if spec.session_affinity == "ClientIP" and timeout is not None and not 0 < timeout <= _LONGEST_AFFINITY:
        path = "spec.sessionAffinityConfig.clientIP.timeoutSeconds"
        errors.invalid(path, timeout, f"must be greater than 0 and less than {_LONGEST_AFFINITY}")


def _affinity_timeout(config: Any) -> int | None:
    """Read the timeout from a raw session affinity configuration."""
    client_ip = config.get("clientIP") if isinstance(config, dict) else None
    timeout = client_ip.get("timeoutSeconds") if isinstance(client_ip, dict) else None
    return timeout if isinstance(timeout, int) else None


def _check_cluster_ips(errors: FieldErrors, spec: ServiceSpec) -> None:
    """Check that ``clusterIP``, ``clusterIPs`` and ``ipFamilies`` agree."""
    path, ips = "spec.clusterIPs", spec.cluster_ips
    if spec.cluster_ip and not ips:
        errors.required(path)
    elif spec.cluster_ip and ips[0] != spec.cluster_ip:
        errors.invalid(path, ips, "first value must match `clusterIP`")
    elif ips and not spec.cluster_ip:
        errors.invalid(path, ips, "must be empty when `clusterIP` is not specified")
    for index, family in enumerate(spec.ip_families):
        errors.one_of(f"spec.ipFamilies[{index}]", family, _FAMILIES)
        if family in spec.ip_families[:index]:
            errors.duplicate(f"spec.ipFamilies[{index}]", family)
    errors.one_of("spec.ipFamilyPolicy", spec.ip_family_policy, _FAMILY_POLICIES)
    is_valid = _check_ips(errors, path, ips)
    if len(ips) > 2:
        errors.invalid(path, ips, "may only hold up to 2 values")
    if is_valid and ips and ips[0] != "None":
        _check_families(errors, path, spec)


def _check_ips(errors: FieldErrors, path: str, ips: tuple[str, ...]) -> bool:
    """Validate cluster IPs; return whether all are addresses or the only one is "None"."""
    if ips and ips[0] == "None":
        if len(ips) > 1:
            errors.invalid(path, ips, "'None' must be the first and only value")
        return len(ips) == 1
    before = len(errors)
    for index, ip in enumerate(ips):
        check(errors, f"{path}[{index}]", ip, names.ip_address)
    return len(errors) == before


def _check_families(errors: FieldErrors, path: str, spec: ServiceSpec) -> None:
    families = ["IPv6" if ":" in ip else "IPv4" for ip in spec.cluster_ips]
    if len(families) > 1 and len(set(families)) == 1:
        errors.invalid(path, spec.cluster_ips, "may specify no more than one IP for each IP family")
    for index, (ip, family, wanted) in enumerate(zip(spec.cluster_ips, families, spec.ip_families, strict=False)):
        if wanted in _FAMILIES and family != wanted:
            errors.invalid(f"{path}[{index}]", ip, f"expected an {wanted} value as indicated by `ipFamilies[{index}]`")


def _check_port_numbers(errors: FieldErrors, spec: ServiceSpec) -> None:
    """Forbid node ports on a ClusterIP Service, and duplicate ports per protocol."""
    for index, port in enumerate(spec.ports):
        if spec.type == CLUSTER_IP and port.node_port:
            errors.forbidden(f"spec.ports[{index}].nodePort", "may not be used when `type` is 'ClusterIP'")
    seen: set[tuple[str | None, int | None]] = set()
    for index, port in enumerate(spec.ports):
        if port.node_port and (port.protocol, port.node_port) in seen:
            errors.duplicate(f"spec.ports[{index}].nodePort", port.node_port)
        seen.add((port.protocol, port.node_port))
    seen = set()
    for index, port in enumerate(spec.ports):
        if (port.protocol, port.port) in seen:
            shown = {"Name": "", "Protocol": port.protocol, "AppProtocol": None, "Port": port.port or 0}
            errors.duplicate(f"spec.ports[{index}]", shown | {"TargetPort": 0, "NodePort": 0})
        seen.add((port.protocol, port.port))


def _check_load_balancer(errors: FieldErrors, spec: ServiceSpec) -> None:
    is_load_balancer = spec.type == LOAD_BALANCER
    if spec.load_balancer_source_ranges:
        path = "spec.LoadBalancerSourceRanges"
        if not is_load_balancer:
            errors.forbidden(path, _FOR_LOAD_BALANCERS)
        for index, network in enumerate(spec.load_balancer_source_ranges):
            check_network(errors, f"{path}[{index}]", network.strip())
    if spec.allocate_load_balancer_node_ports is not None and not is_load_balancer:
        errors.forbidden("spec.allocateLoadBalancerNodePorts", _FOR_LOAD_BALANCERS)
    _check_class(errors, spec)


def _check_class(errors: FieldErrors, spec: ServiceSpec) -> None:
    name = spec.load_balancer_class
    if name is None:
        return
    if spec.type != LOAD_BALANCER:
        errors.forbidden("spec.loadBalancerClass", _FOR_LOAD_BALANCERS)
    else:
        check(errors, "spec.loadBalancerClass", name, names.qualified_name)


def _check_traffic(errors: FieldErrors, spec: ServiceSpec) -> None:
    policy = spec.external_traffic_policy
    if is_external(spec):
        errors.one_of("spec.externalTrafficPolicy", policy, _POLICIES)
    elif policy:
        errors.invalid("spec.externalTrafficPolicy", policy, "may only be set for externally-accessible services")
    port = spec.health_check_node_port
    if has_health_check(spec):
        errors.within("spec.healthCheckNodePort", port or None, 1, 65535)
    elif port:
        why = "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'"
        errors.invalid("spec.healthCheckNodePort", port, why)
    errors.one_of("spec.internalTrafficPolicy", spec.internal_traffic_policy, _POLICIES)
    errors.one_of("spec.trafficDistribution", spec.traffic_distribution, _DISTRIBUTIONS)


def check_service_update(errors: FieldErrors, new: Service, old: Service) -> None:
    """Forbid changes to the primary cluster IP and IP family, except to or from ExternalName."""
    if EXTERNAL_NAME not in (new.spec.type, old.spec.type):
        headless = _is_headless(new.spec), _is_headless(old.spec)
        if not all(headless):
            _check_kept_ips(errors, new.spec, old.spec)
        if not any(headless):
            _check_kept_families(errors, new.spec, old.spec)
    if new.spec.type == old.spec.type == LOAD_BALANCER and new.spec.load_balancer_class != old.spec.load_balancer_class:
        errors.invalid("spec.loadBalancerClass", new.spec.load_balancer_class, _FIXED)
    _check_class(errors, new.spec)
    port, before = new.spec.health_check_node_port, old.spec.health_check_node_port
    if has_health_check(new.spec) and has_health_check(old.spec) and port != before:
        errors.forbidden("spec.healthCheckNodePort", IMMUTABLE)


def _check_kept_ips(errors: FieldErrors, new: ServiceSpec, old: ServiceSpec) -> None:
    ips = new.cluster_ips
    if not ips and old.cluster_ips:
        errors.invalid("spec.clusterIPs[0]", ips, "primary clusterIP can not be unset")
    compared = old.cluster_ips if len(ips) == len(old.cluster_ips) else old.cluster_ips[:1]
    for index, (ip, before) in enumerate(zip(ips, compared, strict=False)):
        if ip != before:
            errors.invalid(f"spec.clusterIPs[{index}]", ips, _FIXED)
    if len(old.cluster_ips) > len(ips) == 1 and new.ip_family_policy != "SingleStack":
        why = "must be set to 'SingleStack' when releasing the secondary clusterIP"
        errors.invalid("spec.ipFamilyPolicy", new.ip_family_policy, why)


def _check_kept_families(errors: FieldErrors, new: ServiceSpec, old: ServiceSpec) -> None:
    families, before = new.ip_families, old.ip_families
    if len(families) == len(before):
        for _ in (pair for pair in zip(families, before, strict=True) if pair[0] != pair[1]):
            errors.invalid("spec.ipFamilies[0]", families, _FIXED)
    elif families and before and families[0] != before[0]:
        errors.invalid("spec.ipFamilies[0]", new.cluster_ips, _FIXED)
    if len(before) > len(families) == 1 and new.ip_family_policy != "SingleStack":
        why = "must be set to 'SingleStack' when releasing the secondary ipFamily"
        errors.invalid("spec.ipFamilyPolicy", new.ip_family_policy, why)


_ADDRESS_TYPES: Final = ("FQDN", "IPv4", "IPv6")
_MAX_ENDPOINTS: Final = 1000
_MAX_ADDRESSES: Final = 100
_MAX_PORTS: Final = 20000
_MAX_HINTS: Final = 8


def check_endpoint_slice(errors: FieldErrors, endpoints: EndpointSlice) -> None:
    """Validate the address type, ports and endpoints of a slice."""
    errors.required_one_of("addressType", endpoints.address_type, _ADDRESS_TYPES)
    _check_slice_ports(errors, endpoints)
    if not errors.at_most("endpoints", endpoints.endpoints, _MAX_ENDPOINTS):
        return
    for index, endpoint in enumerate(endpoints.endpoints):
        _check_endpoint(errors, f"endpoints[{index}]", endpoint, endpoints.address_type or "")


def _check_slice_ports(errors: FieldErrors, endpoints: EndpointSlice) -> None:
    if not errors.at_most("ports", endpoints.ports, _MAX_PORTS):
        return
    seen: set[str] = set()
    for index, port in enumerate(endpoints.ports):
        path, name = f"ports[{index}]", port.name or ""
        check(errors, f"{path}.name", name or None, names.dns_label)
        errors.unique(f"{path}.name", name, seen)
        errors.one_of(f"{path}.protocol", port.protocol, PROTOCOLS)
        check(errors, f"{path}.appProtocol", port.app_protocol, names.qualified_name)


def _check_endpoint(errors: FieldErrors, path: str, endpoint: Endpoint, address_type: str) -> None:
    addresses = endpoint.addresses
    errors.present(f"{path}.addresses", addresses, "must contain at least 1 address")
    errors.at_most(f"{path}.addresses", addresses, _MAX_ADDRESSES)
    for index, address in enumerate(addresses):
        _check_address(errors, f"{path}.addresses", index, address, address_type)
    check(errors, f"{path}.nodeName", endpoint.node_name, names.dns_subdomain)
    check_labels(errors, f"{path}.deprecatedTopology", endpoint.deprecated_topology)
    check(errors, f"{path}.hostname", endpoint.hostname, names.dns_label)
    if endpoint.hints is not None:
        _check_zones(errors, f"{path}.hints.forZones", [zone.name or "" for zone in endpoint.hints.for_zones])


def _check_address(errors: FieldErrors, path: str, index: int, address: str, address_type: str) -> None:
    at = f"{path}[{index}]"
    if address_type == "FQDN":
        _check_domain(errors, at, address)
    elif address_type in ("IPv4", "IPv6") and check(errors, at, address, names.ip_address):
        if ("IPv6" if ":" in address else "IPv4") != address_type:
            errors.invalid(path, address, f"must be an {address_type} address")
        check_endpoint_ip(errors, at, address)


def _check_domain(errors: FieldErrors, path: str, domain: str) -> None:
    name = domain.removesuffix(".")
    if not domain:
        errors.required(path)
    elif (problems := names.dns_subdomain(name)) is not None:
        errors.invalid(path, name, ",".join(problems))
    elif "." not in name:
        errors.invalid(path, name, "should be a domain with at least two segments separated by dots")


def _check_zones(errors: FieldErrors, path: str, zones: list[str]) -> None:
    if not errors.at_most(path, zones, _MAX_HINTS):
        return
    for index, zone in enumerate(zones):
        if zone in zones[:index]:
            errors.duplicate(f"{path}[{index}].name", zone)
        check(errors, f"{path}[{index}].name", zone, names.label_value)
