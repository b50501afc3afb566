"""Start the jobs of an order in turn: each one fits, preempts others, blocks the queue or is skipped."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Mapping
from itertools import chain, islice
from operator import attrgetter
from typing import Any

import numpy as np

from ksched.framework.jobs.columns import NEVER, Row
from ksched.framework.jobs.fitting import fit_job, is_place_free, stoppable_pods
from ksched.framework.jobs.plan_state import NO_ROWS, PlanState
from ksched.framework.jobs.room import Kind
from ksched.framework.jobs.search import NO_CAPACITY
from ksched.tables.arrays import BoolArray, IntArray

_FEW_JOBS = 128
"""Up to so many jobs, a loop finds those that may start faster than NumPy."""
_ANY_WORK: Mapping[Kind, float] = {}
_WAITS = attrgetter("waits")


def fill_in_turns(plan: PlanState, rows: IntArray, preempt: bool, head_of_line: bool, count: int | None) -> list[int]:
    """Start jobs of which one that does not fit may displace others, and return their rows."""
    started: dict[int, None] = {}
    plan.preempted = []
    _take_turns(plan, rows, preempt, head_of_line, count, started)
    # A later preemption may have freed the place of an earlier victim, whose return can free other nodes again.
    while len(plan.preempted) > 1 and _reprieve_victims(plan):
        plan.blocked = None
        _take_turns(plan, rows, preempt, head_of_line, count, started)
    return [row for row in started if plan.size_of(row)]


def fill_free_capacity(plan: PlanState, head_of_line: bool, count: int | None) -> list[int]:
    """Start jobs in the plan's order without preemption, and return their rows. No job is tried twice."""
    ids = plan.jobs.columns.ids
    changes = plan.changes
    room = plan.planner.room
    started: list[int] = []
    too_large: set[tuple[int, int]] = set()
    for job in waiting_jobs(plan) if head_of_line else fitting_jobs(plan, _ANY_WORK):
        if len(started) == count:
            break
        row = bisect_left(ids, job.id)
        kind = job.kind
        if plan.knows_nodes and kind is not None and job.is_regular:
            if row in changes:
                continue
            has_started = plan.start_first_fit(row, kind)
        elif row in changes and plan.size_of(row) >= job.pods:
            continue
        else:
            has_started = _try_to_start(plan, row, job, too_large)
        if has_started:
            started.append(row)
            is_full = plan.knows_nodes and not room.fitting & room.wanted
            if is_full and not head_of_line:
                break
        elif head_of_line and not plan.size_of(row):
            plan.blocked = row
            break
    return started


def _try_to_start(plan: PlanState, row: int, job: Row, too_large: set[tuple[int, int]]) -> bool:
    """Fit a job, unless its kind does not fit, or an equal one has found no capacity."""
    is_like_others = not (plan.has_domains or plan.assigned or plan.size_of(row))
    lacks_room = job.kind is not None and not plan.planner.room.fitting & job.kind.bit
    if is_like_others and (lacks_room or (job.shape, job.min_size) in too_large):
        plan.guesses.rely()
        return False
    problem = fit_job(plan, row)
    if problem == NO_CAPACITY and is_like_others:
        too_large.add((job.shape, job.min_size))
    return problem is None


def waiting_jobs(plan: PlanState) -> Iterator[Row]:
    """Iterate over the waiting jobs in the plan's order. Some may have been started by the plan already."""
    store = plan.planner.store
    if plan.has_standing_order():
        return store.queue.in_order()
    rows = plan.order
    if len(rows) <= _FEW_JOBS and not plan.has_exceptions:
        return filter(_WAITS, map(store.rows.__getitem__, rows.tolist()))
    return map(store.rows.__getitem__, rows[_turns(plan, rows, 0, True)].data)


def fitting_jobs(plan: PlanState, most_work_s: Mapping[Kind, float]) -> Iterator[Row]:
    """Iterate over those of them whose kinds fit at their turns. See :meth:`JobQueue.fitting` for the argument."""
    if plan.changes:
        plan.rely()
    if plan.given_order is None and plan.has_standing_order():
        return plan.planner.store.queue.fitting(most_work_s, plan.rely)
    return _fitting_in_order(plan, plan.order, most_work_s)


