"""Which pods each strategy of the descheduler evicts."""

from __future__ import annotations

import pytest

import ksched
from ksched.errors import InputError
from ksched.objects import Node, Taint
from ksched.testing import make_node, make_pod, node_affinity, term
from ksched_plugins.descheduler.topology_spread import _surplus
from tests.unit.features.autoscaling.scaled import Scaled

MODULES = {
    "HighNodeUtilization": "high_node_utilization",
    "LowNodeUtilization": "low_node_utilization",
    "PodLifeTime": "pod_life_time",
    "RemoveDuplicates": "remove_duplicates",
    "RemoveFailedPods": "remove_failed_pods",
    "RemovePodsHavingTooManyRestarts": "too_many_restarts",
    "RemovePodsViolatingInterPodAntiAffinity": "inter_pod_anti_affinity",
    "RemovePodsViolatingNodeAffinity": "node_affinity",
    "RemovePodsViolatingNodeTaints": "node_taints",
    "RemovePodsViolatingTopologySpreadConstraint": "topology_spread",
}


def cluster(strategy, args=None, *, nodes=3, **options):
    """Nodes n0, n1 ... of 10 cores, and the strategy every five minutes."""
    name = f"ksched_plugins.descheduler.{MODULES[strategy]}:{strategy}"
    made = [make_node(f"n{i}", cpu=10, labels={"disk": "ssd", "zone": "ab"[i % 2]}) for i in range(nodes)]
    return Scaled({}, nodes=made, descheduler={"strategies": {name: args}, **options})


def change(scaled, name, change):
    scaled.cluster.client.patch(Node, None, name, change)


def evicted(scaled, seconds=301):
    scaled.run(seconds)
    return sorted(scaled.evicted)


def test_full_nodes_give_to_hardly_used_ones_until_they_are_below_the_target():
    scaled = cluster("LowNodeUtilization", {"thresholds": {"cpu": 20}, "targetThresholds": {"cpu": 50}})
    scaled.add(*(f"p{i}" for i in range(8)), cpu=1, node_name="n0")
    scaled.add("q", cpu=3, node_name="n1")
    assert evicted(scaled) == ["p0", "p1", "p2"], "n0 goes from 80 to 50 percent, n2 has room up to there"


def test_nothing_moves_while_no_node_is_underutilized():
    scaled = cluster("LowNodeUtilization", {"thresholds": {"cpu": 20}, "targetThresholds": {"cpu": 50}}, nodes=2)
    scaled.add("a", "b", "c", cpu=3, node_name="n0")
    scaled.add("d", cpu=3, node_name="n1")
    assert evicted(scaled) == []


def test_nearly_empty_nodes_give_all_they_have_to_the_others():
    scaled = cluster("HighNodeUtilization", {"thresholds": {"cpu": 20}})
    scaled.add("a", cpu=5, node_name="n0")
    scaled.add("b", "c", cpu=1, node_name="n1")
    scaled.add("d", cpu=1, node_name="n2")
    assert evicted(scaled) == ["b", "c", "d"]


def test_pods_of_one_owner_are_spread_evenly():
    scaled = cluster("RemoveDuplicates")
    scaled.add("a", "b", "c", "d", node_name="n0")
    assert evicted(scaled) == ["c", "d"], "four pods over three nodes: two may stay together"


def test_pods_leave_a_node_that_was_tainted_or_relabelled():
    taint = Taint(key="new", effect="NoSchedule")
    scaled = cluster("RemovePodsViolatingNodeTaints")
    scaled.add("a", node_name="n0")
    scaled.add("b", node_name="n0", tolerations=["new"])
    change(scaled, "n0", lambda node: node.replaced(spec=node.spec.replaced(taints=(taint,))))
    assert evicted(scaled) == ["a"]
    scaled = cluster("RemovePodsViolatingNodeAffinity")
    scaled.add("a", node_name="n0", affinity=node_affinity(term("disk In ssd")))
    scaled.add("b", node_name="n0")
    change(scaled, "n0", lambda node: node.replaced(metadata=node.metadata.replaced(labels={})))
    assert evicted(scaled) == ["a"]


