"""Autoscalers skip the trials that cannot succeed, and decide as if they had made them all."""

from __future__ import annotations

from random import Random

import numpy as np
import pytest

from ksched.features.autoscaling.karpenter import consolidation
from ksched.features.autoscaling.karpenter.capacity import Demand, FreeCapacity, Removal
from ksched.features.autoscaling.karpenter.claim_nodes import StandIns
from ksched.features.autoscaling.karpenter.consolidation import Consolidation
from ksched.features.autoscaling.karpenter.node_pods import NodePodsCache
from ksched.features.autoscaling.karpenter.packing import Packing
from ksched.features.autoscaling.offerings import Offerings
from ksched.features.autoscaling.snapshot import ClusterSnapshot, Trials
from ksched.framework import load_configuration
from ksched.framework.listers import Listers
from ksched.objects import DeviceClass, Node, Pod, parse
from ksched.objects.apis.policy import PodDisruptionBudget
from ksched.objects.protection import DO_NOT_DISRUPT
from ksched.sim.kernel import Kernel
from ksched.tables import NodeView, PodView
from ksched.testing import make_node, make_pod, make_table
from tests.unit.features.autoscaling.random_plays import random_play
from tests.unit.features.autoscaling.scaled import Scaled
from tests.unit.features.autoscaling.scenarios import group
from tests.unit.features.autoscaling.test_upstream_rules import add_budget


def trials_on(*nodes):
    return Trials(make_table([make_node("leaving", cpu=64), *nodes]), load_configuration({}), Listers(), 0, Kernel())


def cluster_of(*nodes, machines=()):
    groups = {f"m{cpu}": group(cpu, cpu) for cpu in (*machines, 64)}
    scaled = Scaled(groups, scaler="karpenter")
    for node in (make_node("leaving", cpu=64), *nodes):
        scaled.cluster.client.create(node)
    scaled.run(1)
    return scaled


def may_move(scaled, cpus, **fields):
    snapshot = scaled.scaling.scaler._snapshot
    pods = [PodView(make_pod(f"p{number}", cpu=cpu, **fields)) for number, cpu in enumerate(cpus)]
    offerings = Offerings(snapshot, scaled.cloud)
    free = FreeCapacity(snapshot, offerings, snapshot.table.node_names)
    (sufficient,) = free.replacements([Removal(("leaving",), Demand(snapshot, pods), offerings.prices < 64)])
    return sufficient is not None


@pytest.mark.parametrize(
    ("free", "cpus", "machines", "expected"),
    [
        pytest.param([3, 3], [2, 2, 1, 1], [], True, id="exact fit"),
        pytest.param([3, 3], [2, 2, 1, 1, 1], [], False, id="too much in total"),
        pytest.param([3, 3], [4], [], False, id="too large for each node"),
        pytest.param([3, 3], [2, 2, 2], [], False, id="fragments"),
        pytest.param([5, 3], [4, 2, 2], [], False, id="a large pod takes two slots"),
        pytest.param([3, 3], [2, 2, 2], [1, 2], True, id="a replacement takes the rest"),
        pytest.param([3], [2, 2, 2], [2, 3], False, id="only one replacement is bought"),
        pytest.param([1] * 9, [2, 3, 1], [4], False, id="stranded pods share the replacement"),
        pytest.param([1] * 9, [2, 3, 1], [5], True, id="the replacement holds the stranded pods"),
        pytest.param([], [], [], True, id="no pods"),
    ],
)
def test_pods_need_as_many_free_slots_as_they_take(free, cpus, machines, expected):
    scaled = cluster_of(*(make_node(f"n{number}", cpu=cpu) for number, cpu in enumerate(free)), machines=machines)
    assert may_move(scaled, cpus) is expected


def test_an_overcommitted_node_takes_no_slots_from_others():
    scaled = cluster_of(make_node("free", cpu=2), make_node("overcommitted", cpu=1))
    scaled.scaling.scaler._snapshot.put(PodView(make_pod("large", cpu=5)), "overcommitted")
    assert may_move(scaled, [2])


def test_nothing_is_ruled_out_if_devices_may_serve_a_resource():
    scaled = cluster_of(make_node("small", cpu=1))
    assert not may_move(scaled, [2])
    device_class = {"apiVersion": "resource.k8s.io/v1", "kind": DeviceClass.KIND, "metadata": {"name": "a"}}
    scaled.scaling.scaler._snapshot.objects.put(parse(device_class))
    assert may_move(scaled, [2])


