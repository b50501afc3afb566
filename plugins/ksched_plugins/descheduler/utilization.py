"""Node utilization by requests, and selection of the pods to move between nodes."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping

import numpy as np
from pydantic import field_validator

from ksched.framework.descheduling import DeschedulingCycle
from ksched.objects import CPU, MEMORY, PODS
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray
from ksched_plugins.descheduler.eligible import first_to_go, tolerated
from ksched_plugins.descheduler.selection import Names
from ksched_plugins.plugin_args import PluginArgs

_ALL = 100.0


class UtilizationArgs(PluginArgs):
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


class Utilization:
    """Requested shares of allocatable: of the resources that have a threshold, and of cpu, memory and pod slots."""

    def __init__(self, nodes: NodeView, thresholds: Mapping[str, float]) -> None:
        self.nodes = nodes
        self.resources = tuple(dict.fromkeys((*thresholds, CPU, MEMORY, PODS)))
        self.named = len(thresholds)
        self.offered = nodes.allocatable_of(self.resources).astype(np.float64)
        self.used = nodes.requested_of(self.resources).astype(np.float64)
        self.percent = np.divide(_ALL * self.used, self.offered, out=np.zeros_like(self.used), where=self.offered > 0)

    def limits(self, thresholds: Mapping[str, float]) -> np.ndarray[tuple[int, int], np.dtype[np.float64]]:
        """Return thresholds by resource, float64[k, 1]; 100 where unset."""
        return np.array([[thresholds.get(resource, _ALL)] for resource in self.resources])

    def around_mean(self, deviations: Mapping[str, float], sign: int) -> dict[str, float]:
        """Return thresholds that lie the given percentage points above (``sign`` 1) or below (-1) the nodes' mean."""
        means = dict(zip(self.resources, self.percent.mean(axis=1).tolist(), strict=True))
        return {name: min(max(means[name] + sign * deviations[name], 0), _ALL) for name in means if name in deviations}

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
        cap = self.offered * self.limits(most) / _ALL
        headroom = (cap - self.used)[:, targets].sum(axis=1)
        order = np.flatnonzero(sources)
        weight = self.used.sum(axis=0)[order]
        names = self.nodes.names
        for row in order[np.argsort(-weight if until_below else weight, kind="stable")].tolist():
            used, moved = self.used[:, row].copy(), 0
            for pod in sorted(cycle.pods_on(str(names[row])), key=first_to_go):
                if moved == per_node or (headroom <= 0).any() or (until_below and (used <= cap[:, row]).all()):
                    break
                if not selects(pod) or not cycle.may_evict(pod) or not tolerated(pod, self.nodes)[targets].any():
                    continue
                requested = np.array([1 if name == PODS else pod.requests.get(name, 0) for name in self.resources])
                headroom -= requested
                used -= requested
                moved += 1
                yield pod
