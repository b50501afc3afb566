"""Utilization by measured usage (upstream: pkg/descheduler/metricscollector, and actualUsageClient)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal

import numpy as np
from pydantic import Field, model_validator

from ksched.objects import PODS
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray
from ksched.units import MINUTE, SECOND
from ksched_plugins.descheduler.utilization import Utilization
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
    """The smoothed usage of nodes and the latest usage of pods, at the time ``now``."""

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
