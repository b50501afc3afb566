"""EASY backfilling: later jobs may start as long as the first waiting one can still start when it could now.

Running jobs only end, so two states of the nodes decide that: the present one, and the one at that time.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from math import inf
from typing import NamedTuple

import numpy as np

from ksched.framework import JobPlan
from ksched.framework.jobs.capacity import DeviceChoices, Placement
from ksched.framework.jobs.columns import Row, micros
from ksched.framework.jobs.filling import fitting_jobs, waiting_jobs
from ksched.framework.jobs.packing import Devices
from ksched.framework.jobs.room import Kind, Room
from ksched.framework.jobs.store import JobStore
from ksched.tables.arrays import BoolArray, FloatArray
from ksched_plugins.backfilling.places import US, Places, rounded_up

_Ends = Sequence[tuple[float, int, Row]]


class Reservation:
    """The job at the ``head`` of the queue can start at ``time_us``, when the nodes are in these ``states``.

    ``total`` is how many pods like the first of its ``shapes`` fit in them.
    """

    def __init__(self, store: JobStore, head: Row, shapes: list[int]) -> None:
        self._store = store
        self.head = head
        self.shapes = shapes
        self.count = store.room.counter(shapes[0])
        self.version = store.room.version
        self.states = store.room.states[:]
        self.total = store.room.total(shapes[0])
        self.time_us = inf

    def add(self, job: Row, sign: int) -> None:
        """Free the capacity of a running job, or take it."""
        pods = self._store.placement(job)
        states = self.states
        count = self.count
        total = self.total
        for node, step in zip(pods.rows, self._store.room.steps_of(pods)):  # noqa: B905  # the keyword is slow
            if node >= 0:
                before = states[node]
                states[node] = after = before + sign * step
                total += count(after) - count(before)
        self.total = total

    def wait_for(self, ends: Iterable[tuple[float, int, Row]]) -> None:
        """Let jobs end until enough pods fit. The time stays infinite if they never do."""
        pods = len(self.shapes)
        time_us = None
        for end_us, _, job in ends:
            if end_us == inf or (time_us is not None and end_us > time_us and self.total >= pods):
                break
            self.add(job, 1)
            time_us = end_us
        if time_us is not None and self.total >= pods:
            self.time_us = time_us


class _Lengths(NamedTuple):
    """How long a job with so much work would run on each node, and on the fastest and slowest that it may use (us)."""

    work_s: float
    by_node: FloatArray
    shortest: float
    longest: float


class Easy:
    """The reservation of one scheduler, which is kept from plan to plan while it holds."""

    def __init__(self, *, reserves: bool) -> None:
        self._reserves = reserves
        self._kept: Reservation | None = None
        self._lengths: dict[int, _Lengths] = {}
        """By a job's id, where speeds differ."""
        self._lengths_basis: object = None

    def backfill(self, plan: JobPlan) -> None:
        """Start the waiting jobs that delay no reservation, in a plan without changes."""
        store = plan.planner.store
        now_us = -(-plan.now_ns // 1000)
        passed: set[Row] = set()
        reservation = self._reserve_first(plan, now_us, passed) if self._reserves else None
        if plan.changes:
            plan.repeat()
            return
        gap_us = inf if reservation is None else reservation.time_us - now_us
        has_speeds = store.speeds.differ
        most_work_s: dict[Kind, float] = {}
        for job in fitting_jobs(plan, most_work_s):
            if job in passed:
                continue
            if passed:
                store.read_estimates()
            row = bisect_left(store.columns.ids, job.id)
            lengths = self._lengths_of(plan, row, job) if has_speeds else None
            length_us = micros(job.work_s) if lengths is None else lengths.longest
            if reservation is None or length_us <= gap_us:
                _start(plan, row, job)
                continue
            has_failed = job.kind in most_work_s
            if has_failed and (lengths is None or lengths.shortest > gap_us):
                continue
            is_short = None if lengths is None or lengths.shortest > gap_us else lengths.by_node <= gap_us
            # The reservation learns of a start once that has its nodes.
            if plan.changes or _start_beside(plan, row, job, reservation, is_short):
                plan.repeat()
                return
            if job.kind is not None and job.is_regular and not plan.has_domains:  # its like would fail too
                most_work_s[job.kind] = (gap_us + 1) / US * store.speeds.fastest

    def _reserve_first(self, plan: JobPlan, now_us: int, passed: set[Row]) -> Reservation | None:
        """Reserve for the first job that will ever fit, unless one before it starts. Add these jobs to ``passed``."""
        store = plan.planner.store
        hopeless: set[Kind] = set()
        for job in waiting_jobs(plan):
            kind = job.kind
            if kind is None or job.stalled:
                continue
            passed.add(job)
            if store.room.fitting & kind.bit and _start(plan, store.columns.position(job), job):
                return None
            if kind in hopeless:
                continue
            reservation = self._still_holding(store, job, now_us) or self._reserve(plan, job, now_us)
            if reservation.time_us < inf:
                return reservation
            if job.is_regular and not plan.has_domains:
                hopeless.add(kind)
        return None

    def _still_holding(self, store: JobStore, head: Row, now_us: int) -> Reservation | None:
        """Return the last reservation, with the jobs that have started since, if a new one would be the same."""
        kept = self._kept
        ends = store.ends
        if kept is None or ends is None or kept.head is not head or kept.version != store.room.version:
            return None
        if ends.latest_removed_us >= kept.time_us or ends.entries[0][0] <= now_us:
            return None
        for end_us, _, job in ends.added:
            if end_us > kept.time_us:
                kept.add(job, -1)
        ends.mark_read()
        return kept if kept.total >= head.pods else None

    def _reserve(self, plan: JobPlan, head: Row, now_us: int) -> Reservation:
        store = plan.planner.store
        expected = store.expected_ends()
        expected.mark_read()
        ends = expected.entries
        has_overrun = bool(ends) and ends[0][0] <= now_us
        if has_overrun:
            ends = sorted((end_us if end_us > now_us else now_us + US, *rest) for end_us, *rest in ends)  # type: ignore[misc]
        self._kept = None
        if plan.has_domains or not head.is_regular:
            return _reserve_by_search(plan, head, ends)
        reservation = Reservation(store, head, [head.shape] * head.pods)
        reservation.wait_for(ends)
        if reservation.time_us < inf and not has_overrun:
            self._kept = reservation
        return reservation

    def _lengths_of(self, plan: JobPlan, row: int, job: Row) -> _Lengths:
        store = plan.planner.store
        if self._lengths_basis != store.speeds.basis or len(self._lengths) > 4 * len(store.rows):
            self._lengths_basis = store.speeds.basis
            self._lengths.clear()
        lengths = self._lengths.get(job.id)
        if lengths is None or lengths.work_s != job.work_s:
            by_node = rounded_up(plan.jobs.time_for(row, job.work_s))
            usable = by_node[Places(plan).usable_nodes(row)].tolist()
            lengths = _Lengths(job.work_s, by_node, min(usable, default=1), max(usable, default=1))
            self._lengths[job.id] = lengths
        return lengths


def _reserve_by_search(plan: JobPlan, head: Row, ends: _Ends) -> Reservation:
    """Reserve for a job of which counts may not tell whether it fits, by fitting its pods at a few times."""
    store = plan.planner.store
    row = store.columns.position(head)
    places = Places(plan)
    shapes = places.shapes(row)

    def at(time_us: float) -> Reservation:
        reservation = Reservation(store, head, shapes)
        for _, _, job in ends[: bisect_left(ends, (time_us, inf))]:
            reservation.add(job, 1)
        reservation.time_us = time_us
        return reservation

    def fits(time_us: float) -> bool:
        return places.choose(row, store.room.free_in(at(time_us).states).T) is not None

    times = sorted({end_us for end_us, _, _ in ends} - {inf})
    first = bisect_left(times, True, key=fits)
    return at(times[first]) if first < len(times) else Reservation(store, head, shapes)


def _start(plan: JobPlan, row: int, job: Row) -> bool:
    """Start the pods that a job needs, anywhere."""
    return plan.start(row) if job.is_regular else Places(plan).start(row)


def _start_beside(plan: JobPlan, row: int, job: Row, reservation: Reservation, is_short: BoolArray | None) -> bool:
    """Start a job that runs into a reservation, except on nodes where it ``is_short``, if it leaves that enough."""
    planner = plan.planner
    room = planner.room
    capacity = plan.capacity
    head = reservation.head
    counts_tell = not plan.has_domains and head.shape not in capacity.means
    is_pool = planner.has_equivalent_nodes and not (capacity.shares_gpus or planner.store.speeds.differ)
    if counts_tell and is_pool and job.is_regular:
        left = reservation.total - job.pods
        if len(room.states) == 1:
            left = reservation.count(reservation.states[0] - job.pods * room.steps[job.shape])
        return left >= len(reservation.shapes) and plan.start(row)
    places = Places(plan)
    shapes = places.shapes(row)
    if counts_tell and len(shapes) == 1:
        return _start_one_pod(plan, places, row, reservation, is_short)
    if counts_tell and job.is_regular:
        has_started = _start_equal_pods(plan, places, row, reservation)
    else:
        has_started = _start_around(plan, places, row, reservation, search=True)
    if has_started or is_short is None:
        return has_started
    # A job is expected to end with its last pod, so it is short only if all its pods are.
    return places.start_within(row, plan.free_with_devices().T * is_short[:, None])


def _start_equal_pods(plan: JobPlan, places: Places, row: int, reservation: Reservation) -> bool:
    """Start a gang beside a head whose pods are equal too. Counting then replaces the search, except on shared GPUs."""
    room = plan.planner.room
    nodes = _affordable_nodes(room, plan.planner.store.rows[row], reservation)
    if not nodes:
        return False
    if plan.capacity.shares_gpus:
        return _start_around(plan, places, row, reservation, search=True)
    if _start_around(plan, places, row, reservation, search=False):
        return True
    return places.start(row, np.bincount(nodes, minlength=len(room.states)))


def _start_around(plan: JobPlan, places: Places, row: int, reservation: Reservation, *, search: bool) -> bool:
    """Book the head where it leaves room for a job, and let the scores place that job on the rest.

    With ``search``, all places of both jobs are tried if the first booking leaves too little.
    """
    capacity = plan.capacity
    head = plan.planner.store.columns.position(reservation.head)
    shapes = places.shapes(row)
    now = plan.free_with_devices().T
    then = plan.planner.room.free_in(reservation.states).T

    def start_beside(booked: Placement | None) -> bool:
        if booked is None:
            return False
        left = then.copy()
        np.subtract.at(left, booked.rows, places.amounts_of(booked, left.shape[1]))
        return places.start_within(row, np.minimum(now, left))

    # The scores have the widest choice if the head first takes the capacity that is of no use to this job.
    usable = np.minimum(places.counts(shapes[0], now), len(shapes))
    useless = then.copy()
    useless[:, : len(capacity.resources)] -= usable[:, None] * capacity.requests[shapes[0]]
    if start_beside(places.choose(head, then, places.counts(reservation.shapes[0], useless))):
        return True
    return search and start_beside(places.choose_beside(head, then, row, now))


def _affordable_nodes(room: Room, job: Row, reservation: Reservation) -> list[int]:
    """Return a node for each of some equal pods, at no more of the head's places than that can spare; or none.

    Places that are lost on a shared GPU are not counted.
    """
    assert job.kind is not None
    spare = reservation.total - len(reservation.shapes)
    nodes: list[int] = []
    costs: dict[int, list[int]] = {}
    for node, count in room.places(job.kind):
        state = reservation.states[node]
        before = reservation.count(state)
        for pods in range(1, count + 1):
            lost = before - reservation.count(state - pods * job.kind.step)
            if lost > spare:
                break
            if lost:
                costs.setdefault(node, []).append(lost)
                continue
            nodes.append(node)
            if len(nodes) == job.pods:
                return nodes
    others = _within_budget(costs, job.pods - len(nodes), spare)
    return nodes + others if others else []


def _within_budget(costs: dict[int, list[int]], pods: int, budget: int) -> list[int]:
    """Return a node for each pod, or none. This is a knapsack: ``costs`` has those of 1, 2, ... pods on each node."""
    if sum(map(len, costs.values())) < pods:
        return []
    least = np.full(pods + 1, budget + 1)  # the cost of each number of pods, on the nodes so far
    least[0] = 0
    steps = []
    for node, of_node in costs.items():
        before = least.copy()
        steps.append((node, before))
        for count, cost in enumerate(of_node[:pods], start=1):
            np.minimum(least[count:], before[:-count] + cost, out=least[count:])
        if least[pods] <= budget:
            break
    else:
        return []

    # Going back, each node takes the fewest pods with which the earlier nodes can afford the rest.
    nodes: list[int] = []
    for node, before in reversed(steps):
        for count, cost in enumerate([0, *costs[node]]):
            if before[pods - count] + cost <= budget:
                break
        nodes += [node] * count
        pods -= count
        budget -= cost
    return nodes


def _start_one_pod(
    plan: JobPlan, places: Places, row: int, reservation: Reservation, is_short: BoolArray | None
) -> bool:
    """Start a pod on any node on which it takes no more of the head's places than that can spare."""
    room = plan.planner.room
    (shape,) = places.shapes(row)
    spare = reservation.total - len(reservation.shapes)
    chooses_devices = places.uses_devices(shape) and places.uses_devices(reservation.shapes[0])
    choices: DeviceChoices = {}
    allowed = []
    excludes_some = chooses_devices
    for node, _ in room.places(room.kind(shape, 1)):
        step = room.steps[shape]
        if chooses_devices:
            choices[node] = [_least_needed_devices(plan, node, shape, reservation)]
            step += room.device_step(shape, choices[node][0])
        state = reservation.states[node]
        lost = reservation.count(state) - reservation.count(state - step)
        if lost <= spare or (is_short is not None and is_short[node]):
            allowed.append(node)
        else:
            excludes_some = True
    if not allowed:
        return False
    limits = np.bincount(allowed, minlength=len(room.states)) if excludes_some else None
    return places.start(row, limits, choices or None)


def _least_needed_devices(plan: JobPlan, node: int, shape: int, reservation: Reservation) -> Devices:
    """Choose the GPUs of a node that hold a pod now and cost the head the fewest places, the fullest first."""
    room = plan.planner.room
    milli, count = plan.capacity.gpus[shape].tolist()
    head_milli = plan.capacity.gpus.item(reservation.shapes[0], 0)
    now = room.free_devices(room.states[node])
    then = room.free_devices(reservation.states[node])

    def cost(device: int) -> tuple[bool, int, int]:
        return now[device] < milli, then[device] // head_milli - (then[device] - milli) // head_milli, now[device]

    return tuple(sorted(sorted(range(len(now)), key=cost)[:count]))
