"""What Karpenter buys, replaces and gives back."""

from __future__ import annotations

import pytest
from pydantic import ValidationError

from ksched.features.autoscaling.karpenter.consolidation import DO_NOT_DISRUPT
from ksched.features.autoscaling.options import AutoscalingOptions
from ksched.features.autoscaling.snapshot import Trials
from ksched.objects import Pod
from ksched.objects.wellknown import DELETION_COST, DISRUPTION_COST
from ksched.sim.kernel import HOUR
from ksched.testing import make_pod
from tests.unit.features.autoscaling.scaled import JOB, Scaled

GROUPS = {
    "small": {"resources": {"cpu": 2, "memory": "8Gi"}, "max": 9, "price": 1, "start_up": "30s"},
    "medium": {"resources": {"cpu": 4, "memory": "16Gi"}, "max": 9, "price": 1.9, "start_up": "30s"},
    "large": {"resources": {"cpu": 8, "memory": "32Gi"}, "max": 9, "price": 3.6, "start_up": "30s"},
}


def pool(**options):
    return {"kind": "karpenter", "pools": {"default": {"budgets": ["100%"], **options}}}


def with_sizes(**sizes):
    return {name: group | {"start": sizes.get(name, 0)} for name, group in GROUPS.items()}


def groups_of(scaled):
    return sorted(scaled.cloud.group_of(name) for name in scaled.nodes)


def test_pods_that_wait_are_put_together_on_the_cheapest_machine_for_all_of_them():
    scaled = Scaled(GROUPS, scaler=pool(consolidate_after="Never"))
    for second in range(3):
        scaled.run(second * 0.8)
        scaled.add(f"p{second}", cpu=1)
    scaled.run(2.5)
    assert not scaled.cloud.machines, "a batch ends a second after its last pod"
    scaled.run(2.7)
    assert [machine.group for machine in scaled.cloud.machines] == ["medium"]
    scaled.run(60)
    assert set(scaled.places.values()) == {"medium-0"}


def test_a_batch_lasts_ten_seconds_at_most():
    scaled = Scaled(GROUPS, scaler="karpenter")
    for number in range(16):
        scaled.run(number * 0.75)
        scaled.add(f"p{number}", cpu="100m")
    assert [machine.ordered / 1e9 for machine in scaled.cloud.machines] == [10]


def test_pools_are_tried_by_weight_and_within_their_limits():
    pools = {"spot": {"groups": ["large"], "weight": 10, "limits": {"nodes": 1}}, "rest": {"limits": {"cpu": 4}}}
    scaled = Scaled(GROUPS, scaler={"kind": "karpenter", "pools": pools})
    scaled.add(*(f"p{i}" for i in range(5)), cpu=4)
    scaled.run(5)
    assert sorted(machine.group for machine in scaled.cloud.machines) == ["large", "medium"]


def test_full_machines_do_not_make_the_next_pod_dearer_to_place(monkeypatch):
    asked, fitting = [], Trials.fitting
    monkeypatch.setattr(Trials, "fitting", lambda self, pod: asked.append(pod.name) or fitting(self, pod))
    scaled = Scaled({"small": GROUPS["small"] | {"max": 50}}, scaler="karpenter")
    scaled.add(*(f"p{i}" for i in range(40)), cpu=2)
    scaled.run(5)
    assert len(scaled.cloud.machines) == 40
    assert len(asked) <= 3 * 40, "each pod on empty machines, on those there are, and on the one bought for it"


def test_an_empty_node_goes_at_once():
    scaled = Scaled(with_sizes(small=2), scaler=pool())
    scaled.run(40)
    assert scaled.nodes == []


def test_budgets_let_only_some_nodes_go_at_a_time():
    scaled = Scaled(with_sizes(small=4), scaler={"kind": "karpenter"})
    scaled.run(31)
    assert len(scaled.nodes) == 3, "a tenth of four, rounded up"


def test_a_node_whose_pods_fit_on_a_cheaper_one_is_replaced_once_that_is_there():
    scaled = Scaled(with_sizes(large=1), scaler=pool())
    scaled.add("p", cpu=1)
    scaled.run(50)
    assert groups_of(scaled) == ["large"] and scaled.cloud.size("small") == 1
    scaled.run(120)
    assert groups_of(scaled) == ["small"]


