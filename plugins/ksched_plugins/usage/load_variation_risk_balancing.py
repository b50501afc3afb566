"""LoadVariationRiskBalancing: the node with the lowest mean and deviation of usage.

After the plugin of that name in kubernetes-sigs/scheduler-plugins (pkg/trimaran/loadvariationriskbalancing).
"""

from __future__ import annotations

import numpy as np
from pydantic import Field

from ksched.framework import Cycle
from ksched.objects import CPU, MEMORY
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray, Int64Array
from ksched_plugins.usage.trimaran import LoadWatcher, TrimaranArgs, request_of


class LoadVariationRiskBalancingArgs(TrimaranArgs):
    """The risk of a node is mean + ``safeVarianceMargin`` * deviation ** (1 / ``safeVarianceSensitivity``).
    ``safeVarianceMargin``: the weight of the usage deviation. ``safeVarianceSensitivity``: the root that is taken of
    the usage deviation."""

    safe_variance_margin: float = Field(default=1.0, ge=0)
    safe_variance_sensitivity: float = Field(default=1.0, ge=0)


class LoadVariationRiskBalancing:
    """Balances the risk of CPU or memory overload, from the mean and variation of node usage.

    Source: Trimaran, kubernetes-sigs/scheduler-plugins
    Claimed: fewer nodes overloaded by bursts than with equal averages
    """

    name = "LoadVariationRiskBalancing"
    score_is_pure = True
    Args = LoadVariationRiskBalancingArgs

    def __init__(self, args: LoadVariationRiskBalancingArgs) -> None:
        self._watcher = LoadWatcher(args)
        self._margin = args.safe_variance_margin
        self._sensitivity = args.safe_variance_sensitivity

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Int64Array:
        """Score by the worse of CPU and memory, or by the known one, int64[n]; 0 if neither is known."""
        scores = [
            safety(
                self._watcher.mean(cycle, nodes, resource),
                self._watcher.deviation(cycle, nodes, resource),
                request_of(pod.spec, resource),
                nodes.allocatable(resource),
                self._margin,
                self._sensitivity,
            )
            for resource in (CPU, MEMORY)
        ]
        whole: Int64Array = np.floor(np.fmax(np.fmin(*scores), 0) + 0.5).astype(np.int64)
        return whole


def safety(
    mean: FloatArray, deviation: FloatArray, request: float, allocatable: Int64Array, margin: float, sensitivity: float
) -> FloatArray:
    """Return each node's safety from 0 to 100, float64[n]; NaN without metrics."""
    capacity = np.where(allocatable > 0, allocatable, np.nan)
    risk = np.minimum((np.maximum(mean, 0) + request) / capacity, 1)
    if deviation.any():
        sigma = np.minimum(np.maximum(deviation, 0) / capacity, 1)
        if sensitivity > 0:
            sigma = sigma ** (1 / sensitivity)
        elif sensitivity == 0:
            sigma = np.where(sigma < 1, 0.0, 1.0)  # to the power of infinity
        risk += np.minimum(max(margin, 0) * sigma, 1)
    found: FloatArray = (1 - risk / 2) * 100
    return np.where((allocatable <= 0) & ~np.isnan(mean), 0.0, found)
