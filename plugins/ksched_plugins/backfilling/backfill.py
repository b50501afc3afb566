"""Backfill: start later jobs early if that delays no reservation.

Jobs start by priority and arrival, or in the order of a queue policy.
One that has to wait gets a reservation: the earliest time at which all
its pods will fit, given the expected run times. With one reservation this is EASY (Lifka, The ANL/IBM SP Scheduling
System, 1995), with one for every job conservative backfilling, both as in Mu'alem and Feitelson (IEEE TPDS 12(6),
2001).
"""

from __future__ import annotations

from math import inf
from typing import Any

from pydantic import Field

from ksched.errors import InputError
from ksched.framework import JobPlan, JobTable
from ksched.framework.protocols import has_method, is_shipped
from ksched.tables import NodeView
from ksched_plugins.backfilling.conservative import Conservative
from ksched_plugins.backfilling.easy import Easy
from ksched_plugins.plugin_args import PluginArgs


class BackfillArgs(PluginArgs):
    """``reservations``: how many of the jobs that have to wait keep a reservation. 1 is EASY. More is conservative
    backfilling to that depth, and null gives one to all. ``batchSize``: pods per batch, only for subclasses that
    override ``place``."""

    reservations: int | None = Field(default=1, ge=0)
    batch_size: int = Field(default=1000, gt=0)


class Backfill:
    """Starts jobs in order, and later ones early if that delays no reservation (EASY, conservative).

    Source: Mu'alem, Feitelson, IEEE TPDS 12(6), 2001
    Measured: experiments/batches
    Claimed: far less waiting than first come, first served, and large jobs are not passed for ever
    """

    name = "Backfill"
    Args = BackfillArgs
    job_stage = "backfill"
    saves_work = False

    def __init_subclass__(cls, **keywords: Any) -> None:
        super().__init_subclass__(**keywords)
        planner = next(base for base in cls.__mro__ if "plan_jobs" in vars(base))
        if has_method(cls, "place") and planner is Backfill:
            raise InputError(
                f"job policy {cls.__name__}: place cannot change which jobs start; override plan_jobs instead, "
                "or write plan_jobs = Backfill.plan_jobs in the class to place the jobs that Backfill starts"
            )

    def __init__(self, args: BackfillArgs) -> None:
        self.batch_size = args.batch_size
        self._reservations = args.reservations
        self._conservative = Conservative(inf if args.reservations is None else args.reservations)
        self._easy = Easy(reserves=args.reservations == 1)
        self._only_starts = is_shipped(self)

    @property
    def holds_reservations(self) -> bool:
        """Whether jobs have been promised their nodes, so that a queue policy must leave all starts to this one."""
        return bool(self._conservative.promised)

    @property
    def cluster_wide_state(self) -> bool:
        """Whether there are reservations, which other schedulers would ignore."""
        return self._reservations != 0

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        if self._reservations is None or self._reservations > 1:
            self._conservative.plan(plan, jobs)
            return
        plan.only_starts += self._only_starts
        plan.fill_in_order(head_of_line=True)
        room = plan.planner.room
        if not (room.fitting & room.wanted or plan.has_exceptions):
            return
        if plan.changes:
            plan.repeat()  # a reservation needs to know where the jobs that start have landed
        else:
            self._easy.backfill(plan)
