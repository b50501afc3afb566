"""Cases of cluster-autoscaler/estimator/binpacking_estimator_test.go."""

from __future__ import annotations

import pytest

from ksched.tables import PodView
from ksched.testing import make_node, make_pod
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
