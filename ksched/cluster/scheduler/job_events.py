"""Follow the events of pods in the job store, and ask for the steps that they need."""

from __future__ import annotations

from collections.abc import Container

from ksched.cluster.scheduler.elastic_workers import ElasticWorkers
from ksched.cluster.scheduler.job_reports import JobReports
from ksched.cluster.scheduler.plan_trigger import PlanTrigger
from ksched.cluster.scheduler.state import SchedulerState
from ksched.framework.jobs.planner import JobPlanner
from ksched.framework.jobs.states import ADMITTED, RUNNING, STALLED
from ksched.framework.jobs.store import Job
from ksched.objects import Pod
from ksched.objects.apis.devices import ResourceClaim
from ksched.objects.scaling import WORKER_OF
from ksched.tables import PodView


class JobEvents:
    """The handlers of a job level. ``profiles`` are the scheduler names that have job policies."""

    def __init__(
        self,
        state: SchedulerState,
        planner: JobPlanner,
        trigger: PlanTrigger,
        reports: JobReports,
        workers: ElasticWorkers,
        profiles: Container[str],
    ) -> None:
        self._state = state
        self._kernel = state.kernel
        self._profiles = profiles
        self._planner = planner
        self._store = planner.store
        self._trigger = trigger
        self._workers = workers
        self._reports = reports
        self.offered: set[int] = set()
        """The ids of the jobs that PostFilter plugins have seen since a pod last ended."""
        self._without_claims: dict[str, PodView] = {}
        """By uid, the pending pods that join a job once their claims show how many GPUs they need."""

    def add(self, pod: PodView) -> bool:
        """Take charge of a new pod, unless it has scheduling gates or a profile without job policies."""
        spec = pod.info.spec
        if pod.info.scheduler_name not in self._profiles or spec.scheduling_gates:
            return False
        if self._planner.rejected_jobs and pod.job in self._planner.rejected_jobs:  # it is about to be deleted
            return True
        if spec.resource_claims and self._awaits_claims(pod):
            self._without_claims[pod.uid] = pod
            return True
        job = None
        first_new = self._store.next_id
        operator = self._workers.operator
        if operator is not None and (owner := pod.plain_annotations.get(WORKER_OF)) is not None:
            job = next((job for job in self._planner.starting if job.id == int(owner)), None)
            if job is None:  # the start that it was created for has been cancelled
                operator.delete(pod)
                return True
        job = self._store.add(pod, self._kernel.now, job)
        if spec.node_name:
            job.nodes[pod.uid] = spec.node_name
            self._trigger.replan()
        elif job.id >= first_new:
            self._trigger.job_arrived(job)
        else:
            self._trigger.replan()
        return True

    def _awaits_claims(self, pod: PodView) -> bool:
        claims = self._state.cache.table.claims
        assert claims is not None
        return not pod.node_name and claims.awaits_claims(pod)

    def claim_added(self, claim: ResourceClaim) -> None:
        """Take charge of the pod that a claim was created for, if it has waited for that."""
        owner = claim.metadata.controller
        if owner is not None and owner.uid in self._without_claims:
            self.add(self._state.view_of(self._without_claims.pop(owner.uid).pod))

    def update(self, old: Pod, new: Pod) -> bool:
        """Follow a change of a pod, and return whether the pod has to stay out of the scheduling queue."""
        uid = new.metadata.uid or ""
        node = new.spec.node_name
        if self._without_claims.pop(uid, None) is not None:
            self.add(self._state.view_of(new))
        job = self._store.by_pod.get(uid)
        if job is None:
            if old.spec.scheduling_gates and self._state.queue.find(uid) and self.add(self._state.view_of(new)):
                self._state.queue.delete(uid)
            return not node and new.spec.scheduler_name in self._profiles and not new.spec.scheduling_gates
        if new.metadata.deletion_timestamp is not None:
            self._store.remove(uid, interrupted=True)
            self._trigger.replan()
        elif not node:
            job.pods[uid] = self._state.view_of(new)
            self._store.mark_unseen([job])
            self._reports.version += 1
            if old.spec is not new.spec and old.spec != new.spec:
                self.touch(job)
            return uid not in job.queued
        else:
            job.pods[uid] = job.pods[uid].showing(new)
            if not old.spec.node_name:
                self.bound(uid, node)
        return False

    def bound(self, uid: str, node: str) -> None:
        """Note that a pod of a job has its node."""
        job = self._store.by_pod[uid]
        is_expected = self._planner.allocates and uid in job.queued and job.state is not STALLED
        if not is_expected:
            self.touch(job)
        job.nodes[uid] = node
        job.placed = None
        job.queued.pop(uid, None)
        if not job.queued and job.state is ADMITTED:
            self._store.states.move(job, RUNNING)

    def remove(self, pod: PodView) -> None:
        """Forget a pod that has finished or was deleted."""
        uid = pod.uid
        self._without_claims.pop(uid, None)
        self._planner.leaving.pop(uid, None)
        self._reports.attempts.pop(uid, None)
        only_frees = False
        if (job := self._store.by_pod.get(uid)) is not None:
            interrupted = pod.is_leaving
            only_frees = not (interrupted or job.curve) and len(job.nodes) == len(job.pods)
            if job.submitted and not interrupted:
                self._workers.pod_finished(job, uid)
            self._store.remove(uid, interrupted=interrupted)
        self.offered.clear()
        if only_frees:
            self._trigger.check_capacity()
        else:
            self._trigger.replan()

    def quorum_changed(self, member: PodView) -> None:
        """Note that a pod of a gang has succeeded."""
        job = self._store.gang_of(member)
        if job is None or job.curve or job.queued or len(job.nodes) < len(job.pods):
            self.touch(job)
        else:
            self._store.dirty[job] = None
            self._trigger.check_capacity()

    def unreserved(self, pod: PodView) -> None:
        """Note that a pod has lost the node that was reserved for it."""
        self.touch(self._store.by_pod.get(pod.uid))

    def touch(self, job: Job | None) -> None:
        """Plan again, because a job's quorum or reserved nodes have changed."""
        if job is None:
            return
        self._store.dirty[job] = None
        if job.state is ADMITTED and self._planner.allocates:
            self._store.states.move(job, STALLED)
        self._trigger.replan()

    def replan(self) -> None:
        """Plan again, because the nodes have changed."""
        self._trigger.replan()
