"""Graceful eviction of preemption victims.

Upstream: prepareCandidate and prepareCandidateAsync in pkg/scheduler/framework/preemption.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from ksched.cluster.scheduler.event_recorder import EventRecorder
from ksched.cluster.scheduler.port import ClusterPort
from ksched.framework.preempt.nominator import Nominator
from ksched.objects import Condition
from ksched.objects.wellknown import DISRUPTION_TARGET, PREEMPTION_BY_SCHEDULER
from ksched.tables import PodView


@dataclass(slots=True)
class _Round:
    """The outstanding requests and errors of one batch of evictions."""

    outstanding: int
    done: Callable[[list[Exception]], None]
    errors: list[Exception] = field(default_factory=list)

    def answered(self, error: Exception | None) -> None:
        if error is not None:
            self.errors.append(error)
        self.outstanding -= 1
        if not self.outstanding:
            self.done(self.errors)


@dataclass(slots=True)
class _Preemption:
    """An asynchronous preemption; ``last`` is its last victim once the others have been deleted."""

    last: PodView | None = None


class Evictions:
    """Evicts victims for preemptors.

    ``reject_waiting(uid)`` rejects a pod that Permit holds and returns whether it did: such a victim was never bound,
    so there is nothing to delete. ``still_there(pod)`` returns whether the pod exists and is not being deleted.
    ``node_of(uid)`` returns the node that a pod is counted on.
    """

    def __init__(
        self,
        cluster: ClusterPort,
        nominator: Nominator,
        reject_waiting: Callable[[str], bool],
        still_there: Callable[[PodView], bool],
        recorders: Sequence[EventRecorder] = (),
        node_of: Callable[[str], str | None] = lambda uid: None,
    ) -> None:
        self._cluster = cluster
        self._nominator = nominator
        self._reject_waiting = reject_waiting
        self._still_there = still_there
        self._recorders = recorders
        self._node_of = node_of
        self._running: dict[str, _Preemption] = {}
        """By uid of the preemptor: its latest preemption, while victims are being deleted."""

    def start(
        self,
        preemptor: PodView,
        node_name: str,
        victims: Sequence[PodView],
        done: Callable[[list[Exception]], None],
    ) -> None:
        """Evict ``victims``, then call ``done(errors)``; a victim that is already gone is not an error.

        The scheduling cycle blocks until then, so API latency adds to it. Lower-priority pods nominated to the node
        lose their nomination.
        """

        def finish(errors: list[Exception]) -> None:
            if not errors:
                self._clear_lower_nominations(preemptor, node_name)
            done(errors)

        self._evict_all(preemptor, [pod for pod in victims if not self._reject_waiting(pod.uid)], finish)

    def start_async(
        self,
        preemptor: PodView,
        node_name: str,
        victims: Sequence[PodView],
        requeue: Callable[[], object],
        done: Callable[[list[Exception]], None],
    ) -> None:
        """Evict ``victims`` without blocking the scheduler, then call ``done(errors)``.

        ``requeue()`` is called once the preemptor is marked as preempting, so that an event during its attempt cannot
        make it preempt twice. The last victim is deleted after the others. Victims that are being deleted already are
        left alone.
        """
        preemption = self._running[preemptor.uid] = _Preemption()
        requeue()
        self._clear_lower_nominations(preemptor, node_name)
        deleting = [pod for pod in victims if not self._reject_waiting(pod.uid) and not pod.terminating]

        def evict_last(errors: list[Exception]) -> None:
            if errors or not deleting:
                end(errors)
                return
            preemption.last = deleting[-1]
            self._evict_all(preemptor, deleting[-1:], end)

        def end(errors: list[Exception]) -> None:
            # The watch may show the last deletion before it is answered, and the pod may have preempted again since.
            if self._running.get(preemptor.uid) is preemption:
                del self._running[preemptor.uid]
            done(errors)

        self._evict_all(preemptor, deleting[:-1], evict_last)

    def is_running(self, uid: str) -> bool:
        """Return whether the preemptor still has victims to delete, which keeps it out of the queue."""
        if uid not in self._running:
            return False
        last = self._running[uid].last
        return last is None or self._still_there(last)

    def _evict_all(
        self, preemptor: PodView, victims: Sequence[PodView], done: Callable[[list[Exception]], None]
    ) -> None:
        """Evict ``victims`` in parallel, then call ``done(errors)``; immediately if there are none."""
        if not victims:
            done([])
        running = _Round(len(victims), done)
        for victim in victims:
            self._evict(preemptor, victim, running)

    def _evict(self, preemptor: PodView, victim: PodView, running: _Round) -> None:
        condition = Condition.model_construct(
            type=DISRUPTION_TARGET,
            status="True",
            reason=PREEMPTION_BY_SCHEDULER,
            message=f"{preemptor.scheduler_name}: preempting to accommodate a higher priority pod",
        )

        if self._recorders and not victim.node_name:  # the watch has yet to confirm its binding
            victim = victim.on_node(self._node_of(victim.uid) or "")

        def finish(deleted: bool, error: Exception | None) -> None:
            if deleted:
                for recorder in self._recorders:
                    recorder.preempted(victim, preemptor)
            running.answered(error)

        self._cluster.evict(victim, condition, finish)

    def _clear_lower_nominations(self, preemptor: PodView, node_name: str) -> None:
        """Clear the nominations of lower-priority pods to the node; the scheduler learns of it through its watch."""
        for pod in self._nominator.pods_on(node_name):
            if pod.priority < preemptor.priority and pod.pod.status.nominated_node_name:
                self._cluster.nominate(pod, None)
