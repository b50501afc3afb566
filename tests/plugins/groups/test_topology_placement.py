"""Placements of a PodGroup by topology: the cases of upstream's TestGeneratePlacements."""

from __future__ import annotations

from typing import Any

import pytest

from ksched.framework import Status
from ksched.framework.cycle import Cycle
from ksched.framework.listers import Listers
from ksched.framework.pod_groups import GroupName, PodGroupInfo
from ksched.framework.status import Code
from ksched.objects.apis.pod_groups import gang_of
from ksched.tables import NodeTable, PodView
from ksched.testing import make_node, make_pod
from ksched_plugins.groups.topology_placement import TopologyPlacementArgs, TopologyPlacementGenerator

SIX = {
    "node0": {"topology2": "d1"},
    "node1": {"topology2": "d4"},
    "node2": {"topology1": "d1"},
    "node3": {"topology1": "d2"},
    "node4": {"topology1": "d1"},
    "node5": {"topology1": "d3"},
}
CASES: dict[str, tuple[str | None, dict[str, dict[str, str]], tuple[str, ...], Any]] = {
    "without a constraint all nodes": (None, {"a": {}, "b": {"foo": "bar"}}, (), {"": {"a", "b"}}),
    "a placement for each domain": (
        "topology1", SIX, (), {"d1": {"node2", "node4"}, "d2": {"node3"}, "d3": {"node5"}},
    ),
    "none without the label": ("topology3", SIX, (), {}),
    "where its pods are already": (
        "t", {"a": {"t": "d2"}, "b": {"t": "d1"}, "c": {"t": "d1"}}, ("b", "c"), {"d1": {"b", "c"}},
    ),
    "its pods are in two domains": ("t", {"a": {"t": "d0"}, "b": {"t": "d1"}}, ("a", "b"), Code.ERROR),
    "an empty value is a domain": ("t", {"a": {"t": "d1"}, "b": {"t": ""}, "c": {}}, ("b",), {"": {"b"}}),
    "a pod is on a node that is gone": ("t", {"a": {"t": "d1"}}, ("a", "gone"), Code.ERROR),
    "a pod is on a node without the label": ("t", {"a": {"t": "d1"}, "b": {}}, ("b",), Code.ERROR),
}  # fmt: skip


@pytest.mark.parametrize(("key", "nodes", "taken", "wanted"), CASES.values(), ids=CASES.keys())
def test_placements(key: str | None, nodes: dict[str, dict[str, str]], taken: tuple[str, ...], wanted: Any) -> None:
    table = NodeTable()
    for name, labels in nodes.items():
        table.add_node(make_node(name, labels=labels))
    group = gang_of("pg", 2, topology=[key] if key else [])
    pod = PodView(make_pod("p"))
    cycle = Cycle(table, pod, 0, 0, objects=Listers([group]))
    info = PodGroupInfo(GroupName("default", "pg"), (pod,), {f"u{i}": node for i, node in enumerate(taken)})
    found = TopologyPlacementGenerator(TopologyPlacementArgs()).generate_placements(cycle, info, cycle.cluster)
    if isinstance(found, Status):
        assert found.code is wanted
    else:
        assert {name: set(cycle.cluster.names[mask].tolist()) for name, mask in found.items()} == wanted


def test_groups_that_name_no_label_get_that_of_the_arguments() -> None:
    table = NodeTable()
    for name, rack in (("a", "r1"), ("b", "r2")):
        table.add_node(make_node(name, labels={"rack": rack}))
    pod = PodView(make_pod("p"))
    cycle = Cycle(table, pod, 0, 0, objects=Listers([gang_of("pg", 2)]))
    plugin = TopologyPlacementGenerator(TopologyPlacementArgs(topology_key="rack"))
    found = plugin.generate_placements(cycle, PodGroupInfo(GroupName("default", "pg"), (pod,), {}), cycle.cluster)
    assert not isinstance(found, Status) and list(found) == ["r1", "r2"]
