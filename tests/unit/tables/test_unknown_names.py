"""Names that plugins read and no node has are noted once, with the place, and the name that was meant."""

import numpy as np
import pytest

from ksched.objects import Pod
from ksched.objects.gpu import GPU_MILLI
from ksched.tables import NodeView, PodView, noting_unknown_names
from ksched.tables.known_names import KnownNames
from ksched.testing import make_node, make_pod, make_table
from tests.unit.messages import Mentions

TABLE = make_table([make_node("n1", cpu=4, memory="8Gi", gpus=1, labels={"topology.kubernetes.io/zone": "a"})])


class Policy:
    def free(self, name):
        return NodeView(TABLE).free(name)

    def label(self, name):
        return NodeView(TABLE).label(name)


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("memroy", '"memory"?'),
        ("Memory", '"memory"?'),
        ("amd.com/gpu", '"gpu", which counts whole GPUs under any name?'),
        ("gpus", '"gpu", which counts whole GPUs under any name?'),
    ],
)
def test_a_resource_no_node_has_reads_as_zero_and_names_the_one_that_was_meant(typed, meant):
    with noting_unknown_names() as noted:
        assert Policy().free(typed).tolist() == [0]
        Policy().free(typed)
    (one,) = noted.values()
    assert one.sentence(TABLE).startswith(f'no node has a resource "{typed}"; did you mean {meant} (Policy.free, ')


def test_what_resembles_nothing_gets_no_guess():
    with noting_unknown_names() as noted:
        Policy().free("example.com/fpga")
        Policy().label("topology.kubernetes.io/rack")
    resource, label = (one.sentence(TABLE) for one in noted.values())
    assert ": it reads as 0 everywhere; nodes have: alibabacloud.com/gpu-" in resource
    assert ': it reads as "" everywhere; nodes have: ' in label


def test_labels_are_compared_by_what_follows_the_domain():
    with noting_unknown_names() as noted:
        Policy().label("example.org/zone")
        NodeView(TABLE).per_label("failure-domain.beta.kubernetes.io/zoen", bool, np.bool_)
    assert all('did you mean "topology.kubernetes.io/zone"?' in one.sentence(TABLE) for one in noted.values())
    assert len(noted) == 2


def test_names_that_are_there_are_not_noted_and_nothing_is_outside_the_context():
    Policy().free("memroy")
    with noting_unknown_names() as noted:
        Policy().free("memory")
        Policy().label("topology.kubernetes.io/zone")
        PodView(make_pod(cpu=1)).request("cpu")
    assert not noted


def test_a_request_that_a_pod_does_not_have_is_noted():
    with noting_unknown_names() as noted:
        assert PodView(make_pod(cpu=1)).request("memroy") == 0
    assert ("resource", "memroy") in noted


def test_an_estimate_that_a_pod_does_not_have_is_noted():
    with noting_unknown_names() as noted:
        assert PodView(make_pod(cpu=1)).estimated_run_s is None
    (one,) = noted.values()
    assert one.sentence(TABLE) == Mentions("run time", "replay", "estimates")


def test_a_loop_over_many_pods_gets_the_original_labels_in_the_end():
    pod = PodView(make_pod(labels={"app": "web"}))
    with noting_unknown_names() as noted:
        noted.maps_left = 2
        read = [pod.labels for _ in range(3)]
    assert read == [{"app": "web"}] * 3
    assert [labels is pod.pod.metadata.labels for labels in read] == [False, False, True]


def test_limits_add_up_as_requests_do_and_overhead_needs_a_limit():
    def container(name, cpu):
        return {"name": name, "resources": {"limits": {"cpu": cpu}}}

    spec = {
        "containers": [container("a", "1"), container("b", "500m"), {"name": "c"}],
        "initContainers": [container("init", "1")],
        "overhead": {"cpu": "100m", "memory": "1Gi"},
    }
    pods = [Pod.model_validate({"metadata": {"name": name}, "spec": spec}) for name in "pq"]
    table = make_table([make_node("full"), make_node("empty")], [(pod, "full") for pod in pods])
    with noting_unknown_names() as noted:
        assert NodeView(table).limits("cpu").tolist() == [3200, 0]
        assert PodView(pods[0]).limit("memory") == 0
    assert list(noted) == [("limit", "memory")]


@pytest.mark.parametrize(
    ("read", "present", "meant"),
    [
        ("disk", "ephemeral-storage", "ephemeral-storage"),
        ("disk_gb", "ephemeral-storage", "ephemeral-storage"),
        ("ephemeral_storage", "ephemeral-storage", "ephemeral-storage"),
        ("mem", "pods", "memory"),
        ("CPU", "pods", "cpu"),
        ("fpga", "example.com/fpga", "example.com/fpga"),
        ("example.com/fgpa", "example.com/fpga", "example.com/fpga"),
        ("nvidia.com/gpu", GPU_MILLI, None),
        ("nvidia.com/gpus", GPU_MILLI, "gpu"),
        ("GPUs", "amd.com/gpu", "gpu"),
        (GPU_MILLI, "nvidia.com/gpu", "gpu"),
        ("disk", "pods", None),
        ("gpu", "pods", None),
        ("nvidia.com/gpu", "pods", None),
        ("amd.com/gpu", "nvidia.com/gpu", None),
        ("example.com/gpu-memory", GPU_MILLI, None),
        ("nvidia.com/mig-1g.5gb", "nvidia.com/mig-2g.10gb", None),
        ("hugepages-1Gi", "hugepages-2Mi", None),
    ],
)
def test_a_resource_is_misnamed_only_if_the_input_has_a_similar_one(read, present, meant):
    known = KnownNames(TABLE)
    known.names["resource"] = {"cpu", "memory", present}
    fix = known.resource_correction("resource", read)
    assert f'"{meant}"' in fix if meant else fix == ""
