"""Fifo: first come, first served."""

from __future__ import annotations

from ksched.tables import PodView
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
