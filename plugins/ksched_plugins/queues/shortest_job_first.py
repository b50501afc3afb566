"""ShortestJobFirst: the job that is expected to end soonest once it runs, or to need the least GPU time."""

from __future__ import annotations

from math import inf
from typing import Literal

import numpy as np
from pydantic import Field

from ksched.framework import JobPlan, JobTable
from ksched.framework.jobs.columns import Row
from ksched.objects.wellknown import ESTIMATED_RUN
from ksched.tables import PodView
from ksched.tables.arrays import FloatArray
from ksched_plugins.queues.job_order import JobOrder, OrderArgs
from ksched_plugins.queues.job_size import job_size, job_sizes

_US = 1e6


class ShortestJobFirstArgs(OrderArgs):
    """The measure of job length."""

    by: Literal["time", "service"] = Field(
        default="time", description="the estimated run time (time), or that times the job's GPUs (service)"
    )


class ShortestJobFirst(JobOrder):
    """The job with the shortest estimated run time is next, or with ``by: service`` the least run time times GPUs.

    Without an estimate, the requested run time counts. Jobs with neither come last.

    Source: Hu et al. (Helios), SC 2021, whose QSSF is ``by: service`` with estimates from history
    Claimed: the least mean waiting time of all orders that never stop a job, if the estimates are right
    """

    name = "ShortestJobFirst"
    Args = ShortestJobFirstArgs
    _ranks_by_estimates = True

    def __init__(self, args: ShortestJobFirstArgs) -> None:
        super().__init__(args)
        self._by_service = args.by == "service"

    def _run_times(self, jobs: JobTable) -> FloatArray:
        """Count only the time in which a job made progress."""
        return jobs.done_s

    def rank(self, pod: PodView, ran_s: float) -> float:
        """Rank by the estimate less the time already run."""
        estimate = pod.requested_run_s
        if estimate is None or ESTIMATED_RUN in pod.annotations:
            estimate = pod.estimated_run_s
        if estimate is None:
            return inf
        left = _rounded(max(estimate - ran_s, 0.0))
        return left * job_size(pod) if self._by_service else left

    def _rank_column(self, plan: JobPlan, jobs: JobTable) -> FloatArray:
        left = np.rint(jobs.left_s * _US) / _US
        return np.multiply(left, job_sizes(plan, jobs), out=left, where=left < inf) if self._by_service else left

    def _rank_job(self, job: Row) -> float:
        left_s = _rounded(max(job.expected_s - job.done_s, 0))
        return left_s * job_size(job.template) if self._by_service and left_s < inf else left_s


def _rounded(left_s: float) -> float:
    """Round to microseconds, so that the rounding of a speed such as 1/3 breaks no tie."""
    return round(left_s * _US) / _US if left_s < inf else left_s
