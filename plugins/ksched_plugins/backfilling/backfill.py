"""Backfill: start later jobs early if that delays no reservation.

Jobs start by priority and arrival, or in the order of a queue policy.
One that has to wait gets a reservation: the earliest time at which all
its pods will fit, given the expected run times. With one reservation this is EASY (Lifka, The ANL/IBM SP Scheduling
System, 1995), with one for every job conservative backfilling, both as in Mu'alem and Feitelson (IEEE TPDS 12(6),
2001).
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any

import numpy as np
from pydantic import Field

from ksched.errors import InputError
from ksched.framework import JobPlan, JobTable
from ksched.framework.protocols import has_method, is_shipped
from ksched.tables import NodeView
from ksched.tables.arrays import BoolArray, IntArray
from ksched_plugins.backfilling.bookings import Booking, Bookings
from ksched_plugins.backfilling.conservative import Conservative, basis_of
from ksched_plugins.plugin_args import PluginArgs


class BackfillArgs(PluginArgs):
    """``reservations``: how many of the jobs that have to wait keep a reservation. 1 is EASY; null is conservative
    backfilling, where all have one. ``batchSize``: pods per batch, only for subclasses that override ``place``."""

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
        self._conservative = Conservative()
        self._earlier: dict[Hashable, Booking] = {}

    @property
    def holds_reservations(self) -> bool:
        """Whether jobs have been promised their nodes, so that a queue policy must leave all starts to this one."""
        return bool(self._conservative.promised)

    @property
    def cluster_wide_state(self) -> bool:
        """Whether there are reservations, which other schedulers would ignore."""
        return self._reservations != 0

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        if self._reservations is None:
            self._conservative.plan(plan, jobs)
            return
        plan.only_starts += is_shipped(self)
        plan.fill(plan.order, head_of_line=True)
        waiting = plan.order[plan.waiting[plan.order]]
        if len(waiting) and np.count_nonzero(fitting := plan.may_fit_on_nodes(waiting)):
            if not plan.changes:
                self._easy(plan, jobs, waiting, fitting, self._reservations)
            plan.repeat()  # the timeline needs to know where the scores have placed the jobs that start

    def _easy(self, plan: JobPlan, jobs: JobTable, waiting: IntArray, fitting: BoolArray, reservations: int) -> None:
        """Reserve for the first jobs, and start those of the other ``fitting`` ones that delay none of them."""
        bookings = Bookings(plan, jobs)
        bookings.load({})
        basis = basis_of(plan, bookings)
        # Several reservations keep their nodes from plan to plan, or one could take those of another.
        promised: dict[Hashable, Booking] = {}
        first = 0
        while len(promised) < reservations and first < len(waiting):
            row = waiting.item(first)
            if fitting.item(first) and bookings.start_beside(row):
                return
            key = (basis, jobs.id.item(row), jobs.shape.item(row), bookings.missing.item(row))
            if booking := bookings.reserve(row, later=True, earlier=self._earlier.get(key)):
                promised[key] = booking
            first += 1
        rest = waiting[first:][fitting[first:]]
        start = bookings.start_instead if reservations == 1 else bookings.start_beside
        rest = rest[bookings.leave_enough(rest)]
        while len(rest):
            row = rest.item(0)
            rest = rest[1:]
            overlaps = bookings.overlaps(row)
            if overlaps and plan.changes:  # the timeline lacks the jobs that this plan has started
                break
            if not start(row):
                rest = rest[~bookings.need_more(rest, row)]
            elif overlaps:
                break
            elif len(rest):
                rest = rest[plan.may_fit_on_nodes(rest)]
        if reservations > 1 and plan.changes:
            self._earlier = promised
