"""Readers of Kubernetes objects over time: a snapshot of kubectl, an audit log, SimKube's traces."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from ksched.errors import InputError
from ksched.traces import load_trace
from ksched.traces.replaying.replay import cluster_nodes
from ksched.traces.replaying.specs import shapes_of
from ksched.traces.schema import EndState
from tests.unit.messages import Mentions

S = 1_000_000
DAY = "2026-05-01T"


def column(trace, table: str, name: str) -> list:
    return trace.table(table).column(name).to_pylist()


def pod(name: str, cpu: str = "500m", phase: str = "Running", **spec: Any) -> dict[str, Any]:
    container = {"name": "main", "image": "i", "resources": {"requests": {"cpu": cpu}}}
    meta = {"name": name, "namespace": "ml", "creationTimestamp": f"{DAY}10:00:00Z"}
    spec = {"containers": [container], **spec}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": spec, "status": {"phase": phase}}


NODE = {
    "apiVersion": "v1",
    "kind": "Node",
    "metadata": {"name": "a", "labels": {"disk": "ssd", "nvidia.com/gpu.product": "T4"}},
    "spec": {"taints": [{"key": "gpu", "effect": "NoSchedule"}], "unschedulable": True},
    "status": {
        "allocatable": {"cpu": "7910m", "memory": "32Gi", "pods": "58", "nvidia.com/gpu": "2", "x.io/fpga": "1"}
    },
}


@pytest.mark.slow
def test_a_snapshot_of_kubectl_keeps_where_pods_may_run_and_says_what_is_missing(tmp_path: Path) -> None:
    path = tmp_path / "cluster.json"
    pinned = pod("pinned", nodeSelector={"disk": "ssd"}, tolerations=[{"key": "gpu", "operator": "Exists"}])
    ended = pod("ended", phase="Succeeded")
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": [NODE, pinned, ended, pod("free", "2")]}))
    trace = load_trace("kubectl", data=path)
    assert trace.manifest.replay_mode == "snapshot"
    assert list(trace.manifest.drops.items()) == [(Mentions("pods", "ended"), 1)]
    assert any("survivors" in change for change in trace.manifest.changes)
    spec = shapes_of(trace).spec(int(shapes_of(trace).code[1]))  # pods of equal age are ordered by name
    assert spec.node_selector == {"disk": "ssd"}
    assert [toleration.key for toleration in spec.tolerations] == ["gpu"]
    (node,) = cluster_nodes(trace)
    assert node.metadata.labels["disk"] == "ssd"
    assert [taint.key for taint in node.spec.taints] == ["gpu", "node.kubernetes.io/unschedulable"]
    assert str(node.status.allocatable["x.io/fpga"]) == "1"


def event(time: str, verb: str, resource: str, name: str, answer: Any = None, **more: Any) -> str:
    reference = {"resource": resource, "namespace": "ml", "name": name, "subresource": more.pop("subresource", None)}
    return json.dumps(
        {
            "kind": "Event",
            "auditID": f"{time}{verb}{name}",
            "stage": "ResponseComplete",
            "verb": verb,
            "objectRef": reference,
            "requestReceivedTimestamp": f"{DAY}{time}.000000Z",
            "responseStatus": {"code": 201},
            "responseObject": answer,
            **more,
        }
    )


def test_an_audit_log_tells_when_pods_came_were_placed_and_ended(tmp_path: Path) -> None:
    lines = [
        event("10:00:20", "patch", "pods", "old", pod("old", nodeName="a"), subresource="status"),
        event("10:00:10", "create", "nodes", "a", NODE),
        event("10:01:00", "create", "pods", "new", pod("new", phase="Pending")),
        event("10:01:00", "create", "pods", "new", pod("new", phase="Pending")),
        event("10:01:05", "create", "pods", "new", requestObject={"target": {"name": "a"}}, subresource="binding"),
        event("10:02:05", "patch", "pods", "new", pod("new", phase="Succeeded"), subresource="status"),
        event("10:02:09", "delete", "pods", "new", pod("new", phase="Succeeded")),
        event("10:03:10", "delete", "pods", "old", pod("old")),
    ]
    path = tmp_path / "audit.log"
    path.write_text("\n".join(lines) + "\n")
    trace = load_trace("audit-log", data=path)
    assert column(trace, "workloads", "name") == ["ml/old", "ml/new"]
    assert column(trace, "pods", "t_start") == [0, 55 * S]
    assert column(trace, "pods", "run_us") == [180 * S, 60 * S]
    assert column(trace, "pods", "end_state") == [EndState.KILL, EndState.FINISH]
    assert column(trace, "pods", "node_id") == [0, 0]
    assert trace.manifest.drops == {"events that are there twice": 1}


@pytest.mark.slow
def test_an_audit_log_without_specs_says_which_level_it_needs(tmp_path: Path) -> None:
    path = tmp_path / "audit.log"
    path.write_text(event("10:01:00", "create", "pods", "new"))
    with pytest.raises(InputError, match="no pod with its spec") as caught:
        load_trace("audit-log", data=path)
    assert "RequestResponse" in (caught.value.hint or "")
    path.write_text("{}\nnot json\n")
    with pytest.raises(InputError, match="not an audit event") as caught:
        load_trace("audit-log", data=path)
    assert caught.value.where == f"{path}:2"


def deployment(replicas: int, cpu: str = "1") -> dict[str, Any]:
    template = {"spec": pod("x", cpu)["spec"]}
    meta = {"name": "web", "namespace": "ml"}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": meta,
        "spec": {"replicas": replicas, "template": template},
    }


@pytest.mark.slow
def test_replicas_of_simkube_come_and_go(tmp_path: Path) -> None:
    steps = [(0, [deployment(2)], []), (10, [deployment(3)], []), (30, [deployment(1)], []), (60, [], [deployment(1)])]
    events = [{"ts": 1000 + ts, "applied_objs": new, "deleted_objs": gone} for ts, new, gone in steps]
    path = tmp_path / "small.json"
    path.write_text(json.dumps({"version": 2, "events": events, "pod_lifecycles": {}}))
    trace = load_trace("simkube", data=path)
    assert column(trace, "pods", "t_submit") == [0, 0, 10 * S]
    assert column(trace, "pods", "run_us") == [60 * S, 30 * S, 20 * S]


def test_simkube_keeps_the_queue_that_a_workload_names(tmp_path: Path) -> None:
    queued = deployment(1)
    queued["metadata"]["labels"] = {"kueue.x-k8s.io/queue-name": "team"}
    events = [{"ts": 1000, "applied_objs": [queued], "deleted_objs": []}]
    path = tmp_path / "small.json"
    path.write_text(json.dumps({"version": 2, "events": events, "pod_lifecycles": {}}))
    assert column(load_trace("simkube", data=path), "workloads", "queue") == ["team"]


@pytest.mark.parametrize("event", [{}, {"ts": 1, "applied_objs": [{"kind": "Pod"}], "deleted_objs": []}])
def test_an_event_of_simkube_that_lacks_something_is_named(tmp_path: Path, event: dict) -> None:
    path = tmp_path / "damaged.json"
    path.write_text(json.dumps({"version": 2, "events": [event]}))
    with pytest.raises(InputError, match="event 1 is not as expected"):
        load_trace("simkube", data=path)


@pytest.mark.data
def test_pods_of_a_cronjob_live_as_simkube_saw_them() -> None:
    pytest.importorskip("msgpack")
    trace = load_trace("simkube:cronjob")
    assert column(trace, "pods", "run_us") == [30 * S] * 3
