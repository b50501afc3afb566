"""`ksched capacity` and `ksched compare` on dumps whose answers are known."""

from __future__ import annotations

from collections import Counter

import pandas as pd
import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.report.analysis.difference import MetricColumn
from ksched.report.answer.differences import recorded_value
from tests.clusters.dumps import HOST, ZONE, Dump, apart, container, cordon, spread
from tests.unit.messages import Mentions
from tests.unit.report.answers import finding

pytestmark = pytest.mark.slow


def answer_of(dump, folder, policy="default", **options):
    return ksched.capacity([policy], dump.write(folder), progress=False, **options).answers[policy]


def rows_of(answer):
    return {name: (pool.now, pool.needed, pool.lower_bound) for name, pool in answer.pools.items()}


def two_pools():
    dump = Dump()
    apps, cache = dump.pool("apps", 9, zones="abc"), dump.pool("cache", 6, gib=64, zones="abc", taint="cache")
    dump.daemon_set("logs", apps + cache, cpu=1000)
    dump.deployment("web", apps + apps[:3], cpu=1000)
    own = {"nodeSelector": {"pool": "cache"}, "tolerations": [{"key": "cache", "operator": "Exists"}]}
    dump.deployment("redis", cache[:5], **apart("redis"), **own)
    return dump


def test_each_pool_gets_its_size_and_its_limit(tmp_path):
    answer = answer_of(two_pools(), tmp_path)
    assert (answer.value, rows_of(answer)) == (9, {"apps": (9, 4, 4), "cache": (6, 5, 5)})
    assert [pool.limit for pool in answer.pools.values()] == ["CPU", Mentions("anti-affinity", "Deployment shop/redis")]
    zones = Counter((node.metadata.labels["pool"], node.metadata.labels[ZONE]) for node in answer.nodes)
    assert sorted(zones.values()) == [1, 1, 1, 2, 2, 2]


@pytest.mark.parametrize(("survive", "apps", "cache"), [("node", 5, 6), ("zone", 6, 8)])
def test_surviving_a_loss_needs_room_for_the_worst_one(tmp_path, survive, apps, cache):
    answer = answer_of(two_pools(), tmp_path, survive=survive)
    assert rows_of(answer) == {"apps": (9, apps, apps), "cache": (6, cache, cache)}
    assert answer.unsaved == {}


def test_pods_that_no_size_can_save_are_named_and_the_others_are_sized(tmp_path):
    dump = Dump()
    nodes = dump.pool("apps", 6, zones="ab")
    dump.stateful_set("db", nodes[:1])
    dump.deployment("web", nodes[:4], cpu=1900, **spread("web"))
    found = ksched.capacity(["default"], dump.write(tmp_path), survive="zone", progress=False)
    assert found.answers["default"].unsaved == {"shop/db-0": Mentions("volume", "StatefulSet shop/db")}
    assert found.answers["default"].value == 4
    assert found.warnings[-1] == Mentions("hard spread", "Deployment shop/web")


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"cpu": 5000}, "CPU"),
        ({"nodeSelector": {"disk": "ssd"}}, "selector"),
        (apart("odd", ZONE), "anti-affinity"),
    ],
)
def test_a_pod_that_fits_at_no_size_leaves_no_answer(tmp_path, fields, reason):
    dump = Dump()
    dump.deployment("web", dump.pool("apps", 4), cpu=1900)
    dump.deployment("odd", [None, None], **fields)
    answer = answer_of(dump, tmp_path)
    assert (answer.value, rows_of(answer)["apps"][1]) == (None, 2)
    assert answer.unplaceable["shop/odd-7c9-1"] == Mentions(reason, "Deployment shop/odd")


def test_pending_replicas_make_a_pool_grow(tmp_path):
    dump = Dump()
    dump.deployment("web", [*dump.pool("apps", 2, zones="ab"), None, None, None], containers=[container(port=443)])
    answer = answer_of(dump, tmp_path, "MostAllocated")
    assert (rows_of(answer), answer.pools["apps"].limit) == ({"apps": (2, 5, 5)}, Mentions("host port 443"))
    assert sorted(Counter(node.metadata.labels[ZONE] for node in answer.nodes).values()) == [2, 3]


