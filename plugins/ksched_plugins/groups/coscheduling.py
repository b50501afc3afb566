"""Coscheduling: the pods of a gang start together or not at all.

After the plugin of that name in kubernetes-sigs/scheduler-plugins (pkg/coscheduling). A gang is that project's
PodGroup, which pods name in a label, or is described by annotations of its pods.

Permit holds a pod that finds a node, and its siblings are tried next; all start once a quorum is held. If one finds no
node, all release theirs, so two gangs never deadlock. Events then retry only that pod, and the others follow once it
has a node.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from functools import lru_cache
from typing import ClassVar

from pydantic import Field

from ksched.framework import (
    Action,
    ClusterEvent,
    Cycle,
    EventToRegister,
    PostFilterResult,
    Status,
)
from ksched.framework.events import COSCHEDULING_GROUP_CHANGE, NODE, POD, UNSCHEDULED_POD_DELETE, OnlyPods
from ksched.framework.groups.quorum import coscheduling_group, quorum
from ksched.framework.listers import Listers
from ksched.framework.protocols import PreemptionHelper
from ksched.objects import PODS
from ksched.objects.apis.coscheduling import CoschedulingGroup
from ksched.objects.job_identity import POD_GROUP_LABEL
from ksched.objects.resources import amounts
from ksched.objects.wellknown import GANG_MIN, WORKLOAD_ANNOTATION
from ksched.tables import NodeView, PodView, SpecInfo
from ksched.units import SECOND
from ksched_plugins.capacity import capacity_shortfall
from ksched_plugins.plugin_args import PluginArgs

# Unresolvable: preemption would not let this pod start.
_NOT_FIRST = Status.unschedulable("another pod of the gang found no node and is tried first", resolvable=False)


class CoschedulingSort:
    """Coscheduling at queueSort: orders by priority, then by the age of a pod's PodGroup, or else of the pod.

    Upstream moves a group that failed to the back so that it does not block the queue. Here such a group is not retried
    until capacity is freed, and keeps its position.
    """

    name = "CoschedulingSort"

    def __init__(self) -> None:
        self._objects = Listers()

    def observe(self, objects: Listers) -> None:
        """Store the listers of PodGroups."""
        self._objects = objects

    def queue_sort_key(self, pod: PodView, queued_at: int) -> tuple[int, str, str, int]:
        """Return the sort key, smallest first. Timestamps have whole seconds, so the gang's name keeps it together."""
        created = (coscheduling_group(self._objects, pod) or pod.pod).metadata.creation_timestamp
        return (-pod.priority, created or "", pod.gang or "", queued_at)


class CoschedulingArgs(PluginArgs):
    """``permitWaitingTimeSeconds``: a gang that is not complete this long after its first pod found a node releases its
    reservations; a PodGroup's ``scheduleTimeoutSeconds`` overrides it. ``podGroupBackoffSeconds``: a gang that failed
    is not tried for this long. ``podGroupRejectPercentage``: a gang keeps its reservations until the timeout if at most
    this share of its quorum lacks a node (upstream's default is 10)."""

    permit_waiting_time_seconds: int = Field(default=60, gt=0)
    pod_group_backoff_seconds: int = Field(default=0, ge=0)
    pod_group_reject_percentage: int = Field(default=0, ge=0, le=100)


class _Gang:
    """The pods of a gang that exist."""

    __slots__ = ("backoff_until", "first", "held", "missing", "pods", "started")

    def __init__(self) -> None:
        self.pods: dict[str, SpecInfo] = {}
        """Pods that have not passed Permit, by uid."""
        self.held: set[str] = set()
        """Pods that hold a node."""
        self.started: set[str] = set()
        """The pods that have passed Permit or are bound."""
        self.first: str | None = None
        """The pod that found no node last time, and so is tried before the others."""
        self.backoff_until = 0
        self.missing: tuple[Hashable, int] = (None, 0)
        """The latest result of ``_missing``, after what it depends on."""


