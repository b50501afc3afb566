"""NetworkOverhead against the values in the tests of kubernetes-sigs/scheduler-plugins, and TrafficLocality."""

import pytest

from ksched.framework import Cycle
from ksched.objects.wellknown import REGION_LABEL, WORKLOAD_ANNOTATION, ZONE_LABEL
from ksched.tables import NodeView, PodView
from ksched.tables.network import Distances, Link, Network, showing_network
from ksched.testing import make_node, make_pod, make_table
from ksched_plugins.network.network_overhead import NetworkOverhead
from ksched_plugins.network.traffic_locality import TrafficLocality

PAIRS = {("Z1", "Z2"): 5_000_000, ("Z3", "Z4"): 10_000_000, ("west", "east"): 20_000_000}


def links(pod):
    """p1 calls p2, which calls p3."""
    called, caller = (f"p{int(pod.job[1]) + step}" for step in (1, -1))
    peers = [Link(called, [("default", called)], 1, 1, 0), Link(caller, [("default", caller)], 1, 0, 1)]
    return [("default", pod.job)], peers


def ask(method, service, placed, wanted=1):
    def pod(name, job):
        return make_pod(name, annotations={WORKLOAD_ANNOTATION: job})

    labels = [{REGION_LABEL: "west" if n < 4 else "east", ZONE_LABEL: f"Z{n // 2 + 1}"} for n in range(8)]
    nodes = [make_node(f"n{n}", labels=own) for n, own in enumerate(labels, 1)]
    table = make_table(nodes, [(pod(f"old{n}", job), f"n{node}") for n, (job, node) in enumerate(placed)])
    view = PodView(pod("new", service))
    with showing_network(Network(links, lambda jobs: wanted, Distances(pairs=PAIRS))):
        return method(Cycle(table, view, 0, 0), view, NodeView(table))


@pytest.mark.parametrize(
    ("service", "sums", "scores"),
    [
        ("p1", [20, 20, 20, 20, 0, 1, 10, 10], [0, 0, 0, 0, 100, 95, 50, 50]),
        ("p2", [0, 1, 5, 5, 20, 20, 20, 20], [100, 95, 75, 75, 0, 0, 0, 0]),
        ("p3", [0] * 8, [0] * 8),
    ],
)
def test_upstreams_scores(service, sums, scores):
    plugin = NetworkOverhead(NetworkOverhead.Args())
    raw = ask(plugin.score, service, [("p1", 2), ("p2", 5), ("p3", 1)])
    assert raw.tolist() == sums
    assert plugin.normalizer.apply(raw, plugin.normalizer.inputs(raw)).tolist() == scores


@pytest.mark.parametrize(
    ("service", "limit", "passing"),
    [("p1", 0, [5, 6]), ("p2", 0, [7, 8]), ("p1", 10, [5, 6, 7, 8]), ("p3", 0, range(1, 9))],
)
def test_upstreams_filter(service, limit, passing):
    plugin = NetworkOverhead(NetworkOverhead.Args(maxNetworkCost=limit))
    (rejected,) = ask(plugin.filter, service, [("p1", 2), ("p2", 5), ("p3", 8)]).values()
    assert [node for node in range(1, 9) if not rejected[node - 1]] == list(passing)


@pytest.mark.parametrize(("there", "share", "joins"), [(2, 1, True), (3, 1, False), (1, 0.5, True), (2, 0.5, False)])
def test_locality_follows_peers_up_to_the_share_of_one_node(there, share, joins):
    plugin = TrafficLocality(TrafficLocality.Args(maxNodeShare=share))
    scores = ask(plugin.score, "p2", [("p1", 5)] * 4 + [("p2", 5)] * there, wanted=4)
    assert (scores.argmax() == 4) == joins