def test_pools_that_share_pods_give_up_gpus_and_small_machines_first(tmp_path):
    dump = Dump()
    nodes = dump.pool("small", 4, cpu=2) + dump.pool("large", 3, cpu=8) + dump.pool("gpu", 2, cpu=16, gpus=1)
    dump.deployment("web", nodes + nodes, cpu=1000)
    answer = answer_of(dump, tmp_path)
    assert ({name: pool.needed for name, pool in answer.pools.items()}, answer.lower_bound) == (
        {"small": 0, "large": 3, "gpu": 0},
        2,
    )


def test_the_control_plane_stays_and_a_cordoned_node_goes(tmp_path):
    dump = Dump()
    role = "node-role.kubernetes.io/control-plane"
    dump.pool("master", 3, taint=role, labels={role: ""})
    dump.deployment("web", dump.pool("apps", 3), cpu=1500)
    cordon(dump.every("Node")[3])
    answer = answer_of(dump, tmp_path)
    assert rows_of(answer) == {"control-plane": (3, 3, 3), "apps": (3, 2, 2)}
    assert "apps-0" not in [node.name for node in answer.nodes]


def test_a_drain_cannot_repack_the_nodes_that_stay(tmp_path):
    dump = Dump()
    nodes = dump.pool("apps", 4)
    dump.deployment("large", nodes[:2], cpu=2700)
    dump.deployment("small", nodes, cpu=1000)
    dump.deployment("medium", nodes[2:], cpu=1200)
    drained = answer_of(dump, tmp_path, drain=True)
    assert (drained.value, drained.pools["apps"].limit) == (4, Mentions("CPU"))
    assert drained.placement == {f"shop/{p['metadata']['name']}": p["spec"]["nodeName"] for p in dump.every("Pod")}


@pytest.mark.parametrize(("budget", "needed"), [({"maxUnavailable": 1}, 1), ({"minAvailable": "100%"}, 3)])
def test_a_drain_respects_budgets(tmp_path, budget, needed):
    dump = Dump()
    dump.deployment("web", dump.pool("apps", 4)[1:])
    dump.budget("web", **budget)
    answer = answer_of(dump, tmp_path, drain=True)
    assert answer.value == needed
    assert ("disruption budget shop/web" in answer.pools["apps"].limit) == (needed == 3)
    assert answer_of(dump, tmp_path).value == 1


def test_a_node_with_a_local_volume_is_kept(tmp_path):
    dump = Dump()
    nodes = dump.pool("apps", 4)
    dump.deployment("web", nodes[:2], cpu=1900)
    dump.stateful_set("db", nodes[3:], cpu=2000, key=HOST)
    answer = answer_of(dump, tmp_path, "MostAllocated")
    assert (answer.value, answer.placement["shop/db-0"]) == (2, "apps-3")


@pytest.mark.parametrize(
    ("policy", "options", "words"),
    [
        ("default", {"survive": "rack"}, ["node or zone"]),
        ("default", {"drain": True, "target": "nodes_used<=3"}, ["no other target"]),
        ("default", {"drain": True, "kind": "apps"}, ["kind"]),
        ("default", {"survive": "node", "replay": {"mode": "timestamp"}}, ["no snapshot"]),
        ("default", {"cluster": {"preset": "realistic"}}, ["preset", "replay"]),
        ("BestFitDecreasing", {}, ["BestFitDecreasing", "replay"]),
        ("default", {"target": "job_wait_p95<=1m", "jobs": 1}, ["undefined", "leave out the target"]),
    ],
)
def test_options_that_do_not_go_together_are_refused(tmp_path, policy, options, words):
    with pytest.raises(InputError) as caught:
        answer_of(two_pools(), tmp_path, policy, **options)
    assert f"{caught.value} {caught.value.hint}" == Mentions(*words)


