"""Kueue's labels, and the workload whose labels decide the queue of a pod (upstream: pkg/controller/jobframework)."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Final

from ksched.errors import InputError
from ksched.objects.machinery.meta import KubeObject

QUEUE_NAME: Final = "kueue.x-k8s.io/queue-name"
PRIORITY_CLASS: Final = "kueue.x-k8s.io/priority-class"
POD_GROUP_NAME: Final = "kueue.x-k8s.io/pod-group-name"
POD_GROUP_TOTAL: Final = "kueue.x-k8s.io/pod-group-total-count"
POD_SET: Final = "kueue.x-k8s.io/podset-"
"""The beginning of the annotations of a pod set. Some of them, such as its group's name, ask for no topology."""
REQUIRED_TOPOLOGY: Final = f"{POD_SET}required-topology"
PREFERRED_TOPOLOGY: Final = f"{POD_SET}preferred-topology"
UNCONSTRAINED_TOPOLOGY: Final = f"{POD_SET}unconstrained-topology"
SLICE_LEVEL: Final = f"{POD_SET}slice-required-topology"
SLICE_SIZE: Final = f"{POD_SET}slice-size"
SLICE_LAYERS: Final = f"{SLICE_LEVEL}-constraints"
TOPOLOGY_KEYS: Final = (
    REQUIRED_TOPOLOGY,
    PREFERRED_TOPOLOGY,
    UNCONSTRAINED_TOPOLOGY,
    SLICE_LEVEL,
    SLICE_SIZE,
    SLICE_LAYERS,
)
MANAGED: Final = "kueue.x-k8s.io/managed"
"""Marks a pod that Kueue admits itself, rather than as part of a Job."""
SOURCE_NAMESPACE: Final = "ksched.dev/namespace"
"""Label of a trace's pods that come from a cluster with Kueue: the namespace that they had there."""
WORKLOAD_PRIORITY: Final = "ksched.dev/workload-priority"
"""Annotation of such pods: the priority that their Workload had. It counts unless their priority class is known."""
QUEUE_ABSENCES: Final = "ksched.dev/absent-s"
"""Annotation of a history's queue, Cohort or disruption budget: the times at which it vanishes and appears in turn."""
ALWAYS_ADMITS: Final = "ksched.dev/always-admits"
"""Annotation of such a queue in a resampled or faster trace, whose jobs may fall outside its lifetime."""

Owners = Mapping[tuple[str, str, str], KubeObject]
"""Workloads by kind, namespace and name."""
_OWNER_KINDS: Final = {
    ("batch/v1", "Job"),
    *(("apps/v1", kind) for kind in ("ReplicaSet", "Deployment", "StatefulSet")),
}


def pod_group_name(labels: Mapping[str, str], annotations: Mapping[str, str]) -> str | None:
    """Return the name of a pod's group. From 0.18 on, Kueue prefers the annotation (upstream: GetPodGroupName)."""
    return annotations.get(POD_GROUP_NAME) or labels.get(POD_GROUP_NAME)


def asks_for_topology(labels: Mapping[str, str], annotations: Mapping[str, str]) -> bool:
    """Return whether a pod asks for a topology (upstream: IsExplicitlyRequestingTAS).

    Kueue reads only annotations. Labels count too, because a job table gives its pods those.
    """
    return any(key in annotations or key in labels for key in TOPOLOGY_KEYS)


def absences_of(annotations: Mapping[str, str]) -> list[float]:
    """Read :data:`QUEUE_ABSENCES`, in seconds. Raise InputError if it is malformed."""
    text = str(annotations.get(QUEUE_ABSENCES, ""))
    try:
        times = [float(part) for part in text.split(",") if part]
    except ValueError:
        times = [math.nan]
    if any(map(math.isnan, times)) or times != sorted(times):
        raise InputError(f"{QUEUE_ABSENCES}: {text!r:.60} is not a list of rising times", hint="remove the annotation")
    return times


def owner_key(obj: KubeObject) -> tuple[str, str, str]:
    """Return an object's key in :data:`Owners`."""
    return obj.KIND, obj.namespace or "default", obj.name


def owners_of(obj: KubeObject, owners: Owners) -> tuple[list[KubeObject], str | None]:
    """Return an object's built-in controllers, outermost first, and the name of the next one if it is unknown."""
    found: list[KubeObject] = []
    while (reference := obj.metadata.controller) is not None and len(found) < 2:
        if (reference.api_version, reference.kind) not in _OWNER_KINDS:
            break
        owner = owners.get((reference.kind or "", obj.namespace or "default", reference.name or ""))
        if owner is None or owner.metadata.uid not in (None, reference.uid):
            return found, f"{reference.kind} {reference.name}"
        found.insert(0, obj := owner)
    return found, None
