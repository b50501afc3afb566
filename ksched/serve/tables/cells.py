"""The functions that ``columns.yaml`` names. Each formats the value of one cell; those of pods are in ``pods.py``."""

from __future__ import annotations

from collections.abc import Sequence, Sized
from functools import partial
from typing import Any

from ksched.objects.core.volume_claims import BETA_CLASS
from ksched.serve.tables.printers import NONE, Ages, Object, at, between, condition, count, holds, name_of
from ksched.serve.tables.printers import human_duration as human_duration
from ksched.serve.tables.printers import selector as selector

Objects = list[Object] | None

_ROLE_LABEL = "kubernetes.io/role"
_ROLE_PREFIX = "node-role.kubernetes.io/"
_ACCESS_MODES = {"ReadWriteOnce": "RWO", "ReadOnlyMany": "ROX", "ReadWriteMany": "RWX", "ReadWriteOncePod": "RWOP"}
_METRIC_SOURCES = ("External", "Pods", "Object", "Resource", "ContainerResource")
_MAX_LISTED = 3
_MAX_METRICS = 2

text, stripped = str, str.strip


def age(timestamp: str | None, ages: Ages) -> str:
    return ages.since(timestamp)


def length(items: Sized | None) -> int:
    return len(items or ())


def joined(texts: Sequence[str] | None) -> str:
    return ",".join(texts or ())


def labels(given: dict[str, str] | None) -> str:
    return ",".join(f"{key}={value}" for key, value in sorted((given or {}).items())) or NONE


def _pair(left: str, right: str, reference: Object | None) -> str:
    return f"{at(reference, left) or ''}/{at(reference, right) or ''}"


namespaced_name = partial(_pair, "namespace", "name")
kind_and_name = partial(_pair, "kind", "name")
parameter_kind = partial(_pair, "apiVersion", "kind")


def _first(texts: Sequence[str], most: int = _MAX_LISTED, separator: str = ",") -> str:
    """Join the first ``most`` texts and append the number omitted."""
    shown, more = separator.join(texts[:most]), len(texts) - most
    return f"{shown} + {more} more..." if more > 0 else shown


# -- workloads --------------------------------------------------------------------------------------------------


def _of_containers(field: str, pod_spec: Object | None) -> str:
    return ",".join(container.get(field) or "" for container in at(pod_spec, "containers") or ())


container_names, container_images = partial(_of_containers, "name"), partial(_of_containers, "image")


def ready_replicas(workload: Object) -> str:
    return f"{count(workload, 'status.readyReplicas')}/{count(workload, 'spec.replicas')}"


def controller(owners: Objects) -> str:
    owner = next((owner for owner in owners or () if owner.get("controller")), None)
    if owner is None:
        return NONE
    group = owner["apiVersion"].rpartition("/")[0]
    kind = f"{owner['kind']}.{group}" if group else owner["kind"]
    return f"{kind.lower()}/{owner['name']}"


def job_status(job: Object) -> str:
    for ended in ("Complete", "Failed"):
        if holds(job, ended):
            return ended
    if job["metadata"].get("deletionTimestamp"):
        return "Terminating"
    states = ("Suspended", "FailureTarget", "SuccessCriteriaMet")
    return next((state for state in states if holds(job, state)), "Running")


def job_completions(job: Object) -> str:
    succeeded, wanted = count(job, "status.succeeded"), at(job, "spec.completions")
    if wanted is not None:
        return f"{succeeded}/{wanted}"
    parallelism = count(job, "spec.parallelism")
    return f"{succeeded}/1 of {parallelism}" if parallelism > 1 else f"{succeeded}/1"


def job_duration(job: Object, ages: Ages) -> str:
    start, end = at(job, "status.startTime"), at(job, "status.completionTime")
    if start is None:
        return ""
    return ages.since(start) if end is None else between(start, end)


def metric_targets(autoscaler: Object) -> str:
    wanted, measured = at(autoscaler, "spec.metrics") or [], at(autoscaler, "status.currentMetrics") or []
    texts = [_metric(metric, measured[i] if i < len(measured) else {}) for i, metric in enumerate(wanted)]
    return _first(texts, _MAX_METRICS, separator=", ")


