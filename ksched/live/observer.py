"""The base class of those who follow a real scheduler's decisions."""

from __future__ import annotations

from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.framework import Decision
from ksched.objects import Pod
from ksched.tables import PodView


class Observer:
    """Is notified of what a scheduler does, and by default ignores it."""

    def attach(self, scheduler: Scheduler) -> None:
        """Follow a new scheduler, which replaces any earlier one."""

    def pod_read(self, pod: Pod) -> None:
        """In shadow mode, record a pod as the api-server stores it."""

    def scheduled(self, decision: Decision) -> None:
        """Record that a pod was bound."""

    def failed(self, decision: Decision, message: str) -> None:
        """Record that a pod was requeued."""

    def preempted(self, victim: PodView, preemptor: PodView) -> None:
        """Record that a pod was deleted for another."""

    def stopped(self, pod: PodView, note: str) -> None:
        """Record that a job policy has moved or suspended a pod."""

    def forget(self, uid: str) -> None:
        """Forget a pod that was deleted."""
