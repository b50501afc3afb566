"""The base of queue policies: job ordering, head-of-line blocking and preemption.

A gang is ranked and preempted as a whole, the replicas of any other job one by one. A policy defines its order in
``rank``.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import Any, ClassVar, NamedTuple

from pydantic import Field

from ksched.framework import Cycle, EventToRegister, PostFilterResult, Status
from ksched.framework.events import ASSIGNED_POD_DELETE, UNSCHEDULED_POD_DELETE
from ksched.framework.protocols import PreemptionHelper
from ksched.tables import PodView
from ksched.units import SECOND
from ksched_plugins.groups.quorum import quorum
from ksched_plugins.plugin_args import PluginArgs
from ksched_plugins.queues.job_preemption import RunningJob, select_victims
from ksched_plugins.queues.waiting_line import WaitingLine

Job = tuple[str | int, ...]
Place = tuple[Any, ...]
"""Smaller is earlier."""

_RESERVATION_TIMEOUT = 60 * SECOND
"""How long preempted capacity stays reserved for the preemptor."""
_BLOCKED = "JobOrder: kept back"
PREEMPT = "running jobs make room for a waiting one that comes before them"


class OrderArgs(PluginArgs):
    """The arguments of every queue policy."""

    head_of_line: bool = Field(default=False, description="no job starts before all that come before it have started")
    preempt: bool = Field(default=False, description=PREEMPT)


class _Claim(NamedTuple):
    """A preempting job's claim on the freed capacity, and its expiry (ns)."""

    job: Job
    place: Place
    until: int


class _Placed(NamedTuple):
    """A running job: its pods with their node rows, and its run time over all attempts."""

    place: Place
    job: Job
    pods: tuple[tuple[int, PodView], ...]
    ran_s: float
    leaving: bool
    starting: bool
    """Whether a pod of it is not bound yet. Such a job is not evicted: it would keep its place until it is."""

    @property
    def first(self) -> PodView:
        """One of its pods."""
        return self.pods[0][1]


