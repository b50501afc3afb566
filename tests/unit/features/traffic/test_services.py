"""Calls go through the cluster's own Services, each under its own routing rule."""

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
from ksched.objects.core.networking import Service
from ksched.tables.factories import make_node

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
    directory = Directory(workloads, map(Service.model_validate, services), "cluster")
    return CallGraph(directory, [Call(caller=caller, called=called, rate=1) for caller, called in pairs])


def ends(calls):
    return [["+".join(job for _, job in end) for end in call] for call in calls.call_graph()]


@pytest.mark.parametrize(
    ("name", "jobs"),
    [
        *((name, "pg") for name in ("db", "db:5432", "db.shop", "shop/db", "db.shop.svc.cluster.local.", "pg")),
        ("db.test.svc:5432", "pg2"),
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
