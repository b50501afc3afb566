"""Table printers for the networking, discovery, storage, resource and node API groups."""

from __future__ import annotations

from ksched.serve.tables.core import load_balancer
from ksched.serve.tables.printers import (
    AGE,
    NAME,
    NONE,
    UNSET,
    Ages,
    Cells,
    Column,
    Object,
    Printed,
    Printers,
    at,
    first,
    name_of,
    selector,
)

NETWORKING = Printers("networking.k8s.io/v1")
_IS_DEFAULT = "ingressclass.kubernetes.io/is-default-class"
_MAX_HOSTS = 3


@NETWORKING.prints("Ingress", NAME, Column("Class"), Column("Hosts"), Column("Address"), Column("Ports"), AGE)
def _ingress(obj: Object, ages: Ages) -> Cells:
    ingress_class = at(obj, "spec.ingressClassName")
    return [
        name_of(obj),
        NONE if ingress_class is None else ingress_class,
        _hosts(at(obj, "spec.rules") or []),
        ",".join(load_balancer(obj)),
        "80, 443" if at(obj, "spec.tls") else "80",
        ages.of(obj),
    ]


def _hosts(rules: list[Object]) -> str:
    hosts: list[str] = []
    for rule in rules:
        if len(hosts) == _MAX_HOSTS:
            return f"{','.join(hosts)} + {len(rules) - _MAX_HOSTS} more..."
        if rule.get("host"):
            hosts.append(rule["host"])
    return ",".join(hosts) or "*"


@NETWORKING.prints("IngressClass", NAME, Column("Controller"), Column("Parameters"), AGE)
def _ingress_class(obj: Object, ages: Ages) -> Cells:
    is_default = (obj["metadata"].get("annotations") or {}).get(_IS_DEFAULT) == "true"
    parameters = at(obj, "spec.parameters")
    text = NONE
    if parameters is not None:
        group = parameters.get("apiGroup")
        text = parameters["kind"] + (f".{group}" if group is not None else "") + f"/{parameters['name']}"
    name = f"{name_of(obj)} (default)" if is_default else name_of(obj)
    return [name, at(obj, "spec.controller") or "", text, ages.of(obj)]


@NETWORKING.prints("NetworkPolicy", NAME, Column("Pod-Selector"), AGE)
def _network_policy(obj: Object, ages: Ages) -> Cells:
    return [name_of(obj), selector(at(obj, "spec.podSelector")) or NONE, ages.of(obj)]


@NETWORKING.prints("ServiceCIDR", NAME, Column("CIDRs"), AGE)
def _service_cidr(obj: Object, ages: Ages) -> Cells:
    return [name_of(obj), ",".join(at(obj, "spec.cidrs") or ()), ages.of(obj)]


@NETWORKING.prints("IPAddress", NAME, Column("ParentRef"))
def _ip_address(obj: Object, ages: Ages) -> Cells:
    parent = at(obj, "spec.parentRef")
    text = NONE
    if parent is not None:
        resource = ".".join(filter(None, (parent.get("resource"), parent.get("group")))).lower()
        text = "/".join(filter(None, (resource, parent.get("namespace"), parent.get("name"))))
    # Upstream has no column for the last cell.
    return [name_of(obj), text, ages.of(obj)]


DISCOVERY = Printers("discovery.k8s.io/v1")
_MOST = 3


@DISCOVERY.prints("EndpointSlice", NAME, Column("AddressType"), Column("Ports"), Column("Endpoints"), AGE)
def _endpoint_slice(obj: Object, ages: Ages) -> Cells:
    addresses = [address for endpoint in obj.get("endpoints") or () for address in endpoint.get("addresses") or ()]
    return [
        name_of(obj),
        obj["addressType"],
        first([_port(port) for port in obj.get("ports") or ()], _MOST) or UNSET,
        first(addresses, _MOST) or UNSET,
        ages.of(obj),
    ]


def _port(port: Object) -> str:
    number, name = port.get("port"), port.get("name")
    if number is not None:
        return str(number)
    return "*" if name is None else str(name)


STORAGE = Printers("storage.k8s.io/v1")
_STORAGE_IS_DEFAULT = (
    "storageclass.kubernetes.io/is-default-class",
    "storageclass.beta.kubernetes.io/is-default-class",
)


@STORAGE.prints(
    "StorageClass",
    NAME,
    Column("Provisioner"),
    Column("ReclaimPolicy"),
    Column("VolumeBindingMode"),
    Column("AllowVolumeExpansion"),
    AGE,
)
def _storage_class(obj: Object, ages: Ages) -> Cells:
    return [
        name_of(obj),
        obj.get("provisioner"),
        obj.get("reclaimPolicy") or "Delete",
        obj.get("volumeBindingMode") or "Immediate",
        bool(obj.get("allowVolumeExpansion")),
        ages.of(obj),
    ]


