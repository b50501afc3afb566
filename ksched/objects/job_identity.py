"""The job that a pod belongs to, as plugins, the recorder and the report all name it.

A job is what a user submitted: one pod, a gang, or a workload with replicas. A replacement pod has the same job as the
pod it replaces.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from ksched.objects.core.pod import Pod
from ksched.objects.wellknown import COMPLETION_INDEX, GANG, JOB_ANNOTATION, WORKLOAD_ANNOTATION

POD_GROUP_LABEL: Final = "scheduling.x-k8s.io/pod-group"
"""The label by which the coscheduling plugin of kubernetes-sigs/scheduler-plugins groups pods."""


def job_name(pod: Pod) -> str:
    """Return the name of the pod's job, which is unique within its namespace.

    The first of these applies: the job annotation, the gang, the trace workload, the controller (``job/train``), the
    pod itself (``pod/web``). The last two include the kind because objects of different kinds may share a name.
    """
    meta = pod.metadata
    name = meta.annotations.get(JOB_ANNOTATION) or gang_name(pod) or meta.annotations.get(WORKLOAD_ANNOTATION)
    if name:
        return name
    for owner in meta.owner_references:
        if owner.controller:
            return f"{(owner.kind or '').lower()}/{owner.name}"
    return f"pod/{meta.name}"


def gang_name(pod: Pod) -> str | None:
    """Return the name of the group that the pod is scheduled with, or None if it is scheduled alone.

    The first of these applies: the gang annotation, the PodGroup, the group within a Workload
    (``workload/group/replica``), the coscheduling label.
    """
    if name := pod.metadata.annotations.get(GANG):
        return name
    group, reference = pod.spec.scheduling_group, pod.spec.workload_ref
    if group is not None and group.pod_group_name:
        return group.pod_group_name
    if reference is not None:
        return "/".join(filter(None, (reference.name, reference.pod_group, reference.pod_group_replica_key)))
    return pod.metadata.labels.get(POD_GROUP_LABEL) or None


def completion_index(annotations: Mapping[str, str]) -> int | None:
    """Return the completion index in the annotations of a Job's pod; None if it has none."""
    text = annotations.get(COMPLETION_INDEX, "")
    return int(text) if text.isdecimal() else None
