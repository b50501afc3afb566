"""Carrying out a preemption: victims are marked and deleted through the api-server, gracefully.

Upstream: prepareCandidate and prepareCandidateAsync in pkg/scheduler/framework/preemption.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from ksched.cluster.apiserver.client import Client
from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.scheduler.event_recorder import EventRecorder
from ksched.framework.preempt.nominator import Nominator
from ksched.objects import Condition, Pod
from ksched.objects.machinery.meta import with_condition
from ksched.objects.wellknown import DISRUPTION_TARGET, PREEMPTION_BY_SCHEDULER
from ksched.tables import PodView


@dataclass(slots=True)
class _Round:
    """The victims of one preemption: how many answers are outstanding and what went wrong."""

    outstanding: int
    done: Callable[[list[ApiError]], None]
    errors: list[ApiError] = field(default_factory=list)

    def answered(self, error: ApiError | None) -> None:
        # A conflict is a failed uid precondition: the victim is gone, and its replacement has the name.
        if error is not None and not error.is_not_found and not error.is_conflict:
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

    ``reject_waiting(uid)`` refuses a pod that Permit holds and says whether it did: such a victim was never bound, so
    there is nothing to delete. ``still_there(pod)`` says whether the pod exists and is not being deleted.
    """

    def __init__(
        self,
        client: Client,
        nominator: Nominator,
        reject_waiting: Callable[[str], bool],
        still_there: Callable[[PodView], bool],
        recorders: Sequence[EventRecorder] = (),
    ) -> None:
        self._client = client
        self._nominator = nominator
        self._reject_waiting = reject_waiting
        self._still_there = still_there
        self._recorders = recorders
        self._running: dict[str, _Preemption] = {}
        """By uid of the preemptor: its latest preemption, while victims are being deleted."""

    def start(
        self,
        preemptor: PodView,
        node_name: str,
        victims: Sequence[PodView],
        done: Callable[[list[ApiError]], None],
    ) -> None:
        """Evict ``victims`` and call ``done(errors)`` when all is answered; a victim already gone is no error.

        The scheduling cycle waits for that, so latencies of the api-server are time the scheduler spends. Pods of lower
        priority nominated to the node lose their nomination: the room is taken.
        """

        def finish(errors: list[ApiError]) -> None:
            if not errors:
                self._withdraw_below(preemptor, node_name)
            done(errors)

        self._evict_all(preemptor, [pod for pod in victims if not self._reject_waiting(pod.uid)], finish)

    def start_beside(
        self,
        preemptor: PodView,
        node_name: str,
        victims: Sequence[PodView],
        requeue: Callable[[], object],
        done: Callable[[list[ApiError]], None],
    ) -> None:
        """Evict ``victims`` while the scheduler goes on, and call ``done(errors)`` when all is answered.

        ``requeue()`` is called once the preemptor is marked as preempting, so that an event during its attempt cannot
        make it preempt twice. The last victim is deleted after the others. Victims that are being deleted already are
        left alone.
        """
        preemption = self._running[preemptor.uid] = _Preemption()
        requeue()
        self._withdraw_below(preemptor, node_name)
        deleting = [pod for pod in victims if not self._reject_waiting(pod.uid) and not pod.terminating]

        def evict_last(errors: list[ApiError]) -> None:
            if errors or not deleting:
                end(errors)
                return
            preemption.last = deleting[-1]
            self._evict_all(preemptor, deleting[-1:], end)

        def end(errors: list[ApiError]) -> None:
            # The watch may show the last deletion before it is answered, and the pod may have preempted again since.
            if self._running.get(preemptor.uid) is preemption:
                del self._running[preemptor.uid]
            done(errors)

        self._evict_all(preemptor, deleting[:-1], evict_last)

    def is_running(self, uid: str) -> bool:
        """Whether victims of this preemptor are still to be deleted: until then it stays out of the queue."""
        if uid not in self._running:
            return False
        last = self._running[uid].last
        return last is None or self._still_there(last)

    def _evict_all(
        self, preemptor: PodView, victims: Sequence[PodView], done: Callable[[list[ApiError]], None]
    ) -> None:
        """Evict ``victims`` at once; ``done(errors)`` is called when all is answered, without victims immediately."""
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

        def mark(pod: Pod) -> Pod:
            return pod.replaced(status=pod.status.replaced(conditions=with_condition(pod.status.conditions, condition)))

        def marked(result: object, error: ApiError | None) -> None:
            if error is not None:
                running.answered(error)
                return
            self._client.delete(Pod, victim.namespace, victim.name, deleted, uid=victim.uid)

        def deleted(result: object, error: ApiError | None) -> None:
            if error is None:
                for recorder in self._recorders:
                    recorder.preempted(victim, preemptor)
            running.answered(error)

        self._client.patch(Pod, victim.namespace, victim.name, mark, marked, subresource="status", uid=victim.uid)

    def _withdraw_below(self, preemptor: PodView, node_name: str) -> None:
        """Clear the nominations of less important pods to the node; the scheduler learns of it through its watch."""
        for pod in self._nominator.pods_on(node_name):
            if pod.priority < preemptor.priority and pod.pod.status.nominated_node_name:
                self._client.patch(Pod, pod.namespace, pod.name, _not_nominated, subresource="status", uid=pod.uid)


def _not_nominated(pod: Pod) -> Pod:
    return pod.replaced(status=pod.status.replaced(nominated_node_name=None))
