"""A model of kube-state-metrics: the series that it exports for Kubernetes objects.

``test_real_scrape.py`` compares it with a scrape of the real program.
"""

import gzip
import json
import re
from collections import defaultdict

from ksched.objects import Quantity
from ksched.traces.kubernetes.cluster_record import seconds
from ksched.traces.kubernetes.reduction import at, controller_of

PHASES = ("Pending", "Succeeded", "Failed", "Unknown", "Running")


def mangled(name):
    return re.sub(r"[^A-Za-z0-9_]", "_", name)


def series_of(manifest, *, with_labels=False):
    """Yield the name, the labels and the value of each series of an object."""
    export = {"Pod": _pod, "Node": _node, "ReplicaSet": _replica_set, "Job": _job}.get(manifest["kind"])
    if export is not None:
        for name, labels, value in export(manifest, with_labels):
            yield name, {key: text for key, text in labels.items() if text}, value


def _amounts(resources):
    for resource, quantity in (resources or {}).items():
        is_bytes = resource in ("memory", "ephemeral-storage") or resource.startswith("hugepages-")
        unit = "core" if resource == "cpu" else "byte" if is_bytes else "integer"
        yield {"resource": mangled(resource), "unit": unit}, Quantity.parse(quantity).milli_value() / 1000


def _prefixed(prefix, labels):
    return {f"{prefix}_{mangled(key).lower()}": value for key, value in (labels or {}).items()}


def _pod(pod, with_labels):
    meta, spec, status = pod["metadata"], pod["spec"], pod.get("status") or {}
    own = {"namespace": meta["namespace"], "pod": meta["name"], "uid": meta["uid"]}
    owner = controller_of(pod) or {}
    node = {"node": spec.get("nodeName")}
    info = {"created_by_kind": owner.get("kind"), "created_by_name": owner.get("name")}
    yield "kube_pod_info", own | node | info | {"priority_class": spec.get("priorityClassName")}, 1
    conditions = {one["type"]: one for one in status.get("conditions") or () if one["status"] == "True"}
    ends = [at(one, "state.terminated.finishedAt") for one in status.get("containerStatuses") or ()]
    times = {
        "created": meta["creationTimestamp"],
        "start_time": status.get("startTime"),
        "status_scheduled_time": at(conditions, "PodScheduled.lastTransitionTime"),
        "completion_time": max(filter(None, ends), default=None),
        "deletion_timestamp": meta.get("deletionTimestamp"),
    }
    yield from ((f"kube_pod_{name}", own, seconds(time)) for name, time in times.items() if time)
    yield from (
        ("kube_pod_status_phase", own | {"phase": phase}, int(phase == status.get("phase"))) for phase in PHASES
    )
    if reason := at(conditions, "DisruptionTarget.reason"):
        yield "kube_pod_status_disruption_reason", own | {"reason": reason}, 1
    for field, metric in (("containers", "container"), ("initContainers", "init_container")):
        for container in spec.get(field) or ():
            named = own | {"container": container["name"]}
            for labels, amount in _amounts(at(container, "resources.requests")):
                yield f"kube_pod_{metric}_resource_requests", named | node | labels, amount
            if field == "initContainers":
                yield "kube_pod_init_container_info", named | {"restart_policy": container.get("restartPolicy")}, 1
    for labels, amount in _amounts(spec.get("overhead")):
        yield f"kube_pod_overhead_{labels['resource']}_{labels['unit']}s", own, amount
    yield "kube_pod_restart_policy", own | {"type": spec.get("restartPolicy", "Always")}, 1
    yield "kube_pod_scheduler", own | {"name": spec.get("schedulerName", "default-scheduler")}, 1
    for toleration in spec.get("tolerations") or ():
        labels = {key: toleration.get(key) for key in ("key", "operator", "value", "effect")}
        yield (
            "kube_pod_tolerations",
            own | labels | {"toleration_seconds": str(toleration.get("tolerationSeconds", ""))},
            1,
        )
    if with_labels:
        yield "kube_pod_labels", own | _prefixed("label", meta.get("labels")), 1
        yield "kube_pod_nodeselectors", own | _prefixed("nodeselector", spec.get("nodeSelector")), 1