def mark_default(printed: Printed) -> Printed:
    """Mark the effective default StorageClass: the newest annotated one, with ties broken by name."""
    candidates = [(obj, cells) for obj, cells in sorted(printed, key=lambda row: name_of(row[0])) if _is_default(obj)]
    if candidates:
        cells = max(candidates, key=lambda row: str(row[0]["metadata"]["creationTimestamp"]))[1]
        cells[0] += " (default)"
    return printed


def _is_default(storage_class: Object) -> bool:
    annotations = storage_class["metadata"].get("annotations") or {}
    return any(annotations.get(key) == "true" for key in _STORAGE_IS_DEFAULT)


@STORAGE.prints("VolumeAttributesClass", NAME, Column("DriverName"), AGE)
def _volume_attributes_class(obj: Object, ages: Ages) -> Cells:
    return [name_of(obj), obj.get("driverName"), ages.of(obj)]


@STORAGE.prints(
    "VolumeAttachment",
    NAME,
    Column("Attacher", format="name"),
    Column("PV"),
    Column("Node"),
    Column("Attached", "boolean"),
    AGE,
)
def _volume_attachment(obj: Object, ages: Ages) -> Cells:
    return [
        name_of(obj),
        at(obj, "spec.attacher"),
        at(obj, "spec.source.persistentVolumeName") or "",
        at(obj, "spec.nodeName"),
        bool(at(obj, "status.attached")),
        ages.of(obj),
    ]


@STORAGE.prints("CSINode", NAME, Column("Drivers", "integer"), AGE)
def _csi_node(obj: Object, ages: Ages) -> Cells:
    return [name_of(obj), len(at(obj, "spec.drivers") or ()), ages.of(obj)]


@STORAGE.prints(
    "CSIDriver",
    NAME,
    Column("AttachRequired", "boolean"),
    Column("PodInfoOnMount", "boolean"),
    Column("StorageCapacity", "boolean"),
    Column("TokenRequests"),
    Column("RequiresRepublish", "boolean"),
    Column("Modes"),
    AGE,
)
def _csi_driver(obj: Object, ages: Ages) -> Cells:
    spec = obj["spec"]
    tokens = spec.get("tokenRequests")
    return [
        name_of(obj),
        spec.get("attachRequired") is not False,
        bool(spec.get("podInfoOnMount")),
        bool(spec.get("storageCapacity")),
        UNSET if tokens is None else ",".join(token.get("audience") or "" for token in tokens),
        bool(spec.get("requiresRepublish")),
        ",".join(spec.get("volumeLifecycleModes") or ()) or NONE,
        ages.of(obj),
    ]


@STORAGE.prints("CSIStorageCapacity", NAME, Column("StorageClassName"), Column("Capacity"))
def _csi_storage_capacity(obj: Object, ages: Ages) -> Cells:
    return [name_of(obj), obj.get("storageClassName"), obj.get("capacity") or UNSET]


RESOURCE = Printers("resource.k8s.io/v1")


@RESOURCE.prints("DeviceClass", NAME, AGE)
@RESOURCE.prints("ResourceClaimTemplate", NAME, AGE)
def _named(obj: Object, ages: Ages) -> Cells:
    return [name_of(obj), ages.of(obj)]


@RESOURCE.prints("ResourceClaim", NAME, Column("State"), AGE)
def _resource_claim(obj: Object, ages: Ages) -> Cells:
    deleted, allocated = bool(obj["metadata"].get("deletionTimestamp")), at(obj, "status.allocation") is not None
    states = {
        "deleted": deleted,
        "pending": not deleted and not allocated,
        "allocated": allocated,
        "reserved": allocated and at(obj, "status.reservedFor"),
    }
    return [name_of(obj), ",".join(state for state, holds in states.items() if holds), ages.of(obj)]


@RESOURCE.prints("ResourceSlice", NAME, Column("Node"), Column("Driver"), Column("Pool"), AGE)
def _resource_slice(obj: Object, ages: Ages) -> Cells:
    cells = [at(obj, path) or "" for path in ("spec.nodeName", "spec.driver", "spec.pool.name")]
    return [name_of(obj), *cells, ages.of(obj)]


NODE = Printers("node.k8s.io/v1")


@NODE.prints("RuntimeClass", NAME, Column("Handler"), AGE)
def _runtime_class(obj: Object, ages: Ages) -> Cells:
    return [name_of(obj), obj["handler"], ages.of(obj)]
