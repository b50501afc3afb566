"""An autoscaler's plugins and settings as the policy under study."""

from pathlib import Path

import pandas as pd
import pytest
import yaml

import ksched
from ksched.traces import from_jobs, write_trace
from tests.e2e.recordings import with_node_pool

pytestmark = pytest.mark.slow

KEYS = {"prices": "prices.csv", "defaults": "auto", "jobs": 1, "replicates": {"draws": 0}}
OUTPUT = ("-o", "out", "-j", "1", "--no-figures")
COMPARE = ("compare", "jobs", "--autoscale", "--price", "prices.csv", "--draws", "0", *OUTPUT)
POOL = """
apiVersion: karpenter.sh/v1
kind: NodePool
metadata: {name: general}
spec: {disruption: {consolidateAfter: 20m}}
"""


class Indifferent:
    name = "Indifferent"

    def score_offerings(self, pods, offerings, nodes):
        return 0 * offerings.price

    def accept_consolidation(self, proposal, nodes):
        return True


class Late:
    """Buys the machine that is cheaper because it takes ten minutes to start."""

    name = "Late"

    def score_offerings(self, pods, offerings, nodes):
        return -offerings.price


@pytest.fixture(autouse=True)
def files(cli):
    jobs = [{"submit": 300 * i, "run": 600 + 1700 * i % 3000, "cpu": 1 + i % 3, "mem_gb": 4} for i in range(24)]
    nodes = [{"name": f"n{cpu}", "instance_type": f"c{cpu}", "cpu": cpu, "mem_gb": 32, "count": 3} for cpu in (4, 8)]
    write_trace(from_jobs(jobs, nodes), "jobs")
    Path("prices.csv").write_text("instance_type,cpu,mem_gb,price\nc2,2,8,0.1\nc4,4,32,0.2\nc8,8,32,0.4\n")
    Path("patient.yaml").write_text(POOL)


def evaluate(policy, **autoscaling):
    return ksched.evaluate(policy, "jobs", autoscaling=autoscaling or {"recorded": True}, progress=False, **KEYS)


@pytest.mark.parametrize("plain", ["", "direct-path"])
@pytest.mark.parametrize(("scaler", "rival"), [("karpenter", "LeastWaste"), ("cluster-autoscaler", "Price")])
def test_a_plugin_that_accepts_everything_gives_the_baselines_tables(monkeypatch, scaler, rival, plain):
    monkeypatch.setenv("KSCHED_PLAIN", plain)
    result = evaluate(Indifferent, recorded=True, scaler=scaler)
    runs = {run.axes["policy"]: run for run in result.results.finished}
    assert runs.keys() == {"default", "Indifferent", "BalancedConsolidation", f"{rival}Expander"}
    for table in runs["default"].counts.keys() - {"plugin_effects"}:
        pd.testing.assert_frame_equal(runs["Indifferent"].table(table), runs["default"].table(table))
    score, rule = result.plugin_effects().query("plugin == 'Indifferent'").itertuples()
    assert (score.tied, rule.refused) == (1, 0)


def test_machines_from_the_price_table_are_not_described_as_input():
    result = evaluate("patient.yaml")
    assert 0.1 in set(result.table("node_costs")["price_per_hour"])
    ((profile, *_),) = result.comparison.profiles.values()
    assert (profile.nodes, len(profile.sizes)) == (6, 2)


def test_buying_too_little_cannot_win():
    stingy = {"autoscaler": {"pools": {"default": {"limits": {"cpu": 4}}}}}
    answer = evaluate({"stingy": stingy}).answer
    result = answer.findings[0].result
    assert result.value < 0.8 * result.other_value
    assert not result.is_comparable
    assert [(bar.policy, bar.gap.metric) for bar in answer.bars] == [("stingy", "slowdown_mean")]
    assert "but it breaks the limit on mean slowdown" in str(answer).splitlines()[0]


def test_buying_too_late_is_exposed():
    groups = {
        "quick": {"resources": {"cpu": 3, "memory": "8Gi"}, "price": 1, "max": 30, "start_up": "10s"},
        "slow": {"resources": {"cpu": 3, "memory": "9Gi"}, "price": 0.7, "max": 30, "start_up": "10m"},
    }
    answer = evaluate(Late, groups=groups, scaler="cluster-autoscaler").answer
    (finding,) = answer.findings
    assert finding.result.value < finding.result.other_value
    assert any(loss.metric.name.startswith("job_wait_") for loss in answer.matchups[0].regressions)
    assert "wait" in str(answer)