def _metric(metric: Object, measured: Object) -> str:
    """Format a metric's current and target values: ``cpu: 20%/80%``."""
    if metric.get("type") not in _METRIC_SOURCES:
        return "<unknown type>"
    source = metric["type"][0].lower() + metric["type"][1:]
    part, current = metric.get(source) or {}, at(measured, f"{source}.current") or {}
    target = part.get("target") or {}
    if source in ("resource", "containerResource"):
        if target.get("averageValue") is not None:
            return f"{part['name']}: {_or_unknown(current.get('averageValue'))}/{target['averageValue']}"
        wanted = target.get("averageUtilization")
        now = current.get("averageUtilization")
        return f"{part['name']}: {_or_unknown(now, '%')}/{'<auto>' if wanted is None else f'{wanted}%'}"
    if source == "pods":
        return f"{_or_unknown(current.get('averageValue'))}/{target.get('averageValue')}"
    if target.get("averageValue") is not None:
        return f"{_or_unknown(current.get('averageValue'))}/{target['averageValue']} (avg)"
    return f"{_or_unknown(current.get('value'))}/{target.get('value')}"


def _or_unknown(value: Any, unit: str = "") -> str:
    return "<unknown>" if value is None else f"{value}{unit}"


# -- networking -------------------------------------------------------------------------------------------------


def cluster_ip(addresses: list[str] | None) -> str:
    return addresses[0] if addresses else NONE


def external_ip(service: Object) -> str:
    kind, given = at(service, "spec.type"), joined(at(service, "spec.externalIPs"))
    if kind == "ExternalName":
        return at(service, "spec.externalName") or ""
    if kind != "LoadBalancer":
        return given or NONE
    return ",".join(filter(None, (load_balancer(service), given))) or "<pending>"


def load_balancer(obj: Object) -> str:
    found = at(obj, "status.loadBalancer.ingress") or ()
    return joined(sorted({entry.get("ip") or entry.get("hostname") or "" for entry in found} - {""}))


def service_ports(ports: Objects) -> str:
    return ",".join(map(_service_port, ports or ()))


def _service_port(port: Object) -> str:
    node_port = f":{port['nodePort']}" if port.get("nodePort") else ""
    return f"{port['port']}{node_port}/{port['protocol']}"


def endpoints(subsets: Objects) -> str:
    found = [
        _endpoint(address["ip"], port)
        for subset in subsets or ()
        for port in subset.get("ports") or [None]
        for address in subset.get("addresses") or ()
    ]
    return _first(found) if subsets else NONE


def _endpoint(address: str, port: Object | None) -> str:
    if port is None:
        return address
    return f"[{address}]:{port['port']}" if ":" in address else f"{address}:{port['port']}"


def slice_ports(ports: Objects) -> str:
    given = ((port.get("port"), port.get("name"), "*") for port in ports or ())
    return _first([str(next(each for each in choices if each is not None)) for choices in given])


def slice_addresses(found: Objects) -> str:
    return _first([address for endpoint in found or () for address in endpoint.get("addresses") or ()])


def ingress_hosts(rules: list[Object]) -> str:
    hosts: list[str] = []
    for rule in rules:
        if len(hosts) == _MAX_LISTED:
            return f"{joined(hosts)} + {len(rules) - _MAX_LISTED} more..."
        if rule.get("host"):
            hosts.append(rule["host"])
    return joined(hosts) or "*"


def ingress_ports(tls: Objects) -> str:
    return "80, 443" if tls else "80"


def ingress_class_name(obj: Object) -> str:
    is_default = (at(obj, "metadata.annotations") or {}).get("ingressclass.kubernetes.io/is-default-class") == "true"
    return f"{name_of(obj)} (default)" if is_default else name_of(obj)


def ingress_parameters(parameters: Object) -> str:
    group = "" if parameters.get("apiGroup") is None else f".{parameters['apiGroup']}"
    return f"{parameters['kind']}{group}/{parameters['name']}"


def parent_reference(parent: Object) -> str:
    resource = ".".join(filter(None, (parent.get("resource"), parent.get("group")))).lower()
    return "/".join(filter(None, (resource, parent.get("namespace"), parent.get("name"))))


# -- nodes and storage ------------------------------------------------------------------------------------------


def node_status(node: Object) -> str:
    status = "Unknown" if condition(node, "Ready") is None else "Ready" if holds(node, "Ready") else "NotReady"
    return f"{status},SchedulingDisabled" if at(node, "spec.unschedulable") else status


def node_roles(given: dict[str, str] | None) -> str:
    roles = {key.removeprefix(_ROLE_PREFIX) for key in given or () if key.startswith(_ROLE_PREFIX)}
    return joined(sorted((roles | {(given or {}).get(_ROLE_LABEL, "")}) - {""}))


def _address(kind: str, addresses: Objects) -> str:
    return next((str(address["address"]) for address in addresses or () if address["type"] == kind), NONE)


internal_address, external_address = partial(_address, "InternalIP"), partial(_address, "ExternalIP")


