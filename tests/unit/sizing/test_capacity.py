"""The capacity search, against exhaustive grids and the exact waits of a first-come-first-served queue."""

import heapq

import numpy as np
import pandas as pd
import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.report.metrics.registry import all_metrics
from ksched.sizing.replays.search import Scale, boundary, check_around
from ksched.sizing.targets import Point, Sample, Target
from ksched.traces import from_jobs, write_trace

TARGET = Target.parse("job_wait_p95<=100s", all_metrics())
SCALE = Scale("nodes", 200, 1, 5000, 1)
QUIET = {"jobs": 1, "progress": False}


def probe_of(wait):
    def probe(level):
        sample = Sample((wait(level),), 0, wait(level))
        return probe.points.setdefault(level, Point([TARGET], sample, (sample,)))

    probe.points = {}
    return probe


@pytest.mark.parametrize("needed", [1, 2, 37, 199, 200, 201, 3000])
def test_the_search_finds_the_boundary_in_few_probes(needed):
    probe = probe_of(lambda level: 100 * (needed / level) ** 8)
    assert boundary(probe, SCALE, SCALE.start, SCALE.stride(SCALE.start)) == needed
    assert len(probe.points) <= 20


def test_the_search_gives_up_when_more_nodes_do_not_help():
    probe = probe_of(lambda level: 500)
    assert boundary(probe, SCALE, 10, 3) is None
    assert len(probe.points) == 4


@pytest.mark.parametrize("noise", [1.2, 3])
@pytest.mark.slow
def test_checking_around_the_answer_finds_what_bisection_misses_on_a_noisy_curve(noise):
    bisected = checked = 0
    for seed in range(40):
        factors = noise ** np.random.default_rng(seed).uniform(-1, 1, 300)
        probe = probe_of(lambda level, factors=factors: 100 * (50 / level) ** 6 * factors[level])
        level = boundary(probe, SCALE, SCALE.start, SCALE.stride(SCALE.start))
        lowest = check_around(probe, probe.points, SCALE, 3)
        exact = min(level for level in range(1, 200) if probe(level).meets)
        bisected, checked = bisected + (level == exact), checked + (lowest == exact)
    assert bisected < checked >= 38


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("job_wait_p95", "not a target"),
        ("job_wait_p95<=10", "a time with its unit"),
        ("job_wait_p59<1s", "did you mean"),
    ],
)
def test_an_invalid_target_is_named(text, message):
    with pytest.raises(InputError, match=message):
        Target.parse(text, all_metrics())


def queue(count=80):
    rng = np.random.default_rng(3)
    submit, run = np.cumsum(rng.exponential(20, count)).round(), rng.exponential(100, count).round() + 1
    return pd.DataFrame({"submit": submit - submit[0], "run": run, "cpus": 1})


def mean_wait(jobs, servers, load=1.0):
    free, waits = [0.0] * servers, []
    for submit, run in zip(jobs.submit / load, jobs.run, strict=True):
        start = max(submit, heapq.heappop(free))
        heapq.heappush(free, start + run)
        waits.append(start - submit)
    return np.mean(waits)


@pytest.mark.slow
def test_the_fewest_nodes_and_the_highest_load_are_those_of_the_exact_queue(tmp_path):
    jobs, nodes = queue(), [{"cpu": 1, "count": 8}]
    options = {"nodes": nodes, "target": "job_wait_mean<=15s", "around": 1, "output": tmp_path, **QUIET}
    found = ksched.capacity({"fifo": "Fifo"}, jobs, replicates={"windows": 2}, **options)
    assert found.answers["fifo"].value == min(count for count in range(1, 20) if mean_wait(jobs, count) <= 15)
    curve = found.curve
    assert curve.value.tolist() == pytest.approx([mean_wait(jobs, count) for count in curve.nodes], abs=0.01)
    assert ((curve["min"] <= curve.value) & (curve.value <= curve["max"]) & (curve.replicates == 2)).all()
    assert found.answers["fifo"].every_replicate == curve.nodes[curve["max"] <= 15].min()
    load = ksched.capacity({"fifo": "Fifo"}, jobs, vary="load", **options).answers["fifo"].value
    assert mean_wait(jobs, 8, load) <= 15 < mean_wait(jobs, 8, load * 1.011)


@pytest.mark.slow
def test_a_job_that_never_starts_misses_the_target(tmp_path):
    jobs = {"submit": 0, "run": 10, "cpus": 1, "pods": [1, 3], "gpus": [0, 1]}
    nodes = {"name": ["cpu", "gpu"], "cpus": 4, "gpus": [0, 1], "count": [1, 4]}
    write_trace(from_jobs(jobs, nodes, gangs=True), tmp_path / "trace")
    (tmp_path / "e.yaml").write_text("name: e\ntrace: trace\n")
    command = ["capacity", str(tmp_path / "e.yaml"), "--target", "job_wait_p95<=1h", "--around", "1", "-j", "1"]
    printed = CliRunner().invoke(app, [*command, "--kind", "gpu", "-o", str(tmp_path / "out")]).stdout.splitlines()
    assert printed[1].split()[1:3] == ["3", "nodes;"]
    curve = pd.read_csv(tmp_path / "out" / "capacity.csv").set_index("nodes")
    assert curve.loc[2, ["value", "unserved_jobs", "meets"]].tolist() == [0, 1, False]
    assert (tmp_path / "out" / "capacity.svg").read_text().startswith("<svg")
    too_few = from_jobs(jobs, nodes | {"count": [1, 2]}, gangs=True)
    found = ksched.capacity({"default": {}}, too_few, target="job_wait_p95<=1h", kind="cpu", **QUIET)
    assert found.answers["default"].value is None
    assert "1 job never started" in repr(found)


def test_shorter_waits_are_no_progress_while_the_same_jobs_never_start():
    levels = set()

    def probe(level):
        levels.add(level)
        return Point([TARGET], Sample((1 / level,), 1, 1 / level), ())

    assert boundary(probe, SCALE, 10, 3) is None
    assert len(levels) == 4
