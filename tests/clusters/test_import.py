"""What a trace keeps of a dump, what it says is missing, and how node edits treat pools and DaemonSets."""

from __future__ import annotations

import json
from collections import Counter

import pytest

import ksched
from ksched.errors import InputError
from ksched.traces.analysis.load import offered_load
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.pools import NodePools
from ksched.traces.replaying.nodes import cluster_nodes
from ksched.traces.replaying.remarks import remarks
from ksched.traces.schema import WorkloadKind
from tests.clusters.dumps import HOST, ZONE, Dump, apart, container, cordon
from tests.unit.messages import Mentions
from tests.unit.traces.factories import S
from tests.unit.traces.factories import trace as table_trace


def loaded(dump, folder, **edits):
    return edit_trace(ksched.load_trace(dump.write(folder)), TraceEdits.model_validate(edits))


def pods_of(trace, policy="default", **keys):
    return ksched.evaluate([policy], trace, jobs=1, progress=False, **keys).table("pods")


def test_workloads_keep_their_kind_across_a_rollout(tmp_path):
    dump = Dump()
    nodes = dump.pool("apps", 2)
    dump.deployment("web", nodes, revision="old")
    dump.deployment("web", nodes[:1], revision="new")
    dump.stateful_set("web", nodes)
    dump.daemon_set("logs", nodes)
    dump.pod("report-x", nodes[0], owner=("Job", "report"), restartPolicy="Never")
    rows = loaded(dump.without("ReplicaSet"), tmp_path).workloads.to_pylist()
    assert {row["name"]: (WorkloadKind(row["kind"]).name, row["n_pods"]) for row in rows} == {
        "kube-system/logs": ("DAEMON", 1),
        "shop/web (Deployment)": ("SERVICE", 3),
        "shop/web": ("SERVICE", 2),
        "shop/report": ("JOB", 1),
    }


@pytest.mark.slow
@pytest.mark.parametrize("missing", [(), ("ReplicaSet",)])
def test_replicas_are_spread_by_default_even_if_their_owner_is_not_in_the_dump(tmp_path, missing):
    dump = Dump()
    dump.deployment("web", dump.pool("apps", 4, zones="ab"))
    assert pods_of(loaded(dump.without(*missing), tmp_path), "MostAllocated")["node"].nunique() == 4


def test_a_trace_holds_no_commands_and_no_references_to_secrets(tmp_path):
    dump = Dump()
    dump.stateful_set("db", dump.pool("apps", 1))
    pod = dump.every("Pod")[0]
    pod["spec"]["containers"][0] |= {"env": [{"name": "PASSWORD", "value": "hunter2"}], "workingDir": "/hunter2"}
    pod["metadata"]["annotations"] = {"example.com/token": "hunter2"}
    text = json.dumps([table.to_pylist() for table in loaded(dump, tmp_path).tables().values()])
    assert "pv-shop-db-0" in text
    assert "hunter2" not in text
    assert "SecretRef" not in text


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "resource"),
    [
        ("PersistentVolumeClaim", "persistentvolumeclaims"),
        ("PersistentVolume", "persistentvolumes"),
        ("CSINode", "csinodes"),
    ],
)
def test_a_missing_kind_is_named_with_its_command(tmp_path, kind, resource):
    dump = Dump()
    dump.stateful_set("db", dump.pool("apps", 1))
    dump.add("CSINode", "apps-0", spec={"drivers": []})
    assert remarks(loaded(dump, tmp_path), "snapshot") == []
    (warning,) = map(str, remarks(loaded(dump.without(kind), tmp_path), "snapshot"))
    assert warning == Mentions(f"{kind}s are missing", "kubectl get nodes", resource)


