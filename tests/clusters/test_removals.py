"""A node stays unless it can be shown that it may go, and a plan keeps or adds no node without need."""

from __future__ import annotations

import pytest

import ksched
from ksched.errors import InputError
from tests.clusters.dumps import HOST, ZONE, Dump, apart, container, cordon, spread
from tests.clusters.running_dumps import (
    DO_NOT_DISRUPT,
    FARGATE,
    OS,
    ROLES,
    SAFE_TO_EVICT,
    SCALE_DOWN_DISABLED,
    SCRATCH,
    SYSTEM_MODE,
    add_local_volume,
    add_node_managers,
    annotate,
    make_unready,
)
from tests.clusters.test_pool_sizes import answer_of
from tests.unit.messages import Mentions

pytestmark = pytest.mark.slow
in_both_modes = pytest.mark.parametrize("drain", [False, True])


def plan_of(dump, folder, **options):
    return ksched.capacity(["default"], dump.write(folder), progress=False, **options)


def sizes(answer):
    return {name: pool.needed for name, pool in answer.pools.items()}


def rules(answer):
    return {name: reason.rule for name, reason in answer.reasons.items()}


def half_empty():
    """Build four nodes whose pods need two."""
    dump = Dump()
    dump.deployment("web", dump.pool("apps", 4), cpu=1500)
    return dump


def protected_pod(dump):
    annotate(dump.every("Pod")[-1], SAFE_TO_EVICT, "false")


def protected_daemon(dump):
    dump.daemon_set("agent", ["apps-3"], nodeSelector={HOST: "apps-3"})
    annotate(dump.items[-1], DO_NOT_DISRUPT, "true")


@pytest.mark.sample(6)
@in_both_modes
@pytest.mark.parametrize(
    ("rule", "change"),
    [
        ("protected", protected_pod),
        ("protected", protected_daemon),
        ("protected", lambda dump: annotate(dump.items[3], SCALE_DOWN_DISABLED, "true")),
        ("local-volume", lambda dump: add_local_volume(dump, "apps-3")),
        ("unmanaged-pod", lambda dump: dump.pod("bare", "apps-3")),
        ("scratch-data", lambda dump: dump.deployment("cache", ["apps-3"], volumes=SCRATCH)),
        ("unexplained", lambda dump: dump.deployment("odd", ["apps-3"], nodeSelector={"disk": "ssd"})),
        ("unexplained", lambda dump: dump.deployment("odd", ["apps-3"], cpu=5000)),
        ("unexplained", lambda dump: dump.deployment("odd", ["apps-3"] * 5, **apart("odd"))),
        ("unexplained", lambda dump: dump.deployment("odd", ["apps-3"] * 5, containers=[container(port=80)])),
    ],
)
def test_a_rule_keeps_its_node(tmp_path, drain, rule, change):
    dump = half_empty()
    dump.items.remove(dump.every("Pod")[0])
    change(dump)
    plan = plan_of(dump, tmp_path, drain=drain)
    row = plan.node_actions.set_index("node").loc["apps-3"]
    assert (row["action"], row["rule"]) == ("keep", rule)
    assert repr(plan) == Mentions(row["reason"], f"--release {rule}")
    assert plan.answers["default"].value == 2


@pytest.mark.parametrize("role", ROLES)
def test_an_untainted_control_plane_stays(tmp_path, role):
    dump = half_empty()
    dump.pool("server", 3, cpu=1, labels={role: "true"})
    assert sizes(answer_of(dump, tmp_path)) == {"apps": 2, "control-plane": 3}


@pytest.mark.parametrize(("pool", "labels"), [("system", {SYSTEM_MODE: "System"}), ("control-plane", {ROLES[0]: ""})])
def test_a_released_system_pool_or_control_plane_keeps_one_node(tmp_path, pool, labels):
    dump = half_empty()
    dump.pool(pool, 3, taint="system", labels=labels)
    assert sizes(answer_of(dump, tmp_path))[pool] == 3
    assert sizes(answer_of(dump, tmp_path, release=pool))[pool] == 1