def test_a_node_counts_only_while_its_labels_suit_the_pods():
    scaled = cluster_of(make_node("other", cpu=4), machines=[4])
    labels = {"disk": "ssd"}
    assert may_move(scaled, [2, 2, 2])
    assert not may_move(scaled, [2], node_selector=labels)
    scaled.cluster.client.patch(
        Node, None, "other", lambda node: node.replaced(metadata=node.metadata.replaced(labels=labels))
    )
    scaled.run(2)
    assert may_move(scaled, [2], node_selector=labels)


def test_removals_that_are_tested_together_get_the_results_that_they_get_alone():
    rng = Random(1)
    nodes = [make_node(f"n{number}", cpu=rng.randint(1, 3)) for number in range(5)]
    scaled = cluster_of(*nodes, machines=[2, 4, 8])
    snapshot = scaled.scaling.scaler._snapshot
    offerings = Offerings(snapshot, scaled.cloud)
    free = FreeCapacity(snapshot, offerings, [node.name for node in nodes])
    rules = [{}] * 8 + [{"node_selector": {"disk": "ssd"}}, {"requests": {"example.com/dongle": 1}}]
    removals = []
    for _ in range(80):
        pods = [
            make_pod(f"p{number}", cpu=rng.randint(1, 4), **rng.choice(rules)) for number in range(rng.randrange(5))
        ]
        demand = Demand(snapshot, list(map(PodView, pods)))
        removals.append(Removal((rng.choice(nodes).name,), demand, offerings.prices < rng.choice([1, 3, 5, 9])))

    def listed(batch):
        return [None if machines is None else machines.tolist() for machines in free.replacements(batch)]

    together = listed(removals)
    assert together == [listed([removal])[0] for removal in removals]
    assert 10 < together.count(None) < 70


@pytest.mark.parametrize(
    ("most", "limits"), [pytest.param(1, {}, id="group"), pytest.param(9, {"cpu": 4}, id="NodePool")]
)
def test_at_its_limits_karpenter_tries_only_the_pods_that_have_room(monkeypatch, most, limits):
    scaler = {"kind": "karpenter", "pools": {"all": {"limits": limits}}}
    scaled = Scaled({"m4": group(4, 4, start=1) | {"max": most}}, scaler=scaler)
    scaled.add("running", cpu=3)
    scaled.run(1)
    tried = set()
    place = Packing._place
    monkeypatch.setattr(Packing, "_place", lambda self, pod, nodes: tried.add(pod.name) or place(self, pod, nodes))
    for number in range(10):
        scaled.add(f"large-{number}", cpu=f"{2000 + number}m")
    scaled.add("picky", cpu=1, node_selector={"disk": "ssd"})
    scaled.run(30)
    assert tried == {"picky"}
    assert scaled.nodes == ["m4-0"]


def test_pods_wait_in_order_of_creation_until_they_are_bound_or_deleted():
    scaled = cluster_of()
    snapshot = scaled.scaling.scaler._snapshot
    scaled.add("first", "second", "third", node_selector={"disk": "ssd"})
    scaled.add("fitting", cpu=1)
    scaled.run(2)
    assert [pod.name for pod in snapshot.waiting()] == ["first", "second", "third"]
    scaled.delete("second")
    scaled.run(3)
    assert [pod.name for pod in snapshot.waiting()] == ["first", "third"]
    scaled.cluster.client.create(make_node("fast", cpu=4, labels={"disk": "ssd"}))
    scaled.run(30)
    assert snapshot.waiting() == []


def oversized_node(**fields):
    scaled = Scaled({"large": group(8, 4, start=1), "small": group(2, 1)}, scaler="karpenter")
    scaled.add("p", cpu=1, **fields)
    return scaled


def start_scan(scaled):
    scaled.add("other", node_selector={"fits": "nowhere"})


def test_a_node_is_examined_again_when_a_pod_changes():
    scaled = oversized_node(annotations={DO_NOT_DISRUPT: "true"})
    scaled.run(120)
    assert scaled.nodes == ["large-0"]
    scaled.cluster.client.patch(
        Pod, "default", "p", lambda pod: pod.replaced(metadata=pod.metadata.replaced(annotations={}))
    )
    start_scan(scaled)
    scaled.run(240)
    assert scaled.nodes == ["small-0"]


def test_a_node_is_examined_again_when_a_budget_changes():
    scaled = oversized_node(labels={"app": "x"})
    add_budget(scaled, allowed=0)
    scaled.run(120)
    assert scaled.cloud.size("small") == 0
    scaled.cluster.client.delete(PodDisruptionBudget, "default", "b")
    start_scan(scaled)
    scaled.run(240)
    assert scaled.nodes == ["small-0"]


