"""LowRiskOverCommitment: the node where pods are least likely to use more than they request.

After the plugin of that name in kubernetes-sigs/scheduler-plugins (pkg/trimaran/lowriskovercommitment).
"""

from __future__ import annotations

from functools import cache
from typing import Any

import numpy as np
from pydantic import Field
from scipy.special import betainc

from ksched.framework import Cycle
from ksched.objects import CPU, MEMORY
from ksched.objects.resources import amount
from ksched.tables import NodeView, PodView, SpecInfo
from ksched.tables.arrays import FloatArray
from ksched_plugins.usage.trimaran_args import TrimaranArgs

_LARGEST_VARIANCE = 0.99
"""A fraction of the largest variance possible for a share with this mean."""
_WEIGHTS = {CPU: 0.5, MEMORY: 0.5}


class LowRiskOverCommitmentArgs(TrimaranArgs):
    """``smoothingWindowSize``: how many values of usage the metrics server averages. ``riskLimitWeights``: by resource,
    the weight of the risk from limits against the measured risk."""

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
        self._smoothing = args.smoothing_window_size
        self._weights = _WEIGHTS | args.risk_limit_weights

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Any:
        """Score by risk, int64[n]; 0 for pods without requests and limits, and for nodes without metrics."""
        if not any(limit_of(pod, resource) for resource in (CPU, MEMORY)):
            return np.zeros(len(nodes), dtype=np.int64)
        risks = [self._risk(cycle, pod, nodes, resource) for resource in (CPU, MEMORY)]
        known = ~(np.isnan(nodes.usage(CPU)) & np.isnan(nodes.usage(MEMORY)))
        return np.where(known, np.floor(100 * (1 - np.maximum(*risks)) + 0.5), 0).astype(np.int64)

    def _risk(self, cycle: Cycle, pod: PodView, nodes: NodeView, resource: str) -> FloatArray:
        allocatable, requested = nodes.allocatable(resource), nodes.requested(resource)
        limits = requested + _beyond_requests(cycle, nodes, resource)
        request = pod.requests.get(resource, 0)
        return risk(
            np.minimum(requested + request, allocatable),
            limits + limit_of(pod, resource),
            np.minimum(requested, allocatable),
            limits,
            allocatable,
            nodes.usage_mean(resource),
            nodes.usage_deviation(resource) * np.sqrt(self._smoothing),
            self._weights[resource],
        )


def limit_of(pod: PodView | SpecInfo, resource: str) -> int:
    """Return the total limit of the pod's containers, at least its request."""
    limits = [container.resources.limits.get(resource) for container in pod.spec.containers]
    return max(sum(amount(resource, limit) for limit in limits if limit is not None), pod.requests.get(resource, 0))


def _beyond_requests(cycle: Cycle, nodes: NodeView, resource: str) -> FloatArray:
    """Return the excess of limits over requests on each node, float64[n]."""
    running = cycle.running

    @cache  # most pods share their spec with others
    def beyond(info: SpecInfo) -> int:
        return limit_of(info, resource) - info.requests.get(resource, 0)

    more = running.column(f"beyond {resource}", lambda other: beyond(other.info), np.int64)
    if not more.any():
        return np.zeros(len(nodes))
    by_row = np.bincount(running.rows, more, minlength=int(nodes.rows.max(initial=0)) + 1)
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
