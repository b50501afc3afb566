"""Simulate small traces with preemption, faults and refusals, and check the report against hand-computed values."""

from __future__ import annotations

import math
from pathlib import Path

import pytest
import yaml
from rich.console import Console

import ksched
from ksched.errors import InputError
from ksched.report import Comparison, compare, comparison_table, metric
from ksched.report.analysis.difference import MetricColumn
from ksched.report.answer import validity
from ksched.report.page.tables import job_counts, metric_cell
from tests.unit.experiments.small import GIB, S, make_trace

CHECKPOINTS = {"checkpoints": [{"every": 0}]}
HEADROOM = """
from pydantic import BaseModel

class Headroom:
    name = "Headroom"

    class Args(BaseModel):
        milli: int = 1000

    def __init__(self, args):
        self.milli = args.milli

    def filter(self, cycle, pod, nodes):
        return nodes.free("cpu") - pod.request("cpu") >= self.milli
"""
ONE_HUGE_JOB = [(0, 4, 1000), (10, 1, 6), (30, 1, 6)]


def write_experiment(folder: Path, jobs, policies, *, nodes=1, replay=(), **keys) -> Path:
    """Write jobs (submit s, cores, run s[, priority]) for nodes of four cores."""
    pods = [
        {"t_submit": at * S, "cpu_milli": cores * 1000.0, "run_us": run * S, "memory_b": GIB, "priority": sum(priority)}
        for at, cores, run, *priority in jobs
    ]
    make_trace(folder, pods, [{"cpu_milli": 4000.0}] * nodes)
    (folder / "policy.py").write_text(HEADROOM)
    trace = {"path": "trace", "replay": {"mode": "timestamp", "expand": "pods", **dict(replay)}}
    path = folder / "experiment.yaml"
    data = {"name": "e", "defaults": "fixed", "axes": {"policy": policies}, "trace": trace, **keys}
    path.write_text(yaml.safe_dump(data, sort_keys=False))
    return path


def simulate(folder: Path, *arguments, metrics=(), **keys) -> Comparison:
    sweep = ksched.run_experiment(write_experiment(folder, *arguments, **keys), folder / "out", jobs=1, progress=False)
    return ksched.compare(sweep.results, metrics=metrics)


def check(found: Comparison, policy: str, part: str = "", within: float = 1e-6, **expected: float) -> None:
    values = {name: found.mean(policy, found.workloads[0], name, part) for name in expected}
    assert values == pytest.approx(expected, abs=within, nan_ok=True)


def winner(found: Comparison, name: str) -> str:
    answer = compare(found.results, primary=[name]).answer
    return answer.baseline if answer.is_baseline_best else answer.policies[0]


def las(*thresholds: int) -> dict:
    return {"filter": ["LeastAttainedService"], "args": {"LeastAttainedService": {"thresholds": list(thresholds)}}}


@pytest.mark.slow
def test_times_follow_a_job_across_preemptions(tmp_path):
    own = [
        metric(name, title=name, unit="pods", common="t_finished_us", whole_jobs=whole)(lambda run: len(run.pods))
        for name, whole in (("completions", False), ("attempts", True))
    ]
    jobs = [(0, 4, 1000), (10, 4, 1000), (20, 4, 1000)]
    policies = {"fifo": {"filter": ["Fifo"]}, "las": las(400, 3600)}
    found = simulate(tmp_path, jobs, policies, faults=CHECKPOINTS, metrics=own)
    check(found, "fifo", job_completion_mean=1990, job_wait_mean=990)
    # They end at 2,800, 2,900 and 3,000 s.
    check(found, "las", within=5, completion_mean=2890, job_completion_mean=2890, pending_mean=1890, job_wait_mean=1890)
    check(found, "las", finished_pods=3, scheduled_pods=3, completed_jobs=3, lost_jobs=0)
    workload = found.workloads[0]
    assert found.row("las", workload, "completions")["value"] == 3
    assert found.row("las", workload, "attempts")["value"] == 3 + found.mean("las", workload, "preempted_pods") > 3
    assert winner(found, "pending_mean") == "fifo"
    assert found.frame["comparable"].all()


@pytest.mark.slow
def test_time_slicing_delays_equal_jobs_of_the_job_controller(tmp_path):
    policies = {"default": {}, "las": las(600, 1800, 3600)}
    found = simulate(
        tmp_path, [(0, 4, 7200), (1, 4, 7200)], policies, faults=CHECKPOINTS, replay={"expand": "workloads"}
    )
    # The first to finish has yielded the node for 900 s (3,600 core-seconds); the other ends as before.
    for name in ("pending_mean", "completion_mean", "job_completion_mean"):
        assert found.row("las", found.workloads[0], name)["diff"] == pytest.approx(450, abs=60)


@pytest.mark.slow
def test_a_killed_job_is_lost_and_its_policy_does_not_win_even_as_baseline(tmp_path):
    policies = {"default": {}, "wait": {"disable": ["DefaultPreemption"]}}
    found = simulate(tmp_path, [(0, 4, 10_000), (100, 4, 100, 100)], policies)
    check(found, "default", finished_pods=1, lost_jobs=1, lost_pods=1, makespan=math.nan)
    check(found, "default", "cpu", within=0.01, wasted_work=400 / 3600)
    check(found, "wait", finished_pods=2, makespan=10_100)
    assert winner(found, "pending_mean") == "wait"
    assert {p: [c.text for c in cells] for p, cells in job_counts(found).rows} == {
        "default": list("2110"),
        "wait": list("2200"),
    }


