"""RemovePodsHavingTooManyRestarts: pods that may do better on another node."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

from ksched.framework.descheduling import DeschedulingCycle
from ksched.tables import NodeView, PodView
from ksched_plugins.descheduler.selection import SelectingArgs, container_statuses, reasons


class TooManyRestartsArgs(SelectingArgs):
    """``podRestartThreshold``: the limit on restarts over all containers. ``includingInitContainers``: count init
    containers too. ``states``: only pods in one of these states."""

    pod_restart_threshold: int
    including_init_containers: bool = False
    states: tuple[Literal["Running", "CrashLoopBackOff"], ...] = ()

    def upstream_errors(self) -> list[str]:
        """List what upstream's validation objects to."""
        return ["podRestartThreshold must be at least 1"] if self.pod_restart_threshold < 1 else []


class RemovePodsHavingTooManyRestarts:
    """Evicts pods whose containers restart too often; on each node, most restarts first."""

    name = "RemovePodsHavingTooManyRestarts"
    Args = TooManyRestartsArgs

    def __init__(self, args: TooManyRestartsArgs) -> None:
        self._args = args

    def deschedule(self, nodes: NodeView, cycle: DeschedulingCycle) -> Iterable[PodView]:
        """Select pods whose restart count has reached the threshold, finished ones included."""
        pods = [pod for pod in (*nodes.pods(), *cycle.finished_pods()) if self._matches(pod)]
        offenders = [pod for pod in pods if self._restarts(pod) >= self._args.pod_restart_threshold]
        return sorted(offenders, key=lambda pod: (pod.pod.spec.node_name or "", -self._restarts(pod)))

    def _matches(self, pod: PodView) -> bool:
        args = self._args
        states = {pod.pod.status.phase, *reasons(pod, container_statuses(pod, init=args.including_init_containers))}
        return args.selects(pod) and (not args.states or not states.isdisjoint(args.states))

    def _restarts(self, pod: PodView) -> int:
        return sum(one.restart_count or 0 for one in container_statuses(pod, init=self._args.including_init_containers))
