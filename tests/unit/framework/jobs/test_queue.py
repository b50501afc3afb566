"""The standing order, the expected ends and the progress of a job, on rows without a cluster."""

from math import inf
from random import Random

import pytest

from ksched.framework.jobs.columns import Row, micros
from ksched.framework.jobs.queue import JobQueue
from ksched.sim import SECOND
from ksched.tables import PodView
from tests.unit.framework.jobs.bench import Bench
from tests.unit.framework.jobs.scripted import nodes, pod


def queue_of(jobs):
    """Queue jobs of one core, given as (priority, work), and rank them by their work."""
    bench = Bench(nodes(8))
    kind = bench.store.room.kind(bench.capacity.shape_of(PodView(pod("p"))), 1)
    rows = []
    queue = JobQueue(bench.store.room, rows)
    queue.rank_by(lambda row: row.work_s)
    for number, (priority, work_s) in enumerate(jobs):
        rows.append(Row(number, priority, kind.shape, 1, work_s))
        queue.add(rows[-1], kind)
    return queue, kind


@pytest.mark.parametrize("seed", range(8))
def test_jobs_come_in_order_and_those_with_too_much_work_are_skipped(seed):
    rng = Random(seed)
    jobs = [(rng.randrange(6), rng.randint(1, 4)) for _ in range(20)]
    queue, kind = queue_of(jobs)
    order = sorted(range(len(jobs)), key=lambda number: (-jobs[number][0], jobs[number][1]))
    assert [row.id for row in queue.in_order()] == order
    for most_s in range(5):
        within = [number for number in order[1:] if jobs[number][1] <= most_s]
        assert [row.id for row in queue.fitting({kind: most_s}, print)] == [order[0], *within]


@pytest.mark.parametrize(
    ("jobs", "was_outranked"),
    [
        ([(0, 2), (0, 1)], False),
        ([(0, 2), (1, 1)], False),
        ([(0, 1), (1, 2)], True),
        ([(1, 2), (0, 1)], True),
        ([(2, 1), (2, 2), (2, 5), (1, 4)], True),
        ([(2, 1), (0, 3), (0, 4), (1, 5)], True),
    ],
)
def test_priority_is_noted_only_if_it_overrides_a_rank(jobs, was_outranked):
    assert queue_of(jobs)[0].was_outranked == was_outranked


@pytest.mark.parametrize(("seconds", "expected"), [(2, 2_000_000), (0.1 + 0.2, 300_000), (1.1e-6, 2), (inf, inf)])
def test_seconds_are_rounded_up_except_for_rounding_errors(seconds, expected):
    assert micros(seconds) == expected


@pytest.mark.parametrize(
    ("speed", "works_since_s", "done_s", "end_s"),
    [(2, 10, 43, 58.5), (2, 25, 13, 73.5), (2, 40, 3, 88.5), (0, 10, 3, inf)],
)
def test_a_job_runs_from_its_start_and_works_once_its_delay_is_over(speed, works_since_s, done_s, end_s):
    """It has done 3 of 100 s, starts at 10 s, and is looked at 20 s later."""
    row = Row(0, 0, 0, 1, 100)
    row.done_s = 3
    row.since = 10 * SECOND
    row.works_since = works_since_s * SECOND
    row.ran_s_rate = 1
    row.done_s_rate = speed
    assert row.expected_end_us() == end_s * 1e6
    row.add_progress(30 * SECOND)
    assert (row.ran_s, row.done_s) == (20, done_s)
