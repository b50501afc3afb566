"""Backfilling against the algorithms as Mu'alem and Feitelson (2001) describe them for processors and jobs."""

from __future__ import annotations

import math
import random
from typing import NamedTuple
from unittest.mock import patch

import pytest

from ksched.framework.jobs.capacity import CapacityModel
from ksched.framework.jobs.planner import JobPlanner
from ksched.testing import check_plugin
from ksched_plugins.backfilling.backfill import Backfill
from tests.unit.experiments.small import GIB, S, columns, make_trace, run_one

PROCESSORS = 10
POLICY = f"{Backfill.__module__}:Backfill"


class Job(NamedTuple):
    submit: int
    processors: int
    run: int
    expected: int
    """How long the scheduler is told that it will run."""


def easy(jobs, machine=PROCESSORS):
    """Start times by figure 1 of the paper: shadow time and extra processors, then the first job that may backfill."""
    starts, running, queue, coming = {}, [], [], sorted(range(len(jobs)), key=lambda i: jobs[i].submit)
    while coming or queue:
        now = min([end for end, *_ in running] + [jobs[i].submit for i in coming[:1]])
        running = [one for one in running if one[0] > now]
        while coming and jobs[coming[0]].submit == now:
            queue.append(coming.pop(0))
        while queue:
            free = machine - sum(processors for _, _, processors in running)
            first = jobs[queue[0]]
            if first.processors <= free:
                chosen = queue[0]
            else:
                collected, shadow = free, math.inf
                for _, expected, processors in sorted(running, key=lambda one: one[1]):
                    if collected >= first.processors and expected > shadow:
                        break
                    collected, shadow = collected + processors, expected
                extra = collected - first.processors
                may = (
                    i
                    for i in queue[1:]
                    if jobs[i].processors <= free
                    and (now + jobs[i].expected <= shadow or jobs[i].processors <= min(free, extra))
                )
                chosen = next(may, None)
            if chosen is None:
                break
            queue.remove(chosen)
            starts[chosen] = now
            running.append((now + jobs[chosen].run, now + jobs[chosen].expected, jobs[chosen].processors))
    return [starts[i] for i in range(len(jobs))]


def conservative(jobs):
    """Every job, in the order it came, at the earliest time that suits those before it; run times are known exactly."""
    used, starts = {}, []
    for job in jobs:
        start = job.submit
        while any(used.get(t, 0) + job.processors > PROCESSORS for t in range(start, start + job.run)):
            start += 1
        starts.append(start)
        for t in range(start, start + job.run):
            used[t] = used.get(t, 0) + job.processors
    return starts


def simulated(folder, jobs, reservations, factor, *, nodes=1, gangs=False):
    rows = [
        {"workload_id": i, "index": index, "t_submit": job.submit * S, "run_us": job.run * S, "cpu_milli": 1e3 * size}
        for i, job in enumerate(jobs)
        for index, size in enumerate([1] * job.processors if gangs else [job.processors])
    ]
    machines = [{"cpu_milli": 1e3 * PROCESSORS / nodes, "memory_b": 1 << 40}] * nodes
    make_trace(folder, rows, machines, gangs=gangs)
    policy = {"place": POLICY, "args": {"Backfill": {"reservations": reservations}}}
    replay = {"mode": "timestamp", "estimates": {"source": "run-time", "factor": factor}}
    output = run_one(folder, replay, policy=policy)
    starts = {}
    for workload, time in columns(output, "pods", "workload", "t_scheduled_us"):
        starts.setdefault(int(workload.partition("-")[0].removeprefix("w")), set()).add(time / S)
    assert all(len(times) == 1 for times in starts.values()), "pods of a job start together"
    return [starts[i].pop() for i in range(len(jobs))]


def drawn(seed, number=60, factor=1):
    chance = random.Random(seed)
    submits = [0, *sorted(chance.sample(range(1, 10 * number), number - 1))]
    sizes, runs = [1, 1, 2, 3, 5, 8, 10], [chance.randint(1, 90) for _ in submits]
    return [Job(submit, chance.choice(sizes), run, factor * run) for submit, run in zip(submits, runs, strict=True)]


