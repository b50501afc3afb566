"""A canary in every string field of the API schema: only listed fields reach a file, and the answers stay the same."""

from __future__ import annotations

import json
import re
import subprocess
import sys

import pytest

import ksched
from ksched.common.files import packaged_json
from ksched.live.kubectl import other_kinds
from ksched.live.recorder import DISCOVERED_KINDS, recorded_kinds
from ksched.live.recording_file import RecordingFile
from ksched.objects import Node, Pod
from ksched.traces.kubernetes.allowed_fields import FIELDS, allowed
from ksched.traces.kubernetes.queueing_kinds import CONFIGURATION
from tests.clusters.dumps import random_dump
from tests.clusters.test_dump_files import printed

EXPORTED = [(kind.API_VERSION, kind.KIND) for kind in (Node, Pod, *other_kinds())]
RECORDED = [kind[:2] for kind in recorded_kinds()] + [(f"{group}/v1beta1", kind) for group, kind in DISCOVERED_KINDS]
SCHEMA = packaged_json("ksched.serve.discovery", "openapi_v2.json.gz")["definitions"]
TYPES = {
    (f"{kind['group']}/{kind['version']}".lstrip("/"), kind["kind"]): name
    for name, schema in SCHEMA.items()
    for kind in schema.get("x-kubernetes-group-version-kind", ())
}
SURVIVORS = """
AWSElasticBlockStoreVolumeSource volumeID
AppArmorProfile type
AzureDiskVolumeSource diskName diskURI kind
CELDeviceSelector expression
CSINodeDriver name topologyKeys
CSIPersistentVolumeSource driver volumeHandle
CSIStorageCapacity storageClassName
CSIVolumeSource driver
CinderPersistentVolumeSource volumeID
CinderVolumeSource volumeID
Container image name restartPolicy
ContainerExtendedResourceRequest containerName requestName resourceName
ContainerImage names
ContainerPort hostIP name protocol
ContainerResourceMetricSource container name
ContainerRestartRule action
ContainerRestartRuleOnExitCodes operator
ContainerStateTerminated reason
ContainerStateWaiting reason
ContainerStatus name
CounterSet name
CronJobSpec concurrencyPolicy schedule timeZone
CrossVersionObjectReference apiVersion kind name
DaemonSetCondition reason status type
DaemonSetUpdateStrategy type
DeploymentCondition reason status type
DeploymentStrategy type
Device bindingConditions bindingFailureConditions name nodeName
DeviceAttribute string version
DeviceClassSpec extendedResourceName
DeviceConstraint distinctAttribute matchAttribute requests
DeviceCounterConsumption counterSet
DeviceRequest name
DeviceRequestAllocationResult device driver pool request shareID
DeviceSubRequest allocationMode deviceClassName name
DeviceTaint effect key value
DeviceToleration effect key operator value
EmptyDirVolumeSource medium
EphemeralContainer name
ExactDeviceRequest allocationMode deviceClassName
GCEPersistentDiskVolumeSource pdName
HPAScalingPolicy type
HPAScalingRules selectPolicy
ISCSIPersistentVolumeSource iqn
ISCSIVolumeSource iqn
ImageVolumeSource reference
JobCondition reason status type
JobSpec completionMode managedBy podReplacementPolicy
JobStatus completedIndexes failedIndexes
LabelSelector matchLabels
LabelSelectorRequirement key operator values
LimitRangeItem type
MetricIdentifier name
MetricSpec type
MetricTarget type
NamespaceStatus phase
NodeCondition reason status type
NodeSelectorRequirement key operator values
NodeStatus declaredFeatures
NodeSystemInfo kubeletVersion
ObjectMeta labels name namespace resourceVersion uid
ObjectReference kind name namespace uid
OwnerReference apiVersion kind name uid
PersistentVolumeClaimSpec accessModes storageClassName volumeAttributesClassName volumeMode volumeName
PersistentVolumeClaimStatus accessModes phase
PersistentVolumeClaimVolumeSource claimName
PersistentVolumeSpec accessModes persistentVolumeReclaimPolicy storageClassName volumeAttributesClassName volumeMode
PersistentVolumeStatus phase
PodAffinityTerm matchLabelKeys mismatchLabelKeys namespaces topologyKey
PodCondition reason status type
PodDisruptionBudgetSpec maxUnavailable minAvailable unhealthyPodEvictionPolicy
PodExtendedResourceClaimStatus resourceClaimName
PodFailurePolicyOnExitCodesRequirement containerName operator
PodFailurePolicyOnPodConditionsPattern status type
PodFailurePolicyRule action
PodOS name
PodResourceClaim name resourceClaimName resourceClaimTemplateName
PodResourceClaimStatus name resourceClaimName
PodSchedulingGate name
PodSchedulingGroup podGroupName
PodSpec nodeName nodeSelector preemptionPolicy priorityClassName restartPolicy runtimeClassName schedulerName
PodStatus message nominatedNodeName phase qosClass reason resize
PriorityClass preemptionPolicy
RBDPersistentVolumeSource image monitors pool
RBDVolumeSource image monitors pool
ReplicaSetCondition reason status type
ReplicationControllerCondition reason status type
ReplicationControllerSpec selector
ResourceClaim name request
ResourceClaimConsumerReference apiGroup name resource uid
ResourceMetricSource name
ResourcePool name
ResourceQuotaSpec scopes
ResourceSliceSpec driver nodeName
RollingUpdateDaemonSet maxSurge maxUnavailable
RollingUpdateDeployment maxSurge maxUnavailable
RollingUpdateStatefulSetStrategy maxUnavailable
Scheduling nodeSelector
ScopedResourceSelectorRequirement operator scopeName values
ServicePort name protocol targetPort
ServiceSpec externalTrafficPolicy internalTrafficPolicy ipFamilies selector trafficDistribution type
StatefulSetCondition reason status type
StatefulSetSpec podManagementPolicy serviceName
StatefulSetStatus currentRevision updateRevision
StatefulSetUpdateStrategy type
StorageClass provisioner reclaimPolicy volumeBindingMode
Sysctl name
Taint effect key value
Toleration effect key operator value
TopologySelectorLabelRequirement key values
TopologySpreadConstraint matchLabelKeys nodeAffinityPolicy nodeTaintsPolicy topologyKey whenUnsatisfiable
Volume name
VolumeAttachmentSource persistentVolumeName
VolumeAttachmentSpec attacher nodeName
"""
"""The string fields that may be written, by type. Add one only if it cannot hold a password, and update the guide."""
LISTED = {f"{line.split()[0]}.{field}" for line in SURVIVORS.strip().splitlines() for field in line.split()[1:]}


