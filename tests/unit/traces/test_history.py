"""A cluster's history from an audit log: ends of pods, nodes, the initial state, streaming, and the replay."""

from __future__ import annotations

import gzip
import json
import random
import tracemalloc
from datetime import UTC, datetime
from itertools import count

import pytest

import ksched
from ksched.errors import InputError
from ksched.traces import load_trace
from ksched.traces.formats import audit_log
from ksched.traces.kubernetes import log_lines
from ksched.traces.schema import EndState, NodeEventKind

ZERO = 1_770_000_000
IDS = count()
REPLICA = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "rs", "controller": True}


def stamp(time):
    return datetime.fromtimestamp(ZERO + time, UTC).isoformat()


def node(name, created=0, **spec):
    meta = {"name": name, "creationTimestamp": stamp(created), "labels": {"kubernetes.io/hostname": name}}
    status = {"allocatable": {"cpu": "4", "memory": "8Gi", "pods": "110"}}
    return {"apiVersion": "v1", "kind": "Node", "metadata": meta, "spec": spec, "status": status}


def pod(name, created, cpu="1", owner=None, **spec):
    meta = {"name": name, "namespace": "ml", "uid": f"{name}@{created}", "creationTimestamp": stamp(created)}
    meta |= {"ownerReferences": [owner], "labels": {"app": owner["name"]}} if owner else {}
    containers = [{"name": "main", "image": "i", "resources": {"requests": {"cpu": cpu}}}]
    spec = {"containers": containers, "restartPolicy": "Always" if owner else "Never", **spec}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": spec, "status": {"phase": "Pending"}}


def on(name, found, phase="Running", finished=None):
    state = {"running": {}} if finished is None else {"terminated": {"exitCode": 0, "finishedAt": stamp(finished)}}
    status = {"phase": phase, "containerStatuses": [{"name": "main", "state": state}]}
    return {**found, "spec": {**found["spec"], "nodeName": name}, "status": status}


def event(time, verb, found, subresource=None, request=None, **more):
    reference = {"resource": f"{found['kind'].lower()}s", "subresource": subresource}
    reference |= {key: found["metadata"].get(key) for key in ("name", "namespace")}
    body = {"responseObject": found} if request is None else {"requestObject": request}
    head = {"apiVersion": "audit.k8s.io/v1", "auditID": str(next(IDS)), "stage": "ResponseComplete", "verb": verb}
    return {**head, "objectRef": reference, **body, "requestReceivedTimestamp": stamp(time), **more}


def started(time, found, target="a"):
    return [event(time, "create", found), event(time, "create", found, "binding", {"target": {"name": target}})]


def text_of(events):
    return "".join(json.dumps(one) + "\n" for one in events)


@pytest.fixture
def convert(tmp_path):
    def read(*events, initial=None):
        (tmp_path / "audit.log").write_text(text_of(events))
        snapshot = initial and tmp_path / "cluster.json"
        if snapshot:
            snapshot.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": initial}))
        return load_trace("audit-log", data=tmp_path / "audit.log", initial=snapshot)

    return read


def lives(trace):
    """List the name, submission, start, end (s from ZERO) and state of each pod."""
    offset = trace.manifest.epoch_unix_us / 1e6 - ZERO
    rows = sorted(trace.pods.to_pylist(), key=lambda row: (row["t_submit"], row["name"]))
    times = [[row[key] for key in ("t_submit", "t_start", "t_end")] for row in rows]
    return [
        (row["name"], *(None if t is None else t / 1e6 + offset for t in own), row["end_state"])
        for row, own in zip(rows, times, strict=True)
    ]


def warnings_of(trace):
    return " ".join(note for note in trace.manifest.notes if "imported cluster" in note)


