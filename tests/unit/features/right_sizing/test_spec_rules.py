"""The fields of a workload that bear on its patch. The cluster has three nodes."""

import json

import pytest

from ksched.objects.manifests import parse
from ksched.traces.kubernetes.allowed_fields import allowed
from ksched.traces.kubernetes.cluster_record import ClusterRecord
from ksched.traces.kubernetes.controllers import template_manifests
from ksched.traces.kubernetes.initial_state import read_snapshot
from ksched.traces.kubernetes.request_uses import request_uses
from tests.clusters.test_allowed_fields import snapshot
from tests.unit.features.right_sizing.histories import MIB, History, container
from tests.unit.features.right_sizing.test_safeguards import CPU, CUT, MEMORY, WEB, decider, safeguards_of, web

OUTAGE = {"outage": "check"}
NO_ROLLOUT = {"no-rollout": "check"}
STUCK = {"stuck-surge": "check"}


def rolling(field="strategy", **bounds):
    return {field: {"type": "RollingUpdate", "rollingUpdate": bounds}}


@pytest.mark.parametrize(
    ("kind", "fields", "objections"),
    [
        ("Deployment", {"strategy": {"type": "Recreate"}}, OUTAGE),
        ("Deployment", {"strategy": {"type": "Recreate"}, "replicas": 0}, OUTAGE),
        ("Deployment", rolling(maxUnavailable=3), OUTAGE),
        ("Deployment", rolling(maxUnavailable="99%"), {"most-replicas": "note"}),  # rounded down
        ("Deployment", rolling(maxSurge=0) | {"replicas": 1}, {"downtime": "check"}),
        ("Deployment", {"paused": True}, NO_ROLLOUT),
        ("StatefulSet", {"updateStrategy": {"type": "OnDelete"}}, NO_ROLLOUT),
        ("StatefulSet", rolling("updateStrategy", partition=1), NO_ROLLOUT),
        ("StatefulSet", rolling("updateStrategy", maxUnavailable="100%"), OUTAGE),
        ("DaemonSet", {"updateStrategy": {"type": "OnDelete"}}, NO_ROLLOUT),
        ("DaemonSet", rolling("updateStrategy", maxUnavailable="67%"), OUTAGE),  # rounded up
    ],
)
def test_a_rollout_must_end_without_an_outage(kind, fields, objections):
    history = History()
    for node in "abc":
        history.pod(f"{kind}/web", node=node)
    if kind != "DaemonSet":
        fields = {"replicas": 3} | fields
    assert decider(history.template(f"{kind}/web", **fields))() == (CUT, objections)


def test_a_stuck_rollout_gets_no_further_one():
    history = web().template()
    condition = {"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded"}
    history.record.controllers[0]["status"] = {"conditions": [condition]}
    assert decider(history)() == (CUT, NO_ROLLOUT)


def test_the_series_of_a_deployment_count_unless_a_snapshot_has_it():
    for history, objections in ((web(), OUTAGE), (web().template(), {})):
        history.record.deployment_specs["shop", "web"] = {"replicas": None, "strategy": {"type": "Recreate"}}
        assert decider(history)() == (CUT, objections)


@pytest.mark.parametrize(("mode", "objections"), [("ReadWriteOnce", STUCK), ("ReadWriteMany", {})])
def test_a_new_pod_needs_the_volume_of_the_old_one(mode, objections):
    spec = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
    history = web(pod_spec=spec).template(pod_spec=spec)
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data", "namespace": "shop"}}
    manifests = [*history.record.controllers, claim | {"spec": {"accessModes": [mode]}}]
    history.record.controllers = list(template_manifests([parse(manifest, lenient=True) for manifest in manifests]))
    assert decider(history)() == (CUT, objections)


@pytest.mark.parametrize(
    ("cpu", "memory", "changed", "effect"),
    [(1000, 1000, [], "withhold"), (1000, 200, [MEMORY], "withhold"), (999, 200, CUT, "note"), (200, 200, CUT, None)],
)
def test_a_cut_below_an_init_container_frees_nothing(cpu, memory, changed, effect):
    sizes, objections = decider(web(pod_spec={"initContainers": [container("migrate", cpu, memory)]}))()
    assert set(sizes) == set(changed)
    assert objections.get("init-container") == effect


