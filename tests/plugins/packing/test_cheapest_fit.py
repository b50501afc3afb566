"""CheapestFit's order of nodes."""

import pytest

from ksched.objects import Pod
from ksched.testing import ask, make_node, make_pod
from ksched_plugins.packing.cheapest_fit import CheapestFit


def order(pod, nodes, placed=()):
    raw = ask(CheapestFit(), pod, nodes, placed).raw
    assert len(set(raw.values())) == len(raw)
    return sorted(raw, key=raw.get, reverse=True)


@pytest.mark.parametrize(
    ("requests", "expected"),
    [
        ({"cpu": 2, "memory": "1Gi"}, ["compute", "small", "memory", "gpu"]),
        ({"cpu": 1, "memory": "8Gi"}, ["memory", "small", "compute", "gpu"]),
        ({}, ["small", "memory", "compute", "gpu"]),
    ],
)
def test_a_pod_pays_for_its_largest_share(requests, expected):
    nodes = [
        make_node("small", cpu=4, memory="16Gi", price=0.2),
        make_node("compute", cpu=16, memory="32Gi", price=0.68),
        make_node("memory", cpu=8, memory="64Gi", price=0.5),
        make_node("gpu", cpu=64, memory="512Gi", gpus=8, price=20),
    ]
    assert order(make_pod(**requests), nodes) == expected


def test_a_gpu_pod_takes_the_cheapest_gpu():
    nodes = [make_node("two", cpu=64, gpus=2, price=6), make_node("eight", cpu=64, gpus=8, price=20)]
    assert order(make_pod(cpu=1, gpu_milli=1000), nodes) == ["eight", "two"]


def test_nodes_in_use_come_first_and_a_daemon_does_not_count():
    prices = {"daemon": 0.1, "dear": 2, "cheap": 1, "fuller": 1}
    nodes = [make_node(name, price=price) for name, price in prices.items()]
    placed = [(make_pod(name, cpu=cpu), name) for name, cpu in {"dear": 3, "cheap": 1, "fuller": 2}.items()]
    daemon = make_pod("agent", cpu=3).to_dict()
    daemon["metadata"]["ownerReferences"] = [{"kind": "DaemonSet", "name": "agent", "controller": True}]
    placed.append((Pod.model_validate(daemon), "daemon"))
    assert order(make_pod(cpu=1), nodes, placed) == ["fuller", "cheap", "dear", "daemon"]


def test_proportional_prices_leave_the_choice_to_the_fit_and_equal_nodes_tie():
    nodes = [
        make_node(name, cpu=cpu, price=price) for name, cpu, price in [("a", 3, 0.3), ("b", 1, 0.1), ("c", 1, 0.1)]
    ]
    assert ask(CheapestFit(), make_pod(cpu=1), nodes).raw == {"a": -1, "b": 0, "c": 0}
