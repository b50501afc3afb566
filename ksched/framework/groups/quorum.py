"""Gang quorum: the number of pods that must be placed at once, used in gang admission, placement and preemption."""

from __future__ import annotations

from ksched.framework.listers import Listers
from ksched.framework.pod_groups import GroupName
from ksched.objects import PodGroup, PodGroupSchedulingPolicy, Workload
from ksched.objects.apis.coscheduling import CoschedulingGroup
from ksched.objects.job_identity import POD_GROUP_LABEL
from ksched.tables import PodView

_NO_GROUP = "waiting for pods's {} {!r} to appear in scheduling queue"


def quorum(objects: Listers, pod: PodView) -> int:
    """Return the minimum size of the pod's gang less the members that have succeeded; at least 1."""
    if pod.gang is None:
        return max(pod.gang_min, 1)
    name = GroupName.of(pod)
    if name is not None and not isinstance(policy := group_policy(objects, name), str):
        least = 1 if policy.gang is None else policy.gang.min_count or 1
    elif (group := coscheduling_group(objects, pod)) is not None:
        least = group.spec.min_member or 1
    else:
        least = pod.gang_min
    return max(least - objects.gangs.succeeded(pod), 1)


def coscheduling_group(objects: Listers, pod: PodView) -> CoschedulingGroup | None:
    """Return the PodGroup of scheduler-plugins that the pod's label names, if it exists."""
    name = pod.plain_labels.get(POD_GROUP_LABEL)
    return objects.get(CoschedulingGroup, pod.namespace, name) if name else None


def group_policy(objects: Listers, name: GroupName) -> PodGroupSchedulingPolicy | str:
    """Return the scheduling policy of a group, or a message that names the missing object."""
    if not name.workload:
        group = objects.get(PodGroup, name.namespace, name.name)
        return _NO_GROUP.format("pod group", name.name) if group is None else group.spec.scheduling_policy
    workload = objects.get(Workload, name.namespace, name.workload)
    if workload is None:
        return _NO_GROUP.format("workload", name.workload)
    policy = workload.policy(name.name)
    return f'pod group "{name.name}" doesn\'t exist for a workload "{name.workload}"' if policy is None else policy
