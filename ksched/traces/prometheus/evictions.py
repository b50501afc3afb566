"""Find the pods that the cluster stopped and their controllers replaced.

kube-state-metrics exports the reason only from 2.20, and only if a scrape meets the terminating pod. But a scale-down
has no replacement, and that of a Deployment's rollout has another owner. So a pod was evicted if it was deleted while
its node was drained, and its owner created another at that time. On a node that failed, it was lost.
"""

from __future__ import annotations

import math
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Hashable, Sequence
from typing import NamedTuple

from ksched.objects.protection import REMOVAL_TAINTS
from ksched.objects.wellknown import UNREACHABLE_TAINT
from ksched.traces.kubernetes.cluster_record import NODE_BOUND
from ksched.traces.kubernetes.departures import DRAIN_S, EVICTED
from ksched.traces.kubernetes.states import RESOLUTION_S
from ksched.traces.prometheus.coverage import Coverage
from ksched.traces.prometheus.node_series import TAINTS, NodeSeries, Period, SeenNode
from ksched.traces.prometheus.pod_series import SeenPod
from ksched.traces.replaying.nodes import CORDON_TAINT, NOT_READY_TAINT


class Life(NamedTuple):
    """The times of a pod.

    Attributes:
        phase: Empty if it still exists, or vanished before its end.
        stopped_after: The earliest time at which it may have been told to stop; None if it was not.
    """

    created: float
    bound: float | None
    end: float | None
    phase: str
    stopped_after: float | None = None


class Disruption(NamedTuple):
    """The reason of a pod's condition DisruptionTarget, and when its replacement was created."""

    reason: str
    replaced: float


class Evictions:
    """Matches the pods of a history, in the order of their creation, with their replacements."""

    def __init__(self, lives: Sequence[tuple[SeenPod, Life]], nodes: NodeSeries, coverage: Coverage) -> None:
        self._lives = [(pod, life) for pod, life in lives if pod.owner is None or pod.owner.kind not in NODE_BOUND]
        self._nodes = nodes
        self._coverage = coverage
        self._on_node: defaultdict[str, list[Life]] = defaultdict(list)
        for pod, life in self._lives:
            self._on_node[pod.node].append(life)

    def find(self) -> dict[str, Disruption]:
        """Return the disruptions by UID. Each new pod replaces at most one other."""
        creations: defaultdict[Hashable, list[float]] = defaultdict(list)
        for pod, life in self._lives:
            creations[_succession(pod)].append(life.created)
        disruptions = {}
        for pod, life in sorted(self._lives, key=lambda pair: pair[0].last_seen):
            if pod.owner is None or life.bound is None or life.stopped_after is None:
                continue
            reason = pod.disruption or self._reason(pod, life.bound, life.stopped_after)
            if not reason:
                continue
            times = creations[_succession(pod)]
            position = bisect_left(times, max(life.stopped_after - RESOLUTION_S, life.created + RESOLUTION_S))
            # Jobs and StatefulSets may wait until the pod is gone, and then back off.
            latest = self._coverage.scrape_after(pod.last_seen) + self._coverage.interval_s
            if position < len(times) and times[position] <= latest:
                disruptions[pod.uid] = Disruption(reason, times.pop(position))
        return disruptions

    def _reason(self, pod: SeenPod, bound: float, stopped_after: float) -> str | None:
        """Tell from the state of its node why a pod was stopped."""
        node = self._nodes.nodes.get(pod.node)
        if node is None or (life := node.life_at(pod.last_seen)) is None:
            return None
        # The first scrape that shows the deletion also shows the taint that came before it.
        noticed = min(pod.first_seen_deleted, self._coverage.scrape_after(pod.last_seen))
        deletion = Period(stopped_after, noticed + self._coverage.interval_s / 2)
        if _tainted(node, REMOVAL_TAINTS, deletion):
            return EVICTED
        if any(self._is_drain(pod, cordon) for cordon in _tainted(node, [CORDON_TAINT], deletion)):
            return EVICTED
        # A node also registers as not ready.
        if any(outage.first > bound for outage in _tainted(node, [NOT_READY_TAINT, UNREACHABLE_TAINT], deletion)):
            return "DeletionByTaintManager"
        if self._coverage.is_last(life.last):
            return None
        if pod.last_seen > life.last:
            return "DeletionByPodGC"
        # A whole drain fits between two scrapes, and a server may not keep the taints.
        unobserved_s = 0 if TAINTS in self._nodes.metrics else DRAIN_S
        return EVICTED if pod.last_seen >= life.last - unobserved_s else None

    def _is_drain(self, pod: SeenPod, cordon: Period) -> bool:
        """Return whether a pod left together with all others. A node may be cordoned for days without a drain."""
        lives = self._on_node[pod.node]
        ends = [life.end or math.inf for life in lives if life.bound is not None and life.bound <= cordon.first]
        emptied = max(ends, default=math.inf)
        if emptied > self._coverage.scrape_after(cordon.last):
            return False
        return pod.last_seen <= cordon.first + DRAIN_S or pod.last_seen >= emptied - DRAIN_S


def _succession(pod: SeenPod) -> Hashable:
    """Return what a pod shares with its replacement."""
    if pod.owner is not None and pod.owner.kind == "StatefulSet":
        return pod.owner, pod.name
    return pod.owner


def _tainted(node: SeenNode, keys: Collection[str], time: Period) -> list[Period]:
    return [period for period in node.periods_of(keys) if period.first <= time.last and period.last >= time.first]
