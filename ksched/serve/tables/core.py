"""Table printers for the core group, except pods."""

from __future__ import annotations

from ksched.objects.core.volume_claims import BETA_CLASS
from ksched.serve.tables.printers import (
    AGE,
    CONTAINERS,
    IMAGES,
    NAME,
    NONE,
    UNSET,
    Ages,
    Cells,
    Column,
    Object,
    Printers,
    at,
    condition,
    containers,
    count,
    first,
    holds,
    labels,
    name_of,
)

PRINTERS = Printers("v1")
_ROLE_LABEL = "kubernetes.io/role"
_ROLE_PREFIX = "node-role.kubernetes.io/"
_ACCESS_MODES = {
    "ReadWriteOnce": "RWO",
    "ReadOnlyMany": "ROX",
    "ReadWriteMany": "RWX",
    "ReadWriteOncePod": "RWOP",
}
_MAX_ENDPOINTS = 3


@PRINTERS.prints(
    "PodTemplate", NAME, CONTAINERS._replace(priority=0), IMAGES._replace(priority=0), Column("Pod Labels")
)
def _pod_template(obj: Object, ages: Ages) -> Cells:
    return [name_of(obj), *containers(at(obj, "template.spec")), labels(at(obj, "template.metadata.labels"))]


@PRINTERS.prints(
    "ReplicationController",
    NAME,
    Column("Desired", "integer"),
    Column("Current", "integer"),
    Column("Ready", "integer"),
    AGE,
    CONTAINERS,
    IMAGES,
    Column("Selector", priority=1),
)
def _replication_controller(obj: Object, ages: Ages) -> Cells:
    return [
        name_of(obj),
        count(obj, "spec.replicas"),
        count(obj, "status.replicas"),
        count(obj, "status.readyReplicas"),
        ages.of(obj),
        *containers(at(obj, "spec.template.spec")),
        labels(at(obj, "spec.selector")),
    ]


# -- services and their endpoints -------------------------------------------------------------------------------


@PRINTERS.prints(
    "Service",
    NAME,
    Column("Type"),
    Column("Cluster-IP"),
    Column("External-IP"),
    Column("Port(s)"),
    AGE,
    Column("Selector", priority=1),
)
def _service(obj: Object, ages: Ages) -> Cells:
    spec = obj["spec"]
    return [
        name_of(obj),
        spec.get("type"),
        (spec.get("clusterIPs") or [NONE])[0],
        _external_ip(obj),
        ",".join(map(_port, spec.get("ports") or ())) or NONE,
        ages.of(obj),
        labels(spec.get("selector")),
    ]


def _port(port: Object) -> str:
    node_port = f":{port['nodePort']}" if port.get("nodePort") else ""
    return f"{port['port']}{node_port}/{port['protocol']}"


def _external_ip(service: Object) -> str:
    spec = service["spec"]
    kind, given = spec.get("type"), spec.get("externalIPs") or []
    if kind == "ExternalName":
        return str(spec.get("externalName") or "")
    if kind != "LoadBalancer":
        return ",".join(given) or NONE
    return ",".join([*load_balancer(service), *given]) or "<pending>"


def load_balancer(obj: Object) -> list[str]:
    """Return the load balancer addresses of a Service or Ingress."""
    found = at(obj, "status.loadBalancer.ingress") or ()
    return sorted({entry.get("ip") or entry.get("hostname") or "" for entry in found} - {""})


@PRINTERS.prints("Endpoints", NAME, Column("Endpoints"), AGE)
def _endpoints(obj: Object, ages: Ages) -> Cells:
    subsets = obj.get("subsets") or ()
    found = [
        _endpoint(address["ip"], port)
        for subset in subsets
        for port in subset.get("ports") or [None]
        for address in subset.get("addresses") or ()
    ]
    return [name_of(obj), first(found, _MAX_ENDPOINTS) if subsets else NONE, ages.of(obj)]


