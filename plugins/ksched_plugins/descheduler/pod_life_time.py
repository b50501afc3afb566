"""PodLifeTime: evict pods by age and status."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

from pydantic import NonNegativeInt, model_validator

from ksched.framework.descheduling import DeschedulingCycle
from ksched.objects.machinery.meta import Condition
from ksched.tables import NodeView, PodView
from ksched_plugins.descheduler.selection import Names, SelectingArgs, container_statuses, exits, reasons
from ksched_plugins.plugin_args import PluginArgs

State = Literal[
    "Pending", "Running", "Succeeded", "Failed", "Unknown",
    "NodeAffinity", "NodeLost", "Shutdown", "UnexpectedAdmissionError",
    "PodInitializing", "ContainerCreating", "ImagePullBackOff", "CrashLoopBackOff", "CreateContainerConfigError",
    "ErrImagePull", "CreateContainerError", "InvalidImageName",
    "OOMKilled", "Error", "Completed", "DeadlineExceeded", "Evicted", "ContainerCannotRun", "StartError",
]  # fmt: skip
"""Phases, and the reasons of pods, of waiting containers and of terminated ones."""


class ConditionFilter(PluginArgs):
    """Matches a pod condition that has all the values given. ``type``: the condition's type, such as Ready. ``status``:
    True, False or Unknown. ``reason``: the condition's reason. ``minTimeSinceLastTransitionSeconds``: the minimum time
    since the condition changed."""

    type: str = ""
    status: str = ""
    reason: str = ""
    min_time_since_last_transition_seconds: NonNegativeInt | None = None

    @model_validator(mode="after")
    def _not_empty(self) -> ConditionFilter:
        if not (self.type or self.status or self.reason) and self.min_time_since_last_transition_seconds is None:
            raise ValueError("set at least one of type, status, reason and minTimeSinceLastTransitionSeconds")
        return self

    def matches(self, condition: Condition, cycle: DeschedulingCycle) -> bool:
        """Test one condition of a pod."""
        least, changed = self.min_time_since_last_transition_seconds, condition.last_transition_time
        return (
            self.type in ("", condition.type)
            and self.status in ("", condition.status)
            and self.reason in ("", condition.reason)
            and (least is None or (changed is not None and cycle.seconds_since(changed) >= least))
        )


class PodLifeTimeArgs(SelectingArgs):
    """A pod must meet every criterion given. ``maxPodLifeTimeSeconds``: only older pods are evicted. ``states``: phases
    or reasons, of which one must match. ``conditions``: pod conditions, of which one must match. ``exitCodes``:
    container exit codes, of which one must match. ``ownerKinds``: selects pods by their owner's kind, such as Job.
    ``includingInitContainers``: also check init containers. ``includingEphemeralContainers``: also check the states of
    ephemeral containers."""

    max_pod_life_time_seconds: int | None = None
    states: tuple[State, ...] = ()
    conditions: tuple[ConditionFilter, ...] = ()
    exit_codes: tuple[int, ...] = ()
    owner_kinds: Names = Names()
    including_init_containers: bool = False
    including_ephemeral_containers: bool = False

    @model_validator(mode="after")
    def _some_criterion(self) -> PodLifeTimeArgs:
        if self.max_pod_life_time_seconds is None and not (self.states or self.conditions or self.exit_codes):
            raise ValueError("set at least one of maxPodLifeTimeSeconds, states, conditions and exitCodes")
        return self

    def upstream_errors(self) -> list[str]:
        """List what upstream's validation objects to."""
        return ["maxPodLifeTimeSeconds must not be negative"] if (self.max_pod_life_time_seconds or 0) < 0 else []


class PodLifeTime:
    """Evicts pods by age and status, the oldest first."""

    name = "PodLifeTime"
    Args = PodLifeTimeArgs

    def __init__(self, args: PodLifeTimeArgs) -> None:
        self._args = args

    def deschedule(self, nodes: NodeView, cycle: DeschedulingCycle) -> Iterable[PodView]:
        """Select among the pods that have a node, finished ones included."""
        found = [pod for pod in (*nodes.pods(), *cycle.finished_pods()) if self._matches(pod, cycle)]
        return sorted(found, key=cycle.age_s, reverse=True)

    def _matches(self, pod: PodView, cycle: DeschedulingCycle) -> bool:
        args, status = self._args, pod.pod.status
        init, ephemeral = args.including_init_containers, args.including_ephemeral_containers
        states = {status.phase, *reasons(pod, container_statuses(pod, init=init, ephemeral=ephemeral))}
        codes = {one.exit_code for one in exits(container_statuses(pod, init=init))}
        conditions = (wanted.matches(one, cycle) for wanted in args.conditions for one in status.conditions)
        return (
            args.selects(pod)
            and args.owner_kinds.admits(*(owner.kind for owner in pod.pod.metadata.owner_references))
            and (args.max_pod_life_time_seconds is None or int(cycle.age_s(pod)) > args.max_pod_life_time_seconds)
            and (not args.states or not states.isdisjoint(args.states))
            and (not args.exit_codes or not codes.isdisjoint(args.exit_codes))
            and (not args.conditions or any(conditions))
        )
