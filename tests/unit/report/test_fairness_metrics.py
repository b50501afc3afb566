"""Who waits: jobs, shares and fairness on runs small enough to work out by hand."""

from __future__ import annotations

import math

import numpy as np
import pandas as pd
import pytest

from ksched.report import all_metrics
from ksched.report.analysis import collection
from ksched.report.data.job_classes import CLASSES
from ksched.report.data.owners import OTHERS
from ksched.report.metrics.fairness import jain, owner_codes, shares_over_time

from .fabricated import small_run

S = 1_000_000
END = 100
NODES = {"cpu_milli": 10_000, "memory_b": 100, "gpu_count": 0}


def run_of(*pods, submitters=None, losses=None, nodes=NODES, end=END):
    """``pods``: (workload, created, scheduled, finished, cores), None for never, then what else differs."""
    rows = []
    for workload, create, scheduled, finished, cores, *more in pods:
        row = {"workload": workload, "index": 0, "incarnation": 0, "t_create_us": create, "t_scheduled_us": scheduled}
        row |= {
            "t_finished_us": finished,
            "t_deleted_us": None,
            "cpu_milli": 1000 * cores,
            "memory_b": 0,
            "gpu_milli": 0,
        }
        rows.append(row | {"outcome": "scheduled", "pod": f"default/{workload}"} | (more[0] if more else {}))
    rows = [{name: v * S if name.startswith("t_") and v else v for name, v in row.items()} for row in rows]
    return small_run(rows, [nodes], end_us=end * S, submitters=submitters and _submitters(submitters), losses=losses)


def _submitters(users):
    """Workload -> user, or (user, deadline)."""
    rows = [(workload, *(one if isinstance(one, tuple) else (one, None))) for workload, one in users.items()]
    table = pd.DataFrame(rows, columns=["workload", "user", "t_deadline_us"]).assign(tenant=None, queue=None)
    return table.assign(t_deadline_us=table["t_deadline_us"].astype("Int64") * S)


def value(name, run):
    return all_metrics()[name](run)


def test_a_job_waits_until_its_last_pod_has_a_node_and_runs_as_long_as_its_longest():
    run = run_of(("j", 0, 10, 30, 2), ("j", 0, 20, 80, 3, {"index": 1}), ("k", 5, None, None, 1))
    job, never = run.jobs.loc["j"], run.jobs.loc["k"]
    assert (job["waited"], job["ran"], job["ended"], job["cores"]) == (20, 60, 80, 5)
    assert job["slowdown"] == 80 / 60
    assert never["waited"] == 95
    assert math.isnan(never["slowdown"])


def test_run_times_below_ten_seconds_do_not_make_a_slowdown_large():
    assert run_of(("j", 0, 19, 20, 1)).jobs.loc["j", "slowdown"] == 2


STOPPED = (
    ("j", 0, 10, None, 1, {"t_deleted_us": 40, "outcome": "preempted", "pod": "default/j-a"}),
    ("j", 40, 50, 90, 1, {"incarnation": 1, "pod": "default/j-b"}),
)
STOPS = [
    ("without checkpoints the last pod did all the work", None, 40),
    ("with them each did what it did not lose", [("default/j-a", 20)], 50),
    ("nothing was lost", [("default/j-a", 0)], 70),
]


@pytest.mark.parametrize(("lost", "ran"), [row[1:] for row in STOPS], ids=[row[0] for row in STOPS])
def test_a_pod_that_was_stopped_and_made_again_is_one(lost, ran):
    losses = None if lost is None else pd.DataFrame(lost, columns=["pod", "run_s"]).assign(t_us=40 * S)
    job = run_of(*STOPPED, losses=losses).jobs.loc["j"]
    assert (job["waited"], job["ran"], job["ended"]) == (20, ran, 90)


def test_replicas_that_share_an_index_are_pods_of_their_own():
    run = run_of(("s", 0, 10, 90, 1), ("s", 0, 20, 90, 1, {"incarnation": 1}))
    assert (run.jobs.loc["s", "waited"], run.jobs.loc["s", "cores"]) == (20, 2)


def test_jobs_that_were_preempted_under_one_policy_are_compared_too():
    there = run_of(("j", 0, 0, 40, 1), ("k", 0, 0, None, 1))
    ours, theirs = collection._on_common(run_of(*STOPPED, ("k", 0, 0, 10, 1)), there, None, None, "t_finished_us", True)
    assert (list(ours.jobs.index), list(theirs.jobs.index)) == (["j"], ["j"])
    assert ours.jobs.loc["j", "slowdown"] == 90 / 40


