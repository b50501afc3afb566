"""VerticalPodAutoscaler: its admission controller and its updater (pkg/updater/priority, restriction)."""

from __future__ import annotations

from collections import defaultdict
from typing import Literal, NamedTuple

from pydantic import Field

from ksched.framework import RunningWorkload
from ksched.objects import CPU, MEMORY
from ksched.objects.resources import amount
from ksched.tables import PodView
from ksched_plugins.plugin_args import PluginArgs
from ksched_plugins.right_sizing.recommender import Recommendation, Recommender

_HISTORY_DAYS = 8
"""What a recommender reads from Prometheus when it starts."""
_LONG_LIVED_S = 12 * 3600
_WORTHWHILE_CHANGE = 0.1

_Recommendations = dict[str, dict[str, Recommendation]]
"""By container and resource."""


class VerticalPodAutoscalerArgs(PluginArgs):
    """The arguments of VerticalPodAutoscaler."""

    mode: Literal["Initial", "Recreate"] = Field(
        "Recreate", description="`Initial` sizes only new pods; `Recreate` also evicts those that are far off"
    )
    target_cpu_percentile: float = Field(
        0.9, gt=0, le=1, description="target quantile of CPU samples, with a half-life of a day"
    )
    target_memory_percentile: float = Field(
        0.9, gt=0, le=1, description="target quantile of each pod's daily memory peaks, with a half-life of a day"
    )
    margin: float = Field(0.15, ge=0, description="the fraction that is added to a percentile")
    min_replicas: int = Field(2, ge=1, description="no pod of a workload with fewer replicas is evicted")
    eviction_tolerance: float = Field(0.5, ge=0, le=1, description="the share of the replicas that may be missing")


class _Update(NamedTuple):
    """How a pod differs from its recommendation. Updates sort by their urgency."""

    grows: bool
    change: float
    is_out_of_range: bool


class VerticalPodAutoscaler:
    """Request the 90th percentile of a workload's recent usage plus 15%, and replace the pods that are far from it.

    Limits stay, as with `controlledValues: RequestsOnly`. The updater acts every five minutes, when there is a new
    sample. It lacks upstream's rule for an OOM kill soon after a start, which only a higher limit would help.

    Source: Vertical Pod Autoscaler 1.8
    Measured: experiments/usage
    """

    name = "VerticalPodAutoscaler"
    Args = VerticalPodAutoscalerArgs

    def __init__(self, args: VerticalPodAutoscalerArgs) -> None:
        self._args = args
        self._percentiles = {CPU: args.target_cpu_percentile, MEMORY: args.target_memory_percentile}
        self._recommenders: defaultdict[tuple[str, str], Recommender] = defaultdict(Recommender)
        if args.mode == "Initial":
            self.replace_every_s = 0

    def set_requests(self, pod: PodView) -> dict[str, dict[str, float]]:
        """Set the targets."""
        sizes = {}
        for container, by_resource in self._recommend(pod).items():
            sizes[container] = {resource: recommended.target for resource, recommended in by_resource.items()}
        return sizes

    def _recommend(self, pod: PodView) -> _Recommendations:
        job = pod.job
        containers = pod.spec.containers
        recommended: _Recommendations = {}
        for container in containers:
            name = container.name or ""
            recommender = self._recommenders[job, name]
            own = recommended[name] = {}
            for resource, percentile in self._percentiles.items():
                latest = recommender.latest.get(resource)
                recommender.add(resource, pod.usage_by_pod(resource, name, days=_HISTORY_DAYS, after=latest))
                if resource in recommender.latest:
                    own[resource] = recommender.recommend(resource, len(containers), percentile, self._args.margin)
        return recommended

    def replace_pods(self, workload: RunningWorkload) -> list[PodView]:
        """Choose the most urgent of the pods that are out of range, or old and a tenth off their target."""
        if workload.replicas < self._args.min_replicas:
            return []
        pods = workload.pods
        tolerated = max(int(workload.replicas * self._args.eviction_tolerance), 1)
        allowed = tolerated - (workload.replicas - len(pods))
        if allowed <= 0:
            return []
        recommended = self._recommend(pods[-1])
        # Pods that were sized together share their containers.
        updates: dict[int, _Update] = {}
        is_long_lived = None
        due = {}
        for number, pod in enumerate(pods):
            key = id(pod.spec.containers)
            if key not in updates:
                updates[key] = _update(pod, recommended)
            update = updates[key]
            if update.is_out_of_range and update.change:
                due[pod] = update
            elif update.change >= _WORTHWHILE_CHANGE:
                if is_long_lived is None:
                    is_long_lived = workload.running_s >= _LONG_LIVED_S
                if is_long_lived[number]:
                    due[pod] = update
        return sorted(due, key=due.__getitem__, reverse=True)[:allowed]


def _update(pod: PodView, recommended: _Recommendations) -> _Update:
    requested: dict[str, int] = {}
    targets: dict[str, int] = {}
    grows = False
    is_out_of_range = False
    for container in pod.spec.containers:
        name = container.name or ""
        requests = pod.container_requests[name]
        limits = container.resources.limits
        for resource, values in recommended.get(name, {}).items():
            lower, target, upper = values
            if resource in limits:
                limit = amount(resource, limits[resource])
                lower, target, upper = (min(value, limit) for value in values)
            request = requests.get(resource, 0)
            requested[resource] = requested.get(resource, 0) + request
            targets[resource] = targets.get(resource, 0) + int(target)
            grows |= target > request
            is_out_of_range |= not lower <= request <= upper
    change = 0.0
    for resource, target in targets.items():
        change += abs(requested[resource] - target) / (requested[resource] or 1)
    return _Update(grows, change, is_out_of_range)
