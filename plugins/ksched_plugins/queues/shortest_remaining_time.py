"""ShortestRemainingTime: preemptive shortest job first."""

from __future__ import annotations

from pydantic import Field

from ksched_plugins.queues.job_order import PREEMPT
from ksched_plugins.queues.shortest_job_first import ShortestJobFirst, ShortestJobFirstArgs


class ShortestRemainingTimeArgs(ShortestJobFirstArgs):
    """The arguments of ShortestJobFirst."""

    preempt: bool = Field(default=True, description=PREEMPT)


class ShortestRemainingTime(ShortestJobFirst):
    """Runs the jobs with the least estimated remaining time; others are preempted and wait.

    With ``by: service`` the remaining time is multiplied by the job's GPUs (SRSF).

    Source: Schrage, Oper. Res. 16(3), 1968; the yardstick of Gu et al. (Tiresias), NSDI 2019
    Claimed: the least mean completion time there is on one server, if the estimates are right
    """

    name = "ShortestRemainingTime"
    Args = ShortestRemainingTimeArgs
