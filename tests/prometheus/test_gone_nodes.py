"""The labels of a node that the snapshot lacks never contradict what is known of it."""

import pytest

from ksched.traces.prometheus.gone_nodes import GoneNodes, Machine, Size
from ksched.traces.prometheus.label_evidence import PodSelectors, Requirement
from ksched.traces.prometheus.spelling import Spelling

ZONE = "topology.kubernetes.io/zone"
DISK_ZONE = "topology.ebs.csi.aws.com/zone"
ZONE_ID = "topology.k8s.aws/zone-id"
TYPE = "node.kubernetes.io/instance-type"
BETA_TYPE = "beta.kubernetes.io/instance-type"
FAMILY = "karpenter.k8s.aws/instance-family"
ARCH = "kubernetes.io/arch"
POOL = "karpenter.sh/nodepool"


def machine(name, cpu, labels):
    return Machine(name, Size.of({"cpu": str(cpu), "memory": f"{4 * cpu}Gi"}), labels, ())


def present(name, cpu, zone, kind, arch, pool):
    labels = {ZONE: zone, DISK_ZONE: zone, ZONE_ID: f"id-{zone}", TYPE: kind, BETA_TYPE: kind, ARCH: arch}
    return machine(name, cpu, labels | {FAMILY: kind.partition(".")[0], POOL: pool, "team": f"of-{pool}"})


NODES = GoneNodes([present("a", 4, "z1", "m5.xl", "amd64", "web"), present("b", 8, "z2", "m7g.2xl", "arm64", "batch")])


def required(key, operator, *values):
    return (Requirement(key, operator, values),)


@pytest.mark.parametrize(
    ("cpu", "known", "selectors", "expected"),
    [
        (4, {ZONE: "z2"}, [], {DISK_ZONE: "z2", ZONE_ID: "id-z2", TYPE: "m5.xl"}),
        (4, {ZONE: "z3"}, [], {DISK_ZONE: "z3", ZONE_ID: None}),
        (4, {}, [[required(DISK_ZONE, "In", "z3")]], {ZONE: "z3", DISK_ZONE: "z3", ZONE_ID: None}),
        (4, {}, [[required(ZONE, "NotIn", "z1")]], {ZONE: "z2", DISK_ZONE: "z2"}),
        (4, {}, [[required(ZONE, "In", "z2", "z3")], [required(DISK_ZONE, "In", "z1", "z3")]], {ZONE: "z3"}),
        (4, {ZONE: "z2"}, [[required(ZONE, "In", "z1"), required("ssd", "Exists")]], {ZONE: "z2", "ssd": ""}),
        (4, {ZONE: "z2"}, [[required(ZONE, "In", "z1")]], {ZONE: "z2"}),
        (4, {TYPE: "m6.xl"}, [], {BETA_TYPE: "m6.xl", FAMILY: None, POOL: "web"}),
        (4, {}, [[required(ARCH, "In", "arm64")]], {ARCH: "arm64", TYPE: None, FAMILY: None}),
        (4, {POOL: "batch"}, [], {"team": "of-batch", TYPE: "m5.xl", ARCH: "amd64"}),
        (4, {POOL: "former"}, [], {"team": None, TYPE: "m5.xl"}),
        (2, {ZONE: "z2"}, [], {POOL: "batch", DISK_ZONE: "z2", TYPE: None, BETA_TYPE: None}),
        (4, {}, [[required("team", "DoesNotExist")], [required("rank", "Gt", "4")]], {"team": None, "rank": "5"}),
    ],
)
def test_dependent_labels_follow_the_evidence(cpu, known, selectors, expected):
    labels = NODES.complete(machine("gone", cpu, known), list(map(tuple, selectors)), ()).labels
    assert {key: labels.get(key) for key in expected} == expected


def test_a_label_that_the_series_would_have_shown_is_not_copied():
    assert "team" not in NODES.complete(machine("gone", 4, {}), [], ["team"]).labels


def test_a_volume_tells_the_zone_unless_it_is_newer_than_the_pod():
    terms = [{"matchExpressions": [{"key": DISK_ZONE, "operator": "In", "values": ["z2"]}]}]
    volume = {"kind": "PersistentVolume", "metadata": {"name": "pv", "creationTimestamp": "1970-01-01T00:01:00Z"}}
    volume["spec"] = {"nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}
    claim = {"kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec": {"volumeName": "pv"}}
    pod = {"kind": "Pod", "metadata": {}, "spec": {"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]}}
    selectors = PodSelectors([volume, claim])
    assert list(selectors.of(pod, 90)) == [(required(DISK_ZONE, "In", "z2"),)]
    assert not list(selectors.of(pod, 30))


@pytest.mark.parametrize(("effect", "expected"), [("noschedule", "Standard_D4"), ("NoSchedule", "standard_d4")])
def test_labels_get_the_snapshots_spelling_only_from_a_server_that_changes_case(effect, expected):
    series = [{"effect": effect}, {"label_node_kubernetes_io_instance_type": "standard_d4"}]
    Spelling([{"metadata": {"labels": {TYPE: "Standard_D4"}}}]).restore(series)
    assert series == [{"effect": "NoSchedule"}, {"label_node_kubernetes_io_instance_type": expected}]
