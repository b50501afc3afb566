"""What job policies see, and what backfilling promises, on nodes that are faster and slower than nominal."""

from __future__ import annotations

from math import inf
from unittest.mock import patch

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.framework.jobs.columns import micros
from ksched_plugins.backfilling.bookings import Bookings
from ksched_plugins.backfilling.easy import Easy
from ksched_plugins.backfilling.places import rounded_up

pytestmark = pytest.mark.slow


def evaluate(policy, jobs, nodes, **keys):
    trace = ksched.traces.from_jobs(pd.DataFrame(jobs), pd.DataFrame(nodes), gangs=True, **keys.pop("reading", {}))
    replay = {"estimates": "run-time", "expand": "pods"}
    keys |= {"replay": replay, "defaults": "fixed"}
    return ksched.evaluate({"mine": policy}, trace, jobs=1, progress=False, isolate=False, **keys)


class Mover:
    """Starts the first job on the fast node, moves it to the slow one at 20 s, and notes what it sees."""

    name = "Mover"

    def __init__(self):
        self.seen = {}

    def plan_jobs(self, plan, jobs, nodes):
        if plan.now_s in (0, 20):
            plan.run(0, nodes=["fast" if plan.now_s == 0 else "slow"])
        if plan.now_s <= 30:
            plan.wake_at(plan.now_s + 10)
            starts = plan.earliest_start(1).tolist()
            self.seen[plan.now_s] = (jobs.left_s[0], jobs.end_s[0], jobs.run_times()[0].tolist(), starts)
        else:
            plan.fill(plan.order)


def test_progress_follows_the_speed_of_each_node():
    """100 s of work: 40 are done at speed 2, and the other 60 and an overhead of 5 at speed 0.5."""
    policy = Mover()
    jobs = {"job": ["a", "b"], "submit": 0, "run": [100, 8], "cpu": 1}
    nodes = {"name": ["fast", "slow"], "cpu": 1, "speed": [2, 0.5]}
    result = evaluate(policy, jobs, nodes, on_preemption="resume", job_overheads={"migrate": "5s"})
    assert policy.seen[0] == (100, inf, [50, 200], [50, 0])
    assert policy.seen[10] == (80, 50, [40, 160], [50, 10])
    assert policy.seen[30] == (60, 150, [30, 120], [30, 150])
    assert result.table("jobs")["jct_s"][0] == 150


class Transfer:
    def added_seconds(self, pod, node):
        return 15 if node.name == "fast" else 4


def test_no_work_is_done_during_the_seconds_that_a_model_adds():
    """After 15 s of transfer, 10 s of work are done at speed 2. The other 90 begin at 24 s, at speed 0.5."""
    policy = Mover()
    jobs = {"job": ["a", "b"], "submit": 0, "run": [100, 8], "cpu": 1}
    nodes = {"name": ["fast", "slow"], "cpu": 1, "speed": [2, 0.5]}
    result = evaluate(policy, jobs, nodes, on_preemption="resume", run_time={"model": f"{__name__}:Transfer"})
    assert policy.seen[0] == (100, inf, [65, 204], [65, 0])
    assert policy.seen[10][:2] == (100, 65)
    assert policy.seen[30][:2] == (87, 204)
    assert result.table("jobs")["jct_s"][0] == 204


class Watcher:
    name = "Watcher"

    def __init__(self):
        self.left_s = []

    def filter(self, cycle, pod, nodes):
        self.left_s = sorted(cycle.running.estimated_left_s)
        return np.ones(len(nodes), dtype=bool)


def test_running_pods_have_their_remaining_time_on_their_nodes():
    policy = Watcher()
    jobs = {"submit": [0, 0, 10], "run": 100, "cpu": [2, 2, 1]}
    evaluate(policy, jobs, {"cpu": 3, "speed": [2, 0.5]})
    assert policy.left_s == [40, 190]


@pytest.mark.parametrize(("now_s", "left_s"), [(10, [55, 194]), (20, [45, 184])])
def test_the_remaining_time_includes_the_seconds_that_a_model_adds(now_s, left_s):
    """The pods end at 15 + 50 s and at 4 + 200 s."""
    policy = Watcher()
    jobs = {"submit": [0, 0, now_s], "run": 100, "cpu": [2, 2, 1]}
    evaluate(
        policy,
        jobs,
        {"name": ["fast", "slow"], "cpu": 3, "speed": [2, 0.5]},
        run_time={"model": f"{__name__}:Transfer"},
    )
    assert policy.left_s == left_s