def _fitting_in_order(plan: PlanState, rows: IntArray, most_work_s: Mapping[Kind, float]) -> Iterator[Row]:
    room = plan.planner.room
    jobs = plan.planner.store.rows
    has_exceptions = plan.has_exceptions
    read = plan.jobs.columns.read
    if has_exceptions:
        needed = np.where(plan.waiting, plan.needed(slice(None)), NEVER)
        rows = rows[(room.totals(read("shape"), exact=False) >= needed)[rows]]
    elif len(rows) > _FEW_JOBS:
        rows = rows[room.find_fitting(read("kind_number")[rows])]
    at_first = room.fitting
    for row in rows.tolist():
        job = jobs[row]
        kind = job.kind
        if kind is None:
            if has_exceptions:  # the plan has stopped it
                yield job
        elif room.fitting & kind.bit:
            if kind not in most_work_s or job.work_s <= most_work_s[kind]:
                yield job
        elif at_first & kind.bit:
            plan.rely()
            if not (has_exceptions or room.fitting & room.wanted):
                return


class _Turns:
    """The positions of the waiting jobs of an order, each of which has one turn.

    To pass over a job relies on where the earlier starts will land. That holds whether a search for the job's nodes has
    failed or was ruled out, so no way of ruling jobs out can change a schedule.
    """

    def __init__(self, plan: PlanState, positions: IntArray) -> None:
        self._plan = plan
        self._positions = positions
        self._remaining = np.arange(len(positions))
        """The turns that are still worth a search."""
        self._next = 0

    @property
    def remaining(self) -> IntArray:
        """The positions of the jobs that :meth:`take` has yet to return."""
        return self._positions[self._remaining]

    def keep(self, is_possible: BoolArray) -> None:
        """Rule out all but some of the ``remaining`` jobs."""
        self._remaining = self._remaining[is_possible]

    def take(self) -> int | None:
        """Return the position of the next job, or None after the last one."""
        turn = self._remaining.item(0) if len(self._remaining) else len(self._positions)
        if turn > self._next:
            self._plan.guesses.rely()
        if turn == len(self._positions):
            return None
        self._remaining = self._remaining[1:]
        self._next = turn + 1
        position: int = self._positions.item(turn)
        return position


def _take_turns(
    plan: PlanState, rows: IntArray, preempt: bool, head_of_line: bool, count: int | None, started: dict[int, None]
) -> None:
    """Give each waiting job one turn, and add those that start to ``started``."""
    turns = _Turns(plan, _turns(plan, rows, 0, head_of_line))
    running = plan.sizes[rows].nonzero()[0] if preempt else NO_ROWS
    last_first = rows[running[::-1]]
    while len(started) != count and (position := turns.take()) is not None:
        row = rows.item(position)
        is_victim = row in plan.preempted
        if is_victim and (_reprieve(plan, row) or not _can_move(plan, row)):
            continue
        if preempt:
            victims = _protected_last(plan, row, last_first[: _count_later(running, position)])
        else:
            victims = outranked(plan, row)
        preemptions = len(plan.preempted)
        problem = fit_job(plan, row, victims=victims)
        if problem is None:
            if not is_victim:
                started[row] = None
            if len(plan.preempted) > preemptions:  # the victims get their turns, and may leave room for others
                turns = _Turns(plan, _turns(plan, rows, position + 1, head_of_line))
                if not (preempt or plan.planner.was_outranked):
                    victim_rows = list(plan.preempted)[preemptions:]
                    plan.planner.was_outranked = bool(np.isin(victim_rows, rows[:position]).any())
        elif head_of_line and not plan.size_of(row):
            plan.blocked = row
            return
        elif not head_of_line and len(positions := turns.remaining):
            waiting = rows[positions]
            if preempt:
                turns.keep(_fit_without(plan, waiting, last_first, _count_later(running, positions)))
            else:
                turns.keep(_fit_without(plan, waiting, *_lower_priorities(plan, waiting)))
            if problem == NO_CAPACITY and len(positions := turns.remaining):
                turns.keep(_asks_less(plan, rows[positions], row))


def _count_later(running: IntArray, positions: Any) -> Any:
    """Count the ``running`` positions after each of some others."""
    return len(running) - running.searchsorted(positions, "right")


def _turns(plan: PlanState, rows: IntArray, first: int, head_of_line: bool) -> IntArray:
    """Return the positions in an order, from the ``first`` on, of the jobs that wait."""
    waits = plan.waiting
    if head_of_line and plan.planner.store.stalled:  # such a job cannot be started, but it blocks the others
        waits |= plan.jobs.stalled & ~plan.jobs.running
    return waits[rows[first:]].nonzero()[0] + first


