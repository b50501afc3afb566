"""Kueue and Coscheduling on a real api-server, behind ``ksched serve``, and in the replay of a cluster's export."""

from __future__ import annotations

import asyncio
import json
import sys
import time

import pytest
import yaml

from ksched.common.programs import Program
from ksched.experiments.inspection.manifests.dump_format import FORMAT
from ksched.framework import load_configuration
from ksched.serve.backend import Backend, InProcess
from ksched.serve.handlers.router import RequestHandler
from ksched.serve.messages import Request
from ksched.serve.start import new_cluster
from ksched.sim import SECOND
from ksched.testing import make_node
from ksched.traces import write_trace
from tests.plugins.groups import test_pod_group_resource as gangs
from tests.plugins.shares.test_kueue_manifests import QUEUE, job, pod, profile, queues, service, template
from tests.unit.experiments.small import columns, run_one

PODS = "/api/v1/namespaces/default/pods"
JOBS = "/apis/batch/v1/namespaces/default/jobs"
GROUPS = "/apis/scheduling.x-k8s.io/v1alpha1/namespaces/default/podgroups"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
SCHEMA = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
DEFINITION = {
    "metadata": {"name": "podgroups.scheduling.x-k8s.io", "annotations": {"api-approved.kubernetes.io": "unapproved"}},
    "spec": {
        "group": "scheduling.x-k8s.io",
        "scope": "Namespaced",
        "names": {"kind": "PodGroup", "plural": "podgroups"},
        "versions": [{"name": "v1alpha1", "served": True, "storage": True, "schema": SCHEMA}],
    },
}


def member(name):
    return pod(name, {gangs.LABEL: "g"})


class RealCluster:
    """A control plane with one node, and a scheduler with the permissions of kube-scheduler."""

    def __init__(self, plane):
        self.plane, self.request = plane, plane.request
        self.scheduler = None
        plane.add_node("n0", {"cpu": "16", "memory": "16Gi"})
        accounts = "/api/v1/namespaces/default/serviceaccounts"
        self.request("POST", accounts, {"metadata": {"name": "ksched"}})
        token = self.request("POST", f"{accounts}/ksched/token", {"spec": {}})["status"]["token"]
        self.kubeconfig = plane.kubeconfig_of("ksched", token)
        self.bind("system:kube-scheduler")
        self.bind("system:volume-scheduler")
        self.grant("coordination.k8s.io", "leases", "get", "create", "update")

    def bind(self, role):
        subjects = [{"kind": "ServiceAccount", "name": "ksched", "namespace": "default"}]
        binding = {"metadata": {"name": f"to-{role}"}, "roleRef": {"kind": "ClusterRole", "name": role}}
        self.request("POST", f"{RBAC}/clusterrolebindings", binding | {"subjects": subjects})

    def grant(self, group, resource, *verbs):
        rules = [{"apiGroups": [group], "resources": [resource], "verbs": verbs}]
        self.request("POST", f"{RBAC}/clusterroles", {"metadata": {"name": resource}, "rules": rules})
        self.bind(resource)

    def schedule(self, configuration):
        """Start a scheduler in place of the last one."""
        self.stop()
        path = self.plane.folder / "profile.yaml"
        path.write_text(yaml.safe_dump(configuration))
        options = [
            "--kubeconfig",
            str(self.kubeconfig),
            "--profile",
            str(path),
            "--scheduler-name",
            "default-scheduler",
        ]
        self.scheduler = Program(
            [sys.executable, "-m", "ksched", "scheduler", "--bind", *options], path.with_suffix(".log")
        )

    def stop(self):
        if self.scheduler is not None:
            self.scheduler.stop(30)  # releases the Lease

    def states(self, prefix):
        """The node of each pod, or why it has none."""
        pods = [one for one in self.request("GET", PODS)["items"] if one["metadata"]["name"].startswith(prefix)]
        return [one["spec"].get("nodeName") or json.dumps(one["status"].get("conditions")) for one in pods]

    def expect(self, prefix, count, text):
        deadline = time.monotonic() + 90
        while [text in state for state in self.states(prefix)] != [True] * count:
            assert time.monotonic() < deadline, (self.states(prefix), self.scheduler.tail())
            time.sleep(0.1)


@pytest.fixture
def real(control_plane):
    cluster = RealCluster(control_plane)
    yield cluster
    cluster.stop()


@pytest.mark.slow
def test_pod_groups_on_a_real_api_server(real):
    for document in (member("g0"), member("g1"), pod("plain", {})):
        real.request("POST", PODS, document)
    real.schedule(gangs.profile())
    real.expect("plain", 1, "n0")
    real.expect("g", 2, "was not found")
    assert "podgroups" in real.scheduler.log.read_text()

    real.request("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", DEFINITION)
    real.grant("scheduling.x-k8s.io", "podgroups", "list", "watch")
    real.stop()
    real.request("POST", GROUPS, gangs.group_document("g", 3, minResources={"cpu": 3}))
    real.schedule(gangs.profile())
    real.expect("g", 2, "2 of the 3 pods")
    real.request("POST", PODS, member("g2"))
    real.expect("g", 3, "n0")

    real.stop()
    real.request("DELETE", f"{PODS}/g0?gracePeriodSeconds=0")
    real.request("POST", PODS, member("g3"))
    real.schedule(gangs.profile())
    real.expect("g", 3, "n0")


