"""LeastAttainedService: prefer the jobs with the least GPU time so far, which needs no estimate."""

from __future__ import annotations

from bisect import bisect_right
from itertools import pairwise

import numpy as np
from pydantic import Field, field_validator

from ksched.framework import JobPlan, JobTable
from ksched.framework.protocols import is_shipped
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray, IntArray
from ksched_plugins.queues.job_order import PREEMPT, JobOrder, OrderArgs
from ksched_plugins.queues.job_size import job_size, job_sizes


class LeastAttainedServiceArgs(OrderArgs):
    """The thresholds between the queues."""

    preempt: bool = Field(default=True, description=PREEMPT)
    thresholds: tuple[float, ...] = Field(
        default=(3600.0,),
        min_length=1,
        description="GPU-seconds at which a job falls to the next lower queue, ascending",
    )

    @field_validator("thresholds")
    @classmethod
    def _ascending(cls, thresholds: tuple[float, ...]) -> tuple[float, ...]:
        if thresholds[0] <= 0 or any(low >= high for low, high in pairwise(thresholds)):
            raise ValueError("thresholds must be positive and ascending")
        return thresholds


class LeastAttainedService(JobOrder):
    """Jobs fall to lower queues as the GPU time they have had passes ``thresholds``; higher queues go first.

    A job enters a queue at its end, and one that does not fit falls behind those of its queue that run.

    Source: discretised 2D-LAS of Gu et al. (Tiresias), NSDI 2019
    Claimed: mean completion time close to that of policies that know how long jobs run
    """

    name = "LeastAttainedService"
    Args = LeastAttainedServiceArgs

    def __init__(self, args: LeastAttainedServiceArgs) -> None:
        super().__init__(args)
        self._thresholds = args.thresholds
        self._turns = 0

    def rank(self, pod: PodView, ran_s: float) -> float:
        """Return the index of the job's queue."""
        return bisect_right(self._thresholds, (ran_s + 1e-7) * job_size(pod))  # despite rounding

    def _rank_column(self, plan: JobPlan, jobs: JobTable) -> FloatArray:
        service = (jobs.ran_s + 1e-7) * job_sizes(plan, jobs)
        return np.array(self._thresholds).searchsorted(service, "right").astype(np.float64)

    def falls_behind_in(self, pod: PodView, ran_s: float, rank: float) -> float | None:
        """Return the seconds until the job passes that queue's threshold."""
        if rank >= len(self._thresholds):
            return None
        return max(self._thresholds[int(rank)] / max(job_size(pod), 1e-3) - ran_s, 0.0)

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        if self.order_changes:
            super().plan_jobs(plan, jobs, nodes)
            return
        queues, previous, turns = self._job_ranks(plan, jobs), plan.memory("queue", -1), plan.memory("turn")
        entered = (queues != previous).nonzero()[0]
        turns[entered], previous[:] = self._turns + np.arange(len(entered)), queues
        self._turns += len(entered)
        order = plan.priority_first(np.lexsort((turns, queues)))
        plan.fill(order, preempt=self._args.preempt, head_of_line=self._args.head_of_line)
        if plan.is_tentative:  # a job that was skipped may yet fit, so it keeps its turn
            plan.repeat()
            return
        waiting = order[plan.sizes[order] == 0]
        turns[waiting] = self._turns + np.arange(len(waiting))
        self._turns += len(waiting)
        if self._args.preempt:
            self._wake_at_threshold(
                plan, jobs, ((plan.sizes > 0) & (queues < len(self._thresholds))).nonzero()[0], queues
            )

    def _wake_at_threshold(self, plan: JobPlan, jobs: JobTable, rows: IntArray, queues: FloatArray) -> None:
        """Ask for a plan when the first of these running jobs falls to the next queue."""
        sizes = job_sizes(plan, jobs)
        rows = rows[sizes[rows] != 0]
        if is_shipped(self):
            thresholds = np.array(self._thresholds)[queues[rows].astype(np.intp)]
            waits = (thresholds / np.maximum(sizes[rows], 1e-3) - jobs.ran_s[rows]).tolist()
        else:
            asked = (self.falls_behind_in(jobs.pod(row), jobs.ran_s[row], queues[row]) for row in rows.tolist())
            waits = [wait_s for wait_s in asked if wait_s is not None]
        if waits:
            plan.wake_at(plan.now_s + max(min(waits), 1e-6))
