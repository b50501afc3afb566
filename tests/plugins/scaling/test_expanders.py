"""Cases of the tests of upstream's expanders."""

import numpy as np
import pytest
import yaml

from ksched.experiments.inspection.manifests.dump_format import import_dump
from ksched.features.autoscaling.fleet import NodeGroup, shape_of
from ksched.features.autoscaling.plugins import best_of
from ksched.framework.configure.registry import find
from ksched.framework.extensions.scaling import OfferingView, Purchase
from ksched.runs.scaler_options.cluster_autoscaler import ClusterAutoscalerOptions
from ksched.tables import NodeView, PodView
from ksched.testing import make_node, make_pod, make_table
from ksched.traces.replaying.nodes import cluster_nodes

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


def reserving(name, cpu, memory, usable_cpu, usable_memory):
    node = make_node(name, cpu=usable_cpu, memory=usable_memory, price=0.1)
    return node.replaced(
        status=node.status.replaced(capacity=make_node(name, cpu=cpu, memory=memory).status.allocatable)
    )


def best(name, shapes, purchases):
    scores = (
        find(name).make({}).score_offerings((), OfferingView(make_table(shapes), purchases), NodeView(make_table([])))
    )
    return shapes[scores.argmax()].name


SMALL, LARGE = reserving("small", 2, "8Gi", "1930m", "6200Mi"), reserving("large", 8, "30Gi", "7910m", "26900Mi")


@pytest.mark.parametrize("source", ["nodes", "groups", "trace"])
def test_least_waste_counts_what_a_node_reserves_as_waste(tmp_path, source):
    shapes = [SMALL, LARGE]
    if source == "trace":
        (tmp_path / "dump.yaml").write_text(yaml.safe_dump_all(one.to_dict() for one in (*shapes, make_pod("p"))))
        known = {node.name: node for node in cluster_nodes(import_dump([tmp_path / "dump.yaml"]))}
        shapes = [known["small"], known["large"]]
    if source != "nodes":
        shapes = [shape_of(node.name, NodeGroup(like=node.name, max=9), {node.name: node}) for node in shapes]
    pods = [PodView(make_pod(cpu="900m", memory="3Gi"))] * 7
    assert best("LeastWasteExpander", shapes, [Purchase(0, 4, pods), Purchase(1, 1, pods)]) == "large"


def test_the_size_that_the_price_expander_prefers_is_a_capacity():
    shapes = [reserving("two", 2, "4Gi", 1, "4Gi"), reserving("one", 1, "4Gi", "600m", "4Gi")]
    assert best("PriceExpander", shapes, [Purchase(0, 1, [POD]), Purchase(1, 1, [POD])]) == "one"
