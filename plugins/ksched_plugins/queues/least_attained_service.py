"""LeastAttainedService: prefer the jobs with the least GPU time so far, which needs no estimate."""

from __future__ import annotations

from bisect import bisect_right
from itertools import pairwise

from pydantic import Field, field_validator

from ksched.tables import PodView
from ksched_plugins.queues.job_order import PREEMPT, JobOrder, OrderArgs
from ksched_plugins.queues.job_size import job_size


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

    Each queue is FIFO, without preemption inside it.

    Source: discretised 2D-LAS of Gu et al. (Tiresias), NSDI 2019
    Claimed: mean completion time close to that of policies that know how long jobs run
    """

    name = "LeastAttainedService"
    Args = LeastAttainedServiceArgs

    def __init__(self, args: LeastAttainedServiceArgs) -> None:
        super().__init__(args)
        self._thresholds = args.thresholds

    def rank(self, pod: PodView, ran_s: float) -> float:
        """Return the index of the job's queue."""
        return bisect_right(self._thresholds, ran_s * job_size(pod))

    def falls_behind_in(self, pod: PodView, ran_s: float, rank: float) -> float | None:
        """Return the seconds until the job passes that queue's threshold."""
        if rank >= len(self._thresholds):
            return None
        return max(self._thresholds[int(rank)] / max(job_size(pod), 1e-3) - ran_s, 1.0)
