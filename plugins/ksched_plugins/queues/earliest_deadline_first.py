"""EarliestDeadlineFirst: the job that is due first."""

from __future__ import annotations

from math import inf

from ksched.framework import JobPlan, JobTable
from ksched.framework.jobs.columns import Row
from ksched.tables import PodView
from ksched.tables.arrays import FloatArray
from ksched_plugins.queues.job_order import JobOrder


class EarliestDeadlineFirst(JobOrder):
    """The job whose deadline comes first is next; those without a deadline come last.

    Source: Liu, Layland, J. ACM 20(1), 1973
    Claimed: on one machine, with ``preempt``, it meets all deadlines if any order does
    """

    name = "EarliestDeadlineFirst"

    def rank(self, pod: PodView, ran_s: float) -> float:
        return inf if pod.deadline_s is None else pod.deadline_s

    def _rank_column(self, plan: JobPlan, jobs: JobTable) -> FloatArray:
        return jobs.deadline_s

    def _rank_job(self, job: Row) -> float:
        return job.due_s
