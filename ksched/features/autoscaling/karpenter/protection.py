"""What keeps Karpenter from evicting a pod (pkg/utils/pod, pkg/utils/pdb)."""

from __future__ import annotations

from math import inf

from ksched.cluster.clock import Clock
from ksched.common.times import parse_go_duration
from ksched.features.autoscaling.snapshot import budgets_of, is_mirror
from ksched.framework.listers import Listers
from ksched.objects.core.node import Taint
from ksched.objects.core.pod import Pod
from ksched.objects.core.tolerations import NO_SCHEDULE, find_untolerated
from ksched.objects.machinery.meta import condition_of

DO_NOT_DISRUPT = "karpenter.sh/do-not-disrupt"
"""Annotation of pods and nodes: "true" keeps the node. A pod may instead give a duration from its start."""
DISRUPTED = Taint(key="karpenter.sh/disrupted", effect=NO_SCHEDULE)
"""The taint on a node that is being disrupted."""


def protected_until(pod: Pod, clock: Clock) -> float:
    """Return when a pod's ``do-not-disrupt`` ends (ns): 0 without one, infinite if it does not end."""
    value = pod.metadata.annotations.get(DO_NOT_DISRUPT)
    if value is None or pod.metadata.deletion_timestamp is not None:
        return 0
    try:
        duration = inf if value == "true" else parse_go_duration(value)
    except ValueError:
        return 0
    started = pod.status.start_time
    return duration and (inf if started is None else clock.parse(started) + duration)


def is_drained(pod: Pod) -> bool:
    """Test whether a drain removes the pod. One that tolerates the taint could come back for ever."""
    return not is_mirror(pod) and find_untolerated([DISRUPTED], pod.spec.tolerations, (NO_SCHEDULE,)) is not None


def is_held_by_budget(pod: Pod, objects: Listers, *, for_ever: bool = False) -> bool:
    """Test whether disruption budgets forbid an eviction now, or by their spec ``for_ever``."""
    budgets = list(budgets_of(objects, pod))
    if not budgets or pod.metadata.deletion_timestamp is not None or not is_drained(pod):
        return False
    if len(budgets) > 1:  # the eviction API refuses such a pod
        return True
    spec, ready = budgets[0].spec, condition_of(pod.status.conditions, "Ready")
    if spec.unhealthy_pod_eviction_policy == "AlwaysAllow" and ready is not None and ready.status == "False":
        return False
    if for_ever:
        return spec.max_unavailable in (0, "0%") or spec.min_available == "100%"
    return not budgets[0].status.disruptions_allowed
