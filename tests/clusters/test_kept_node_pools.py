"""Snapshots, recordings and imports keep Karpenter's NodePools."""

import copy
import json

import pytest

import ksched
from ksched.live.recording_file import RecordingFile
from ksched.traces.kubernetes.cluster_record import ClusterRecord, seconds
from ksched.traces.kubernetes.initial_state import read_snapshot
from ksched.traces.kubernetes.recorded import recorded_node_pools
from ksched.traces.prometheus.names import Names
from tests.clusters.test_allowed_fields import snapshot
from tests.clusters.test_dump_files import printed
from tests.unit.traces.test_history import convert, event, node, on, pod, stamp, started  # noqa: F401

pytestmark = pytest.mark.slow

LABELS = {"env": "prod", "lifecycle": "spot", "myTeam": "a"}
TAINTS = [{"key": "a", "value": "b", "effect": "NoSchedule"}]
SPEC = {
    "replicas": 0,
    "limits": {"cpu": 0, "memory": "1Ti"},
    "disruption": {
        "consolidationPolicy": "WhenEmpty",
        "consolidateAfter": "2m",
        "expireAfter": "720h",
        "budgets": [{"nodes": "0", "reasons": ["Empty"], "schedule": "@daily", "duration": "1h"}],
    },
    "template": {
        "metadata": {"labels": LABELS, "annotations": {"karpenter.sh/do-not-disrupt": "true"}},
        "spec": {
            "requirements": [{"key": "example.org/disk.type", "operator": "In", "values": ["a"], "minValues": 1}],
            "taints": TAINTS,
            "startupTaints": TAINTS,
            "expireAfter": "Never",
            "terminationGracePeriod": "1h",
            "nodeClassRef": {"group": "eks.amazonaws.com", "kind": "NodeClass", "name": "default"},
            "kubelet": {"maxPods": 20, "kubeReserved": {"cpu": "100m"}},
        },
    },
}
CLUSTER = [{"apiVersion": "v1", **manifest} for manifest in (node("a"), on("a", pod("p", 1)))]


def pool(name="a", weight=1, created=0, version="karpenter.sh/v1", **metadata):
    spec = copy.deepcopy(SPEC) | {"weight": weight, "future": "s3cret"}
    spec["template"]["metadata"]["annotations"]["token"] = "s3cret"
    metadata |= {"name": name, "uid": name, "resourceVersion": "1", "creationTimestamp": stamp(created)}
    return {"apiVersion": version, "kind": "NodePool", "metadata": metadata, "spec": spec, "status": {"a": "s3cret"}}


def dump(folder, *pools):
    path = folder / "dump.json"
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": [*CLUSTER, *pools]}))
    return path


def weights(trace):
    return {manifest["metadata"]["name"]: manifest["spec"]["weight"] for manifest in recorded_node_pools(trace)}


def changed(trace):
    return [
        name for warning in trace.manifest.warnings if warning.kind == "changed-node-pools" for name in warning.names
    ]


def test_a_snapshot_keeps_the_listed_fields_and_still_answers(tmp_path, monkeypatch):
    labels = LABELS | {"karpenter.k8s.aws/instance-cpu": "4", "karpenter.azure.com/sku-family": "D"}
    labelled = CLUSTER[0] | {"metadata": {"name": "a", "labels": labels}}
    path = snapshot([labelled, CLUSTER[1], pool()], tmp_path / "cluster.json", monkeypatch)
    assert "s3cret" not in path.read_text()
    trace = ksched.load_trace(path)
    assert [manifest["spec"] for manifest in recorded_node_pools(trace)] == [SPEC | {"weight": 1}]
    assert dict(trace.nodes["labels"][0].as_py()) == labels
    assert "NodePool" not in printed("capacity", path)


def test_a_dump_keeps_only_the_usable_pools_of_karpenter(tmp_path):
    pools = [
        pool("old", version="karpenter.sh/v1beta1"),
        pool("other", version="hypershift.openshift.io/v1beta1"),
        pool("leaving", deletionTimestamp=stamp(1)),
        pool("broken") | {"spec": {"limits": 100}},
    ]
    trace = ksched.load_trace(dump(tmp_path, *pools))
    assert weights(trace) == {"old": 1}
    assert any("NodePool broken is malformed: spec.limits" in warning.text for warning in trace.manifest.warnings)


def test_a_continued_recording_has_the_last_states(tmp_path):
    path = tmp_path / "recording.jsonl"
    file = RecordingFile(path, None)
    for manifest in (*CLUSTER, pool("same"), pool("edited"), pool("gone")):
        file.change("LISTED", manifest, 0)
    file.close()
    file = RecordingFile(path, None)
    file.change("MODIFIED", pool("same") | {"status": {"nodes": 3}}, 0)
    file.change("MODIFIED", pool("edited", 2), 0)
    file.keep_only("NodePool.karpenter.sh", [("", "same"), ("", "edited")], file.interrupted)
    file.close()
    assert file.counts["NodePool"] == 2
    assert "s3cret" not in path.read_text()
    printed("traces", "convert", "recording", "--data", path, "-o", tmp_path / "trace")
    trace = ksched.load_trace(tmp_path / "trace")
    assert weights(trace) == {"edited": 2, "same": 1}
    assert changed(trace) == ["edited", "gone"]


def test_an_audit_log_names_the_pools_that_came_or_went_and_can_be_replayed(convert):  # noqa: F811
    changes = [
        event(4, "update", pool("same")),
        event(5, "create", pool("new", created=5)),
        event(6, "delete", pool("gone")),
        event(7, "delete", pool("same", version="hypershift.openshift.io/v1beta1")),
    ]
    for change, group in zip(changes, [*["karpenter.sh"] * 3, "hypershift.openshift.io"], strict=True):
        change["objectRef"] |= {"apiGroup": group, "resource": "nodepools"}
    trace = convert(event(0, "create", node("a")), *started(1, pod("p", 1)), *changes)
    assert weights(trace) == {"new": 1, "same": 1}
    assert changed(trace) == ["gone", "new"]
    result = ksched.evaluate("default", trace, jobs=1, progress=False)
    assert result.table("pods")["node"].tolist() == ["a"]


def test_a_later_snapshot_gives_a_history_its_pools_and_the_spelling_of_their_labels(tmp_path):
    record = ClusterRecord()
    manifests = read_snapshot(
        dump(tmp_path, pool("before"), pool("during", created=5), pool("after", created=20)), record
    )
    pools = record.objects.node_pools
    assert [manifest["metadata"]["name"] for manifest in pools.existing(seconds(stamp(10)))] == ["before", "during"]
    assert pools.changed_since(seconds(stamp(1))) == {"during", "after"}
    names = Names(manifests, pools.label_keys())
    assert list(map(names.original, ["my_team", "example_org_disk_type"])) == ["myTeam", "example.org/disk.type"]