class Coscheduling:
    """The pods of a gang start together or not at all.

    Source: coscheduling of kubernetes-sigs/scheduler-plugins
    Claimed: no two gangs hold nodes while they wait for each other
    """

    name = "Coscheduling"
    Args = CoschedulingArgs
    skips_hopeless_groups = True
    keeps_gangs = True
    only_gangs = True
    passes_whole_gangs = True
    """A complete gang whose pods all find nodes is bound in order. It learns of such pods from ``objects.gangs``."""
    delegates: ClassVar = {"queueSort": "ksched_plugins.groups.coscheduling:CoschedulingSort"}

    def __init__(self, args: CoschedulingArgs) -> None:
        self._args = args
        self._objects = Listers()
        self._gangs: dict[tuple[str, str], _Gang] = {}
        self._first: set[str] = set()
        """The ``first`` of every gang."""

    def observe(self, objects: Listers) -> None:
        """Store the listers that determine a gang's quorum."""
        self._objects = objects

    def _gang(self, pod: PodView) -> _Gang | None:
        return (
            self._gangs.get(pod.start_unit)
            if self._gangs and (GANG_MIN in pod.plain_annotations or _needs_group(pod))
            else None
        )

    def _join(self, pod: PodView) -> _Gang | None:
        """Add a pending pod to its gang and return that; None for a pod that starts alone."""
        if (gang := self._gangs.get(pod.start_unit)) is not None and pod.uid in gang.pods:
            return gang
        if pod.gang is None or (pod.gang_min == 1 and not _needs_group(pod)):
            return None
        gang = self._gang(pod) or self._gangs.setdefault(pod.start_unit, _Gang())
        if pod.uid not in gang.pods:
            gang.pods[pod.uid] = pod.info
            self._try_first(gang, None)  # it may replace that one
        return gang

    def _missing(self, gang: _Gang, pod: PodView) -> int:
        """Return how many more pods must start together; not positive while the gang has its quorum."""
        gangs = self._objects.gangs
        if gang.missing[0] == (basis := (gangs.version, len(gang.started), pod.workload)):
            return gang.missing[1]
        for uid in gangs.bound(pod) - gang.started:  # by an earlier scheduler, or created with a node
            gang.started.add(uid)
            gang.pods.pop(uid, None)
            gang.held.discard(uid)
        gang.missing = basis, quorum(self._objects, pod) - gangs.count_staying(pod, gang.started)
        return gang.missing[1]

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry a gang's leading pod when node capacity is freed, and all its pods when their PodGroup changes."""
        freed = ClusterEvent(POD, Action.DELETE | Action.UPDATE_POD_SCALE_DOWN)
        node = ClusterEvent(NODE, Action.ADD | Action.UPDATE_NODE)
        leading = [EventToRegister(event, OnlyPods(self._first)) for event in (freed, node, UNSCHEDULED_POD_DELETE)]
        return [*leading, EventToRegister(COSCHEDULING_GROUP_CHANGE, _is_member)]

    def retry_signature(self, cycle: Cycle, pod: PodView) -> Hashable | None:
        """Sign pods that start alone, and the leading pod of a gang that holds no node."""
        gang = self._gang(pod)
        if gang is None:
            return ()
        if gang.first != pod.uid or gang.held or gang.backoff_until or POD_GROUP_LABEL in pod.plain_labels:
            return None
        return self._missing(gang, pod), len(gang.pods), list(gang.pods.values()).count(pod.info)

    def pre_enqueue(self, pod: PodView) -> Status | None:
        """Register a new pod, and gate a requeued one while another member must be tried first."""
        gang = self._join(pod)
        if gang is None or gang.first in (None, pod.uid):
            return None
        return _NOT_FIRST if self._missing(gang, pod) > 1 else None

    def pre_filter(self, cycle: Cycle, pod: PodView) -> Status | None:
        """Reject the pod if members are missing, another must be tried first, or the gang cannot fit.

        If preemption can help, each pod must request it individually.
        """
        # A pod that was never enqueued joins no gang: an autoscaler only asks where it would fit.
        gang = self._gang(pod) if cycle.others is None else self._join(pod)
        if gang is None or pod.uid not in gang.pods:
            return None
        least = self._missing(gang, pod)
        if gang.held and gang.first is None and not gang.backoff_until and len(gang.pods) >= least:
            return None  # the checks below were made for the first pod
        group = coscheduling_group(self._objects, pod)
        if group is None and _needs_group(pod):
            text = f"PodGroup {pod.plain_labels[POD_GROUP_LABEL]!r} of {CoschedulingGroup.API_VERSION} was not found"
            return Status.unschedulable(text, resolvable=False)
        if least > 1 and len(gang.pods) < least:
            text = f"{len(gang.pods)} of the {least} pods that start together exist"
            return Status.unschedulable(text, resolvable=False)
        if least > 1 and gang.first not in (None, pod.uid):
            return _NOT_FIRST
        # Reading the clock rules out bulk retries, so only a gang with a back-off does it.
        if least > 1 and gang.backoff_until and cycle.now < gang.backoff_until:
            cycle.retry_after((gang.backoff_until - cycle.now) / SECOND)
            return Status.unschedulable("the gang failed recently (podGroupBackoffSeconds)", resolvable=False)
        if group is not None and not (gang.held or gang.started) and (short := _resource_gap(group, cycle.cluster)):
            self._try_first(gang, pod.uid)
            return Status.unschedulable(short, resolvable=False)
        if least > 1 and not gang.held and not cycle.cluster.any_priority_below(pod.priority):
            same_spec = least - sum(info is not pod.info for info in gang.pods.values())
            if reason := capacity_shortfall(pod, same_spec, cycle.cluster):
                self._try_first(gang, pod.uid)
                return Status.unschedulable(reason)
        return None

    def statuses_without_room(self, pod: PodView, nodes: NodeView) -> tuple[Status, Status] | None:
        """Return what PreFilter gives the first pod and the others of a complete gang of such pods that has no room.

        None means that it may have room, or that its failure would change more than which pod is tried first.
        """
        if self._args.pod_group_backoff_seconds or nodes.any_priority_below(pod.priority):
            return None
        reason = capacity_shortfall(pod, pod.gang_min, nodes)
        return (Status.unschedulable(reason), _NOT_FIRST) if reason else None

    def post_filter(self, cycle: Cycle, pod: PodView, helper: PreemptionHelper) -> PostFilterResult | Status:
        """Release the reservations of the pod's siblings."""
        gang = self._gang(pod)
        if gang is not None and cycle.awaits_admission and not gang.held:
            self._try_first(gang, None)  # all its pods are tried on admission
        elif gang is not None:
            if gang.first is None and self._has_failed(gang, pod):
                self._release(cycle, gang, pod)
            backoff_s = self._args.pod_group_backoff_seconds
            if backoff_s and gang.first == pod.uid and gang.backoff_until <= cycle.now:
                gang.backoff_until = cycle.now + backoff_s * SECOND
        return Status.unschedulable()

    def _has_failed(self, gang: _Gang, pod: PodView) -> bool:
        """Return whether a complete gang gives up because ``pod`` found no node."""
        missing = self._missing(gang, pod)
        tolerated = self._args.pod_group_reject_percentage * quorum(self._objects, pod) / 100
        is_close = bool(gang.held) and 0 < missing - len(gang.held) <= tolerated
        return len(gang.pods) >= missing > 1 and not is_close

    def reserve(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        gang = self._gang(pod)
        if gang is not None:
            gang.held.add(pod.uid)
            self._try_first(gang, None)
        return None

    def unreserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Release the reservations of the pod's siblings."""
        gang = self._gang(pod)
        if gang is None:
            return
        if pod.uid in gang.started:  # its binding failed
            gang.started.remove(pod.uid)
            gang.pods[pod.uid] = pod.info
        elif pod.uid in gang.held:
            self._release(cycle, gang, pod)

    def permit(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        """Hold the pod until the quorum is reserved, then allow all members."""
        gang = self._gang(pod)
        if gang is None:
            return None
        missing = self._missing(gang, pod)
        is_complete = self._objects.gangs.count_staying(pod, gang.held) >= missing
        if missing > 0 and (is_complete or len(gang.held) == 1):
            cycle.activate([uid for uid in gang.pods if uid not in gang.held])
        if not is_complete:
            group = coscheduling_group(self._objects, pod)
            timeout_s = max(group.spec.schedule_timeout_seconds or 0, 0) if group is not None else 0
            return _wait(self.name, timeout_s or self._args.permit_waiting_time_seconds)
        held, gang.held = gang.held, set()
        gang.started |= held
        for uid in held:
            gang.pods.pop(uid, None)
        for waiting in cycle.waiting_pods():
            if waiting.pod.uid in held:
                waiting.allow()
        return None

    def pod_gone(self, pod: PodView, now: int) -> None:
        """Forget the pod, and its gang with the last one."""
        gang = self._gang(pod)
        if gang is None:
            return
        gang.pods.pop(pod.uid, None)
        gang.held.discard(pod.uid)
        gang.started.discard(pod.uid)
        if gang.first == pod.uid:
            self._try_first(gang, next(iter(gang.pods), None))
        if not gang.pods and not gang.started:
            del self._gangs[pod.start_unit]

    def _try_first(self, gang: _Gang, uid: str | None) -> None:
        if gang.first is not None:
            self._first.discard(gang.first)
        if uid is not None:
            self._first.add(uid)
        gang.first = uid

    def _release(self, cycle: Cycle, gang: _Gang, pod: PodView) -> None:
        """Release the gang's reservations because ``pod`` cannot start."""
        held, gang.held = gang.held, set()
        self._try_first(gang, pod.uid)
        for waiting in cycle.waiting_pods():
            if waiting.pod.uid in held:
                waiting.reject(f"pod {pod.name} of its gang found no node")


@lru_cache
def _wait(plugin: str, timeout_s: int) -> Status:
    return Status.wait(timeout_s).by(plugin)


def _needs_group(pod: PodView) -> bool:
    """Return whether the pod's quorum can only come from a PodGroup. Traces have none."""
    annotations = pod.plain_annotations
    return bool(pod.plain_labels.get(POD_GROUP_LABEL)) and not (
        GANG_MIN in annotations or WORKLOAD_ANNOTATION in annotations
    )


def _is_member(pod: PodView, old: object, new: CoschedulingGroup) -> bool:
    return (pod.namespace, pod.plain_labels.get(POD_GROUP_LABEL)) == (new.namespace, new.name)


def _resource_gap(group: CoschedulingGroup, nodes: NodeView) -> str:
    """Return which of the group's ``minResources`` exceed the free resources of all nodes together; "" if none."""
    if not group.spec.min_resources:
        return ""
    wanted = amounts(group.spec.min_resources) | {PODS: group.spec.min_member or 1}
    short = [resource for resource, amount in wanted.items() if nodes.room_for((resource,)).sum() < amount]
    return f"too little free {', '.join(short)} for minResources of PodGroup {group.name}" if short else ""
