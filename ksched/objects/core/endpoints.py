"""Endpoints, which EndpointSlices have replaced (k8s.io/api/core/v1)."""

from ksched.objects.core.defaulting import each, filled, having
from ksched.objects.machinery.base import Int, KubeModel, Many, Str
from ksched.objects.machinery.kind import METADATA, METADATA_CHANGE, RULES, Kind
from ksched.objects.machinery.meta import KubeObject, ObjectReference
from ksched.objects.validation import names
from ksched.objects.validation.addresses import check_endpoint_ip
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.values import PROTOCOLS, check


class EndpointAddress(KubeModel):
    """The address of a pod, or of anything else."""

    ip: Str | None = None
    hostname: Str | None = None
    node_name: Str | None = None
    target_ref: ObjectReference | None = None


class SubsetPort(KubeModel):
    """A port that all addresses of a subset have (upstream: EndpointPort)."""

    name: Str | None = None
    port: Int | None = None
    protocol: Str | None = None
    app_protocol: Str | None = None


class EndpointSubset(KubeModel):
    """Every address with every port."""

    addresses: Many[EndpointAddress] = ()
    not_ready_addresses: Many[EndpointAddress] = ()
    ports: Many[SubsetPort] = ()


class Endpoints(KubeObject):
    """The backends of the Service with the same name."""

    API_VERSION = "v1"
    PLURAL = "endpoints"
    SHORT_NAMES = ("ep",)

    subsets: Many[EndpointSubset] = ()


def _endpoints_defaults(endpoints: Endpoints) -> Endpoints:
    return having(endpoints, subsets=each(endpoints.subsets, _subset_defaults))


def _subset_defaults(subset: EndpointSubset) -> EndpointSubset:
    return having(subset, ports=each(subset.ports, lambda port: filled(port, protocol="TCP")))


def _endpoints_rules(errors: FieldErrors, endpoints: Endpoints) -> None:
    for index, subset in enumerate(endpoints.subsets):
        path = f"subsets[{index}]"
        if not subset.addresses and not subset.not_ready_addresses:
            errors.required(path, "must specify `addresses` or `notReadyAddresses`")
        for position, address in enumerate(subset.addresses):
            _check_address(errors, f"{path}.addresses[{position}]", address)
        for position, address in enumerate(subset.not_ready_addresses):
            _check_address(errors, f"{path}.notReadyAddresses[{position}]", address)
        for position, port in enumerate(subset.ports):
            _check_port(errors, f"{path}.ports[{position}]", port, needs_name=len(subset.ports) > 1)


def _check_address(errors: FieldErrors, path: str, address: EndpointAddress) -> None:
    ip = address.ip or ""
    check(errors, f"{path}.ip", ip, names.ip_address)
    check(errors, f"{path}.hostname", address.hostname or None, names.dns_label)
    check(errors, f"{path}.nodeName", address.node_name, names.dns_subdomain)
    check_endpoint_ip(errors, f"{path}.ip", ip)


def _check_port(errors: FieldErrors, path: str, port: SubsetPort, *, needs_name: bool) -> None:
    if port.name:
        check(errors, f"{path}.name", port.name, names.dns_label)
    elif needs_name:
        errors.required(f"{path}.name")
    errors.within(f"{path}.port", port.port or 0, 1, 65535)
    errors.one_of(f"{path}.protocol", port.protocol, PROTOCOLS)
    check(errors, f"{path}.appProtocol", port.app_protocol, names.qualified_name)


ENDPOINTS = Kind(
    Endpoints,
    defaults=_endpoints_defaults,
    rules=_endpoints_rules,
    update_order=(METADATA_CHANGE, METADATA, RULES),
    collected=True,
)
