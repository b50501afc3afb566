"""Keeps :class:`ksched.framework.gangs.Gangs` current from the scheduler's watches."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ksched.cluster.apiserver.informer import Informer
from ksched.framework.gangs import is_leaving
from ksched.objects import Pod
from ksched.objects.wellknown import GANG, SUCCEEDED
from ksched.tables import PodView

if TYPE_CHECKING:
    from ksched.cluster.scheduler.scheduler import Scheduler


class GangMembers:
    """Follows the pods that have the gang annotation.

    The scheduler's own watch does not show how a pod ended, so the first gang starts a watch of succeeded pods.
    """

    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler = scheduler
        self._gangs = scheduler.objects.gangs
        self._successes: Informer[Pod] | None = None

    def put(self, pod: Pod) -> None:
        """Record a member that was added or updated."""
        self._gangs.put(PodView(pod))
        if self._successes is None:
            self._successes = self._scheduler.client.informer(
                Pod, field_selector=f"status.phase={SUCCEEDED}", on_add=self._succeeded
            )

    def remove(self, pod: Pod) -> None:
        """Record a member that has ended or was deleted."""
        self._gangs.remove(PodView(pod))
        interrupted = self._successes is not None and self._successes.is_lost
        if (interrupted or self._scheduler.pods.is_lost) and pod.spec.node_name and not is_leaving(pod):
            # The pod may be deleted before the watch resumes. If it did fail, its replacement corrects this.
            self._succeeded(pod)

    def _succeeded(self, pod: Pod) -> None:
        if GANG not in pod.metadata.annotations:
            return
        member = PodView(pod)
        self._gangs.record_success(member)
        if pending := self._gangs.pending(member):
            self._scheduler.progress.version += 1
            self._scheduler.queue.activate(pending)
            self._scheduler.wake()