@pytest.mark.slow
def test_the_terminal_counts_the_lost_jobs_of_a_single_policy(tmp_path):
    jobs = [(0, 4, 5000), (100, 4, 100), (300, 4, 5000), (400, 4, 100)]
    found = simulate(tmp_path, jobs, {"srtf": {"filter": ["ShortestRemainingTime"]}}, replay={"estimates": "run-time"})
    check(found, "srtf", finished_pods=2, makespan=math.nan)
    console = Console(record=True, width=100)
    console.print(comparison_table(found))
    assert ["srtf", "4", "2", "2", "0"] in [line.split() for line in console.export_text().splitlines()]


@pytest.mark.slow
def test_a_crash_costs_completion_time(tmp_path):
    faults = {"schedule": [{"at": "50m", "for": "20m", "node_crash": {"node": "n0"}}]}
    policies = {"spread": {}, "packed": {"score": {"FirstFit": 1}}}
    found = simulate(tmp_path, [(0, 2, 3600), (1, 2, 3600)], policies, nodes=2, faults=faults)
    # 3,000 s lost, about 355 s until the eviction, then 3,600 s.
    check(found, "packed", within=10, completion_mean=6955)
    check(found, "spread", within=10, completion_mean=(6955 + 3600) / 2)
    check(found, "packed", "cpu", within=0.01, wasted_work=4 * 3000 / 3600)
    assert list(found.overlap["retimed"]) == [1] and not validity._same_outcome(found)


@pytest.mark.slow
def test_equal_times_on_other_nodes_are_pointed_out(tmp_path):
    policies = {"spread": {}, "packed": {"score": {"FirstFit": 1}}}
    found = simulate(tmp_path, [(0, 2, 60), (1, 2, 60)], policies, nodes=2, primary=["job_wait_mean"])
    assert list(found.overlap["retimed"]) == [0] and validity._same_outcome(found)


@pytest.mark.slow
def test_equal_times_are_no_warning_if_the_nodes_decide_the_primary_metric(tmp_path):
    policies = {"spread": {}, "packed": {"score": {"FirstFit": 1}}}
    energy = {"machines": {"*": [100, 300]}, "switch_off_empty": True}
    found = simulate(tmp_path, [(0, 2, 60), (1, 2, 60)], policies, nodes=2, primary=["energy"], energy=energy)
    assert found.row("packed", found.workloads[0], "energy", "")["diff"] < 0
    assert list(found.overlap["retimed"]) == [0] and not validity._same_outcome(found)


@pytest.mark.slow
def test_refusing_the_largest_job_does_not_win(tmp_path):
    policies = {"default": {}, "headroom": {"filter": ["policy.py:Headroom"]}}
    found = simulate(tmp_path, ONE_HUGE_JOB, policies, primary=["pending_mean"])
    workload = found.workloads[0]
    check(found, "headroom", never_started_jobs=1, completed_jobs=2, pending_mean=0)
    assert found.shortfalls("headroom", workload) == {"default": ("work", pytest.approx(12 / 4012), 1.0)}
    assert winner(found, "pending_mean") == "default"
    assert not found.row("headroom", workload, "pending_mean")["comparable"]
    # The cell gives the baseline's wait over the two common jobs, 980 s, not its mean over all three.
    assert "16.3 min" in metric_cell(found, "headroom", workload, MetricColumn("pending_mean", "", "")).text


@pytest.mark.slow
def test_tuning_rejects_values_that_refuse_work(tmp_path):
    pytest.importorskip("optuna")
    policies = {"default": {}, "headroom": {"filter": ["policy.py:Headroom"], "args": {"Headroom": {"milli": "${m}"}}}}
    tune = {"arguments": {"m": [1000, 0]}, "goal": "pending_mean", "train": {"seed": [7]}, "trials": 4}
    path = write_experiment(tmp_path, ONE_HUGE_JOB, policies, tune=tune, baseline={"policy": "default"})
    tuned = ksched.tune(path, tmp_path / "out", jobs=1)
    assert tuned.best == ({"m": 0},)
    # The baseline's pods wait 0, 990 and 970 s, and those that the trial serves do not wait.
    assert tuned.trials.loc[0, ["pending_mean", "less_work"]].tolist() == [pytest.approx(-1960 / 3), True]
    with pytest.raises(InputError, match="1 of 1"):
        ksched.tune(path, tmp_path / "out", jobs=1, trials=1)


@pytest.mark.slow
def test_allocation_includes_jobs_that_run_between_samples(tmp_path):
    found = simulate(tmp_path, [(0, 1, 360_000), (60, 3, 600), (3660, 3, 600)], {"default": {}})
    check(found, "default", "cpu", within=0.01, allocation_mean=25.25, allocation_max=100, goodput=25.25)


@pytest.mark.slow
def test_slowdown_and_classes_use_the_nominal_run_time(tmp_path):
    found = simulate(tmp_path, [(0, 2, 3000)] * 2, {"default": {}}, run_time={"neighbours": {"slowdown": 1.0}})
    check(found, "default", within=0.01, completion_mean=4500, slowdown_mean=1.5)
    check(found, "default", "short", within=0.01, slowdown_by_class_mean=1.5)


@pytest.mark.slow
def test_jobs_that_are_always_evicted_have_no_makespan(tmp_path):
    autoscaling = {"descheduler": {"strategies": {"PodLifeTime": {"maxPodLifeTimeSeconds": 100}}}}
    replay = {"expand": "workloads", "horizon": "2h"}
    found = simulate(tmp_path, [(0, 1, 3600)] * 2, {"default": {}}, nodes=2, autoscaling=autoscaling, replay=replay)
    check(found, "default", submitted_jobs=2, completed_jobs=0, finished_pods=0, failed_pods=0, makespan=math.nan)