def test_a_daemon_set_keeps_a_host_and_an_emptied_pool_is_named(tmp_path):
    dump = half_empty()
    dump.daemon_set("ingress", dump.pool("edge", 2, cpu=2), nodeSelector={"pool": "edge"})
    assert rules(answer_of(dump, tmp_path)) == {"edge-0": "daemon-set"}
    assert "empties edge" in repr(plan_of(dump, tmp_path, release="daemon-set"))


@pytest.mark.parametrize(
    ("options", "needed"),
    [
        ({}, 4),
        ({"release": "apps-1"}, 3),
        ({"release": "apps"}, 2),
        ({"release": "scratch-data"}, 2),
        ({"release": "scratch-data", "keep": "apps"}, 4),
        ({"release": "apps", "keep": ["apps-1", "apps-2", "apps-3"]}, 3),
    ],
)
def test_nodes_pools_and_rules_can_be_released_and_keep_wins(tmp_path, options, needed):
    dump = Dump()
    dump.deployment("cache", dump.pool("apps", 4), cpu=1500, volumes=SCRATCH)
    answer = answer_of(dump, tmp_path, drain=True, **options)
    assert answer.value == needed
    assert ["--delete-emptydir-data" in flags for flags in answer.drain_steps.values()] == [True] * (4 - needed)


@pytest.mark.parametrize("option", ["keep", "release"])
def test_an_unknown_name_is_refused(tmp_path, option):
    with pytest.raises(InputError, match="'aps'") as caught:
        plan_of(half_empty(), tmp_path, **{option: "aps"})
    assert "apps" in caught.value.hint


@in_both_modes
@pytest.mark.parametrize(("close", "new"), [(cordon, 4), (make_unready, 4), (cordon, 1)])
def test_a_migration_ends_on_the_new_pool(tmp_path, drain, close, new):
    dump = Dump()
    dump.deployment("web", dump.pool("old", 2, cpu=8) * 5, cpu=1000)
    for node in dump.every("Node"):
        close(node)
    dump.pool("new", new)
    assert sizes(answer_of(dump, tmp_path, drain=drain)) == {"new": 3, "old": 0}


def test_a_healthy_cluster_is_not_told_to_grow(tmp_path):
    dump = Dump()
    nodes = dump.pool("apps", 4)
    dump.deployment("web", nodes[:3] * 4, cpu=900)
    dump.deployment("large", nodes[3:], cpu=3500)
    answer = answer_of(dump, tmp_path)
    assert answer.value == 4 < answer.afresh


def test_no_node_is_added_in_exchange_for_others(tmp_path):
    dump = Dump()
    nodes = dump.pool("small", 6) + dump.pool("large", 4, cpu=5)
    dump.deployment("web", nodes + [None] * 2, **apart("web"))
    assert sizes(answer_of(dump, tmp_path)) == {"large": 6, "small": 6}


def test_added_nodes_do_not_depend_on_earlier_policies(tmp_path):
    dump = half_empty()
    dump.deployment("waiting", [None] * 4, cpu=3000)
    second = ksched.capacity(["default", "MostAllocated"], dump.write(tmp_path), progress=False).answers[
        "MostAllocated"
    ]
    assert second == answer_of(dump, tmp_path, "MostAllocated")
    assert list(second.added)[:2] == ["apps-0-more", "apps-0-more2"]


def test_pods_that_stay_count_for_the_lower_bound(tmp_path):
    dump = half_empty()
    dump.pod("bare", "apps-3", containers=[container(2400)])
    answer = answer_of(dump, tmp_path)
    assert answer.lower_bound == answer.value == 3


def test_a_workload_that_fails_only_afresh_does_not_keep_all_its_nodes(tmp_path):
    """Afresh, the older service takes both zones, and leaves none to the one that avoids it."""
    dump = Dump()
    nodes = dump.pool("apps", 8, zones="ab")
    dump.deployment("web", nodes[::2])
    dump.deployment("shy", nodes[1::2], **apart("web", ZONE))
    assert answer_of(dump, tmp_path).value == 2


