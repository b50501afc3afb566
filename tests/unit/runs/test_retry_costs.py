"""What a retry of a pod that still cannot fit may call and write. `algorithm: plain` takes no such shortcut."""

from unittest.mock import patch

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched import Framework
from ksched.cluster.controllers.jobs.job import JobController
from ksched.cluster.kubelet.execution.progress import WorkProgress
from ksched.cluster.scheduler import shortages
from ksched.framework import Status
from ksched.runs import drivers, slowness

JOBS = 40
PLAIN = {"scheduler": {"algorithm": "plain"}}
CRASH = {"faults": {"schedule": [{"at": "2m", "for": "1m", "node_crash": {"node": "a"}}]}}


def replay(policy=None, **cluster):
    """Replay a burst. One node is too small for some jobs, and one has a taint."""
    random = np.random.default_rng(1)
    jobs = pd.DataFrame({"job": range(JOBS), "submit": range(JOBS), "run": random.integers(30, 200, JOBS)})
    jobs = jobs.assign(cpu=random.integers(1, 6, JOBS), mem_gb=random.integers(1, 6, JOBS))
    nodes = pd.DataFrame(
        {"name": list("abcd"), "cpu": [8, 8, 3, 8], "mem_gb": 8, "taints": ["", "", "", "x:NoSchedule"]}
    )
    return ksched.evaluate({"p": policy or {}}, jobs, nodes=nodes, cluster=cluster, jobs=1, progress=False)


@pytest.fixture(autouse=True)
def few_samples(monkeypatch):
    monkeypatch.setattr(drivers, "SAMPLES", 20)


def counting(cls, method):
    return patch.object(cls, method, autospec=True, side_effect=getattr(cls, method))


def assert_same(first, second, *more):
    for name in ("pods", "decisions", "events", *more):
        tables = (result.table(name).drop(columns="run_id", errors="ignore") for result in (first, second))
        assert len({table.to_json() for table in tables}) == 1, name


class EveryThirdCall:
    name = "EveryThirdCall"
    calls = 0

    def filter(self, cycle, pod, nodes):
        assert (nodes.free("cpu")[:3] >= pod.request("cpu")).any()
        self.calls += 1
        return np.full(len(nodes), self.calls % 3 > 0)


class WithPreFilter:
    name = "WithPreFilter"

    def pre_filter(self, cycle, pod):
        cycle.record(attempt=cycle.attempt)


class WithPostFilter:
    name = "WithPostFilter"

    def filter(self, cycle, pod, nodes):
        cycle.state["seen"] = len(nodes)

    def post_filter(self, cycle, pod, helper):
        cycle.record(seen=cycle.state["seen"])
        return Status.unschedulable()


class ReadsMessages:
    name = "ReadsMessages"

    def score(self, cycle, pod, nodes):
        cycle.record(message="".join(condition.message or "" for condition in pod.pod.status.conditions))
        return np.zeros(len(nodes), dtype=int)


class ComparesConditions:
    name = "ComparesConditions"

    def __init__(self):
        self.seen = {}

    def pre_filter(self, cycle, pod):
        conditions = pod.pod.status.conditions
        cycle.record(message=f"{pod.name} {conditions == self.seen.get(pod.uid)}")
        self.seen[pod.uid] = conditions


class ReadsVersions:
    name = "ReadsVersions"

    def score(self, cycle, pod, nodes):
        cycle.record(message=pod.pod.metadata.resource_version)
        return np.zeros(len(nodes), dtype=int)


@pytest.mark.parametrize("policy", [None, EveryThirdCall])
def test_rejections_are_recorded_without_an_evaluation_for_each(policy):
    with counting(Framework, "schedule") as cycles, counting(Framework, "rejection") as probes:
        result = replay(policy)
    assert cycles.call_count + probes.call_count < result.table("decisions")["count"].sum() / 3
    assert_same(result, replay(policy, **PLAIN))


@pytest.mark.slow
def test_kinds_can_be_forgotten_at_any_time():
    with patch.object(shortages, "_SPARE_COLUMNS", -JOBS), patch.object(shortages, "_MAX_COMPARISONS", 1):
        assert_same(replay(), replay(**PLAIN))


@pytest.mark.slow
@pytest.mark.parametrize(("policy", "successes"), [(WithPreFilter, JOBS), (WithPostFilter, 0)])
def test_hooks_that_every_attempt_reaches_are_called_each_time(policy, successes):
    with patch.object(slowness, "MANY_RETRIES", 100):
        result = replay(policy)
    assert " ".join(str(result).split()).count(f"each attempt calls {policy.name}") == 1
    assert len(result.table("plugin_values")) == result.table("decisions")["count"].sum() - JOBS + successes


@pytest.mark.slow
def test_bulk_retries_keep_the_load_of_the_control_plane():
    result = replay(EveryThirdCall, **CRASH)
    assert_same(result, replay(EveryThirdCall, **CRASH, **PLAIN), "control_plane")


@pytest.mark.slow
@pytest.mark.parametrize("policy", [ReadsMessages, ComparesConditions, ReadsVersions])
def test_a_plugin_that_could_tell_sees_all_writes(policy):
    result = replay(policy, **CRASH)
    assert result.table("plugin_values")["message"].nunique() > 3
    assert_same(result, replay(policy, **CRASH, **PLAIN), "plugin_values")


class EvictsByVersion:
    name = "EvictsByVersion"
    rounds = 0

    def balance(self, nodes, cycle):
        self.rounds += 1
        pods = nodes.pods(nodes.free("cpu") >= 0)
        return [pod for pod in pods if self.rounds < 4 and int(pod.pod.metadata.resource_version) % 2]


@pytest.mark.slow
def test_a_descheduling_strategy_that_could_tell_sees_all_writes():
    autoscaling = {"descheduler": {"interval": "1m", "strategies": {f"{__file__}:EvictsByVersion": {}}}}
    result = replay(autoscaling=autoscaling)
    assert len(result.table("pods")) > JOBS
    assert_same(result, replay(autoscaling=autoscaling, **PLAIN))


@pytest.mark.slow
def test_observable_writes_stay_without_a_cycle_and_a_sync_each():
    with (
        counting(Framework, "schedule") as cycles,
        counting(JobController, "sync") as syncs,
        counting(JobController, "_reconcile") as reconciliations,
    ):
        result = replay(preset="realistic")
    assert cycles.call_count < result.table("decisions")["count"].sum() / 3
    assert syncs.call_count - reconciliations.call_count > 5 * JOBS
    with patch("ksched.cluster.controllers.jobs.job._wait_as_before", return_value=False):
        assert_same(result, replay(preset="realistic", **PLAIN), "control_plane")


def test_an_arrival_or_an_end_looks_at_no_waiting_job(monkeypatch):
    """The oldest jobs are the longest, so they wait for all others."""
    monkeypatch.setenv("KSCHED_PLAIN", "table-loop")
    jobs = pd.DataFrame({"job": range(JOBS), "submit": range(JOBS), "run": range(2 * JOBS, JOBS, -1), "cpu": 1})
    nodes = pd.DataFrame({"name": ["a"], "cpu": 2})
    with counting(WorkProgress, "is_executing") as is_executing:
        ksched.evaluate({"p": "ShortestJobFirst"}, jobs, nodes=nodes, jobs=1, progress=False)
    assert JOBS <= is_executing.call_count < 3 * JOBS