def oversized(budget="100%", least=0, cores=(2, 1.9, 1.8)):
    """Three large nodes each have a pod that fills a small one, and cannot join the others. They are tried in order."""
    large = {"resources": {"cpu": 8, "memory": "8Gi"}, "start": 3, "min": least}
    groups = {"small": GROUPS["small"] | {"start_up": "90s"}, "large": GROUPS["large"] | large}
    scaled = Scaled(groups, scaler=pool(budgets=[budget]))
    for number, cpu in enumerate(cores):
        cost = {DELETION_COST: str(number)}
        scaled.add(f"p{number}", cpu=cpu, memory="8Gi", node_name=f"large-{number}", annotations=cost)
    return scaled


def orders(scaled):
    return [(machine.group, machine.ordered / 1e9) for machine in scaled.cloud.machines if machine.ordered]


@pytest.mark.parametrize(("budget", "least", "count"), [("100%", 0, 3), ("2", 0, 2), ("1", 0, 1), ("100%", 1, 2)])
def test_replacements_follow_each_validation_within_the_budget_and_the_least_size(budget, least, count):
    scaled = oversized(budget, least)
    scaled.run(100)
    assert orders(scaled) == [("small", 25), ("small", 40), ("small", 55)][:count]


def test_a_node_waits_if_its_pod_would_take_the_machine_that_starts_for_another():
    scaled = oversized(cores=(1.8, 1.9, 2))
    scaled.run(100)
    assert orders(scaled) == [("small", 25)], "larger pods are packed first"


def first_to_go(scaled):
    """Return the first node that Karpenter disrupts."""
    scaled.run(30)
    (node,) = scaled.scaling.scaler._going
    return node


def two_full_nodes(first=None, second=None):
    """Each of two large nodes could be replaced by a small one, but only one at a time."""
    large = GROUPS["large"] | {"resources": {"cpu": 8, "memory": "8Gi"}, "start": 2}
    scaled = Scaled({"small": GROUPS["small"], "large": large}, scaler=pool(budgets=["1"]))
    for number, costs in enumerate((first, second)):
        scaled.add(f"p{number}", cpu=1, memory="8Gi", node_name=f"large-{number}", annotations=costs or {})
    return scaled


def test_the_node_with_fewer_pods_is_tried_first_whatever_it_costs():
    scaled = Scaled(with_sizes(small=1, large=1), scaler=pool(budgets=["1"]))
    scaled.add("a", "b", cpu=1.9, node_name="large-0")
    scaled.add("c", cpu=1.9, node_name="small-0")
    scaled.run(30)
    assert scaled.evicted == ["c"]
    assert orders(scaled) == []


@pytest.mark.parametrize(
    ("dearer", "cheaper"),
    [
        ({DELETION_COST: "1"}, {}),
        ({}, {DELETION_COST: "-1"}),
        ({DISRUPTION_COST: "-200000000"}, {DISRUPTION_COST: "-300000000"}),
        ({DISRUPTION_COST: "1", DELETION_COST: "-5"}, {}),
        ({DISRUPTION_COST: "1"}, {DISRUPTION_COST: "2147483648", DELETION_COST: "5"}),
    ],
)
def test_annotations_decide_which_node_is_tried_first(dearer, cheaper):
    assert first_to_go(two_full_nodes(dearer, cheaper)) == "large-1"
    assert first_to_go(two_full_nodes(cheaper, dearer)) == "large-0"


@pytest.mark.parametrize(("days", "expected"), [(14, "large-1"), (16, "large-0")])
def test_two_pods_count_as_one_after_half_of_their_nodes_life(days, expected):
    scaled = two_full_nodes()
    scaled.add("second", cpu=1, memory=0, node_name="large-0")
    scaled.scaling.scaler._ages["large-0"] = days * 24 * HOUR
    assert first_to_go(scaled) == expected


def test_the_pods_of_daemon_sets_count_towards_the_order():
    scaled = two_full_nodes(second={DELETION_COST: "1"})
    daemon = make_pod("agent", cpu=0, memory=0, node_name="large-0").to_dict()
    daemon["metadata"]["ownerReferences"] = [JOB | {"apiVersion": "apps/v1", "kind": "DaemonSet"}]
    scaled.cluster.client.create(Pod.model_validate(daemon))
    assert first_to_go(scaled) == "large-1"


