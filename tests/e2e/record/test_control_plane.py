"""`ksched record` against a real control plane: its trace equals that of the same session's audit log."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from contextlib import ExitStack, suppress
from datetime import UTC, datetime

import pytest

import ksched
from ksched.testing.conformance.control_plane import PROGRAMS
from ksched.traces.schema import EndState
from tests.control_plane import CONTROLLERS, ControlPlane

POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["RequestReceived"],
    "rules": [{"level": "RequestResponse", "verbs": ["create", "update", "patch", "delete", "deletecollection"]}],
}
APPS, CORE = "/apis/apps/v1/namespaces/default", "/api/v1/namespaces/default"
MERGE, STRATEGIC = "application/merge-patch+json", "application/strategic-merge-patch+json"
SIZE = {"cpu": "4", "memory": "8Gi"}


def container(name, cpu, **more):
    secret = [{"name": "TOKEN", "value": "s3cret"}]
    return {"name": name, "image": name, "env": secret, "resources": {"requests": {"cpu": cpu}}, **more}


def workload(name, cpu, pod=(), **more):
    meta = {"labels": {"app": name}, "annotations": {"example.com/token": "s3cret"}}
    template = {"metadata": meta, "spec": {"containers": [container("main", cpu)], **dict(pod)}}
    selector = {} if "completions" in more else {"selector": {"matchLabels": {"app": name}}}
    return {"metadata": {"name": name}, "spec": {"template": template, **selector, **more}}


class Session:
    """Acts as the user and as all kubelets. The pod of a Job finishes a second after it started."""

    def __init__(self, plane, stack, path):
        self.plane, self.stack, self.path, self.started = plane, stack, path, {}

    def record(self):
        command = [sys.executable, "-m", "ksched", "record", "-o", self.path, "--kubeconfig", self.plane.kubeconfig]
        marks = self.count("MARK")
        process = subprocess.Popen(
            command, stdout=subprocess.PIPE, text=True, start_new_session=True, preexec_fn=accept_ctrl_c
        )
        self.stack.enter_context(process)
        self.stack.callback(kill, process)
        self.until(lambda pods: self.count("MARK") > marks)
        return process

    def count(self, text):
        return self.path.read_text().count(text) if self.path.exists() else 0

    def until(self, holds):
        deadline = time.monotonic() + 60
        while not holds(pods := self.plane.request("GET", f"{CORE}/pods")["items"]):
            assert time.monotonic() < deadline, [(pod["metadata"]["name"], pod["status"]) for pod in pods]
            for pod in pods:
                if "nodeName" in pod["spec"]:
                    self.sync(pod)
            time.sleep(0.1)

    def settle(self, **running):
        def counts(pods):
            live = [pod for pod in pods if pod["status"]["phase"] != "Succeeded"]
            is_steady = all(
                p["status"]["phase"] == "Running" and "deletionTimestamp" not in p["metadata"] for p in live
            )
            apps = [pod["metadata"]["labels"]["app"] for pod in live]
            return is_steady and {app: apps.count(app) for app in apps}

        self.until(lambda pods: counts(pods) == running)

    def sync(self, pod):
        meta, phase = pod["metadata"], pod["status"]["phase"]
        path, now = f"{CORE}/pods/{meta['name']}", datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        if "deletionTimestamp" in meta:
            self.plane.request("DELETE", path, {"gracePeriodSeconds": 0, "preconditions": {"uid": meta["uid"]}})
        elif phase == "Pending":
            self.started[meta["uid"]] = time.monotonic()
            status = {
                "phase": "Running",
                "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": now}],
            }
            self.plane.request("PATCH", f"{path}/status", {"status": status}, STRATEGIC)
        elif phase == "Running" and "job-name" in meta["labels"] and time.monotonic() > self.started[meta["uid"]] + 1:
            ended = {"name": "main", "image": "main", "state": {"terminated": {"exitCode": 0, "finishedAt": now}}}
            status = {"phase": "Succeeded", "containerStatuses": [ended]}
            self.plane.request("PATCH", f"{path}/status", {"status": status}, STRATEGIC)


def accept_ctrl_c():
    """A script's background jobs ignore SIGINT, and the recorder would inherit that from pytest."""
    signal.signal(signal.SIGINT, signal.SIG_DFL)


def kill(process):
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)


def start_services(plane):
    for name in "ab":
        plane.add_node(name, SIZE, {"topology.kubernetes.io/zone": name})
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    in_zone = {"matchExpressions": [{"key": "topology.kubernetes.io/zone", "operator": "In", "values": ["b"]}]}
    volume = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "local": {"path": "/data"}}
    volume["nodeAffinity"] = {"required": {"nodeSelectorTerms": [in_zone]}}
    volume["claimRef"] = {"namespace": "default", "name": "data-db-0"}
    plane.request("POST", "/api/v1/persistentvolumes", {"metadata": {"name": "disk"}, "spec": volume})
    plane.request("POST", f"{CORE}/persistentvolumeclaims", {"metadata": {"name": "data-db-0"}, "spec": claim})
    service = {"selector": {"app": "web"}, "ports": [{"port": 80}]}
    plane.request("POST", f"{CORE}/services", {"metadata": {"name": "web"}, "spec": service})
    claims = [{"metadata": {"name": "data"}, "spec": claim}]
    plane.request("POST", f"{APPS}/statefulsets", workload("db", "500m", volumeClaimTemplates=claims))
    plane.request("POST", f"{APPS}/daemonsets", workload("agent", "100m"))
    helpers = {"initContainers": [container("setup", "600m"), container("proxy", "100m", restartPolicy="Always")]}
    plane.request("POST", f"{APPS}/deployments", workload("web", "400m", helpers, replicas=2))


