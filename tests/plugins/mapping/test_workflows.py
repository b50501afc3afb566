"""HEFT, CPOP and PEFT, against their papers and against schedules that are worked out by hand."""

import os
from pathlib import Path

import numpy as np
import pandas as pd
import pytest

import ksched
from tests.unit.features.workflows.own_heft import OwnHeft

FOLDER = Path(os.environ.get("KSCHED_DATA", "."), "studies", "workflows")
POLICIES = ["heft", "cpop", "peft"]
pytestmark = pytest.mark.slow


def replay(policies, jobs, nodes, edges, **keys):
    edges = pd.DataFrame(edges, columns=["source", "target", "transfer_s"])
    trace = ksched.traces.from_jobs(pd.DataFrame({"cpu": 1} | jobs), pd.DataFrame(nodes), edges=edges)
    return ksched.evaluate(policies, trace, jobs=1, progress=False, **keys)


def ends_s(result, policy):
    jobs = result.table("jobs")
    own = jobs[jobs["policy"] == policy]
    assert set(own["state"]) == {"completed"}
    return dict(zip(own["job"], own["t_end_us"] / 1e6, strict=True))


def random_workflow(seed, count=25):
    draw = np.random.default_rng(seed)
    jobs = {"job": [f"j{job:02}" for job in range(count)], "run": draw.uniform(5, 60, count).round(3)}
    pairs = {tuple(sorted(draw.choice(jobs["job"], 2, replace=False))) for _ in range(2 * count)}
    return jobs, [(*pair, round(draw.uniform(0, 30), 3)) for pair in sorted(pairs)]


@pytest.mark.data
@pytest.mark.parametrize(
    ("name", "makespans"),
    [
        ("heft-paper", {"heft": 80, "cpop": 86}),
        ("peft-paper", {"heft": 133, "peft": 122}),
        ("srasearch", {"heft": 910.5}),
        ("cycles", {"heft": 101.9}),
        ("epigenomics", {"heft": 167.9}),
        ("montage", {"heft": 46.5}),
        ("bwa", {"heft": 62.8}),
        ("1000genome", {"heft": 1864.6}),
    ],
)
def test_the_makespans_are_the_published_ones(name, makespans):
    folder = FOLDER / name
    options = {"run_times": folder / "times.csv"} if name.endswith("paper") else {"bandwidth": "10MB/s"}
    trace = ksched.traces.from_jobs(folder / "jobs.csv", folder / "nodes.csv", edges=folder / "edges.csv", **options)
    result = ksched.evaluate(list(makespans), trace, jobs=1, progress=False)
    assert {policy: max(ends_s(result, policy).values()) for policy in makespans} == pytest.approx(makespans, abs=0.06)


def test_heft_agrees_with_a_plain_implementation():
    jobs, edges = random_workflow(1)
    nodes = {"name": list("pqr"), "cpu": 1, "speed": [0.5, 1, 1.25]}
    result = replay({"heft": "heft", "own": OwnHeft}, jobs, nodes, edges)
    assert ends_s(result, "heft") == pytest.approx(ends_s(result, "own"), abs=1e-3)


def test_cpop_keeps_the_critical_path_on_one_node_and_peft_looks_ahead():
    jobs = pd.DataFrame({"job": ["a", "b"], "cpu": 1})
    times = pd.DataFrame({"job": ["a", "b"], "p": [9, 100], "q": [10, 5]})
    edges = pd.DataFrame({"source": ["a"], "target": ["b"], "transfer_s": [50]})
    trace = ksched.traces.from_jobs(jobs, pd.DataFrame({"name": ["p", "q"], "cpu": 1}), run_times=times, edges=edges)
    result = ksched.evaluate(POLICIES, trace, jobs=1, progress=False)
    assert [ends_s(result, policy)["b"] for policy in POLICIES] == pytest.approx([64, 15, 15], abs=1e-3)


@pytest.mark.parametrize("order", ["abc", "acb"])
def test_cpop_takes_no_shortcut_past_a_critical_job(order):
    jobs = pd.DataFrame({"job": list(order), "cpu": 1})
    times = pd.DataFrame({"job": list("abc"), "p": [1, 100, 1], "q": [2, 10, 2]})
    edges = pd.DataFrame({"source": list("aba"), "target": list("bcc"), "transfer_s": [5, 5, 1]})
    trace = ksched.traces.from_jobs(jobs, pd.DataFrame({"name": ["p", "q"], "cpu": 1}), run_times=times, edges=edges)
    assert ends_s(ksched.evaluate(["cpop"], trace, jobs=1, progress=False), "cpop")["c"] == pytest.approx(14, abs=1e-3)


def test_a_later_workflow_fills_only_the_gaps_of_an_earlier_one():
    # b is booked on q from 50 to 60.
    jobs = {
        "job": list("abxy"),
        "submit": [0, 0, 5, 5],
        "run": [50, 10, 30, 60],
        "node_selector": ["at=p", *["at=q"] * 3],
    }
    result = replay(["heft"], jobs, {"name": ["p", "q"], "cpu": 1, "at": ["p", "q"]}, [("a", "b", 0)])
    assert ends_s(result, "heft") == {"a": 50, "x": 35, "b": 60, "y": 120}


def test_a_node_runs_as_many_jobs_as_fit():
    jobs = {"job": list("abcd"), "run": 10, "cpu": [1, 1, 2, 3]}
    result = replay(["heft"], jobs, {"name": ["p"], "cpu": 3}, [("a", "b", 9), ("a", "c", 9), ("c", "d", 9)])
    assert ends_s(result, "heft") == {"a": 10, "b": 20, "c": 20, "d": 30}


def test_wrong_estimates_gangs_and_replicas_all_complete():
    jobs, edges = random_workflow(2)
    jobs |= {"pods": [1, 1, 2, 1, 3] * 5, "gang_min": [1, 1, 2, 1, 1] * 5, "submit": np.arange(25) % 3 * 40}
    nodes = {"name": list("pqr"), "cpu": 2, "speed": [0.5, 1, 1.25]}
    result = replay(POLICIES, jobs, nodes, edges, replay={"estimates": {"spread": 3}})
    assert [len(ends_s(result, policy)) for policy in POLICIES] == [25] * 3


@pytest.mark.parametrize("policy", ["max-min", "heft"])
def test_the_tasks_of_a_job_are_mapped_by_their_own_run_times(policy):
    jobs = pd.DataFrame({"job": "a", "task": range(6), "run": [10, 10, 10, 10, 10, 50], "cpu": 1})
    trace = ksched.traces.from_jobs(jobs, pd.DataFrame({"name": ["p", "q"], "cpu": 1}))
    assert ends_s(ksched.evaluate([policy], trace, jobs=1, progress=False), policy) == {"a": 50}
