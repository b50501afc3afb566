"""Under any tie-break, and in any order that its script allows, every pod of a drain runs again."""

from __future__ import annotations

from collections import Counter
from itertools import product
from random import Random

import numpy as np
import pytest

import ksched
from ksched.cli.capacity import _write_plan
from ksched.sizing.pools.worst_case import Exclusion, Rivals, may_take_all
from tests.clusters.drain_explorer import DrainExplorer
from tests.clusters.dumps import DRIVER, HOST, REQUIRED, ZONE, Dump, apart, container, spread, term


def planned(dump, folder, policy="default", **options):
    """Return the answer for a drain, and its script."""
    plan = ksched.capacity([policy], dump.write(folder), drain=True, no_budgets=True, progress=False, **options)
    _write_plan(plan, folder)
    script = folder / "drain.sh"
    return plan.answers[policy], script.read_text(encoding="utf-8") if script.exists() else ""


def near(app, key):
    return {"affinity": {"podAffinity": {REQUIRED: [term(app, key)]}}}


def share_volume(dump, name, nodes, cpu=500):
    """Add a Deployment whose pods mount one zonal ReadWriteOnce disk."""
    dump.stateful_set(name, nodes[:1])
    volumes = dump.items.pop()["spec"]["volumes"]
    dump.items.remove(dump.every("StatefulSet")[-1])
    dump.deployment(name, nodes, cpu, volumes=volumes)


def tight_dump(seed):
    """Draw a few half-full nodes, whose pods compete for the places that a drain leaves."""
    draw = Random(seed)
    dump = Dump()
    nodes = dump.pool("apps", draw.randint(4, 6), zones=draw.choice(["ab", "abc"]))
    labels = {node["metadata"]["name"]: node["metadata"]["labels"] for node in dump.every("Node")}
    cpu_left = dict.fromkeys(nodes, 4000)
    mib_left = dict.fromkeys(nodes, 16000)
    for number in range(draw.randint(4, 6)):
        app = f"app{number}"
        cpu = draw.choice([500, 1000, 1500, 2000, 2500])
        mib = draw.choice([64, 64, 3000, 7000])
        kind = draw.choice(["plain", "plain", "zonal", "zonal", "apart", "spread", "spread", "port", "near", "shared"])
        key = draw.choice([HOST, ZONE])
        chosen = []
        for _ in range(draw.randint(1, 3)):
            hosts = [node for node in nodes if cpu_left[node] >= cpu and mib_left[node] >= mib]
            taken = Counter(labels[node][key] for node in chosen)
            if kind in ("apart", "spread", "port"):
                hosts = [node for node in hosts if not taken[labels[node][key]]]
            elif kind in ("near", "shared") and chosen:
                hosts = [node for node in hosts if node == chosen[0]]
            if hosts:
                chosen.append(draw.choice(hosts))
                cpu_left[chosen[-1]] -= cpu
                mib_left[chosen[-1]] -= mib
        if not chosen:
            continue
        if kind == "zonal":
            dump.stateful_set(app, chosen, cpu)
        elif kind == "shared":
            share_volume(dump, app, chosen, cpu)
        else:
            spec = {"apart": apart(app, key), "spread": spread(app, key), "near": near(app, key)}.get(kind, {})
            if kind == "spread" and key == ZONE and draw.random() < 0.3:
                spec["topologySpreadConstraints"] += spread(app, HOST)["topologySpreadConstraints"]
            dump.deployment(
                app, chosen, containers=[container(cpu, mib, port=kind == "port" and 8000 + number)], **spec
            )
        if draw.random() < 0.3:
            dump.budget(app, maxUnavailable=1)
    return dump


@pytest.mark.slow
@pytest.mark.sample(12, release=20)
@pytest.mark.parametrize("seed", range(150))
def test_every_pod_runs_again_however_the_script_runs(tmp_path, seed):
    dump = tight_dump(seed)
    answer, script = planned(dump, tmp_path, ("default", "MostAllocated")[seed % 2])
    assert not answer.added
    assert DrainExplorer(dump, script).failure() is None, script


def zonal_database():
    """Only apps-0 has room for the database in zone a, and it is one of six places for web."""
    dump = Dump()
    nodes = dump.pool("apps", 7, zones="abcbcba")
    dump.deployment("cache", nodes[:6], 2000, **apart("cache"))
    dump.deployment("web", nodes[6:], 500)
    dump.stateful_set("db", nodes[6:], 2000)
    return dump


