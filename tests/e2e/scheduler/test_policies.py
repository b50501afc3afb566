"""A policy means the same in ``ksched scheduler`` and ``ksched extender``, against a real control plane."""

from __future__ import annotations

import json
import re
import signal
import time
from collections import Counter
from contextlib import ExitStack
from pathlib import Path
from random import Random

import pytest
import yaml

from tests import dra_gpus as dra
from tests import live_cluster as live
from tests.e2e import first_plugins
from tests.live_cluster import DEVICES, GPU_MILLI, PODS, pod

pytestmark = pytest.mark.slow
WAIT_S = 120

HANGING = """
import re
import time
from pathlib import Path


class Lookup:
    name = "Lookup"

    def score(self, cycle, pod, nodes):
        Path(ENTERED).touch()
        HANG
"""
ONE_EACH = """
class OneEach:
    name = "OneEach"

    def filter(self, cycle, pod, nodes):
        return (nodes.requested("pods") == 0) & (nodes.label("last") == "yes")
"""


class Session:
    """A control plane, and commands of ksched that run against it."""

    def __init__(self, plane, stack: ExitStack) -> None:
        self.plane = plane
        self._stack = stack
        self._programs = []

    def start(self, command: str, policy: object, *options: object, kubeconfig: Path | None = None):
        return self.run(command, "--kubeconfig", kubeconfig or self.plane.kubeconfig, "--profile", policy, *options)

    def run(self, *arguments: object):
        program = live.start_ksched(self.plane.folder / f"ksched-{len(self._programs)}.log", *arguments)
        self._stack.callback(program.stop)
        self._programs.append(program)
        return program

    def scheduler(self, policy: object):
        return self.start("scheduler", policy, "--bind", "--scheduler-name", live.NAME)

    def extender(self, policy: object):
        """Start an extender, and a kube-scheduler with the configuration that it prints."""
        program = self.start("extender", policy, "--port", 0, "--scheduler-name", live.NAME)
        text = self.until(lambda: re.search(r"^apiVersion.*weight: \d+\n", program.log.read_text(), re.S | re.M))[0]
        self.plane.start_scheduler(yaml.safe_load(text))
        return program

    def write(self, name: str, text: str) -> Path:
        (self.plane.folder / name).write_text(text)
        return self.plane.folder / name

    def until(self, condition):
        deadline = time.monotonic() + WAIT_S
        while not (found := condition()):
            assert time.monotonic() < deadline, [program.tail() for program in self._programs]
            time.sleep(0.1)
        return found

    def create(self, *pods: dict) -> None:
        for one in pods:
            self.plane.request("POST", PODS, one)

    def placements(self, count: int) -> dict[str, str]:
        """Wait until this many pods are bound, and return their nodes."""

        def bound():
            pods = self.plane.request("GET", PODS)["items"]
            nodes = {one["metadata"]["name"]: one["spec"]["nodeName"] for one in pods if "nodeName" in one["spec"]}
            return nodes if len(nodes) >= count else None

        return self.until(bound)


@pytest.fixture
def session(control_plane):
    with ExitStack() as stack:
        yield Session(control_plane, stack)


@pytest.mark.parametrize("runner", ["scheduler", "extender"])
def test_the_first_study_s_score_places_pods_as_worked_out_by_hand(session: Session, runner: str) -> None:
    first_plugins.SCORE.write(session.plane.folder)
    for name, (disk, gib) in first_plugins.MACHINES.items():
        session.plane.add_node(name, {"cpu": "8", "memory": f"{gib}Gi"}, {"disk": disk})
    program = getattr(session, runner)(session.plane.folder / "ssd.py")
    for count, (name, (gib, prefers, node)) in enumerate(first_plugins.PLACEMENTS.items(), 1):
        affinity = first_plugins.PODS[0].to_dict()["spec"]["affinity"] if prefers else {}
        session.create(pod(name, {"memory": f"{gib}Gi"}, affinity=affinity))
        assert session.placements(count)[name] == node
    if runner == "scheduler":
        session.until(lambda: "default/p5 -> large" in program.log.read_text())
        assert f"default/p1 -> small: {first_plugins.LEAD_OF_P1}" in program.log.read_text()
    assert "Error" not in program.log.read_text()
    if runner == "extender":
        # While it is down, kube-scheduler's own scores follow a pod's preference for the disk that the others avoid.
        program.stop()
        hdd = {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["hdd"]}]}
        preferred = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "preference": hdd}]}
        session.create(*(pod(f"q{number}", affinity={"nodeAffinity": preferred}) for number in range(6)))
        assert {node for name, node in session.placements(12).items() if name.startswith("q")} == {"plain"}


