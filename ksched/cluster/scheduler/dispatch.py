"""How pending pods reach their scheduling cycles. A scheduler has one dispatcher at a time."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ksched.cluster.scheduler.attempt import Considered
from ksched.framework import Outcome, QueuedPod, Status
from ksched.tables import PodView

if TYPE_CHECKING:
    from ksched.cluster.scheduler.scheduler import Scheduler


class Dispatcher:
    """Sends every pod through the queue, and lets the scheduler decide as soon as it has popped one."""

    takes_pods = True
    is_called_next = False
    """Whether the event under way ends with :meth:`proceed`, which saves an event of its own."""

    def bypass(self, pods: Sequence[PodView]) -> bool:
        """Return whether the dispatcher itself will place or queue these pods, which have not been tried."""
        return False

    def proceed(self) -> None:
        """Deal with the pods that have bypassed the queue since ``is_called_next`` was set."""

    def hold(self, queued: QueuedPod) -> bool:
        """Return whether the dispatcher keeps a popped pod, to :meth:`Scheduler.conclude` its cycle later."""
        return False


class Passive(Dispatcher):
    """Leaves pending pods to an external scheduler. The modelled one only keeps its cache current."""

    takes_pods = False


class Stepper(Dispatcher):
    """Pauses a scheduler before every decision. Time must not advance while a pod is ``held``.

    Results are unchanged, because a decision is the last action of its event.
    """

    def __init__(self, scheduler: Scheduler) -> None:
        self.held: QueuedPod | None = None
        self._scheduler, scheduler.dispatcher = scheduler, self

    def hold(self, queued: QueuedPod) -> bool:
        self.held = queued
        return True

    def consider(self, top: int) -> Considered | None:
        """Evaluate the held pod without applying the decision; None if it is scheduled with its group."""
        assert self.held is not None
        return self._scheduler.consider(self.held, top)

    def decide(self, considered: Considered | None = None, rejection: Status | None = None) -> None:
        """Schedule the held pod, apply the ``considered`` decision, or requeue the pod after a ``rejection`` of it."""
        queued, self.held = self.held, None
        if queued is None:
            raise RuntimeError("no pod is held")
        if considered is not None and rejection is not None:
            decision = considered.decision
            decision.outcome, decision.node, decision.score = Outcome.UNSCHEDULABLE, None, None
        self._scheduler.conclude(queued, considered, rejection)
        self._scheduler.run_due_cycles()