def test_a_node_whose_pods_cost_nothing_to_evict_is_not_empty():
    scaled = Scaled(with_sizes(small=1), scaler=pool(consolidation_policy="WhenEmpty"))
    scaled.add("a", "b", cpu=0.5, annotations={DELETION_COST: "-2147483647"})
    scaled.run(120)
    assert scaled.nodes == ["small-0"]
    assert not scaled.evicted


@pytest.mark.parametrize(("reasons", "left"), [(["Unhealthy"], []), (["Unhealthy", "Empty"], ["small-0"])])
def test_a_budget_for_node_repair_limits_nothing_else(reasons, left):
    scaled = Scaled(with_sizes(small=1), scaler=pool(budgets=[{"nodes": "0", "reasons": reasons}]))
    scaled.run(120)
    assert scaled.nodes == left


def test_the_next_method_follows_a_failed_validation_at_once():
    scaled = Scaled(with_sizes(large=1), scaler=pool())
    scaled.run(12)
    scaled.add("p", cpu=1)
    scaled.run(60)
    assert orders(scaled) == [("small", 40)], "the node is no longer empty at 25 s"


def test_a_replacement_stays_valid_if_a_cheaper_one_would_do_by_now():
    scaled = Scaled(with_sizes(large=1), scaler=pool())
    scaled.add("a", "b", cpu=2)
    scaled.run(12)
    scaled.delete("b")
    scaled.run(26)
    assert orders(scaled) == [("medium", 25)]


def test_a_machine_is_bought_for_a_pod_of_a_leaving_node_that_has_lost_its_place():
    scaled = Scaled(with_sizes(small=1, large=1), scaler=pool())
    scaled.add("held", cpu=1, node_name="small-0", annotations={DO_NOT_DISRUPT: "true"})
    scaled.add("a", "b", "c", cpu=1, node_name="large-0")
    scaled.run(26)
    scaled.add("new", cpu=1, node_name="small-0")
    scaled.run(50)
    assert orders(scaled) == [("small", 25), ("small", 25 + 10)]
    assert not scaled.evicted


def test_several_nodes_are_replaced_by_one_cheaper_one():
    scaled = Scaled(with_sizes(medium=3), scaler=pool())
    for number in range(3):
        scaled.add(f"p{number}", cpu=2.5, node_name=f"medium-{number}")
    scaled.run(200)
    assert groups_of(scaled) == ["large"]


def test_a_node_is_not_replaced_by_another_of_the_kind_it_could_keep():
    scaled = Scaled(with_sizes(medium=2, small=1), scaler=pool())
    scaled.add("a", cpu=2, node_name="medium-0")
    scaled.add("b", cpu=2, node_name="medium-1")
    scaled.run(200)
    assert [machine.name for machine in scaled.cloud.machines] == ["small-0", "medium-0", "medium-1"]
    assert groups_of(scaled) == ["medium"]


@pytest.mark.parametrize(
    ("options", "pod"),
    [
        pytest.param({"consolidation_policy": "WhenEmpty"}, {}, id="only empty nodes"),
        pytest.param({"consolidate_after": "1h"}, {}, id="not yet"),
        pytest.param({}, {"annotations": {DO_NOT_DISRUPT: "true"}}, id="the pod says so"),
    ],
)
def test_what_keeps_a_node(options, pod):
    scaled = Scaled(with_sizes(large=1), scaler=pool(**options))
    scaled.add("p", cpu=1, **pod)
    scaled.run(600)
    assert groups_of(scaled) == ["large"]


def test_a_node_of_a_certain_age_is_replaced_whatever_runs_there():
    scaled = Scaled(with_sizes(small=1), scaler=pool(expire_after="1h"))
    scaled.add("p", cpu=1)
    scaled.run(3590)
    assert scaled.nodes == ["small-0"]
    scaled.run(3700)
    assert scaled.nodes == ["small-1"]


@pytest.mark.parametrize(
    ("pools", "message"),
    [
        ({"a": {"groups": ["tiny"]}}, "there is no node group 'tiny'"),
        ({"a": {"groups": ["small"]}, "b": {"groups": ["small"]}}, "is in two pools"),
        ({"a": {"budgets": ["half"]}}, "'half'.*budget"),
    ],
)
def test_pools_that_make_no_sense_are_refused(pools, message):
    with pytest.raises(ValidationError, match=message):
        AutoscalingOptions.model_validate({"groups": GROUPS, "scaler": {"kind": "karpenter", "pools": pools}})