def test_an_extender_s_filter_holds_in_a_burst_on_a_large_cluster(session: Session) -> None:
    for number in range(240):
        session.plane.add_node(f"n{number:03}", {"cpu": "8"}, {"last": "yes" if number >= 210 else "no"})
    session.create(*(pod(f"p{number}") for number in range(30)))
    session.extender(session.write("one_each.py", ONE_EACH))
    assert set(Counter(session.placements(30).values()).values()) == {1}
    events = session.plane.request("GET", "/apis/events.k8s.io/v1/namespaces/default/events")["items"]
    assert "FailedScheduling" not in {event["reason"] for event in events}


def test_an_extender_places_gpu_shares_as_the_second_scheduler_does(session: Session) -> None:
    choose = Random(1)
    for number in range(16):
        session.plane.add_node(f"n{number:02}", {"cpu": str(32 + number), "memory": "256Gi", GPU_MILLI: "4000"})
    for number in range(90):
        milli = choose.choice([200, 300, 400, 600, 700, 1000])
        session.create(pod(f"p{number:02}", {"cpu": str(choose.randint(1, 6)), GPU_MILLI: str(milli)}))
    policy = "ExpectedWaste+GpuShare"
    dry_run = session.start("scheduler", policy, "--scheduler-name", live.NAME)
    session.until(lambda: dry_run.log.read_text().count(" -> ") == 90)
    dry_run.stop()
    expected = dict(re.findall(r"default/(\S+) -> (\w+)", dry_run.log.read_text()))

    # kube-scheduler takes the pods that it lists by their names, as the scheduler took them by age.
    extender = session.extender(policy)
    assert session.placements(90) == expected
    assert "cannot write alibabacloud.com/gpu-index" in extender.log.read_text()


@pytest.mark.parametrize(
    ("runner", "driver"), [("scheduler", dra.NVIDIA), ("extender", dra.AMD), ("scheduler", dra.INTEL)]
)
@pytest.mark.sample(2)
def test_a_policy_sees_the_gpus_of_a_dra_driver(session: Session, runner: str, driver: str) -> None:
    pytest.importorskip("cel")
    plane = session.plane
    plane.start_controller_manager()
    plane.request("POST", f"{DEVICES}/deviceclasses", dra.device_class(driver))
    plane.request("POST", f"{DEVICES}/namespaces/default/resourceclaimtemplates", dra.template("two", 2, driver))
    for node, count in {"a": 8, "b": 2, "c": 4}.items():
        plane.add_node(node, {"cpu": "8"})
        plane.request("POST", f"{DEVICES}/resourceslices", dra.gpu_slice(node, count, driver))
    log = plane.folder / "seen.jsonl"
    getattr(session, runner)(session.write("spy.py", dra.SPY.replace("LOG", repr(str(log)))))
    session.create(*(dra.claiming_pod(f"p{number}", template="two", schedulerName=live.NAME) for number in range(4)))
    assert Counter(session.placements(4).values()) == {"b": 1, "c": 2, "a": 1}
    last = json.loads(log.read_text().splitlines()[-1])
    assert (last["gpus"], last["count"]) == (2, {"a": 8, "b": 2, "c": 4})
    assert last["free"] == {"a": 8, "b": 0, "c": 0}


