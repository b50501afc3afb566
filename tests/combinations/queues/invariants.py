"""What the definitions of the queue policies demand, whichever nodes and victims they choose."""

from __future__ import annotations

import math
from collections.abc import Iterator

import numpy as np

from tests.combinations.scenario import Job

from .schedule import Attempt, Instant, Schedule


def feasible(schedule: Schedule) -> Iterator[str]:
    """No node or device is overcommitted, and each job gets its run time."""
    for instant in schedule.instants:
        if schedule.free_beside(instant.running).min() < 0:
            yield f"a node is overcommitted at {instant.time} s"
    for job in schedule.scenario.jobs:
        work = schedule.work_done(job, math.inf)
        if not math.isclose(work, job.run_times[0], abs_tol=1e-5):  # times are whole microseconds
            yield f"{job.name} runs for {work} s instead of {job.run_times[0]} s"


def not_idle(schedule: Schedule) -> Iterator[str]:
    """A job whose turn it is does not wait beside capacity that it fits."""
    for instant in schedule.instants:
        free = schedule.free_beside(instant.running)
        for job in _entitled(schedule, instant):
            if schedule.fits(job, free):
                yield f"{job.name} waits at {instant.time} s although it fits"
        if instant.waiting and not instant.running:
            yield f"the cluster is empty at {instant.time} s although jobs wait"


def not_overtaken(schedule: Schedule) -> Iterator[str]:
    """A job does not wait for lower-ranked ones that have just started, or that it may preempt."""
    for instant in schedule.instants:
        for job in _entitled(schedule, instant):
            ahead = _ahead_of(schedule, instant, job)
            if schedule.discipline.is_strict and ahead != instant.running:
                yield f"a job passes {job.name} at {instant.time} s"
            staying = [attempt for attempt in ahead if not _may_preempt(schedule, job, attempt.job, instant.time)]
            if staying != instant.running and schedule.fits(job, schedule.free_beside(staying)):
                yield f"{job.name} waits for lower-ranked jobs at {instant.time} s"


def head_not_delayed(schedule: Schedule) -> Iterator[str]:
    """Under EASY, backfilled jobs do not move the expected start of the first waiting job."""
    for instant in _easy_instants(schedule):
        head = instant.waiting[0]
        promised = schedule.expected_wait(head, _ahead_of(schedule, instant, head), instant.time)
        expected = schedule.expected_wait(head, instant.running, instant.time)
        if expected > promised:
            yield f"backfilling at {instant.time} s delays {head.name} by {expected - promised} s"


def backfilled(schedule: Schedule) -> Iterator[str]:
    """Under EASY, a job starts if it ends before the first waiting job is due, or leaves that job its room."""
    for instant in _easy_instants(schedule):
        head, *others = instant.waiting
        wait = schedule.expected_wait(head, instant.running, instant.time)
        free_now = schedule.free_beside(instant.running)
        free_then = schedule.expected_free(instant.running, instant.time, wait)
        for job in others:
            for amounts in schedule.placements(job, free_now):
                ends_in_time = schedule.estimated_left(job, instant.time) / schedule.speed_of(amounts) <= wait
                if ends_in_time or schedule.fits(head, free_then - amounts):
                    yield f"{job.name} waits at {instant.time} s although it would not delay {head.name}"


def reservations_kept(schedule: Schedule) -> Iterator[str]:
    """Under conservative backfilling, no job is delayed by a later one."""
    scenario = schedule.scenario
    if schedule.discipline.backfilling != "conservative" or scenario.has("wrong_estimates", "preempting_priorities"):
        return
    for job in scenario.jobs:
        if scenario.has("overestimates", "priorities", "speeds"):
            due = _first_promise(schedule, job)
        else:
            due = _first_gap(schedule, job)
        if schedule.first_start(job) > due:
            yield f"{job.name} starts at {schedule.first_start(job)} s instead of {due} s"


def not_preempted_in_vain(schedule: Schedule) -> Iterator[str]:
    """A victim's place is taken."""
    for victim in schedule.attempts:
        if victim.is_preempted:
            others = [attempt for attempt in schedule.running_at(victim.end) if attempt.job is not victim.job]
            if (victim.amounts <= schedule.free_beside(others)).all():
                yield f"{victim.job.name} is preempted at {victim.end} s, and its place stays free"


def not_preempted_at_start(schedule: Schedule) -> Iterator[str]:
    for attempt in schedule.attempts:
        if attempt.start == attempt.end:
            yield f"{attempt.job.name} is started and preempted at {attempt.end} s"


INVARIANTS = (
    feasible,
    not_idle,
    not_overtaken,
    head_not_delayed,
    backfilled,
    reservations_kept,
    not_preempted_in_vain,
    not_preempted_at_start,
)


def _entitled(schedule: Schedule, instant: Instant) -> list[Job]:
    """Return the waiting jobs that only a lack of capacity may keep from starting."""
    if schedule.discipline.backfilling == "conservative":
        return []
    if schedule.discipline.is_strict or schedule.discipline.backfilling:
        return instant.waiting[:1]
    return instant.waiting


def _ahead_of(schedule: Schedule, instant: Instant, job: Job) -> list[Attempt]:
    """Return what runs, without the jobs that have just passed ``job``."""
    now = instant.time
    order = schedule.position
    if schedule.discipline.preempts:
        order = schedule.rank  # a job that was running wins a tie
    return [attempt for attempt in instant.running if attempt.start < now or order(attempt.job, now) <= order(job, now)]


def _may_preempt(schedule: Schedule, job: Job, victim: Job, time: float) -> bool:
    if schedule.discipline.preempts:
        return schedule.rank(job, time) < schedule.rank(victim, time)
    scenario = schedule.scenario
    return scenario.has("preempting_priorities") and not scenario.has("own") and job.priority > victim.priority


def _easy_instants(schedule: Schedule) -> Iterator[Instant]:
    """Yield the instants with a reservation. EASY does not define one beside jobs that outlive their estimates."""
    if schedule.discipline.backfilling != "easy":
        return
    for instant in schedule.instants:
        jobs = instant.waiting + [attempt.job for attempt in instant.running]
        if instant.waiting and all(schedule.estimated_left(job, instant.time) for job in jobs):
            yield instant


def _first_gap(schedule: Schedule, job: Job) -> float:
    """Return the first time from which a job could have run to its end beside the jobs submitted before it."""
    free_at = {}
    for instant in schedule.instants:
        if instant.time >= job.submit:
            earlier = [attempt for attempt in instant.running if attempt.job.name < job.name]
            free_at[instant.time] = schedule.free_beside(earlier)
    for start in free_at:
        throughout = [free for time, free in free_at.items() if start <= time < start + job.estimate]
        if schedule.fits(job, np.min(throughout, axis=0)):
            return start
    return math.inf


def _first_promise(schedule: Schedule, job: Job) -> float:
    """Return the reservation of a job that arrives at the head of the queue. No table shows those of the others."""
    instant = next(instant for instant in schedule.instants if instant.time == job.submit)
    for other in schedule.scenario.jobs:
        goes_first = other.name < job.name or other.priority > job.priority
        if goes_first and schedule.first_start(other) > job.submit:
            return math.inf
    ahead = _ahead_of(schedule, instant, job)
    before = [attempt for attempt in instant.running if attempt in ahead or attempt.job.submit < job.submit]
    return job.submit + schedule.expected_wait(job, before, job.submit)
