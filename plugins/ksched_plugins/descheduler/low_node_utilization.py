"""LowNodeUtilization: move pods from overutilized to underutilized nodes."""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np
from pydantic import NonNegativeInt, model_validator

from ksched.framework.descheduling import DeschedulingCycle
from ksched.objects import CPU, MEMORY, PODS
from ksched.tables import NodeView, PodView
from ksched_plugins.descheduler.measured import MeasuredUtilization, MetricsUtilization
from ksched_plugins.descheduler.utilization import Utilization, UtilizationArgs, threshold_errors
from ksched_plugins.plugin_args import PluginArgs


class EvictionLimits(PluginArgs):
    """``node``: the most evictions from one node in a round."""

    node: NonNegativeInt | None = None


class LowNodeUtilizationArgs(UtilizationArgs):
    """``thresholds``: percent of allocatable, by resource; a node at or below all is underutilized.
    ``targetThresholds``: percent of allocatable, by resource; a node above any is overutilized. ``numberOfNodes``:
    nothing is done unless more nodes are underutilized.

    ``useDeviationThresholds``: ``thresholds`` and ``targetThresholds`` are percentage points below and above the nodes'
    mean. ``evictableNamespaces``: ``exclude`` lists the namespaces whose pods stay. ``metricsUtilization``: thresholds
    apply to measured usage instead of requests.
    """

    target_thresholds: dict[str, float]
    use_deviation_thresholds: bool = False
    eviction_limits: EvictionLimits = EvictionLimits()
    metrics_utilization: MetricsUtilization | None = None

    @model_validator(mode="after")
    def _only_measured_resources(self) -> LowNodeUtilizationArgs:
        unmeasured = [name for name in self.thresholds if name not in (CPU, MEMORY, PODS)]
        if unmeasured and self.reads_usage():
            raise ValueError(
                f"metricsUtilization has only cpu, memory and pods: remove {unmeasured[0]} from thresholds"
            )
        return self

    def reads_usage(self) -> bool:
        """Return whether ``metricsUtilization`` is set."""
        return self.metrics_utilization is not None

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
        """Balance by requests or by measured usage."""
        args = self._args
        use: Utilization
        if args.reads_usage():
            use = MeasuredUtilization(nodes, args.thresholds, cycle.now)
        else:
            use = Utilization(nodes, args.thresholds)
        if np.isnan(use.used).any():  # upstream gives up if any node lacks metrics
            return ()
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
