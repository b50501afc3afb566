"""kubectl carries out the script of a plan on a real control plane, and every replica runs afterwards."""

from __future__ import annotations

import os
import subprocess
import time
from contextlib import suppress
from functools import partial
from random import Random

import pytest

from ksched.cluster.apiserver.errors import ApiError
from ksched.testing.conformance.control_plane import PROGRAMS
from tests.clusters.dumps import HOST, ZONE, Dump, apart, container, spread
from tests.clusters.plan_checker import read_rows
from tests.clusters.running_dumps import DO_NOT_DISRUPT, ROLES, SCRATCH, add_changed_templates
from tests.clusters.test_real_scheduler import APPS, PODS, command, workload
from tests.control_plane import CONTROLLERS, ControlPlane

NODES = "/api/v1/nodes"
BUDGETS = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
DEVICES = "/apis/resource.k8s.io/v1"
JOBS = "/apis/batch/v1/namespaces/default/jobs"
MERGE = "application/merge-patch+json"
RUNNING = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}


class Cluster:
    """A control plane whose kubelets are played by :meth:`wait`."""

    def __init__(self, plane):
        self.plane = plane
        self.replicas = 0
        plane.request("POST", f"{APPS}/daemonsets", workload("logs", {"containers": [container()]}))

    def items(self, path):
        return self.plane.request("GET", path)["items"]

    def pool(self, name, count, zones="a", labels=None):
        names = [f"{name}-{number}" for number in range(count)]
        for number, node in enumerate(names):
            own = {ZONE: zones[number % len(zones)], "pool": name, **(labels or {})}
            self.plane.add_node(node, {"cpu": "4", "memory": "16Gi"}, own)
        return names

    def deploy(self, name, replicas, cpu, annotations=None, **spec):
        """Start a Deployment whose budget allows one eviction at a time."""
        body = workload(name, {"containers": [container(cpu)], **spec}, replicas=replicas)
        body["spec"]["template"]["metadata"]["annotations"] = annotations
        self.plane.request("POST", f"{APPS}/deployments", body)
        budget = {"selector": body["spec"]["selector"], "maxUnavailable": 1}
        self.plane.request("POST", BUDGETS, {"metadata": {"name": name}, "spec": budget})
        self.replicas += replicas
        self.wait(self.is_healthy)

    def load(self, dump):
        """Create the pods of a dump on their nodes, and then the controllers, which adopt them."""
        paths = {"Pod": PODS, "ReplicaSet": f"{APPS}/replicasets", "StatefulSet": f"{APPS}/statefulsets", "Job": JOBS}
        self.replicas += len(dump.every("Pod"))
        for kind, path in paths.items():
            for item in dump.every(kind):
                metadata = {key: item["metadata"][key] for key in ("name", "labels")}
                self.plane.request("POST", path, {"metadata": metadata, "spec": item["spec"]})
            self.wait(self.is_healthy)
        self.wait(lambda: all("ownerReferences" in pod["metadata"] for pod in self.items(PODS)))

    def is_healthy(self):
        nodes = {node["metadata"]["name"] for node in self.items(NODES)}
        pods = [pod for pod in self.items(PODS) if pod["spec"].get("nodeName") in nodes]
        running = sum(pod["status"]["phase"] == "Running" for pod in pods)
        has_budgets = all(budget["status"]["disruptionsAllowed"] for budget in self.items(BUDGETS))
        return has_budgets and running == self.replicas + len(nodes)

    def wait(self, is_done):
        # kube-scheduler retries pods before it removes a deleted node from its cache. A pod that loses this race waits
        # for the periodic retry, after five to six minutes.
        deadline = time.monotonic() + 480
        while not is_done():
            pods = self.items(PODS)
            assert time.monotonic() < deadline, [pod["status"] for pod in pods if "nodeName" not in pod["spec"]]
            for pod in pods:
                path = f"{PODS}/{pod['metadata']['name']}"
                with suppress(ApiError):  # the pod may be gone by now
                    if "deletionTimestamp" in pod["metadata"]:
                        self.plane.request("PATCH", f"{path}/status", {"status": {"phase": "Failed"}}, MERGE)
                        self.plane.request("DELETE", f"{path}?gracePeriodSeconds=0")
                    elif "nodeName" in pod["spec"] and pod["status"]["phase"] == "Pending":
                        self.plane.request("PATCH", f"{path}/status", RUNNING, MERGE)
            time.sleep(0.4)


