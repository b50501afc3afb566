"""Objects that a real api-server accepts and the model does not never make capacity look free."""

from __future__ import annotations

import pytest

from ksched.live.parsing import UNUSABLE, Parser
from ksched.objects import Node, Pod
from ksched.objects.apis.devices import ResourceClaim
from ksched.objects.core.storage import PersistentVolume
from ksched.tables import NodeTable, NodeView, PodView
from ksched.testing import make_node
from tests.live_cluster import GPU_INDEX, GPU_MILLI


def pod(name="odd", requests=None, limits=None, annotations=None, **spec):
    resources = {"requests": {"cpu": "3", **(requests or {})}, "limits": limits or {}}
    return {
        "metadata": {"name": name, "namespace": "default", "uid": name, "annotations": annotations or {}},
        "spec": {"containers": [{"name": "c", "resources": resources}], **spec},
    }


def node_with(*documents) -> tuple[NodeView, list[str]]:
    table, warnings = NodeTable(), []
    table.add_node(make_node("n0", cpu=4, memory="8Gi", gpus=2))
    for document in documents:
        table.add_pod(PodView(Parser(warnings.append).parse(Pod, document)), "n0")
    return NodeView(table), warnings


@pytest.mark.parametrize(
    ("odd", "free_gpus"),
    [
        ({"limits": {"memory": "1e10002"}}, [1000, 1000]),
        ({"requests": {GPU_MILLI: "1500"}}, [0, 0]),
        ({"requests": {GPU_MILLI: "300"}, "annotations": {GPU_INDEX: "x"}}, [700, 1000]),
        ({"requests": {GPU_MILLI: "2000"}, "annotations": {GPU_INDEX: "0"}}, [0, 0]),
        ({"annotations": {"ksched.dev/gang-min": "9" * 5000}}, [1000, 1000]),
        ({"volumes": [{"name": "v", "emptyDir": {"sizeLimit": "1e10002"}}], "tolerations": 7}, [1000, 1000]),
    ],
)
def test_a_bound_pod_keeps_its_requests(odd: dict, free_gpus: list[int]) -> None:
    node, warnings = node_with(pod(nodeName="n0", **odd))
    assert node.free("cpu").tolist() == [1000]
    assert node.devices.free[0].tolist() == free_gpus
    assert [warning.partition(" is ")[0] for warning in warnings] == ["Pod default/odd"]


@pytest.mark.parametrize("memory", ["1e10002", "7Ei"])
def test_huge_requests_do_not_overflow(memory: str) -> None:
    node, _ = node_with(*(pod(name, {"memory": memory}, nodeName="n0") for name in "ab"))
    assert node.free("memory")[0] < 0


def test_a_pod_whose_requests_make_no_sense_fills_its_node() -> None:
    node, (warning,) = node_with(pod(requests={"nvidia.com/gpu": "1", "amd.com/gpu": "1"}, nodeName="n0"))
    assert node.free("pods")[0] < 0
    assert warning.startswith("Pod default/odd is taken to fill node n0: a pod asks for GPUs in one way only")


def test_a_pending_pod_carries_its_error() -> None:
    parsed = Parser(print).parse(Pod, pod(requests={GPU_MILLI: "1500"}, schedulerName="mine"))
    assert parsed.spec.scheduler_name == "mine"
    assert "1500 is neither below 1000" in parsed.metadata.annotations[UNUSABLE]


def test_the_amounts_of_a_node_are_capped() -> None:
    table, allocatable = NodeTable(), {"cpu": "4", "memory": "1e10002", "nvidia.com/gpu": "1e12"}
    table.add_node(Parser(print).parse(Node, {"metadata": {"name": "n0"}, "status": {"allocatable": allocatable}}))
    node = NodeView(table)
    assert [node.allocatable(name)[0] for name in allocatable] == [4000, 2**51, 1024]


def test_an_allocated_claim_keeps_its_devices_and_other_kinds_are_ignored() -> None:
    warnings = []
    status = {"allocation": {"devices": {"results": [{"driver": "d", "pool": "p", "device": "gpu-0"}]}}}
    claim = Parser(warnings.append).parse(ResourceClaim, {"metadata": {"name": "c"}, "spec": 7, "status": status})
    assert claim.status.allocation.devices.results[0].device == "gpu-0"
    assert Parser(warnings.append).parse(PersistentVolume, {"metadata": {"name": "v"}, "spec": 7}) is None
    assert warnings[1].startswith("PersistentVolume v is ignored: spec: ")