def test_one_of_two_pods_goes_that_want_to_be_apart():
    away = {"labelSelector": {"matchLabels": {"app": "x"}}, "topologyKey": "zone"}
    apart = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [away]}}
    scaled = cluster("RemovePodsViolatingInterPodAntiAffinity")
    scaled.add("a", node_name="n0", labels={"app": "x"}, affinity=apart)
    scaled.add("b", node_name="n2", labels={"app": "x"}, affinity=apart)
    assert evicted(scaled) == ["a"]


def test_old_pods_and_failed_ones_go():
    scaled = cluster("PodLifeTime", {"maxPodLifeTimeSeconds": 400})
    scaled.add("a", node_name="n0")
    scaled.run(300)
    scaled.add("b", node_name="n0")
    assert (evicted(scaled, 590), evicted(scaled, 601)) == ([], ["a"])


def test_domains_are_evened_out_as_upstream_does_it():
    class Pod:
        priority = 0
        spec = make_pod().spec

    domains = [[Pod() for _ in range(size)] for size in (2, 5, 3, 8, 5, 7)]
    assert len(list(_surplus(domains, 1, lambda pod: True))) == 5, "all have five afterwards"


@pytest.mark.parametrize(("taken", "moved"), [(0, 2), (10, 0)])
def test_pods_go_to_domains_with_few_of_them_if_there_is_room(taken, moved):
    scaled = cluster("RemovePodsViolatingTopologySpreadConstraint", {"constraints": ["ScheduleAnyway"]})
    spread = {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "ScheduleAnyway"}
    spread["labelSelector"] = {"matchLabels": {"app": "web"}}
    if taken:
        scaled.add("other", cpu=taken, node_name="n1")
    for name in "abcd":
        scaled.add(name, cpu=1, labels={"app": "web"}, topologySpreadConstraints=[spread], node_name="n0")
    assert len(evicted(scaled)) == moved, "n1 is the only node of zone b"


@pytest.mark.parametrize(
    ("options", "pod", "goes"),
    [
        pytest.param({}, {}, True, id="a Job's pod"),
        pytest.param({}, {"owned": False}, False, id="a bare pod"),
        pytest.param({}, {"priority": 2_000_000_000}, False, id="critical"),
        pytest.param({}, {"volumes": [{"name": "v", "emptyDir": {}}]}, False, id="local storage"),
        pytest.param(
            {"evictor": {"protect": []}}, {"volumes": [{"name": "v", "emptyDir": {}}]}, True, id="unprotected"
        ),
        pytest.param({"evictor": {"priority_threshold": 5}}, {"priority": 5}, False, id="priority"),
        pytest.param({"evictor": {"node_fit": True}}, {"cpu": 8}, True, id="fits"),
        pytest.param({"nodes": 1, "evictor": {"node_fit": True}}, {}, False, id="fits nowhere else"),
        pytest.param({"max_evictions_per_node": 1}, {}, True, id="one a node"),
    ],
)
def test_which_pods_the_descheduler_spares(options, pod, goes):
    scaled = cluster("PodLifeTime", {"maxPodLifeTimeSeconds": 10}, **options)
    scaled.add("p", node_name="n0", **pod)
    scaled.run(299)
    assert scaled.evicted == []
    scaled.run(340)
    assert (scaled.places["p"] is None or bool(scaled.evicted)) is goes


class Relieve:
    name = "Relieve"

    def balance(self, nodes, cycle):
        return [pod for pod in nodes.pods(nodes.free("cpu") < 1000) if cycle.fits(pod).any()]


def test_a_strategy_may_query_the_filters_while_it_iterates_over_pods():
    nodes = [make_node("n0", cpu=10), make_node("n1", cpu=3)]
    scaled = Scaled({}, nodes=nodes, descheduler={"strategies": {f"{__file__}:Relieve": None}})
    scaled.add("a", "b", cpu=4, node_name="n0")
    scaled.add("c", cpu=2, node_name="n0")
    assert evicted(scaled) == ["c"]


def test_a_strategy_is_not_taken_for_a_misspelt_scheduler_plugin():
    with pytest.raises(InputError) as error:
        ksched.check_plugin(f"{__file__}:Relieve")
    assert "autoscaling.descheduler.strategies" in error.value.hint
