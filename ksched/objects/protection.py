"""What keeps a pod from being evicted or a node from being removed.

:func:`protections` lists the reasons of a pod, and each actor that evicts pods names those that it honours.
Disruption budgets are not among them, since they depend on what else is being evicted.

Sources: cluster-autoscaler/simulator/drainability/rules, kubectl's pkg/drain/filters.go, Karpenter's pkg/utils/pod,
the descheduler's defaultevictor.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from enum import StrEnum

from ksched.objects.apis.scheduling import SYSTEM_CLASSES
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.daemons import belongs_to_node
from ksched.objects.wellknown import MIRROR_POD, NODE_POOL_LABEL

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
AUTOSCALER_MARKS = {**REMOVAL_TAINTS, CANDIDATE: "cluster-autoscaler", NODE_POOL_LABEL: "karpenter"}
"""The autoscaler, by a taint or label of the nodes that it manages."""
WAS_BARE = "ksched.dev/had-no-controller"
"""Annotation of a pod that had no controller in its cluster, even if a replay runs it through a Job."""
RESUBMITTED = "ksched.dev/resubmitted"
"""Annotation of a pod that is bare only in a replay, which replaces it as a controller would."""
_SOURCE = "kubernetes.io/config.source"
"""Where a kubelet got the pod from. Any source but the api-server makes it a static pod."""
_REPLICATING = ("ReplicationController", "Job", "ReplicaSet", "StatefulSet")
_CRITICAL = min(SYSTEM_CLASSES.values())


class Protection(StrEnum):
    """A reason not to evict a pod. Some overlap, because upstream's programs define them differently."""

    OF_NODE = "belongs to its node"
    STATIC = "is a static pod"
    DAEMON_SET = "is owned by a DaemonSet"
    ANNOTATED = "has an annotation by which some autoscaler leaves it alone"
    NOT_SAFE = "is annotated as not safe to evict"
    UNTIL_COMPLETION = "is annotated as safe to evict on completion"
    NOT_TO_DISRUPT = "has Karpenter's annotation, whose value says for how long"
    NO_OWNER = "has no owner, or had none in its cluster"
    NO_CONTROLLER = "has no controller"
    HAD_NO_CONTROLLER = "had no controller in its cluster"
    CUSTOM_CONTROLLER = "has a controller that may not replace it"
    LOCAL_DATA = "would lose data on its node's disk"
    LOCAL_VOLUME = "has a hostPath or emptyDir volume, even one in memory"
    CRITICAL = "has a system priority"
    RESOURCE_CLAIMS = "has resource claims"


_APPLIES: dict[Protection, Callable[[Pod], object]] = {
    Protection.OF_NODE: belongs_to_node,
    Protection.STATIC: lambda pod: (
        MIRROR_POD in pod.metadata.annotations or pod.metadata.annotations.get(_SOURCE, "api") != "api"
    ),
    Protection.DAEMON_SET: lambda pod: any(owner.kind == "DaemonSet" for owner in pod.metadata.owner_references),
    Protection.ANNOTATED: lambda pod: protecting_annotation(pod) is not None,
    Protection.NOT_SAFE: lambda pod: pod.metadata.annotations.get(SAFE_TO_EVICT) == "false",
    Protection.UNTIL_COMPLETION: lambda pod: pod.metadata.annotations.get(SAFE_TO_EVICT) == "on-completion",
    Protection.NOT_TO_DISRUPT: lambda pod: DO_NOT_DISRUPT in pod.metadata.annotations,
    Protection.NO_OWNER: lambda pod: not pod.metadata.owner_references or WAS_BARE in pod.metadata.annotations,
    Protection.NO_CONTROLLER: lambda pod: not (pod.metadata.controller or RESUBMITTED in pod.metadata.annotations),
    Protection.HAD_NO_CONTROLLER: lambda pod: WAS_BARE in pod.metadata.annotations,
    Protection.CUSTOM_CONTROLLER: lambda pod: pod.metadata.controller and not is_replicated(pod),
    Protection.LOCAL_DATA: lambda pod: pod.spec.volumes and blocking_volumes(pod),
    Protection.LOCAL_VOLUME: lambda pod: any(
        volume.host_path is not None or volume.empty_dir is not None for volume in pod.spec.volumes
    ),
    Protection.CRITICAL: lambda pod: (pod.spec.priority or 0) >= _CRITICAL,
    Protection.RESOURCE_CLAIMS: lambda pod: pod.spec.resource_claims,
}
_WAIVABLE = {
    Protection.NO_CONTROLLER,
    Protection.HAD_NO_CONTROLLER,
    Protection.CUSTOM_CONTROLLER,
    Protection.LOCAL_DATA,
}
"""The reasons that ``safe-to-evict: "true"`` lifts."""


def protections(pod: Pod, honoured: Iterable[Protection] = Protection) -> list[Protection]:
    """List the reasons not to evict a pod, of those that an actor honours and in their order."""
    if pod.metadata.annotations.get(SAFE_TO_EVICT) == "true":
        honoured = [reason for reason in honoured if reason not in _WAIVABLE]
    return [reason for reason in honoured if _APPLIES[reason](pod)]


def is_replicated(pod: Pod) -> bool:
    """Return whether a controller is known to replace the pod."""
    owner = pod.metadata.controller
    return owner is not None and owner.kind in _REPLICATING


def blocking_volumes(pod: Pod) -> list[str]:
    """List the hostPath and disk-backed emptyDir volumes whose loss the pod's annotation does not allow."""
    safe = pod.metadata.annotations.get(SAFE_VOLUMES, "").split(",")
    names = []
    for volume in pod.spec.volumes:
        is_on_disk = volume.empty_dir is not None and volume.empty_dir.get("medium") != "Memory"
        if is_on_disk or volume.host_path is not None:
            names.append(volume.name or "")
    return [name for name in names if name not in safe]


def outlasts_scale_down(pod: Pod, *, is_job: bool) -> bool:
    """Return whether a recorded scale-down waits for a pod.

    A service would never free its node, so only an annotation counts: the other rules depend on the autoscaler.
    """
    of_jobs = (Protection.HAD_NO_CONTROLLER, Protection.LOCAL_DATA) if is_job else ()
    return bool(protections(pod, (Protection.ANNOTATED, *of_jobs)))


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
