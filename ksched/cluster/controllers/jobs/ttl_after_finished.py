"""The controller that deletes finished Jobs (pkg/controller/ttlafterfinished)."""

from __future__ import annotations

from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.workqueue import Steps, if_found
from ksched.cluster.controllers.jobs.tracking import (
    finished_condition,
)
from ksched.objects.apis.batch import Job
from ksched.sim.kernel import SECOND


class TTLAfterFinishedController(Controller):
    """Deletes Jobs after ``ttlSecondsAfterFinished``. Keys are ``namespace/name``."""

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._jobs = context.informer(Job)
        self._jobs.follow(self._enqueue)

    def _enqueue(self, job: Job) -> None:
        if self._left(job) is not None:
            self.queue.add(job.key)

    def _left(self, job: Job) -> int | None:
        """Return the ns until the Job expires, or None if it is unfinished, is being deleted or has no TTL."""
        condition, ttl = finished_condition(job), job.spec.ttl_seconds_after_finished
        if ttl is None or condition is None or not condition.last_transition_time or job.metadata.deletion_timestamp:
            return None
        return self._clock.parse(condition.last_transition_time) + ttl * SECOND - self._kernel.now

    def sync(self, key: str) -> Steps:
        """Delete an expired Job, or requeue it for its expiry."""
        namespace, _, name = key.partition("/")
        job = self._jobs.get(namespace, name)
        if job is None or not self._too_old(job):
            return
        # The informer may be stale: reread before an irreversible action.
        fresh = yield from if_found(self._client.get, Job, namespace, name)
        if fresh is None or not self._too_old(fresh):
            return
        yield from if_found(self._client.delete, Job, namespace, name, uid=fresh.metadata.uid, propagation="Foreground")

    def _too_old(self, job: Job) -> bool:
        left = self._left(job)
        if left is not None and left > 0:
            self.queue.add_after(job.key, left)
        return left is not None and left <= 0