def test_the_run_times_of_a_late_job_count_from_its_start():
    table = evaluate("default", {"submit": [0, 30], "run": 20, "cpu": 1}, [{"cpu": 1, "speed": 2}]).table("run_times")
    assert table[["run_s", "work_s"]].to_numpy().tolist() == [[10, 20]] * 2


def test_a_delayed_job_meets_its_deadline_on_a_slow_node():
    """The intensity falls all day, so the job starts as late as it may: 2 hours before its deadline."""
    policy = {"plugins": ["CarbonDelay"], "args": {"CarbonDelay": {"intensity": list(range(24, 0, -1))}}}
    jobs = [{"submit": 0, "run": 3600, "cpu": 1, "deadline": 5 * 3600}]
    assert evaluate(policy, jobs, [{"cpu": 1, "speed": 0.5}]).table("jobs")["jct_s"][0] == 5 * 3600


@pytest.mark.parametrize("reservations", [1, None])
@pytest.mark.parametrize(("speed", "start_s"), [(4, 2), (0.8, 110)])
def test_a_job_is_backfilled_only_if_it_ends_in_time_on_the_free_node(reservations, speed, start_s):
    """The gang needs both nodes at 100 s, and takes 10 s. The last job has 90 s of work."""
    jobs = {"submit": [0, 1, 2], "run": [100, 10 * min(speed, 1), 90], "cpu": [2, 1, 1], "pods": [1, 3, 1]}
    policy = {"plugins": ["Backfill"], "args": {"Backfill": {"reservations": reservations}}}
    result = evaluate(policy, jobs, {"cpu": [2, 1], "speed": [1, speed]}, run_time={"gangs": "lockstep"})
    starts = result.table("jobs")["t_start_us"] / 1e6
    assert starts.tolist() == [0, 100, start_s]


@pytest.mark.sample(6)
@pytest.mark.parametrize("seed", range(30))
@pytest.mark.parametrize("reservations", [1, 3, None])
def test_with_exact_estimates_no_job_starts_after_its_first_reservation(reservations, seed):
    rng = np.random.default_rng(seed)
    names = [f"j{number}" for number in range(50)]
    jobs = {"job": names, "submit": np.sort(rng.integers(0, 400, 50)), "cpu": rng.integers(1, 5, 50)}
    jobs["pods"] = rng.choice([1, 1, 1, 2, 3], 50)
    nodes = {"name": list("abcd"), "cpu": [4, 4, 6, 8]}
    reading = {}
    if seed % 2:
        times = pd.DataFrame(rng.uniform(5, 150, (50, 4)), columns=nodes["name"])
        reading["run_times"] = pd.concat([pd.DataFrame({"job": names}), times], axis=1)
    else:
        jobs["run"] = rng.integers(5, 100, 50)
        nodes["speed"] = rng.choice([0.3, 0.7, 1, 1.5, 3], 4, replace=False)
    promised = {}
    book = Bookings.book
    reserve = Easy._reserve

    def noting(bookings, row, booking):
        promised.setdefault(bookings._jobs.pod(row).job, booking.start)
        book(bookings, row, booking)

    def noting_easy(easy, plan, head, now_us):
        reservation = reserve(easy, plan, head, now_us)
        promised.setdefault(head.template.job, reservation.time_us)
        return reservation

    policy = {"plugins": ["Backfill"], "args": {"Backfill": {"reservations": reservations}}}
    keys = {"run_time": {"gangs": "lockstep"}} if seed % 3 else {}
    with patch.object(Bookings, "book", noting), patch.object(Easy, "_reserve", noting_easy):
        table = evaluate(policy, jobs, nodes, reading=reading, **keys).table("jobs")
    assert (table["state"] == "completed").all()
    assert not table["t_start_us"].is_monotonic_increasing, "some jobs are backfilled"
    starts = dict(zip(table["job"], table["t_start_us"], strict=True))
    assert len(promised) > 5
    assert {job: starts[job] - start for job, start in promised.items() if starts[job] > start} == {}


@pytest.mark.parametrize(("seconds", "expected_us"), [(1.000000001, 1_000_001), (1, 10**6), (0.1 + 0.2, 300_000)])
def test_a_booking_covers_the_last_nanosecond_of_a_job(seconds, expected_us):
    assert micros(seconds) == rounded_up(seconds) == expected_us
