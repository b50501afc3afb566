"""HighNodeUtilization: drain nearly empty nodes so that they can be removed."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

from ksched.framework.descheduling import DeschedulingCycle
from ksched.tables import NodeView, PodView
from ksched_plugins.descheduler.utilization import Utilization, UtilizationArgs


class HighNodeUtilizationArgs(UtilizationArgs):
    """``thresholds``: percent of allocatable, by resource; a node at or below all is underutilized.

    ``numberOfNodes``: act only if more nodes than this are underutilized. ``evictableNamespaces``: ``exclude`` lists
    the namespaces whose pods stay. ``evictionModes``: ``OnlyThresholdingResources`` spares pods that request none of
    the resources.
    """

    eviction_modes: tuple[Literal["OnlyThresholdingResources"], ...] = ()


class HighNodeUtilization:
    """Evicts pods from underutilized nodes as long as others have capacity: for policies that pack."""

    name = "HighNodeUtilization"
    Args = HighNodeUtilizationArgs

    def __init__(self, args: HighNodeUtilizationArgs) -> None:
        self._args = args

    def balance(self, nodes: NodeView, cycle: DeschedulingCycle) -> Iterable[PodView]:
        """Evict from the emptiest node first."""
        use = Utilization(nodes, self._args.thresholds)
        low = use.below(self._args.thresholds)
        others = ~low & ~nodes.unschedulable
        if low.sum() <= self._args.number_of_nodes or not others.any():
            return ()
        return use.move(cycle, low, others, {}, until_below=False, selects=self._selects)

    def _selects(self, pod: PodView) -> bool:
        args = self._args
        containers = (*pod.spec.containers, *pod.spec.init_containers)
        requests_one = any(name in container.resources.requests for container in containers for name in args.thresholds)
        return args.evictable_namespaces.admits(pod.namespace) and (requests_one or not args.eviction_modes)
