"""Reports what the job level decides, and why jobs wait."""

from __future__ import annotations

from array import array
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from ksched.cluster.scheduler.group_cycle import rejected
from ksched.cluster.scheduler.state import SchedulerState
from ksched.framework import Decision, JobPlan, JobTable, Outcome, Status
from ksched.framework.jobs.held_back import HeldBackPods
from ksched.framework.jobs.planner import JobPlanner
from ksched.framework.jobs.store import Job
from ksched.framework.queue.entries import Listing
from ksched.tables import PodView
from ksched.tables.arrays import IntArray
from ksched.tables.pod_store import ListedPods


class JobEvent(NamedTuple):
    """A decision about some ``pods`` of a job: wait, start, suspend, migrate, resize or reject, to ``size`` pods."""

    job: str
    action: str
    size: int
    plugin: str
    reason: str
    pods: Sequence[PodView]


class JobReports:
    """Notifies the listeners in ``on_event``. A waiting job is reported once per reason."""

    def __init__(self, state: SchedulerState, planner: JobPlanner) -> None:
        self.on_event: list[Callable[[JobEvent], object]] = []
        self.as_attempts = True
        """Whether a pod's first wait is also published as a failed attempt. Timed replays have a table instead."""
        self.reports_waits = True
        """False if nothing reads why jobs wait."""
        self.attempts: dict[str, int] = {}
        """Attempts of pods that are outside the scheduling queue, by uid."""
        self._order: tuple[array[int], IntArray] | None = None
        """The ids of the jobs in the latest plan, and the order that it gave their rows."""
        self._follows_ranks = False
        self.version = 0
        """Changes with the pods that wait."""
        self._listed: tuple[object, Listing | None] = (None, None)
        self._held_back = HeldBackPods(planner.store, self.attempts)
        self._state = state
        self._kernel = state.kernel
        self._planner = planner

    def emit(self, job: Job, action: str, size: int, plugin: str, reason: str, pods: Sequence[PodView]) -> None:
        """Publish an event."""
        event = JobEvent(job.template.job, action, size, plugin, reason, pods)
        for listener in self.on_event:
            listener(event)

    def keep_order(self, plan: JobPlan, jobs: JobTable) -> None:
        """Take the order in which ``cycle.queue`` lists waiting jobs from a plan."""
        self._follows_ranks = plan.follows_ranks
        self._order = None if plan.given_order is None else (jobs.columns.ids[:], plan.given_order)
        self.version += 1

    def report_waiting(self, plan: JobPlan, jobs: JobTable) -> None:
        """Report the jobs that a plan leaves waiting for a new reason."""
        self.keep_order(plan, jobs)
        if not self.reports_waits:
            return
        for row, code in self._planner.newly_waiting(plan):
            self._report_wait(jobs.record(row), code, plan.size_of(row))

    def report_arrivals(self, jobs: Iterable[Job]) -> None:
        """Report new jobs that wait without a plan."""
        self.version += 1
        for job in sorted(jobs, key=lambda job: job.id) if self.reports_waits else ():
            self._report_wait(job, 0, 0)

    def _report_wait(self, job: Job, code: int, size: int) -> None:
        job.row.reported = code
        if job.row.is_listed:
            self._planner.store.columns.update(job.row, "reported")
        if pods := job.held_back()[len(job.start.nodes) if job.start else 0 :]:
            plugin, reason = self._planner.reason_to_wait(code, job.shapes, job.min_size)
            self.emit(job, "wait", size, plugin, reason, pods)
            if self.as_attempts or self._state.cluster.shows_waiting:
                for pod in pods:
                    self._mark(pod, Status.unschedulable(reason, resolvable=False).by(plugin), is_held=bool(code))

    def report_preemptions(self, plan: JobPlan, jobs: JobTable) -> None:
        """Publish each preemption of a plan as a failed attempt with victims, as a PostFilter plugin's would be."""
        victims: dict[tuple[int, str], dict[str, tuple[PodView, str]]] = {}
        for row, change in plan.changes.items():
            if change.preemptor is not None and (job := jobs.record(row)).nodes:
                own = victims.setdefault((change.preemptor, change.policy.name), {})
                own |= {job.pods[uid].key: (job.pods[uid], node) for uid, node in job.nodes.items()}
        state = self._state
        reason = "waiting for preempted pods to terminate"
        for (row, plugin), own in victims.items():
            for pod in jobs.record(row).held_back()[:1]:
                planned = [state.cache.table.node_names[node] for node in plan.nodes(row)]
                decision = self._failed_attempt(pod, Status.unschedulable(reason).by(plugin))
                decision.victims = tuple(own)
                decision.nominated_node = planned[-1] if planned else next(iter(own.values()))[1]
                self._publish(decision, f"{plugin}: {reason}")
                for recorder in state.recorders:
                    for victim, _ in own.values():
                        recorder.preempted(PodView(state.known(victim) or victim.pod), pod)

    def not_admitted(self, listed: ListedPods) -> Listing | None:
        """List the pods of waiting jobs for ``cycle.queue``, in the order of the latest plan; None without any."""
        version = (self.version, self._state.progress.version, listed)
        if self._listed[0] != version:
            store = self._planner.store
            order = (store.columns.ids, store.standing_order()) if self._follows_ranks else self._order
            self._listed = (version, self._held_back.listing(listed, order))
        return self._listed[1]

    def _mark(self, pod: PodView, status: Status, *, is_held: bool) -> None:
        state = self._state
        message = f"{status.plugin}: {status.reasons[0]}"
        state.cluster.report_unschedulable(pod, "SchedulingGated" if is_held else "Unschedulable", message, None)
        if self.as_attempts and pod.uid not in self.attempts:
            self._publish(self._failed_attempt(pod, status), message)

    def _failed_attempt(self, pod: PodView, status: Status) -> Decision:
        attempt = self.attempts[pod.uid] = self.attempts.get(pod.uid, 0) + 1
        self._planner.store.mark_unseen([self._planner.store.by_pod[pod.uid]])
        nodes = self._state.cache.table.n
        return rejected(Decision(pod, Outcome.UNSCHEDULABLE, self._kernel.now, attempt, nodes, 0), status)

    def _publish(self, decision: Decision, message: str) -> None:
        self._state.publish(decision)
        for recorder in self._state.recorders:
            recorder.failed(decision, message)
