"""The script of a drain checks the cluster first, and can be repeated. kubectl runs it on a real control plane."""

from __future__ import annotations

import os
import shutil
import subprocess

import pytest

from tests.clusters.dumps import ZONE, apart, container
from tests.clusters.test_real_drains import BUDGETS, MERGE, NODES, Cluster
from tests.clusters.test_real_scheduler import APPS, PODS, command, workload
from tests.control_plane import CONTROLLERS

pytestmark = [pytest.mark.slow, pytest.mark.needs("kubectl")]

# Ends the script right after the first call that changes something, unless an earlier run has made that call.
INTERRUPTING = """#!/bin/sh
{kubectl} "$@" || exit
if [ "$1" = get ]; then exit 0; fi
earlier=$(grep -cxF -- "$*" calls)
echo "$*" >> calls
if [ "$earlier" = 0 ]; then kill "$(cat pid)"; fi
"""


class Operator:
    """Plans a drain of a cluster, and runs commands while it plays the kubelets."""

    def __init__(self, plane, folder):
        plane.start_scheduler()
        plane.start_controller_manager([*CONTROLLERS, "daemonset", "statefulset"])
        self.plane = plane
        self.folder = folder
        self.cluster = Cluster(plane)
        (folder / "bin").mkdir()
        path = f"{folder / 'bin'}{os.pathsep}{os.environ['PATH']}"
        self.environment = {"PATH": path, "HOME": str(folder), "KUBECONFIG": str(plane.kubeconfig)}
        self.replace("sleep", f"#!/bin/sh\nexec {shutil.which('sleep')} 0.3\n")

    def replace(self, program, text):
        (self.folder / "bin" / program).write_text(text)
        (self.folder / "bin" / program).chmod(0o755)

    def plan(self, *options):
        command("snapshot", "-o", self.folder / "cluster.json", "--kubeconfig", self.plane.kubeconfig)
        command("capacity", self.folder / "cluster.json", "--drain", "-o", self.folder, *options)

    def run(self, line, **variables):
        log = self.folder / "log"
        options = {"cwd": self.folder, "env": self.environment | variables, "stderr": subprocess.STDOUT}
        with log.open("w") as output, subprocess.Popen(["sh", "-c", line], stdout=output, **options) as process:
            try:
                self.cluster.wait(lambda: process.poll() is not None)
            finally:
                process.kill()
        return process.returncode, log.read_text()

    def drain(self, **variables):
        return self.run("echo $$ > pid; exec sh drain.sh", **variables)

    def nodes(self):
        """Return whether each node is cordoned."""
        return {node["metadata"]["name"]: "unschedulable" in node["spec"] for node in self.cluster.items(NODES)}

    def pods(self, app):
        return [pod for pod in self.cluster.items(PODS) if pod["metadata"]["labels"]["app"] == app]

    def delete_pod(self, app):
        self.plane.request("DELETE", f"{PODS}/{self.pods(app)[0]['metadata']['name']}?gracePeriodSeconds=0")


@pytest.fixture
def operator(control_plane, tmp_path):
    return Operator(control_plane, tmp_path)


def plan_with_first_move(operator):
    """Two old nodes go. Only new-0 has room for db-0, and the pod of web could take that, so db-0 moves first."""
    cluster = operator.cluster
    cluster.pool("old", 1)
    body = workload("db", {"containers": [container(3000)], "nodeSelector": {ZONE: "a"}}, replicas=1)
    operator.plane.request("POST", f"{APPS}/statefulsets", body)
    body = workload("web", {"containers": [container(900)]}, replicas=1)
    operator.plane.request("POST", f"{APPS}/replicasets", body)
    cluster.replicas += 2
    cluster.wait(cluster.is_healthy)
    cluster.pool("idle", 1, "c")
    cluster.pool("new", 2, "ab")
    cluster.deploy("cache", 1, 200, nodeSelector={ZONE: "a", "pool": "new"})
    operator.plan("--keep", "new")
    assert "retry evict default db-0" in (operator.folder / "drain.sh").read_text()


