"""Calls beside the manifests or the snapshot of a small testbed, against calculations by hand."""

from pathlib import Path

import pytest
import yaml

import ksched
from ksched.errors import InputError
from ksched.experiments.inspection.manifests.dump_format import import_dump

pytestmark = pytest.mark.slow
CONTAINERS = [{"name": "c", "image": "i", "resources": {"requests": {"cpu": "1"}}}]
PINGS = ",n1,n2\nn2,10,\nfactory,4,1\ndc,30,50\n"


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def node(name, **spec):
    status = {"allocatable": {"cpu": "4", "memory": "8Gi", "pods": "10"}}
    metadata = {"name": name, "labels": {"is": name}}
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": spec, "status": status}


def deployment(name, on=None, **spec):
    pod = {"containers": CONTAINERS, "nodeSelector": {"is": on} if on else {}}
    spec |= {"selector": {"matchLabels": {"is": name}}, "template": {"metadata": {"labels": {"is": name}}, "spec": pod}}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


def running(name, on):
    metadata = {"name": name, "labels": {"is": name}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": CONTAINERS, "nodeName": on}}


NODES = [node("n1"), node("n2"), node("master", taints=[{"key": "control-plane", "effect": "NoSchedule"}])]
PINNED = [deployment("web", "n1"), deployment("cache", "n1"), deployment("db", "n2")]


def write(calls, objects=PINNED):
    Path("cluster.yaml").write_text(yaml.safe_dump_all([*NODES, *objects]))
    Path("calls.csv").write_text(calls)
    Path("pings.csv").write_text(PINGS)
    return {"calls": "calls.csv", "round_trips": "pings.csv"}


def evaluate(traffic, policy="default"):
    return ksched.evaluate({"p": policy}, "cluster.yaml", traffic=traffic, jobs=1, progress=False)


def value(result, metric):
    return result.summary([metric]).loc["p", metric]


def test_nodes_and_external_sites_have_round_trips():
    rows = "web,db,1,,udp\n,web,2,,\nsensors,web,3,factory,\nweb,archive,4,dc,\n"
    result = evaluate(write("caller,called,rate,zone,protocol\n" + rows))
    assert value(result, "call_latency") == pytest.approx((10 + 0.05 + 10 + 3 * 4 + 4 * 30) / 10_000)
    assert value(result, "traffic_leaving_zone") == pytest.approx(70)
    assert "calls: outside the cluster: sensors, archive" in result.notes


def test_a_score_sees_the_distance_to_each_peer():
    class Check:
        name = "Check"

        def score(self, cycle, pod, nodes):
            latency = nodes.peers(pod).latency
            assert latency.tolist() == [[0.004, 0.001], [0.030, 0.050]]
            assert nodes.latency(nodes)[0].tolist() == [50e-6, 0.010]
            return 100 * (latency[0] < 0.002)

    traffic = write("caller,called,rate,zone\n,web,1,factory\nweb,archive,1,dc\n", [deployment("web")])
    assert value(evaluate(traffic, Check), "call_latency") == pytest.approx(0.051 / 2)


@pytest.mark.parametrize(
    ("row", "more", "message"),
    [
        ("web,db,1,dc", [], "both are workloads"),
        (",web,1,factroy", [], "did you mean 'factory'"),
        ("web,archive,1,moon", [], "no round trip between moon and n1"),
        ("web,free,1,", [node("n3"), deployment("free")], "n1 and node n3, which has no zone"),
    ],
)
def test_mistakes_in_sites_are_refused(row, more, message):
    with pytest.raises(InputError, match=message):
        evaluate(write(f"caller,called,rate,zone\n{row}\n", [*PINNED, *more]))


@pytest.mark.parametrize(("size", "share"), [("0", 90), ("", 25)])
def test_only_a_missing_size_changes_the_unit(size, share):
    calls = f"caller,called,rate,bytes\nweb,cache,1,10\nweb,db,1,90\nprobe,probe,2,{size}\n"
    result = evaluate(write(calls, [*PINNED, deployment("probe")]), "TrafficLocality")
    assert value(result, "traffic_leaving_node") == pytest.approx(share)
    assert any("has no size" in note for note in result.notes) == (not size)


def test_without_times_calls_are_weighted_by_their_duration():
    result = evaluate(write("caller,called,rate,begin,end\nweb,cache,1,0,1h\nweb,db,1,1h,4h\n"))
    assert value(result, "traffic_leaving_node") == pytest.approx(75)
    assert "round trips: no node and no call is at dc, factory" in result.notes


def test_each_entry_point_says_how_the_calls_were_read(cli):
    traffic = write("src,dst,rps,bytes,team\nweb,db,1,70,x\nweb,gone,3,10,x\n")
    notes = {
        "calls: columns caller=src, called=dst, rate=rps, answer=bytes; ignored: team",
        "calls: traffic means bytes; 30% of the bytes and 75% of the requests are dropped",
    }
    done = cli("compare", "cluster.yaml", "--calls=calls.csv", "--policy=TrafficLocality", "--dry-run")
    assert notes <= set(done.err.splitlines())
    assert notes <= set(evaluate(traffic).notes)
    with ksched.Objective("cluster.yaml", traffic=traffic, metric="call_latency") as objective:
        assert notes <= set(objective.notes)


def test_a_snapshot_has_the_traffic_of_its_own_placement():
    traffic = write("caller,called,rate\nweb,db,1\n", [running("web", "n1"), running("db", "n2")])
    keys = {"primary": ["call_latency"], "jobs": 1, "progress": False}
    answer = ksched.evaluate(["default", "TrafficLocality"], "cluster.yaml", traffic=traffic, **keys).answer
    assert (answer.findings[0].recorded, answer.findings[0].result.value) == pytest.approx((0.010, 50e-6))
    assert answer.assumptions.traffic_units == ("requests",)


@pytest.mark.parametrize(
    ("spec", "namespace", "more", "pods"),
    [
        ({}, "default", [], 3),
        ({"replicas": 2}, None, [], 3),
        ({"replicas": 4}, None, [], 4),
        ({"replicas": 0}, None, [deployment("db")], 1),
        ({}, "other", [], 1),
        ({}, None, [running("web", "n1")], 1),
    ],
)
def test_manifests_start_with_the_minimum_of_their_autoscaler(spec, namespace, more, pods):
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    autoscaler = {
        "apiVersion": "autoscaling/v1",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": "web", "namespace": namespace},
        "spec": {"scaleTargetRef": target, "minReplicas": 3, "maxReplicas": 9},
    }
    write("", [deployment("web", **spec), autoscaler, *more])
    assert import_dump([Path("cluster.yaml")]).pods.num_rows == pods
