"""Conservative backfilling: each waiting job, or each of the first few, has a reservation that later ones keep."""

from __future__ import annotations

from collections.abc import Hashable
from math import inf, nan

import numpy as np

from ksched.framework import JobPlan, JobTable
from ksched.framework.jobs.capacity import OnDevices
from ksched.tables import NODE
from ksched.tables.arrays import IntArray
from ksched_plugins.backfilling.bookings import Booking, Bookings
from ksched_plugins.backfilling.places import US


def _basis_of(plan: JobPlan, bookings: Bookings) -> Hashable:
    """Return what bookings are expressed in. When it changes, they have to be made again."""
    capacity = plan.capacity
    return capacity.table.logs[NODE].position, capacity.resources, capacity.shares_gpus, bookings.is_pool


class Conservative:
    """The reservations of one scheduler, from one plan to the next. There are at most ``depth`` of them.

    Attributes:
        promised: By the job's id.
    """

    def __init__(self, depth: float = inf) -> None:
        self._depth = depth
        self.promised: dict[int, Booking] = {}
        self._basis: Hashable = None
        self._node_names: list[str] = []
        self._known: set[int] = set()
        """The ids of the jobs at the last plan."""
        self._expected: dict[int, tuple[float, int]] = {}
        """The end and the size that the reservations assumed for each running job."""
        self._may_move = False
        """Whether capacity has been freed ahead of time since a pass last moved no reservation."""

    def plan(self, plan: JobPlan, jobs: JobTable) -> None:
        """Start at most one job beside the reservations, and ask for another call once it has landed."""
        starts = plan.memory("reservation", nan)
        if not np.isfinite(starts[plan.waiting]).any():
            self.promised = {}
            plan.fill(plan.order, head_of_line=True)
        starts[~plan.waiting] = nan
        waiting = plan.order[plan.waiting[plan.order]]
        if not len(waiting):
            return
        plan.repeat()
        if plan.changes:
            return
        bookings = Bookings(plan, jobs)
        self._schedule(plan, jobs, bookings, waiting)
        ids = jobs.id.tolist()
        self.promised = {ids[row]: booking for row, booking in bookings.by_row.items() if row not in plan.changes}
        for row in plan.changes:
            starts[row] = nan
            self._expected[ids[row]] = (bookings.now + bookings.longest(row), plan.size_of(row))

    def _schedule(self, plan: JobPlan, jobs: JobTable, bookings: Bookings, waiting: IntArray) -> None:
        starts = plan.memory("reservation", nan)
        compresses = self._restore(plan, jobs, bookings, waiting)
        is_new = np.isnan(starts[waiting])
        jumps_queue = (is_new[:-1] & ~is_new[1:]).any()
        if jumps_queue and is_new[0] and self._start_ahead_of(plan, waiting[is_new.argmin()]):
            return
        if jumps_queue or bookings.is_overbooked:
            moving = waiting if jumps_queue else waiting[starts[waiting].argsort(kind="stable")]
            bookings.load({})
            self._may_move = False
        elif compresses:
            moving = waiting
            self._may_move = False
        else:
            moving = waiting[~np.isfinite(starts[waiting])]
        arrivals = set(waiting[is_new].tolist())
        for position, row in enumerate(moving.tolist()):
            before = bookings.by_row.get(row)
            if before is None and len(bookings.by_row) >= self._depth:
                starts[[other for other in moving[position:].tolist() if other not in bookings.by_row]] = nan
                break
            booking = bookings.reserve(row)
            starts[row] = inf if booking is None else booking.start
            self._may_move |= before is not None and booking is not before
            if row in arrivals and not jumps_queue and starts[row] == bookings.now:
                # Nothing has been promised to it or to the jobs behind it yet, so the scores may choose its nodes.
                bookings.cancel(row)
                if self._start_or_postpone(plan, bookings, row):
                    return
        for row in waiting[starts[waiting] <= bookings.now].tolist():
            if bookings.start_as_promised(row):
                return
            self._may_move = True  # a filter rejects its nodes
            bookings.cancel(row)
            if self._start_or_postpone(plan, bookings, row):
                return
        unreserved = waiting[np.isnan(starts[waiting])]
        if len(unreserved) and bookings.start_one_of(unreserved):
            return
        if not bookings.has_overrun:  # otherwise reservations slip until that job ends
            plan.wake_at(np.nanmin(starts[waiting]) / US)

    @staticmethod
    def _start_ahead_of(plan: JobPlan, first_reserved: int) -> bool:
        """Start the arrivals that rank before all reservations, and return whether any fit.

        They share one plan, so that a victim of one is spared if the victims of the next free its place.
        """
        order = plan.order
        plan.fill(order[: (order == first_reserved).argmax()], head_of_line=True)
        plan.order = order
        return bool(plan.changes)

    @staticmethod
    def _start_or_postpone(plan: JobPlan, bookings: Bookings, row: int) -> bool:
        if bookings.start_beside(row):
            return True
        booking = bookings.reserve(row, later=True)
        plan.memory("reservation", nan)[row] = inf if booking is None else booking.start
        return False

    def _restore(self, plan: JobPlan, jobs: JobTable, bookings: Bookings, waiting: IntArray) -> bool:
        """Load the earlier reservations. Return whether each should be moved forward once, as after a job's end."""
        ids = jobs.id.tolist()
        # A reservation is void once its job asks for other pods, as after a change of its flavor.
        is_valid = np.ones(len(jobs), dtype=np.bool_)
        for name, values in (("reserved shape", jobs.shape), ("reserved pods", bookings.missing)):
            is_valid &= plan.memory(name, nan) == values
            plan.memory(name, nan)[:] = values
        kept = {
            row: self.promised[ids[row]] for row in waiting[is_valid[waiting]].tolist() if ids[row] in self.promised
        }
        basis = _basis_of(plan, bookings)
        has_changed = basis != self._basis
        if has_changed:
            self._renew(plan, bookings, kept)
            self._basis = basis
        else:
            bookings.load(kept)
        starts = plan.memory("reservation", nan)
        is_void = np.isfinite(starts)
        is_void[list(bookings.by_row)] = False
        starts[is_void] = inf
        running = zip(bookings.ends.tolist(), plan.sizes[bookings.running].tolist(), strict=True)
        expected = dict(zip(jobs.id[bookings.running].tolist(), running, strict=True))
        is_early = any(end > bookings.now for _, (end, _) in self._expected.items() - expected.items())
        self._may_move |= is_early or has_changed or len(kept) < len(self.promised)
        has_ended = not self._known.issubset(ids)
        self._expected = expected
        self._known = set(ids)
        return self._may_move and (has_ended or has_changed)

    def _renew(self, plan: JobPlan, bookings: Bookings, kept: dict[int, Booking]) -> None:
        """Express reservations in the present nodes and resources, in the order of their starts."""
        table = plan.capacity.table
        bookings.load({})
        for row, booking in sorted(kept.items(), key=lambda item: item[1].start):
            pods = booking.pods
            if pods is not None:
                rows = [table.index.get(self._node_names[node], -1) for node in pods.rows]
                pods = OnDevices(rows, pods.shapes, pods.devices)
            if booking.start >= bookings.now:
                bookings.renew(row, booking.start, pods)
        self._node_names = list(table.node_names)
