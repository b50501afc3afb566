"""GangScheduling: pods of a PodGroup with a gang policy start together or not at all.

Upstream: pkg/scheduler/framework/plugins/gangscheduling. Off by default there (feature gate GangScheduling, in v1.37
GenericWorkload); here a profile that enables the plugin has it. In v1.35 Permit alone holds the pods until there are
enough. Later a group is tried as a whole, and ``placement_feasible`` decides whether it may start.
"""

from __future__ import annotations

from collections.abc import Collection, Hashable, Sequence
from typing import Any

from ksched.framework import (
    Action,
    ClusterEvent,
    Cycle,
    EventToRegister,
    PreFilterResult,
    Status,
)
from ksched.framework.events import POD, POD_GROUP, UNSCHEDULED_POD, WORKLOAD
from ksched.framework.groups.quorum import group_policy, quorum
from ksched.framework.listers import Listers
from ksched.framework.pod_groups import PLACEMENT, GroupName, GroupPods, PlacementProgress, PodGroupInfo
from ksched.objects import Pod, PodGroup
from ksched.tables import PodView
from ksched.units import SECOND
from ksched_plugins.capacity import capacity_shortfall

_TIMEOUT_S = 5 * 60
"""A group that is not complete this long after its first pod found a node releases its reservations."""
_TOO_FEW = "waiting for minCount pods from a gang to appear in scheduling queue"


class GangScheduling:
    """Schedules a PodGroup or Workload all-or-nothing (gang scheduling), as in Kubernetes 1.35 and later.

    Source: gangscheduling of kube-scheduler (KEP-4671)
    Claimed: no part of a group starts, and nothing is reserved for groups that cannot start
    """

    name = "GangScheduling"
    keeps_gangs = True

    def __init__(self) -> None:
        self._objects = Listers()
        self._groups = self._objects.want_pod_groups()
        self._deadlines: dict[GroupName, int] = {}

    def observe(self, objects: Listers) -> None:
        """Store the listers of groups and their pods."""
        self._objects = objects
        self._groups = objects.want_pod_groups()

    def skips(self, point: str, pod: PodView) -> bool:
        """Skip pods without a group at every extension point."""
        return GroupName.of(pod) is None

    # -- which pods there are -------------------------------------------------------------------------------

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry when a member or the group is added, or its minimum is lowered."""
        return (
            EventToRegister(ClusterEvent(UNSCHEDULED_POD, Action.ADD), _is_of_same_group),
            EventToRegister(ClusterEvent(POD, Action.ADD), _is_of_same_group),
            EventToRegister(ClusterEvent(WORKLOAD, Action.ADD), _names),
            EventToRegister(ClusterEvent(POD_GROUP, Action.ADD), _names),
            EventToRegister(ClusterEvent(POD_GROUP, Action.UPDATE), _asks_for_fewer),
        )

    def pre_enqueue(self, pod: PodView) -> Status | None:
        """Gate the pod until its group and enough members exist."""
        name = GroupName.of(pod)
        if name is None:
            return None
        policy = group_policy(self._objects, name)
        if isinstance(policy, str):
            return Status.unschedulable(policy, resolvable=False)
        if policy.gang is not None and not self._are_enough(pod, self._groups.pods_of(name).pods):
            return Status.unschedulable(_TOO_FEW, resolvable=False)
        return None

    def _are_enough(self, pod: PodView, uids: Collection[str]) -> bool:
        return self._objects.gangs.count_staying(pod, uids) >= quorum(self._objects, pod)

    # -- pod by pod -----------------------------------------------------------------------------------------

    def pre_filter(self, cycle: Cycle, pod: PodView) -> PreFilterResult | None:
        """Restrict the nodes to the placement being tried."""
        names = cycle.state.get(PLACEMENT)
        return None if names is None else PreFilterResult(names)

    def retry_signature(self, cycle: Cycle, pod: PodView) -> Hashable | None:
        """Sign a group by its quorum and size while none of its pods has a node."""
        name = GroupName.of(pod)
        if name is None:
            return ()
        group = self._groups.pods_of(name)
        # Before v1.36 its pods are tried singly, and each has a failure.
        is_whole = cycle.failure is None and not group.nodes and self._objects.gangs.pending(pod.pod)
        return (quorum(self._objects, pod), len(group.pods)) if is_whole else None

    def sign_pod(self, pod: PodView) -> Hashable:
        """Sign by group, since its pods are tried on the same nodes."""
        return GroupName.of(pod) or ()

    def reserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        self._groups.reserved(pod, node_name)

    def unreserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        self._groups.reserved(pod, "")

    def permit(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        """Hold the pod until the quorum is reserved, then allow all members."""
        name = GroupName.of(pod)
        if name is None:
            return None
        policy = group_policy(self._objects, name)
        if isinstance(policy, str):
            return Status.error(policy)
        if policy.gang is None:
            return None
        group = self._groups.pods_of(name)
        if not self._are_enough(pod, group.nodes):
            cycle.activate(group.without_node())
            return Status.wait(self._time_left(name, cycle.now))
        self._deadlines.pop(name, None)
        _let_go(cycle, group)
        return None

    def _time_left(self, name: GroupName, now: int) -> float:
        """Return the seconds until the group's shared Permit timeout."""
        deadline = self._deadlines.get(name, 0)
        if deadline <= now:
            deadline = self._deadlines[name] = now + _TIMEOUT_S * SECOND
        return (deadline - now) / SECOND

    # -- the whole group ------------------------------------------------------------------------------------

    def placement_feasible(self, cycle: Cycle, group: PodGroupInfo, progress: PlacementProgress) -> Status | None:
        """Return whether ``minCount`` pods have found a node, or still can."""
        policy = group_policy(self._objects, group.name)
        if isinstance(policy, str):
            return Status.error(policy)
        least = quorum(self._objects, group.pods[0])
        text = f"{progress.scheduled} scheduled, {progress.remaining} remaining"
        if progress.scheduled + progress.remaining < least:
            return Status.unschedulable(f"minCount ({least}) cannot be satisfied: {text}")
        if progress.remaining == len(group.pods) and (short := _shortfall(cycle, group, least - progress.scheduled)):
            return Status.unschedulable(short)
        return Status.wait(0) if progress.scheduled < least else None


