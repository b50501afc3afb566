"""A score that reads own columns: from two tables, against a served cluster, and on manifests."""

import json
import time
from contextlib import ExitStack
from pathlib import Path

import pytest
import yaml

import ksched
from ksched.experiments.inspection.manifests.dump_format import import_dump
from ksched.play.file import read_play
from ksched.play.player import play
from ksched.testing import make_node, make_pod
from tests.live_cluster import fetch, start_ksched

pytestmark = pytest.mark.slow

JOBS = {"j0": (4, "ssd"), "j1": (3, "ssd"), "j2": (2, "hdd"), "j3": (5, "ssd"), "j4": (6, "hdd"), "j5": (1, "hdd")}
NODES = {"a": (16, "ssd"), "b": (14, "ssd"), "c": (32, "hdd"), "d": (31, "hdd")}
"""The GiB of memory, and the disk."""
SCORES = """
class Disk:
    name = "Disk"

    def score(self, cycle, pod, nodes):
        return 50 * (nodes.column("disk") == pod.column("wants")) + nodes.free("memory") // 2**30


class Cool:
    name = "Cool"

    def score(self, cycle, pod, nodes):
        return 50 * (nodes.column("disk") == pod.column("wants")) + 50 / nodes.column("pue")


class Hold:
    name = "Hold"

    def filter(self, cycle, pod, nodes):
        return nodes.free("cpu") < 0
"""
QUICK = ["-j", "1", "--no-figures", "--rival", "none", "--draws", "0", "-o", "out"]


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("scores.py").write_text(SCORES)


def expected_nodes():
    free = {name: memory for name, (memory, _) in NODES.items()}
    chosen = {}
    for job, (memory, wanted) in JOBS.items():
        chosen[job] = max((name for name in NODES if NODES[name][1] == wanted), key=free.get)
        free[chosen[job]] -= memory
    return chosen


def placed(policy):
    pods = ksched.open_results("out").table("pods", policy=policy)
    return dict(zip(pods["workload"].astype(str), pods["node"].astype(str), strict=True))


def wait_for(result, *programs):
    deadline = time.monotonic() + 90
    while not (value := result()):
        is_alive = all(program.exit_code is None for program in programs)
        assert is_alive and time.monotonic() < deadline, [program.tail() for program in programs]
        time.sleep(0.1)
    return value


def test_a_score_on_two_tables_ends_in_a_report_and_chooses_the_same_nodes_when_served(cli):
    pytest.importorskip("uvicorn")
    jobs = [f"{job},0,3600,1,{memory},{disk}" for job, (memory, disk) in JOBS.items()]
    nodes = [f"{name},8,{memory},{disk}" for name, (memory, disk) in NODES.items()]
    Path("jobs.csv").write_text("\n".join(["job,submit,run,cpu,mem_gb,wants", *jobs]))
    Path("nodes.csv").write_text("\n".join(["name,cpu,mem_gb,disk", *nodes]))
    done = cli("compare", "jobs.csv", "--nodes", "nodes.csv", "--policy", "scores.py:Disk", *QUICK)
    assert done.code == 0, done.err
    assert placed("Disk") == expected_nodes()
    sentence = "Disk read the job column wants and the node column disk, which a real scheduler would need too."
    assert sentence in " ".join(done.out.split())
    assert sentence in Path("out/report/index.html").read_text("utf-8")

    assert cli("traces", "import", "jobs.csv", "--nodes", "nodes.csv", "-o", "trace").code == 0
    with ExitStack() as stack:
        # The served cluster's own scheduler leaves every pod pending.
        options = ["--port", 0, "--http", "--no-token", "--kubeconfig", "config", "--profile", "scores.py:Hold"]
        server = start_ksched(Path("serve.log"), "serve", "--trace", "trace", *options)
        stack.callback(server.stop)
        wait_for(lambda: "KUBECONFIG" in server.tail(), server)
        url = yaml.safe_load(Path("config").read_text())["clusters"][0]["cluster"]["server"]

        def served_nodes():
            pods = json.loads(fetch(f"{url}/api/v1/pods")[1])["items"]
            return {pod["metadata"]["annotations"]["ksched.dev/workload"]: pod["spec"].get("nodeName") for pod in pods}

        wait_for(lambda: len(served_nodes()) == len(JOBS), server)
        options = ["--kubeconfig", "config", "--bind", "--scheduler-name", "default-scheduler"]
        scheduler = start_ksched(Path("scheduler.log"), "scheduler", "--policy", "scores.py:Disk", *options)
        stack.callback(scheduler.stop)
        wait_for(lambda: all(served_nodes().values()), server, scheduler)
        assert served_nodes() == expected_nodes()


def manifests():
    """Return three nodes, of which b is the coolest with an SSD, and a pod that wants one."""
    items = []
    for name, disk, pue in (("a", "ssd", "1.5"), ("b", "ssd", "1.1"), ("c", "hdd", "1.0")):
        node = make_node(name, cpu=8, labels={"disk": disk}).to_dict()
        node["metadata"]["annotations"] = {"pue": pue}
        items.append(node)
    items.append(make_pod("web", cpu=1, annotations={"wants": "ssd"}).to_dict())
    for item in items:
        item["metadata"].pop("uid", None)  # only an api-server sets it
    return items


def test_explain_and_play_read_labels_and_annotations(cli):
    Path("cluster.yaml").write_text(yaml.safe_dump_all(manifests()))
    assert "goes to b" in cli("explain", "-f", "cluster.yaml", "--pod", "web", "--profile", "scores.py:Cool").out

    Path("scenario.yaml").write_text(yaml.safe_dump_all([{"policy": "scores.py:Cool"}, *manifests()]))
    file = read_play(Path("scenario.yaml"))
    assert [pod.node for pod in play(file, file.cells[0]).pods.values()] == ["b"]


def test_a_policy_reads_the_annotations_of_manifests(cli):
    Path("cluster.yaml").write_text(yaml.safe_dump_all(manifests()))
    done = cli("compare", "cluster.yaml", "--policy", "scores.py:Cool", *QUICK)
    assert done.code == 0, done.err
    assert list(placed("Cool").values()) == ["b"]
    assert "wants" not in str(import_dump([Path("cluster.yaml")]).pods.to_pylist())


def test_compare_names_the_command_that_keeps_an_annotation(cli):
    exported = manifests()
    for item in exported:
        item["metadata"]["resourceVersion"] = "1"
    Path("cluster.yaml").write_text(yaml.safe_dump_all(exported))
    done = cli("compare", "cluster.yaml", "--policy", "scores.py:Cool", *QUICK)
    assert "ksched traces import FILE --keep-annotation wants -o TRACE" in " ".join(done.err.split())

    kept = ["--keep-annotation", "wants", "--keep-annotation", "pue"]
    assert cli("traces", "import", "cluster.yaml", *kept, "-o", "cluster").code == 0
    done = cli("compare", "cluster", "--policy", "scores.py:Cool", *QUICK)
    assert done.code == 0, done.err
    assert list(placed("Cool").values()) == ["b"]