def decisions(folder, monkeypatch, seed, is_mixed):
    """Return a run's record, each search's command with the order in which it left the pods, and the trial count."""
    searches, trials, find = [], [], Consolidation.find

    def recorded_find(self, *arguments):
        command = find(self, *arguments)
        searches.append((command, [placed.pod.key for _, placed in self._snapshot.table.pods()]))
        return command

    packing = consolidation.Packing
    with monkeypatch.context() as patch:
        patch.setattr(Consolidation, "find", recorded_find)
        patch.setattr(consolidation, "Packing", lambda *args: trials.append(args) or packing(*args))
        record = random_play(folder, seed, workloads=6, is_mixed=is_mixed)
    return record, searches, len(trials)


@pytest.mark.slow
@pytest.mark.sample(2)
@pytest.mark.parametrize(
    ("seed", "is_mixed"),
    [(seed, True) for seed in (23, 7, 20, 9, 10, 16)] + [(seed, False) for seed in (23, 0, 4, 6, 20, 9, 10, 16)],
)
def test_decisions_equal_those_of_making_every_trial(tmp_path, monkeypatch, seed, is_mixed):
    record, searches, trials = decisions(tmp_path, monkeypatch, seed, is_mixed)

    add = ClusterSnapshot.add_missing_daemons
    monkeypatch.setattr(ClusterSnapshot, "add_missing_daemons", lambda self: self._has_daemons.clear() or add(self))
    examine = NodePodsCache.examine
    monkeypatch.setattr(NodePodsCache, "examine", lambda self, *args: self._known.clear() or examine(self, *args))
    monkeypatch.setattr(FreeCapacity, "replacements", lambda self, removals: [one.offered for one in removals])
    monkeypatch.setattr(Packing, "_find_room", lambda self, pods, nodes: np.ones(len(pods), dtype=bool))
    monkeypatch.setattr(StandIns, "suffice_for", lambda self, pod: False)
    # That a consolidation buys at most one machine is Karpenter's rule, and no shortcut.
    monkeypatch.setattr(Packing, "_has_failed", lambda self: self._replacements is not None and len(self.claims) > 1)
    place = Packing.place
    monkeypatch.setattr(Packing, "place", lambda self, *args: place(self, *args[:3]))  # without is_misplaced
    expected_record, expected_searches, all_trials = decisions(tmp_path, monkeypatch, seed, is_mixed)

    assert searches == expected_searches
    assert record == expected_record
    assert trials < all_trials
    assert any(command and command.replacements for command, _ in searches)


@pytest.mark.slow
@pytest.mark.sample(2)
@pytest.mark.parametrize("seed", range(12))
@pytest.mark.filterwarnings("ignore:.*Karpenter had to buy back a node")  # with and without the masks
def test_masks_choose_the_machines_that_trying_every_offering_does(tmp_path, monkeypatch, seed):
    record = random_play(tmp_path, seed, workloads=6)
    monkeypatch.setattr(StandIns, "suffice_for", lambda self, pod: False)
    monkeypatch.setattr(Offerings, "holding", lambda self, amounts: np.ones(len(self.groups), dtype=bool))
    monkeypatch.setattr(Offerings, "topology_classes", lambda self, keys=(): np.arange(len(self.groups)))
    assert random_play(tmp_path, seed, workloads=6) == record


@pytest.mark.slow
@pytest.mark.sample(2)
@pytest.mark.parametrize("seed", range(1, 7))
def test_a_scale_down_finds_the_nodes_that_all_filters_do(tmp_path, monkeypatch, seed):
    relocate = ClusterSnapshot.relocate
    chosen = []

    def checked(self, pod, nodes):
        expected = next((name for name in self.fitting(pod) if nodes[self.table.index[name]]), None)
        assert expected is None or self.find_room([pod], NodeView(self.table, nodes.nonzero()[0])).all()
        has_moved = relocate(self, pod, nodes)
        assert self.table.node_of(pod.uid) == expected
        chosen.append(expected)
        return has_moved

    monkeypatch.setattr(ClusterSnapshot, "relocate", checked)
    scaler = {"kind": "cluster-autoscaler", "scale_down_utilization_threshold": 1}
    random_play(tmp_path, seed, workloads=6, is_mixed=True, scaler=scaler)
    assert any(chosen)


def test_undoing_a_trial_restores_the_order_of_a_nodes_pods():
    trials = trials_on()
    pods = [PodView(make_pod(f"p{number}", cpu=1)) for number in range(4)]
    for pod in pods:
        trials.table.add_pod(pod, "leaving")
    with trials.trying():
        trials.take_off(pods[0])
        trials.take_off(pods[2])
        trials.put(pods[0], "leaving")
    assert [placed.pod for placed in trials.table.pods_on("leaving")] == pods
