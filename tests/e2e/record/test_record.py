"""`ksched record` with a kubectl that is a script: what it asks, what it writes, and how it continues."""

from __future__ import annotations

import json
import os
import time
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml

from ksched.live import recorder
from ksched.live.recording_file import RecordingFile
from ksched.traces import load_trace
from ksched.traces.schema import EndState
from tests.e2e.record.test_snapshot import ANNOTATIONS, NODE, POD

pytestmark = pytest.mark.slow

KUBECTL = """#!/bin/sh
echo "$*" >> asked
for path; do :; done
name=$(echo "${path##*/}" | sed 's/&allowWatch.*//; s/[?&=]/_/g')
if [ -f "$name.once" ]; then cat "$name.once" >&2; rm "$name.once"; exit 1; fi
if [ -f "$name.error" ]; then cat "$name.error" >&2; exit 1; fi
if [ -f "$name" ]; then cat "$name"; exit; fi
case $name in *watch*) exec sleep 20;; esac
echo '{"metadata": {"resourceVersion": "1"}, "items": []}'
"""
EXPIRED = {"type": "ERROR", "object": {"kind": "Status", "code": 410}}
FORBIDDEN = "Error from server (Forbidden): no"


@pytest.fixture(autouse=True)
def kubectl(tmp_path, monkeypatch):
    (tmp_path / "bin").mkdir()
    script = tmp_path / "bin" / "kubectl"
    script.write_text(KUBECTL)
    script.chmod(0o755)
    monkeypatch.setenv("PATH", f"{script.parent}{os.pathsep}{os.environ['PATH']}")
    monkeypatch.setattr(recorder, "RETRY_S", (0.02,))
    monkeypatch.chdir(tmp_path)
    listed("nodes", "1", NODE)
    answer("kube-system", {"metadata": {"uid": "prod"}})


def answer(name, *documents):
    Path(name).write_text("".join(json.dumps(one) + "\n" for one in documents))


def listed(resource, version, *items, query="", **more):
    answer(f"{resource}_limit_500{query}", {"metadata": {"resourceVersion": version, **more}, "items": items})


def watched(resource, version, *events):
    answer(f"{resource}_watch_1_resourceVersion_{version}", *events)


def change(kind, version, found):
    return {"type": kind, "object": found | {"metadata": found["metadata"] | {"resourceVersion": version}}}


def stamp(seconds):
    return datetime.fromtimestamp(seconds, UTC).isoformat()


def pod(name, node=None, phase="Pending", created=None, **status):
    meta = POD["metadata"] | {"name": name, "uid": f"{name}{created}", "creationTimestamp": created and stamp(created)}
    meta["annotations"] = ANNOTATIONS
    return POD | {"metadata": meta, "spec": POD["spec"] | {"nodeName": node}, "status": {"phase": phase, **status}}


def record(cli, duration="1s"):
    return cli("record", "-o", "r.jsonl", "--duration", duration, "--kubeconfig", "my.conf")


def lines(kind):
    found = map(json.loads, Path("r.jsonl").read_text().splitlines())
    return [
        (one["type"], one["object"]["metadata"]["name"]) for one in found if one.get("object", {}).get("kind") == kind
    ]