def _lower_priorities(plan: PlanState, rows: IntArray) -> tuple[IntArray, IntArray]:
    """Return the running jobs from the lowest priority on, and how many of them each of some jobs may preempt."""
    jobs = plan.jobs
    running = jobs.running.nonzero()[0]
    running = running[jobs.priority[running].argsort(kind="stable")]
    counts = jobs.priority[running].searchsorted(jobs.priority[rows])
    return running, counts * jobs.columns.read("preempts")[rows]


def _fit_without(plan: PlanState, rows: IntArray, victims: IntArray, counts: IntArray) -> BoolArray:
    """Return which jobs may fit once their ``counts`` of the first ``victims`` have stopped.

    One walk over the victims answers for all kinds of job, so the length of a backlog costs no Python.
    """
    columns = plan.jobs.columns
    freed = (stoppable_pods(plan, victim) for victim in victims[: counts.max()].tolist())
    fits = plan.planner.room.fit_after(freed, counts, columns.read("kind_number")[rows])
    # Counts say nothing about unequal pods, or about a job that already has some.
    is_uncounted = (columns.read("needed")[rows] == 0) | (plan.sizes[rows] > 0)
    if is_uncounted.any():
        fits[is_uncounted] = counts[is_uncounted] > 0
        without_victims = is_uncounted & (counts == 0)
        fits[without_victims] = plan.may_fit_on_nodes(rows[without_victims])
    return fits


def _asks_less(plan: PlanState, rows: IntArray, failed: int) -> BoolArray:
    """Return which later jobs might find capacity where the ``failed`` one found none, with all its victims."""
    jobs = plan.jobs
    own = jobs.record(failed).row
    if plan.has_domains or plan.assigned or plan.size_of(failed):  # equal pods may then have other nodes
        return np.ones(len(rows), dtype=np.bool_)
    differs: BoolArray = jobs.shape[rows] != own.shape
    if own.min_size > 1:
        differs |= plan.missing(rows) < own.min_size
    if len(plan.planner.store.priorities) > 1:
        differs |= (jobs.priority[rows] > own.priority) | (jobs.columns.read("preempts")[rows] > own.preempts)
    return differs


def _can_move(plan: PlanState, victim: int) -> bool:
    """Return whether other nodes may be kept for a victim: its pods are certain to come back, at their number."""
    job = plan.jobs.record(victim)
    if job.curve:
        return False
    return plan.planner.resubmits(plan.policy) or job.template.pod.metadata.controller is not None


def _reprieve_victims(plan: PlanState) -> bool:
    """Let the victims stay whose places are free, the last preempted first. Return whether there were any."""
    reprieved = [victim for victim in reversed(plan.preempted) if _reprieve(plan, victim)]
    return bool(reprieved)


def _reprieve(plan: PlanState, victim: int) -> bool:
    """Take back a preemption if the job's place is free."""
    change = plan.changes.get(victim)
    job = plan.jobs.record(victim)
    if change is None or not change.stops or job.row.size < job.min_size:
        return False
    present = plan.planner.store.placement(job.row)
    if not is_place_free(plan, victim, present):
        return False
    plan.planner.room.add(change.placement)
    plan.planner.room.add(present, -1)
    plan.sizes[victim] = job.row.size
    del plan.changes[victim]
    return True


def outranked(plan: PlanState, row: int) -> IntArray:
    """Return the running jobs that a job may preempt by pod priority, if the profile has DefaultPreemption."""
    jobs = plan.jobs
    if not plan.preempts_by_priority or not jobs.record(row).row.preempts:
        return NO_ROWS
    rows = ((jobs.priority < jobs.priority[row]) & jobs.running).nonzero()[0][::-1]
    rows = rows[jobs.columns.read("preemptible")[rows]]
    return _protected_last(plan, row, rows[jobs.priority[rows].argsort(kind="stable")])


def _protected_last(plan: PlanState, row: int, victims: IntArray) -> IntArray:
    """Reorder the victims of lower priority as DefaultPreemption does: last those that violate a budget."""
    jobs = plan.jobs
    budgets = plan.planner.budgets
    if budgets is None:
        return victims
    lower = np.flatnonzero(jobs.priority[victims] < jobs.priority[row])
    members = [[job.pods[uid] for uid in job.nodes] for job in map(jobs.record, victims[lower])]
    violations = iter(budgets.violations(chain.from_iterable(members)))
    protected = [sum(islice(violations, len(pods))) > 0 for pods in members]
    reordered = victims.copy()
    reordered[lower] = victims[lower[np.argsort(protected, kind="stable")]]
    return reordered
