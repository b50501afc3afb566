"""SummedPeak: put pods together whose peaks have not coincided."""

from __future__ import annotations

import math

import numpy as np
from pydantic import Field

from ksched.framework import BestOnlyNormalizer, Cycle
from ksched.objects import CPU, MEMORY
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray, FloatArray
from ksched.tables.usage_history import MAX_DAYS
from ksched_plugins.plugin_args import PluginArgs

_FLOORS = {CPU: 25, MEMORY: 250 << 20}
"""The Vertical Pod Autoscaler's."""
_MIN_SAMPLES = 24
"""Two hours. A workload with fewer is a newcomer."""
_MIN_PEERS = 20
_SIZE_STEP = 1.2


class SummedPeakArgs(PluginArgs):
    """The arguments of SummedPeak."""

    days: float = Field(7, ge=1, le=MAX_DAYS, description="days of usage history")
    cpu_headroom: float = Field(0, gt=-1, description="the fraction that is added to a node's peak of CPU")
    memory_headroom: float = Field(0.1, gt=-1, description="the fraction that is added to a node's peak of memory")
    newcomer_percentile: float | None = Field(
        75,
        ge=0,
        le=100,
        description="a workload without usage history requests this percentile of the others' peaks, as shares of "
        "their given requests; null keeps its requests",
    )


class SummedPeak:
    """Request a workload's mean usage, and take the fullest node that fits its pods' summed usage history.

    The peak of a sum is at most the sum of the peaks, so this packs tighter than requests that cover each pod's peak.
    For a workload without a usage history, its request is used.

    Source: ksched, after the peak predictors of Bashir et al., "Take it to the limit", EuroSys 2021
    Measured: experiments/usage
    """

    name = "SummedPeak"
    Args = SummedPeakArgs
    normalizer = BestOnlyNormalizer()

    def __init__(self, args: SummedPeakArgs) -> None:
        self._args = args
        self._factors = {CPU: 1 + args.cpu_headroom, MEMORY: 1 + args.memory_headroom}
        self._peak_shares: dict[str, dict[str, float]] = {CPU: {}, MEMORY: {}}

    def set_requests(self, pod: PodView) -> dict[str, float]:
        """Request the mean, since the filter takes care of the peaks."""
        return {resource: self._request(pod, resource) for resource in self._factors}

    def _request(self, pod: PodView, resource: str) -> float:
        given = pod.requests.get(resource, 0)
        shares = self._peak_shares[resource]
        past = pod.usage_history(resource, days=self._args.days)
        past = past[~np.isnan(past)]
        if len(past) >= _MIN_SAMPLES:
            if given:
                shares[pod.job] = past.max() / given
            # A request that seldom changes lets the scheduler reuse its results.
            ratio = max(past.sum() / len(past) / _FLOORS[resource], 1)
            return float(_FLOORS[resource] * _SIZE_STEP ** round(math.log(ratio, _SIZE_STEP)))
        if self._args.newcomer_percentile is None or len(shares) < _MIN_PEERS:
            return given
        return given * float(np.percentile(list(shares.values()), self._args.newcomer_percentile))

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> dict[str, BoolArray]:
        """Reject the nodes that would have been overloaded. An unused node is always the best that a pod can get."""
        candidates = nodes.in_use.nonzero()[0]
        fullness = np.zeros(len(nodes))
        rejected = {}
        for resource, factor in self._factors.items():
            pasts = nodes.usage_history(resource, days=self._args.days, unknown="request")[candidates]
            pasts += pod.usage_history(resource, days=self._args.days, unknown="request")
            shares = factor * pasts.max(axis=1) / np.maximum(nodes.allocatable(resource)[candidates], 1)
            fullness[candidates] += shares
            is_too_high = np.zeros(len(nodes), np.bool_)
            is_too_high[candidates] = shares > 1
            rejected[f"node(s) would have had too little {resource} at their summed peak"] = is_too_high
            candidates = candidates[shares <= 1]
        cycle.state.setdefault(self.name, {}).update(zip(nodes.rows.tolist(), fullness.tolist(), strict=True))
        return rejected

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> FloatArray:
        """Prefer the highest peaks of CPU and memory together, which the filter has found."""
        rows = nodes.rows.tolist()
        if not cycle.state.get(self.name, {}).keys() >= set(rows):  # a profile may enable the score alone
            self.filter(cycle, pod, nodes)
        return np.array(list(map(cycle.state[self.name].get, rows)))
