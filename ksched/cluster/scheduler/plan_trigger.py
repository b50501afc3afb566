"""Decide when the job level takes a step, and whether that step has to call the policies."""

from __future__ import annotations

from collections.abc import Callable
from enum import IntEnum

from ksched.cluster.priorities import PLAN_JOBS
from ksched.cluster.scheduler.job_reports import JobReports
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
    """Collects the reasons for a step, and schedules one call of ``step`` for all those of an instant."""

    def __init__(self, kernel: Kernel, reports: JobReports, step: Callable[[], None]) -> None:
        self._due = NOTHING
        self._arrived: dict[Job, None] = {}
        """The jobs that have arrived without a plan, and have yet to be reported as waiting."""
        self._timer: Timer | None = None
        self._is_scheduled = False
        self._kernel = kernel
        self._reports = reports
        self.step = step

    @property
    def due(self) -> Due:
        """What the next step has to do."""
        return self._due

    @property
    def wake_time(self) -> int | None:
        """The time of the call that a policy has asked for (ns)."""
        return None if self._timer is None else self._timer.time

    # -- asking for a step ----------------------------------------------------------------------------------

    def require(self, due: Due) -> None:
        """Raise what is due, from within a step."""
        if due > self._due:
            self._due = due

    def replan(self) -> None:
        """Ask for a new plan at this instant."""
        self._due = PLAN
        self.check_capacity()

    def check_capacity(self) -> None:
        """Ask for a step at this instant, which makes a plan if a job may start."""
        if self._due < CHECK:
            self._due = CHECK
        self._reports.version += 1
        self.resume()

    def job_arrived(self, job: Job) -> None:
        """Ask for a step after a pod has joined a new job."""
        self._arrived[job] = None
        self.check_capacity()

    def resume(self) -> None:
        """Schedule the next step, if one is due."""
        if self._due and not self._is_scheduled:
            self._is_scheduled = True
            self._kernel.call_at(self._kernel.now, self.step, priority=PLAN_JOBS)

    def wake_at(self, time: int | None) -> None:
        """Replace the policies' timer. It fires just before the step of its instant."""
        if self._timer is not None and self._timer.time != time:
            self._timer.cancel()
            self._timer = None
        if self._timer is None and time is not None:
            self._timer = self._kernel.call_at(time, self.replan, priority=PLAN_JOBS - 1)

    # -- during a step --------------------------------------------------------------------------------------

    def rest(self) -> None:
        """Note that the last plan has been carried out as far as possible."""
        self._due = NOTHING

    def begin_plan(self) -> None:
        """Note that the policies are about to see all changes so far."""
        self._due = STEP

    def end_plan(self) -> None:
        """Note a complete plan, which has reported the jobs that wait."""
        self._arrived.clear()

    def report_arrivals(self) -> None:
        """Report the new jobs as waiting, unless a plan is due that may start them."""
        if self._arrived and self._due is not PLAN:
            self._reports.report_arrivals(self._arrived)
            self._arrived.clear()

    def end_step(self) -> None:
        """Allow the next step to be scheduled."""
        self._is_scheduled = False