def test_a_node_pool_means_the_same_on_the_command_line_in_python_and_in_a_search(cli):
    result = evaluate("patient.yaml").answer.findings[0].result
    assert result.value > 1.05 * result.other_value

    done = cli(*COMPARE, "--policy", "patient.yaml", "--arg", "consolidateAfter=0s,20m")
    assert done.code == 0, done.err
    assert "Evicted pods" in done.out and "wait" in done.out
    values = pd.read_parquet("out/report/tables/comparison.parquet").query("metric == @result.metric.name")["value"]
    assert sorted(values) == [result.other_value, result.value]

    policy = {"profile": "patient.yaml", "autoscaler": {"pools": {"general": {"consolidate_after": "${after}"}}}}
    tune = {"arguments": {"after": ["0s", "20m"]}, "goal": "evicted_pods", "train": {"seed": [1]}, "trials": 2}
    keys = {"name": "search", "defaults": "auto", "trace": "jobs", "prices": "prices.csv", "tune": tune}
    keys |= {"axes": {"policy": {"default": {}, "tuned": policy}, "seed": [0]}, "autoscaling": {"recorded": True}}
    Path("search.yaml").write_text(yaml.safe_dump(keys))
    done = cli("tune", "search.yaml", "-o", "search", "-j", "1")
    assert done.code == 0, done.err
    assert "20m" in cli("profile", "show", "search", "--policy", "tuned").out


def test_a_history_is_replayed_under_its_recorded_node_pool():
    history = with_node_pool().trace(Path(), 2)
    Path("prices.csv").write_text("instance_type,capacity_type,price\nm5.2xlarge,,0.4\nm5.2xlarge,spot,0.1\n")
    eager = {"autoscaler": {"pools": {"general": {"consolidation_policy": "WhenEmptyOrUnderutilized"}}}}
    policies = {"today": {}, "eager": eager, "patient": "patient.yaml"}
    result = ksched.evaluate(policies, history, autoscaling={"recorded": True}, placed_again=False, **KEYS)
    costs = result.summary(["cost_provisioned"])["cost_provisioned"]
    assert costs[["today", "eager"]].tolist() == pytest.approx([0.8, 0.4], abs=0.01)
    # A manifest replaces the whole pool, so its requirement of on-demand is gone.
    assert set(result.table("node_costs").query("price_per_hour == 0.1")["policy"]) == {"patient"}
    assert "guessed" not in str(result.answer)


def test_the_answer_names_what_a_node_pool_leaves_open():
    requirements = [
        {"key": "team", "operator": "In", "values": ["a"], "minValues": 1},
        {"key": "node.kubernetes.io/instance-type", "operator": "NotIn", "values": ["c8"]},
    ]
    answer = str(evaluate({"mine": {"autoscaler": {"pools": {"new": {"requirements": requirements}}}}}).answer)
    for words in (
        "requires team",
        "3 drifted nodes",
        "NodePools: minValues",
        "For 1 instance type that the trace lacks",
    ):
        assert words in answer


def test_a_node_expires_by_its_recorded_age_and_drifts_if_the_limit_changes():
    history = with_node_pool(expireAfter="101h").trace(Path(), 2)
    policies = {"today": {}, "longer": {"autoscaler": {"pools": {"general": {"expire_after": "200h"}}}}}
    result = ksched.evaluate(policies, history, autoscaling={"recorded": True}, replay={"start": "recorded"}, jobs=1)
    first_nodes = result.table("node_costs").query("t_from_us == 0")
    left_min = first_nodes.groupby("policy", observed=True)["t_to_us"].max() / 60e6
    assert 60 < left_min["today"] < 62
    assert left_min["longer"] < 10


def test_the_candidates_of_an_objective_get_the_autoscaler_of_a_comparison():
    expected = evaluate(Late).summary("cost_provisioned")["cost_provisioned"]["Late"]
    keys = {key: value for key, value in KEYS.items() if key != "jobs"}
    with ksched.Objective("jobs", autoscaling={"recorded": True}, **keys) as objective:
        assert objective(Late).value == pytest.approx(expected)


def test_other_policies_get_the_settings_of_the_baseline(cli):
    done = cli(*COMPARE, "--policy", "BalancedConsolidation", "--arg", "k=1000", "--baseline", "patient.yaml")
    assert "has the same cost of nodes provisioned" in done.out
    assert cli("diff", "out", "--a", "policy=patient", "--b", "policy=BalancedConsolidation").code == 0


@pytest.mark.parametrize("policy", ["patient.yaml", "BalancedConsolidation"])
def test_a_runner_without_an_autoscaler_refuses_the_policy(cli, policy):
    assert cli("compare", "jobs", "--policy", policy, "-o", "out").complains("add --autoscale")
    assert not Path("out").exists()
    assert cli("profile", "export", policy).complains("but none runs")