def _endpoint(address: str, port: Object | None) -> str:
    if port is None:
        return address
    return f"[{address}]:{port['port']}" if ":" in address else f"{address}:{port['port']}"


# -- nodes and namespaces ---------------------------------------------------------------------------------------


@PRINTERS.prints(
    "Node",
    NAME,
    Column("Status"),
    Column("Roles"),
    AGE,
    Column("Version"),
    Column("Internal-IP", priority=1),
    Column("External-IP", priority=1),
    Column("OS-Image", priority=1),
    Column("Kernel-Version", priority=1),
    Column("Container-Runtime", priority=1),
)
def _node(obj: Object, ages: Ages) -> Cells:
    status = "Unknown"
    if condition(obj, "Ready") is not None:
        status = "Ready" if holds(obj, "Ready") else "NotReady"
    if at(obj, "spec.unschedulable"):
        status += ",SchedulingDisabled"
    system = at(obj, "status.nodeInfo") or {}
    architecture = f" ({system['architecture']})" if system.get("architecture") else ""
    return [
        name_of(obj),
        status,
        ",".join(_roles(obj["metadata"].get("labels") or {})) or NONE,
        ages.of(obj),
        system.get("kubeletVersion") or "",
        _address(obj, "InternalIP"),
        _address(obj, "ExternalIP"),
        system.get("osImage") or "<unknown>",
        (system.get("kernelVersion") or "<unknown>") + architecture,
        system.get("containerRuntimeVersion") or "<unknown>",
    ]


def _roles(given: dict[str, str]) -> list[str]:
    roles = {key.removeprefix(_ROLE_PREFIX) for key in given if key.startswith(_ROLE_PREFIX)}
    return sorted((roles | {given.get(_ROLE_LABEL, "")}) - {""})


def _address(node: Object, kind: str) -> str:
    found = at(node, "status.addresses") or ()
    return next((str(address["address"]) for address in found if address["type"] == kind), NONE)


@PRINTERS.prints("Namespace", NAME, Column("Status"), AGE)
def _namespace(obj: Object, ages: Ages) -> Cells:
    return [name_of(obj), at(obj, "status.phase") or "", ages.of(obj)]


# -- volumes ----------------------------------------------------------------------------------------------------


@PRINTERS.prints(
    "PersistentVolume",
    NAME,
    Column("Capacity"),
    Column("Access Modes"),
    Column("Reclaim Policy"),
    Column("Status"),
    Column("Claim"),
    Column("StorageClass"),
    Column("VolumeAttributesClass"),
    Column("Reason"),
    AGE,
    Column("VolumeMode", priority=1),
)
def _persistent_volume(obj: Object, ages: Ages) -> Cells:
    spec, claim = obj["spec"], at(obj, "spec.claimRef")
    return [
        name_of(obj),
        at(spec, "capacity.storage") or "0",
        _access_modes(spec.get("accessModes")),
        spec.get("persistentVolumeReclaimPolicy") or "",
        _phase(obj),
        "" if claim is None else f"{claim.get('namespace') or ''}/{claim.get('name') or ''}",
        _storage_class(obj),
        _or_unset(spec.get("volumeAttributesClassName")),
        at(obj, "status.reason") or "",
        ages.of(obj),
        _or_unset(spec.get("volumeMode")),
    ]


@PRINTERS.prints(
    "PersistentVolumeClaim",
    NAME,
    Column("Status"),
    Column("Volume"),
    Column("Capacity"),
    Column("Access Modes"),
    Column("StorageClass"),
    Column("VolumeAttributesClass"),
    AGE,
    Column("VolumeMode", priority=1),
)
def _persistent_volume_claim(obj: Object, ages: Ages) -> Cells:
    spec, status = obj["spec"], obj.get("status") or {}
    volume = spec.get("volumeName") or ""
    return [
        name_of(obj),
        _phase(obj),
        volume,
        (at(status, "capacity.storage") or "0") if volume else "",
        _access_modes(status.get("accessModes")) if volume else "",
        _storage_class(obj),
        _or_unset(spec.get("volumeAttributesClassName")),
        ages.of(obj),
        _or_unset(spec.get("volumeMode")),
    ]


