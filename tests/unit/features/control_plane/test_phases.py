"""The controllers' rate limit, decision times and the phases of a start, against closed forms."""

import shutil

import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from ksched.experiments.inspection import deferred_tables
from ksched.runs.cluster_options import ClusterOptions

NODES = pd.DataFrame({"name": ["n"], "count": 4, "cpu": 64, "mem_gb": 256})
WAITING = [f"startup_phase_mean.{phase}" for phase in ("create", "rejected", "queue", "schedule", "bind")]


def burst(jobs, **columns):
    return pd.DataFrame({"job": range(jobs), "submit": 0, "run": 600, "cpu": 1, "mem_gb": 1, **columns})


def replay(jobs, cluster, policy=None, nodes=NODES, **keys):
    return ksched.evaluate({"p": policy or {}}, jobs, nodes=nodes, cluster=cluster, jobs=1, progress=False, **keys)


def measured(result, *metrics):
    return result.summary(metrics).iloc[0]


@pytest.mark.parametrize("columns", [{}, {"service": "web"}], ids=["job", "service"])
def test_the_bucket_decides_when_the_last_pod_is_created(columns):
    result = replay(burst(1, pods=63, **columns), {"controllers": {"client": {"qps": 10, "burst": 1}}})
    # After the first pod, an event gets one token before each of the other five batches.
    assert result.table("pods")["t_create_us"].max() / 1e6 == pytest.approx((62 + 5) / 10, abs=0.11)


def test_a_service_that_ends_before_its_sync_gets_no_pods():
    services = burst(10, service=list("abcdefghij"), run=[600] + [1] * 9)
    trace = ksched.traces.from_jobs(services, NODES, columns={"service": "service"})
    result = replay(trace, {"controllers": {"client": {"qps": 0.5, "burst": 1}}}, nodes=None)
    assert len(result.table("pods")) == 1  # the second ReplicaSet gets its token after 2 s


def test_a_lifted_limit_survives_storage():
    lifted = ClusterOptions.model_validate({"preset": "realistic", "controllers": {"client": None}})
    assert ClusterOptions.model_validate(lifted.model_dump(mode="json")).controllers.client is None
    assert ClusterOptions.model_validate({"preset": "realistic"}).controllers.client.qps == 20


@pytest.mark.parametrize(
    ("jobs", "warns"),
    [(burst(90), True), (burst(10), False), (burst(90, cpu=64), False), (burst(90, submit=range(90)), False)],
)
def test_a_run_without_the_limit_warns_only_if_it_would_matter(jobs, warns):
    (run,) = replay(jobs, {}).results.finished
    assert any("controllers' rate limit" in text for text in run.facts.get("warnings", ())) == warns


def test_phases_add_up_to_the_wait_despite_conflicts():
    cluster = {"apiserver": {"request": "50ms", "watch": "500ms"}, "scheduler": {"instances": 4}}
    result = replay(burst(8, cpu=32), cluster, "FirstFit")
    values = measured(result, "startup_phase_mean", "job_wait_mean", "conflict_rate")
    pods = len(result.table("pods"))
    assert pods > 8
    assert values["conflict_rate"] == pytest.approx(100 * (pods - 8) / pods)
    assert values["startup_phase_mean.rejected"] >= 9 * (pods - 8) / 8  # the back-off counts from a whole second
    assert values[WAITING].sum() == pytest.approx(values["job_wait_mean"])


@pytest.mark.parametrize(
    ("jobs", "keys"),
    [
        (burst(6, cpu=64, submit=range(0, 60, 10), priority=range(6)), {}),
        (burst(8), {"faults": {"schedule": [{"at": "2s", "for": "20m", "node_crash": {"node": "a"}}]}}),
    ],
    ids=["preemption", "crash"],
)
def test_phases_add_up_to_the_wait_despite_restarts(jobs, keys):
    nodes = pd.DataFrame({"name": ["a", "b"], "cpu": 64, "mem_gb": 256})
    result = replay(jobs, {"scheduler": {"decision": "1s"}}, nodes=nodes, **keys)
    assert len(result.table("pods")) > len(jobs)
    waited = result.table("replicas")["wait_s"].mean()
    assert measured(result, "startup_phase_mean")[WAITING].sum() == pytest.approx(waited)


@pytest.mark.parametrize(("percentage", "examined"), [(100, 300), (40, 120)])
def test_decision_time_grows_with_the_nodes_examined(percentage, examined):
    policy = {"configuration": {"percentageOfNodesToScore": percentage}}
    cluster = {"scheduler": {"decision": "100ms", "decision_per_node": "1ms"}}
    result = replay(burst(9), cluster, policy, NODES.assign(count=300))
    cycle_s = 0.1 + examined / 1000
    values = measured(result, "job_wait_mean", "scheduling_throughput", "startup_phase_mean.schedule")
    assert values.tolist() == pytest.approx([5 * cycle_s, 1 / cycle_s, cycle_s])


def test_request_counts_of_the_direct_path_come_from_a_replay(monkeypatch, tmp_path):
    cluster = {"scheduler": {"decision": "1s"}}
    direct = replay(burst(5), cluster, output=tmp_path / "direct")
    assert direct.results.finished[0].facts["path"] == "direct"
    with monkeypatch.context() as patch:
        patch.delattr(deferred_tables, "simulate")  # neither of these needs it
        assert str(direct.answer)
        assert len(direct.table("control_plane", ["active_pods"]))

    assert direct.table("control_plane")["scheduler_requests"].sum() >= 5  # the bindings
    full = replay(burst(5), cluster | {"full_model": True})
    assert measured(direct, "api_requests").item() == measured(full, "api_requests").item()
    assert "api_requests" in set(direct.comparison.per_run["metric"])
    assert direct.plot("control-plane").title == "Control-plane load"

    shutil.rmtree(tmp_path / "direct/inputs")
    without_inputs = ksched.open_results(tmp_path / "direct")
    with pytest.raises(InputError, match="needs a replay"):
        without_inputs.table("control_plane")
    assert "api_requests" in ksched.compare(without_inputs).failed_metrics


@pytest.mark.slow
@pytest.mark.parametrize(("baseline", "has_row"), [({}, False), ({"decision_time": "1ms"}, True)])
def test_the_summary_has_the_start_up_time_only_if_the_baseline_has_one(baseline, has_row):
    policies = {"default": baseline, "slow": {"decision_time": "1s"}}
    result = ksched.evaluate(policies, burst(3), nodes=NODES, jobs=1, progress=False)
    assert ("startup_mean" in [column.metric for column in result.answer.columns]) == has_row
