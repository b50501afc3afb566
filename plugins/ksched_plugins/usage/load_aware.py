"""LoadAware: the least used node among those whose usage stays within thresholds.

After LoadAwareScheduling in koordinator-sh/koordinator (pkg/scheduler/plugins/loadaware). Its percentiles, priority
classes and annotations are not modelled.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Literal

import numpy as np
from pydantic import Field

from ksched.framework import Action, ClusterEvent, Cycle, EventToRegister, Reject
from ksched.framework.events import NODE, POD
from ksched.objects import CPU, MEMORY
from ksched.objects.daemons import belongs_to_node
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray, Int64Array, mean_of_known
from ksched.units import SECOND
from ksched_plugins.plugin_args import PluginArgs

_RESOURCES = (CPU, MEMORY)
_THRESHOLDS = {CPU: 65, MEMORY: 95}
_SCALING_FACTORS = {CPU: 85, MEMORY: 70}
_WITHOUT_REQUEST = {CPU: 250, MEMORY: 200 << 20}
_REPORT_PERIOD = 60 * SECOND
_SAMPLE_AGES = np.arange(0, 300, 15) * SECOND
"""A report is the mean of these samples."""
_TAINTED_AFTER = 300 * SECOND
"""Ends the search for an expired report: Kubernetes itself keeps pods off a node that is silent for so long."""
_NO_REPORT = -1

_Resource = Literal["cpu", "memory"]
_Percent = Annotated[int, Field(ge=0, le=100)]
_PositivePercent = Annotated[int, Field(gt=0, le=100)]


class LoadAwareArgs(PluginArgs):
    """The fields of upstream's LoadAwareSchedulingArgs that concern the mean usage of whole nodes."""

    usage_thresholds: dict[_Resource, _Percent] = Field(
        {}, description="the most usage with the pod, in percent of allocatable; 0 is none. Default: cpu 65, memory 95"
    )
    resource_weights: dict[_Resource, _PositivePercent] = Field(
        {}, description="weights in the score; 1 each if neither this nor `dominantResourceWeight` is set"
    )
    dominant_resource_weight: _Percent = Field(0, description="a further weight for the most used resource")
    estimated_scaling_factors: dict[_Resource, _PositivePercent] = Field(
        {}, description="a new pod's usage, in percent of the larger of request and limit. Default: cpu 85, memory 70"
    )
    estimated_seconds_after_pod_scheduled: int = Field(0, ge=0, description="how long a pod is new, if over 60 s")
    node_metric_expiration_seconds: int = Field(180, gt=0, description="the age at which a node's report expires")
    filter_expired_node_metrics: bool = Field(True, description="if false, the filter still uses an expired report")
    enable_schedule_when_node_metrics_expired: bool = Field(
        False, description="nodes with an expired report pass the filter"
    )


