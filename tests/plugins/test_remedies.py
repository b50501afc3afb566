"""What the plugins say would have to change for a pod to fit on a node: the numbers and names somebody needs."""

from __future__ import annotations

import pytest

from ksched.experiments.inspection.manifests.explain import explain_objects
from ksched.framework import Cycle
from ksched.objects import KubeObject, read_manifests
from ksched.objects.gpu import GPU_INDEX_ANNOTATION
from ksched.tables import NodeView, PodView
from ksched.testing import make_node, make_pod, make_table
from ksched_plugins.gpu.gpu_share import GpuShare, GpuShareArgs
from ksched_plugins.kubernetes.node_name import NodeName
from tests.storage_factories import (
    DRIVER,
    claim_volume,
    make_claim,
    make_csi_node,
    make_storage_class,
    make_volume,
)
from tests.unit.messages import Mentions

NODE = """
apiVersion: v1
kind: Node
metadata: {name: "n", labels: {kubernetes.io/hostname: "n", topology.kubernetes.io/zone: a, disk: hdd}}
spec: {%s}
status: {allocatable: {cpu: "4", memory: 8Gi, pods: "10"}}
---
apiVersion: v1
kind: Node
metadata: {name: m, labels: {kubernetes.io/hostname: m, topology.kubernetes.io/zone: b}}
status: {allocatable: {cpu: "4", memory: 8Gi, pods: "10"}}
"""
OTHER = """
---
apiVersion: v1
kind: Pod
metadata: {name: other%d, namespace: default, labels: {app: web}}
spec:
  nodeName: "n"
  containers: [{name: c, image: i, resources: {requests: {cpu: 3}}, ports: [{containerPort: 80, hostPort: %d}]}]
  %s
"""
POD = """
---
apiVersion: v1
kind: Pod
metadata: {name: pod, namespace: default, labels: {app: web}}
spec: {containers: [{name: c, image: i, %s}], %s}
"""
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
TERM = "[{topologyKey: topology.kubernetes.io/zone, labelSelector: {matchLabels: {app: %s}}}]"

CASES = {
    "resources that are short": (
        {"container": "resources: {requests: {cpu: 1500m, memory: 9Gi}}"},
        "NodeResourcesFit",
        [
            Mentions("cpu", "500m more", "1500m", "1000m", "4000m", "3000m", "default/other0 3000m"),
            Mentions("memory", "1Gi more", "9Gi", "8Gi", "larger node"),
        ],
    ),
    "taints": (
        {"node": "taints: [{key: gpu, value: t4, effect: NoSchedule}, {key: old, effect: NoExecute}]"},
        "TaintToleration",
        [
            Mentions("gpu=t4:NoSchedule", "toleration"),
            Mentions("old:NoExecute", "toleration"),
        ],
    ),
    "a cordon": (
        {"node": "unschedulable: true"},
        "NodeUnschedulable",
        [Mentions("uncordon", "node.kubernetes.io/unschedulable:NoSchedule")],
    ),
    "a node selector": (
        {"spec": "nodeSelector: {disk: ssd, rack: r1}"},
        "NodeAffinity",
        [
            Mentions("nodeSelector", "disk=ssd", "disk=hdd"),
            Mentions("nodeSelector", "rack=r1", "none"),
        ],
    ),
    "node affinity": (
        {
            "spec": "affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: "
            "[{matchExpressions: [{key: disk, operator: In, values: [ssd, nvme]}]}, "
            "{matchExpressions: [{key: rack, operator: Exists}]}]}}}"
        },
        "NodeAffinity",
        [Mentions("disk In [ssd, nvme]", "disk=hdd", "or", "rack Exists", "none")],
    ),
    "a host port": (
        {"container": "ports: [{containerPort: 1, hostPort: 8080}, {containerPort: 2, hostPort: 81}]"},
        "NodePorts",
        [Mentions("8080/TCP", "default/other0")],
    ),
    "a zone that has too many": (
        {
            "spec": "topologySpreadConstraints: [{maxSkew: 1, topologyKey: topology.kubernetes.io/zone, "
            "whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: web}}}]"
        },
        "PodTopologySpread",
        [Mentions("zone=a", "1", "zone=b", "0", "maxSkew 1", "zone=b")],
    ),
    "a label to spread by": (
        {
            "spec": "topologySpreadConstraints: [{maxSkew: 1, topologyKey: rack, whenUnsatisfiable: DoNotSchedule, "
            "labelSelector: {matchLabels: {app: web}}}]"
        },
        "PodTopologySpread",
        [Mentions("label rack", "spread")],
    ),
    "no pod to be near": (
        {"spec": f"affinity: {{podAffinity: {{{REQUIRED}: {TERM % 'db'}}}}}"},
        "InterPodAffinity",
        [Mentions("pod affinity", "no pod", "default", "app=db")],
    ),
    "a pod to be away from": (
        {"spec": f"affinity: {{podAntiAffinity: {{{REQUIRED}: {TERM % 'web'}}}}}"},
        "InterPodAffinity",
        [Mentions("pod anti-affinity", "default/other0", "zone=a")],
    ),
    "a pod that wants to be alone": (
        {
            "other": f"affinity: {{podAntiAffinity: {{{REQUIRED}: {TERM % 'web'}}}}}",
        },
        "InterPodAffinity",
        [Mentions("anti-affinity of default/other0", "zone=a")],
    ),
}


