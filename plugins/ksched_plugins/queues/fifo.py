"""Fifo: first come, first served."""

from __future__ import annotations

import numpy as np

from ksched.framework import JobPlan, JobTable
from ksched.framework.jobs.columns import Row
from ksched.tables import PodView
from ksched.tables.arrays import FloatArray
from ksched_plugins.queues.job_order import JobOrder


class Fifo(JobOrder):
    """Jobs start in the order they were submitted; with ``headOfLine`` none overtakes one that does not fit yet.

    Source: the baseline of Hu et al. (Helios), SC 2021, and of most queue policies
    Claimed: fair by age and predictable; a long job holds up many short ones
    """

    name = "Fifo"

    def rank(self, pod: PodView, ran_s: float) -> float:
        """Rank all jobs equally, so that submission time decides."""
        return 0.0

    def _rank_column(self, plan: JobPlan, jobs: JobTable) -> FloatArray:
        return np.zeros(len(jobs))

    def _rank_job(self, job: Row) -> float:
        return 0.0
