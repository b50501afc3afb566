"""Rules for EndpointSlices (pkg/apis/discovery/validation)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from ksched.objects.validation import names
from ksched.objects.validation.addresses import check_endpoint_ip
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.metadata import check_labels
from ksched.objects.validation.values import PROTOCOLS, check

if TYPE_CHECKING:
    from ksched.objects.core.networking import Endpoint, EndpointSlice

_ADDRESS_TYPES: Final = ("FQDN", "IPv4", "IPv6")
_MAX_ENDPOINTS: Final = 1000
_MAX_ADDRESSES: Final = 100
_MAX_PORTS: Final = 20000
_MAX_HINTS: Final = 8


def check_endpoint_slice(errors: FieldErrors, endpoints: EndpointSlice) -> None:
    """Validate the address type, ports and endpoints of a slice."""
    if not endpoints.address_type:
        errors.required("addressType")
    else:
        errors.one_of("addressType", endpoints.address_type, _ADDRESS_TYPES)
    _check_ports(errors, endpoints)
    if len(endpoints.endpoints) > _MAX_ENDPOINTS:
        errors.too_many("endpoints", len(endpoints.endpoints), _MAX_ENDPOINTS)
        return
    for index, endpoint in enumerate(endpoints.endpoints):
        _check_endpoint(errors, f"endpoints[{index}]", endpoint, endpoints.address_type or "")


def _check_ports(errors: FieldErrors, endpoints: EndpointSlice) -> None:
    if len(endpoints.ports) > _MAX_PORTS:
        errors.too_many("ports", len(endpoints.ports), _MAX_PORTS)
        return
    seen: set[str] = set()
    for index, port in enumerate(endpoints.ports):
        path, name = f"ports[{index}]", port.name or ""
        if name:
            check(errors, f"{path}.name", name, names.dns_label)
        if name in seen:
            errors.duplicate(f"{path}.name", name)
        seen.add(name)
        errors.one_of(f"{path}.protocol", port.protocol, PROTOCOLS)
        if port.app_protocol is not None:
            check(errors, f"{path}.appProtocol", port.app_protocol, names.qualified_name)


def _check_endpoint(errors: FieldErrors, path: str, endpoint: Endpoint, address_type: str) -> None:
    addresses = endpoint.addresses
    if not addresses:
        errors.required(f"{path}.addresses", "must contain at least 1 address")
    elif len(addresses) > _MAX_ADDRESSES:
        errors.too_many(f"{path}.addresses", len(addresses), _MAX_ADDRESSES)
    for index, address in enumerate(addresses):
        _check_address(errors, f"{path}.addresses", index, address, address_type)
    if endpoint.node_name is not None:
        check(errors, f"{path}.nodeName", endpoint.node_name, names.dns_subdomain)
    check_labels(errors, f"{path}.deprecatedTopology", endpoint.deprecated_topology)
    if endpoint.hostname is not None:
        check(errors, f"{path}.hostname", endpoint.hostname, names.dns_label)
    if endpoint.hints is not None:
        _check_zones(errors, f"{path}.hints.forZones", [zone.name or "" for zone in endpoint.hints.for_zones])


def _check_address(errors: FieldErrors, path: str, index: int, address: str, address_type: str) -> None:
    at = f"{path}[{index}]"
    if address_type == "FQDN":
        _check_domain(errors, at, address)
    elif address_type in ("IPv4", "IPv6"):
        if (problems := names.ip_address(address)) is not None:
            errors.invalid(at, address, problems)
            return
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
    if len(zones) > _MAX_HINTS:
        errors.too_many(path, len(zones), _MAX_HINTS)
        return
    for index, zone in enumerate(zones):
        if zone in zones[:index]:
            errors.duplicate(f"{path}[{index}].name", zone)
        check(errors, f"{path}[{index}].name", zone, names.label_value)
