"""How endpoints are divided among zones: the numbers of upstream's own examples, and a whole cluster."""

from collections import Counter

import pytest

from ksched.cluster.controllers.services.topology_hints import Allocation, _moves, allocate
from ksched.testing import Cluster, make_node, make_pod

ZONE = "topology.kubernetes.io/zone"


def counted(moves):
    return {zone: len(takers) for zone, takers in moves.items()}, Counter(
        t for takers in moves.values() for t in takers
    )


@pytest.mark.parametrize(
    ("desired", "have", "gives", "takes"),
    [
        ({"a": 1.2, "b": 1.1, "c": 1.0}, {"a": 1, "b": 1, "c": 1}, {}, {}),
        # An endpoint stays in its zone even if the split would be slightly better with it elsewhere.
        ({"a": 5.1, "b": 5.1, "c": 5.8}, {"a": 16}, {"a": 10}, {"b": 5, "c": 5}),
        ({"a": 5.0, "b": 5.6, "c": 5.4}, {"a": 16}, {"a": 11}, {"b": 6, "c": 5}),
        ({"a": 5.0, "b": 5.6, "c": 5.4}, {"b": 8, "c": 8}, {"b": 2, "c": 3}, {"a": 5}),
        ({"a": 5.0, "b": 5.0, "c": 5.0}, {"a": 6, "b": 6, "c": 6}, {}, {}),
    ],
)
def test_zones_with_too_many_endpoints_give_to_those_that_lack_most(desired, have, gives, takes):
    allocations = {zone: Allocation(amount, 99) for zone, amount in desired.items()}
    assert counted(_moves(allocations, Counter(have))) == (gives, takes)


def test_no_endpoint_may_get_a_fifth_more_than_its_share():
    assert allocate({"a": 0.3, "b": 0.4, "c": 0.3}, 2) is None  # three zones need three endpoints
    assert allocate({"a": 0.45, "b": 0.55}, 2) == {"a": Allocation(1.0, 1), "b": Allocation(1.1, 1)}
    assert allocate({"a": 0.35, "b": 0.35, "c": 0.3}, 10) == {
        "a": Allocation(3.5, 4),
        "b": Allocation(3.5, 4),
        "c": Allocation(3.0, 4),
    }
    assert allocate({"a": 0.9, "b": 0.1}, 2) is None  # b would get half of all for a tenth of the requests
    assert allocate({}, 5) is None


def hints(cluster):
    """Zone of the endpoint and zone it is for, counted."""
    found = Counter()
    for one in cluster.api.lookup.every("endpointslices.discovery.k8s.io"):
        for end in one.endpoints:
            found[end.zone, end.hints.for_zones[0].name if end.hints else None] += 1
    return found


def test_the_controller_divides_endpoints_by_the_processors_of_zones_and_again_when_these_change():
    nodes = [make_node(f"n{i}", cpu=4, labels={ZONE: "aab"[i]}) for i in range(3)]
    cluster = Cluster(nodes)
    cluster.apply("""
apiVersion: v1
kind: Service
metadata: {name: web, annotations: {service.kubernetes.io/topology-mode: Auto}}
spec: {selector: {app: web}, ports: [{port: 80}]}
""")
    pods = [make_pod(f"web-{i}", cpu=1, labels={"app": "web"}, node_selector={ZONE: "abbbb"[i]}) for i in range(5)]
    cluster.apply(pods)
    cluster.until(lambda cluster: sum(hints(cluster).values()) == 5)
    # Zone a has two of three processors, but one of five endpoints: it should have 3.3.
    assert hints(cluster) == {("a", "a"): 1, ("b", "a"): 2, ("b", "b"): 2}
    cluster.apply(make_node("n3", cpu=8, labels={ZONE: "b"}))
    cluster.run(cluster.kernel.now + 10**9)
    # Now b has three of five: it should have three endpoints.
    assert hints(cluster) == {("a", "a"): 1, ("b", "a"): 1, ("b", "b"): 3}
    cluster.apply(make_node("n4", cpu=4))
    cluster.run(cluster.kernel.now + 10**9)
    assert hints(cluster) == {("a", None): 1, ("b", None): 4}, "a node without a zone leaves the shares unknown"