def run_session(session):
    plane = session.plane
    others = [plane.start_scheduler(), plane.start_controller_manager([*CONTROLLERS, "daemonset", "statefulset"])]
    start_services(plane)
    session.settle(agent=2, web=2, db=1)
    recorder = session.record()

    plane.add_node("c", SIZE, {"topology.kubernetes.io/zone": "a"})
    job = workload("batch", "1", {"restartPolicy": "Never"}, completions=3, parallelism=3)
    plane.request("POST", "/apis/batch/v1/namespaces/default/jobs", job)
    rollout = {"spec": {"template": {"metadata": {"labels": {"version": "2"}}}}}
    plane.request("PATCH", f"{APPS}/deployments/web", rollout, MERGE)
    session.until(lambda pods: [p["metadata"]["labels"].get("version") for p in pods].count("2") == 2)
    session.settle(agent=3, web=2, db=1)

    kill(recorder)
    with session.path.open("a") as file:
        file.write('{"type":"ADDED","time":17')
    plane.request("DELETE", f"{CORE}/pods/db-0")
    session.settle(agent=3, web=2, db=1)
    recorder = session.record()

    for program in others:  # their back-off after the restart would make the test slow
        program.stop()
    plane.stop_apiserver()
    plane.start_apiserver()
    huge = {"metadata": {"name": "huge", "labels": {"app": "huge"}}, "spec": {"containers": [container("main", "9")]}}
    plane.request("POST", f"{CORE}/pods", huge)
    plane.request("PATCH", "/api/v1/nodes/c", {"spec": {"unschedulable": True}}, MERGE)
    session.until(lambda pods: session.count('"huge"') and session.count('"unschedulable":true'))
    plane.request("DELETE", f"{CORE}/pods/huge")
    plane.request("DELETE", f"{CORE}/pods?fieldSelector=spec.nodeName%3Dc&gracePeriodSeconds=0")
    plane.request("DELETE", "/api/v1/nodes/c")
    time.sleep(1)
    os.killpg(recorder.pid, signal.SIGINT)
    assert "ksched traces convert recording" in recorder.communicate(timeout=30)[0]
    assert recorder.returncode == 0


def pods_of(trace):
    """Return what each pod was, and its times in Unix seconds, by name and then by age."""
    workloads = {row["workload_id"]: row for row in trace.workloads.to_pylist()}
    nodes = trace.nodes["name"].to_pylist()
    templates = {row["spec_ref"]: row["spec"] for row in trace.table("templates").to_pylist()}
    facts, times = [], []
    for pod in sorted(trace.pods.to_pylist(), key=lambda pod: (pod["name"], pod["t_submit"])):
        owner, node = workloads[pod["workload_id"]], pod["node_id"]
        kept = [pod[name] for name in ("name", "end_state", "cpu_milli", "metadata", "containers")]
        facts.append(
            (*kept, owner["name"], owner["kind"], node is not None and nodes[node], templates.get(pod["spec_ref"]))
        )
        times.append([unix(trace, pod[name]) for name in ("t_submit", "t_start", "t_end")])
    return facts, times


def unix(trace, t_us):
    return 0 if t_us is None else (trace.manifest.epoch_unix_us + t_us) / 1e6


@pytest.mark.slow
@pytest.mark.needs("kubectl", *PROGRAMS)
def test_a_recording_equals_the_audit_log_and_replays(tmp_path):
    policy, log, path = tmp_path / "policy.json", tmp_path / "audit.log", tmp_path / "recording.jsonl"
    policy.write_text(json.dumps(POLICY))
    flags = f"--audit-policy-file={policy}", f"--audit-log-path={log}"
    with ControlPlane(tmp_path / "plane", flags) as plane, ExitStack() as stack:
        run_session(Session(plane, stack, path))
    assert "s3cret" not in path.read_text()
    recorded, audited = ksched.load_trace("recording", data=path), ksched.load_trace("audit-log", data=log)
    assert [note for note in recorded.manifest.notes if "gap" in note]
    assert not [note for note in audited.manifest.notes if "imported cluster" in note]

    (facts, times), (audited_facts, audited_times) = pods_of(recorded), pods_of(audited)
    assert facts == audited_facts
    begin = unix(recorded, 0)
    for own, exact in zip(times, audited_times, strict=True):
        assert own == pytest.approx([time and max(time, begin) for time in exact], abs=3)
    states = [(name.partition("-")[0], state) for name, state, *_ in facts]
    assert states.count(("batch", EndState.FINISH)) == 3
    assert [app for app, _ in states] == ["agent", *["batch"] * 3, *["db"] * 2, "huge", *["web"] * 4]
    for table, columns in ("nodes", ["name", "cpu_milli", "labels"]), ("node_events", ["node_id", "kind", "key"]):
        assert recorded.table(table).select(columns).equals(audited.table(table).select(columns))
    assert sorted(recorded.table("objects")["manifest"].to_pylist()) == sorted(
        audited.table("objects")["manifest"].to_pylist()
    )

    pods = ksched.evaluate({"default": {}}, recorded, jobs=1, progress=False).table("pods")
    nodes = pods.groupby(pods.pod.str.extract("(agent|batch|db|huge|web)")[0]).node.agg(list)
    assert sorted(nodes["agent"]) == ["a", "b", "c"]
    assert nodes["db"] == ["b", "b"]
    assert pods.node.isna().sum() == 1  # huge
