"""Step through a scheduler's decisions, for inspection and for learners."""

from __future__ import annotations

from ksched.cluster.scheduler.attempt import Considered
from ksched.cluster.scheduler.dispatch import Dispatcher
from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.framework import Outcome, QueuedPod, Status


class Stepper(Dispatcher):
    """Pauses a scheduler before every decision. Time must not advance while a pod is ``held``.

    Results are unchanged, because a decision is the last action of its event.
    """

    def __init__(self, scheduler: Scheduler) -> None:
        self.held: QueuedPod | None = None
        self._scheduler = scheduler
        scheduler.state.dispatcher = self

    def hold(self, queued: QueuedPod) -> bool:
        self.held = queued
        return True

    def consider(self, top: int) -> Considered | None:
        """Evaluate the held pod without applying the decision; None if it is scheduled with its group."""
        assert self.held is not None
        return self._scheduler.consider(self.held, top)

    def decide(self, considered: Considered | None = None, rejection: Status | None = None) -> None:
        """Schedule the held pod, apply the ``considered`` decision, or requeue the pod after a ``rejection`` of it."""
        queued = self.held
        if queued is None:
            raise RuntimeError("no pod is held")
        self.held = None
        if considered is None:
            self._scheduler.decide(queued)
        else:
            if rejection is not None:
                considered.decision.outcome = Outcome.UNSCHEDULABLE
                considered.decision.node = None
                considered.decision.score = None
            self._scheduler.conclude(queued, considered, rejection)
        self._scheduler.loop.run_due_cycles()
