"""LowNodeUtilization: move pods from overutilized to underutilized nodes."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from pydantic import NonNegativeInt, field_validator

from ksched.framework.descheduling import DeschedulingCycle
from ksched.tables import NodeView, PodView
from ksched_plugins.descheduler.utilization import Utilization, UtilizationArgs, threshold_errors
from ksched_plugins.plugin_args import PluginArgs


class EvictionLimits(PluginArgs):
    """``node``: the most evictions from one node in a round."""

    node: NonNegativeInt | None = None


class LowNodeUtilizationArgs(UtilizationArgs):
    """Percentages of allocatable, by resource: a node at or below all ``thresholds`` is underutilized, one above
    any of ``targetThresholds`` overutilized. ``numberOfNodes``: nothing is done unless more nodes are underutilized.

    ``useDeviationThresholds``: both are percentage points below and above the nodes' mean. ``evictableNamespaces``:
    those to ``exclude``. ``metricsUtilization`` is refused.
    """

    target_thresholds: dict[str, float]
    use_deviation_thresholds: bool = False
    eviction_limits: EvictionLimits = EvictionLimits()
    metrics_utilization: None = None

    @field_validator("metrics_utilization", mode="before")
    @classmethod
    def _by_requests(cls, value: Any) -> None:
        if value is not None:
            raise ValueError("measured usage is not modelled: remove this argument, and thresholds apply to requests")

    def upstream_errors(self) -> list[str]:
        """List what upstream's validation objects to."""
        targets = self.target_thresholds
        errors = super().upstream_errors() + threshold_errors("targetThresholds", targets)
        if self.thresholds.keys() != targets.keys():
            errors.append("thresholds and targetThresholds must name the same resources")
        elif not self.use_deviation_thresholds:
            above = [name for name, value in self.thresholds.items() if value > targets[name]]
            errors += [f"thresholds.{name} must not exceed targetThresholds.{name}" for name in above]
        return errors


class LowNodeUtilization:
    """Evicts pods from overutilized nodes as long as underutilized ones have capacity, to spread the load."""

    name = "LowNodeUtilization"
    Args = LowNodeUtilizationArgs

    def __init__(self, args: LowNodeUtilizationArgs) -> None:
        self._args = args

    def balance(self, nodes: NodeView, cycle: DeschedulingCycle) -> Iterable[PodView]:
        """Balance by requests, not by measured usage."""
        args, use = self._args, Utilization(nodes, self._args.thresholds)
        lower, upper = args.thresholds, args.target_thresholds
        if args.use_deviation_thresholds:
            lower, upper = use.around_mean(lower, -1), use.around_mean(upper, 1)
        low = use.below(lower) & ~nodes.unschedulable
        high = use.above(upper) & ~low
        if low.sum() <= args.number_of_nodes or low.all():
            return ()
        limit = args.eviction_limits.node
        return use.move(cycle, high, low, upper, until_below=True, selects=self._selects, per_node=limit)

    def _selects(self, pod: PodView) -> bool:
        return self._args.evictable_namespaces.admits(pod.namespace)
