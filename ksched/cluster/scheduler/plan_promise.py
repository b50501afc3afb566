"""Decide which arrivals and completions need a new plan, from what the policies promised in the last one."""

from __future__ import annotations

from ksched.framework import JobPlan, JobTable
from ksched.framework.jobs.planner import Planner
from ksched.framework.jobs.store import Job


class PlanPromise:
    """The promises of a plan that has left nothing reserved or stalled."""

    def __init__(self, planner: Planner, plan: JobPlan, jobs: JobTable, *, trusts_capacity: bool) -> None:
        self._planner = planner
        self._first_new = planner.store.next_id
        self._priority = plan.blocked_priority if len(planner.policies) == 1 else None
        self._blocked = None if self._priority is None or plan.blocked is None else jobs.record(plan.blocked)
        self.only_starts = trusts_capacity and plan.only_starts == len(planner.policies)
        """Whether the policies change nothing until a waiting job may fit."""

    def only_waits(self, job: Job) -> bool:
        """Return whether a job has arrived behind one that blocks the queue."""
        return self._priority is not None and job.id >= self._first_new and job.template.priority <= self._priority

    def covers(self, job: Job) -> bool:
        """Return whether a job has arrived that needs a plan only if :meth:`may_start`."""
        return self.only_starts and self._blocked is None and job.id >= self._first_new

    def may_start(self) -> bool:
        """Return whether a plan could start a job now."""
        planner = self._planner
        read = self._planner.store.columns.read
        if not self.only_starts or planner.store.stalled or planner.preempts_by_priority or planner.capacity.means:
            return True
        planner.reset_room()
        if self._blocked is not None:
            row = self._blocked.row
            return planner.room.total(row.shape) >= row.threshold
        shapes = read("shape")
        needed = read("threshold")
        room = planner.room
        rows = (room.totals(shapes, exact=False) >= needed).nonzero()[0].tolist()
        return any(room.total(shapes.item(row)) >= needed.item(row) for row in rows)
