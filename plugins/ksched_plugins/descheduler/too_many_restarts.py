"""RemovePodsHavingTooManyRestarts: pods that may do better on another node."""

from __future__ import annotations

from collections.abc import Iterable

from ksched.framework.descheduling import DeschedulingCycle
from ksched.tables import NodeView, PodView
from ksched_plugins.plugin_args import PluginArgs


class TooManyRestartsArgs(PluginArgs):
    """``podRestartThreshold``: the limit on restarts over all containers. ``includingInitContainers``: count init
    containers too."""

    pod_restart_threshold: int
    including_init_containers: bool = False


class RemovePodsHavingTooManyRestarts:
    """Evicts pods whose containers restart too often, most restarts first."""

    name = "RemovePodsHavingTooManyRestarts"
    Args = TooManyRestartsArgs

    def __init__(self, args: TooManyRestartsArgs) -> None:
        self._args = args

    def deschedule(self, nodes: NodeView, cycle: DeschedulingCycle) -> Iterable[PodView]:
        """Select pods whose restart count has reached the threshold."""
        restarts = [(self._restarts(pod), pod) for pod in nodes.pods()]
        offenders = [(number, pod) for number, pod in restarts if number >= self._args.pod_restart_threshold]
        return [pod for _, pod in sorted(offenders, key=lambda one: -one[0])]

    def _restarts(self, pod: PodView) -> int:
        status = pod.pod.status
        init = status.init_container_statuses if self._args.including_init_containers else ()
        return sum(container.restart_count or 0 for container in (*status.container_statuses, *init))
