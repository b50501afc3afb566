"""SchedulingGates: a pod with gates stays out of the queue until all of them are removed.

Upstream: pkg/scheduler/framework/plugins/schedulinggates/scheduling_gates.go
"""

from __future__ import annotations

from collections.abc import Sequence

from ksched.framework import Action, ClusterEvent, EventToRegister, Status
from ksched.framework.events import TARGET_POD
from ksched.tables import PodView


class SchedulingGates:
    """Keeps a pod out of the active queue while it has ``spec.schedulingGates``."""

    name = "SchedulingGates"
    node_local = True

    def skips(self, point: str, pod: PodView) -> bool:
        """Skip pods without gates."""
        return not pod.spec.scheduling_gates

    def pre_enqueue(self, pod: PodView) -> Status | None:
        """Name the gates that are left."""
        gates = pod.spec.scheduling_gates
        if not gates:
            return None
        names = " ".join(gate.name or "" for gate in gates)
        return Status.unschedulable(f"waiting for scheduling gates: [{names}]", resolvable=False)

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry when the pod's last gate is removed."""
        return (EventToRegister(ClusterEvent(TARGET_POD, Action.UPDATE_POD_SCHEDULING_GATES_ELIMINATED)),)
