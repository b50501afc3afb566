"""What an answer bills under an autoscaler, and what it describes as input."""

import pandas as pd
import pytest

import ksched
from ksched.report import RunTables
from ksched.report.analysis.preferences import preference_warnings
from ksched.report.answer.record import Obstacle
from ksched.report.metrics.bounds import COST
from tests.e2e.recordings import Recording
from tests.released.archives import unpacked

pytestmark = pytest.mark.slow

QUIET = {"jobs": 1, "progress": False}
POLICIES = {"default": {}, "packed": "MostAllocated"}
NODES = pd.DataFrame({"name": ["own"], "cpu": 8, "mem_gb": 32})


def jobs_of(submit, run, cpu=5, **more):
    return pd.DataFrame({"submit": submit, "run": run, "cpu": cpu, "mem_gb": 1, **more})


def cloud(start, most=None, scaler="cluster-autoscaler", **more):
    group = {"like": "own", "start": start, "max": most or start, "price": 2}
    return {"groups": {"cloud": group}, "scaler": scaler, **more}


def evaluate(jobs, autoscaling, policies=POLICIES, **keys):
    return ksched.evaluate(policies, jobs, nodes=NODES, autoscaling=autoscaling, **QUIET, **keys)


class OneNode:
    """Saves nodes by making the jobs queue."""

    name = "OneNode"

    def filter(self, cycle, pod, nodes):
        return nodes.names == "cloud-0"


@pytest.mark.parametrize("bought", [0, 1])
def test_own_nodes_cost_nothing(bought):
    result = evaluate(jobs_of([0, 100, 200], 50), cloud(bought, 1, trace_nodes=True))
    assert result.answer.column.metric == "total_cost_provisioned"
    values = result.summary(["total_cost_provisioned", "node_hours_provisioned"])
    # The own node counts while a job runs, and the bought one for the 250 s in which the autoscaler keeps it.
    assert (3600 * values.loc["packed"]).tolist() == pytest.approx([2 * 250 * bought, 150 + 250 * bought])


@pytest.mark.parametrize(
    ("submit", "keys", "length_s"),
    [([0, 1, 2], {}, 3602), ([0, 0, 0], {}, 3600), ([0, 1, 2], {"replay": {"horizon": "30m"}}, 1800)],
)
def test_a_batch_is_billed_until_it_ends(submit, keys, length_s):
    result = evaluate(jobs_of(submit, 3600), cloud(5), {"default": {}}, **keys)
    hourly, bill = result.summary(["cost_provisioned", "cost"]).iloc[0]
    # The two spare nodes leave after ten minutes.
    assert bill == pytest.approx(2 * (3 * length_s + 2 * 600) / 3600, rel=0.02)
    assert hourly == pytest.approx(bill * 3600 / length_s)


@pytest.mark.parametrize(("after", "length_h"), [("", 1), ("a|b", 2)])
def test_delaying_a_batch_saves_nothing(after, length_h):
    """No policy can remove the three nodes, so they count for as long as the batch would take without waits."""
    jobs = jobs_of(0, 3600, job=list("abc"), after=["", "", after])
    result = evaluate(jobs, cloud(3, scaler=None), {"default": {}, "slow": OneNode})
    assert result.summary("cost").iloc[:, 0].tolist() == pytest.approx([6 * length_h] * 2, rel=1e-3)


def test_delaying_a_stream_past_its_last_arrival_wins_nothing():
    result = evaluate(jobs_of(range(0, 7200, 900), 1700), cloud(2), {"default": {}, "slow": OneNode})
    (finding,) = result.answer.findings
    assert finding.result.value < finding.result.other_value
    assert not finding.result.is_comparable


def test_one_long_job_extends_the_bill_of_its_own_node_only():
    result = evaluate(jobs_of([0, 100, 100], [7200, 50, 50]), cloud(3), {"default": {}})
    # The two other nodes leave ten minutes after their jobs.
    assert result.summary("cost").iloc[0, 0] == pytest.approx(2 * (7200 + 2 * 750) / 3600, rel=0.01)


@pytest.mark.parametrize("rule", ["restart", "resume"])
def test_evictions_are_a_cost(rule):
    jobs = jobs_of([0, 1], 3600, cpu=1)
    answer = evaluate(jobs, cloud(2, on_eviction=rule), {"packed": "MostAllocated", "default": {}}).answer
    costs = {cost.column.metric: (cost.value, cost.other_value) for cost in answer.matchups[0].regressions}
    assert costs["evicted_pods"] == (1, 0)
    assert costs.keys().isdisjoint({"lost_pods", "moved_pods"})


class Dearest:
    name = "Dearest"

    def score_offerings(self, pods, offerings, nodes):
        return offerings.price


