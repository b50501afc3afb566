"""Backfill: start later jobs early if that delays no reservation.

Jobs start by priority and arrival, or in the order of a queue policy.
One that has to wait gets a reservation: the earliest time at which all
its pods will fit, given the expected run times. With one reservation this is EASY (Lifka, The ANL/IBM SP Scheduling
System, 1995), with one for every job conservative backfilling, both as in Mu'alem and Feitelson (IEEE TPDS 12(6),
2001).
"""

from __future__ import annotations

import math

import numpy as np
from pydantic import Field

from ksched.framework import JobPlan, JobTable
from ksched.framework.protocols import is_shipped
from ksched.tables import NodeView
from ksched.tables.arrays import BoolArray, IntArray
from ksched_plugins.backfilling.forecast import US, CapacityForecast
from ksched_plugins.plugin_args import PluginArgs


class BackfillArgs(PluginArgs):
    """``reservations``: how many of the jobs that have to wait keep a reservation. 1 is EASY; null is conservative
    backfilling, where all have one. ``batchSize`` applies only to subclasses that override ``place``."""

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

    def __init__(self, args: BackfillArgs) -> None:
        self.batch_size = args.batch_size
        self._reservations = args.reservations
        self._expected: tuple[set[int], int] = (set(), 0)
        """The jobs and the number of nodes that the reservations were made for."""

    @property
    def cluster_wide_state(self) -> bool:
        """Whether there are reservations, which other schedulers would ignore."""
        return self._reservations != 0

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        if self._reservations is None:
            self._plan_conservative(plan, jobs, len(nodes))
            return
        plan.only_starts += is_shipped(self)
        plan.fill(plan.order, head_of_line=True)
        waiting = plan.order[plan.waiting[plan.order]]
        if len(waiting) and np.count_nonzero(fitting := plan.may_fit_on_nodes(waiting)):
            if not plan.changes:
                self._easy(plan, jobs, waiting, fitting, self._reservations)
            plan.repeat()  # a forecast needs to know where the scores have placed the jobs that start

    def _plan_conservative(self, plan: JobPlan, jobs: JobTable, nodes: int) -> None:
        starts = plan.memory("reservation", math.nan)
        if not np.isfinite(starts[plan.waiting]).any():
            plan.fill(plan.order, head_of_line=True)
        starts[~plan.waiting] = math.nan
        if len(waiting := plan.order[plan.waiting[plan.order]]):
            if not plan.changes:
                self._conservative(plan, jobs, waiting, nodes)
            plan.repeat()

    def _easy(self, plan: JobPlan, jobs: JobTable, waiting: IntArray, fitting: BoolArray, reservations: int) -> None:
        """Reserve for the first jobs, and start those of the other ``fitting`` ones that delay none of them."""
        forecast, first = CapacityForecast(plan, jobs), 0
        while reservations and first < len(waiting):
            row = waiting.item(first)
            fits = fitting.item(first) and forecast.fit_now(waiting[first : first + 1])[0]
            if fits and _start(plan, forecast, row, waiting[:first]):
                return
            reservations -= forecast.reserve(row, later=True)
            first += 1
        ahead, rest = waiting[:first], waiting[first:][fitting[first:]]
        rest = rest[forecast.fit_now(rest)]
        while len(rest):
            row, rest = rest.item(0), rest[1:]
            overlaps = np.count_nonzero(forecast.overlaps(row, ahead))
            if overlaps and plan.changes:
                return
            if not _start(plan, forecast, row, ahead):
                rest = rest[~forecast.need_more(rest, row)]
            elif overlaps:
                return
            elif len(rest):
                rest = rest[plan.may_fit_on_nodes(rest)]

    def _conservative(self, plan: JobPlan, jobs: JobTable, waiting: IntArray, nodes: int) -> None:
        """Keep a reservation for every job, move each forward once when a job has ended, and start one that is due."""
        starts = plan.memory("reservation", math.nan)
        forecast, is_new = CapacityForecast(plan, jobs, starts), np.isnan(starts[waiting])
        (known, known_nodes), self._expected = self._expected, (set(jobs.id.tolist()), nodes)
        moving = waiting[is_new | (not known <= self._expected[0] or nodes != known_nodes)]
        jumps_queue = (is_new[:-1] & ~is_new[1:]).any()
        if is_new[0] and jumps_queue and plan.start(waiting[0], victims=plan.outranked(waiting[0])):
            return
        if jumps_queue or forecast.is_overbooked:
            moving = waiting if jumps_queue else waiting[starts[waiting].argsort(kind="stable")]
            starts[:] = math.nan
            forecast = CapacityForecast(plan, jobs, starts)
        for row in moving.tolist() or waiting[np.isinf(starts[waiting])].tolist():
            forecast.reserve(row, later=False)
        for position in np.flatnonzero(starts[waiting] <= forecast.now).tolist():
            if _start(plan, forecast, waiting.item(position), waiting[:position]):
                return
            forecast.reserve(waiting.item(position), later=True)
        if not forecast.has_overrun:  # otherwise reservations slip until that job ends
            plan.wake_at(starts[waiting].min() / US)


def _start(plan: JobPlan, forecast: CapacityForecast, row: int, ahead: IntArray) -> bool:
    among = forecast.spare_nodes(row, ahead)
    if among is not None:
        among += np.bincount(plan.nodes(row), minlength=len(among))
    return plan.start(row, plan.sizes.item(row) + forecast.missing.item(row), among=among)
