"""PodLifeTime: evict pods above a maximum age."""

from __future__ import annotations

from collections.abc import Iterable

from ksched.framework.descheduling import DeschedulingCycle
from ksched.tables import NodeView, PodView
from ksched_plugins.plugin_args import PluginArgs


class PodLifeTimeArgs(PluginArgs):
    """Pods older than ``maxPodLifeTimeSeconds``; with ``states`` only those in one of these phases."""

    max_pod_life_time_seconds: int
    states: tuple[str, ...] = ()


class PodLifeTime:
    """Evicts old pods, the oldest first."""

    name = "PodLifeTime"
    Args = PodLifeTimeArgs

    def __init__(self, args: PodLifeTimeArgs) -> None:
        self._args = args

    def deschedule(self, nodes: NodeView, cycle: DeschedulingCycle) -> Iterable[PodView]:
        """Select pods by their age since creation."""
        states, limit = self._args.states, self._args.max_pod_life_time_seconds
        old = [pod for pod in nodes.pods() if cycle.age_s(pod) > limit]
        old = [pod for pod in old if not states or pod.pod.status.phase in states]
        return sorted(old, key=cycle.age_s, reverse=True)
