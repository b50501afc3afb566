"""With a real api-server and a real Prometheus, policies that read usage or calls choose as in a replay."""

import re
import time
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

import pytest

import ksched
from tests import live_cluster as live
from tests.e2e.scheduler.test_policies import Session
from tests.prometheus import cluster
from tests.prometheus.exporter import line, merged, scrapes
from tests.prometheus.server import backfill, prometheus
from tests.services.commands import run_ksched

pytestmark = [pytest.mark.slow, pytest.mark.needs("prometheus", "promtool")]
DEPLOYED_POLICY = Path(__file__).resolve().parents[3] / "deploy/policy.py"
PODS = "/api/v1/namespaces/shop/pods"
HOUR_S = 3600


class Replica(NamedTuple):
    """The only pod of a ReplicaSet. It uses 1 GiB, and ``peak_gib`` for ten minutes. Times are seconds of the hour."""

    service: str
    node: str = "a"
    cpu: str = "100m"
    memory: str = "1Gi"
    peak_gib: int | None = None
    created: int = -900
    deleted: int = 2 * HOUR_S
    revision: str = "5d4f7b9c6"

    @property
    def owner(self):
        return f"{self.service}-{self.revision}"

    @property
    def name(self):
        return f"{self.owner}-x"

    @property
    def containers(self):
        return [cluster.container(cpu=self.cpu, memory=self.memory)]


NODES = ("a", "b", "c")
RUNNING = [
    Replica("cache", "a", "100m", "1Gi", peak_gib=20),
    Replica("db", "b", "2", "4Gi", peak_gib=6),
    Replica("queue", "c", "3", "8Gi", peak_gib=3),
]
REPLACED = Replica("web", "c", peak_gib=16, deleted=2900, revision="7c8d9f6b5")
ARRIVING = [Replica("web", created=3000), Replica("mail", created=3100), Replica("search", created=3200)]
CALLS = "caller,called,rate\nweb,queue,100\nmail,db,50\nsearch,web,10\n"
EXPECTED = {
    "default": ["a", "a", "a"],  # it has the lowest requests
    # The nodes peak at 20, 6 and 8 GiB. mail avoids b only if web brings the 16 GiB of its earlier revision there.
    "free": ["b", "c", "c"],
    "TrafficLocality": ["c", "b", "c"],  # each pod joins its callee
}


def all_scrapes(start):
    """Return the scrapes of the hour that begins at ``start`` on the clock of ``cluster``."""
    changes = [change for name in NODES for change in cluster.node(name, start - 1000, {})]
    seconds = range(7, HOUR_S, 60)
    usage = []
    for replica in (*RUNNING, REPLACED, *ARRIVING):
        created = start + replica.created
        changes += cluster.owner("ReplicaSet", replica.owner, created, f"Deployment/{replica.service}")
        life = {"above": f"ReplicaSet/{replica.owner}", "deleted": start + replica.deleted}
        changes += cluster.pod(replica.name, created, replica.node, containers=replica.containers, **life)
        labels = {"namespace": "shop", "pod": replica.name, "container": "main"}
        for second in seconds:
            if replica.peak_gib is not None and second < replica.deleted:
                gib = replica.peak_gib if 900 < second < 1500 else 1
                memory = line("container_memory_working_set_bytes", labels, gib * 2**30)
                cpu = line("container_cpu_usage_seconds_total", labels, second / 10)
                usage.append((cluster.BEGIN + start + second, [memory, cpu]))
    changes = [(cluster.BEGIN + second, *rest) for second, *rest in sorted(changes, key=lambda change: change[0])]
    return merged(scrapes(changes, [cluster.BEGIN + start + second for second in seconds]), usage)


def replay(address, start):
    """Return the nodes of the arriving pods, by policy."""
    period = ["--from", cluster.stamp(start), "--to", cluster.stamp(start + HOUR_S)]
    run_ksched("traces", "convert", "prometheus", "--data", address, *period, "-o", "history")
    policies = ["--policy", "free.py", "--policy", "TrafficLocality", "--rival", "none", "--calls", "calls.csv"]
    run_ksched("compare", "history", *policies, "--draws", 0, "-j", 1, "--no-figures", "-o", "out")
    pods = ksched.open_results("out").table("pods").sort_values("t_create_us")
    return {policy: pods[pods.policy == policy].node.tolist()[-len(ARRIVING) :] for policy in EXPECTED}


def create_pod(plane, replica, **spec):
    manifest = live.pod(replica.name, containers=replica.containers, **spec)
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": replica.owner, "uid": replica.owner}
    manifest["metadata"]["ownerReferences"] = [owner | {"controller": True}]
    manifest["metadata"]["labels"] = {"pod-template-hash": replica.revision}
    plane.request("POST", PODS, manifest)


def create_cluster(plane):
    plane.request("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
    for name in NODES:
        plane.add_node(name, {"cpu": "8", "memory": "32Gi"})
    for replica in RUNNING:
        create_pod(plane, replica, nodeName=replica.node)


def place(session, replica, scheduler):
    """Create a pod, and wait for its node."""
    create_pod(session.plane, replica, schedulerName=scheduler)
    return session.until(lambda: session.plane.request("GET", f"{PODS}/{replica.name}")["spec"].get("nodeName"))


def test_policies_choose_as_in_a_replay_and_outlast_prometheus(control_plane, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KSCHED_CACHE", str(tmp_path / "cache"))
    Path("free.py").write_bytes(DEPLOYED_POLICY.read_bytes())
    Path("calls.csv").write_text(CALLS)
    start = int(time.time()) // 300 * 300 - HOUR_S - cluster.BEGIN
    backfill(tmp_path / "store", all_scrapes(start))
    create_cluster(control_plane)

    with ExitStack() as stack:
        session = Session(control_plane, stack)
        session.start("scheduler", "TrafficLocality", "--bind", "--scheduler-name", "near", "--calls", "calls.csv")
        with prometheus(tmp_path / "store") as address:
            free = session.start("scheduler", "free.py", "--bind", "--scheduler-name", "free", "--prometheus", address)
            assert replay(address, start) == EXPECTED
            assert [place(session, replica, "near") for replica in ARRIVING] == EXPECTED["TrafficLocality"]
            for replica in ARRIVING:
                control_plane.request("DELETE", f"{PODS}/{replica.name}?gracePeriodSeconds=0")
            nodes = [place(session, replica, "free") for replica in ARRIVING[:-1]]
        session.until(lambda: re.search("Prometheus.* cannot be reached.*scheduling goes on", free.tail()))
        nodes.append(place(session, ARRIVING[-1], "free"))
        assert nodes == EXPECTED["free"]
