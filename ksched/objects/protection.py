"""What keeps a pod from being evicted or a node from being removed. The autoscalers' models and sizing share the rules.

Sources: cluster-autoscaler/simulator/drainability/rules, kubectl's pkg/drain/filters.go, Karpenter's pkg/utils/pod.
"""

from __future__ import annotations

from collections.abc import Iterator

from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod

SAFE_TO_EVICT = "cluster-autoscaler.kubernetes.io/safe-to-evict"
"""Pod annotation: "true" always allows eviction, "false" forbids it, "on-completion" waits for the pod."""
SAFE_VOLUMES = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
"""Annotation with the names of volumes, by commas, whose content may be lost."""
SCALE_DOWN_DISABLED = "cluster-autoscaler.kubernetes.io/scale-down-disabled"
DAEMON_SET_POD = "cluster-autoscaler.kubernetes.io/daemonset-pod"
"""Pod annotation: "true" if an operator runs the pod as a DaemonSet would."""
DO_NOT_DISRUPT = "karpenter.sh/do-not-disrupt"
"""Annotation of pods and nodes: "true" keeps the node. A pod may instead give a duration from its start."""
_KARPENTER_ANNOTATIONS = (DO_NOT_DISRUPT, "karpenter.sh/do-not-evict", "karpenter.sh/do-not-consolidate")
TO_BE_DELETED = "ToBeDeletedByClusterAutoscaler"
"""Key of the taint on a node that cluster-autoscaler is removing."""
CANDIDATE = "DeletionCandidateOfClusterAutoscaler"
"""Key of its PreferNoSchedule taint on an unneeded node."""
KARPENTER_TAINT = "karpenter.sh/disrupted"
REMOVAL_TAINTS = {
    TO_BE_DELETED: "cluster-autoscaler",
    KARPENTER_TAINT: "karpenter",
    "karpenter.sh/disruption": "karpenter",  # before 1.0
}
"""The autoscaler, by the taint with which it closes a node before it drains it."""
AUTOSCALER_MARKS = {**REMOVAL_TAINTS, CANDIDATE: "cluster-autoscaler", "karpenter.sh/nodepool": "karpenter"}
"""The autoscaler, by a taint or label of the nodes that it manages."""
_REPLICATING = ("ReplicationController", "Job", "ReplicaSet", "StatefulSet")


def is_replicated(pod: Pod, *, trusts_operators: bool = False) -> bool:
    """Return whether a controller is known to replace the pod."""
    owner = pod.metadata.controller
    return owner is not None and (trusts_operators or owner.kind in _REPLICATING)


def local_volumes(pod: Pod) -> Iterator[str]:
    """List the names of node-local volumes: hostPath and disk-backed emptyDir."""
    for volume in pod.spec.volumes:
        is_on_disk = volume.empty_dir is not None and volume.empty_dir.get("medium") != "Memory"
        if is_on_disk or volume.host_path is not None:
            yield volume.name or ""


def blocking_volumes(pod: Pod) -> list[str]:
    """List the node-local volumes whose loss the pod's annotation does not allow."""
    safe = pod.metadata.annotations.get(SAFE_VOLUMES, "").split(",")
    return [name for name in local_volumes(pod) if name not in safe]


def outlasts_scale_down(pod: Pod, *, is_job: bool, has_controller: bool) -> bool:
    """Return whether a recorded scale-down waits for a pod.

    A service would never free its node, so only an annotation counts: the other rules depend on the autoscaler.
    """
    if protecting_annotation(pod):
        return True
    if not is_job or pod.metadata.annotations.get(SAFE_TO_EVICT) == "true":
        return False
    return not has_controller or bool(blocking_volumes(pod))


def protecting_annotation(obj: Pod | Node) -> str | None:
    """Return the annotation, as ``name: value``, by which any autoscaler leaves a pod or a node alone."""
    for key, value in sorted(obj.metadata.annotations.items()):
        is_unsafe = key == SAFE_TO_EVICT and value in ("false", "on-completion")
        is_disabled = key == SCALE_DOWN_DISABLED and value == "true"
        # A duration may have ended, but a dump does not say when it was taken.
        is_held = key in _KARPENTER_ANNOTATIONS and value not in ("", "false")
        if is_unsafe or is_disabled or is_held:
            return f"{key.partition('/')[2]}: {value}"
    return None
