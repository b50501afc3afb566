"""An explanation begins with the nodes that the pod selects and tolerates."""

import pytest
import yaml

import ksched
from ksched.testing import make_node, make_pod

TAINT = "dedicated=data:NoSchedule"
TERM = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "db"}}}
APART = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}}
DATA_ROLE = {"matchExpressions": [{"key": "role", "operator": "In", "values": ["data"]}]}
ON_DATA = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [DATA_ROLE]}}}


def pools():
    data = [make_node(f"data-{i}", memory="16Gi", labels={"role": "data"}, taints=[TAINT]) for i in (1, 2)]
    return [*data, *(make_node(f"general-{i}", memory="16Gi") for i in (1, 2, 3))]


def replica(name, node=None, memory="10Gi", **spec):
    return make_pod(name, memory=memory, labels={"app": "db"}, node_name=node, **{"affinity": APART, **spec})


@pytest.mark.parametrize("choice", [{"node_selector": {"role": "data"}}, {"affinity": APART | ON_DATA}])
def test_the_pods_own_pool_leads_although_it_has_more_obstacles(choice):
    placed = [replica("db-1", "data-1"), replica("db-2", "data-2", memory="12Gi")]
    explanation = ksched.explain([*pools(), *placed, replica("new", tolerations=[TAINT], **choice)], "new")
    assert explanation.intended == {"data-1", "data-2"}
    assert next(iter(explanation.nearest)) == "data-1"
    assert "data-1" in explanation.answer and "InterPodAffinity" in explanation.answer
    assert "general" not in explanation.answer


def test_a_reserved_pool_does_not_lead(cli, tmp_path):
    placed = [replica(f"db-{i}", f"general-{i}", memory="10Gi" if i < 3 else "1Gi") for i in (1, 2, 3)]
    file = tmp_path / "cluster.yaml"
    file.write_text(yaml.safe_dump_all(obj.to_dict() for obj in [*pools(), *placed, replica("new")]))
    said = cli("explain", "-f", str(file), "--pod", "new").out
    headline, _, rest = said.partition("Rejected")
    rejected, _, advice = rest.partition("To fit on ")
    assert "general-3" in headline and "dedicated" not in headline
    assert rejected.index("NodeResourcesFit") < rejected.index("TaintToleration")
    assert advice.startswith("general-3")


def test_a_shortage_everywhere_is_measured_on_the_pods_own_pool():
    pod = make_pod("new", memory="20Gi", node_selector={"role": "data"}, tolerations=[TAINT])
    shortage = ksched.explain([*pools(), replica("db-1", "data-1"), replica("db-2", "data-2"), pod], "new").shortage
    assert (shortage.node, shortage.free, shortage.nodes) == ("data-1", 6 << 30, 2)


def test_the_taint_leads_if_the_pod_tolerates_no_node_that_it_selects():
    placed = [replica("db-1", "data-1"), replica("db-2", "data-2")]
    answer = ksched.explain([*pools(), *placed, replica("new", node_selector={"role": "data"})], "new").answer
    assert "data-1" in answer and "dedicated" in answer


def test_the_selector_leads_if_it_selects_no_node():
    answer = ksched.explain([*pools(), make_pod("new", node_selector={"role": "cache"})], "new").answer
    assert "general-1" in answer and "role=cache" in answer


def test_a_request_for_a_device_selects_the_nodes_that_have_one():
    fpga = {"example.com/fpga": 1}
    nodes = [make_node("plain"), make_node("special", resources=fpga, taints=[TAINT])]
    answer = ksched.explain([*nodes, make_pod("new", requests=fpga, limits=fpga)], "new").answer
    assert "special" in answer and "dedicated" in answer
