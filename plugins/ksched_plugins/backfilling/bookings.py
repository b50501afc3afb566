"""Reservations that name their nodes and GPU devices, on a timeline made from the estimated run times."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Mapping
from typing import NamedTuple

import numpy as np

from ksched.framework import JobPlan, JobTable
from ksched.framework.jobs.capacity import (
    DeviceChoices,
    OnDevices,
    Placement,
    count_fitting,
    devices_by_node,
    tightest_nodes,
)
from ksched.framework.jobs.timeline import Timeline
from ksched.tables.arrays import BoolArray, FloatArray, Int64Array, IntArray

US = 1e6
"""A second, which is also how much longer a job that has overrun its estimate is expected to run."""
_POOL: IntArray = np.zeros(1, dtype=np.intp)


def _rounded_up(seconds: float | FloatArray) -> FloatArray:
    """Convert to whole microseconds. At other speeds than 1, jobs end between them, and must not outlast a booking."""
    return np.asarray(np.ceil(np.rint(seconds * 1e9) / 1000))


class Booking(NamedTuple):
    """A job's reservation: its ``amounts`` on each of its distinct ``nodes``. In a pool, it has no ``pods``."""

    start: float
    end: float
    nodes: IntArray
    amounts: Int64Array
    pods: Placement | None


