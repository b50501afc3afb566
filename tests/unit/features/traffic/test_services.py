"""Calls go through the cluster's own Services, each under its own routing rule."""

import json
import os
from itertools import product
from pathlib import Path
from statistics import mean

import pytest
import yaml

import ksched
from ksched.errors import InputError
from ksched.features.traffic.call_graph import CallGraph
from ksched.features.traffic.directory import Directory, Workload
from ksched.features.traffic.options import Call
from ksched.features.traffic.topology import Topology
from ksched.objects.core.networking import Service
from ksched.tables.factories import make_node
from ksched.tables.network import Distances
from ksched.traces.formats import recording

ZONE = "topology.kubernetes.io/zone"
AUTO = {"service.kubernetes.io/topology-mode": "Auto"}


def service(name, app, namespace="default", annotations=None, **spec):
    metadata = {"name": name, "namespace": namespace, "annotations": annotations or {}}
    spec = {"selector": {"app": app}, "ports": [{"port": 80}], **spec}
    return {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}


def graph(*pairs):
    apps = {"shop/web": "front", "shop/stock": "stock", "shop/stock-v2": "stock", "shop/pg": "pg", "test/pg2": "pg"}
    workloads = [Workload(tuple(key.split("/")), (key, key[5:]), [{"app": app}]) for key, app in apps.items()]
    services = [service("stock", "stock", "shop"), service("db", "pg", "shop"), service("db", "pg", "test")]
    services.append(service("pg2", "pg", "shop"))
    directory = Directory(workloads, map(Service.model_validate, services), "cluster")
    return CallGraph(directory, [Call(caller=caller, called=called, rate=1) for caller, called in pairs])


def ends(calls):
    return [["+".join(job for _, job in end) for end in call] for call in calls.call_graph()]


@pytest.mark.parametrize(
    ("name", "jobs"),
    [
        *((name, "pg") for name in ("db", "db:5432", "db.shop", "shop/db", "db.shop.svc.cluster.local.", "pg")),
        ("db.test.svc:5432", "pg2"),
        ("shop/db.test.svc.cluster.local", "pg2"),
        ("shop/db:5432", "pg"),
        ("stock", "stock+stock-v2"),
        ("stock-v2", "stock-v2"),
        ("front", "web"),
    ],
)
def test_a_name_resolves_as_in_the_cluster(name, jobs):
    assert ends(graph(("web", name))) == [["web", jobs]]


def test_a_host_outside_the_cluster_is_no_service():
    assert graph(("web", "db.shop.example.com")).unknown == ["db.shop.example.com"]


def test_outside_clients_need_the_namespace_of_an_ambiguous_service():
    with pytest.raises(InputError, match="several services"):
        graph((None, "db"))


def test_a_column_that_lists_both_versions_means_workloads():
    assert ends(graph(("web", "stock"), ("web", "stock-v2"))) == [["web", "stock"], ["web", "stock-v2"]]
    callers = graph(("web", "stock"), ("stock", "db"), ("stock-v2", "db"))
    assert ends(callers) == [["web", "stock+stock-v2"], ["stock", "pg"], ["stock-v2", "pg"]]


def test_a_workload_of_the_callers_namespace_precedes_a_service_elsewhere():
    assert ends(graph(("test/pg2", "pg2"))) == [["pg2", "pg2"]]


def links(calls, job):
    own, peers = calls.links(("shop", job), 0, Topology(Distances(), list))
    return [job for _, job in own], {peer.name: (peer.outgoing, peer.incoming) for peer in peers}


def test_several_names_of_a_workload_are_one_peer():
    assert links(graph(("web", "pg"), ("front", "db.shop")), "web") == (["web"], {"pg": (2, 0)})


def test_a_version_gets_its_share_of_the_calls_to_its_service():
    calls = graph(("web", "stock"), ("stock-v2", "pg"))
    assert links(calls, "stock-v2") == (["stock-v2"], {"web": (0, 0.5), "pg": (1, 0)})


def deployment(name, app, zone):
    labels = {"app": app, "own": name}
    pod = {"containers": [{"name": "c", "image": "i"}], "nodeSelector": {ZONE: zone}}
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


def replay(folder, text, calls, **traffic):
    nodes = [{"apiVersion": "v1", "kind": "Node"} | make_node(zone, labels={ZONE: zone}).to_dict() for zone in "abc"]
    path = folder / "cluster.yaml"
    path.write_text(f"{yaml.safe_dump_all(nodes)}---\n{text}")
    calls = [{"caller": caller, "called": called, "rate": 1} for caller, called in calls]
    return ksched.evaluate({"p": {}}, path, traffic={"calls": calls, **traffic}, jobs=1, progress=False)