def variable(resource, **fields):
    return {"env": [{"name": "SIZE", "valueFrom": {"resourceFieldRef": {"resource": resource, **fields}}}]}


@pytest.mark.parametrize(
    ("fields", "changed"),
    [
        (variable("requests.memory"), [CPU]),
        (variable("requests.cpu"), [MEMORY]),
        (variable("limits.memory"), CUT),
        (variable("requests.memory", containerName="other"), CUT),
        ({"env": [{"name": "JAVA_OPTS", "value": "-Xms64m -Xmx1G"}]}, [CPU]),
        ({"command": ["sh", "-c", "java -Xmx128m"]}, CUT),
        ({"args": ["--maxmemory", "3gb"]}, [CPU]),
        ({"args": ["--max-old-space-size=512"]}, [CPU]),
    ],
)
def test_a_request_that_a_program_relies_on_stays(fields, changed):
    sizes, _ = decider(web().template(WEB, container() | fields))()
    assert set(sizes) == set(changed)


@pytest.mark.parametrize(
    ("metadata", "objections"),
    [
        ({"labels": {"app.kubernetes.io/managed-by": "Helm"}}, {"reverted": "note"}),
        ({"annotations": {"argocd.argoproj.io/tracking-id": "shop"}}, {"reverted": "note"}),
        ({"labels": {"kustomize.toolkit.fluxcd.io/name": "shop"}}, {"reverted": "note"}),
        ({"labels": {"addonmanager.kubernetes.io/mode": "Reconcile"}}, {"add-on": "check"}),
        ({"labels": {"addonmanager.kubernetes.io/mode": "EnsureExists"}}, {}),
    ],
)
def test_a_tool_that_reverts_the_patch_is_named(metadata, objections):
    kept = allowed({"kind": "Deployment", "metadata": metadata})["metadata"]
    assert decider(web().template(metadata=kept))() == (CUT, objections)


def test_fields_that_the_trace_lacks_are_listed():
    def unchecked(history):
        safeguards = safeguards_of(history.trace())
        (template,) = safeguards.templates.values()
        return safeguards.unchecked(template.owner)

    assert "rollout strategies" in unchecked(web())
    assert unchecked(web().template()) == ["environment variables", "GitOps tools"]
    assert unchecked(web().template(WEB, container() | {"terminationMessagePath": "/log"})) == []


@pytest.mark.parametrize("source", ["kubectl", "snapshot", "earlier snapshot"])
def test_an_import_keeps_a_summary_and_no_values(source, tmp_path, monkeypatch):
    app = container()
    app["resources"]["limits"] = {"memory": "2000Mi"}
    item = {"path": "SECRET", "resourceFieldRef": {"containerName": "app", "resource": "requests.cpu"}}
    volumes = [{"name": "info", "projected": {"sources": [{"downwardAPI": {"items": [item]}}]}}]
    items = History().template(WEB, app, pod_spec={"volumes": volumes}).record.controllers
    app["env"] = [{"name": "OPTIONS", "value": "-Dpassword=SECRET -XX:MaxRAMPercentage=75.0"}]
    del items[0]["metadata"]["annotations"]
    items.append({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a"}})
    items.append({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": {"containers": [app]}})
    expected = ([CPU], {"app": 1500 * MIB})
    if source == "earlier snapshot":
        items = list(map(allowed, items))
        expected = None
    path = tmp_path / "cluster.json"
    if source == "snapshot":
        assert "SECRET" not in snapshot(items, path, monkeypatch).read_text()
    else:
        path.write_text(json.dumps({"kind": "List", "items": items}))
    record = ClusterRecord()
    read_snapshot(path, record)
    assert "SECRET" not in json.dumps(record.controllers)
    assert request_uses(record.controllers[0]["metadata"].get("annotations", {})) == expected
