"""Decide when the job level takes a step, and whether that step has to call the policies."""

from __future__ import annotations

from collections.abc import Callable
from enum import IntEnum

from ksched.cluster.priorities import PLAN_JOBS
from ksched.cluster.scheduler.job_reports import JobReports
from ksched.cluster.scheduler.plan_promise import PlanPromise
from ksched.framework.jobs.store import Job
from ksched.sim.kernel import Kernel, Timer


class Due(IntEnum):
    """The work that is due at this instant. Each level includes those below it."""

    NOTHING = 0
    STEP = 1
    """Go on with the last plan, and report the jobs that wait."""
    CHECK = 2
    """Make a plan, unless the policies' promise rules out that a job can start."""
    PLAN = 3


NOTHING, STEP, CHECK, PLAN = Due  # looking up a member through its class is slow before Python 3.12


class PlanTrigger:
    """Collects the reasons for a step, and schedules one call of ``step`` for all those of an instant.

    Attributes:
        due: What the next step has to do.
        promise: What the policies promised in the last plan, for as long as it holds.
        arrived: The jobs that have arrived without a plan, and have yet to be reported as waiting.
        timer: The call that a policy has asked for.
    """

    def __init__(self, kernel: Kernel, reports: JobReports, step: Callable[[], None]) -> None:
        self.due = NOTHING
        self.promise: PlanPromise | None = None
        self.arrived: dict[Job, None] = {}
        self.timer: Timer | None = None
        self.is_scheduled = False
        self._kernel = kernel
        self._reports = reports
        self._step = step

    def require(self, due: Due) -> None:
        """Raise what is due, from within a step."""
        if due > self.due:
            self.due = due

    def replan(self) -> None:
        """Ask for a new plan at this instant."""
        self.due = PLAN
        self.promise = None
        self.check_capacity()

    def check_capacity(self) -> None:
        """Ask for a step at this instant, which makes a plan if a job may start."""
        if self.due < CHECK:
            self.due = CHECK
        self._reports.version += 1
        self.resume()

    def job_arrived(self, job: Job, priority: int) -> None:
        """Ask for as little as the promise allows, after a pod of this priority has joined a job."""
        promise = self.promise
        if promise is not None and priority == job.template.priority and promise.only_waits(job):
            self.arrived[job] = None
            self.require(STEP)
            self.resume()
        elif promise is not None and promise.covers(job):
            self.arrived[job] = None
            self.check_capacity()
        else:
            self.replan()

    def capacity_freed(self) -> None:
        """Ask for as little as the promise allows, after a change that can only let waiting jobs fit."""
        if self.promise is not None and self.promise.only_starts:
            self.check_capacity()
        else:
            self.replan()

    def resume(self) -> None:
        """Schedule the next step, if one is due."""
        if self.due and not self.is_scheduled:
            self.is_scheduled = True
            self._kernel.call_at(self._kernel.now, self._step, priority=PLAN_JOBS)

    def wake_at(self, time: int | None) -> None:
        """Replace the policies' timer. It fires just before the step of its instant."""
        if self.timer is not None and self.timer.time != time:
            self.timer.cancel()
            self.timer = None
        if self.timer is None and time is not None:
            self.timer = self._kernel.call_at(time, self.replan, priority=PLAN_JOBS - 1)