def test_virtual_nodes_are_left_out_and_per_node_pods_go_with_their_nodes(tmp_path):
    dump = half_empty()
    add_node_managers(dump, [f"apps-{number}" for number in range(4)], cpu=1000)
    dump.deployment("api", dump.pool("fargate", 4, taint=FARGATE, labels={FARGATE: "fargate"}), cpu=1500)
    plan = plan_of(dump, tmp_path)
    assert sizes(plan.answers["default"]) == {"apps": 2}
    assert repr(plan) == Mentions("virtual nodes (4)", "per-node pods (4)")
    assert "lack pods" not in repr(plan)


@in_both_modes
def test_linux_pods_do_not_move_to_windows(tmp_path, drain):
    dump = Dump()
    dump.deployment("web", [*dump.pool("apps", 4, labels={OS: "linux"}), None], cpu=1500)
    windows = dump.pool("windows", 2, cpu=16, labels={OS: "windows"})
    dump.deployment("iis", [*windows, None], nodeSelector={"pool": "windows"})
    plan = plan_of(dump, tmp_path, drain=drain)
    assert sizes(plan.answers["default"]) == {"apps": 3, "windows": 1}
    assert plan.answers["default"].value == 4
    assert plan.warnings[-1] == Mentions(OS, "Deployment shop/web")


def test_anti_affinity_over_racks_needs_one_node_in_each(tmp_path):
    dump = Dump()
    nodes = dump.pool("apps", 9)
    for number, node in enumerate(dump.items):
        node["metadata"]["labels"]["rack"] = str(number // 3)
    dump.deployment("db", nodes[::3], **apart("db", "rack"))
    assert answer_of(dump, tmp_path).value == 3


@in_both_modes
def test_zones_are_balanced_across_instance_types(tmp_path, drain):
    dump = Dump()
    for zone, gib in zip("abc", (16, 32, 64), strict=True):
        dump.deployment(zone, dump.pool(zone, 3, gib=gib, zones=zone, labels={"pool": "mixed"}), cpu=1200)
    assert [node.metadata.labels[ZONE] for node in answer_of(dump, tmp_path, drain=drain).nodes] == ["a", "b", "c"]


def test_a_drain_that_would_hang_is_not_proposed(tmp_path):
    dump = Dump()
    dump.deployment("web", dump.pool("apps", 3) * 2, **spread("web", HOST))
    dump.budget("web", maxUnavailable=1)
    pool = answer_of(dump, tmp_path, drain=True).pools["apps"]
    assert (pool.needed, pool.limit) == (3, Mentions("spread", "shop/web", "budget"))


def test_a_drain_has_the_flags_and_warnings_of_the_pods_that_it_evicts(tmp_path):
    dump = half_empty()
    in_memory = [{"name": "shm", "emptyDir": {"medium": "Memory"}}]
    dump.deployment("anywhere", ["apps-3"], volumes=in_memory, tolerations=[{"operator": "Exists"}])
    dump.pod("evicted", "apps-3")
    dump.pod("untouched", "apps-1")
    plan = plan_of(dump, tmp_path, drain=True, keep=["apps-0", "apps-1"], release="unmanaged-pod")
    assert plan.answers["default"].drain_steps["apps-3"] == ("--ignore-daemonsets", "--delete-emptydir-data", "--force")
    assert repr(plan) == Mentions("shop/evicted", "tolerate a cordon", "Deployment shop/anywhere")
    assert "untouched" not in repr(plan)


def test_an_unready_replica_is_not_said_to_run(tmp_path):
    dump = half_empty()
    assert "Currently, every replica runs" in repr(plan_of(dump, tmp_path))
    dump.items[-1]["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
    assert "1 unready pod" in repr(plan_of(dump, tmp_path))


def sized_by_score(tmp_path, resource, factor):
    class Own:
        name = "Own"

        def score(self, cycle, pod, nodes):
            return nodes.free(resource) + factor * nodes.free("cpu") / 5000

    return ksched.capacity({"own": Own}, half_empty().write(tmp_path), progress=False)


def test_the_warnings_of_a_plugin_are_shown(tmp_path):
    assert "example.com/fpga" in "\n".join(sized_by_score(tmp_path, "example.com/fpga", 100).warnings)


def test_a_plugin_that_did_not_act_as_written_is_refused(tmp_path):
    with pytest.raises(ksched.errors.InputError, match='"cpu"'):
        sized_by_score(tmp_path, "cpus", 100)