def canaries(schema, field=""):
    """Build a value with every field of a schema, and one that it lacks. Each string names its type and field."""
    name = schema.get("$ref", "").rpartition("/")[2]
    schema = SCHEMA.get(name, schema)
    if "properties" in schema:
        own = name.rpartition(".")[2]
        members = {key: canaries(member, f"{own}.{key}") for key, member in schema["properties"].items()}
        return members | {"future": f"CANARY:{own}.future"}
    if schema.get("type") == "array":
        return [canaries(schema["items"], field)]
    if schema.get("type") == "object":
        return {"kubernetes.io/key": canaries(schema.get("additionalProperties", {}), field)}
    if name.endswith(("Quantity", "Time")):
        return "1" if name.endswith("Quantity") else "2026-03-01T00:00:00Z"
    return {"integer": 1, "boolean": True}.get(schema.get("type"), f"CANARY:{field}")


def filled(kind):
    """Fill an object with canaries. The schema lacks alpha and custom kinds, which get the fields of a Deployment."""
    name = TYPES.get(kind, TYPES["apps/v1", "Deployment"])
    manifest = canaries({"$ref": name}) | {"apiVersion": kind[0], "kind": kind[1]}
    if kind[1] == "Workload":
        manifest["spec"]["podSets"] = [dict(manifest["spec"])]
    return manifest


def surviving(text):
    return set(re.findall(r"CANARY:([\w.]+)", text))


def snapshot(items, path, monkeypatch):
    """Run ``ksched snapshot`` with a kubectl that answers the request for nodes with all items."""

    def run(words, **options):
        answer = {"kind": "List", "items": items if "nodes" in words else []}
        return subprocess.CompletedProcess(words, 0, json.dumps(answer).encode(), b"")

    with monkeypatch.context() as patch:
        patch.setattr("shutil.which", str)
        patch.setattr(subprocess, "run", run)
        printed("snapshot", "-o", path)
    return path