@pytest.mark.slow
def test_a_zonal_database_moves_before_a_pod_that_could_take_its_place(tmp_path):
    dump = zonal_database()
    answer, script = planned(dump, tmp_path, keep=[f"apps-{number}" for number in range(6)])
    assert list(answer.drain_steps) == ["apps-6"]
    assert answer.first_moves == ((("shop/db-0",), {"shop/StatefulSet/db": 1}),)
    assert DrainExplorer(dump, script).failure() is None
    for step in ("retry evict", "retry placed"):
        assert "db-0" in DrainExplorer(dump, script.replace(step, "#")).failure()


@pytest.mark.slow
def test_a_node_stays_if_each_of_its_pods_could_strand_another(tmp_path):
    """Each workload may use the shared node, or a node of its own that is too small for both of its pods."""
    dump = Dump()
    dump.pool("shared", 1, cpu=2, labels={"a": "yes", "b": "yes"})
    (old,) = dump.pool("old", 1, cpu=8, labels={"a": "yes", "b": "yes"})
    for app in "ab":
        dump.pool(app, 1, cpu=1, labels={app: "yes"})
        dump.deployment(app, [old] * 2, 1000, nodeSelector={app: "yes"})
    answer, script = planned(dump, tmp_path, keep=["shared", "a", "b"])
    assert not script or DrainExplorer(dump, script).failure() is None
    assert old not in answer.drain_steps or answer.added


@pytest.mark.slow
def test_the_last_volume_slot_of_a_zone_counts(tmp_path):
    dump = Dump()
    nodes = dump.pool("apps", 3, zones="aba")
    for node in nodes:
        driver = {"name": DRIVER, "nodeID": node, "allocatable": {"count": 2 if node == nodes[2] else 1}}
        dump.add("CSINode", node, spec={"drivers": [driver]})
    dump.stateful_set("zonal", nodes[2:])
    dump.stateful_set("regional", nodes[2:], key="pool")
    dump.deployment("web", nodes[:1], 2000)
    answer, _ = planned(dump, tmp_path, keep=nodes[:2])
    assert [move.pods for move in answer.first_moves] == [("shop/zonal-0",)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mode", "stays"), [("ReadWriteOnce", True), ("ReadWriteMany", False), ("ReadOnlyMany", False)]
)
@pytest.mark.parametrize("drain", [True, False])
def test_pods_that_share_a_disk_keep_their_node(tmp_path, mode, stays, drain):
    dump = Dump()
    nodes = dump.pool("apps", 3)
    dump.deployment("cache", nodes[:2], 2500)
    share_volume(dump, "cms", [nodes[2]] * 2, 1000)
    for item in (*dump.every("PersistentVolume"), *dump.every("PersistentVolumeClaim")):
        item["spec"]["accessModes"] = [mode]
    answer = ksched.capacity(["default"], dump.write(tmp_path), drain=drain, progress=False).answers["default"]
    assert {node: reason.rule for node, reason in answer.reasons.items()} == (
        {nodes[2]: "shared-volume"} if stays else {}
    )
    assert len({node for pod, node in answer.placement.items() if "cms" in pod}) == (1 if stays else 2)

    freed = ksched.capacity(["default"], dump.write(tmp_path), drain=drain, release=["shared-volume"], progress=False)
    assert any("ReadWriteOnce" in text and "cms" in text for text in freed.warnings) == stays


@pytest.mark.slow
def test_pods_that_must_be_together_keep_only_their_own_node(tmp_path):
    dump = Dump()
    nodes = dump.pool("apps", 6)
    dump.deployment("web", nodes[:5], 500)
    dump.deployment("pair", nodes[5:] * 2, 100, **near("pair", HOST))
    answer, _ = planned(dump, tmp_path)
    assert [node.name for node in answer.nodes] == nodes[5:]


@pytest.mark.parametrize("seed", range(20))
def test_the_bound_never_overlooks_a_way_to_take_all_nodes(seed):
    draw = np.random.default_rng(seed)
    slack = draw.integers(0, 6, (3, 2))
    requests = draw.integers(0, 5, (4, 2))
    repelling = int(draw.integers(2))
    ways = (np.eye(3, dtype=np.int64)[list(nodes)].T @ requests for nodes in product(range(3), repeat=4))
    can_take_all = any((used > slack).any(axis=1).sum() + repelling >= 3 for used in ways)
    rivals = Rivals(requests, np.ones(4, dtype=np.int64))
    assert (
        may_take_all(slack, np.zeros(3, dtype=np.bool_), rivals, [Exclusion(np.arange(3), repelling)]) >= can_take_all
    )


@pytest.mark.parametrize(("pods", "expected"), [(5, False), (6, True)])
def test_the_bound_is_exact_for_equal_pods(pods, expected):
    slack = np.array([[2 << 30], [3 << 29], [0]])  # taken by three, two and one
    rivals = Rivals(np.array([[1 << 30]]), np.array([pods]))
    assert may_take_all(slack, np.zeros(3, dtype=np.bool_), rivals, []) is expected
