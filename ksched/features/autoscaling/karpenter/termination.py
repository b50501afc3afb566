"""Drain and return the nodes that Karpenter has disrupted, unless their pods are protected from eviction.

Upstream: pkg/controllers/node/termination, pkg/utils/pod and pkg/utils/pdb.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from math import inf

from ksched.cluster.clock import Clock
from ksched.cluster.scaling_port import ScalingPort
from ksched.common.times import parse_go_duration
from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.drain import Drain, grace_of, release, taint
from ksched.features.autoscaling.snapshot import ClusterSnapshot, is_mirror
from ksched.framework.listers import Listers
from ksched.framework.preempt.budgets import budgets_of
from ksched.objects.core.node import Taint
from ksched.objects.core.pod import Pod
from ksched.objects.core.tolerations import NO_SCHEDULE, find_untolerated
from ksched.objects.machinery.meta import condition_of
from ksched.objects.protection import DO_NOT_DISRUPT, KARPENTER_TAINT, Protection, protections
from ksched.sim.kernel import MINUTE, SECOND
from ksched.tables import PodView

DISRUPTED = Taint(key=KARPENTER_TAINT, effect=NO_SCHEDULE)
"""The taint on a node that is being disrupted."""
_HONOURED = (Protection.NOT_TO_DISRUPT,)


def protected_until(pod: Pod, clock: Clock) -> float:
    """Return when a pod's ``do-not-disrupt`` ends (ns): 0 without one, infinite if it does not end."""
    if not protections(pod, _HONOURED) or pod.metadata.deletion_timestamp is not None:
        return 0
    value = pod.metadata.annotations[DO_NOT_DISRUPT]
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


def may_be_evicted(pod: Pod, clock: Clock, objects: Listers) -> bool:
    """Test whether a pod of a leaving node will need another one, rather than stay for as long as it can."""
    is_protected = protected_until(pod, clock) > clock.kernel.now
    return not is_protected and not is_held_by_budget(pod, objects, for_ever=True)


MIN_DRAIN = 5 * SECOND
"""Minimum duration of a drain, in which pods that were bound just before the taint become visible."""
_CRITICAL = ("system-cluster-critical", "system-node-critical")
_LONGEST_BACKOFF = 7 * MINUTE
"""A Job replaces a failed pod within six minutes."""


@dataclass(slots=True)
class _Draining:
    earliest: int
    deadline: float
    """When the machine is returned whatever runs on it."""
    is_evicting: bool = False


class Termination:
    """The nodes that are ``going``: marked for disruption, or being drained."""

    def __init__(self, clock: Clock, port: ScalingPort, snapshot: ClusterSnapshot, cloud: Cloud) -> None:
        self.going: set[str] = set()
        self._clock = clock
        self._kernel = clock.kernel
        self._port = port
        self._snapshot = snapshot
        self._cloud = cloud
        self._draining: dict[str, _Draining] = {}
        self._evicted: dict[str, tuple[PodView, int]] = {}
        """By uid: pods of Jobs that have no replacement yet, and until when one is expected after they are gone."""
        snapshot.on_new_pod.append(self._replaced)

    def mark(self, name: str) -> None:
        """Keep new pods off a node."""
        self.going.add(name)
        taint(self._port, name, DISRUPTED.key or "", on=True)

    def begin(self, name: str, grace: int | None) -> None:
        """Drain a marked node, for at most ``grace`` if that is given."""
        now = self._kernel.now
        self._draining[name] = _Draining(now + MIN_DRAIN, inf if grace is None else now + grace)
        self._drain(name)

    def look(self) -> int | None:
        """Continue the drains that wait for protected pods or a deadline; return when to look again."""
        now, times = self._kernel.now, []
        for name, node in list(self._draining.items()):
            pods = [pod.pod for pod in self._pods(name) if not pod.terminating]
            for pod in pods:
                if now >= node.deadline - grace_of(pod):
                    seconds = max(int(node.deadline - now) // SECOND, 1)
                    self._port.delete(pod, seconds)
                times += [node.deadline - grace_of(pod), protected_until(pod, self._clock)]
            times.append(node.deadline)
            self._drain(name)
        self._evicted = {uid: (pod, self._expected(uid, until)) for uid, (pod, until) in self._evicted.items()}
        self._evicted = {uid: entry for uid, entry in self._evicted.items() if entry[1] > now}
        times += [until for _, until in self._evicted.values()]
        return min((int(time) for time in times if now < time < inf), default=None)

    def unreplaced(self) -> list[PodView]:
        """List the evicted pods that are gone, and whose Jobs are waiting out their back-off."""
        return [pod for uid, (pod, _) in self._evicted.items() if self._snapshot.table.node_of(uid) is None]

    def _expected(self, uid: str, until: int) -> int:
        return until if self._snapshot.table.node_of(uid) is None else self._kernel.now + _LONGEST_BACKOFF

    def _replaced(self, new: Pod) -> None:
        owner = new.metadata.controller
        if owner is not None and self._evicted:
            self._evicted.pop(
                next((uid for uid, (pod, _) in self._evicted.items() if pod.owner == owner.uid), ""), None
            )

    def _pods(self, name: str) -> list[PodView]:
        is_there = name in self._snapshot.table.index
        pods = self._snapshot.workload_on(name) if is_there else []
        # By name, so that the order of evictions does not depend on that of the snapshot.
        return sorted((pod for pod in pods if is_drained(pod.pod)), key=lambda pod: pod.key)

    def _drain(self, name: str) -> None:
        """Evict pods, critical ones last, until none is left, including any that are bound meanwhile."""
        node, now = self._draining.get(name), self._kernel.now
        if node is None or (node.is_evicting and now < node.deadline):
            return
        pods = self._pods(name) if now < node.deadline else []
        first = [pod for pod in pods if pod.spec.priority_class_name not in _CRITICAL] or pods
        if evictable := [pod for pod in first if protected_until(pod.pod, self._clock) <= now]:
            for pod in evictable:
                if not pod.terminating and (owner := pod.pod.metadata.controller) and owner.kind == "Job":
                    self._evicted[pod.uid] = (pod, now + _LONGEST_BACKOFF)
            node.is_evicting = True
            Drain(self._kernel, self._port, self._snapshot, evictable, partial(self._evictions_ended, name))
        elif not pods and now < node.earliest:
            node.is_evicting = True
            self._kernel.call_at(node.earliest, self._evictions_ended, name, True)
        elif not pods:
            del self._draining[name]
            self.going.discard(name)
            if self._cloud.group_of(name) is not None:
                release(self._port, self._snapshot, self._cloud, name)

    def _evictions_ended(self, name: str, gone: bool) -> None:
        if name in self._draining:
            self._draining[name].is_evicting = False
            self._drain(name)