class Bookings:
    """The running jobs of a plan until their estimated ends, and the reservations of waiting ones.

    Amounts are those of the plan's resources and, if pods share GPUs, of each device. Nodes that are interchangeable
    for all pods form one *pool*, in which naming them could only delay a job. Times are whole microseconds.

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
        self._capacity = capacity = plan.capacity
        self._resources = len(capacity.resources)
        self.running = plan.sizes.nonzero()[0]
        self._has_speeds = jobs.has_speeds
        self._by_node: dict[int, FloatArray] = {}
        left = np.rint(jobs.left_s * US)
        self._nominal = np.maximum(np.where(jobs.running | (left == 0), np.rint(jobs.estimate_s * US), left), 1)
        """How long each job would run at speed 1 if it started now."""
        if self._has_speeds:
            self.now = float(_rounded_up(plan.now_s))
            ends_s = jobs.end_s[self.running]
            left = np.where(ends_s > plan.now_s, np.maximum(_rounded_up(ends_s) - self.now, 1), 0)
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
            changes = self._amounts_of(pods)[rows >= 0]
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
            is_usable = self._capacity.eligible(self._jobs.shape.item(row)) | (not self._is_plain(row))
            is_usable &= np.isfinite(self._jobs.time_for(row, 1.0))
            self._by_node[row] = np.where(is_usable, self._lengths(row), 1)
        return self._by_node[row]

    def _lengths(self, rows: IntArray | int) -> FloatArray:
        """Return how long jobs would run on each node, float64[rows, nodes]."""
        jobs = self._jobs
        starts_over = jobs.running[rows] | (jobs.left_s[rows] == 0)
        work_s = np.where(starts_over, jobs.estimate_s[rows], jobs.left_s[rows])
        return np.maximum(_rounded_up(jobs.time_for(rows, work_s)), 1)

    # -- reserving ------------------------------------------------------------------------------------------

    def reserve(self, row: int, *, later: bool = False, earlier: Booking | None = None) -> Booking | None:
        """Move a job's reservation to the earliest time, ``later`` than now if so asked. None if it never fits.

        It keeps its nodes, or those of an ``earlier`` booking, unless other ones let it start sooner.
        """
        earlier = self.cancel(row) or earlier
        shapes = self._shapes(row)
        timeline = self._timeline
        counts = self._counts(shapes[0], timeline.free, timeline.nodes)
        starts = timeline.starts(counts, shapes.count(shapes[0]), self._length(row))
        starts = starts[starts >= self.now + later]
        if earlier is not None and earlier.start >= self.now + later and self._is_free(earlier):
            starts = starts[starts < earlier.start]
        else:
            earlier = None
        booking = self._first_fitting(row, starts.tolist()) or earlier
        if booking is not None:
            self.book(row, booking)
        return booking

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
        shapes = self._shapes(row)
        free = self._timeline.least(start, start + self._length(row))
        counts = self._counts(shapes[0], free)
        if preferred is None:
            # Capacity that is busy until then. Taking what is idle would keep longer jobs from using it before.
            preferred = counts
            if start > self.now:
                preferred = counts - self._counts(shapes[0], self._timeline.least(start - 1, start))
        rows = self._choose_nodes(row, shapes, free, counts, preferred.clip(0, counts))
        pods = self._on_devices(Placement(rows, shapes), free) if rows else None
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
        np.add.at(amounts, nodes.searchsorted(pods.rows), self._amounts_of(pods))
        return Booking(start, start + self.longest(row, pods.rows), nodes, amounts, pods)

    def _choose_nodes(
        self, row: int, shapes: list[int], free: Int64Array, counts: Int64Array, preferred: Int64Array
    ) -> list[int]:
        """Return a node for each pod, or none. ``counts`` and ``preferred`` are of the first pod's shape."""
        size = len(shapes)
        if self._is_plain(row):
            rows = tightest_nodes(counts, preferred, size)
            if len(rows) < size:
                rows += tightest_nodes(counts - preferred, None, size - len(rows))
            return rows if len(rows) == size else []
        if len(set(shapes)) > 1:
            counts = np.full(len(counts), size)
            preferred = (preferred > 0) * size
        fit = self._plan.chosen_fit(row) or self._capacity.fit
        resources = np.ascontiguousarray(free[:, : self._resources].T)
        for limits in (preferred, counts):
            for domain in self._plan.domains(row):
                rows = fit(shapes, resources, limits if domain is None else limits * domain, True)
                if len(rows) == size:
                    return rows
        return []

    # -- starting -------------------------------------------------------------------------------------------

    def leave_enough(self, rows: IntArray) -> BoolArray:
        """Rule out the jobs that would leave a reservation too little in total, if they started now."""
        possible = np.ones(len(rows), dtype=np.bool_)
        demands = self._requests.take(rows, 0) * self.missing[rows, None]
        shortest = self._lengths(rows).min(1) if self._has_speeds else self._nominal[rows]
        ends = self.now + shortest
        for booking in self.by_row.values():
            spare = self._capacity.totals(self._timeline.least(booking.start, booking.start + 1).T[: self._resources])
            possible &= (ends <= booking.start) | np.logical_and.reduce(demands <= spare, 1)
        return possible

    def need_more(self, rows: IntArray, other: int) -> BoolArray:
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
        if pods is None:
            return self._start(row)
        return self._start(row, np.bincount(pods.rows, minlength=len(self._free_now)), devices_by_node(pods))

    def start_beside(self, row: int) -> bool:
        """Start a job that has no reservation, on any nodes and devices that no reservation needs while it runs."""
        if not self.overlaps(row):
            return self._start(row)
        shapes = self._shapes(row)
        if self.is_pool or len(set(shapes)) > 1:
            booking = self.at(row, self.now)
            if booking is None or booking.pods is None:
                return booking is not None and self._start(row)
            limits = np.bincount(booking.pods.rows, minlength=len(self._free_now))
            return self._start(row, limits, devices_by_node(booking.pods))
        free = self._timeline.least(self.now, self.now + self._length(row))
        limits = np.minimum(self._counts(shapes[0], free), len(shapes))
        if not self._uses_devices(shapes[0]):
            return self._start(row, limits)
        slots = np.arange(len(limits)).repeat(limits).tolist()
        pods = self._on_devices(Placement(slots, shapes[:1] * len(slots)), free)
        return pods is not None and self._start(row, limits, devices_by_node(pods))

    def start_instead(self, row: int) -> bool:
        """Like :meth:`start_beside`, but the only reservation may move to other nodes that are free at its time."""
        if self.is_pool or not self.overlaps(row):
            return self.start_beside(row)
        (head,) = self.by_row
        booking = self.cancel(head)
        assert booking is not None
        then = self._timeline.least(booking.start, booking.end)
        if self.missing.item(row) == 1 and self._is_plain(head):
            self.book(head, booking)
            return self._start_one_pod(row, head, then)
        # For a gang, the reservation first takes the capacity that is of no use to it.
        shape = self._shapes(row)[0]
        usable = np.minimum(self._counts(shape, self._free_now), self.missing.item(row))
        then[:, : self._resources] -= usable[:, None] * self._capacity.requests[shape]
        self.book(head, self.at(head, booking.start, self._counts(self._shapes(head)[0], then)) or booking)
        return self.start_beside(row)

    def _start_one_pod(self, row: int, head: int, then: Int64Array) -> bool:
        """Start a pod on any node on which it leaves the ``head`` job enough of what is free ``then``."""
        shape = self._shapes(row)[0]
        head_shape = self._shapes(head)[0]
        before = self._counts(head_shape, then)
        then[:, : self._resources] -= self._capacity.requests[shape]
        choices = None
        if self._uses_devices(shape) and self._uses_devices(head_shape):
            milli, count = self._capacity.gpus[shape].tolist()
            head_milli = self._capacity.gpus.item(head_shape, 0)
            devices_now = self._free_now[:, self._resources :]
            devices_then = then[:, self._resources :]
            losses = devices_then // head_milli - (devices_then - milli) // head_milli
            chosen = np.lexsort((devices_now, losses, devices_now < milli))[:, :count]
            devices_then[np.arange(len(then))[:, None], chosen] -= milli
            choices = {node: [tuple(sorted(devices))] for node, devices in enumerate(chosen.tolist())}
        slack = before.sum() - self.missing.item(head)
        is_allowed = before - self._counts(head_shape, then) <= slack
        is_allowed |= self.now + self._length(row) <= self.by_row[head].start
        return self._start(row, is_allowed.astype(np.int64), choices)

    def _start(self, row: int, limits: Int64Array | None = None, devices: DeviceChoices | None = None) -> bool:
        plan = self._plan
        missing = self.missing.item(row)
        if limits is not None and not devices and self._is_plain(row):
            room = np.minimum(plan.room(row), missing)
            if np.minimum(limits, room).sum() < missing:
                return False
            if (limits >= room).all():
                limits = None
        if limits is not None:
            limits = limits + np.bincount(plan.nodes(row), minlength=len(limits))
        return plan.start(row, plan.sizes.item(row) + missing, among=limits, devices=devices)

    # -- pods -----------------------------------------------------------------------------------------------

    def _shapes(self, row: int) -> list[int]:
        size = self._plan.sizes.item(row)
        return self._jobs.record(row).shapes_at(size + self.missing.item(row))[size:]

    def _is_plain(self, row: int) -> bool:
        """Return whether counts by node tell if a job fits."""
        return not self._plan.has_domains and self._jobs.shape.item(row) not in self._capacity.means

    def _uses_devices(self, shape: int) -> bool:
        return self._capacity.shares_gpus and bool(self._capacity.gpus.item(shape, 0))

    def _counts(self, shape: int, free: Int64Array, nodes: IntArray | slice = slice(None)) -> Int64Array:
        """Count the pods of a shape that fit in each row of ``free``, which are amounts of these nodes."""
        counts = count_fitting(free.T[: self._resources], self._capacity.requests[shape])
        if not self.is_pool:
            counts = np.minimum(counts, self._capacity.most(shape)[nodes])
        if self._uses_devices(shape):
            milli, count = self._capacity.gpus[shape].tolist()
            counts = np.minimum(counts, (np.maximum(free[:, self._resources :], 0) // milli).sum(1) // count)
        return counts

    def _on_devices(self, pods: Placement, free: Int64Array) -> Placement | None:
        """Give pods the fullest devices that fit, if GPUs are shared; None if one finds too few."""
        if not self._capacity.shares_gpus:
            return pods
        left = {node: free[node, self._resources :].tolist() for node in set(pods.rows)}
        devices = [self._capacity.take_devices(shape, left[node]) for node, shape in zip(*pods, strict=True)]
        is_complete = list(map(len, devices)) == self._capacity.gpus[pods.shapes, 1].tolist()
        return OnDevices(pods.rows, pods.shapes, devices) if is_complete else None

    def _amounts_of(self, pods: Placement) -> Int64Array:
        """Return what each pod holds, int64[pods, amounts]."""
        amounts = np.zeros((len(pods.rows), self._free_now.shape[1]), dtype=np.int64)
        amounts[:, : self._resources] = self._capacity.requests[pods.shapes]
        for pod, devices in enumerate(pods.devices):
            for device in devices:
                amounts[pod, self._resources + device] = self._capacity.gpus.item(pods.shapes[pod], 0)
        return amounts
