"""The parts of a pod's or node's manifest that matter to a history. They change rarely, unlike the whole."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

from ksched.objects.job_identity import POD_GROUP_LABEL
from ksched.objects.wellknown import COMPLETION_INDEX
from ksched.traces.kubernetes.allowed_fields import DISRUPTION_ANNOTATIONS
from ksched.traces.kubernetes.cluster_record import seconds
from ksched.traces.kubernetes.reduction import Json, at, picked, reduced_annotations

END_STATES = {"Succeeded": "finished", "Failed": "failed"}
"""The state in a trace, by final phase."""
IDENTITY = ("name", "namespace", "uid", "creationTimestamp")
_STATUSES = ("containerStatuses", "initContainerStatuses")
RESOLUTION_S = 2
"""Objects have timestamps in whole seconds, so the time of an event that is this close to one is more precise."""


def dated(time: float, stamp: float) -> float:
    """Return when a change that was observed at ``time`` happened, given the object's own ``stamp`` or NaN."""
    return stamp if abs(time - stamp) > RESOLUTION_S else time


def requests_of(pod: Mapping[str, Any]) -> list[list[tuple[str, str]]]:
    """List the requests of each container."""
    containers = at(pod, "spec.containers") or ()
    return [sorted(((one.get("resources") or {}).get("requests") or {}).items()) for one in containers]


def disruption_annotations(manifest: Mapping[str, Any]) -> Json:
    """Return the annotations that say whether a pod may be evicted or a node removed, and which pod goes first."""
    annotations = manifest["metadata"].get("annotations")
    return picked(annotations, DISRUPTION_ANNOTATIONS) if annotations else {}


def true_conditions(manifest: Mapping[str, Any], *types: str) -> list[Json]:
    """List an object's conditions of these types that hold."""
    conditions = at(manifest, "status.conditions") or ()
    return [one for one in conditions if one.get("type") in types and one.get("status") == "True"]


def disruption_of(pod: Mapping[str, Any]) -> str | None:
    """Return why the cluster stops a pod, such as PreemptionByScheduler; None if it does not."""
    for condition in true_conditions(pod, "DisruptionTarget", "TerminationTarget"):  # the second is Kueue's
        return str(condition.get("reason") or condition["type"])
    return None


def bound_at(pod: Mapping[str, Any]) -> float:
    """Return when a pod says that it got its node, in Unix seconds; NaN if it does not."""
    return seconds(
        next(
            (one.get("lastTransitionTime") for one in true_conditions(pod, "PodScheduled")), at(pod, "status.startTime")
        )
    )


def finished_at(pod: Mapping[str, Any]) -> float:
    """Return when the last container of a pod finished, in Unix seconds; NaN if none says so."""
    statuses = (status for field in _STATUSES for status in at(pod, f"status.{field}") or ())
    stamps = filter(None, (at(status, "state.terminated.finishedAt") for status in statuses))
    return max(map(seconds, stamps), default=math.nan)


def check_timestamps(manifest: Mapping[str, Any]) -> None:
    """Raise InputError if a timestamp that a history may read from an object is invalid."""
    seconds(at(manifest, "metadata.creationTimestamp"))
    for condition in at(manifest, "status.conditions") or ():
        seconds(condition.get("lastHeartbeatTime"))
        seconds(condition.get("lastTransitionTime"))
    bound_at(manifest)
    finished_at(manifest)


def pod_state(pod: Mapping[str, Any]) -> Json:
    """Reduce a pod to what can change: its node, its requests, its end and its deletion."""
    status = picked(pod.get("status"), ("phase", "startTime"))
    conditions = true_conditions(pod, "PodScheduled", "DisruptionTarget", "TerminationTarget")
    status["conditions"] = [picked(one, ("type", "status", "reason", "lastTransitionTime")) for one in conditions]
    for field in _STATUSES:
        ends = [at(one, "state.terminated.finishedAt") for one in at(pod, f"status.{field}") or ()]
        status[field] = [{"state": {"terminated": {"finishedAt": end}} if end else {}} for end in ends if any(ends)]
    containers = [{"resources": {"requests": dict(requests)}} for requests in requests_of(pod)]
    return {
        "kind": "Pod",
        "metadata": picked(pod["metadata"], (*IDENTITY, "deletionTimestamp", "deletionGracePeriodSeconds")),
        "spec": {**picked(pod.get("spec"), ["nodeName"]), "containers": containers},
        "status": picked(status, status),
    }


def as_member(pod: Mapping[str, Any]) -> Json:
    """Drop what a history keeps with the pod's job instead: its index, its gang, and the gates of Kueue."""
    labels = dict(pod["metadata"].get("labels") or {})
    labels.pop(COMPLETION_INDEX, None)
    labels.pop(POD_GROUP_LABEL, None)
    spec = dict(pod.get("spec") or {})
    spec.pop("schedulingGroup", None)
    spec.pop("workloadRef", None)
    if gates := spec.get("schedulingGates"):
        spec["schedulingGates"] = [gate for gate in gates if not gate["name"].startswith("kueue.x-k8s.io/")]
    return {**pod, "metadata": {**pod["metadata"], "labels": labels}, "spec": spec}


def node_state(node: Mapping[str, Any]) -> Json:
    """Reduce a node to its labels, taints, size and what else the scheduler reads, without conditions."""
    status = picked(node.get("status"), ("allocatable", "capacity", "images", "declaredFeatures"))
    if version := at(node, "status.nodeInfo.kubeletVersion"):
        status["nodeInfo"] = {"kubeletVersion": version}
    metadata = picked(node["metadata"], (*IDENTITY, "labels"))
    if annotations := reduced_annotations(node["metadata"].get("annotations")):
        metadata["annotations"] = annotations
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": metadata,
        "spec": {key: value for key, value in picked(node.get("spec"), ("taints", "unschedulable")).items() if value},
        "status": status,
    }


def node_essence(node: Mapping[str, Any]) -> tuple[Any, ...]:
    """Return the parts of a :func:`node_state` whose changes a trace keeps or warns of."""
    status = node["status"]
    size = status.get("allocatable") or status.get("capacity")
    return node["metadata"].get("labels"), node["spec"], size, disruption_annotations(node)