def _phase(obj: Object) -> str:
    return "Terminating" if obj["metadata"].get("deletionTimestamp") else at(obj, "status.phase") or ""


def _access_modes(modes: list[str] | None) -> str:
    return ",".join(short for mode, short in _ACCESS_MODES.items() if mode in (modes or ()))


def _storage_class(obj: Object) -> str:
    annotations = obj["metadata"].get("annotations") or {}
    return str(annotations.get(BETA_CLASS, at(obj, "spec.storageClassName") or ""))


def _or_unset(value: str | None) -> str:
    return UNSET if value is None else value


# -- the rest ---------------------------------------------------------------------------------------------------


@PRINTERS.prints("ConfigMap", NAME, Column("Data"), AGE)
def _config_map(obj: Object, ages: Ages) -> Cells:
    return [name_of(obj), len(obj.get("data") or ()) + len(obj.get("binaryData") or ()), ages.of(obj)]


@PRINTERS.prints("Secret", NAME, Column("Type"), Column("Data"), AGE)
def _secret(obj: Object, ages: Ages) -> Cells:
    return [name_of(obj), obj.get("type") or "", len(obj.get("data") or ()), ages.of(obj)]


@PRINTERS.prints("ServiceAccount", NAME, AGE)
def _service_account(obj: Object, ages: Ages) -> Cells:
    return [name_of(obj), ages.of(obj)]


@PRINTERS.prints("ResourceQuota", NAME, Column("Request"), Column("Limit"), AGE)
def _resource_quota(obj: Object, ages: Ages) -> Cells:
    hard, used = at(obj, "status.hard") or {}, at(obj, "status.used") or {}
    texts = {name: f"{name}: {used.get(name, '0')}/{limit}" for name, limit in sorted(hard.items())}
    limits = [text for name, text in texts.items() if name.startswith("limits.")]
    requests = [text for name, text in texts.items() if not name.startswith("limits.")]
    return [name_of(obj), ", ".join(requests), ", ".join(limits), ages.of(obj)]


@PRINTERS.prints(
    "Event",
    Column("Last Seen"),
    Column("Type"),
    Column("Reason"),
    Column("Object"),
    Column("Subobject", priority=1),
    Column("Source", priority=1),
    Column("Message"),
    Column("First Seen", priority=1),
    Column("Count", priority=1),
    NAME._replace(priority=1),
)
def _event(obj: Object, ages: Ages) -> Cells:
    about, source, series = obj.get("involvedObject") or {}, obj.get("source") or {}, obj.get("series")
    first_seen = obj.get("firstTimestamp") or obj.get("eventTime")
    last_seen = obj.get("lastTimestamp") or first_seen
    times = obj.get("count") or 1
    if series is not None:
        last_seen, times = series.get("lastObservedTime"), series.get("count") or 0
    component = source.get("component") or obj.get("reportingComponent") or ""
    instance = source.get("host") or obj.get("reportingInstance")
    return [
        ages.since(last_seen),
        obj.get("type") or "",
        obj.get("reason") or "",
        (about.get("kind") or "").lower() + (f"/{about['name']}" if about.get("name") else ""),
        about.get("fieldPath") or "",
        f"{component}, {instance}" if instance else component,
        (obj.get("message") or "").strip(),
        ages.since(first_seen),
        times,
        name_of(obj),
    ]


@PRINTERS.prints("ComponentStatus", NAME, Column("Status"), Column("Message"), Column("Error"))
def _component_status(obj: Object, ages: Ages) -> Cells:
    for found in obj.get("conditions") or ():
        if found["type"] == "Healthy":
            status = "Healthy" if found["status"] == "True" else "Unhealthy"
            return [name_of(obj), status, found.get("message") or "", found.get("error") or ""]
    return [name_of(obj), "Unknown", "", ""]
