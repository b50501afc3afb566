"""What features add to the question of a study, and to the costs in its answer."""

from dataclasses import replace

import pytest

import ksched
from ksched.common import features
from ksched.report import all_metrics
from tests.unit.features.usage.traces import Replica, trace_of

pytestmark = pytest.mark.slow
QUIET = {"jobs": 1, "progress": False, "seed": 1}
MAIN_METRICS = {
    "faults": "lost_pods",
    "outages": "service_outage",
    "traffic": "lost_requests",
    "autoscaling": "total_cost_provisioned",
    "run_time": "interference_mean",
    "usage": "unserved_cpu",
    "right_sizing": "evicted_pods",
    "gangs": "group_wait_mean",
    "topology": "domains_spanned",
    "job_policy": "lost_pods",
    "preemption": "lost_pods",
    "control_plane": "rejected_pods",
    "freed_nodes": "cost_kept",
    "energy": "job_carbon",
    "workflows": "workflow_completion_mean",
}


def jobs():
    return trace_of(*(Replica(f"j{number}", submit=100 * number, run=350) for number in range(8)), nodes=4)


@pytest.fixture(scope="module")
def packed():
    return ksched.evaluate({"default": {}, "packed": "FirstFit"}, jobs(), defaults="fixed", **QUIET).results


# A broken rule bars a policy instead. Columns, forecasts and round trips are inputs, and have no metric.
@pytest.mark.parametrize("feature", sorted(set(features.NAMES) - {"rules", "columns", "forecast", "round_trips"}))
def test_a_saving_is_stated_with_a_loss_in_a_features_main_metric(packed, feature):
    metric = all_metrics()[MAIN_METRICS[feature]]
    part = "rack" if feature == "topology" else ""
    planted = replace(metric, function=lambda run: {part: 9 if run.run.axes["policy"] == "packed" else 1})
    (matchup,) = ksched.compare(packed, metrics=[planted]).answer.matchups
    assert matchup.result.value < matchup.result.other_value
    named = [regression.metric.name for regression in matchup.regressions]
    assert metric.name in named or metric.name == matchup.result.breach.metric


@pytest.mark.parametrize(
    ("cluster", "metric"), [({"preset": "realistic"}, "node_hours_in_use"), ({"images": {}}, "startup_mean")]
)
def test_latency_is_no_queueing_but_images_ask_about_start_up(cluster, metric):
    results = ksched.evaluate("FirstFit", jobs(), cluster=cluster, defaults="auto", rivals=[], **QUIET).results
    assert ksched.compare(results).answer.column.metric == metric


@pytest.mark.parametrize("defaults", ["fixed", "auto"])
def test_a_policy_has_its_own_decision_time(defaults):
    policies = {"default": {}, "slow": {"profile": "FirstFit", "decision_time": "20ms"}}
    cluster = {"scheduler": {"decision": "500us"}}
    result = ksched.evaluate(policies, jobs(), cluster=cluster, defaults=defaults, **QUIET)
    waits = result.summary(["job_wait_mean"])["job_wait_mean"]
    assert waits[["default", "slow"]].tolist() == pytest.approx([0.0005, 0.02])


@pytest.mark.parametrize(
    ("used", "metric"), [((1, 1), "node_hours_in_use"), ((3, 1), "unserved_cpu"), ((1, 5), "memory_evictions")]
)
def test_an_overloaded_baseline_asks_about_its_overload(used, metric):
    replicas = [Replica(f"s{number}", {number: (1, 1), 100: used}, submit=number) for number in range(4)]
    results = ksched.evaluate("FirstFit", trace_of(*replicas, nodes=2), defaults="auto", rivals=[], **QUIET).results
    assert ksched.compare(results).answer.column.metric == metric


class Calm:
    name = "Calm"

    def accept_consolidation(self, proposal, nodes):
        return not len(proposal.pods)


def test_the_whole_bill_decides_about_the_cost():
    hour = 3600
    ticks = [Replica(f"t{number}", cpu=0.1, submit=number * hour, run=60) for number in range(1, 11)]
    trace = trace_of(Replica("long", cpu=3, run=10 * hour), Replica("short", cpu=3, run=8 * hour), *ticks)
    groups = {f"m{cpu}": {"resources": {"cpu": cpu, "memory": "8Gi"}, "price": cpu, "max": 2} for cpu in (4, 8)}
    keys = {"autoscaling": {"groups": groups, "scaler": "karpenter"}, "defaults": "fixed"}
    answer = ksched.compare(ksched.evaluate({"default": {}, "calm": Calm()}, trace, **keys, **QUIET).results).answer
    bill = answer.findings[0].result
    assert not bill.is_worse
    assert (bill.value, bill.other_value) == pytest.approx((10 * 8, 8 * 8 + 10 * 4), rel=0.02)


def test_fixed_defaults_ask_the_question_of_a_feature_too():
    result = ksched.evaluate("FirstFit", jobs(), cluster={"images": {}}, defaults="fixed", **QUIET)
    assert ksched.compare(result.results).question.metric == "startup_mean"