def test_gpu_annotations_are_read_or_warned_of(session: Session) -> None:
    session.plane.add_node("cpu", {"cpu": "64"})
    session.plane.add_node("gpu", {"cpu": "2", GPU_MILLI: "1000"})
    half = {GPU_MILLI: "500", "alibabacloud.com/gpu-count": "1"}
    session.create(pod("half", {"cpu": "1"}, half), pod("other", {"cpu": "3"}, {"gpu-fraction": "0.5"}))
    scheduler = session.scheduler("default+GpuShare")
    assert session.placements(2) == {"half": "gpu", "other": "cpu"}
    assert "the annotations gpu-fraction are not read as a GPU request" in scheduler.log.read_text()


def start_hanging(session: Session, runner: str, statement: str):
    for name in "ab":
        session.plane.add_node(name, {"cpu": "8"})
    entered = session.plane.folder / "entered"
    policy = session.write("lookup.py", HANGING.replace("ENTERED", repr(str(entered))).replace("HANG", statement))
    program = getattr(session, runner)(policy)
    session.create(pod("report"))
    session.until(entered.exists)
    return program


@pytest.mark.parametrize(
    ("runner", "statement", "message"),
    [
        ("scheduler", "time.sleep(999)", "plugin Lookup: score for pod default/report has not returned for 1"),
        ("scheduler", "sum(range(10**15))", 'lookup.py", line 12 in score'),  # it holds the interpreter's lock
        ("extender", "while True: pass", "every pod of kube-scheduler waits for the extender"),
    ],
)
@pytest.mark.sample(1)
def test_a_hung_plugin_ends_the_process_with_its_stack(session: Session, runner, statement, message) -> None:
    program = start_hanging(session, runner, statement)
    assert session.until(lambda: program.exit_code) == 1
    assert message in program.log.read_text()
    assert re.search(r'lookup.py", line 12,? in score', program.log.read_text())


@pytest.mark.parametrize("runner", ["scheduler", "extender"])
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
@pytest.mark.sample(1)
def test_a_signal_ends_a_hung_plugin(session: Session, runner: str, number: int) -> None:
    program = start_hanging(session, runner, "time.sleep(999)")
    program.process.send_signal(number)
    assert session.until(lambda: program.exit_code) == 1
    assert "exiting, as the process was told to stop" in program.log.read_text()


GATHER = """
import numpy as np


class Gather:
    name = "Gather"
    job_stage = "admit"
    restricts_nodes = True

    def plan_jobs(self, plan, jobs, nodes):
        is_small = np.asarray(nodes.names) == "small"
        if plan.new_round(1) and is_small.any():
            for row in jobs.on_node(int(is_small.argmin())):
                plan.move(row, among=is_small)
"""


def refuse_evictions_of(plane, name: str) -> None:
    """Add an admission rule, of which a plan knows nothing."""
    path = "/apis/admissionregistration.k8s.io/v1"
    rule = {"apiGroups": [""], "apiVersions": ["*"], "operations": ["CREATE"], "resources": ["pods/eviction"]}
    check = {"expression": f"!request.name.startsWith('{name}')"}
    policy = {"matchConstraints": {"resourceRules": [rule]}, "validations": [check]}
    binding = {"policyName": name, "validationActions": ["Deny"]}
    plane.request("POST", f"{path}/validatingadmissionpolicies", {"metadata": {"name": name}, "spec": policy})
    plane.request("POST", f"{path}/validatingadmissionpolicybindings", {"metadata": {"name": name}, "spec": binding})


