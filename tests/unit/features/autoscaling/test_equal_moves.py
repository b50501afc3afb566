"""A move costs the same whoever makes it, and an autoscaler loses no job."""

import pandas as pd
import pytest

import ksched
from ksched.report.analysis.rules import conflict_between, rules_of
from ksched.report.data.results import RunTables

pytestmark = pytest.mark.slow

QUIET = {"jobs": 1, "progress": False}
NODES = pd.DataFrame({"name": ["a", "b"], "cpu": 8, "mem_gb": 32, "price": 1})
PACKING = {"score": {"MostAllocated": 1}}
MOVER = PACKING | {"plugins": ["Consolidate"], "args": {"Consolidate": {"budget": 100, "intervalSeconds": 600}}}
ACTORS = {
    "plan.move": (MOVER, {}),
    "cluster-autoscaler": (PACKING, {"recorded": True}),
    "karpenter": (PACKING, {"recorded": True, "scaler": "karpenter"}),
    "descheduler": (PACKING, {"descheduler": {"strategies": {"HighNodeUtilization": {"thresholds": {"cpu": 30}}}}}),
}
RUN_S = 2000


def moved_by(actor, on_preemption, on_eviction, *, pods=1, expand="workloads"):
    """One pod of the job `moved` overflows to the second node, and can join the others once the filler has ended."""
    jobs = pd.DataFrame(
        {
            "job": ["large", "small", "filler", "moved"],
            "submit": range(4),
            "run": [5000, 5000, 200, RUN_S],
            "cpu": [4, 1, 4 - pods, 1],
            "pods": [1, 1, 1, pods],
            "gang_min": [1, 1, 1, pods],
            "mem_gb": 1,
        }
    )
    policy, autoscaling = ACTORS[actor]
    return ksched.evaluate(
        {"policy": policy},
        jobs,
        nodes=NODES,
        replay={"expand": expand},
        on_preemption=on_preemption,
        autoscaling=autoscaling | {"on_eviction": on_eviction},
        job_overheads={"start": "5s", "suspend": "70s", "migrate": "30s"},
        defaults="fixed",
        **QUIET,
    )


def extra_time_s(result, rule):
    """Return what the move added to the job's time, apart from the first attempt that a restart repeats."""
    first = result.table("pods").query("job == 'moved'").iloc[0]
    repeated_s = (first["t_stopped_us"] - first["t_scheduled_us"]) / 1e6 if rule == "restart" else 0
    return result.table("jobs").set_index("job").loc["moved", "jct_s"] - RUN_S - 5 - repeated_s


@pytest.mark.parametrize("rule", ["resume", "restart"])
@pytest.mark.parametrize(("pods", "plain"), [(1, ""), (2, ""), (2, "direct-path")])
@pytest.mark.parametrize("actor", ACTORS)
def test_every_actor_pays_the_same_under_one_rule(monkeypatch, actor, pods, plain, rule):
    monkeypatch.setenv("KSCHED_PLAIN", plain)
    overhead_s = {"resume": 30, "restart": 0}[rule]
    result = moved_by(actor, rule, rule, pods=pods)
    assert len(result.table("pods").query("job == 'moved'")) == 2 * pods
    assert extra_time_s(result, rule) == overhead_s


@pytest.mark.parametrize("actor", ["plan.move", "cluster-autoscaler", "karpenter"])
def test_bare_pods_of_a_job_table_move_without_a_delay(actor):
    assert extra_time_s(moved_by(actor, "resume", "resume", pods=2, expand="pods"), "resume") == 30


def test_an_evicted_job_otherwise_waits_for_its_back_off():
    assert extra_time_s(moved_by("karpenter", None, "resume"), "resume") == 30 + 10


def test_bare_pods_of_a_job_table_are_drained_and_start_again():
    result = moved_by("cluster-autoscaler", None, None, expand="pods")
    assert list(result.table("pods").query("job == 'moved'")["outcome"]) == ["evicted", "scheduled"]
    assert extra_time_s(result, "restart") == 0


@pytest.mark.parametrize("plain", ["", "direct-path"])
def test_a_preempted_bare_pod_runs_again_under_an_autoscaler(monkeypatch, plain):
    monkeypatch.setenv("KSCHED_PLAIN", plain)
    jobs = pd.DataFrame({"submit": [0, 0, 50], "run": 100, "cpu": 8, "mem_gb": 1, "priority": [0, 0, 9]})
    keys = {"replay": {"expand": "pods"}, "autoscaling": {"recorded": True}}
    result = ksched.evaluate({"default": {}}, jobs, nodes=NODES, **keys, **QUIET)
    assert sorted(result.table("jobs")["jct_s"]) == [100, 100, 200]


@pytest.mark.parametrize(
    ("on_preemption", "on_eviction", "is_void"),
    [("resume", None, True), ("restart", "resume", True), (None, "resume", False)],
)
def test_moves_that_were_charged_differently_are_noted(on_preemption, on_eviction, is_void):
    results = [moved_by(actor, on_preemption, on_eviction) for actor in ("plan.move", "karpenter")]
    planned, evicted = (rules_of(RunTables(result.results.finished[0])) for result in results)
    assert conflict_between(planned, evicted) == conflict_between(evicted, planned)
    assert (conflict_between(planned, evicted) is not None) == is_void