def test_the_command_prints_the_pools_and_writes_the_nodes_to_remove(tmp_path):
    arguments = ["capacity", str(two_pools().write(tmp_path)), "--policy", "MostAllocated", "-o", str(tmp_path / "out")]
    result = CliRunner().invoke(app, arguments)
    assert "MostAllocated: 9 nodes instead of 15 (lower bound 9)" in result.stdout
    assert pd.read_csv(tmp_path / "out" / "nodes.csv")["action"].value_counts().to_dict() == {"keep": 9, "remove": 6}
    assert len(pd.read_csv(tmp_path / "out" / "pods.csv")) == 17 + 9


def test_a_comparison_leads_with_the_nodes_freed_and_never_with_a_policy_that_leaves_pods_pending(tmp_path):
    dump = Dump()
    nodes = dump.pool("apps", 6, zones="ab")
    dump.daemon_set("logs", nodes)
    dump.deployment("web", nodes[:4], cpu=900)

    class Refuses:
        name = "Refuses"

        def filter(self, cycle, pod, nodes):
            return nodes.free("cpu") < 0

    policies = {"default": {}, "none": Refuses, "best-fit": "BestFit"}
    comparison = ksched.evaluate(policies, dump.write(tmp_path), jobs=1, progress=False).comparison
    names = ("nodes_freed", "pending_replicas", "service_node_share", "service_zone_share")
    assert [comparison.mean("best-fit", "cluster", name) for name in names] == [5, 0, 100, 100]
    assert [comparison.mean("default", "cluster", name) for name in names] == [2, 0, 25, 50]
    assert finding(comparison).startswith("best-fit has 3 more nodes freed than default (5 against 2).")
    assert "higher share of a service on one node (100.0% against 25.0%)" in finding(comparison)
    assert "more services on one node" not in finding(comparison), "only than a policy that places none"
    assert "on the 6 nodes" in finding(comparison) and "Every policy leaves" not in finding(comparison)
    assert recorded_value(comparison, "cluster", MetricColumn("service_node_share", "", "")) == 25


def test_a_size_that_depends_on_the_order_of_arrival_comes_with_a_larger_one(tmp_path):
    """Oldest first, each node gets 3 + 1 cores. Small pods that come first leave no room for a large one."""
    dump = Dump()
    nodes = dump.pool("apps", 8)
    for size in (3000, 1000):
        for number in range(6):
            dump.deployment(f"d{size}-{number}", [nodes[number]], cpu=size)
    found = ksched.capacity(["BestFit"], dump.write(tmp_path), progress=False)
    answer = found.answers["BestFit"]
    assert answer.value == 6 < answer.in_any_order["apps"] <= 8
    assert f"you may need {answer.in_any_order['apps']} in apps" in repr(found)


def test_a_rollout_and_missing_replicas_are_named(tmp_path):
    dump = Dump()
    nodes = dump.pool("apps", 3)
    dump.deployment("web", nodes, revision="aaa")
    dump.deployment("web", nodes[:1], revision="bbb")
    dump.deployment("api", nodes)
    dump.items.pop()
    found = ksched.capacity(["default"], dump.write(tmp_path), progress=False)
    expected = Mentions("rollout", "shop/web"), Mentions("lack pods", "shop/api"), Mentions("lacks Deployments")
    assert found.warnings == expected


@pytest.mark.usefixtures("one_seed")
def test_a_priced_dump_is_sized_and_compared_in_cost(tmp_path):
    file = two_pools().write(tmp_path)
    prices = tmp_path / "prices.csv"
    prices.write_text("name,price\napps,1\ncache,10\n")
    found = ksched.capacity(["MostAllocated"], file, prices=prices, progress=False)
    assert (found.cost_now, found.answers["MostAllocated"].cost) == (9 + 60, 4 + 50)
    assert found.node_actions.query("action == 'remove'")["price"].sum() == 15
    for command in (["capacity"], ["compare", "--no-figures", "-j", "1"]):
        options = ["--policy", "MostAllocated", "--price", str(prices), "-o", str(tmp_path / command[0])]
        assert "54.00" in CliRunner().invoke(app, [*command, str(file), *options]).stdout


def test_an_added_node_costs_as_much_as_its_pool(tmp_path):
    dump = Dump()
    dump.deployment("web", dump.pool("apps", 2), cpu=3000)
    assert answer_of(dump, tmp_path, survive="node", prices={"apps": 2}).cost == 6
