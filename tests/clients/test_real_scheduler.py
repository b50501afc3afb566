"""``ksched scheduler`` and ``ksched extender`` as processes of their own beside a served cluster."""

from __future__ import annotations

import json
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from ksched.framework import Framework, load_configuration
from ksched.framework.cache import node_table
from ksched.objects import Node, Pod
from ksched.tables import PodView

pytestmark = [pytest.mark.slow, pytest.mark.needs("kubectl")]

POLICY = """
import numpy as np

class FewestPods:
    name = "FewestPods"
    node_local = True

    def score(self, cycle, pod, nodes):
        return 100 * np.maximum(nodes.free("pods"), 0) // np.maximum(nodes.allocatable("pods"), 1)
"""
PROFILE = """
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
profiles:
- schedulerName: fewest-pods
  plugins:
    score: {enabled: [{name: "policy.py:FewestPods", weight: 5}], disabled: [{name: "*"}]}
"""
WAIT_S = 60


def node(name: str, cpu: str = "4", pods: int = 110) -> dict:
    amounts = {"cpu": cpu, "memory": "16Gi", "pods": str(pods)}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name},
        "status": {"capacity": amounts, "allocatable": amounts, "conditions": [{"type": "Ready", "status": "True"}]},
    }


def pod(name: str, cpu: str = "1", scheduler: str = "fewest-pods", **spec: object) -> dict:
    container = {"name": "c", "image": "nginx", "resources": {"requests": {"cpu": cpu}}}
    spec = {"schedulerName": scheduler, "containers": [container], **spec}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "default"}, "spec": spec}


def until(condition: Callable[[], object], what: str) -> object:
    deadline = time.monotonic() + WAIT_S
    while time.monotonic() < deadline:
        if found := condition():
            return found
        time.sleep(0.1)
    pytest.fail(f"never happened: {what}")


@pytest.fixture
def profile(tmp_path: Path) -> Path:
    (tmp_path / "policy.py").write_text(POLICY)
    (tmp_path / "profile.yaml").write_text(PROFILE)
    return tmp_path / "profile.yaml"


class Started:
    """A ksched command that goes on running."""

    def __init__(self, server, folder: Path, *words: str) -> None:
        self._log = folder / f"{time.monotonic_ns()}.log"
        with self._log.open("w") as log:
            command = [sys.executable, "-m", "ksched", *words]
            self.process = subprocess.Popen(command, env=server.environment, stdout=log, stderr=log)

    @property
    def said(self) -> str:
        return self._log.read_text()

    def says(self, pattern: str) -> re.Match[str]:
        """Wait for a line."""
        found = until(lambda: re.search(pattern, self.said), f"{pattern!r} in {self._log}")
        assert isinstance(found, re.Match)
        return found

    def end(self) -> int:
        self.process.send_signal(signal.SIGTERM)
        return self.process.wait(WAIT_S)


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Callable[..., Started]]:
    """``start(server, "scheduler", ...)``; what still runs ends with the test, and never with a traceback."""
    running: list[Started] = []

    def begin(server, *words: str) -> Started:
        running.append(Started(server, tmp_path, *words))
        return running[-1]

    yield begin
    for one in running:
        if one.process.poll() is None:
            one.end()
        assert "Traceback" not in one.said


def create(server, *objects: dict) -> None:
    server.kubectl("create", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


def get(server, *words: str) -> dict:
    return json.loads(server.kubectl("get", *words, "-o", "json"))


def test_pods_are_bound_where_explain_says(serve, start, profile: Path, tmp_path: Path) -> None:
    server = serve()
    create(server, *(node(f"n{number}", pods=10 * number + 10) for number in range(4)))
    scheduler = start(server, "scheduler", "--kubeconfig", str(server.kubeconfig), "--profile", str(profile), "--bind")
    scheduler.says("holds the lease kube-system/ksched-fewest-pods")
    for number in range(3):
        new = pod(f"web-{number}")
        (tmp_path / "cluster.json").write_text(server.kubectl("get", "nodes,pods", "-A", "-o", "json"))
        (tmp_path / "pod.json").write_text(json.dumps(new))
        files = ["-f", str(tmp_path / "cluster.json"), "-f", str(tmp_path / "pod.json")]
        command = [sys.executable, "-m", "ksched", "explain", *files, "--profile", str(profile), "-o", "json"]
        explained = subprocess.run([*command, "--pod", f"web-{number}"], env=server.environment, capture_output=True)
        expected = json.loads(explained.stdout)["node"]
        create(server, new)
        assert scheduler.says(f"default/web-{number} -> (.+): ")[1] == expected
        assert until(lambda name=new: bound_to(server, name), "the pod is bound") == expected
    until(lambda: reasons(server).count("Scheduled") == 3, "an event tells of each pod")


def reasons(server) -> list[str]:
    return [event["reason"] for event in get(server, "events")["items"]]


def bound_to(server, wanted: dict) -> str | None:
    return get(server, "pod", wanted["metadata"]["name"])["spec"].get("nodeName")


def test_a_policy_decides_inside_another_scheduler(serve, start, profile: Path) -> None:
    server = serve()
    nodes = [node(f"n{number}") for number in range(3)]
    create(server, *nodes, pod("on-n0", nodeName="n0"), pod("on-n1", nodeName="n1"))
    words = ("extender", "--kubeconfig", str(server.kubeconfig), "--profile", str(profile), "--port", "0")
    extender = start(server, *words)
    extender.says("weight: 1000")
    configuration = load_configuration(_written(profile, extender.said))
    table = node_table(configuration.kubernetes.features)
    for one in nodes:
        table.add_node(Node.model_validate(one))
    framework = Framework(configuration.profiles[0], table)
    new = PodView(Pod.model_validate(pod("new")))
    assert framework.schedule(new).node == "n2"
    create(server, pod("on-n2", nodeName="n2"), pod("also-on-n2", nodeName="n2"))
    until(lambda: framework.schedule(new).node != "n2", "the extender knows the pods on n2")


def _written(profile: Path, text: str) -> Path:
    path = profile.with_name("kube-scheduler.yaml")
    path.write_text(text)
    return path


def test_a_scheduler_follows_its_file_of_signals(serve, start, tmp_path: Path) -> None:
    server = serve("--nodes", "0")
    for name, zone in (("a", "north"), ("b", "south")):
        labelled = node(name) | {"metadata": {"name": name, "labels": {"topology.kubernetes.io/zone": zone}}}
        server.kubectl("create", "-f", "-", stdin=json.dumps(labelled))
    grid = tmp_path / "grid.csv"
    rows = "time,zone,price (EUR/kWh)\n2020-01-01 00:00,north,0.3\n2020-01-01 00:00,south,{}\n"
    grid.write_text(rows.format(0.1))

    def create(name: str) -> None:
        server.kubectl("create", "-f", "-", stdin=json.dumps(pod(name, scheduler="green")))

    create("first")
    options = ["--policy", "CleanestNode", "--arg", "signal=price", "--signals", str(grid), "--bind"]
    scheduler = start(server, "scheduler", "--kubeconfig", str(server.kubeconfig), "--scheduler-name=green", *options)
    scheduler.says("first -> b")
    grid.write_text(rows.format(0.45)[:-2])
    scheduler.says("keeping the last good signals: .*grid.csv: ends in the middle of a line")
    create("second")
    scheduler.says("second -> b")
    grid.write_text(rows.format(0.45))
    scheduler.says("(?s)keeping the last.*read the signals")
    create("third")
    scheduler.says("third -> a")
    assert "waits" not in scheduler.said
    assert scheduler.end() == 0
