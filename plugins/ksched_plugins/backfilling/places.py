"""Fit the pods of a waiting job into free amounts, int64[nodes, amounts], which need not be the present ones.

Amounts are those of the plan's resources and, if pods share GPUs, of each device.
"""

from __future__ import annotations

from itertools import product

import numpy as np

from ksched.framework import JobPlan
from ksched.framework.jobs.capacity import (
    DeviceChoices,
    Placement,
    devices_by_node,
)
from ksched.framework.jobs.packing import Turn, count_places, tightest_nodes
from ksched.tables.arrays import BoolArray, FloatArray, Int64Array, IntArray
from ksched.units import SECOND

US = 1e6
"""A second, which is also how much longer a job that has overrun its estimate is expected to run."""


def rounded_up(seconds: float | FloatArray) -> FloatArray:
    """Do :func:`~ksched.framework.jobs.columns.micros` for arrays."""
    return np.asarray(np.ceil(np.rint(np.multiply(seconds, SECOND)) / 1000))


class Places:
    """Answers for the pods that a job of a plan needs in order to start or grow."""

    def __init__(self, plan: JobPlan) -> None:
        self._plan = plan
        self._rows = plan.planner.store.rows
        self._capacity = plan.capacity
        self._resources = len(plan.capacity.resources)

    def shapes(self, row: int) -> list[int]:
        """Return the shapes of these pods."""
        job = self._rows[row]
        size = self._plan.size_of(row)
        if job.is_regular and not size:
            return [job.shape] * job.pods
        return self._plan.jobs.record(row).shapes_at(max(job.min_size, size + 1))[size:]

    def is_plain(self, row: int) -> bool:
        """Return whether counts by node tell if a job fits."""
        return not self._plan.has_domains and self._rows[row].shape not in self._capacity.means

    def usable_nodes(self, row: int) -> BoolArray:
        """Mark the nodes on which a job may be placed, and has a speed."""
        has_speed: BoolArray = np.isfinite(self._plan.jobs.time_for(row, 1.0))
        return has_speed & self._capacity.eligible(self._rows[row].shape) if self.is_plain(row) else has_speed

    def uses_devices(self, shape: int) -> bool:
        """Return whether it matters which GPUs a pod gets."""
        return self._capacity.shares_gpus and bool(self._capacity.gpus.item(shape, 0))

    def counts(self, shape: int, free: Int64Array, nodes: IntArray | slice | None = slice(None)) -> Int64Array:
        """Count the pods of a shape that fit in each row of ``free``: amounts of these nodes, or of a pool for None."""
        counts = count_places(free.T, self._capacity.requests[shape], self._capacity.gpus[shape])
        return counts if nodes is None else np.minimum(counts, self._capacity.most(shape)[nodes])

    def choose(self, row: int, free: Int64Array, preferred: Int64Array | None = None) -> Placement | None:
        """Find nodes and devices, as far as possible with the ``preferred`` number of pods on each node."""
        shapes = self.shapes(row)
        counts = self.counts(shapes[0], free)
        preferred = counts if preferred is None else np.minimum(np.maximum(preferred, 0), counts)
        rows = self._choose_nodes(row, shapes, free, counts, preferred)
        return self._capacity.place_in(free.T, rows, shapes) if rows else None

    def _choose_nodes(
        self, row: int, shapes: list[int], free: Int64Array, counts: Int64Array, preferred: Int64Array
    ) -> list[int]:
        """Return a node for each pod, or none. ``counts`` and ``preferred`` are of the first pod's shape."""
        size = len(shapes)
        if self.is_plain(row):
            rows = tightest_nodes(counts, preferred, size)
            if len(rows) < size:
                rows += tightest_nodes(counts - preferred, None, size - len(rows))
            return rows if len(rows) == size else []
        if len(set(shapes)) > 1:
            counts = np.full(len(counts), size)
            preferred = (preferred > 0) * size
        fit = self._plan.chosen_fit(row) or self._capacity.fit
        amounts = np.ascontiguousarray(free.T)
        for limits in (preferred, counts):
            for domain in self._plan.domains(row):
                rows = fit(shapes, amounts, limits if domain is None else limits * domain)
                if len(rows) == size:
                    return rows
        return []

    def choose_beside(self, row: int, free: Int64Array, earlier: int, earlier_free: Int64Array) -> Placement | None:
        """Find nodes and devices that leave room for an ``earlier`` job, which starts within less free capacity."""
        shapes = self.shapes(row)
        chosen_fit = self._plan.chosen_fit(row)
        for first, second in product(self._turns(earlier, earlier_free), self._turns(row, free)):
            pods = self._capacity.place_second(first, second, shapes)
            if pods is None:
                continue
            limits = np.bincount(pods.rows, minlength=len(free))
            if chosen_fit is None or len(chosen_fit(shapes, second.free, limits)) == len(shapes):
                return pods
        return None

    def _turns(self, row: int, free: Int64Array) -> list[Turn]:
        """Describe a job in each of its domains that may hold it."""
        shapes = self.shapes(row)
        amounts = np.ascontiguousarray(free.T)
        turns = []
        for domain in self._plan.domains(row):
            turn = self._capacity.turn(shapes, amounts, None if domain is None else domain * len(shapes))
            if domain is None or (turn.room().sum(axis=1) >= turn.pods.counts).all():
                turns.append(turn)
        return turns

    def amounts_of(self, pods: Placement, width: int) -> Int64Array:
        """Return what each pod holds, int64[pods, width]."""
        amounts = np.zeros((len(pods.rows), width), dtype=np.int64)
        amounts[:, : self._resources] = self._capacity.requests[pods.shapes]
        for pod, devices in enumerate(pods.devices):
            for device in devices:
                amounts[pod, self._resources + device] = self._capacity.gpus.item(pods.shapes[pod], 0)
        return amounts

    # -- starting -------------------------------------------------------------------------------------------

    def start_within(self, row: int, free: Int64Array) -> bool:
        """Start a job on any nodes and devices on which it takes at most ``free``."""
        shapes = self.shapes(row)
        if len(set(shapes)) > 1:
            pods = self.choose(row, free)
            return pods is not None and self.start_on(row, pods)
        limits = np.minimum(self.counts(shapes[0], free), len(shapes))
        if not self.uses_devices(shapes[0]):
            return self._start_within_limits(row, limits)
        slots = np.arange(len(limits)).repeat(limits).tolist()
        pods = self._capacity.place_in(free.T, slots, shapes[:1] * len(slots))
        return self.start(row, limits, devices_by_node(pods))

    def start_on(self, row: int, pods: Placement) -> bool:
        """Start a job on these nodes and devices."""
        limits = np.bincount(pods.rows, minlength=len(self._plan.planner.room.states))
        devices = devices_by_node(pods)
        if len(set(pods.shapes)) > 1:
            return self._start_unequal(row, pods, limits)
        return self.start(row, limits, devices) if devices else self._start_within_limits(row, limits)

    def _start_unequal(self, row: int, pods: Placement, limits: Int64Array) -> bool:
        """Give each pod its own place. Within the same limits, pods that swap nodes would take other capacity."""
        plan = self._plan
        if not self.start(row, limits, devices_by_node(pods) or None):
            return False
        change = plan.changes[row]
        if change.placement.shapes == pods.shapes:  # none of its pods runs yet
            plan.apply(row, change._replace(placement=pods), pods.devices)
            plan.guesses.pin_exactly(row)
        return True

    def _start_within_limits(self, row: int, limits: Int64Array) -> bool:
        """Leave out limits that exclude nothing, so that the job's pods are not confined."""
        if not self.is_plain(row):
            return self.start(row, limits)
        missing = len(self.shapes(row))
        room = np.minimum(self._plan.room(row), missing)
        if np.minimum(limits, room).sum() < missing:
            return False
        return self.start(row, None if (limits >= room).all() else limits)

    def start(self, row: int, limits: Int64Array | None = None, devices: DeviceChoices | None = None) -> bool:
        """Start a job, with at most ``limits`` new pods on each node."""
        plan = self._plan
        size = plan.size_of(row)
        if limits is not None and size:
            limits = limits + np.bincount(plan.nodes(row), minlength=len(limits))
        return plan.start(row, size + len(self.shapes(row)), among=limits, devices=devices)
