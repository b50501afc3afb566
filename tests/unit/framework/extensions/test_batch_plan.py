"""Placing several pods at once: each planned pod goes through its own cycle, and none waits without a reason."""

from __future__ import annotations

import numpy as np
import pytest

from ksched import start_trace
from ksched.cli.explain_text import print_explanation
from ksched.errors import InputError, PluginError
from ksched.framework import load_configuration
from ksched.framework.explain.twin import with_plugin
from ksched.objects import Pod
from ksched.sim import SECOND
from ksched.testing import Cluster, check_plugin, make_node, make_pod
from ksched.testing.contract.check import PluginContractError
from tests.unit.experiments.small import S, make_trace
from tests.unit.messages import Mentions


class Largest:
    """Pods with the largest requests first, each on the node with the least room that is enough."""

    name = "Largest"

    def __init__(self):
        self.batches = []

    def place(self, cycle, pods, nodes):
        self.batches.append([pod.name for pod in pods])
        free, rows = nodes.free("cpu").copy(), np.full(len(pods), -1)
        asked = pods.request("cpu")
        for i in np.argsort(-asked, kind="stable"):
            room = np.where(pods.fits[i] & (free >= asked[i]), free, np.iinfo(np.int64).max)
            if room.min() < np.iinfo(np.int64).max:
                rows[i] = room.argmin()
                free[rows[i]] -= asked[i]
        return rows


def cluster_of(nodes, *plugins, **options):
    """A cluster that sees its nodes only after its pods, so that all pods wait when the first is placed."""
    cluster = Cluster(0, plugins=plugins, **options)
    cluster.late = nodes
    return cluster


def together(cluster, pods):
    """Let pods wait for the nodes; returns where each went."""
    cluster.apply(pods)
    cluster.run(SECOND)
    cluster.apply(cluster.late)
    cluster.run(cluster.kernel.now + 60 * SECOND)
    return {name.partition("/")[2]: pod.spec.node_name for name, pod in cluster.pods().items()}


def plugin_of(cluster, name):
    return cluster.scheduler.frameworks["default-scheduler"].plugins[name]


@pytest.mark.parametrize("kubernetes", ["1.30", "1.36"])
def test_a_batch_is_placed_as_planned(kubernetes):
    """One after another the small pods would take the room that only the large ones need."""
    nodes = [make_node("a", cpu=4), make_node("b", cpu=3)]
    pods = [make_pod("s1", cpu=1), make_pod("s2", cpu=1), make_pod("s3", cpu=1), make_pod("l", cpu=4)]
    assert together(cluster_of(nodes, options={"kubernetes": kubernetes}), pods)["l"] is None
    cluster = cluster_of(nodes, Largest, options={"kubernetes": kubernetes})
    assert together(cluster, pods) == {"l": "a", "s1": "b", "s2": "b", "s3": "b"}
    assert plugin_of(cluster, "Largest").batches[-1] == ["s1", "s2", "s3", "l"]
    assert len(plugin_of(cluster, "Largest").batches) <= 2


def test_pods_left_out_wait_for_room_and_are_then_placed():
    class One(Largest):
        name = "One"

        def place(self, cycle, pods, nodes):
            rows = np.full(len(pods), -1)
            if not len(cycle.running):
                rows[0] = 0
            self.batches.append([pod.name for pod in pods])
            return rows

    cluster = cluster_of([make_node("a", cpu=8)], One)
    placed = together(cluster, [make_pod(f"p{i}", cpu=1) for i in range(4)])
    assert list(placed.values()).count("a") == 1
    assert "0/1 nodes are available: 1 node(s) were left out by the plan of One." in cluster.decisions[-1].message()
    made = len(cluster.decisions)
    cluster.run(cluster.kernel.now + 60 * SECOND)
    assert len(cluster.decisions) == made, "nothing changed, so nothing is tried again"
    for count in (2, 3, 4):
        done = next(pod for pod in cluster.pods().values() if pod.spec.node_name)
        cluster.client.delete(Pod, "default", done.name)
        cluster.run(cluster.kernel.now + 60 * SECOND)
        assert sum(decision.node == "a" for decision in cluster.decisions) == count
    assert len(cluster.decisions) < 30


def test_pods_left_out_are_in_the_plan_of_one_that_comes_later():
    class Three(Largest):
        name = "Three"

        def place(self, cycle, pods, nodes):
            return np.full(len(pods), 0 if len(pods) >= 3 else -1)

    cluster = Cluster([make_node("a", cpu=8)], plugins=[Three])
    for i in range(3):
        assert not any(pod.spec.node_name for pod in cluster.pods().values())
        cluster.apply(make_pod(f"p{i}", cpu=1))
        cluster.run(cluster.kernel.now + 20 * SECOND)
    assert all(pod.spec.node_name for pod in cluster.pods().values())