def test_an_anti_affine_deployment_rolls_out_after_a_drain(operator):
    operator.cluster.pool("apps", 6)
    operator.cluster.deploy("api", 3, 500, **apart("api"))
    operator.plan()
    assert operator.drain()[0] == 0
    assert len(operator.nodes()) == 4
    before = {pod["metadata"]["uid"] for pod in operator.pods("api")}
    status, output = operator.run(
        "kubectl rollout restart deploy/api && kubectl rollout status deploy/api --timeout=90s"
    )
    assert status == 0, output
    operator.cluster.wait(operator.cluster.is_healthy)
    assert before.isdisjoint(pod["metadata"]["uid"] for pod in operator.pods("api"))


def test_a_run_continues_after_an_interruption_at_any_step(operator):
    plan_with_first_move(operator)
    calls = operator.folder / "calls"
    calls.touch()
    operator.replace("kubectl", INTERRUPTING.format(kubectl=shutil.which("kubectl")))
    interruptions = 0
    while (result := operator.drain())[0] != 0:
        assert result[0] < 0, result[1]
        interruptions += 1
    assert interruptions == 7  # one eviction, and a cordon, a drain and a deletion for each of two nodes
    assert calls.read_text().count("db-0/eviction") == 1
    assert operator.nodes() == {"new-0": False, "new-1": False}
    operator.cluster.wait(operator.cluster.is_healthy)


def test_the_script_stops_before_it_cordons_if_the_cluster_has_changed(operator):
    plan_with_first_move(operator)
    plane = operator.plane

    def assert_stops(message):
        before = operator.nodes()
        status, output = operator.drain()
        assert (status, operator.nodes()) == (1, before)
        assert message in output

    taint = {"key": "repair", "effect": "NoSchedule"}
    for change, message in (({"unschedulable": True}, "is cordoned"), ({"taints": [taint]}, "new taint repair")):
        plane.request("PATCH", f"{NODES}/new-1", {"spec": change}, MERGE)
        assert_stops(message)
        plane.request("PATCH", f"{NODES}/new-1", {"spec": {"unschedulable": None, "taints": None}}, MERGE)
    for node, message in (("idle-0", "pod default/late is new on node idle-0"), ("new-1", "more pods of default/late")):
        spec = {"containers": [container()], "nodeName": node}
        plane.request("POST", PODS, {"metadata": {"name": "late"}, "spec": spec})
        assert_stops(message)
        plane.request("DELETE", f"{PODS}/late?gracePeriodSeconds=0")
    plane.request("DELETE", f"{NODES}/new-1")
    assert_stops("node new-1 is missing")
    plane.add_node("new-1", {"cpu": "4", "memory": "16Gi"})
    assert_stops("node new-1 is another one")


def test_a_pod_that_is_gone_or_replaced_does_not_stop_the_script(operator):
    plan_with_first_move(operator)
    operator.plane.request("PATCH", f"{APPS}/statefulsets/db", {"spec": {"replicas": 0}}, MERGE)
    operator.cluster.wait(lambda: not operator.pods("db"))

    def pin_web(node):
        change = {"spec": {"template": {"spec": {"nodeName": node}}}}
        operator.plane.request("PATCH", f"{APPS}/replicasets/web", change, MERGE)

    pin_web("old-0")
    operator.delete_pod("web")
    operator.cluster.wait(lambda: operator.pods("web"))
    pin_web(None)
    status, output = operator.drain()
    assert status == 0, output
    assert operator.nodes() == {"new-0": False, "new-1": False}


def test_only_an_eviction_that_may_still_succeed_is_repeated(operator):
    plan_with_first_move(operator)
    for name in ("one", "two"):
        budget = {"metadata": {"name": name}, "spec": {"selector": {"matchLabels": {"app": "db"}}, "minAvailable": 1}}
        operator.plane.request("POST", BUDGETS, budget)
    status, output = operator.drain()
    assert (status, output.count("more than one PodDisruptionBudget")) == (1, 1)

    operator.plane.request("DELETE", f"{BUDGETS}/two")
    operator.cluster.wait(lambda: operator.plane.request("GET", f"{BUDGETS}/one")["status"].get("observedGeneration"))
    operator.replace("sleep", "#!/bin/sh\nkubectl delete pdb/one --ignore-not-found\n")
    status, output = operator.drain()
    assert status == 0, output
    assert "would violate the pod's disruption budget" in output