def _node(node, with_labels):
    meta, spec, status = node["metadata"], node.get("spec") or {}, node["status"]
    own = {"node": meta["name"]}
    info = {"kubelet_version": at(status, "nodeInfo.kubeletVersion"), "provider_id": spec.get("providerID")}
    yield "kube_node_info", own | info, 1
    yield "kube_node_created", own, seconds(meta["creationTimestamp"])
    yield "kube_node_spec_unschedulable", own, int(bool(spec.get("unschedulable")))
    for field in ("allocatable", "capacity"):
        yield from (
            (f"kube_node_status_{field}", own | labels, amount) for labels, amount in _amounts(status.get(field))
        )
    for taint in spec.get("taints") or ():
        yield "kube_node_spec_taint", own | {key: taint.get(key) for key in ("key", "value", "effect")}, 1
    for condition in status.get("conditions") or ():
        for value in ("true", "false", "unknown"):
            labels = {"condition": condition["type"], "status": value}
            yield "kube_node_status_condition", own | labels, int(condition["status"].lower() == value)
    for key in meta.get("labels") or ():
        if key.startswith("node-role.kubernetes.io/"):
            yield "kube_node_role", own | {"role": key.partition("/")[2]}, 1
    if with_labels:
        yield "kube_node_labels", own | _prefixed("label", meta.get("labels")), 1


def karpenter_scrapes(changes, times, **target):
    """Yield each time with Karpenter's series of the nodes, which name a well-known label without its prefix."""
    well_known = ("nodepool", "capacity-type", "instance-type", "instance-family", "zone", "region", "arch", "os")
    for time, nodes in states((change for change in changes if change[2]["kind"] == "Node"), times):
        lines = []
        for node in nodes.values():
            short = {key.partition("/")[2]: value for key, value in node["metadata"]["labels"].items()}
            labels = {mangled(name): short[name] for name in well_known if name in short}
            labels |= {"node_name": node["metadata"]["name"], **target}
            for own, amount in _amounts(node["status"]["allocatable"]):
                lines.append(line("karpenter_nodes_allocatable", labels | {"resource_type": own["resource"]}, amount))
        yield time, lines


def merged(*sources):
    """Join the scrapes of several exporters."""
    lines = defaultdict(list)
    for source in sources:
        for time, own in source:
            lines[time] += own
    return sorted(lines.items())


def _owner(manifest):
    owner = controller_of(manifest) or {}
    return {"owner_kind": owner.get("kind"), "owner_name": owner.get("name")}


def _replica_set(manifest, with_labels):
    meta = manifest["metadata"]
    yield "kube_replicaset_owner", {"namespace": meta["namespace"], "replicaset": meta["name"]} | _owner(manifest), 1


def _job(manifest, with_labels):
    meta = manifest["metadata"]
    own = {"namespace": meta["namespace"], "job_name": meta["name"]}
    yield "kube_job_owner", own | _owner(manifest), 1
    yield "kube_job_created", own, seconds(meta["creationTimestamp"])
    yield "kube_job_spec_parallelism", own, manifest["spec"].get("parallelism", 1)


def line(name, labels, value):
    """Write a sample in the text format, without a time."""
    pairs = ",".join(f"{key}={json.dumps(text)}" for key, text in labels.items())
    return f"{name}{{{pairs}}} {value!r}"


def recorded_changes(path, until):
    """Yield the time, the type and the object of each change in a recording that has whole objects."""
    with gzip.open(path, "rt") as file:
        for change in map(json.loads, file):
            if change["time"] <= until and "object" in change:
                yield change["time"], change["type"], change["object"]


def states(changes, times):
    """Yield each time with the objects that exist then, by a key. The changes must be in order."""
    objects = {}
    changes = iter(changes)
    change = next(changes, None)
    for time in times:
        while change is not None and change[0] <= time:
            _, kind, manifest = change
            key = manifest["kind"], manifest["metadata"].get("namespace"), manifest["metadata"]["name"]
            if kind == "DELETED":
                objects.pop(key, None)
            else:
                objects[key] = manifest
            change = next(changes, None)
        yield time, objects


def scrapes(changes, times, *, relabel=None, with_labels=False):
    """Yield each time with the lines of its scrape. ``relabel`` changes labels, or returns None to drop a series."""
    known = {}
    for time, objects in states(changes, times):
        current = {}
        for key, manifest in objects.items():
            if key in known and known[key][0] is manifest:
                current[key] = known[key]
                continue
            lines = []
            for name, labels, value in series_of(manifest, with_labels=with_labels):
                kept = labels if relabel is None else relabel(name, labels)
                if kept is not None:
                    lines.append(line(name, kept, value))
            current[key] = manifest, lines
        known = current
        yield time, [text for _, lines in known.values() for text in lines]