class LoadAware:
    """Rejects nodes whose measured usage would exceed a threshold, and prefers the least used.

    Source: LoadAwareScheduling, koordinator-sh/koordinator
    Claimed: balanced usage, without hot nodes
    """

    name = "LoadAware"
    score_is_pure = True
    Args = LoadAwareArgs

    def __init__(self, args: LoadAwareArgs) -> None:
        self._args = args
        self._thresholds = {name: most for name, most in (args.usage_thresholds or _THRESHOLDS).items() if most}
        self._factors = dict([*_SCALING_FACTORS.items(), *args.estimated_scaling_factors.items()])
        self._weights = [args.resource_weights.get("cpu", 0), args.resource_weights.get("memory", 0)]
        if not args.resource_weights and not args.dominant_resource_weight:
            self._weights = [1, 1]
        self._expiration = args.node_metric_expiration_seconds * SECOND
        self._new_for = max(_REPORT_PERIOD, args.estimated_seconds_after_pod_scheduled * SECOND)

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry when a pod leaves or a node joins. The filter itself asks for a retry at the next report."""
        return [EventToRegister(ClusterEvent(POD, Action.DELETE)), EventToRegister(ClusterEvent(NODE, Action.ADD))]

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> list[Reject] | None:
        """Reject nodes above a threshold, or with an expired report. One that has never reported passes."""
        if not self._thresholds or belongs_to_node(pod.pod):
            return None
        reported_at = self._report_times(cycle, nodes)
        is_expired = (reported_at != _NO_REPORT) & (cycle.now - reported_at >= self._expiration)
        is_expired &= self._args.filter_expired_node_metrics
        is_rejected = is_expired & (not self._args.enable_schedule_when_node_metrics_expired)
        # Preemption does not help: a victim's usage stays in the report.
        rejections = [Reject(is_rejected, "node(s) nodeMetric expired", resolvable=False)]
        fits_if_idle = np.ones(len(nodes), np.bool_)
        expected = self._expected_usage(cycle, pod, nodes, reported_at)
        for resource, used in zip(_RESOURCES, expected, strict=True):
            threshold = self._thresholds.get(resource, np.inf)
            allocatable = nodes.allocatable(resource)
            exceeds = (_percent(used, allocatable) > threshold) & ~is_expired & ~is_rejected
            rejections.append(Reject(exceeds, f"node(s) {resource} usage exceed threshold", resolvable=False))
            is_rejected = is_rejected | exceeds
            fits_if_idle &= _percent(self._estimate(pod, resource), allocatable) <= threshold
        if (is_rejected & fits_if_idle).any():
            cycle.retry_after((_REPORT_PERIOD - cycle.now % _REPORT_PERIOD) / SECOND)
        return rejections

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Int64Array:
        """Score by the weighted mean of the unused shares, int64[n]; 0 without a valid report."""
        reported_at = self._report_times(cycle, nodes)
        reported_at[cycle.now - reported_at >= self._expiration] = _NO_REPORT
        allocatable = nodes.allocatable_of(_RESOURCES)
        unused = np.fmax(allocatable - self._expected_usage(cycle, pod, nodes, reported_at), 0)
        shares = unused.astype(np.int64) * 100 // np.maximum(allocatable, 1)
        dominant = self._args.dominant_resource_weight
        total: Int64Array = np.dot(self._weights, shares) + dominant * shares.min(axis=0)
        return total // (sum(self._weights) + dominant)

    def _report_times(self, cycle: Cycle, nodes: NodeView) -> Int64Array:
        """Return when each node last reported, int64[n]."""
        latest = cycle.now - cycle.now % _REPORT_PERIOD
        # Asking for the whole report computes the scrapes only once.
        if not np.isnan(nodes.usage_samples(CPU, latest - _SAMPLE_AGES)[:, 0]).any():
            return np.full(len(nodes), latest)
        times = np.arange(latest, max(latest - self._expiration - _TAINTED_AFTER, -1), -_REPORT_PERIOD)
        return np.asarray(np.where(np.isnan(nodes.usage_samples(CPU, times)), _NO_REPORT, times).max(axis=1))

    def _expected_usage(self, cycle: Cycle, pod: PodView, nodes: NodeView, reported_at: Int64Array) -> FloatArray:
        """Return the CPU and memory that nodes would use with the pod, float64[2, n]; NaN without a report."""
        expected = np.full((len(_RESOURCES), len(nodes)), np.nan)
        for time in sorted(set(reported_at.tolist()) - {_NO_REPORT}):
            for line, resource in zip(expected, _RESOURCES, strict=True):
                used = mean_of_known(nodes.usage_samples(resource, time - _SAMPLE_AGES)).round()
                used += self._unreported(cycle, resource, time)[nodes.select]
                np.copyto(line, used + self._estimate(pod, resource), where=reported_at == time)
        return expected

    def _unreported(self, cycle: Cycle, resource: str, reported_at: int) -> FloatArray:
        """Return by how much the estimates of new pods exceed their usage in a report, for all nodes of the cluster."""
        running = cycle.running
        key = f"LoadAware's {self._factors[resource]}% of {resource}"
        estimates = running.column(key, lambda other: self._estimate(other, resource), np.float64, is_fixed=True)
        ran_s = running.ran_s
        report_age = cycle.now - reported_at
        is_new = ran_s < (report_age + self._new_for) / SECOND
        excess = estimates * is_new
        measured = np.flatnonzero(is_new & (ran_s > report_age / SECOND))
        if len(measured):
            pods = [running[place] for place in measured.tolist()]
            samples = cycle.cluster.pod_usage_samples(pods, resource, reported_at - _SAMPLE_AGES)
            excess[measured] -= np.fmax(mean_of_known(samples).round(), 0)
        return np.bincount(running.rows, np.maximum(excess, 0), len(cycle.cluster)).astype(np.float64)

    def _estimate(self, pod: PodView, resource: str) -> int:
        size = max(pod.requests.get(resource, 0), pod.limits.get(resource, 0))
        if not size:
            return _WITHOUT_REQUEST[resource]
        return (size * self._factors[resource] + 50) // 100


def _percent(used: FloatArray | int, allocatable: Int64Array) -> FloatArray:
    """Return whole percentages; 0 for a node without the resource."""
    return np.where(allocatable > 0, np.floor(used / np.maximum(allocatable, 1) * 100 + 0.5), 0)
