"""CarbonDelay: shift jobs to the hours with the cleanest electricity."""

from __future__ import annotations

import numpy as np
from pydantic import Field, NonNegativeFloat

from ksched.framework import JobPlan, JobTable
from ksched.tables import NodeView
from ksched_plugins.plugin_args import PluginArgs


class CarbonDelayArgs(PluginArgs):
    """The forecast, and how flexible jobs are."""

    intensity: tuple[NonNegativeFloat, ...] = Field(
        (400,) * 9 + (200,) * 7 + (400,) * 8,
        min_length=1,
        description="g CO2 per kWh in each step from time 0, repeated; the default is a stylised solar day",
    )
    step_seconds: float = Field(3600, ge=1, description="the length of a step")
    max_delay_seconds: float = Field(8 * 3600, ge=0, le=366 * 86400, description="the longest that a job is held")


class CarbonDelay:
    """Holds each job until the start that gives its estimated run the lowest carbon intensity, within its deadline.

    It only holds jobs, so it combines with any queue policy.

    Source: Wiesner et al., Let's Wait Awhile, Middleware 2021
    Claimed: lower emissions from jobs that can wait for some hours
    """

    name = "CarbonDelay"
    Args = CarbonDelayArgs
    job_stage = "admit"
    cluster_wide_state = False

    def __init__(self, args: CarbonDelayArgs) -> None:
        self._args = args
        self._times = np.arange(len(args.intensity) + 1) * args.step_seconds
        self._integral = np.cumsum([0, *args.intensity])

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        start_s = plan.memory("start", np.nan)
        deadline_s = jobs.gather("deadline_s")  # optional: jobs.deadline_s would warn of a trace without any
        for row in np.flatnonzero(np.isnan(start_s)).tolist():
            run_s = jobs.estimate_s[row] if np.isfinite(jobs.estimate_s[row]) else self._args.step_seconds
            latest_s = min(jobs.submit_s[row] + self._args.max_delay_seconds, deadline_s[row] - run_s)
            start_s[row] = self._cleanest_start(plan.now_s, max(latest_s, plan.now_s), run_s)
        held = start_s > plan.now_s
        plan.hold(held, "waiting for a lower carbon intensity")
        plan.wake_at(start_s[held].min(initial=np.inf))

    def _cleanest_start(self, now_s: float, latest_s: float, run_s: float) -> float:
        """Compare the starts at which the run begins or ends with a step: the optimum is among them."""
        step = self._args.step_seconds
        steps = np.arange(now_s // step, latest_s // step + 2) * step
        starts = np.unique(np.clip([steps, steps - run_s % step], now_s, latest_s))
        periods, rest = np.divmod([starts, starts + run_s], self._times[-1])
        before, after = periods * self._integral[-1] + np.interp(rest, self._times, self._integral)
        return float(starts[(after - before).round(6).argmin()])