def kernel_version(system: Object) -> str:
    architecture = f" ({system['architecture']})" if system.get("architecture") else ""
    return f"{system.get('kernelVersion') or '<unknown>'}{architecture}"


def volume_phase(obj: Object) -> str:
    return "Terminating" if obj["metadata"].get("deletionTimestamp") else at(obj, "status.phase") or ""


def access_modes(modes: list[str] | None) -> str:
    return ",".join(short for mode, short in _ACCESS_MODES.items() if mode in (modes or ()))


def bound_capacity(claim: Object) -> str:
    return (at(claim, "status.capacity.storage") or "0") if at(claim, "spec.volumeName") else ""


def bound_access_modes(claim: Object) -> str:
    return access_modes(at(claim, "status.accessModes")) if at(claim, "spec.volumeName") else ""


def storage_class(obj: Object) -> str:
    return str((at(obj, "metadata.annotations") or {}).get(BETA_CLASS, at(obj, "spec.storageClassName") or ""))


def audiences(tokens: list[Object]) -> str:
    return ",".join(token.get("audience") or "" for token in tokens)


def claim_state(claim: Object) -> str:
    deleted, allocated = bool(at(claim, "metadata.deletionTimestamp")), at(claim, "status.allocation") is not None
    states = {
        "deleted": deleted,
        "pending": not deleted and not allocated,
        "allocated": allocated,
        "reserved": allocated and at(claim, "status.reservedFor"),
    }
    return ",".join(state for state, applies in states.items() if applies)


# -- events -----------------------------------------------------------------------------------------------------


def first_seen(event: Object, ages: Ages) -> str:
    return ages.since(event.get("firstTimestamp") or event.get("eventTime"))


def last_seen(event: Object, ages: Ages) -> str:
    if event.get("series") is not None:
        return ages.since(at(event, "series.lastObservedTime"))
    return ages.since(event["lastTimestamp"]) if event.get("lastTimestamp") else first_seen(event, ages)


def event_count(event: Object) -> int:
    return event.get("count") or 1 if event.get("series") is None else count(event, "series.count")


def involved_object(about: Object) -> str:
    return (about.get("kind") or "").lower() + (f"/{about['name']}" if about.get("name") else "")


def event_source(event: Object) -> str:
    component = at(event, "source.component") or event.get("reportingComponent") or ""
    instance = at(event, "source.host") or event.get("reportingInstance")
    return f"{component}, {instance}" if instance else component


# -- the control plane ------------------------------------------------------------------------------------------


def config_map_entries(obj: Object) -> int:
    return length(obj.get("data")) + length(obj.get("binaryData"))


def _quota(of_limits: bool, quota: Object) -> str:
    hard, used = at(quota, "status.hard") or {}, at(quota, "status.used") or {}
    names = (name for name in sorted(hard) if name.startswith("limits.") == of_limits)
    return ", ".join(f"{name}: {used.get(name, '0')}/{hard[name]}" for name in names)


quota_requests, quota_limits = partial(_quota, False), partial(_quota, True)


def _of_health(field: str, component: Object) -> str | None:
    return next((each.get(field) for each in component.get("conditions") or () if each["type"] == "Healthy"), None)


health_message, health_error = partial(_of_health, "message"), partial(_of_health, "error")


def health(component: Object) -> str:
    status = _of_health("status", component)
    return "Unknown" if status is None else "Healthy" if status == "True" else "Unhealthy"


def parameter_reference(reference: Object) -> str:
    return f"{reference.get('namespace') or '*'}/{reference['name']}" if reference.get("name") else "<unset>"


def availability(service: Object) -> str:
    available = condition(service, "Available") or {"status": "Unknown"}
    status, reason = available["status"], available.get("reason")
    return f"{status} ({reason})" if reason and status != "True" else str(status)


def signing_state(request: Object) -> str:
    decided = next((kind for kind in ("Denied", "Approved") if condition(request, kind) is not None), "Pending")
    failed = ",Failed" if condition(request, "Failed") is not None else ""
    return decided + failed + (",Issued" if at(request, "status.certificate") else "")


def is_dangling(schema: Object) -> str:
    return str((condition(schema, "Dangling") or {"status": "?"})["status"])


def _subjects(kind: str, subjects: Objects) -> str:
    found = (subject for subject in subjects or () if subject["kind"] == kind)
    return ", ".join(namespaced_name(subject) if kind == "ServiceAccount" else subject["name"] for subject in found)


users, groups, service_accounts = (partial(_subjects, kind) for kind in ("User", "Group", "ServiceAccount"))
