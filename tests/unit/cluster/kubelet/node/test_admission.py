"""What a node refuses although it was bound there, with upstream's reasons."""

from __future__ import annotations

from typing import Any

import pytest

from ksched.cluster.kubelet.node.admission import is_refusal
from ksched.testing import make_node, make_pod
from tests.unit.cluster.harness import History, cluster

ELSEWHERE = {"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "disk", "operator": "DoesNotExist"}]}]}}
AFFINITY = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": ELSEWHERE["required"]}}
REFUSED = [
    ({"cpu": 9}, "OutOfcpu", "Node didn't have enough resource: cpu, requested: 9000, used: 100, capacity: 4000"),
    ({"node_selector": {"disk": "hdd"}}, "NodeAffinity", "node(s) didn't match Pod's node affinity/selector"),
    ({"affinity": AFFINITY}, "NodeAffinity", "node(s) didn't match Pod's node affinity/selector"),
    ({"host_ports": [80]}, "NodePorts", "node(s) didn't have free ports for the requested pod ports"),
    ({"tolerations": ["mine:NoSchedule"]}, "TaintToleration", "node(s) had taints that the pod didn't tolerate"),
]


@pytest.mark.parametrize(("pod", "reason", "message"), REFUSED)
def test_a_pod_is_refused_with_upstreams_reason(pod: dict[str, Any], reason: str, message: str) -> None:
    made = cluster(scheduler=None, nodes=0)
    made.client.create(make_node("n0", labels={"disk": "ssd"}, taints=["mine:NoExecute"]))
    history = History(made)
    made.client.create(make_pod("first", cpu="100m", host_ports=[80], node_name="n0", tolerations=["mine"]))
    made.client.create(make_pod("second", node_name="n0", **{"tolerations": ["mine"]} | pod))
    made.run(0)
    statuses = {row[3].rpartition("/")[2]: row[4]["status"] for row in history.of("pods/") if row[4]}
    assert statuses["first"]["phase"] == "Running"
    assert (statuses["second"]["phase"], statuses["second"]["reason"]) == ("Failed", reason)
    assert statuses["second"]["message"].endswith(message)
    assert is_refusal(reason)
