"""Estimate the nodes that pending pods need from each group (cluster-autoscaler/estimator)."""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Iterable, Iterator, Sequence

from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.offerings import Offerings
from ksched.features.autoscaling.snapshot import ClusterSnapshot, Trials, kind_of
from ksched.framework.extensions.scaling import Purchase
from ksched.objects import CPU, MEMORY, allocatable_amounts
from ksched.objects.core.node import Node
from ksched.tables import PodView

Alike = Sequence[PodView]
"""Pods that are equivalent to all filters: if one fits nowhere, none does."""


def alike(pods: Iterable[PodView]) -> list[Alike]:
    """Group pods that are equivalent to the filters, in order of first appearance."""
    kinds: dict[Hashable, list[PodView]] = {}
    for pod in pods:
        kinds.setdefault(kind_of(pod), []).append(pod)
    return list(kinds.values())


def unschedulable_pods(snapshot: ClusterSnapshot, pods: Sequence[PodView]) -> list[PodView]:
    """Place pods in the snapshot by descending priority and return those that fit on no existing node."""
    left: list[PodView] = []
    for kind in alike(sorted(pods, key=lambda pod: -pod.priority)):
        placed = 0
        while placed < len(kind) and snapshot.place(kind[placed]) is not None:
            placed += 1
        left += kind[placed:]
    return left


class Estimator:
    """An estimator of each group's scale-up for the pending pods."""

    def __init__(self, snapshot: ClusterSnapshot, cloud: Cloud, offerings: Offerings) -> None:
        self._snapshot = snapshot
        self._cloud = cloud
        self._apart = snapshot.apart()
        self._offerings = offerings

    def options(self, groups: Iterable[str], pods: Sequence[PodView], most: int) -> Iterator[Purchase]:
        """Compute the scale-up options of ``groups``, with at most ``most`` new nodes."""
        kinds = [(kind, self._offerings.groups_for(kind[0])) for kind in alike(pods)]
        for group in groups:
            fitting = [(kind, helped_by) for kind, helped_by in kinds if helped_by is None or group in helped_by]
            # If no pod depends on other nodes, a table without the rest of the cluster is enough.
            trials = self._snapshot if any(helped_by is None for _, helped_by in fitting) else self._apart
            with trials.trying():
                limit = min(self._cloud.headroom(group), most)
                option = self._estimate(trials, group, [kind for kind, _ in fitting], limit)
            if option.nodes:
                yield option

    def _estimate(self, trials: Trials, group: str, kinds: Iterable[Alike], most: int) -> Purchase:
        """Pack pods on at most ``most`` new nodes of a group: first-fit decreasing, with the scheduler's filters."""
        template = self._cloud.node(group, group)
        new: dict[str, bool] = {}  # the added nodes in order, and whether each has got a pod
        placed: list[PodView] = []
        for kind in sorted(kinds, key=lambda pods: -_share(pods[0], template)):
            left = deque(kind)
            while left:
                if new and (name := trials.place(left[0], new)) is not None:
                    new[name] = True
                    placed.append(left.popleft())
                elif len(new) == most or not next(reversed(new.values()), True):
                    break  # the limit is reached, or the pod does not fit on an empty node
                else:
                    node = self._cloud.node(group, f"{group}-new-{len(new)}")
                    trials.add_node(node, self._snapshot.daemons.on(node))
                    new[node.name] = False
        return Purchase(self._offerings.rows[group], sum(new.values()), placed)


def _share(pod: PodView, node: Node) -> float:
    """Sum the pod's shares of a node's CPU and memory."""
    offered = allocatable_amounts(node.status)
    return sum(pod.requests.get(name, 0) / offered[name] for name in (CPU, MEMORY) if offered.get(name))