def test_each_job_is_of_the_classes_whose_limits_are_stated():
    gpu = {"gpu_milli": 16_000}
    run = run_of(("small", 0, 0, 10, 8), ("wide", 0, 10, 4000, 9), ("gpus", 0, 20, 4020, 1, gpu), end=5000)
    assert dict(run.jobs[list(CLASSES)].sum()) == {"GPU": 1, "CPU": 2, "small": 1, "large": 2, "short": 1, "long": 2}
    assert value("waiting_by_class_mean", run)["large"] == 15


def test_the_users_with_most_jobs_are_told_apart_and_the_others_are_one():
    users = {f"{user}-{job}": f"u{user:02d}" for user in range(12) for job in range(12 - user)}
    run = run_of(*((workload, 0, 1, 10, 1) for workload in users), submitters=users)
    assert list(value("waiting_by_user_mean", run)) == [*(f"u{user:02d}" for user in range(8)), OTHERS]
    groups, codes = owner_codes(run, "user")
    assert (codes == groups.index(OTHERS)).sum() == 4 + 3 + 2 + 1


def test_a_share_is_of_the_resource_of_which_a_user_has_most():
    pods = [("a", 0, 0, 50, 5, {"memory_b": 10}), ("b", 0, 50, 100, 1, {"memory_b": 80})]
    shares = shares_over_time(run_of(*pods, submitters={"a": "ann", "b": "bob"}), "user", points=4)
    np.testing.assert_allclose(shares["ann"], [0.5, 0.5, 0, 0])
    np.testing.assert_allclose(shares["bob"], [0, 0, 0.8, 0.8])
    assert list(shares.index) == [12.5, 37.5, 62.5, 87.5]


def test_shares_are_the_same_as_when_each_second_is_counted():
    rng = np.random.default_rng(7)
    begins = rng.integers(0, 80, 60)
    pods = [(f"w{i}", 0, int(b), int(b + rng.integers(1, 40)), int(rng.integers(1, 5))) for i, b in enumerate(begins)]
    users = {f"w{i}": f"u{i % 3}" for i in range(60)}
    shares = shares_over_time(run_of(*pods, submitters=users), "user", points=END)
    for user in shares:
        counted = [
            sum(p[4] for p in pods if users[p[0]] == user and p[2] <= second < p[3]) / 10 for second in range(END)
        ]
        np.testing.assert_allclose(shares[user], counted, atol=1e-9)


JAIN = [("all alike", [3, 3, 3, 3], 1.0), ("one of four has everything", [1, 0, 0, 0], 0.25), ("1 to 3", [1, 3], 0.8)]


@pytest.mark.parametrize(("values", "index"), [row[1:] for row in JAIN], ids=[row[0] for row in JAIN])
def test_jains_index_is_as_its_authors_define_it(values, index):
    assert jain(values) == pytest.approx(index)


def test_jains_index_compares_how_much_of_what_they_asked_for_users_had():
    pods = [("a", 0, 0, 50, 5), ("b", 0, 75, 100, 2), ("c", 0, None, None, 2)]
    found = value("jain_index", run_of(*pods, submitters={"a": "ann", "b": "bob", "c": "bob"}))
    assert found == {"user": pytest.approx(jain([1, 0.125]))}


def test_finish_time_fairness_allows_a_job_its_run_time_times_the_contention():
    # From 0 to 100 s twice the cluster is asked for: on half of it each would take 100 s.
    run = run_of(("a", 0, 0, 50, 10), ("b", 0, 50, 100, 10))
    found = {name: value(f"finish_time_fairness_{name}", run)[""] for name in ("mean", "unfair")}
    # For the first the contention was 2 until it ended, for the second 2 and then 1.
    assert found == {"mean": pytest.approx((50 / 100 + 100 / 75) / 2), "unfair": 50}


def test_deadlines_after_the_end_of_the_run_do_not_count():
    users = {"met": ("a", 50), "late": ("a", 50), "never": ("a", 99), "open": ("a", 200), "free": "a"}
    pods = [("met", 0, 0, 50, 1), ("late", 0, 0, 51, 1), ("never", 0, 0, None, 1), ("open", 0, 0, None, 1)]
    run = run_of(*pods, ("free", 0, 0, 90, 1), submitters=users)
    assert value("deadline_misses", run)[""] == pytest.approx(200 / 3)


@pytest.mark.slow
def test_without_submitters_there_is_nothing_by_user():
    run = run_of(("j", 0, 10, 30, 2))
    assert value("waiting_by_user_mean", run) == value("share_by_user", run) == value("jain_index", run) == {}
    assert shares_over_time(run, "user").empty