@pytest.mark.parametrize(("has_own_node", "bound"), [(False, 2 + 2), (True, 3 + 2 / 3 + 2 / 3)])
def test_the_bound_of_cost_covers_machines_that_were_not_bought(has_own_node, bound):
    """The demand fills two machines of each cheap type, on which no pod fits. The own node holds 2/3 of it."""
    groups = {
        "cores": {"resources": {"cpu": 5, "memory": "4Gi"}, "max": 9, "price": 1},
        "memory": {"resources": {"cpu": 1, "memory": "20Gi"}, "max": 9, "price": 1},
        "sold-out": {"like": "own", "max": 0, "price": 0.1},
        "fitting": {"like": "own", "max": 9, "price": 5, "start_up": "1s"},
        "dear": {"like": "own", "max": 9, "price": 7, "start_up": "1s"},
    }
    result = ksched.evaluate(
        {"default": {}, "dearest": Dearest},
        jobs_of([0, 0], 36_000, cpu=6, mem_gb=24),
        nodes=NODES.assign(price=3),
        autoscaling={"groups": groups, "scaler": "karpenter", "trace_nodes": has_own_node, "on_eviction": "resume"},
        **QUIET,
    )
    assert set(result.table("node_costs")["group"]) == {"fitting", "dear"}
    bounds = [COST.function(RunTables(run)) for run in result.results.finished]
    assert bounds == pytest.approx([bound, bound], rel=2e-3)


def test_the_trade_off_has_evictions_and_the_bound_of_cost():
    spec = str(evaluate(jobs_of([0, 1], 3600, cpu=1), cloud(2), primary=["cost_provisioned"]).plot("trade_off").spec)
    assert "Evicted pods" in spec
    assert "lower bound" in spec


def test_fewer_evictions_are_in_the_table():
    answer = evaluate(jobs_of([0, 1], 3600, cpu=1), cloud(2)).answer
    assert "evicted_pods" in [column.metric for column in answer.columns]


@pytest.mark.parametrize("is_stored", [False, True])
def test_launches_and_marks_are_not_input(is_stored, tmp_path):
    """One own node and at most two bought ones, of 8 cores. Nine jobs of 5 cores and 200 s arrive in 7,200 s."""
    sample = unpacked("0.9.0") / "autoscaled"
    if is_stored:
        results = ksched.open_results(sample / "results")
    else:
        results = ksched.run_experiment(sample / "experiment.yaml", tmp_path, **QUIET).results
    comparison = ksched.compare(results)
    ((profile,),) = comparison.profiles.values()
    assert len(results.table("nodes", policy="default")) > 3
    assert (profile.nodes, profile.load["cpu"]) == (3, pytest.approx(9 * 5 * 200 / (24 * 7200)))
    assert results.table("pods")["untolerated_taints"].any() == is_stored
    assert ("untolerated_taints", "") not in comparison.defined
    assert preference_warnings(results) == []
    assert ("cost_provisioned", "") in comparison.defined


def test_an_autoscaler_keeps_the_recorded_start(tmp_path):
    recording = Recording()
    for number in range(3):
        recording.node(f"ip-{number + 7}")  # unlike the names of a group's machines
        recording.pod(f"web-{number}", f"ip-{number + 7}", -5, service=f"web{number}")
    recording.pod("job", "ip-7", 0.02, 0.04)
    keys = {"replay": {"start": "recorded"}, "autoscaling": {"recorded": True}}
    result = ksched.evaluate({"packed": "MostAllocated"}, recording.trace(tmp_path, 0.1), **keys, **QUIET)
    assert result.summary("nodes_in_use_mean").iloc[0, 0] == 3


@pytest.mark.parametrize("horizon", ["30m", "90m"])
def test_no_metric_replaces_one_without_a_value(horizon, tmp_path):
    keys = {"primary": ["makespan", "job_wait_mean", "cost"], "replay": {"horizon": horizon}}
    result = evaluate(jobs_of([0, 1], 3600), cloud(2), {"default": {}, "slow": OneNode}, **keys)
    assert (result.answer.column.metric, result.answer.obstacle) == ("makespan", Obstacle.UNDEFINED)
    assert "makespan" in repr(result)
    page = result.report(tmp_path, figures=False).read_text("utf-8")
    assert all(sentence in page for sentence in str(result.answer).splitlines()[0].split(". "))


def test_the_summary_keeps_a_replay_apart_from_its_periods():
    comparison = ksched.compare(ksched.open_results(unpacked("0.8.0") / "placement/results"))
    row = comparison.summary().query("metric == 'submitted_jobs'").iloc[0]
    assert row[["n", "min", "mean", "max"]].tolist() == [2, 120, 120, 120]
    assert row["sd"] == row["replicate_sd"] >= 0
    assert row[["replicate_n", "replicate_mean"]].tolist() == [2, 60]


@pytest.mark.parametrize("replicates", [{"separate_periods": 2}, {"periods": 2}, {"draws": 2}])
def test_replicates_keep_the_bill_of_a_batch(replicates):
    result = evaluate(jobs_of(range(40), 3600, cpu=0.1), cloud(3), {"packed": "MostAllocated"}, replicates=replicates)
    hourly, bill = result.summary(["cost_provisioned", "cost"]).iloc[0]
    assert hourly == pytest.approx(bill * 3600 / 3639)
