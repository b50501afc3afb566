"""Stop jobs: take their pods back from the scheduling queue, and evict those that have a node."""

from __future__ import annotations

from functools import cache, partial

from ksched.cluster.scheduler.elastic_workers import ElasticWorkers
from ksched.cluster.scheduler.job_evictions import Eviction, JobEvictions
from ksched.cluster.scheduler.job_reports import JobReports
from ksched.cluster.scheduler.plan_trigger import PLAN, PlanTrigger
from ksched.cluster.scheduler.state import SchedulerState
from ksched.framework.jobs.owners import Owners
from ksched.framework.jobs.plan_state import Change
from ksched.framework.jobs.planner import JobPlanner
from ksched.framework.jobs.states import STALLED, STARTING
from ksched.framework.jobs.store import Job
from ksched.framework.queue.entries import Place, QueuedPod
from ksched.objects import Condition
from ksched.objects.wellknown import DISRUPTION_TARGET, PREEMPTION_BY_SCHEDULER, STOPPED_BY_JOB_POLICY
from ksched.sim.kernel import SECOND
from ksched.tables import PodView

_WAITING = (Place.ACTIVE, Place.BACKOFF, Place.UNSCHEDULABLE)


class JobStops:
    """Stops the jobs of a job level."""

    def __init__(
        self,
        state: SchedulerState,
        planner: JobPlanner,
        trigger: PlanTrigger,
        reports: JobReports,
        workers: ElasticWorkers,
        evictions: JobEvictions,
    ) -> None:
        self._evictions = evictions
        self._state = state
        self._kernel = state.kernel
        self._planner = planner
        self._store = planner.store
        self._reports = reports
        self._trigger = trigger
        self._workers = workers

    def stop(self, job: Job, change: Change) -> None:
        """Stop all pods of a job."""
        size = len(change.placement.rows)
        if not size or change.preemptor is not None:  # a victim that finds other nodes is suspended and started there
            size = 0
            action = "suspend"
        elif size == len(job.nodes):
            action = "migrate"
        else:
            action = "resize"
        self._undo_admission(job)
        pods = [job.pods[uid] for uid in job.nodes]
        if pods:  # before the evictions, because the listeners decide what work the pods keep
            self._reports.emit(job, action, size, change.policy.name, change.reason, pods)
        for pod in pods:
            if self._planner.owners is None:
                self._stop_in_replay(job, pod, change)
            else:
                self._stop_in_cluster(job, pod, change, self._planner.owners)

    def reject(self, job: Job, rejection: Change) -> None:
        """Forget a job for good. The listeners of the event delete its pods, and the objects that own them."""
        self._undo_admission(job)
        pods = list(job.pods.values())
        self._planner.rejected_jobs.add(job.template.job)
        self._store.graph.end_successors(job.template.job)
        for pod in pods:
            self._planner.leave(job, pod, self._kernel.now)
        job.was_interrupted = False  # no replacement will come
        job.vacated.clear()
        # A job that is being moved may have no pod at the moment.
        self._reports.emit(job, "reject", 0, rejection.policy.name, rejection.reason, pods or [job.template])
        self._trigger.require(PLAN)

    def _undo_admission(self, job: Job) -> None:
        """Leave a job with only those of its own pods that have a node or are held back."""
        if job.queued:
            self._trigger.require(PLAN)  # no event follows from pods that never had a node
            for uid in list(job.queued):
                self._state.held.preempt(uid)
        self.take_back(job)
        self._workers.delete(job)

    def _stop_in_replay(self, job: Job, pod: PodView, change: Change) -> None:
        if change.move is not None:
            owner = pod.pod.metadata.controller
            if owner is not None and owner.kind == "ReplicaSet":  # a trace's other pods are known by their indexes
                self._store.expect_replacement(job, pod)
        self._planner.leave(job, pod, self._kernel.now)
        self._evict(pod, _stopped_by(change.policy.name))

    def _stop_in_cluster(self, job: Job, pod: PodView, change: Change, owners: Owners) -> None:
        node = job.nodes[pod.uid]
        note = self._describe(change, node)
        is_logged = bool(self._evictions.on_stopped)
        if is_logged and change.move is None and (risk := owners.suspension_risk(pod.pod)):
            self._planner.log_warning(f"{pod.key} is suspended by {change.policy.name} and {risk}")
        self._store.expect_replacement(job, pod)
        self._planner.leave(job, pod, self._kernel.now)
        if change.move is not None:
            self._evictions.request(Eviction(job, pod, node, change.move, f"evicted {note}"))
            return
        self._evict(pod, _stopped_by(change.policy.name))
        if change.preemptor is None:  # otherwise it has been reported as preempted
            self._evictions.report(pod, f"deleted {note}")

    def _describe(self, change: Change, node: str) -> str:
        note = f"from {node} by {change.policy.name}"
        if change.limits is not None and change.limits.sum() == len(change.placement.rows):
            names = self._planner.capacity.table.node_names
            destinations = sorted({names[row] for row in change.placement.rows})
            return f"{note}: moves to {', '.join(destinations)}"
        if change.reason:
            return f"{note}: {change.reason}"
        if change.placement.rows:
            return f"{note}: restarts"
        return f"{note}: suspended"

    def review_stalled(self) -> None:
        """Take back the pods of stalled jobs that have lost their capacity or their quorum."""
        stalled = self._store.states.stalled
        self._store.dirty.update(stalled)
        self._store.sync(self._kernel.now)
        for job in list(stalled):
            lacks_quorum = len(job.nodes | job.queued) < job.min_size
            is_nominated = any(map(self._state.nominator.node_of, job.queued))
            if lacks_quorum or not (is_nominated or self._planner.fits_now(job.missing_shapes())):
                self.take_back(job)

    def recall_stalled(self) -> None:
        """Take back the pods of all stalled jobs. In the queue, they could take what a preemptor's victims leave."""
        for job in list(self._store.states.stalled):
            if not any(map(self._state.nominator.node_of, job.queued)):
                self.take_back(job)

    def recall_rejected(self) -> list[Job]:
        """If the queue is about to retry a stalled job, take back all that could be retried now, and return them."""
        head = self._state.queue.peek()
        job = self._store.by_pod.get(head.pod.uid) if isinstance(head, QueuedPod) else None
        if job is None or not self._may_retry(job):
            return []
        jobs = [stalled for stalled in self._store.states.stalled if self._may_retry(stalled)]
        for stalled in jobs:
            self.take_back(stalled)
            stalled.row.reported = 0  # it is reported only if it is not tried again at once
        return jobs

    def _may_retry(self, job: Job) -> bool:
        if job.state is not STALLED or not job.awaits_retry or job.workers:
            return False
        is_due = False
        for uid in job.queued:
            queued = self._state.queue.find(uid)
            if queued is None or queued.place not in _WAITING or not queued.plugins:
                return False
            if self._state.nominator.node_of(uid) is not None:
                return False
            is_woken = queued.place is not Place.UNSCHEDULABLE
            # A pod that names its own time keeps to it, and one that has just failed would fail again.
            is_due |= is_woken or (queued.retry_at is None and queued.queued_at < self._kernel.now)
        return is_due

    def take_back(self, job: Job) -> None:
        """Remove a job's pods that have no node from the scheduling queue."""
        table = self._planner.capacity.table
        for uid in [uid for uid in job.queued if table.node_of(uid) is None]:
            del job.queued[uid]
            job.nodes.pop(uid, None)
            self._dequeue(job.pods[uid])
            job.row.reported = -1
            self._store.dirty[job] = None
        if job.state is not STARTING:
            self._workers.delete(job, keep_placed=True)

    def _dequeue(self, pod: PodView) -> None:
        state = self._state
        queued = state.queue.find(pod.uid)
        if queued is not None and queued.attempts:
            self._reports.attempts[pod.uid] = queued.attempts
        state.queue.delete(pod.uid)
        if state.nominator.node_of(pod.uid) is not None:
            state.nominator.remove(pod.uid)
            state.cluster.nominate(pod, None)
        framework = state.frameworks[pod.scheduler_name]
        for plugin in framework.at["permit"]:  # gang plugins must not wait for it
            if "pod_gone" in plugin.hooks:
                plugin.call("pod_gone", pod, self._kernel.now)

    def _evict(self, pod: PodView, condition: Condition) -> None:
        def retry(result: object, error: Exception | None) -> None:
            if error is not None:
                self._kernel.call_later(SECOND, partial(self._evict, pod, condition))

        if self._state.still_wanted(pod):
            self._state.cluster.evict(pod, condition, retry)


@cache
def _stopped_by(policy: str) -> Condition:
    message = f"{STOPPED_BY_JOB_POLICY} {policy}"
    return Condition(type=DISRUPTION_TARGET, status="True", reason=PREEMPTION_BY_SCHEDULER, message=message)
