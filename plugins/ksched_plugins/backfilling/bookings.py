"""Reservations that name their nodes and GPU devices, on a timeline made from the estimated run times."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Mapping
from math import inf
from typing import NamedTuple

import numpy as np

from ksched.framework import JobPlan, JobTable
from ksched.framework.jobs.capacity import (
    OnDevices,
    Placement,
)
from ksched.framework.jobs.timeline import Timeline
from ksched.tables.arrays import BoolArray, FloatArray, Int64Array, IntArray
from ksched_plugins.backfilling.places import US, Places, rounded_up

_POOL: IntArray = np.zeros(1, dtype=np.intp)


class Booking(NamedTuple):
    """A job's reservation: its ``amounts`` on each of its distinct ``nodes``. In a pool, it has no ``pods``."""

    start: float
    end: float
    nodes: IntArray
    amounts: Int64Array
    pods: Placement | None


class Bookings:
    """The running jobs of a plan until their estimated ends, and the reservations of waiting ones.

    Nodes that are interchangeable for all pods form one *pool*, in which naming them could only delay a job. Times are
    whole microseconds.

    Where speeds differ, a single pod is booked for its run time on its node. A gang ends with its slowest
    pod, so it needs a gap that is long enough for the slowest one that it may use.

    Attributes:
        by_row: The reservations.
        ends: The estimated end of each of the ``running`` rows.
        missing: How many pods each job needs to start.
    """

    def __init__(self, plan: JobPlan, jobs: JobTable) -> None:
        self.by_row: dict[int, Booking] = {}
        self.missing = plan.missing(slice(None))
        self._plan = plan
        self._jobs = jobs
        self._places = Places(plan)
        self._capacity = capacity = plan.capacity
        self._resources = len(capacity.resources)
        self.running = plan.sizes.nonzero()[0]
        self._has_speeds = jobs.has_speeds
        self._by_node: dict[int, FloatArray] = {}
        left = np.rint(jobs.left_s * US)
        self._nominal = np.maximum(np.where(jobs.running | (left == 0), np.rint(jobs.estimate_s * US), left), 1)
        """How long each job would run at speed 1 if it started now."""
        if self._has_speeds:
            self.now = float(rounded_up(plan.now_s))
            ends_s = jobs.end_s[self.running]
            left = np.where(ends_s > plan.now_s, np.maximum(rounded_up(ends_s) - self.now, 1), 0)
        else:
            self.now = float(round(plan.now_s * US))
            left = left[self.running]
        self.has_overrun = np.count_nonzero(left) < len(left)
        self.ends = self.now + np.where(left > 0, left, US)
        self._requests = capacity.requests.take(jobs.shape, 0)
        free = plan.free_with_devices()
        totals = capacity.totals(free)
        self.is_pool = not (plan.has_domains or self._has_speeds) and capacity.is_pooled(free, totals)
        self._free_now = totals[None] if self.is_pool else free.T

    def load(self, bookings: Mapping[int, Booking]) -> None:
        """Make the timeline, with these reservations by row."""
        self.by_row = dict(bookings)
        sizes = self._plan.sizes[self.running]
        if self.is_pool:
            nodes = np.zeros(len(sizes), dtype=np.intp)
            times = self.ends
            changes = self._requests.take(self.running, 0) * sizes[:, None]
        else:
            pods = OnDevices.joined(map(self._plan.placement, self.running.tolist()))
            rows = np.array(pods.rows, dtype=np.intp)
            nodes = rows[rows >= 0]
            times = self.ends.repeat(sizes)[rows >= 0]
            changes = self._places.amounts_of(pods, self._free_now.shape[1])[rows >= 0]
        if bookings:
            starts, ends, booked_nodes, amounts, _ = zip(*bookings.values(), strict=True)
            counts = list(map(len, booked_nodes))
            booked = np.concatenate(amounts)
            nodes = np.concatenate([nodes, *booked_nodes, *booked_nodes])
            times = np.concatenate([times, np.repeat(starts, counts), np.repeat(ends, counts)])
            changes = np.concatenate([changes, -booked, booked])
        self._timeline = Timeline(self.now, self._free_now, nodes, times, changes)

    @property
    def is_overbooked(self) -> bool:
        """Whether a reservation cannot be kept, because a job overran or started outside the plan."""
        floor = np.minimum(self._free_now, 0).take(self._timeline.nodes, 0)  # a node may be overcommitted already
        return bool((self._timeline.free < floor).any()) or any(one.start < self.now for one in self.by_row.values())

    # -- run times ------------------------------------------------------------------------------------------

    def longest(self, row: int, nodes: list[int] | slice = slice(None)) -> float:
        """Return how long a job would run on the slowest of some nodes, by default of all that it may use."""
        if not self._has_speeds:
            return float(self._nominal.item(row))
        return float(self._lengths_by_node(row)[nodes].max())

    def _length(self, row: int) -> float | FloatArray:
        """Return for how long a job needs capacity: on each node, if that is enough to tell."""
        if self._has_speeds and self._jobs.pods.item(row) == 1:
            return self._lengths_by_node(row)
        return self.longest(row)

    def _lengths_by_node(self, row: int) -> FloatArray:
        if row not in self._by_node:
            self._by_node[row] = np.where(self._places.usable_nodes(row), self._lengths(row), 1)
        return self._by_node[row]

    def _lengths(self, rows: IntArray | int) -> FloatArray:
        """Return how long jobs would run on each node, float64[rows, nodes]."""
        jobs = self._jobs
        starts_over = jobs.running[rows] | (jobs.left_s[rows] == 0)
        work_s = np.where(starts_over, jobs.estimate_s[rows], jobs.left_s[rows])
        return np.maximum(rounded_up(jobs.time_for(rows, work_s)), 1)

    # -- reserving ------------------------------------------------------------------------------------------

    def reserve(self, row: int, *, later: bool = False) -> Booking | None:
        """Move a job's reservation to the earliest time, ``later`` than now if so asked. None if it never fits.

        It keeps its nodes, unless other ones let it start sooner.
        """
        earliest = self.now + later
        kept = self.by_row.get(row)
        if kept is not None and (kept.start < earliest or self._lacks_capacity(kept)):
            self.cancel(row)
            kept = None
        starts = [start for start in self._starts(row, kept) if start >= earliest]
        if not starts:  # most reservations stay, and leave the timeline as it is
            return kept
        self.cancel(row)
        booking = self._first_fitting(row, starts) or kept
        if booking is not None:
            self.book(row, booking)
        return booking

    def _starts(self, row: int, own: Booking | None) -> list[float]:
        """List the times at which counts let a job start: before its ``own`` reservation, whose capacity it may use."""
        timeline = self._timeline
        free = timeline.free
        before = inf
        if own is not None:
            free = timeline.free_with(own.start, own.end, own.nodes, own.amounts)
            before = own.start
        shapes = self._places.shapes(row)
        counts = self._places.counts(shapes[0], free, None if self.is_pool else timeline.nodes)
        starts: list[float] = timeline.starts(counts, shapes.count(shapes[0]), self._length(row), before).tolist()
        return starts

    def _lacks_capacity(self, booked: Booking) -> bool:
        """Return whether a reservation on the timeline takes an amount that is not there."""
        if self._timeline.free.min() >= 0:
            return False
        left = self._timeline.least(booked.start, booked.end).take(booked.nodes, 0)
        return bool(booked.amounts[left < 0].any())

    def _first_fitting(self, row: int, starts: list[float]) -> Booking | None:
        """Try starts in order. Counts alone know nothing of topology, unequal pods or single devices."""
        for start in starts:
            if booking := self.at(row, start):
                return booking
            if not self.by_row:  # running jobs only end, so it fits from some time on
                first = bisect_left(starts, True, 1, key=lambda time: self.at(row, time) is not None)
                return self.at(row, starts[first]) if first < len(starts) else None
        return None

    def book(self, row: int, booking: Booking) -> None:
        """Give a job that has none a reservation."""
        self.by_row[row] = booking
        self._timeline.add(booking.start, booking.end, booking.nodes, -booking.amounts)

    def cancel(self, row: int) -> Booking | None:
        """Take away a job's reservation, and return it."""
        booking = self.by_row.pop(row, None)
        if booking is not None:
            self._timeline.add(booking.start, booking.end, booking.nodes, booking.amounts)
        return booking

    def _is_free(self, booking: Booking) -> bool:
        free = self._timeline.least(booking.start, booking.end).take(booking.nodes, 0)
        return bool((np.maximum(free, 0) >= booking.amounts).all())

    def at(self, row: int, start: float, preferred: Int64Array | None = None) -> Booking | None:
        """Find nodes for a job from a time on, as far as possible with the ``preferred`` number of pods on each."""
        if self.is_pool:
            end = start + self.longest(row)
            booking = Booking(start, end, _POOL, self._requests[row : row + 1] * self.missing.item(row), None)
            return booking if self._is_free(booking) else None
        free = self._timeline.least(start, start + self._length(row))
        if preferred is None and start > self.now:
            # Capacity that is busy until then. Taking what is idle would keep longer jobs from using it before.
            shape = self._places.shapes(row)[0]
            before = self._timeline.least(start - 1, start)
            preferred = self._places.counts(shape, free) - self._places.counts(shape, before)
        pods = self._places.choose(row, free, preferred)
        return None if pods is None else self._booking(row, start, pods)

    def renew(self, row: int, start: float, pods: Placement | None) -> None:
        """Book a job again after the nodes have changed: as it was promised, or else at the same time if it fits."""
        booking = None
        preferred = None
        if pods is not None and not self.is_pool and -1 not in pods.rows:
            preferred = np.bincount(pods.rows, minlength=len(self._free_now))
            devices = [device for of_pod in pods.devices for device in of_pod]
            has_devices = bool(devices) and self._resources + max(devices) < self._free_now.shape[1]
            if has_devices and self._capacity.eligible(pods.shapes[0])[pods.rows].all():
                booking = self._booking(row, start, pods)
        if booking is None or not self._is_free(booking):
            booking = self.at(row, start, preferred)
        if booking is not None:
            self.book(row, booking)

    def _booking(self, row: int, start: float, pods: Placement) -> Booking:
        nodes = np.array(sorted(set(pods.rows)), dtype=np.intp)
        amounts = np.zeros((len(nodes), self._free_now.shape[1]), dtype=np.int64)
        np.add.at(amounts, nodes.searchsorted(pods.rows), self._places.amounts_of(pods, self._free_now.shape[1]))
        return Booking(start, start + self.longest(row, pods.rows), nodes, amounts, pods)

    # -- starting -------------------------------------------------------------------------------------------

    def _leave_enough(self, rows: IntArray) -> BoolArray:
        """Rule out the jobs that would leave a reservation too little in total, if they started now."""
        possible = np.ones(len(rows), dtype=np.bool_)
        demands = self._requests.take(rows, 0) * self.missing[rows, None]
        shortest = self._lengths(rows).min(1) if self._has_speeds else self._nominal[rows]
        ends = self.now + shortest
        for booking in self.by_row.values():
            spare = self._capacity.totals(self._timeline.least(booking.start, booking.start + 1).T[: self._resources])
            possible &= (ends <= booking.start) | np.logical_and.reduce(demands <= spare, 1)
        return possible

    def _need_more(self, rows: IntArray, other: int) -> BoolArray:
        """Return which jobs need at least as many pods of the same shape as the ``other``, for at least as long."""
        if self._plan.has_domains:  # equal pods may be confined to different nodes
            return np.zeros(len(rows), dtype=np.bool_)
        more = self.missing[rows] >= self.missing[other]
        if self._has_speeds:
            more &= (self._lengths(rows) >= self._length(other)).all(1)
        else:
            more &= self._nominal[rows] >= self._nominal[other]
        return np.asarray(more & (self._jobs.shape[rows] == self._jobs.shape[other]))

    def overlaps(self, row: int) -> bool:
        """Return whether a job that starts now may still run when a reservation begins."""
        end = self.now + self.longest(row)
        return any(booking.start < end for booking in self.by_row.values())

    def start_as_promised(self, row: int) -> bool:
        """Start a job on the nodes and devices of its reservation."""
        pods = self.by_row[row].pods
        return self._places.start(row) if pods is None else self._places.start_on(row, pods)

    def start_beside(self, row: int) -> bool:
        """Start a job that has no reservation, on any nodes and devices that no reservation needs while it runs."""
        if not self.overlaps(row):
            return self._places.start(row)
        if self.is_pool:
            return self.at(row, self.now) is not None and self._places.start(row)
        return self._places.start_within(row, self._timeline.least(self.now, self.now + self._length(row)))

    def start_one_of(self, rows: IntArray) -> bool:
        """Do :meth:`start_beside` for the first of some jobs for which that succeeds."""
        rows = rows[self._plan.may_fit_on_nodes(rows)]
        rows = rows[self._leave_enough(rows)]
        while len(rows):
            row = rows.item(0)
            if self.start_beside(row):
                return True
            rows = rows[1:]
            rows = rows[~self._need_more(rows, row)]
        return False
