"""``ksched scheduler`` against kube-apiserver and kube-controller-manager, with the documented service account."""

from __future__ import annotations

import asyncio
import json
import subprocess
import time
from contextlib import ExitStack

import pytest

from tests import live_cluster as live
from tests.benchmarks import churn
from tests.live_cluster import CLAIMS, GPU_INDEX, GPU_MILLI, PODS, pod

pytestmark = [pytest.mark.slow, pytest.mark.needs("kubectl")]
WAIT_S = 180


class Real:
    """A control plane, and one scheduler at a time."""

    def __init__(self, plane, stack: ExitStack) -> None:
        self.plane, self._stack, self.scheduler = plane, stack, None
        self._account = live.documented_account(plane)

    def start(self, *plugins: str) -> None:
        if self.scheduler is not None:
            self.scheduler.stop(WAIT_S)
            assert self.scheduler.exit_code == 0, self.scheduler.tail()
        profile, log = live.write_profile(self.plane.folder, *plugins), self.plane.folder / "ksched.log"
        self.scheduler = live.start_ksched(
            log, "scheduler", "--bind", "--kubeconfig", self._account, "--profile", profile
        )
        self._stack.callback(self.scheduler.stop)

    def until(self, condition):
        deadline = time.monotonic() + WAIT_S
        while not (found := condition()):
            assert self.scheduler.exit_code is None, self.scheduler.tail()
            assert time.monotonic() < deadline, self.scheduler.tail()
            time.sleep(0.05)
        return found

    def create(self, *pods: dict) -> None:
        for one in pods:
            self.plane.request("POST", PODS, one)

    def delete(self, name: str) -> None:
        self.plane.request("DELETE", f"{PODS}/{name}?gracePeriodSeconds=0")

    def node_of(self, name: str) -> str:
        return self.until(lambda: self.plane.request("GET", f"{PODS}/{name}")["spec"].get("nodeName"))

    def failure(self, name: str) -> str:
        (condition,) = self.until(lambda: self.plane.request("GET", f"{PODS}/{name}")["status"].get("conditions"))
        return f"{condition.get('reason')}: {condition.get('message')}"

    def events(self, name: str) -> list[str]:
        events = self.plane.request("GET", "/apis/events.k8s.io/v1/namespaces/default/events")["items"]
        return [one["reason"] for one in events if one["regarding"]["name"] == name]


@pytest.fixture
def real(control_plane):
    with ExitStack() as stack:
        yield Real(control_plane, stack)


def test_invalid_objects_and_missing_kinds_stop_no_other_pod(real: Real) -> None:
    real.plane.add_node("n0", {"cpu": "4", "memory": "8Gi", GPU_MILLI: "4000"})
    real.plane.add_node("huge", {"memory": "1e10002", "nvidia.com/gpu": "1e12", "pods": "0"})
    unparseable = pod("unparseable", {"cpu": "3", "memory": "1e10002"}, nodeName="n0")
    unparseable["spec"]["containers"][0]["resources"]["requests"] = {"memory": "1Gi"}
    real.create(
        unparseable,
        pod("foreign", {GPU_MILLI: "1500"}, nodeName="n0", schedulerName="other"),
        pod("misplaced", {GPU_MILLI: "500"}, {GPU_INDEX: "x"}, nodeName="n0"),
    )
    deep = {"driver": "device.example.com", "parameters": {"deep": "HERE"}}
    claim = {"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim", "metadata": {"name": "deep"}}
    text = json.dumps(claim | {"spec": {"devices": {"config": [{"opaque": deep}]}}})
    create = ["kubectl", "--kubeconfig", real.plane.kubeconfig, "create", "--raw", CLAIMS, "-f", "-"]
    subprocess.run(
        create, input=text.replace('"HERE"', "[" * 2000 + "]" * 2000), text=True, check=True, capture_output=True
    )
    real.start("GangScheduling", "LoadAware")
    real.create(pod("large", {"cpu": "3"}), pod("fraction", {GPU_MILLI: "1500"}))
    assert real.failure("large").startswith("Unschedulable: 0/2 nodes are available")
    assert real.failure("fraction").startswith(f"SchedulerError: {GPU_MILLI}: 1500 is neither")
    long = pod("long", {"cpu": "1"})
    long["spec"]["containers"][0]["env"] = [{"name": "A", "value": "<" * 1_000_000}]
    real.create(long)
    assert real.node_of("long") == "n0"
    real.delete("unparseable")
    assert real.node_of("large") == "n0"
    assert "scheduling without podgroups: the cluster does not serve them" in real.scheduler.log.read_text()
    # Without the guide's permission, the cause would be another.
    assert "NaN everywhere: the cluster does not serve metrics.k8s.io" in real.scheduler.log.read_text()
    assert "rebuilding" not in real.scheduler.log.read_text()