def _shortfall(cycle: Cycle, group: PodGroupInfo, least: int) -> str:
    """Return why the group cannot fit, to avoid trying each pod; "" if it may.

    Upstream tries each pod; this shortcut makes a long wait much cheaper. If preemption can help, each pod must request
    it individually.
    """
    first = group.pods[0]
    same_spec = least - sum(pod.info is not first.info for pod in group.pods)
    if group.needs_post_filter or cycle.cluster.any_priority_below(first.priority):
        return ""
    return capacity_shortfall(first, same_spec, cycle.cluster, cycle.state.get(PLACEMENT))


def _let_go(cycle: Cycle, group: GroupPods) -> None:
    for waiting in cycle.waiting_pods():
        if waiting.pod.uid in group.nodes:
            waiting.allow()


def _is_of_same_group(pod: PodView, old: object, new: Pod) -> bool:
    name = GroupName.of(pod)
    return name is not None and name == GroupName.of(new)


def _names(pod: PodView, old: object, new: Any) -> bool:
    """Return whether the pod names this Workload or PodGroup."""
    name = GroupName.of(pod)
    key: Hashable = (new.namespace, new.name)
    return name is not None and key == (name.namespace, name.workload or name.name)


def _asks_for_fewer(pod: PodView, old: PodGroup, new: PodGroup) -> bool:
    before, now = old.spec.scheduling_policy.gang, new.spec.scheduling_policy.gang
    if not _names(pod, old, new):
        return False
    return before is None or now is None or (now.min_count or 0) < (before.min_count or 0)