@pytest.mark.parametrize(
    ("fields", "word"),
    [
        ({"resourceClaims": [{"name": "gpu", "resourceClaimName": "c"}]}, "resource claims"),
        ({"schedulerName": "volcano"}, "volcano"),
        ({"schedulingGates": [{"name": "example.com/hold"}]}, "gates"),
        ({"volumes": [{"name": "tmp", "ephemeral": {}}]}, "ephemeral"),
    ],
)
def test_what_is_dropped_is_repeated_by_every_run(tmp_path, fields, word):
    dump = Dump()
    dump.pod("web", dump.pool("apps", 1)[0], **fields)
    assert list(map(str, remarks(loaded(dump, tmp_path), "snapshot"))) == [Mentions(word, "left out")]


@pytest.mark.slow
def test_a_dump_without_pods_or_nodes_names_the_command(tmp_path):
    dump = Dump()
    dump.pod("web", dump.pool("apps", 1)[0])
    for kind in ("Pod", "Node"):
        part = Dump()
        part.items = [item for item in dump.items if item["kind"] != kind]
        with pytest.raises(InputError, match=f"holds no {kind}s") as caught:
            ksched.capacity(["default"], part.write(tmp_path), progress=False)
        assert "kubectl get nodes,pods," in caught.value.hint


def test_terminating_pods_are_left_out_unless_they_come_back_under_their_name(tmp_path):
    dump = Dump()
    nodes = dump.pool("apps", 2)
    dump.deployment("web", nodes)
    dump.stateful_set("db", nodes)
    for pod in dump.every("Pod")[::2]:
        pod["metadata"]["deletionTimestamp"] = "2026-03-02T00:00:00Z"
    assert loaded(dump, tmp_path).pods["name"].to_pylist() == ["web-7c9-1", "db-0", "db-1"]


def daemon_counts(pods):
    return Counter(name.partition("/")[2].split("-")[0] for name in pods["pod"] if name.startswith("kube-system/"))