@pytest.mark.slow
def test_a_job_ends_with_its_containers_and_a_replica_with_its_deletion(convert):
    patched, swept, web, evicted = (
        pod("patched", 1),
        pod("swept", 2),
        pod("web", 3, owner=REPLICA),
        pod("x", 4, owner=REPLICA),
    )
    trace = convert(
        event(0, "create", node("a")),
        *(one for time, found in enumerate([patched, swept, web, evicted], 1) for one in started(time, found)),
        event(310, "patch", patched, "status", {"status": on("a", patched, "Succeeded", 300)["status"]}),
        event(400, "patch", evicted, "status", {"status": {"phase": "Failed"}}),
        event(500, "delete", on("a", web, finished=450)),
        event(530, "delete", on("a", web, "Succeeded", 501)),
        event(9000, "delete", on("a", swept, "Failed", 600)),
        event(9000, "delete", on("a", evicted, "Failed")),
    )
    assert lives(trace) == [
        ("patched", 1, 1, 300, EndState.FINISH),
        ("swept", 2, 2, 600, EndState.FAIL),
        ("web", 3, 3, 530, EndState.KILL),
        ("x", 4, 4, 400, EndState.FAIL),
    ]
    assert trace.manifest.t_end_us == 8999e6
    assert not warnings_of(trace)


@pytest.mark.slow
def test_pods_of_one_name_are_told_apart_and_a_pending_one_never_ran(convert):
    first, second, third = (pod("db-0", created) for created in (1, 50, 70))
    trace = convert(
        event(0, "create", node("a")),
        *started(1, first),
        *started(50, second),
        event(51, "delete", on("a", first)),
        event(60, "delete", on("a", second)),
        event(70, "create", third),
        event(80, "deletecollection", third, request={}, requestURI="/api/v1/namespaces/ml/pods"),
        event(90, "patch", third | {"status": {"phase": "Failed"}}, "status"),
    )
    assert [life[1:] for life in lives(trace)] == [
        (1, 1, 50, EndState.KILL),
        (50, 50, 60, EndState.KILL),
        (70, None, 80, EndState.PENDING),
    ]
    assert trace.pods["run_us"].null_count == 1


