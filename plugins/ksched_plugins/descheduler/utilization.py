"""Node utilization by requests, and selection of the pods to move between nodes."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence

import numpy as np
from pydantic import field_validator

from ksched.framework.descheduling import DeschedulingCycle
from ksched.framework.extensions.strategy_args import StrategyArgs
from ksched.objects import CPU, MEMORY, PODS, Taint
from ksched.objects.core.tolerations import NO_EXECUTE, NO_SCHEDULE, PREFER_NO_SCHEDULE, find_untolerated
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray, FloatArray
from ksched_plugins.descheduler.eligible import first_to_go
from ksched_plugins.descheduler.selection import Names
from ksched_plugins.plugin_args import PluginArgs

_ALL = 100.0


class UtilizationArgs(PluginArgs, StrategyArgs):
    """The arguments that both utilization strategies have."""

    thresholds: dict[str, float]
    number_of_nodes: int = 0
    evictable_namespaces: Names = Names()

    @field_validator("evictable_namespaces")
    @classmethod
    def _only_exclude(cls, names: Names) -> Names:
        if names.include:
            raise ValueError("'include' is not supported, as in the descheduler: list the others under 'exclude'")
        return names

    def upstream_errors(self) -> list[str]:
        """List what upstream's validation objects to."""
        return threshold_errors("thresholds", self.thresholds)


def threshold_errors(key: str, thresholds: Mapping[str, float]) -> list[str]:
    """List what is wrong with the percentages of one argument."""
    if not thresholds:
        return [f"{key} names no resource"]
    invalid = {name: value for name, value in thresholds.items() if not 0 <= value <= _ALL}
    return [f"{key}.{name} is {value:g}, but must be from 0 to 100" for name, value in invalid.items()]


class Utilization:
    """Requested shares of allocatable: of the resources that have a threshold, and of cpu, memory and pod slots."""

    def __init__(self, nodes: NodeView, thresholds: Mapping[str, float]) -> None:
        self.nodes = nodes
        self.resources = tuple(dict.fromkeys((*thresholds, CPU, MEMORY, PODS)))
        self.named = len(thresholds)
        self.offered = nodes.room_for(self.resources, empty=True).astype(np.float64)
        self.used = np.array([self._of_nodes(resource) for resource in self.resources])
        # Upstream's order of operations decides about a node that is exactly at a threshold.
        self.percent = np.divide(self.used, self.offered, out=np.zeros_like(self.used), where=self.offered > 0) * _ALL

    def _of_nodes(self, resource: str) -> FloatArray:
        requested = self.nodes.room_for((resource,), empty=True) - self.nodes.room_for((resource,))
        return np.asarray(requested[0], dtype=np.float64)

    def _of_pod(self, pod: PodView, resource: str) -> float:
        return pod.requests.get(resource, 0)

    def limits(self, thresholds: Mapping[str, float]) -> np.ndarray[tuple[int, int], np.dtype[np.float64]]:
        """Return thresholds by resource, float64[k, 1]; 100 where unset."""
        return np.array([[thresholds.get(resource, _ALL)] for resource in self.resources])

    def around_mean(self, deviations: Mapping[str, float], sign: int) -> dict[str, float]:
        """Return thresholds that lie the given percentage points above (``sign`` 1) or below (-1) the nodes' mean."""
        thresholds = {}
        for name, percent in zip(self.resources, self.percent, strict=True):
            has_resource = self.nodes.declares(name)
            if name in deviations and has_resource.any():
                mean = float(percent[has_resource].mean())
                thresholds[name] = min(max(mean + sign * deviations[name], 0), _ALL)
        return thresholds

    def below(self, thresholds: Mapping[str, float]) -> BoolArray:
        """Return the nodes at or below all thresholds, bool[n]."""
        found: BoolArray = np.all((self.percent <= self.limits(thresholds))[: self.named], axis=0)
        return found

    def above(self, thresholds: Mapping[str, float]) -> BoolArray:
        """Return the nodes above any threshold, bool[n]."""
        return ~self.below(thresholds)

    def move(
        self,
        cycle: DeschedulingCycle,
        sources: BoolArray,
        targets: BoolArray,
        most: Mapping[str, float],
        *,
        until_below: bool,
        selects: Callable[[PodView], bool],
        per_node: int | None = None,
    ) -> Iterator[PodView]:
        """Select pods on ``sources`` that fit on ``targets`` up to ``most`` percent utilization.

        With ``until_below``, drain the fullest sources first, down to that limit; otherwise drain completely, emptiest
        first. Only pods that ``selects`` accepts move, at most ``per_node`` from each node.
        """
        cap = np.trunc(self.limits(most) * 0.01 * self.offered)
        headroom = (cap - self.used)[:, targets].sum(axis=1)
        order = np.flatnonzero(sources)
        weight = self.used.sum(axis=0)[order]
        order = order[np.argsort(-weight if until_below else weight, kind="stable")]
        pods_of = {row: cycle.pods_on(str(self.nodes.names[row])) for row in order.tolist()}
        nodes = self.nodes.objects
        taints_of_targets = [nodes[row].spec.taints for row in np.flatnonzero(targets).tolist()]
        for row, pods in pods_of.items():
            used = self.used[:, row].copy()
            moved = 0
            for pod in sorted(pods, key=first_to_go):
                if moved == per_node or (headroom <= 0).any() or (until_below and (used <= cap[:, row]).all()):
                    break
                if not selects(pod) or not any(_tolerates(pod, taints) for taints in taints_of_targets):
                    continue
                if not cycle.may_evict(pod):
                    continue
                freed = np.array([1 if name == PODS else self._of_pod(pod, name) for name in self.resources])
                if np.isnan(freed).any():  # a pod without metrics stays
                    continue
                eviction = cycle.follow(pod)
                yield pod
                if eviction.failed:
                    continue
                headroom -= freed
                used -= freed
                moved += 1


def _tolerates(pod: PodView, taints: Sequence[Taint]) -> bool:
    """Apply upstream's test, which is stricter than the scheduler's: any effect counts, and so do the numbers."""
    effects = (NO_SCHEDULE, PREFER_NO_SCHEDULE, NO_EXECUTE)
    return len(pod.tolerations) >= len(taints) and find_untolerated(taints, pod.tolerations, effects) is None
