"""A view with one more pod shows what the table shows after that pod has been added."""

import pytest

from ksched.tables import NodeView, PodView
from ksched.tables.loaded_nodes import ExpectedNodes
from ksched.testing import make_node, make_pod, make_table

PODS = [
    None,
    make_pod("p", cpu=2, labels={"app": "web"}),
    make_pod("p", cpu=1, labels={"app": "db"}, gpu_milli=400),
    make_pod("p", gpu_milli=401),
    make_pod("p", gpu_milli=2000),
]


def table_with(*pods):
    running = make_pod("running", cpu=1, gpu_milli=600, labels={"app": "web"})
    return make_table([make_node("a", cpu=8, gpus=4)], [(pod, "a") for pod in (running, *pods) if pod])


def shown(nodes):
    devices = nodes.devices
    columns = [nodes.free("cpu"), nodes.requested("pods"), nodes.pods_matching({"app": "web"}), nodes.in_use]
    columns += [devices.free[:, :4], devices.milli_free, devices.largest_free, devices.wholly_free]
    return [column.tolist() for column in columns]


@pytest.mark.parametrize("pod", PODS)
def test_an_expected_pod_counts_like_a_placed_one(pod):
    assert shown(ExpectedNodes(NodeView(table_with()), pod and PodView(pod))) == shown(NodeView(table_with(pod)))


@pytest.mark.parametrize(("selection", "free"), [("first_fit", [100, 1000]), ("worst_fit", [400, 700])])
def test_a_share_takes_the_device_that_the_selection_prefers(selection, free):
    expected = ExpectedNodes(NodeView(table_with()), PodView(make_pod(gpu_milli=300)), selection)
    assert expected.devices.free[0, :2].tolist() == free


def test_any_pod_but_a_daemon_puts_an_empty_node_in_use():
    nodes = NodeView(make_table([make_node("a")]))
    assert [ExpectedNodes(nodes, pod).in_use[0] for pod in (None, PodView(make_pod()))] == [False, True]
