"""Decide which arrivals and completions need a new plan, from what the policies promised in the last one.

``KSCHED_PLAIN=1`` ignores the promise about capacity, and has to give the same schedules.
"""

from __future__ import annotations

from collections.abc import Sequence
from operator import add

from ksched.framework import JobPlan, JobTable
from ksched.framework.jobs.planner import Planner
from ksched.framework.jobs.store import Job
from ksched.tables import PodView


class PlanPromise:
    """The promises of a plan that has left nothing reserved or stalled."""

    def __init__(self, planner: Planner, plan: JobPlan, jobs: JobTable, *, trusts_capacity: bool) -> None:
        self._planner = planner
        self._first_new = planner.store.next_id
        self._priority = plan.blocked_priority if len(planner.policies) == 1 else None
        self._blocked = None if self._priority is None or plan.blocked is None else jobs.record(plan.blocked)
        self.free: list[int] | None = None
        """At least the cluster's free total of each resource, if the policies only start jobs that fit."""
        if trusts_capacity and plan.only_starts == len(planner.policies):
            self.free = planner.capacity.totals(plan.free).tolist()

    def only_waits(self, job: Job) -> bool:
        """Return whether a job has arrived behind one that blocks the queue."""
        return self._priority is not None and job.id >= self._first_new and job.template.priority <= self._priority

    def covers(self, job: Job) -> bool:
        """Return whether a job has arrived that needs a plan only if :meth:`may_start`."""
        return self.free is not None and self._blocked is None and job.id >= self._first_new

    def release(self, pods: Sequence[PodView]) -> None:
        """Count the requests of pods that have left their nodes as free."""
        assert self.free is not None
        shapes, requests = self._planner.capacity.shapes_of(list(pods)), self._planner.capacity.requests
        for shape in set(shapes):
            self.free = list(map(add, self.free, map(shapes.count(shape).__mul__, requests[shape].tolist())))

    def may_start(self) -> bool:
        """Return whether a plan could start a job now."""
        planner = self._planner
        if self.free is None or planner.store.stalled or planner.preempts_by_priority or planner.capacity.has_means:
            return True
        return planner.store.may_start(self.free, self._blocked)