def cluster(node: str = "", other: str = "", container: str = "", spec: str = "") -> list[KubeObject]:
    return list(read_manifests(NODE % node + OTHER % (0, 8080, other) + POD % (container, spec)))


@pytest.mark.parametrize("case", CASES)
def test_the_plugin_says_what_would_have_to_change(case: str) -> None:
    given, plugin, expected = CASES[case]
    said = explain_objects(cluster(**given), "default/pod", fit_on=["n"]).obstacles["n"]
    assert {o.plugin: list(o.remedies) for o in said}[plugin] == expected


def test_devices_that_are_missing_are_counted() -> None:
    holder = make_pod("holder", gpu_milli=600, annotations={GPU_INDEX_ANNOTATION: "0"})
    table = make_table([make_node("n", gpus=2)], [(holder, "n")])
    pod = PodView(make_pod("pod", gpu_milli=2000))
    said = GpuShare(GpuShareArgs()).remedy(Cycle(table, pod, now=0, seed=0), pod, NodeView(table))
    assert said == [Mentions("1 more", "1000 milli", "400, 1000")]


def test_the_name_of_the_only_node_is_told() -> None:
    table = make_table([make_node("n")])
    pod = PodView(make_pod("pod", node_name="m"))
    said = NodeName().remedy(Cycle(table, pod, now=0, seed=0), pod, NodeView(table))
    assert said == ["the pod's spec.nodeName is m"]


ZONE = "topology.kubernetes.io/zone"
EBS = {"awsElasticBlockStore": {"volumeID": "vol-1"}}
HERE = make_node("n", labels={ZONE: "a"})
VOLUMES: dict[str, tuple[list[KubeObject], str, list[Mentions]]] = {
    "a volume of another zone": (
        [
            HERE,
            make_pod("pod", volumes=claim_volume("c")),
            make_claim("c", volume="v"),
            make_volume("v", claim="c", labels={ZONE: "b__c"}),
        ],
        "VolumeZone",
        [Mentions(ZONE, "b or c", "a")],
    ),
    "a disk somebody uses": (
        [
            HERE,
            make_pod("other", node_name="n", volumes=[{"name": "d", **EBS}]),
            make_pod("pod", volumes=[{"name": "d", **EBS}]),
        ],
        "VolumeRestrictions",
        [Mentions("awsElasticBlockStore", "vol-1")],
    ),
    "a claim for one pod": (
        [
            HERE,
            make_pod("other", node_name="n", volumes=claim_volume("c")),
            make_pod("pod", volumes=claim_volume("c")),
            make_claim("c", volume="v", modes=["ReadWriteOncePod"]),
            make_volume("v", claim="c"),
        ],
        "VolumeRestrictions",
        [Mentions("ReadWriteOncePod", "claim c")],
    ),
    "too many disks": (
        [
            make_node("n", resources={"attachable-volumes-aws-ebs": 1}),
            make_pod("other", node_name="n", volumes=[{"name": "d", "awsElasticBlockStore": {"volumeID": "vol-2"}}]),
            make_pod("pod", volumes=[{"name": "d", **EBS}]),
        ],
        "EBSLimits",
        [Mentions("1", "awsElasticBlockStore", "2", "1")],
    ),
    "too many volumes of a driver": (
        [
            HERE,
            make_csi_node("n", {DRIVER: 1}),
            make_pod("other", node_name="n", volumes=claim_volume("c1")),
            make_pod("pod", volumes=claim_volume("c2")),
            make_claim("c1", volume="v1"),
            make_claim("c2", volume="v2"),
            make_volume("v1", claim="c1"),
            make_volume("v2", claim="c2"),
        ],
        "NodeVolumeLimits",
        [Mentions("1", DRIVER, "2", "1")],
    ),
    "no volume to be found": (
        [
            HERE,
            make_pod("pod", volumes=claim_volume("c")),
            make_claim("c", storage_class="local"),
            make_storage_class("local", provisioner="kubernetes.io/no-provisioner"),
        ],
        "VolumeBinding",
        [Mentions("no PersistentVolume", "claim c")],
    ),
}


@pytest.mark.parametrize("case", VOLUMES)
def test_volumes_are_named_with_what_they_need(case: str) -> None:
    objects, plugin, expected = VOLUMES[case]
    said = explain_objects(objects, "default/pod", fit_on=["n"], kubernetes="1.30").obstacles["n"]
    assert {o.plugin: list(o.remedies) for o in said}[plugin] == expected