def add_pod_group(plane, name: str, least: int) -> None:
    """Install scheduler-plugins' PodGroup and create one."""
    group = "scheduling.x-k8s.io"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    version = {"name": "v1alpha1", "served": True, "storage": True, "schema": schema}
    names = {"plural": "podgroups", "kind": "PodGroup"}
    spec = {"group": group, "scope": "Namespaced", "names": names, "versions": [version]}
    definition = {"metadata": {"name": f"podgroups.{group}"}, "spec": spec}
    plane.request("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
    live.kubectl(plane, "wait", "--for=condition=Established", f"crd/podgroups.{group}")
    one = {"apiVersion": f"{group}/v1alpha1", "kind": "PodGroup", "metadata": {"name": name}}
    plane.request("POST", f"/apis/{group}/v1alpha1/namespaces/default/podgroups", one | {"spec": {"minMember": least}})


def member(name: str, group: str) -> dict:
    return pod(name) | {"metadata": {"name": name, "labels": {"scheduling.x-k8s.io/pod-group": group}}}


def test_devices_volumes_and_gangs_outlast_a_takeover(real: Real) -> None:
    plane, gang = real.plane, {"ksched.dev/gang": "train", "ksched.dev/gang-min": "2"}
    plane.start_controller_manager()
    plane.add_node("n0", {"cpu": "4"})
    live.add_devices(plane, {"n0": 1})
    storage = {"storageClassName": "local", "accessModes": ["ReadWriteOnce"]}
    local = {"provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer"}
    plane.request("POST", "/apis/storage.k8s.io/v1/storageclasses", {"metadata": {"name": "local"}, **local})
    volume = {**storage, "capacity": {"storage": "1Gi"}, "hostPath": {"path": "/data"}}
    plane.request("POST", "/api/v1/persistentvolumes", {"metadata": {"name": "only"}, "spec": volume})
    for name in "ab":
        plane.request("POST", CLAIMS, {"metadata": {"name": name}, "spec": live.ONE_DEVICE})
        claim = {"metadata": {"name": name}, "spec": {**storage, "resources": {"requests": {"storage": "1Gi"}}}}
        plane.request("POST", "/api/v1/namespaces/default/persistentvolumeclaims", claim)

    def users(name: str) -> list[dict]:
        return [
            pod(f"device-{name}", resourceClaims=[{"name": "device", "resourceClaimName": name}]),
            pod(f"volume-{name}", volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": name}}]),
        ]

    add_pod_group(plane, "serve", 2)
    real.start("Coscheduling")
    real.create(member("m0", "serve"))
    assert "1 of the 2 pods that start together exist" in real.failure("m0")
    real.create(*users("a"), pod("w0", {"cpu": "1"}, gang), pod("w1", {"cpu": "1"}, gang), member("m1", "serve"))
    assert {real.node_of(name) for name in ("device-a", "volume-a", "w0", "w1", "m0", "m1")} == {"n0"}
    assert real.until(lambda: real.events("device-a")) == ["Scheduled"]

    real.start("Coscheduling")
    real.delete("w0")
    real.delete("m0")
    real.create(*users("b"), pod("w2", {"cpu": "1"}, gang), member("m2", "serve"))
    assert "cannot allocate all claims" in real.failure("device-b")
    assert "didn't find available persistent volumes" in real.failure("volume-b")
    assert real.node_of("w2") == real.node_of("m2") == "n0"
    real.delete("device-a")
    assert real.node_of("device-b") == "n0"


@pytest.mark.release(sampled_by="test_devices_volumes_and_gangs_outlast_a_takeover")
def test_churn_with_each_fault_once(control_plane) -> None:
    result = asyncio.run(churn.run(control_plane, seconds=15))
    assert result.violations == []
    assert result.counts["bindings"] > 0
    assert [result.counts[name] for name in ("api-server restarts", "leaders terminated", "leaders killed")] == [
        1,
        1,
        1,
    ]
