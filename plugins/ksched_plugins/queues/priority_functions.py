"""WFP3, UNICEP and F1: the priority functions that learned batch schedulers are compared with."""

from __future__ import annotations

import numpy as np
from pydantic import Field

from ksched.framework import JobPlan, JobTable
from ksched.tables import NodeView
from ksched.tables.arrays import FloatArray, IntArray
from ksched_plugins.plugin_args import PluginArgs


class PriorityFunctionArgs(PluginArgs):
    """The arguments of WFP3, UNICEP and F1."""

    head_of_line: bool = Field(default=False, description="no job starts before all that come before it have started")


class PriorityFunction:
    """Starts jobs by pod priority, :meth:`ranks` and submission time. Jobs without an estimate come last.

    All jobs are ranked anew in each call. No job is preempted for its rank, since ranks that grow with the wait would
    make jobs preempt each other in turn.
    """

    Args = PriorityFunctionArgs
    saves_work = False

    def __init__(self, args: PriorityFunctionArgs) -> None:
        self._head_of_line = args.head_of_line

    def ranks(self, wait_s: FloatArray, run_s: FloatArray, size: FloatArray, submit_s: FloatArray) -> FloatArray:
        """Return each job's rank, smallest first.

        Args:
            wait_s: The time that it has waited.
            run_s: Its estimated run time, at least 1 s.
            size: The GPUs of all its pods, or their cores if it requests no GPU.
            submit_s: Its submission time, at least 1 s.
        """
        raise NotImplementedError

    def order(self, plan: JobPlan, jobs: JobTable) -> IntArray:
        """Return the rows of all jobs, the most urgent first."""
        is_known = np.isfinite(jobs.estimate_s)
        run_s = np.where(is_known, np.maximum(jobs.estimate_s, 1), 1)
        size = jobs.pods * np.where(jobs.gpus > 0, jobs.gpus, jobs.request("cpu") / 1000)
        ranks = self.ranks(plan.now_s - jobs.submit_s - jobs.ran_s, run_s, size, np.maximum(jobs.submit_s, 1))
        return plan.priority_first(np.where(is_known, ranks, np.inf).argsort(kind="stable"))

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        if plan.waiting.any():
            plan.fill(self.order(plan, jobs), head_of_line=self._head_of_line)


class WFP3(PriorityFunction):
    """The job with the highest (wait / estimate)^3 * size is next.

    Source: Tang, Lan, Desai, Buettner, IEEE Cluster 2009
    Claimed: favours short and old jobs without starving large ones
    """

    name = "WFP3"

    def ranks(self, wait_s: FloatArray, run_s: FloatArray, size: FloatArray, submit_s: FloatArray) -> FloatArray:
        return -((wait_s / run_s) ** 3) * size


class UNICEP(PriorityFunction):
    """The job with the highest wait / (log2(size) * estimate) is next.

    The formula divides by zero at size 1. Jobs of at most that size that have waited come first, by wait / estimate.

    Source: Tang, Lan, Desai, Buettner, IEEE Cluster 2009, where it is called UNICEF
    Claimed: fast turnaround for small and short jobs
    """

    name = "UNICEP"

    def ranks(self, wait_s: FloatArray, run_s: FloatArray, size: FloatArray, submit_s: FloatArray) -> FloatArray:
        return np.asarray(-wait_s / (np.log2(np.maximum(size, 1 + 1e-15)) * run_s))


class F1(PriorityFunction):
    """The job with the lowest log10(estimate) * size + 870 * log10(submission time) is next.

    Times are seconds from the start of the run, so the order of submission counts less as the run goes on.

    Source: Carastan-Santos, de Camargo, SC 2017, fitted to simulations of 256 processors
    Claimed: lower mean bounded slowdown than FCFS, SJF, WFP3 and UNICEP
    """

    name = "F1"

    def ranks(self, wait_s: FloatArray, run_s: FloatArray, size: FloatArray, submit_s: FloatArray) -> FloatArray:
        return np.asarray(np.log10(run_s) * size + 870 * np.log10(submit_s))
