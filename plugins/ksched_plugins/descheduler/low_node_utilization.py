"""LowNodeUtilization: move pods from overutilized to underutilized nodes."""

from __future__ import annotations

from collections.abc import Iterable

from ksched.framework.descheduling import DeschedulingCycle
from ksched.tables import NodeView, PodView
from ksched_plugins.descheduler.utilization import Utilization
from ksched_plugins.plugin_args import PluginArgs


class LowNodeUtilizationArgs(PluginArgs):
    """Percentages of allocatable, by resource: a node at or below all ``thresholds`` is underutilized, one above
    any of ``targetThresholds`` overutilized. ``numberOfNodes``: nothing is done unless more nodes are underutilized.
    """

    thresholds: dict[str, float]
    target_thresholds: dict[str, float]
    number_of_nodes: int = 0


class LowNodeUtilization:
    """Evicts pods from overutilized nodes as long as underutilized ones have capacity, to spread the load."""

    name = "LowNodeUtilization"
    Args = LowNodeUtilizationArgs

    def __init__(self, args: LowNodeUtilizationArgs) -> None:
        self._args = args

    def balance(self, nodes: NodeView, cycle: DeschedulingCycle) -> Iterable[PodView]:
        """Balance by requests, not by measured usage."""
        args, use = self._args, Utilization(nodes, self._args.thresholds)
        low = use.below(args.thresholds) & ~nodes.unschedulable
        high = use.above(args.target_thresholds) & ~low
        if low.sum() <= args.number_of_nodes or low.all():
            return ()
        return use.move(cycle, high, low, args.target_thresholds, until_below=True)
