"""LowNodeUtilization: move pods from overutilized to underutilized nodes."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Literal

import numpy as np
from pydantic import Field, NonNegativeInt, model_validator

from ksched.framework.descheduling import DeschedulingCycle
from ksched.objects import CPU, MEMORY, PODS
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray
from ksched.units import MINUTE, SECOND
from ksched_plugins.descheduler.utilization import Utilization, UtilizationArgs, threshold_errors
from ksched_plugins.plugin_args import PluginArgs

_POLL_PERIOD = 5 * SECOND
_RETAINED = 0.9
"""The weight of the previous average at each poll."""
_HORIZON = 10 * MINUTE
"""All earlier polls together weigh three millionths."""


class MetricsUtilization(PluginArgs):
    """Where measured usage comes from."""

    source: Literal["KubernetesMetrics"] | None = Field(None, description="metrics-server; `Prometheus` is refused")
    metrics_server: bool = Field(False, description="deprecated form of `source: KubernetesMetrics`")

    @model_validator(mode="before")
    @classmethod
    def _no_query(cls, data: Any) -> Any:
        if isinstance(data, Mapping) and (data.get("source") == "Prometheus" or data.get("prometheus")):
            raise ValueError(
                "Prometheus queries are not modelled: write only `source: KubernetesMetrics`, "
                "with thresholds for cpu or memory"
            )
        return data

    @model_validator(mode="after")
    def _one_source(self) -> MetricsUtilization:
        if self.metrics_server == (self.source is not None):
            raise ValueError("set exactly one of `source: KubernetesMetrics` and `metricsServer: true`")
        return self


class MeasuredUtilization(Utilization):
    """The smoothed usage of nodes and the latest usage of pods, at the time ``now``.

    Upstream: pkg/descheduler/metricscollector, and actualUsageClient.
    """

    def __init__(self, nodes: NodeView, thresholds: Mapping[str, float], now: int) -> None:
        self._now = now
        super().__init__(nodes, thresholds)

    def _of_nodes(self, resource: str) -> FloatArray:
        if resource == PODS:
            return super()._of_nodes(resource)
        last = self._now - self._now % _POLL_PERIOD
        polls = np.arange(max(last - _HORIZON, 0), last + 1, _POLL_PERIOD)
        return smoothed(self.nodes.usage_samples(resource, polls)).round()

    def _of_pod(self, pod: PodView, resource: str) -> float:
        return float(self.nodes.pod_usage_samples([pod], resource, [self._now]).item())


def smoothed(polls: FloatArray) -> FloatArray:
    """Return each row's exponential moving average, which starts at its first value and skips NaNs."""
    is_known = ~np.isnan(polls)
    count = is_known.cumsum(axis=1)
    weights = _RETAINED ** (count[:, -1:] - count) * np.where(count == 1, 1, 1 - _RETAINED)
    return np.where(is_known.any(axis=1), np.nansum(weights * polls, axis=1), np.nan)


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
