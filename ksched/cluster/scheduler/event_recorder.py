"""The scheduler's Kubernetes events. Served and real clusters record them; replays do not."""

from __future__ import annotations

from abc import abstractmethod
from typing import NamedTuple, Protocol

from ksched.framework import Decision
from ksched.tables import PodView


class EventRecorder(Protocol):
    """A receiver of scheduling outcomes."""

    def scheduled(self, decision: Decision) -> None:
        """Record that the pod was bound to ``decision.node``."""

    def failed(self, decision: Decision, message: str) -> None:
        """Record that the pod was requeued, with the reason in ``message``."""

    def preempted(self, victim: PodView, preemptor: PodView) -> None:
        """Record that ``victim`` was deleted for ``preemptor``."""


class PodEvent(NamedTuple):
    """An event about a pod in kube-scheduler's words; ``kind`` is Normal or Warning."""

    pod: PodView
    scheduler: str
    kind: str
    reason: str
    action: str
    note: str
    related: PodView | None = None


class EventWriter(EventRecorder, Protocol):
    """A recorder that passes each outcome to :meth:`write` as a :class:`PodEvent`."""

    def scheduled(self, decision: Decision) -> None:
        pod = decision.pod
        note = f"Successfully assigned {pod.namespace}/{pod.name} to {decision.node}"
        self.write(PodEvent(pod, pod.scheduler_name, "Normal", "Scheduled", "Binding", note))

    def failed(self, decision: Decision, message: str) -> None:
        pod = decision.pod
        self.write(PodEvent(pod, pod.scheduler_name, "Warning", "FailedScheduling", "Scheduling", message))

    def preempted(self, victim: PodView, preemptor: PodView) -> None:
        note = f"Preempted by pod {preemptor.uid} on node {victim.pod.spec.node_name}"
        self.write(PodEvent(victim, preemptor.scheduler_name, "Normal", "Preempted", "Preempting", note, preemptor))

    @abstractmethod
    def write(self, event: PodEvent) -> None:
        """Write the event."""