@pytest.mark.slow
@pytest.mark.parametrize("mode", ["snapshot", "timestamp"])
@pytest.mark.parametrize("missing", [(), ("DaemonSet",)])
@pytest.mark.parametrize(("share", "apps", "gpus"), [("50%", 2, 1), ("200%", 8, 4)])
def test_daemon_sets_and_static_pods_follow_the_nodes(tmp_path, mode, missing, share, apps, gpus):
    dump = Dump()
    nodes, with_gpus = dump.pool("apps", 4), dump.pool("gpu", 2, gpus=1)
    dump.daemon_set("logs", nodes + with_gpus)
    required = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "pool", "operator": "In", "values": ["gpu"]}]}]}
    dump.daemon_set(
        "driver", with_gpus, affinity={"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}
    )
    for node in nodes:
        dump.pod(f"proxy-{node}", node, "kube-system", owner=("Node", node))
    dump.deployment("web", nodes[:2])
    pods = pods_of(loaded(dump.without(*missing), tmp_path, nodes=share), replay={"mode": mode})
    assert daemon_counts(pods) == {"logs": apps + gpus, "driver": gpus, "proxy": apps}
    assert pods["node"].notna().all()


def test_the_load_counts_a_daemon_set_on_each_node(tmp_path):
    dump = Dump()
    nodes = dump.pool("apps", 3)
    dump.daemon_set("logs", nodes, cpu=200)
    dump.deployment("web", nodes[:1], cpu=1000)
    trace = loaded(dump, tmp_path)
    trace.manifest = trace.manifest.model_copy(update={"t_end_us": 3600 * S})
    assert offered_load(trace)["cpu"].peak == 1600


def test_pools_are_told_apart_by_label_size_taint_and_what_pods_select(tmp_path):
    dump = Dump()
    nodes = dump.pool("apps", 6, zones="abc")
    dump.pool("mem", 2, gib=64)
    for number, node in enumerate(dump.every("Node")):
        node["metadata"]["labels"] |= {"instance-id": f"i-{number}", "arch": "arm" if number == 5 else "x86"}
    dump.every("Node")[4]["status"]["allocatable"]["cpu"] = "8"
    cordon(dump.every("Node")[0])
    dump.pod("web", nodes[0], nodeSelector={"arch": "x86"})
    pools = NodePools(loaded(dump, tmp_path).tables())
    assert pools.pool.tolist() == [0, 0, 0, 0, 1, 2, 3, 3]
    assert pools.names == ["apps (4 CPU, 16 GiB) #1", "apps (8 CPU, 16 GiB)", "apps (4 CPU, 16 GiB) #2", "mem"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("edits", "expected"),
    [
        ({"nodes": "67%"}, {"apps": [2, 2, 2], "mem": [1, 1]}),
        ({"nodes": "16"}, {"apps": [4, 4, 4], "mem": [1, 1, 2]}),
        ({"node_counts": {"apps": "3"}}, {"apps": [1, 1, 1], "mem": [1, 1, 1]}),
    ],
)
def test_an_edit_keeps_pools_and_zones_in_proportion(tmp_path, edits, expected):
    dump = Dump()
    dump.deployment("web", dump.pool("apps", 9, zones="abc") + dump.pool("mem", 3, gib=64, zones="abc"))
    labels = [node.metadata.labels for node in cluster_nodes(loaded(dump, tmp_path, **edits))]
    found = {pool: sorted(Counter(own[ZONE] for own in labels if own["pool"] == pool).values()) for pool in expected}
    assert found == expected
    assert len({own[HOST] for own in labels}) == len(labels)


def test_an_edit_removes_cordoned_nodes_first_and_those_with_local_volumes_last(tmp_path):
    dump = Dump()
    nodes = dump.pool("apps", 4)
    cordon(dump.every("Node")[0])
    dump.stateful_set("db", nodes[3:], key=HOST)
    assert loaded(dump, tmp_path, nodes="2").nodes["name"].to_pylist() == ["apps-1", "apps-3"]


def counts_at(trace, times):
    rows = trace.nodes.to_pylist()
    return [sum(r["count"] for r in rows if (r["t_add"] or 0) <= t * S < (r["t_remove"] or 2**62)) for t in times]


@pytest.mark.parametrize(("wanted", "factor"), [("80%", 0.8), ("4", 0.8), ("160%", 1.6)])
@pytest.mark.parametrize(
    "lives",
    [
        [(0, 500)] * 5 + [(500, None)] * 5,
        [(0, 510 + 20 * i) for i in range(5)] + [(500 + 20 * i, None) for i in range(5)],
        [(0, None)] * 5 + [(100 + i, 200 + 10 * i) for i in range(10)],
    ],
    ids=["replaced", "surge upgrade", "autoscaled"],
)
def test_nodes_that_come_and_go_are_scaled_at_every_time(lives, wanted, factor):
    nodes = [{"t_add": add * S or None, "t_remove": end and end * S} for add, end in lives]
    whole = table_trace(nodes, [{"workload_id": 0, "run_us": 1000 * S}], [{}])
    edited, times = edit_trace(whole, TraceEdits(nodes=wanted)), range(0, 1000, 5)
    assert counts_at(edited, times) == [int(factor * count + 0.5) for count in counts_at(whole, times)]
    assert edited.manifest.edits[0] == Mentions("instead of 5 at a time")


@pytest.mark.slow
def test_gpus_keep_their_resource_name_unless_the_nodes_are_replaced(tmp_path):
    dump = Dump()
    dump.deployment("train", dump.pool("gpu", 2, gpus=2), containers=[container(gpus=2)], **apart("train"))
    trace = loaded(dump, tmp_path)
    assert str(cluster_nodes(trace)[0].status.allocatable["nvidia.com/gpu"]) == "2"
    other = [{"name": "other", "count": 2, "cpu": 8, "mem_gb": 8, "gpus": 4}]
    for keys in ({}, {"nodes": other}, {"replay": {"gpus": "claims"}}):
        pods = pods_of(trace, **keys)
        assert (pods["gpu_milli"].tolist(), pods["node"].nunique()) == ([2000, 2000], 2)
