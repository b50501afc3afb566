"""The Job controller's effects on the Jobs of a trace, whose pods all run in parallel and never exhaust their retries.

A Job is synced one batch period after an event, unless a sync is due earlier. The syncs decide when a pod is replaced
and when finished pods are deleted, so their times and order are those of :mod:`ksched.cluster.controllers.jobs.job`.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import zip_longest
from operator import attrgetter

from ksched.cluster.cluster import Cluster
from ksched.cluster.controllers.common.pods import is_terminating
from ksched.cluster.controllers.jobs.failures import Failures
from ksched.cluster.controllers.jobs.job import MAX_PODS_PER_SYNC
from ksched.cluster.controllers.jobs.tracking import MAX_UNCOUNTED, TRACKING_FINALIZER
from ksched.cluster.priorities import RECONCILE
from ksched.objects import Job, ObjectMeta, OwnerReference, Pod, PodSpec, PodTemplateSpec
from ksched.objects.apis.batch import job_labels
from ksched.objects.machinery.base import IdentityCache
from ksched.objects.wellknown import COMPLETION_INDEX, DEFAULT_NAMESPACE, SUCCEEDED
from ksched.runs.direct.store import NeedsFullModel, PodStore, StoredPod
from ksched.sim.kernel import SECOND
from ksched.tables.pod_view import completion_index

_REFERENCE = OwnerReference(
    api_version=Job.API_VERSION, kind=Job.KIND, name="", uid="", controller=True, block_owner_deletion=True
)
# Copies are cheapest if they set no field for the first time.
_METADATA = ObjectMeta(namespace=DEFAULT_NAMESPACE, generation=1, finalizers=(TRACKING_FINALIZER,)).replaced(
    name=None, generate_name=None, uid=None, creation_timestamp=None, labels={}, annotations={}, owner_references=()
)
_POD = Pod(metadata=_METADATA)
_NO_FAILURES = Failures()
_ORDER = attrgetter("order")


class TraceJob:
    """The state of one Job."""

    __slots__ = (
        "annotations",
        "blank",
        "controller",
        "due",
        "failed",
        "failures",
        "has_changed",
        "is_timed",
        "labels",
        "last_success",
        "left",
        "name",
        "order",
        "owners",
        "pods",
        "size",
        "vacant",
    )

    def __init__(self, controller: Jobs, name: str, uid: str, template: ObjectMeta, blank: Pod, size: int) -> None:
        self.controller = controller
        self.name = name
        self.blank = blank
        self.labels = job_labels(name, uid) | template.labels
        self.annotations = template.annotations
        self.owners = (_REFERENCE.replaced(name=name, uid=uid),)
        self.size = self.left = size
        """Completions in all, and those still missing."""
        self.pods: dict[StoredPod, None] = {}
        self.vacant = list(range(MAX_PODS_PER_SYNC, size))
        """Indexes that need a pod."""
        self.failures = _NO_FAILURES
        self.failed: dict[StoredPod, int] = {}
        """Pods that were interrupted since the last sync, with the time in their status."""
        self.last_success: int | None = None
        """When a pod last succeeded since the last sync."""
        self.has_changed = False
        """Whether the next sync would write the Job's status."""
        self.due = self.order = 0
        """The time of the next sync, if that is in the future, and its rank among the syncs of that instant."""
        self.is_timed = False
        """Whether an event is scheduled for that sync. One that would do nothing needs none."""

    def pod_changed(self, stored: StoredPod, old: Pod) -> None:
        """Count a pod that has started, succeeded or was interrupted, and request a sync."""
        pod, controller = stored.pod, self.controller
        now = controller.kernel.now
        if pod.metadata.deletion_timestamp is not None:
            if old.metadata.deletion_timestamp is None:
                self.failed[stored] = now - now % SECOND
                self.vacant.append(_index(stored))
        elif pod.status.phase == SUCCEEDED:
            self.left -= 1
            self.last_success = now - now % SECOND
        elif not pod.spec.node_name:
            return
        self.has_changed = True
        controller.sync_at(self, now + controller.batch_period)


