"""LowRiskOverCommitment: the node where pods are least likely to use more than they request.

After the plugin of that name in kubernetes-sigs/scheduler-plugins (pkg/trimaran/lowriskovercommitment).
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any

import numpy as np
from pydantic import Field
from scipy.special import betainc

from ksched.framework import Cycle
from ksched.objects import CPU, MEMORY, PodSpec
from ksched.tables import NodeView, PodView, SpecInfo
from ksched.tables.arrays import FloatArray
from ksched_plugins.usage.trimaran import LoadWatcher, TrimaranArgs, limit_of, request_of

_LARGEST_VARIANCE = 0.99
"""A fraction of the largest variance possible for a share with this mean."""
_WEIGHTS = {CPU: 0.5, MEMORY: 0.5}


class LowRiskOverCommitmentArgs(TrimaranArgs):
    """``smoothingWindowSize``: how many values of usage the metrics server averages. ``riskLimitWeights``: by resource,
    the weight of the risk from limits against the measured risk; one outside 0 to 1 is replaced by 0.5."""

    smoothing_window_size: int = Field(default=5, gt=0)
    risk_limit_weights: dict[str, float] = Field(default=_WEIGHTS)


class LowRiskOverCommitment:
    """Prefers nodes with the lowest overcommitment risk, from pod limits and measured usage.

    Source: Trimaran, kubernetes-sigs/scheduler-plugins
    Claimed: burstable pods can burst up to their limits
    """

    name = "LowRiskOverCommitment"
    score_is_pure = True
    Args = LowRiskOverCommitmentArgs

    def __init__(self, args: LowRiskOverCommitmentArgs) -> None:
        self._watcher = LoadWatcher(args)
        self._smoothing = args.smoothing_window_size
        self._weights = _WEIGHTS | {name: value for name, value in args.risk_limit_weights.items() if 0 <= value <= 1}

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Any:
        """Score by risk, int64[n]; 0 for pods without requests and limits, and for nodes without metrics."""
        if not any(limit_of(pod.spec, resource) for resource in (CPU, MEMORY)):
            return np.zeros(len(nodes), dtype=np.int64)
        risks = [self._risk(cycle, pod, nodes, resource) for resource in (CPU, MEMORY)]
        known = ~(np.isnan(self._watcher.mean(cycle, nodes, CPU)) & np.isnan(self._watcher.mean(cycle, nodes, MEMORY)))
        return np.where(known, np.floor(100 * (1 - np.maximum(*risks)) + 0.5), 0).astype(np.int64)

    def _risk(self, cycle: Cycle, pod: PodView, nodes: NodeView, resource: str) -> FloatArray:
        allocatable = nodes.allocatable(resource)
        requested = _total(cycle, nodes, request_of, resource)
        limits = _total(cycle, nodes, limit_of, resource)
        request = request_of(pod.spec, resource)
        return risk(
            np.minimum(requested + request, allocatable),
            limits + limit_of(pod.spec, resource),
            np.minimum(requested, allocatable),
            limits,
            allocatable,
            self._watcher.mean(cycle, nodes, resource),
            self._watcher.deviation(cycle, nodes, resource) * np.sqrt(self._smoothing),
            self._weights[resource],
        )


def _total(cycle: Cycle, nodes: NodeView, of: Callable[[PodSpec, str], int], resource: str) -> FloatArray:
    """Add up the requests or limits of the pods on each node, float64[n]."""
    running = cycle.running

    @cache  # most pods share their spec with others
    def of_spec(info: SpecInfo) -> int:
        return of(info.spec, resource)

    key = f"Trimaran's {of.__name__} {resource}"
    amounts = running.column(key, lambda other: of_spec(other.info), np.int64, is_fixed=True)
    by_row = np.bincount(running.rows, amounts, minlength=int(nodes.rows.max(initial=0)) + 1)
    found: FloatArray = by_row[nodes.rows].astype(np.float64)
    return found


def risk(
    request: Any,
    limit: Any,
    request_before: Any,
    limit_before: Any,
    allocatable: Any,
    mean: Any,
    deviation: Any,
    weight: float,
) -> FloatArray:
    """Return each node's risk from 0 to 1, float64[n]; requests and limits are totals with the new pod and ``before``
    it."""
    by_limits = np.where(limit > allocatable, (limit - allocatable) / np.maximum(limit - request, 1), 0)
    capacity = np.maximum(allocatable, 1)
    mu = np.clip(mean / capacity, 0, 1)
    sigma = np.minimum(np.clip(deviation / capacity, 0, None), np.sqrt(_LARGEST_VARIANCE * mu * (1 - mu)))
    within = _probability(mu, sigma, np.clip(request_before / capacity, 0, 1))
    # Usage cannot exceed the limits, so ignore the tail beyond them if they are below capacity.
    possible = np.where(sigma > 0, _probability(mu, sigma, np.clip(limit_before / capacity, 0, 1)), 1)
    is_limited = (limit_before < allocatable) & (request_before <= limit_before)
    within = np.where(is_limited & (possible > 0), np.clip(within / np.where(possible > 0, possible, 1), 0, 1), within)
    within = np.where(is_limited & (limit_before == 0), 1, within)
    measured = np.where(np.isnan(mean), 0, 1 - within)
    found: FloatArray = np.clip(weight * by_limits + (1 - weight) * measured, 0, 1)
    return found


def _probability(mu: FloatArray, sigma: FloatArray, threshold: FloatArray) -> FloatArray:
    """Return the probability that a beta-distributed share with this mean and deviation is within the threshold."""
    spreads = (sigma > 0) & (mu > 0)
    size = np.where(spreads, mu * (1 - mu) / np.where(spreads, sigma, 1) ** 2 - 1, 1)
    beta = betainc(np.where(spreads, mu * size, 1), np.where(spreads, (1 - mu) * size, 1), threshold)
    found: FloatArray = np.where(spreads, beta, (mu <= threshold).astype(np.float64))
    return found