@pytest.mark.slow
def test_quotas_on_a_real_api_server(real):
    real.plane.start_controller_manager(["job"])
    real.grant("batch", "jobs", "get", "list", "watch", "patch")
    real.grant("apps", "deployments", "list", "watch")
    configuration = profile(manifests=queues(3))
    real.schedule(configuration)
    real.request("POST", JOBS, job("a", suspend=True))
    real.expect("a", 2, "n0")

    real.schedule(configuration)
    real.request("POST", JOBS, job("b", suspend=True))
    real.expect("b", 2, "too little free quota of cpu")
    real.request("DELETE", f"{JOBS}/a?propagationPolicy=Background")
    real.expect("b", 2, "n0")


def post(handler, path, document):
    request = Request("POST", path, {}, {"content-type": "application/json"}, json.dumps(document).encode())
    response = asyncio.run(handler.answer(request))
    assert response.status == 201
    return response


def served(configuration, *writes):
    """Post documents to a served cluster, and return the number of pods that get a node."""
    cluster = new_cluster(load_configuration(configuration), nodes=1)
    handler = RequestHandler(Backend(cluster, InProcess(cluster.kernel)))
    cluster.run(SECOND)
    for path, document in writes:
        post(handler, path, document)
    cluster.run(30 * SECOND)
    return gangs.bound(cluster)


@pytest.mark.parametrize(("least", "started"), [(2, 2), (3, 0)])
def test_serve_has_the_pod_group_resource(least, started):
    writes = [(GROUPS, gangs.group_document("g", least)), (PODS, member("a")), (PODS, member("b"))]
    assert served(gangs.profile(), *writes) == started


def test_kubectl_apply_can_replace_the_installed_definition():
    cluster = new_cluster(load_configuration(gangs.profile()))
    handler = RequestHandler(Backend(cluster, InProcess(cluster.kernel)))
    cluster.run(SECOND)
    path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/podgroups.scheduling.x-k8s.io"
    headers = {"content-type": "application/strategic-merge-patch+json"}
    response = asyncio.run(handler.answer(Request("PATCH", path, {}, headers, json.dumps(DEFINITION).encode())))
    assert json.loads(response.encoded())["spec"]["versions"] == DEFINITION["spec"]["versions"]


def test_serve_admits_suspended_jobs_within_their_quota():
    writes = [(JOBS, job(name, suspend=True)) for name in "ab"]
    assert served(profile(manifests=queues(3)), *writes) == 2


def test_serve_warns_that_it_only_stores_a_cluster_queue():
    cluster = new_cluster(load_configuration({}))
    handler = RequestHandler(Backend(cluster, InProcess(cluster.kernel)))
    names = {"kind": "ClusterQueue", "plural": "clusterqueues"}
    spec = DEFINITION["spec"] | {"group": "kueue.x-k8s.io", "scope": "Cluster", "names": names}
    definition = {"metadata": {"name": "clusterqueues.kueue.x-k8s.io"}, "spec": spec}
    post(handler, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
    cluster.run(SECOND)
    response = post(handler, "/apis/kueue.x-k8s.io/v1alpha1/clusterqueues", queues(version="v1alpha1")[1])
    assert "argument 'file' of the plugin Kueue" in response.warnings[0]


def owned(name, owner, namespace="default"):
    found = {"apiVersion": "v1", "kind": "Pod", **template()}
    reference = {key: owner[key] for key in ("apiVersion", "kind")} | {"name": owner["metadata"]["name"]}
    found["metadata"] = {"name": name, "namespace": namespace, "ownerReferences": [reference | {"controller": True}]}
    return found


@pytest.mark.slow
def test_a_replayed_export_keeps_its_queues(tmp_path):
    first, second, deployment = job("a"), job("b"), service("Deployment", 3)
    elsewhere = pod("elsewhere", {QUEUE: "q"})
    elsewhere["metadata"]["namespace"] = "other"
    pods = [owned(f"{owner['metadata']['name']}-{i}", owner) for owner in (first, second, deployment) for i in range(2)]
    items = [make_node("n0", cpu=16).to_dict(), first, second, deployment, *pods, pod("free", {}), elsewhere]
    (tmp_path / "cluster.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    write_trace(FORMAT.read(tmp_path, "cluster"), tmp_path / "trace")
    policy = {"plugins": ["Kueue"], "args": {"Kueue": {"manifests": queues(3)}}}
    output = run_one(tmp_path, {"mode": "snapshot"}, policy=policy)
    placed = [name for name, node in columns(output, "pods", "workload", "node") if node]
    assert sorted(name.split("-")[1] for name in placed) == ["a", "a", "free", "s"]