def test_a_node_keeps_its_changes_but_not_its_heartbeats(convert):
    unready = node("a", taints=[{"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}])
    trace = convert(
        event(0, "create", unready),
        *started(0, pod("p", 0)),
        event(10, "patch", node("a")),
        event(20, "patch", node("a"), "status", {"status": {"allocatable": {"nvidia.com/gpu": "2"}}}),
        event(25, "patch", node("a"), "status", {"status": {"conditions": [{"type": "Ready"}]}}),
        event(30, "delete", node("a"), request={}),
        event(40, "create", node("a", 40)),
        event(40, "patch", node("a"), "status", {"status": {"allocatable": {"nvidia.com/gpu": "2"}}}),
    )
    events = [(row["t"] / 1e6, row["kind"]) for row in trace.table("node_events").to_pylist()]
    assert events == [(10, NodeEventKind.UNTAINT), (30, NodeEventKind.REMOVE), (40, NodeEventKind.ADD)]
    assert trace.nodes.select(["gpu_count", "t_remove"]).to_pylist() == [{"gpu_count": 2, "t_remove": None}]


@pytest.mark.slow
def test_a_snapshot_supplies_what_the_log_of_a_running_cluster_lacks(convert):
    old, gone, new = (pod(name, at, owner=REPLICA) for name, at in [("old", -500), ("gone", -400), ("new", 20)])
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "s", "namespace": "ml"}}
    events = [
        event(0, "create", service | {"spec": {"selector": {"app": "web"}}}),
        *started(20, new),
        event(30, "delete", on("a", gone)),
        event(40, "patch", node("a", -900), "status"),
    ]
    assert "--initial" in warnings_of(convert(*events))
    early, late = [on("a", old), on("a", gone)], [on("a", old), on("a", new), on("a", pod("after", 99))]
    for pods in early, late:
        trace = convert(*events, initial=[node("a", -900), *pods, on("a", pod("done", -50), "Succeeded")])
        expected = [("gone", 0, 0, 30, EndState.KILL), ("old", 0, 0, None, None), ("new", 20, 20, None, None)]
        assert lives(trace) == expected
        assert not warnings_of(trace)
        assert "Service" in trace.table("objects")["kind"].to_pylist()
    stale = node("a", -9000)
    stale["status"]["conditions"] = [{"type": "Ready", "status": "True", "lastHeartbeatTime": stamp(-7200)}]
    assert "2.0 h older" in warnings_of(convert(*events, initial=[stale, *early]))
    with pytest.raises(InputError, match="holds no Nodes"):
        convert(*events, initial=early)


def busy_log(pods, updates=1):
    events = [event(0, "create", node("a"))]
    for number in range(pods):
        found = pod(f"p{number}", 1 + number)
        events += [event(1 + number, "create", found)]
        events += [event(1.5 + number, "create", found, "binding", {"target": {"name": "a"}})]
        events += [event(2 + number + i / updates, "patch", on("a", found), "status") for i in range(updates)]
        events += [event(4.2 + number, "delete", on("a", found)), event(6.7 + number, "delete", on("a", found))]
    return sorted(events, key=lambda one: datetime.fromisoformat(one["requestReceivedTimestamp"]))


@pytest.mark.slow
@pytest.mark.parametrize(("batch", "falls_back"), [(8, False), (1000, True)])
def test_files_in_disorder_give_the_trace_of_the_sorted_log(convert, tmp_path, monkeypatch, batch, falls_back):
    events, rng, sorts = busy_log(40), random.Random(1), []
    expected = lives(convert(*events))
    monkeypatch.setattr(log_lines, "WINDOW_BYTES", 30_000)
    monkeypatch.setattr(audit_log, "sorted_on_disk", lambda lines: sorts.append(1) or log_lines.sorted_on_disk(lines))
    (folder := tmp_path / "logs").mkdir()
    (folder / "audit-policy.yaml").write_text("kind: Policy")
    for name, own in ("z", events[:100:2]), ("y", events[100::2]), ("x", events[1::2] + events[-2:-1] * 2):
        batches = (own[at : at + batch] for at in range(0, len(own), batch))
        text = text_of(one for some in batches for one in rng.sample(some, len(some)))
        (folder / f"audit-{name}.log.gz").write_bytes(gzip.compress(text.encode()))
    trace = load_trace("audit-log", data=folder)
    assert (lives(trace), bool(sorts)) == (expected, falls_back)
    assert trace.manifest.drops == {"events that are there twice": 2}


@pytest.mark.slow
def test_memory_does_not_grow_with_the_events(tmp_path, monkeypatch):
    monkeypatch.setattr(log_lines, "WINDOW_BYTES", 30_000)
    peaks = []
    for updates in 1, 50, 200:
        (path := tmp_path / "audit.log").write_text(text_of(busy_log(20, updates)))
        tracemalloc.start()
        load_trace("audit-log", data=path)
        peaks.append(tracemalloc.get_traced_memory()[1])
        tracemalloc.stop()
    assert peaks[2] - peaks[1] < path.stat().st_size / 10


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_last_line_that_is_cut_off_is_dropped(tmp_path, encoding):
    (path := tmp_path / "audit.log").write_text(text_of(busy_log(2))[:-40], encoding, newline="\r\n")
    trace = load_trace("audit-log", data=path)
    assert ([life[3] for life in lives(trace)], trace.manifest.drops) == ([6.7, 5.2], {log_lines.TORN: 1})


@pytest.mark.parametrize(
    "broken",
    [
        pod("p", 1, cpu="much"),
        pod("p", 1, containers=7),
        node("b", taints=3),
        pod("p", 1, owner=REPLICA | {"name": None}),
    ],
)
def test_a_malformed_object_is_reported_with_its_line(convert, broken):
    with pytest.raises(InputError) as caught:
        convert(event(0, "create", node("a")), event(1, "create", broken))
    assert caught.value.where.endswith("audit.log:2")


def replayed(trace):
    return ksched.evaluate({"default": {}}, trace, jobs=1, progress=False).table("pods")


@pytest.mark.slow
def test_a_replica_returns_after_its_node_left_or_it_was_preempted(convert):
    """In the replay the replica gets node a, which the recorded one did not, and then loses b to an urgent job."""
    web, urgent = pod("web", 1, "3", REPLICA), pod("urgent", 200, "3", priority=100)
    trace = convert(
        event(0, "create", node("a")),
        event(1, "create", web),
        event(50, "create", node("b", 50)),
        event(51, "create", web, "binding", {"target": {"name": "b"}}),
        event(100, "delete", node("a")),
        *started(200, urgent, "b"),
        event(300, "patch", on("b", urgent, "Succeeded", 300), "status"),
        event(1000, "delete", on("b", web)),
    )
    pods = replayed(trace)
    replicas = pods[pods.priority == 0]
    assert replicas.node.tolist() == ["a", "b", "b"]
    assert (replicas.t_scheduled_us / 1e6).tolist() == pytest.approx([0, 99, 299], abs=35)
    assert replicas.t_end_us.iloc[-1] == 999e6
