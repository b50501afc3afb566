"""Cases of cluster-autoscaler/estimator/binpacking_estimator_test.go and of the expanders' own tests."""

from __future__ import annotations

import numpy as np
import pytest

from ksched.features.autoscaling.plugins import best_of
from ksched.framework.configure.registry import find
from ksched.framework.scaling import OfferingView, Purchase
from ksched.scaler_options.cluster_autoscaler import ClusterAutoscalerOptions
from ksched.tables import NodeView, PodView
from ksched.testing import make_node, make_pod, make_table
from tests.unit.features.autoscaling.scaled import Scaled


def spread(skew, key):
    selector = {"matchLabels": {"app": "estimatee"}}
    constraint = {"maxSkew": skew, "topologyKey": key, "whenUnsatisfiable": "DoNotSchedule", "labelSelector": selector}
    return {"topologySpreadConstraints": [constraint]}


@pytest.mark.parametrize(
    ("cpu", "memory", "pods", "most", "nodes", "placed"),
    [
        pytest.param(1000, 2000, [(10, 350, 1000, {})], 1000, 5, 10, id="cpu"),
        pytest.param(10000, 20000, [(20, 10, 100, {})], 1000, 2, 20, id="pod slots"),
        pytest.param(1000, 5000, [(8, 200, 1000, {"host_ports": [5555]})], 1000, 8, 8, id="host port"),
        pytest.param(1000, 5000, [(20, 500, 1000, {})], 5, 5, 10, id="limit"),
        pytest.param(1000, 5000, [(10, 50, 1000, {}), (10, 500, 1000, {})], 5, 5, 10, id="large pods first"),
        pytest.param(1000, 5000, [(8, 200, 200, spread(2, "kubernetes.io/hostname"))], 1000, 4, 8, id="host spread"),
        pytest.param(
            1000, 5000, [(8, 20, 100, spread(2, "topology.kubernetes.io/zone"))], 1000, 1, 2, id="zone spread"
        ),
    ],
)
def test_new_nodes_are_packed_as_upstream_packs_them(cpu, memory, pods, most, nodes, placed):
    group = {"resources": {"cpu": f"{cpu}m", "memory": memory, "pods": 10}, "max": 1000, "zone": "mars"}
    old = make_node("old", cpu="100m", memory=100, pods=10, labels={"topology.kubernetes.io/zone": "jupiter"})
    scaled = Scaled({"new": group}, nodes=[old], scaler="cluster-autoscaler")
    waiting = [
        PodView(make_pod(f"{kind}-{i}", cpu=f"{cpu}m", memory=memory, labels={"app": "estimatee"}, **fields))
        for kind, (number, cpu, memory, fields) in enumerate(pods)
        for i in range(number)
    ]
    estimator = scaled.scaling.scaler._estimator
    (option,) = estimator.options(["new"], waiting, most)
    assert (option.nodes, len(option.pods)) == (nodes, placed)
    assert {pod.requests["cpu"] for pod in option.pods} == {max(cpu for _, cpu, _, _ in pods)}


POD = PodView(make_pod(cpu="500m", memory="1000Mi"))
SHAPES = {"balanced": (8, "16000Mi"), "highmem": (8, "32000Mi"), "lowcpu": (4, "16000Mi")}


def option(group, nodes, pods):
    return Purchase(list(SHAPES).index(group), nodes, pods)


def chosen(names, options, *, prices=None, priorities=None, nodes=1):
    shapes = [
        make_node(name, cpu=cpu, memory=memory, price=(prices or {}).get(name))
        for name, (cpu, memory) in SHAPES.items()
    ]
    view = OfferingView(make_table(shapes), options, starting=nodes)
    implied = ClusterAutoscalerOptions(expander=names, priorities=priorities or {}).implied_plugins()
    plugins = [find(name).make(args) for name, args in implied.items()]
    scores = np.array([plugin.score_offerings((), view, NodeView(make_table([]))) for plugin in plugins])
    return view.names[best_of(scores).argmax()]


def test_least_waste_takes_the_group_that_leaves_the_smallest_share_idle():
    options = [option(name, 1, [POD]) for name in SHAPES]
    assert chosen(["least-waste"], options[:2]) == "balanced"
    assert chosen(["least-waste"], options) == "lowcpu"


def test_expanders_choose_by_what_they_are_called_after():
    options = [option("balanced", 3, [POD] * 5), option("highmem", 1, [POD] * 2), option("lowcpu", 2, [POD] * 5)]
    assert chosen(["most-pods"], options) == "balanced"
    assert chosen(["most-pods", "least-nodes"], options) == "lowcpu"
    assert chosen(["least-nodes"], options) == "highmem"
    assert chosen(["priority"], options, priorities={1: [".*"], 10: ["^high"]}) == "highmem"
    assert chosen(["priority"], options, priorities={1: ["nothing"]}) == "balanced"


def test_the_price_expander_weighs_money_against_what_it_buys():
    options = [option("balanced", 1, [POD] * 8), option("lowcpu", 2, [POD] * 8)]
    assert chosen(["price"], options, prices={"balanced": 1.0, "lowcpu": 0.4}, nodes=10) == "lowcpu"
    assert chosen(["price"], options, prices={"balanced": 0.3, "lowcpu": 0.4}, nodes=50) == "balanced"