@pytest.mark.needs("kubectl")
def test_moves_reach_their_destination_and_harm_no_workload(session: Session) -> None:
    plane = session.plane
    account = live.documented_account(plane, "moves")
    plane.start_controller_manager(["deployment", "replicaset", "statefulset", "job"])
    refuse_evictions_of(plane, "guarded")
    plane.add_node("large", {"cpu": "100"})  # the scores prefer it
    own = {"schedulerName": live.NAME, "terminationGracePeriodSeconds": 0}  # no kubelet would end a pod
    for document in (
        live.workload("Deployment", "guarded", 1, own),
        live.workload("Deployment", "web", 2, own),
        live.workload("StatefulSet", "db", 1, own),
        live.workload("Job", "fragile", 1, own, backoffLimit=0),
        live.workload("Job", "train", 2, own, backoffLimit=1),
    ):
        path = f"/apis/{document['apiVersion']}/namespaces/default/{document['kind'].lower()}s"
        plane.request("POST", path, document)
    arguments = ("scheduler", session.write("gather.py", GATHER), "--bind", "--scheduler-name", live.NAME)
    scheduler = session.start(*arguments, kubeconfig=account)
    session.placements(7)
    plane.add_node("small", {"cpu": "5"})

    def apps_on(node: str) -> list[str]:
        return sorted(name.partition("-")[0] for name, own in session.placements(1).items() if own == node)

    session.until(lambda: apps_on("small") == ["db", "train", "web", "web"])
    assert apps_on("large") == ["fragile", "guarded", "train"]
    jobs = plane.request("GET", "/apis/batch/v1/namespaces/default/jobs")["items"]
    assert [(job["status"].get("failed", 0), job["status"].get("conditions")) for job in jobs] == [(0, None), (1, None)]
    log = scheduler.log.read_text()
    assert log.count("is evicted from large by Gather: moves to small") == 4
    assert log.count("for at least 60 s: its eviction failed") == 1
    assert "backoffLimit of 0" in log
    events = plane.request("GET", "/apis/events.k8s.io/v1/namespaces/default/events")["items"]
    assert sum(event["reason"] == "Stopped" for event in events) == 4

    scheduler.stop()
    plane.request("DELETE", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/ksched-moves")
    fifo = session.start("scheduler", "Fifo", *arguments[2:], kubeconfig=account)
    session.create(pod("late"))
    session.until(lambda: "default/late ->" in fifo.log.read_text())
    assert fifo.log.read_text().count("grant") == 1
    refused = session.start("scheduler", "Consolidate", *arguments[2:], kubeconfig=account)
    session.until(lambda: refused.exit_code)
    assert "may not create pods/eviction, list jobs, watch jobs" in " ".join(refused.log.read_text().split())


def test_preemption_pauses_when_kube_scheduler_keeps_taking_the_capacity(session: Session) -> None:
    plane = session.plane
    plane.add_node("n0", {"cpu": "4"})
    plane.request("POST", "/apis/scheduling.k8s.io/v1/priorityclasses", {"metadata": {"name": "high"}, "value": 9})
    plane.start_scheduler()
    scheduler = session.scheduler("default")

    def start_web(number: int) -> None:
        session.create(pod(f"web-{number}", {"cpu": "1"}, schedulerName="default-scheduler"))
        session.until(lambda: plane.request("GET", f"{PODS}/web-{number}")["spec"].get("nodeName"))

    start_web(0)
    session.create(pod("urgent", {"cpu": "4"}, priorityClassName="high"))
    for number in (0, 1):
        session.until(lambda number=number: f"web-{number} is preempted" in scheduler.log.read_text())
        start_web(number + 1)  # as a ReplicaSet does, while the victim stops
        plane.request("DELETE", f"{PODS}/web-{number}?gracePeriodSeconds=0")
    session.until(lambda: "preemption: paused" in scheduler.log.read_text())
    assert "taken 2 times, last on n0 by default/web-2, which default-scheduler placed" in scheduler.log.read_text()
    session.until(lambda: not plane.request("GET", f"{PODS}/urgent")["status"].get("nominatedNodeName"))
    assert "deletionTimestamp" not in plane.request("GET", f"{PODS}/web-2")["metadata"]

    plane.request("DELETE", f"{PODS}/web-2?gracePeriodSeconds=0")
    assert session.placements(1) == {"urgent": "n0"}