def test_a_plan_that_ignores_the_filters_ends():
    class Blind:
        name = "Blind"

        def place(self, cycle, pods, nodes):
            return np.zeros(len(pods), dtype=np.int64)

    cluster = cluster_of([make_node("a", cpu=1), make_node("b", cpu=8)], Blind)
    placed = together(cluster, [make_pod(f"p{i}", cpu=1) for i in range(5)])
    assert [str(node) for node in placed.values()].count("a") == 1
    assert len(cluster.decisions) < 40


def test_the_turn_of_a_plan_comes_only_where_filters_leave_a_node():
    cluster = cluster_of([make_node("a", cpu=2)], Largest)
    cluster.apply([make_pod("low", cpu=2, priority=0)])
    together(cluster, [])
    cluster.apply([make_pod("high", cpu=2, priority=10)])
    cluster.run(cluster.kernel.now + 60 * SECOND)
    assert {name: pod.spec.node_name for name, pod in cluster.pods().items()} == {"default/high": "a"}


def test_batch_size_limits_a_plan():
    class Two(Largest):
        name = "Two"
        batch_size = 2

    cluster = cluster_of([make_node("a", cpu=8)], Two)
    together(cluster, [make_pod(f"p{i}", cpu=1) for i in range(5)])
    assert [len(batch) for batch in plugin_of(cluster, "Two").batches][-3:] == [2, 2, 1]


@pytest.mark.parametrize(
    ("answer", "said"),
    [
        (None, "place returned NoneType, expected int64"),
        (np.zeros(7), r"place returned float64\[7\]"),
        ([5], "place returned the row 5, and there are 1 nodes"),
    ],
)
def test_wrong_answers_are_named(answer, said):
    class Wrong:
        name = "Wrong"

        def place(self, cycle, pods, nodes):
            return answer

    cluster = Cluster([make_node("a")], plugins=[Wrong])
    with pytest.raises(PluginError, match=said):
        cluster.apply(make_pod("p"))
        cluster.run(SECOND)


def test_the_point_has_a_name_in_profiles():
    here = f"{__name__}:Largest"
    written = {"profiles": [{"plugins": {"place": {"enabled": [{"name": here}]}}}]}
    [profile] = load_configuration(written).profiles
    assert [entry.plugin.name for entry in profile.points["place"]] == ["Largest"]
    assert profile.effective()["plugins"]["place"]["enabled"] == [{"name": here}]
    assert "place" not in load_configuration({}).effective()["profiles"][0]["plugins"]
    both = {"multiPoint": {"enabled": [{"name": here}, {"name": f"{__name__}:Other"}]}}
    with pytest.raises(InputError, match="more than one place plugin"):
        load_configuration({"profiles": [{"plugins": both}]})
    assert [entry.plugin.name for entry in with_plugin(profile, Other).points["place"]] == ["Other"]


class Other(Largest):
    name = "Other"


@pytest.mark.slow
def test_a_run_can_be_stepped_through_and_explained(tmp_path, capsys):
    make_trace(tmp_path, [{"workload_id": i, "run_us": 100 * S} for i in range(5)], [{"cpu_milli": 2e3}, {}])
    policy = {"place": f"{__name__}:Largest"}
    whole = start_trace(tmp_path / "trace", policy=policy, replay={"mode": "timestamp"}).finish()["decisions"]
    session = start_trace(tmp_path / "trace", policy=policy, replay={"mode": "timestamp"})
    said = session.explain()
    assert said.answer == Mentions("n1", "planned", "Largest")
    print_explanation(said, frozenset(said.nodes), limit=10, seed=None)
    printed = capsys.readouterr().out
    assert "2 nodes, 2 feasible" in printed and printed.endswith("chosen: n1, planned by Largest\n")
    chosen = []
    while not session.over:
        expected = session.explain().decision.node
        assert session.what_if(plugin=Other).decision.node == expected
        assert session.step().node == expected
        chosen.append(expected)
    assert chosen == [node if isinstance(node, str) else None for node in whole.node]


@pytest.mark.slow
def test_the_contract_can_be_checked():
    check_plugin(Other)

    class Luck(Largest):
        name = "Luck"

        def place(self, cycle, pods, nodes):
            return np.random.default_rng().integers(-1, len(nodes), len(pods))

    with pytest.raises(PluginContractError, match="place returns different results"):
        check_plugin(Luck)
