"""A view with one more pod shows what the table shows after that pod has been added."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from ksched.common.power.options import EnergyOptions
from ksched.errors import KschedError
from ksched.tables import NodeView, PodView
from ksched.tables.loaded_nodes import ExpectedNodes
from ksched.tables.power import PowerModel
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


def test_any_pod_puts_an_empty_node_in_use():
    nodes = NodeView(make_table([make_node("a")]))
    assert [ExpectedNodes(nodes, pod).in_use[0] for pod in (None, PodView(make_pod()))] == [False, True]


@pytest.mark.parametrize(("overhead", "factor"), [(None, 1), (1.5, 1.5)])
def test_a_pod_adds_the_power_of_its_share(overhead, factor):
    model = PowerModel(EnergyOptions(overhead=overhead))
    pod = make_pod("p", cpu=2, gpu_milli=400)
    before, after = (model.watts(ExpectedNodes(NodeView(table_with(one)))) for one in (None, pod))
    assert after > before
    assert model.added_watts(PodView(pod), NodeView(table_with())) == pytest.approx(factor * (after - before))


@pytest.mark.parametrize("switches_off", [False, True])
def test_the_first_pod_pays_for_a_node_that_was_switched_off(switches_off):
    model = PowerModel(EnergyOptions(switch_off_empty=switches_off))
    nodes = NodeView(make_table([make_node("empty"), make_node("used")], [(make_pod("running"), "used")]))
    idle_watts = model.watts(ExpectedNodes(nodes))[0]
    assert model.added_watts(PodView(make_pod()), nodes).tolist() == pytest.approx([idle_watts * switches_off, 0])


@pytest.mark.parametrize("watts", [[0, 1], [1, -1]])
def test_a_model_may_give_zero_watts_but_no_less(watts):
    model = PowerModel(EnergyOptions())
    model._own = SimpleNamespace(class_name="Mine", watts=lambda nodes: watts)
    nodes = ExpectedNodes(NodeView(make_table([make_node("a"), make_node("b")])))
    with pytest.raises(KschedError, match="-1 for node b") if -1 in watts else nullcontext():
        assert model.watts(nodes).tolist() == watts
