"""The size predicted from a real cluster's snapshot is enough for kube-scheduler, and one node fewer is not."""

from __future__ import annotations

import time

import pytest
import yaml
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.testing.conformance.control_plane import PROGRAMS
from tests.clusters.dumps import HOST, ZONE, apart, container, spread
from tests.control_plane import CONTROLLERS, ControlPlane

PODS, APPS = "/api/v1/namespaces/default/pods", "/apis/apps/v1/namespaces/default"
DEPLOYMENTS = {
    "db": (3, 2000, spread("db")),
    "api": (7, 1500, {}),
    "redis": (5, 500, apart("redis")),
    "ingress": (3, 200, {"containers": [container(200, port=443)]}),
    "web": (16, 400, spread("web", hard=False)),
}


def workload(name, spec, **more):
    template = {"metadata": {"labels": {"app": name}}, "spec": spec}
    return {
        "metadata": {"name": name},
        "spec": {"selector": {"matchLabels": {"app": name}}, "template": template, **more},
    }


def settled(plane, count):
    """Wait until there are ``count`` pods, each bound or found unschedulable, and return the number of pending ones."""
    deadline = time.monotonic() + 60
    while True:
        pods = plane.request("GET", PODS)["items"]
        if len(pods) == count and all(pod["status"].get("conditions") for pod in pods):
            return sum("nodeName" not in pod["spec"] for pod in pods)
        assert time.monotonic() < deadline, pods
        time.sleep(0.1)


def deploy(plane, zones, configuration):
    """Start the workloads one after the other on nodes in these zones, by name. Return the number of pending pods."""
    scheduler = plane.start_scheduler(configuration)
    for name, zone in zones.items():
        plane.add_node(name, {"cpu": "4", "memory": "16Gi"}, {HOST: name, ZONE: zone, "pool": "apps"})
    plane.request("POST", f"{APPS}/daemonsets", workload("logs", {"containers": [container(300)]}))
    controllers = plane.start_controller_manager([*CONTROLLERS, "daemonset"])
    count = len(zones)
    assert settled(plane, count) == 0
    for name, (replicas, cpu, spec) in DEPLOYMENTS.items():
        body = workload(name, {"containers": [container(cpu)], **spec}, replicas=replicas)
        plane.request("POST", f"{APPS}/deployments", body)
        count += replicas
        pending = settled(plane, count)
        time.sleep(1)  # creation times, which give the order of a replay, have whole seconds
    scheduler.stop()
    controllers.stop()
    return pending


def command(*arguments):
    result = CliRunner().invoke(app, list(map(str, arguments)))
    assert result.exit_code == 0, result.output
    return result.stdout


@pytest.mark.release(sampled_by="test_kubectl_carries_out_the_plan")
@pytest.mark.needs("kubectl", *PROGRAMS)
def test_kube_scheduler_binds_every_pod_at_the_predicted_size(tmp_path):
    with ControlPlane(tmp_path / "recorded") as plane:
        assert deploy(plane, {f"n{number:02}": "abc"[number % 3] for number in range(15)}, {}) == 0
        command("snapshot", "-o", tmp_path / "cluster.json", "--kubeconfig", plane.kubeconfig)
    answer = ksched.capacity(["MostAllocated"], tmp_path / "cluster.json", progress=False).answers["MostAllocated"]
    assert answer.lower_bound <= answer.value <= 9
    configuration = yaml.safe_load(command("profile", "export", "MostAllocated", "--kubernetes", "1.34"))
    zones = {node.name: node.metadata.labels[ZONE] for node in answer.nodes}
    with ControlPlane(tmp_path / "predicted") as plane:
        assert deploy(plane, zones, configuration) == 0
    fullest = max("abc", key=list(zones.values()).count)
    del zones[max(name for name in zones if zones[name] == fullest)]
    with ControlPlane(tmp_path / "fewer") as plane:
        pending = deploy(plane, zones, configuration)
    print(f"{answer}: {pending} pending with one node fewer")
    assert pending > 0