def test_it_writes_the_changes_that_matter_and_no_secrets(cli):
    listed("pods", "1", pod("old", "n1", "Running"), **{"continue": "more"})
    listed("pods", "1", pod("older", "n1", "Running"), query="_continue_more")
    states = pod("job"), pod("job", "n1"), pod("job", "n1", "Running", podIP="1"), pod("job", "n1", "Succeeded")
    watched("pods", "1", *(change("MODIFIED" if i else "ADDED", str(2 + i), one) for i, one in enumerate(states)))
    heartbeat = NODE | {"status": NODE["status"] | {"conditions": [{"type": "Ready", "status": "True"}]}}
    watched(
        "nodes",
        "1",
        change("MODIFIED", "2", heartbeat),
        change("MODIFIED", "3", NODE | {"spec": {"unschedulable": True}}),
    )
    Path("services_limit_500.error").write_text(FORBIDDEN)
    said = record(cli, "2s")
    assert (said.code, said.out.splitlines()[-1]) == (
        0,
        "next: ksched traces convert recording --data r.jsonl -o history",
    )
    assert "services are left out" in said.err
    assert lines("Pod") == [("LISTED", "old"), ("LISTED", "older"), ("ADDED", "job"), *[("MODIFIED", "job")] * 2]
    assert lines("Node") == [("LISTED", "n1"), ("MODIFIED", "n1")]
    assert "s3cret" not in Path("r.jsonl").read_text()
    asked = Path("asked").read_text()
    view, *requests = asked.splitlines()
    assert view == "--kubeconfig my.conf config view -o json"
    assert all(line.startswith("--kubeconfig my.conf get --raw /api") for line in requests)
    assert "secrets" not in asked
    assert "configmaps" not in asked
    trace = load_trace("recording", data="r.jsonl")
    assert trace.pods["end_state"].to_pylist() == [None, None, EndState.FINISH]
    assert trace.manifest.t_end_us >= 2e6
    assert not [note for note in trace.manifest.notes if "gap" in note]
    assert cli("traces", "import", "r.jsonl", "-o", "t").complains("traces convert recording --data r.jsonl")


def test_it_continues_a_torn_file_and_dates_a_gap_by_the_objects(cli):
    now = int(time.time())
    listed("pods", "1", *(pod(name, "n1", "Running", now - 9000) for name in ("job", "gone", "db-0")))
    record(cli, "0")
    path = Path("r.jsonl")
    earlier = [
        json.loads(line) | {"time": now - 1000 + 10 * bool(i)} for i, line in enumerate(path.read_text().splitlines())
    ]
    path.write_text("".join(json.dumps(line) + "\n" for line in earlier) + '{"type":"ADD' + "x" * 70_000)
    assert sum(load_trace("recording", data=path).manifest.drops.values()) == 1

    ended = [{"state": {"terminated": {"finishedAt": stamp(now - 700)}}}]
    successor = pod("db-0", "n1", "Running", now - 500, startTime=stamp(now - 400))
    Path("pods_watch_1_resourceVersion_1.once").write_text("error: unexpected EOF")
    watched("pods", "1", EXPIRED)
    listed("pods", "9", pod("job", "n1", "Succeeded", now - 9000, containerStatuses=ended), successor)
    assert "disconnected" in record(cli, "2s").err
    trace = load_trace("recording", data=path)
    found = [(row["name"], row["t_submit"], row["t_start"], row["t_end"]) for row in trace.pods.to_pylist()]
    assert sorted(found) == [
        ("db-0", 0, 0, 10e6),
        ("db-0", 500e6, 600e6, None),
        ("gone", 0, 0, 10e6),
        ("job", 0, 0, 300e6),
    ]
    assert [note for note in trace.manifest.notes if "has 1 gap (99" in note]
    assert (trace.manifest.drops, lines("Node")) == ({}, [("LISTED", "n1")])


def test_it_refuses_what_it_cannot_record_or_continue(cli):
    path = Path("r.jsonl")
    assert record(cli, "7").complains("--duration", "unit")
    Path("pods_limit_1.once").write_text(FORBIDDEN)
    assert record(cli).complains("Forbidden", "list and watch")
    assert not path.exists()
    for text in "a,b\n", '{"kind": "List"}':
        path.write_text(text)
        assert record(cli).complains("recording")
        assert path.read_text() == text
    path.unlink()
    other = RecordingFile(path, "staging")
    assert record(cli).complains("another recorder")
    other.close()
    assert record(cli).complains("another cluster")
    path.unlink()
    Path("pods_watch_1_resourceVersion_1.error").write_text(FORBIDDEN)
    said = record(cli, "1m")
    assert (said.code, "list and watch" in said.err) == (2, True)