class JobOrder:
    """The base of queue policies."""

    Args: ClassVar[type[OrderArgs]] = OrderArgs

    def __init__(self, args: OrderArgs) -> None:
        self._args = args
        self._ran: dict[Job, float] = {}
        """The run time of evicted jobs so far, in seconds."""
        self._line = WaitingLine()
        """With ``headOfLine``: all pods that could not start."""
        self._claim: _Claim | None = None
        self._blocked: set[str] = set()
        """Pods that wait for the claim."""
        self._known: tuple[tuple[PodView, ...], int, list[_Placed]] | None = None
        """The cached running jobs, and when they were computed."""
        self._gang_created: dict[Job, str] = {}
        """Creation time of each waiting gang's first pod: no other job may come between its pods."""
        self._unblocked: set[str] = set()
        """Pods that reached the head of the queue because the pod before them was deleted."""

    @property
    def cluster_wide_state(self) -> bool:
        """Whether the policy blocks or preempts jobs, for which it has to know all of them."""
        return self._args.head_of_line or self._args.preempt

    @property
    def skips_hopeless_groups(self) -> bool:
        """Whether PostFilter has nothing to do."""
        return not (self._args.head_of_line or self._args.preempt)

    def rank(self, pod: PodView, ran_s: float) -> float:
        """Return the job's rank, smallest first; ``ran_s`` is its run time over all attempts."""
        raise NotImplementedError

    def falls_behind_in(self, pod: PodView, ran_s: float, rank: float) -> float | None:
        """Return the seconds until a running job ranks behind pending jobs of ``rank``; None for never."""
        return None

    # -- waiting --------------------------------------------------------------------------------------------

    def queue_sort_key(self, pod: PodView, queued_at: int) -> Place:
        """Sort by priority, rank and submission time."""
        gang = pod.gang
        if gang is not None:
            self._gang_created.setdefault(job_of(pod), pod.pod.metadata.creation_timestamp or "")
        return (*self._place(pod), gang or "", queued_at)

    def _place(self, pod: PodView, running_s: float = 0.0) -> Place:
        job = job_of(pod)
        created = self._gang_created.get(job) or pod.pod.metadata.creation_timestamp or ""
        return (-pod.priority, self.rank(pod, self._ran.get(job, 0.0) + running_s), created)

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Wait for the deletion of the head of the line. Otherwise a pod is activated when its turn has come."""
        events = (UNSCHEDULED_POD_DELETE, ASSIGNED_POD_DELETE) if self._args.head_of_line else ()
        return [EventToRegister(event, self._is_unblocked) for event in events]

    def _is_unblocked(self, pod: PodView, old: object, new: object) -> bool:
        return pod.uid in self._unblocked

    def pod_gone(self, pod: PodView, now: int) -> None:
        """Take a deleted pod out of the line."""
        if pod.uid in self._line or not pod.pod.spec.node_name:
            self._line.remove(pod.uid)
            self._unblocked = set(self._line.first())

    def pre_filter(self, cycle: Cycle, pod: PodView) -> Status | None:
        """Reject a pod that would overtake another."""
        if self._claim is None and not self._line:
            return None
        job, place = job_of(pod), self._place(pod)
        claim = self._claim
        if claim is not None and cycle.now >= claim.until:
            self._give_up_claim(cycle)
        elif claim is not None and claim.job != job and claim.place < place:
            self._blocked.add(pod.uid)
            cycle.retry_after((claim.until - cycle.now) / SECOND)
            return self._block(cycle, "room is being made for a job that comes first")
        if self._args.head_of_line:
            if pod.uid in self._line:  # it was woken, maybe because those before it are gone
                self._line.keep({other.uid for other in cycle.queue.pods} | {pod.uid})
            if self._line.has_before(place, job):
                self._line.add(pod.uid, place, job)
                return self._block(cycle, "a job that comes first has not started")
        return None

    def _block(self, cycle: Cycle, why: str) -> Status:
        cycle.state[_BLOCKED] = True
        return Status.unschedulable(why, resolvable=False)

    def post_bind(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Activate the pods that the bound pod was blocking."""
        self._gang_created.pop(job_of(pod), None)
        if self._claim is not None and self._claim.job == job_of(pod):
            self._give_up_claim(cycle)
        if self._args.head_of_line:
            self._line.remove(pod.uid)
            cycle.activate(self._line.first())

    def _give_up_claim(self, cycle: Cycle) -> None:
        blocked, self._blocked, self._claim = self._blocked, set(), None
        cycle.activate(sorted(blocked))

    # -- preemption -----------------------------------------------------------------------------------------

    def post_filter(self, cycle: Cycle, pod: PodView, helper: PreemptionHelper) -> PostFilterResult | Status:
        """Preempt whole lower-ranked jobs, last first, if that makes this job fit."""
        if _BLOCKED in cycle.state:
            return Status.unschedulable()
        if cycle.awaits_admission:  # the jobs behind it may hold the quota that it waits for
            if self._line.remove_job(job_of(pod)):
                cycle.activate(self._line.first())
            return Status.unschedulable()
        if self._args.preempt:
            result = self._preempt(cycle, pod, helper)
            if result is not None:
                return result
        if self._args.head_of_line:
            self._line.add(pod.uid, self._place(pod), job_of(pod))
        return Status.unschedulable()

    def _preempt(self, cycle: Cycle, pod: PodView, helper: PreemptionHelper) -> PostFilterResult | None:
        own, place = job_of(pod), self._place(pod)
        running = self._running_jobs(cycle)
        soonest = None
        for job in running:
            if job.place[0] == place[0] and not job.leaving and job.place[1] <= place[1] and job.job != own:
                wait_s = self.falls_behind_in(job.first, job.ran_s, place[1])
                soonest = wait_s if soonest is None or (wait_s is not None and wait_s < soonest) else soonest
        if soonest is not None:
            cycle.retry_after(soonest)
        if not running or running[0].place[:2] <= place[:2]:
            return None
        behind = [job for job in running if job.place[:2] > place[:2] and not job.leaving and job.job != own]
        if any(job.starting for job in behind):
            behind = [job for job in behind if not job.starting]
            cycle.retry_after(1)
        if not behind:
            return None
        placed = sum(not other.terminating for job in running if job.job == own for _, other in job.pods)
        leaving = [job for job in running if job.leaving and job.job != own]
        jobs = [RunningJob(job.pods) for job in (*leaving, *behind)]
        eviction = select_victims(pod, max(quorum(cycle.objects, pod) - placed, 1), jobs, cycle.cluster, helper)
        victims = () if eviction is None else tuple(other for other in eviction.pods if not other.terminating)
        if eviction is None or not victims:
            return None
        evicted = {job_of(victim) for victim in victims}
        self._ran |= {job.job: job.ran_s for job in behind if job.job in evicted}
        self._claim = _Claim(own, place, cycle.now + _RESERVATION_TIMEOUT)
        return PostFilterResult(nominated_node=helper.name(eviction.row), victims=victims, for_whole_job=True)

    def _running_jobs(self, cycle: Cycle) -> list[_Placed]:
        """Return the running jobs, lowest-ranked first, cached for all pods tried at one instant."""
        running = cycle.running
        known = self._known
        if known is not None and known[0] is running.pods and known[1] == cycle.now:
            return known[2]
        numbers: dict[Job, list[int]] = defaultdict(list)
        for number, pod in enumerate(running.pods):
            numbers[job_of(pod)].append(number)
        rows, seconds = running.rows.tolist(), running.ran_s.tolist()
        found = []
        for job, own in numbers.items():
            pods = tuple([(rows[number], running.pods[number]) for number in own])
            ran_s = max([seconds[number] for number in own])
            leaving = any(pod.terminating for _, pod in pods)
            starting = any(not pod.pod.spec.node_name for _, pod in pods)
            total_s = self._ran.get(job, 0.0) + ran_s
            found.append(_Placed(self._place(pods[0][1], ran_s), job, pods, total_s, leaving, starting))
        found.sort(key=lambda one: one[:2], reverse=True)
        self._known = (running.pods, cycle.now, found)
        return found


def job_of(pod: PodView) -> Job:
    """Return the part of the pod's job that is ranked as one: a gang, or a replica. A replacement has the same."""
    return pod.start_unit if pod.gang else (pod.namespace, pod.job, pod.workload, pod.index)
