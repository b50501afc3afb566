"""Services and EndpointSlices (k8s.io/api/core/v1 and discovery/v1, v1.30)."""

from operator import attrgetter
from typing import Any

from pydantic import Field

from ksched.objects.core.defaulting import each, filled, having
from ksched.objects.core.service_updates import (
    CLUSTER_IP,
    LOAD_BALANCER,
    NODE_PORT,
    is_external,
    prepare_service,
    prepare_service_update,
)
from ksched.objects.machinery.base import Bool, Int, IntOrStr, KubeModel, Many, Str, StrMap, Struct
from ksched.objects.machinery.kind import CHANGE, METADATA, METADATA_CHANGE, RULES, Kind
from ksched.objects.machinery.meta import Condition, KubeObject, ObjectReference
from ksched.objects.validation import names
from ksched.objects.validation.services import check_endpoint_slice, check_service, check_service_update
from ksched.objects.wellknown import TOPOLOGY_ANNOTATIONS


class ServicePort(KubeModel):
    """A Service port and its target."""

    name: Str | None = None
    protocol: Str | None = None
    app_protocol: Str | None = None
    port: Int | None = None
    target_port: IntOrStr | None = None
    node_port: Int | None = None


class ServiceSpec(KubeModel):
    """The selector, ports and exposure of a Service."""

    ports: Many[ServicePort] = ()
    selector: StrMap = Field(default_factory=dict)
    cluster_ip: Str | None = Field(default=None, alias="clusterIP")
    cluster_ips: Many[Str] = Field(default=(), alias="clusterIPs")
    type: Str | None = None
    external_ips: Many[Str] = Field(default=(), alias="externalIPs")
    session_affinity: Str | None = None
    load_balancer_ip: Str | None = Field(default=None, alias="loadBalancerIP")
    load_balancer_source_ranges: Many[Str] = ()
    external_name: Str | None = None
    external_traffic_policy: Str | None = None
    health_check_node_port: Int | None = None
    publish_not_ready_addresses: Bool | None = None
    session_affinity_config: Any = None
    ip_families: Many[Str] = ()
    ip_family_policy: Str | None = None
    allocate_load_balancer_node_ports: Bool | None = None
    load_balancer_class: Str | None = None
    internal_traffic_policy: Str | None = None
    traffic_distribution: Str | None = None


class ServiceStatus(KubeModel):
    """Addresses of the load balancer."""

    load_balancer: Any = None
    conditions: Many[Condition] = ()


class Service(KubeObject):
    """A stable address for the pods its selector matches."""

    API_VERSION = "v1"
    SHORT_NAMES = ("svc",)

    spec: Struct[ServiceSpec] = Field(default_factory=ServiceSpec)
    status: Struct[ServiceStatus] = Field(default_factory=ServiceStatus)


def _service_defaults(service: Service) -> Service:
    spec = filled(service.spec, session_affinity="None", type=CLUSTER_IP)
    spec = having(spec, ports=each(spec.ports, _port_defaults))
    if spec.session_affinity == "None" and spec.session_affinity_config is not None:
        spec = spec.replaced(session_affinity_config=None)
    if spec.session_affinity == "ClientIP":
        spec = filled(spec, session_affinity_config={"clientIP": {"timeoutSeconds": 10800}})
    if spec.type in (CLUSTER_IP, NODE_PORT, LOAD_BALANCER):
        spec = filled(spec, internal_traffic_policy="Cluster")
    if is_external(spec):
        spec = filled(spec, external_traffic_policy="Cluster")
    if spec.type == LOAD_BALANCER:
        spec = filled(spec, allocate_load_balancer_node_ports=True)
    if spec.cluster_ip and not spec.cluster_ips:
        spec = spec.replaced(cluster_ips=(spec.cluster_ip,))
    return having(service, spec=spec)


def _port_defaults(port: ServicePort) -> ServicePort:
    port = filled(port, protocol="TCP")
    return port.replaced(target_port=port.port) if port.target_port in (None, 0, "") and port.port else port


SERVICE = Kind(
    Service,
    defaults=_service_defaults,
    name_rule=names.dns_label,
    rules=check_service,
    update_rules=check_service_update,
    update_order=(METADATA_CHANGE, CHANGE, RULES),
    prepare=prepare_service,
    prepare_update=prepare_service_update,
    fields={"spec.clusterIP": attrgetter("spec.cluster_ip"), "spec.type": attrgetter("spec.type")},
    scheduler_event="",
)


class EndpointConditions(KubeModel):
    """Whether an endpoint takes traffic; an absent ``ready`` counts as true."""

    ready: Bool | None = None
    serving: Bool | None = None
    terminating: Bool | None = None


class ForZone(KubeModel):
    """A zone whose clients should use the endpoint."""

    name: Str | None = None


class EndpointHints(KubeModel):
    """Topology hints of an endpoint."""

    for_zones: Many[ForZone] = ()
    for_nodes: Any = None


class Endpoint(KubeModel):
    """One backend of a service."""

    addresses: Many[Str] = ()
    conditions: EndpointConditions | None = None
    hostname: Str | None = None
    target_ref: ObjectReference | None = None
    deprecated_topology: StrMap = Field(default_factory=dict)
    node_name: Str | None = None
    zone: Str | None = None
    hints: EndpointHints | None = None


class EndpointPort(KubeModel):
    """A port all endpoints of a slice share."""

    name: Str | None = None
    protocol: Str | None = None
    port: Int | None = None
    app_protocol: Str | None = None


class EndpointSlice(KubeObject):
    """Some of the endpoints of a service."""

    API_VERSION = "discovery.k8s.io/v1"

    address_type: Str | None = None
    endpoints: Many[Endpoint] = ()
    ports: Many[EndpointPort] = ()


def _slice_defaults(endpoints: EndpointSlice) -> EndpointSlice:
    return having(endpoints, ports=each(endpoints.ports, _slice_port_defaults))


def _slice_port_defaults(port: EndpointPort) -> EndpointPort:
    port = port.replaced(protocol="TCP") if port.protocol is None else port
    return port.replaced(name="") if port.name is None else port


ENDPOINT_SLICE = Kind(
    EndpointSlice,
    defaults=_slice_defaults,
    rules=check_endpoint_slice,
    immutable=("address_type",),
    update_order=(METADATA, RULES, CHANGE),
    generation=("address_type", "endpoints", "ports", "metadata.labels"),
)


def has_auto_topology(service: Service) -> bool:
    """Return whether endpoints are divided by zone."""
    annotations = service.metadata.annotations
    chosen = next((annotations[name] for name in TOPOLOGY_ANNOTATIONS if name in annotations), "")
    return chosen in ("Auto", "auto")