@pytest.mark.slow
def test_a_short_job_passes_one_that_waits_and_a_long_one_does_not(tmp_path):
    """The first runs on 6 of 10 processors until 100; the second needs 8. Two more want the 4 that are free."""
    sizes = [(6, 100), (8, 50), (4, 98), (4, 97), (3, 100)]
    jobs = [Job(submit, processors, run, run) for submit, (processors, run) in enumerate(sizes)]
    assert simulated(tmp_path, jobs, 1, 1) == [0, 100, 2, 150, 150]


@pytest.mark.parametrize(("seed", "factor"), [(1, 1), (2, 3)])
@pytest.mark.slow
def test_easy_starts_jobs_when_the_published_algorithm_does(tmp_path, seed, factor):
    jobs = drawn(seed, factor=factor)
    assert simulated(tmp_path, jobs, 1, factor) == easy(jobs)


@pytest.mark.parametrize("nodes", [1, PROCESSORS])
@pytest.mark.slow
def test_easy_follows_the_published_algorithm_where_times_coincide(tmp_path, nodes):
    rng = random.Random(nodes)
    runs = [rng.choice([10, 20, 30]) for _ in range(100)]
    jobs = [Job(5 * number, rng.choice([1, 1, 2, 2, 3, 6, 8]), run, 2 * run) for number, run in enumerate(runs)]
    assert simulated(tmp_path, jobs, 1, 2, nodes=nodes, gangs=nodes > 1) == easy(jobs)


@pytest.mark.slow
def test_conservative_backfilling_starts_each_job_at_its_earliest_time(tmp_path):
    jobs = drawn(3)
    assert simulated(tmp_path, jobs, None, 1) == conservative(jobs)


@pytest.mark.slow
def test_jobs_of_many_pods_are_backfilled_as_a_whole(tmp_path):
    jobs = drawn(5, number=25)
    assert simulated(tmp_path, jobs, 1, 1, nodes=PROCESSORS, gangs=True) == easy(jobs)


@pytest.mark.parametrize("gangs", [False, True])
@pytest.mark.slow
def test_skipping_plans_while_no_job_fits_changes_no_start(tmp_path, monkeypatch, gangs):
    def counted(folder):
        folder.mkdir()
        with patch.object(JobPlanner, "call_policies", autospec=True, side_effect=JobPlanner.call_policies) as plan:
            return simulated(folder, drawn(3), 1, 1, nodes=5 if gangs else 1, gangs=gangs), plan.call_count

    starts, plans = counted(tmp_path / "skipping")
    monkeypatch.setenv("KSCHED_PLAIN", "1")
    plain_starts, plain_plans = counted(tmp_path / "plain")
    assert starts == plain_starts and plans < 0.8 * plain_plans


@pytest.mark.slow
def test_it_keeps_the_contract():
    check_plugin(Backfill)


@pytest.mark.slow
@pytest.mark.parametrize("plugin", ["Backfill", "Fifo"])
def test_a_backlog_that_fragmentation_blocks_is_not_tried_job_by_job(tmp_path, plugin):
    """One node has cpu left and the other memory, so the totals would admit each of the 60 different jobs."""
    holders = [{"cpu_milli": 7.5e3, "memory_b": GIB}, {"cpu_milli": 1e3, "memory_b": 15 * GIB // 2}]
    backlog = [{"t_submit": (1 + i) * S, "cpu_milli": 1e3 + i, "memory_b": GIB, "run_us": S} for i in range(60)]
    make_trace(tmp_path, [pod | {"run_us": 100 * S} for pod in holders] + backlog, [{"cpu_milli": 8e3}] * 2)
    with patch.object(CapacityModel, "fit", autospec=True, side_effect=CapacityModel.fit) as fit:
        output = run_one(tmp_path, {"mode": "timestamp", "estimates": "run-time"}, policy={"plugins": [plugin]})
    assert min(columns(output, "pods", "t_scheduled_us")[2:]) == (100 * S,)
    assert fit.call_count < 10 * len(backlog)
