"""Observers follow a real scheduler's decisions, for its log, events and metrics. None of them can stop it."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.framework import Decision
from ksched.live.diagnostics import describe_with_place
from ksched.objects import Pod
from ksched.tables import PodView


class Observer:
    """Is notified of what a scheduler does, and by default ignores it."""

    def attach(self, scheduler: Scheduler) -> None:
        """Follow a new scheduler, which replaces any earlier one."""

    def rebuilding(self) -> None:
        """Record that an error has ended the scheduler, so that a new one follows."""

    def pod_read(self, pod: Pod) -> None:
        """In shadow mode, record a pod as the api-server stores it."""

    def enqueued(self, uid: str) -> None:
        """Record that a pod has entered the active queue, or that of a job policy. It may do so again."""

    def decided(self, decision: Decision) -> None:
        """Record the end of a scheduling cycle."""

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


class Observers(Observer):
    """Notifies each of ``observers``. One that raises loses that notification, and ``warn`` gets its error."""

    def __init__(self, observers: Sequence[Observer], warn: Callable[[str], object]) -> None:
        self._observers = observers
        self._warn = warn

    def attach(self, scheduler: Scheduler) -> None:
        self._notify(lambda observer: observer.attach(scheduler))

    def rebuilding(self) -> None:
        self._notify(lambda observer: observer.rebuilding())

    def pod_read(self, pod: Pod) -> None:
        self._notify(lambda observer: observer.pod_read(pod))

    def enqueued(self, uid: str) -> None:
        self._notify(lambda observer: observer.enqueued(uid))

    def decided(self, decision: Decision) -> None:
        self._notify(lambda observer: observer.decided(decision))

    def scheduled(self, decision: Decision) -> None:
        self._notify(lambda observer: observer.scheduled(decision))

    def failed(self, decision: Decision, message: str) -> None:
        self._notify(lambda observer: observer.failed(decision, message))

    def preempted(self, victim: PodView, preemptor: PodView) -> None:
        self._notify(lambda observer: observer.preempted(victim, preemptor))

    def stopped(self, pod: PodView, note: str) -> None:
        self._notify(lambda observer: observer.stopped(pod, note))

    def forget(self, uid: str) -> None:
        self._notify(lambda observer: observer.forget(uid))

    def _notify(self, call: Callable[[Observer], object]) -> None:
        for observer in self._observers:
            try:
                call(observer)
            except Exception as error:
                self._warn(f"a log line, event or metric was lost after {describe_with_place(error)}")