class Jobs:
    """Creates the pods of Jobs, replaces interrupted ones after a back-off, and deletes Jobs that are complete."""

    def __init__(self, cluster: Cluster, store: PodStore) -> None:
        self.kernel = cluster.kernel
        self.batch_period = cluster.config.controllers.job_sync_batch
        self._config = cluster.config.controllers
        self._names = cluster.api.names
        self._processes = cluster.processes
        self._store = store
        self._jobs: dict[str, TraceJob] = {}
        self._blanks: IdentityCache[PodSpec, Pod] = IdentityCache()
        self._due: dict[int, dict[TraceJob, None]] = {}
        self._requests = 0

    def create(self, name: str, template: PodTemplateSpec, size: int) -> None:
        """Create a Job and its first pods."""
        if name in self._jobs:
            raise NeedsFullModel(f"two Jobs are named {name}")
        spec = template.spec
        blank = self._blanks.get(spec)
        if blank is None:
            blank = self._blanks.put(spec, _POD.replaced(spec=spec, status=_POD.status))
        job = self._jobs[name] = TraceJob(self, name, self._names.uid(), template.metadata, blank, size)
        for index in range(size - len(job.vacant)):
            self._create_pod(job, index)
        self.sync_at(job, self.kernel.now + self.batch_period)

    def delete(self, name: str) -> list[StoredPod]:
        """Delete a Job and return its pods, which now have no owner."""
        job = self._jobs.pop(name)
        self._cancel_sync(job)
        for stored in job.pods:
            stored.owner = None
        return list(job.pods)

    def _create_pod(self, job: TraceJob, index: int) -> None:
        prefix, labels, annotations = f"{job.name}-", job.labels, job.annotations
        if job.size > 1:
            mark = {COMPLETION_INDEX: str(index)}
            prefix, labels, annotations = f"{prefix}{index}-", labels | mark, annotations | mark
        self._store.generate(
            job.blank, job, prefix, labels=labels, annotations=annotations, owner_references=job.owners
        )

    # -- syncs ----------------------------------------------------------------------------------------------

    def sync_at(self, job: TraceJob, time: int) -> None:
        """Request a sync, unless one is due by then."""
        if not self.kernel.now < job.due <= time:
            if job.is_timed:
                self._cancel_sync(job)
            self._requests += 1
            job.due, job.order = time, self._requests
        if not job.is_timed and (job.has_changed or job.vacant):
            job.is_timed = True
            if job.due in self._due:
                self._due[job.due][job] = None
            else:
                self._due[job.due] = {job: None}
                self.kernel.call_at(job.due, self._sync_due, priority=RECONCILE)

    def _cancel_sync(self, job: TraceJob) -> None:
        self._due.get(job.due, {}).pop(job, None)
        job.is_timed = False

    def _sync_due(self) -> None:
        """Sync the Jobs of this instant. Those that write take a worker each, and so proceed in groups."""
        group: list[tuple[TraceJob, list[int]]] = []
        for job in sorted(self._due.pop(self.kernel.now), key=_ORDER):
            job.is_timed = False
            if job.failed or job.failures.number:
                job.failures = job.failures.after(job.last_success, list(job.failed.values()))
            job.last_success = None
            indexes = self._take_vacancies(job) if job.vacant else []
            if indexes or job.has_changed:
                group.append((job, indexes))
                if len(group) == self._config.workers:
                    self._write(group)
                    group = []
        if group:
            self._write(group)

    def _take_vacancies(self, job: TraceJob) -> list[int]:
        """Return the indexes that get a pod now: none during a back-off."""
        now = self.kernel.now
        if wait := job.failures.wait(now, self._config.job_backoff, self._config.job_max_backoff):
            self.sync_at(job, now + max(wait, self.batch_period))
            return []
        job.vacant.sort()
        indexes, job.vacant = job.vacant[:MAX_PODS_PER_SYNC], job.vacant[MAX_PODS_PER_SYNC:]
        return indexes

    def _write(self, group: list[tuple[TraceJob, list[int]]]) -> None:
        """Apply concurrent syncs, each given with the indexes that it creates pods for."""
        concurrent = []
        for job, indexes in group:
            job.has_changed = False
            if indexes or job.failed:
                concurrent.append(self._pod_writes(job, indexes))
        if concurrent:
            for _ in zip_longest(*concurrent):
                pass
            # Each sync's first write requests the next sync, and pods and Jobs arrive through separate watches.
            pods_first = bool(group[0][1])
            group.sort(key=lambda sync: bool(sync[1]) != pods_first)
        for job, _ in group:
            if job.left:
                self.sync_at(job, self.kernel.now + self.batch_period)
                continue
            del self._jobs[job.name]
            self._processes.discard(job.name)
            for stored in list(job.pods):
                self._store.remove(stored)

    def _pod_writes(self, job: TraceJob, indexes: list[int]) -> Iterator[None]:
        """Create pods in batches of 1, 2, 4 ... and release the failed ones. Yield for each round trip."""
        size = 1
        while size <= len(indexes):
            for index in indexes[size - 1 : 2 * size - 1]:
                self._create_pod(job, index)
            size *= 2
            yield
        yield  # the Job's status
        if len(job.failed) >= MAX_UNCOUNTED:
            raise NeedsFullModel(f"Job {job.name} loses {MAX_UNCOUNTED} or more pods at once")
        for stored in sorted(job.failed, key=_index):
            job.has_changed |= is_terminating(stored.pod)  # the status has counted it as such
            self._store.remove_finalizers(stored)
        job.failed.clear()


def _index(stored: StoredPod) -> int:
    return completion_index(stored.pod.metadata.annotations)