def services_in_zones(cluster):
    cluster.pool("apps", 9, "abc")
    cluster.deploy("db", 3, 1500, **spread("db"))
    cluster.deploy("redis", 4, 500, **apart("redis"))
    cluster.deploy("web", 12, 400)


def pool_migration(cluster):
    old = cluster.pool("old", 2)
    cluster.deploy("web", 4, 1500)
    cluster.pool("new", 4)
    for name in old:
        cluster.plane.request("PATCH", f"{NODES}/{name}", {"spec": {"unschedulable": True}}, MERGE)


def protected_pods(cluster):
    cluster.pool("apps", 5)
    cluster.deploy("train", 1, 500, {DO_NOT_DISRUPT: "true"})
    cluster.deploy("cache", 5, 500, volumes=SCRATCH)
    cluster.pool("server", 1, labels={ROLES[0]: "true"})


def spread_over_hosts(cluster):
    """Each replacement waits until the drained node is deleted."""
    cluster.pool("apps", 5)
    cluster.deploy("web", 5, 500, **spread("web", HOST))


def device_claims(cluster):
    dump = Dump()
    dump.devices(cluster.pool("gpu", 5))
    dump.claiming("llm", [None], 4)
    paths = {"DeviceClass": "deviceclasses", "ResourceSlice": "resourceslices"}
    paths["ResourceClaimTemplate"] = "namespaces/default/resourceclaimtemplates"
    for kind, path in paths.items():
        for item in dump.every(kind):
            body = {"metadata": {"name": item["metadata"]["name"]}, "spec": item["spec"]}
            cluster.plane.request("POST", f"{DEVICES}/{path}", body)
    cluster.deploy("llm", 6, 500, resourceClaims=[{"name": "gpu", "resourceClaimTemplateName": "llm"}])


def constrained_pods_first(cluster):
    """Only one new node has room for db, and the pods of web could go there too."""
    old = cluster.pool("old", 1)
    cluster.deploy("db", 2, 1500, nodeSelector={ZONE: "a"})
    cluster.deploy("web", 2, 400)
    cluster.pool("new", 2, "ab")
    cluster.plane.request("PATCH", f"{NODES}/{old[0]}", {"spec": {"unschedulable": True}}, MERGE)
    cluster.deploy("cache", 2, 400, **apart("cache"))


def changed_templates(seed, cluster):
    dump = Dump()
    cluster.pool("apps", 8)
    add_changed_templates(dump, Random(seed), dump.pool("apps", 8))
    cluster.load(dump)
    cluster.deploy("web", 8, 700)


@pytest.mark.slow
@pytest.mark.sample(2)
@pytest.mark.needs("kubectl", *PROGRAMS)
@pytest.mark.parametrize(
    ("build", "most"),
    [
        (constrained_pods_first, 2),
        (services_in_zones, 6),
        (pool_migration, 2),
        (protected_pods, 2),
        (spread_over_hosts, 2),
        (device_claims, 3),
        *(pytest.param(partial(changed_templates, seed), 7, id=f"changed_templates-{seed}") for seed in range(5)),
    ],
)
def test_kubectl_carries_out_the_plan(tmp_path, build, most):
    with ControlPlane(tmp_path / "plane") as plane:
        plane.start_scheduler()
        plane.start_controller_manager([*CONTROLLERS, "daemonset", "statefulset", "job"])
        cluster = Cluster(plane)
        build(cluster)
        cluster.wait(cluster.is_healthy)
        command("snapshot", "-o", tmp_path / "cluster.json", "--kubeconfig", plane.kubeconfig)
        # Without room for rollouts, the drain is as tight as it can be.
        released = ("--release", "scratch-data", "--release", "rollout")
        print(command("capacity", tmp_path / "cluster.json", "--drain", *released, "-o", tmp_path))
        kept = {row["node"] for row in read_rows(tmp_path / "nodes.csv") if row["action"] == "keep"}
        assert len(kept) <= most
        if build is constrained_pods_first:
            assert "retry placed default ReplicaSet/db" in (tmp_path / "drain.sh").read_text(encoding="utf-8")

        environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "KUBECONFIG": str(plane.kubeconfig)}
        with subprocess.Popen(["sh", tmp_path / "drain.sh"], env=environment) as script:
            try:
                cluster.wait(lambda: script.poll() is not None)
            finally:
                script.kill()
        assert script.returncode == 0
        assert {node["metadata"]["name"] for node in cluster.items(NODES)} == kept
        cluster.wait(cluster.is_healthy)
        assert not [job["status"] for job in cluster.items(JOBS) if job["status"].get("conditions")]