def test_the_role_in_the_guide_covers_exactly_what_is_read():
    guide = (Path(__file__).parents[3] / "docs/guides/cluster-history.md").read_text()
    role = yaml.safe_load(guide.partition("kind: ClusterRole\n")[2].partition("```")[0])
    named = {(group, name) for rule in role["rules"] for group in rule["apiGroups"] for name in rule["resources"]}
    read = {(kind.group_kind.group, kind.plural) for kind in recorder.recorded_kinds()}
    assert named == read | {(kind.group, kind.plural) for kind in recorder.DISCOVERED_KINDS}


def test_the_first_list_survives_an_expired_continue_token(cli):
    listed("pods", "1", pod("stays"), pod("goes"), **{"continue": "old"})
    Path("pods_limit_500_continue_old.error").write_text("Error from server (Expired): continue parameter is too old")
    answer("pods_", {"metadata": {"resourceVersion": "2"}, "items": [pod("stays"), pod("last")]})
    assert record(cli, "0").code == 0
    assert lines("Pod") == [("LISTED", "stays"), ("LISTED", "goes"), ("LISTED", "last"), ("DELETED", "goes")]


def test_it_discovers_kueue_and_names_what_it_cannot_read(cli):
    assert "warning" not in record(cli, "0").err
    served = {"v1beta1": ["workloads", "clusterqueues", "localqueues"], "v1alpha1": ["workloads", "topologies"]}
    versions = [{"groupVersion": f"kueue.x-k8s.io/{version}"} for version in served]
    answer("apis", {"groups": [{"name": "kueue.x-k8s.io", "versions": versions}]})
    for version, names in served.items():
        answer(version, {"resources": [{"name": name} for name in names]})
    for name in ("workloads", "topologies"):
        listed(name, "1", {"metadata": {"name": "a"}})
    Path("clusterqueues_limit_500.error").write_text(FORBIDDEN)
    Path("localqueues_limit_500.error").write_text("Error from server: conversion webhook failed")
    warnings = record(cli, "0").err
    assert '{apiGroups: ["kueue.x-k8s.io"], resources: [clusterqueues], verbs: [get, list, watch]}' in warnings
    assert "without ResourceFlavor:" in warnings
    assert "localqueues cannot be read" in warnings
    text = Path("r.jsonl").read_text()
    assert 'v1beta1","kind":"Workload"' in text
    assert 'v1alpha1","kind":"Topology"' in text


# Logs the address of each request as kubectl does. Below /c/team is the team's cluster, and at the root another.
KUBECTL_BEHIND_RANCHER = """#!/bin/sh
case "$*" in *"config view"*) exec cat view.json;; esac
for path; do :; done
path=$KEPT$path
echo "$*|$path" >> asked
case "$*" in *-v=6*) echo "I0101 00:00:00.0 1 round_trippers.go:560] GET https://rancher.test$path" >&2;; esac
case $path in
*watch*) exec sleep 20;;
/c/team/api/v1/nodes*) cat nodes_limit_500;;
*) echo '{"metadata": {"resourceVersion": "1"}, "items": []}';;
esac
"""


@pytest.mark.parametrize("kept", ["", "/c/team"])
def test_every_request_goes_to_the_first_context_and_below_its_path(cli, monkeypatch, kept):
    Path("bin/kubectl").write_text(KUBECTL_BEHIND_RANCHER)
    monkeypatch.setenv("KEPT", kept)
    servers = {"root": "https://rancher.test", "team": "https://rancher.test/c/team/"}
    view = {
        "current-context": "team",
        "contexts": [{"name": name, "context": {"cluster": name}} for name in servers],
        "clusters": [{"name": name, "cluster": {"server": server}} for name, server in servers.items()],
    }
    answer("view.json", view)
    assert record(cli, "0").code == 0
    assert lines("Node") == [("LISTED", "n1")]
    _probe, *requests = asked = Path("asked").read_text().splitlines()
    assert all(line.startswith("--context team ") and "|/c/team/" in line for line in asked)
    assert all("|/c/team/api" in line for line in requests)
