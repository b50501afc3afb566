"""End the jobs that a job policy rejects, and those that depend on them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from ksched.cluster.priorities import SUBMIT
from ksched.cluster.scheduler.job_reports import JobEvent
from ksched.objects import Pod
from ksched.objects.job_identity import job_name
from ksched.runs.jobs.held_arrivals import HeldArrivals
from ksched.runs.jobs.ledger import JobLedger
from ksched.runs.workloads import WorkloadClient
from ksched.traces.replaying.pod_templates import pods_of
from ksched.traces.replaying.replay import Arrival

if TYPE_CHECKING:
    from ksched.runs.builder import AssembledCluster


class PolicyRejections:
    """Closes the replicas of rejected jobs, and deletes their objects, so that no controller replaces a pod.

    ``on_withdrawn`` is called with each arrival that has been deleted in this way.
    """

    def __init__(
        self,
        cluster: AssembledCluster,
        ledger: JobLedger,
        client: WorkloadClient,
        held: HeldArrivals,
        on_withdrawn: Callable[[Arrival], object],
    ) -> None:
        self._cluster = cluster
        self._ledger = ledger
        self._client = client
        self._held = held
        self._on_withdrawn = on_withdrawn
        self._reasons: dict[str, str] = {}
        """Why each rejected job has ended, by its name."""
        self._reasons_of_successors: dict[int, str] = {}
        """By the ID of a workload that has ended so, why those that depend on it end."""
        self._workloads: defaultdict[str, dict[str, None]] = defaultdict(dict)
        """The workloads of each job. Most runs reject nothing, so they are listed only from the first rejection on."""
        for scheduler in cluster.schedulers:
            if scheduler.jobs is not None:
                scheduler.jobs.reports.on_event.append(self._decided)

    def ends_on_arrival(self, arrival: Arrival) -> bool:
        """End an arrival that belongs to a rejected job or depends on one, and return whether it does."""
        if not self._reasons:
            return False
        job = _job_of(arrival)
        if job in self._reasons:
            reason = self._reasons[job]
            inherited = _after(job, reason)
        else:
            ended = [workload for workload in arrival.after if workload in self._reasons_of_successors]
            if not ended:
                return False
            reason = inherited = self._reasons_of_successors[ended[0]]
        self._ledger.end_unsubmitted(arrival, reason)
        self._end_successors(arrival.workload_id, inherited)
        return True

    def _decided(self, event: JobEvent) -> None:
        if event.action != "reject" or event.job in self._reasons:  # each replica of a job has an event
            return
        if not self._reasons:
            self._begin_following()
        reason = f"Ended by {event.plugin}"
        if event.reason:
            reason += f": {event.reason}"
        self._reasons[event.job] = reason

        workloads = self._workloads.pop(event.job, {})
        replicas = [replica for workload in workloads for replica in self._ledger.replicas_of(workload)]
        arrivals = {id(replica.arrival): replica.arrival for replica in replicas}
        unfinished = {(replica.arrival.workload, replica.number) for replica in replicas}
        # The successors go first, since the end of the last replica would release them.
        for arrival in arrivals.values():
            self._end_successors(arrival.workload_id, _after(event.job, reason))
        for replica in replicas:
            self._ledger.end_rejected(replica, reason)
        for arrival in arrivals.values():
            self._client.withdraw(_to_delete(arrival, unfinished))
            self._on_withdrawn(arrival)
        self._ledger.notify()

    def _end_successors(self, workload_id: int, reason: str) -> None:
        self._reasons_of_successors.setdefault(workload_id, reason)
        for successor in self._held.take_successors(workload_id):
            self._reasons_of_successors.setdefault(successor.workload_id, reason)
            self._ledger.end_unsubmitted(successor, reason)

    def _begin_following(self) -> None:
        for replica in self._ledger.open_replicas():
            self._submitted(replica.arrival)
        self._ledger.on_submitted.append(self._submitted)
        self._cluster.pod_observers.added.append(self._pod_added)

    def _submitted(self, arrival: Arrival) -> None:
        self._workloads[_job_of(arrival)][arrival.workload] = None

    def _pod_added(self, pod: Pod, t_us: int) -> None:
        """Delete a pod whose creation the deletion of its job has overtaken."""
        if job_name(pod) in self._reasons:
            delete = partial(self._client.delete, Pod, pod.namespace, pod.name, uid=pod.metadata.uid)
            self._cluster.kernel.call_later(0, delete, priority=SUBMIT)


def _job_of(arrival: Arrival) -> str:
    return job_name(pods_of(arrival.objects[0]))


def _to_delete(arrival: Arrival, unfinished: set[tuple[str, int]]) -> Arrival:
    """Return an arrival without its pod groups and its finished bare pods, which stay as after a job's completion."""
    objects = arrival.objects
    if type(objects[0]) is Pod:
        numbered = zip(arrival.indexes, objects, strict=True)
        objects = tuple(pod for number, pod in numbered if (arrival.workload, number) in unfinished)
    return replace(arrival, objects=objects, groups=())


def _after(job: str, reason: str) -> str:
    """Return the reason of the jobs that depend on a rejected one."""
    return f"{reason} (with its predecessor {job})"