def is_private(path):
    return sys.platform == "win32" or path.stat().st_mode & 0o777 == 0o600


@pytest.mark.slow
def test_a_snapshot_has_only_the_listed_fields(tmp_path, monkeypatch):
    assert {kind for _, kind in (*EXPORTED, *CONFIGURATION)} == set(FIELDS)
    items = list(map(filled, EXPORTED))
    assert len(surviving(json.dumps(items)) - LISTED) > 500
    path = snapshot(items, tmp_path / "cluster.json", monkeypatch)
    assert surviving(path.read_text(encoding="utf-8")) == LISTED
    assert is_private(path)


@pytest.mark.slow
def test_a_recording_has_only_listed_fields_and_becomes_private_when_continued(tmp_path):
    path = tmp_path / "recording.jsonl"
    for change in ("LISTED", "DELETED"):
        file = RecordingFile(path, None)
        for kind in RECORDED:
            file.change(change, filled(kind), 0)
        file.close()
        assert is_private(path)
        path.chmod(0o644)
    assert {"Container.image", "Taint.key"} <= surviving(path.read_text(encoding="utf-8")) <= LISTED


def test_a_value_of_an_unexpected_type_is_left_out():
    pod = {"kind": "Pod", "metadata": {"labels": {"a": {"password": "x"}}}, "spec": {"affinity": "x", "volumes": ["x"]}}
    assert allowed(pod) == {"kind": "Pod", "metadata": {"labels": {}}, "spec": {"volumes": []}}


def planted(value, full):
    """Add to each part of an object those fields of ``full`` that have only unlisted canaries."""
    if isinstance(value, list):
        return [planted(item, full[0]) for item in value]
    if not isinstance(value, dict):
        return value
    merged = {key: planted(member, full[key]) if key in full else member for key, member in value.items()}
    if "nfs" in full:  # a volume has only one source
        return merged
    for key, member in full.items():
        text = json.dumps(member)
        if surviving(text) and surviving(text).isdisjoint(LISTED) and '"1"' not in text:
            merged.setdefault(key, member)
    return merged


@pytest.mark.slow
@pytest.mark.sample(1, release=1)
@pytest.mark.filterwarnings("ignore::ksched.objects.UnknownFieldWarning")
@pytest.mark.parametrize("seed", range(3))
def test_commands_answer_from_a_snapshot_as_from_the_full_dump(tmp_path, monkeypatch, seed):
    dump = random_dump(seed)
    dump.stateful_set("db", ["apps-0"])
    dump.devices(["apps-0", "apps-1"], 2)
    dump.claiming("llm", ["apps-0", None], 2, model="a100")
    volumes = [{"name": "logs", "hostPath": {}}, {"name": "key", "secret": {}}, {"name": "tmp", "emptyDir": {}}]
    dump.deployment("web", [None], volumes=volumes)
    full = {kind[1]: filled(kind) for kind in EXPORTED}
    dump.items = [planted(item, full[item["kind"]]) for item in dump.items]
    for folder in ("full", "snapshot"):
        (tmp_path / folder).mkdir()
    whole = dump.write(tmp_path / "full")
    reduced = snapshot(dump.items, tmp_path / "snapshot" / "cluster.json", monkeypatch)
    assert len(surviving(whole.read_text(encoding="utf-8"))) > 100
    assert not surviving(reduced.read_text(encoding="utf-8"))
    assert ksched.load_trace(whole).tables() == ksched.load_trace(reduced).tables()
    answers = []
    for path in (whole, reduced):
        monkeypatch.chdir(path.parent)
        texts = [
            printed("capacity", path.name),
            printed("compare", path.name, "-j", "1", "--only", "seed=1", "--no-figures"),
        ]
        texts += [
            printed("explain", "-f", path.name, "--pod", pod)
            for pod in ("shop/db-0", "shop/web-7c9-0", "shop/llm-7c9-0")
        ]
        answers.append([text.partition("figures as")[0] for text in texts])
    assert answers[0] == answers[1]
