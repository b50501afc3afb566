"""OnePodPerNode: the pods of a job run on different nodes, or up to ``ksched.dev/max-per-node`` on each.

It acts like a required pod anti-affinity on the label ``ksched.dev/one-per-node``. Unlike an anti-affinity, it lets
jobs share their pod spec, costs other pods nothing, and is known to job policies when they plan.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from typing import Any

import numpy as np

from ksched.framework import Action, ClusterEvent, Cycle, EventToRegister, Status
from ksched.framework.events import NODE, POD
from ksched.framework.jobs.capacity import node_limit
from ksched.objects.machinery.selectors import LabelSelectorMatcher
from ksched.objects.wellknown import GANG, ONE_PER_NODE_LABEL
from ksched.tables import NodeView, PodView, SpecInfo
from ksched.tables.arrays import BoolArray
from ksched.tables.pod_counts import PodSelector
from ksched_plugins.kubernetes.node_selection import selected_by

TAKEN = "node(s) already had a pod of this job"
NEEDED = "node(s) were needed for a larger pod of this job"
_SKIP = Status.skip()


class OnePodPerNode:
    """Keeps pods with the same value of the label ksched.dev/one-per-node on different nodes.

    With the label ksched.dev/max-per-node, that many of them may share a node.

    Source: the option --nodes of Slurm's sbatch
    Claimed: a job holds as many nodes as it asked for; every policy gets it if a job limits its pods per node
    """

    name = "OnePodPerNode"

    def __init__(self) -> None:
        self._reserved: dict[str, set[str]] = {}
        """By label value, the uids of the pods for which a node was reserved."""
        self._waiting: dict[str, dict[SpecInfo, set[str]]] = {}
        """By label value and spec, the uids of the other pods."""

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry when a pod is deleted or a node is added."""
        return EventToRegister(ClusterEvent(POD, Action.DELETE)), EventToRegister(ClusterEvent(NODE, Action.ADD))

    def pre_enqueue(self, pod: PodView) -> Status | None:
        """Register a waiting pod."""
        if (job := pod.plain_labels.get(ONE_PER_NODE_LABEL)) is not None:
            self._waiting.setdefault(job, {}).setdefault(pod.info, set()).add(pod.uid)
        return None

    def _larger_siblings(self, pod: PodView) -> list[tuple[SpecInfo, int]]:
        """List the specs of waiting siblings that request more than the pod, with the number of their pods."""
        if pod.gang is None or node_limit(pod) > 1:  # a larger pod can wait, or may share this one's node
            return []
        waiting = self._waiting.get(pod.plain_labels.get(ONE_PER_NODE_LABEL, ""), {})
        larger = (info for info in waiting if _covers(info, pod.info) and not _covers(pod.info, info))
        return [(info, len(waiting[info])) for info in larger]

    def _may_conflict(self, cycle: Cycle, pod: PodView) -> bool:
        """Rule out cheaply that a sibling is on a node, as none is while a gang waits."""
        job = pod.plain_labels.get(ONE_PER_NODE_LABEL)
        if job is None:
            return False
        # An autoscaler's simulation neither enqueues nor reserves its pods.
        is_tracked = pod.plain_annotations.get(GANG) == job and pod.uid in self._waiting.get(job, {}).get(pod.info, ())
        is_placed = not is_tracked or job in self._reserved or cycle.objects.gangs.bound(pod)
        return bool(is_placed or self._larger_siblings(pod))

    def pre_filter(self, cycle: Cycle, pod: PodView) -> Status | None:
        return None if self._may_conflict(cycle, pod) else _SKIP

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> dict[str, BoolArray]:
        """Reject the nodes that are full of siblings, and those that its larger siblings cannot do without."""
        matcher = LabelSelectorMatcher({ONE_PER_NODE_LABEL: pod.plain_labels.get(ONE_PER_NODE_LABEL, "")})
        siblings = PodSelector((matcher,), frozenset((pod.namespace,)), terminating=True)
        cluster, larger = cycle.cluster, self._larger_siblings(pod)
        needed = np.zeros(len(cluster), dtype=np.bool_)
        for info, _ in larger:
            fits = (cluster.pods_matching(siblings) == 0) & selected_by(info.spec, cluster)
            for resource, amount in info.requests.items():
                fits &= cluster.room_for((resource,))[0] >= amount
            if fits.sum() <= sum(count for other, count in larger if _covers(other, info)):
                needed |= fits
        return {TAKEN: nodes.pods_matching(siblings) >= node_limit(pod), NEEDED: nodes.of_rows(needed)}

    def retry_signature(self, cycle: Cycle, pod: PodView) -> Hashable | None:
        if not self._may_conflict(cycle, pod):
            return node_limit(pod)
        if pod.gang is not None:  # it also depends on the siblings that wait
            return None
        return pod.namespace, pod.plain_labels[ONE_PER_NODE_LABEL], node_limit(pod)

    def sign_pod(self, pod: PodView) -> Hashable | None:
        return ()

    def reserve(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        if (job := pod.plain_labels.get(ONE_PER_NODE_LABEL)) is not None:
            self.pod_gone(pod, 0)
            self._reserved.setdefault(job, set()).add(pod.uid)
        return None

    def unreserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        self.pod_gone(pod, 0)
        self.pre_enqueue(pod)

    def pod_gone(self, pod: PodView, now: int) -> None:
        """Forget a pod."""
        job = pod.plain_labels.get(ONE_PER_NODE_LABEL)
        if job is None:
            return
        _discard(self._reserved, job, pod.uid)
        waiting = self._waiting.get(job, {})
        for info in list(waiting):
            _discard(waiting, info, pod.uid)
        if not waiting:
            self._waiting.pop(job, None)


def _discard(sets: dict[Any, set[str]], key: Hashable, uid: str) -> None:
    sets.get(key, set()).discard(uid)
    if not sets.get(key, True):
        del sets[key]


def _covers(one: SpecInfo, other: SpecInfo) -> bool:
    """Return whether ``one`` requests at least as much of everything as ``other``."""
    return one is other or all(one.requests.get(name, 0) >= amount for name, amount in other.requests.items())