@pytest.mark.parametrize(
    ("zones", "own", "explicit", "leaving"),
    [
        ("abc", {}, {}, 2 / 3),
        ("abc", {"trafficDistribution": "PreferClose"}, {}, 0),
        ("abc", {"internalTrafficPolicy": "Local", "type": "NodePort", "externalTrafficPolicy": "Local"}, {}, 0),
        ("abc", {"trafficDistribution": "PreferClose"}, {"internalTrafficPolicy": "Cluster"}, 2 / 3),
        ("abc", {"trafficDistribution": "PreferClose", "annotations": AUTO, "clusterIP": "None"}, {}, 2 / 3),
        ("ab", {"annotations": AUTO}, {}, 1 / 2),  # too few endpoints for hints
        ("abbbcc", {"annotations": AUTO}, {}, 1 / 2),  # each zone gets two, so a gets one of b's
    ],
)
def test_a_service_has_its_own_routing(tmp_path, zones, own, explicit, leaving):
    replicas = [deployment(f"v{number}", "stock", zone) for number, zone in enumerate(zones)]
    text = yaml.safe_dump_all([deployment("web", "web", "a"), *replicas, service("stock", "stock", **own)])
    result = replay(tmp_path, text, [("web", "stock")], service=explicit)
    values = result.summary(["traffic_leaving_zone", "call_latency"]).iloc[0].tolist()
    assert values == pytest.approx([100 * leaving, leaving * 1e-3 + (1 - leaving) * 50e-6])


def running_pod(kind, owner, index, zone, namespace="default"):
    name = f"{owner}-{index}"
    metadata = {
        "name": name,
        "namespace": namespace,
        "uid": f"{namespace}-{name}",
        "labels": {"app": owner, "statefulset.kubernetes.io/pod-name": name, "role": "replica" if index else "primary"},
        "ownerReferences": [{"apiVersion": "apps/v1", "kind": kind, "name": owner, "uid": owner, "controller": True}],
    }
    spec = {"containers": [{"name": "c", "image": "i"}], "nodeName": zone, "nodeSelector": {ZONE: zone}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": {"phase": "Running"}}


@pytest.mark.slow
@pytest.mark.parametrize("source", ["snapshot", "history", "proxies"])
def test_calls_reach_only_the_selected_pods_of_a_running_cluster(tmp_path, source):
    objects = [
        *({"apiVersion": "v1", "kind": "Node"} | make_node(zone, labels={ZONE: zone}).to_dict() for zone in "abc"),
        running_pod("StatefulSet", "web", 0, "a"),
        *(running_pod("StatefulSet", "pg", index, zone) for index, zone in enumerate("abc")),
        running_pod("DaemonSet", "agent", 0, "a"),
        running_pod("DaemonSet", "agent", 0, "b", "other"),
        service("pg", "pg", clusterIP="None"),
        service("primary", "pg", selector={"app": "pg", "role": "primary"}),
        service("hinted", "pg", annotations=AUTO),
        service("agent", "agent", internalTrafficPolicy="Local"),
        service("agent", "agent", "other"),
        service("ingress", "web", type="LoadBalancer", externalTrafficPolicy="Local"),
    ]
    on_node = {"pg": 1 / 3, "primary": 1, "pg-0.pg": 1, "pg-1.pg.default.svc": 0, "hinted": 1}
    on_node |= {"agent.default": 1, "agent.other": 0}
    calls = [{"caller": "web", "called": name, "rate": 1} for name in on_node]
    calls.append({"called": "ingress", "rate": 1})
    path = tmp_path / "cluster.json"
    if source == "snapshot":
        path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        workload = path
    else:
        lines = [{"type": "HEADER", "format": recording.VERSION, "time": 0}]
        lines += [{"type": "LISTED", "object": obj, "time": 0} for obj in objects]
        lines.append({"type": "MARK", "time": 600})
        path.write_text("".join(f"{json.dumps(line)}\n" for line in lines))
        workload = recording._read(path, "history")
    cluster = {"proxy": {"enabled": True}} if source == "proxies" else {}
    result = ksched.evaluate({"p": {}}, workload, traffic={"calls": calls}, cluster=cluster, jobs=1, progress=False)
    for name in ["traffic", "recorded_traffic"] if source == "snapshot" else ["traffic"]:
        shares = {}
        for called, rows in result.table(name).groupby("called", observed=True):
            shares[called] = rows["requests"][rows["reached"] == "node"].sum() / rows["requests"].sum()
        assert shares == pytest.approx(on_node | {"ingress": 1}, abs=0.01)


@pytest.mark.data
def test_bookinfo_equals_a_sum_over_pairs_of_pods(tmp_path):
    path = Path(os.environ.get("KSCHED_DATA", ""), "bookinfo", "bookinfo.yaml")
    if not path.is_file():
        pytest.skip("needs samples/bookinfo/platform/kube/bookinfo.yaml of Istio in $KSCHED_DATA/bookinfo")
    calls = [
        ("productpage", "details"),
        ("productpage", "reviews"),
        ("reviews-v2", "ratings"),
        ("reviews-v3", "ratings"),
    ]
    result = replay(tmp_path, path.read_text(), calls)
    pods = result.table("pods")
    nodes = [[pods["node"][pods["pod"].str.contains(name)] for name in call] for call in calls]
    leaving = mean(mean(first != second for first, second in product(*pair)) for pair in nodes)
    values = result.summary(["traffic_leaving_zone", "call_latency"]).iloc[0].tolist()
    assert values == pytest.approx([100 * leaving, leaving * 1e-3 + (1 - leaving) * 50e-6])
