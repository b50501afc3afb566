"""Turn the changes of a plan into starts, and keep their pods to the nodes that the plan allows."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from enum import Enum, auto
from functools import reduce
from itertools import zip_longest

import numpy as np

from ksched.framework.framework import Framework
from ksched.framework.jobs.basis import PATIENCE
from ksched.framework.jobs.node_limits import NodeLimits, PlannedNodes
from ksched.framework.jobs.plan import JobPlan
from ksched.framework.jobs.plan_state import Change
from ksched.framework.jobs.planner import JobPlanner
from ksched.framework.jobs.states import STARTING
from ksched.framework.jobs.store import Job, Start
from ksched.tables import PodView
from ksched.tables.arrays import Int64Array


class _Places(Enum):
    """Whether the places that a plan has chosen for a job's pods can be used."""

    READY = auto()
    OCCUPIED = auto()
    """Not yet, but pods are still leaving."""
    USELESS = auto()


class Confinement:
    """The ``limits`` of the pods that are being admitted, by uid. The filter PlannedNodes reads them."""

    def __init__(self, planner: JobPlanner, frameworks: Sequence[Framework]) -> None:
        self._planner = planner
        self._capacity = planner.capacity
        self.limits: dict[str, NodeLimits] = {}
        self.tentative: set[str] = set()
        """Those of these pods whose scores may be overruled by :meth:`pin_scattered`."""
        for framework in frameworks:
            framework.tentative = self.tentative
            planned = framework.plugins.get(PlannedNodes.name)
            if planned is not None:
                planned.limits = framework.planned = self.limits
                planned.labels = self._capacity.required_labels

    def reserves(self, plan: JobPlan) -> bool:
        """Return whether a plan's starts need their capacity kept, because they wait for pods or name their nodes."""
        planner = self._planner
        if planner.leaving or planner.starting or plan.guesses.pinned:
            return True
        for row, change in plan.changes.items():
            if change.stops or change.limits is not None or len(change.placement.rows) > planner.store.rows[row].pods:
                return True
        return False

    def begin(self, job: Job, change: Change, now: int, *, is_reserved: bool, is_pinned: bool) -> Start:
        """Give a job the capacity for those pods of a change that have no node yet."""
        rows, shapes = change.placement
        kept = len(job.nodes)
        names = self._capacity.table.node_names
        nodes = [names[row] for row in rows[kept:]]
        limits = None if change.limits is None else self._by_name(change.limits)
        choices = None
        if change.devices:
            choices = {names[row]: devices for row, devices in change.devices.items()}
        devices = change.placement.devices[kept:]
        self._planner.store.states.move(job, STARTING)
        job.start = Start(nodes, shapes[kept:], limits, is_reserved, now + PATIENCE, devices, choices, is_pinned)
        return job.start

    def _by_name(self, counts: Int64Array) -> dict[str, int]:
        names = self._capacity.table.node_names
        return {names[row]: counts.item(row) for row in np.flatnonzero(counts > 0).tolist()}

    def may_clear(self, job: Job, start: Start) -> bool:
        """Return whether a start may become possible once the stopped pods have terminated."""
        if not self._planner.leaving:
            return False
        if not start.is_moving_pod:
            return True
        rows = self._destinations(start)
        return len(self._planner.rejections(job, start.shapes[0], rows, [])) < len(rows)

    def _destinations(self, start: Start) -> list[int]:
        index = self._capacity.table.index
        return [index[name] for name in start.limits or () if name in index]

    def _passes_filters(self, start: Start, pod: PodView) -> bool:
        rows = np.array(sorted(self._destinations(start)), dtype=np.intp)
        with self._planner.plugin_values.paused():
            return len(rows) > 0 and self._planner.best_node(pod, rows) is not None

    def confine(self, job: Job, start: Start, pods: list[PodView]) -> bool:
        """Return whether pods fit now, and if so keep them off the nodes that the plan has other uses for."""
        planner = self._planner
        if not start.is_reserved and not planner.is_outdated():
            return True
        # A terminating pod can keep its replacement off the destination, as by anti-affinity within a zone.
        if planner.leaving and start.is_moving_pod and not self._passes_filters(start, pods[0]):
            return False
        shapes = self._capacity.shapes_of(pods)
        is_uniform = shapes.count(shapes[0]) == len(shapes)
        is_unrivalled = is_uniform and start.limits is None and len(planner.starting) == 1 and not planner.leaving
        if not start.is_reserved:
            return planner.fits_now(shapes)
        # Free amounts do not tell which devices the other starts wait for.
        is_pinned = start.is_pinned or (any(start.devices) and len(planner.starting) > 1)
        if is_pinned and shapes == start.shapes:
            places = self._pin(job, start, pods)
            if places is not _Places.USELESS:
                return places is _Places.READY
        if is_unrivalled:
            return planner.fits_now(shapes)
        return self._confine_reserved(job, start, pods, shapes)

    def confine_again(self, job: Job, start: Start, pods: list[PodView]) -> None:
        """Keep pods whose own reservation has ended off the capacity of the other starts."""
        unplanned = start._replace(nodes=[], shapes=[], devices=[])
        self._confine_reserved(job, unplanned, pods, self._capacity.shapes_of(pods))

    def pin_scattered(self, job: Job, start: Start, pods: list[PodView]) -> None:
        """Give each of some unequal pods a node on which it leaves room for the others, if there are such nodes."""
        capacity = self._capacity
        if not start.is_reserved:  # earlier jobs may have landed on its planned nodes
            free = capacity.free_with_devices()
            rows = capacity.fit(start.shapes, free)
            devices = capacity.place_in(free, rows, start.shapes[: len(rows)]).devices
            start = start._replace(nodes=[capacity.table.node_names[row] for row in rows], devices=devices)
        if len(start.nodes) == len(pods) and capacity.shapes_of(pods) == start.shapes:
            self._pin(job, start, pods)

    def _pin(self, job: Job, start: Start, pods: list[PodView]) -> _Places:
        """Give pods exactly their planned places, if those are ready."""
        planner = self._planner
        table = self._capacity.table
        planned = self._capacity.placement(start.nodes, start.shapes, start.devices)
        if -1 in planned.rows:
            return _Places.USELESS
        if not (planner.fits_now(start.shapes) and planner.room.holds(planned)):
            return _Places.OCCUPIED if planner.leaving else _Places.USELESS
        shape = start.shapes[0]
        is_uniform = len(set(start.shapes)) == 1
        if is_uniform and planner.room.total(shape) == len(pods) and self._planner.decides_at_once:
            return _Places.READY  # they fit nowhere else
        first_rows = [row for row, own in zip(*planned, strict=True) if own == shape]
        if planner.rejections(job, shape, first_rows, []):
            return _Places.USELESS
        for pod, node, devices in zip_longest(pods, start.nodes, start.devices):
            choices = {node: [devices]} if devices else None
            self.limits[pod.uid] = NodeLimits({node: 1}, [pod.uid], table, choices)
        return _Places.READY

    def _confine_reserved(self, job: Job, start: Start, pods: list[PodView], shapes: list[int]) -> bool:
        capacity = self._capacity
        table = capacity.table
        # The job may use what is free now, and will still be free once all other starts have their capacity.
        self._planner.reset_room()
        free = capacity.free_with_devices()
        usable = self._planner.room.free_with_devices()
        capacity.add(usable, capacity.placement(start.nodes, start.shapes, start.devices))
        usable = np.minimum(usable, free)
        limits = None
        if start.limits is not None:
            left = Counter(start.limits) - Counter(job.nodes.values())
            limits = np.array([left.get(name, 0) for name in table.node_names], dtype=np.int64)
        is_uniform = len(set(shapes)) == 1
        if not is_uniform and len(capacity.fit(shapes, usable, limits)) < len(pods):
            return False
        allowed = reduce(np.add, [capacity.room(shape, usable) for shape in set(shapes)])
        if limits is not None:
            allowed = np.minimum(allowed, limits)
        if allowed.sum() < len(pods):
            return False
        may_change = limits is not None and not self._planner.decides_at_once  # other nodes may become free
        is_narrower = (allowed < capacity.room(shapes[0], free).clip(max=len(pods))).any()
        if may_change or is_narrower or start.device_choices or not is_uniform:
            uids = [pod.uid for pod in pods]
            self.limits.update(
                dict.fromkeys(uids, NodeLimits(self._by_name(allowed), uids, table, start.device_choices))
            )
        return True

    def landed_elsewhere(self, start: Start, uids: list[str]) -> bool:
        """Return whether admitted pods leave other capacity than was planned."""
        table = self._capacity.table
        if len(self._capacity.examples) == 1 and not any(start.devices):
            return False  # wherever equal pods land, they leave room for as many more
        # Pods that swap their nodes leave the same capacity only if their shapes and devices are equal.
        planned = zip_longest(start.nodes, start.shapes, start.devices, fillvalue=())
        devices = map(table.devices_of, uids) if start.devices else ()
        landed = zip_longest(map(table.node_of, uids), start.shapes, devices, fillvalue=())
        return Counter(planned) != Counter(landed)
