"""Files that are played, and their pictures."""

from __future__ import annotations

import re
from warnings import catch_warnings, simplefilter

import pytest
from typer.testing import CliRunner

from ksched.cli.app import app
from ksched.errors import InputError
from ksched.play.file import read_play
from ksched.play.picture import draw
from ksched.play.player import play
from ksched.testing import make_node, make_pod
from ksched.units import MINUTE
from tests.unit.features.autoscaling import scenarios

FILE = """
nodes:
  a: {labels: {disk: ssd}}
for: 10m
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: c, image: i, resources: {requests: {cpu: 2}}}]}
---
at: 2m
nodes: {b: }
---
at: 4m
delete: [Deployment web]
"""


@pytest.fixture(scope="module")
def file(tmp_path_factory):
    path = tmp_path_factory.mktemp("play") / "some.yaml"
    path.write_text(FILE)
    return path


@pytest.fixture(scope="module")
def record(file):
    read = read_play(file)
    return play(read, read.cells[0])


def test_it_is_written_down_where_each_pod_was_and_when(record):
    pods = record.pods.values()
    assert {pod.workload for pod in pods} == {"web"}
    assert sorted((pod.node, pod.bound_ns, pod.ended_ns) for pod in pods) == [
        ("a", 0, 4 * MINUTE),
        ("a", 0, 4 * MINUTE),
        ("b", 2 * MINUTE, 4 * MINUTE),
    ]
    assert next(pod.waited_for for pod in pods if pod.node == "b").startswith("0/1 nodes are available")


def test_nodes_are_written_down_with_what_tells_them_apart(record):
    assert [(node.name, node.present, node.remarks) for node in record.nodes.values()] == [
        ("a", [(0, None)], ("disk=ssd",)),
        ("b", [(2 * MINUTE, None)], ()),
    ]


@pytest.mark.slow
def test_a_picture_has_all_of_it_and_the_same_bytes_every_time(record, file):
    svg = draw([record])
    read = read_play(file)
    assert draw([play(read, read.cells[0])]) == svg
    for text in ("disk=ssd", "b joins", "delete Deployment web", "web waits: 1 Insufficient cpu", "10m"):
        assert f">{text}</text>" in svg
    assert len(re.findall("<title>default/web-", svg)) == 3


def test_a_picture_can_measure_another_resource(record):
    assert "16Gi memory</text>" in draw([record], "memory")


@pytest.mark.slow
def test_the_command_prints_where_pods_were_and_names_the_picture(file, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    done = CliRunner().invoke(app, ["play", str(file)], catch_exceptions=False)
    assert done.output.splitlines()[-1] == "picture: some.svg"
    assert re.search(r"^web-\S+ +b +2m +4m", done.output, re.MULTILINE)
    assert (tmp_path / "some.svg").read_text().startswith("<svg")


@pytest.mark.slow
def test_a_machine_that_fails_is_marked_from_the_first_moment(tmp_path):
    path = tmp_path / "dies.yaml"
    path.write_text("nodes: 2\nfor: 4m\nfaults: {schedule: [{at: 1m, for: 2m, node_crash: {node: n0}}]}\n")
    read = read_play(path)
    record = play(read, read.cells[0])
    assert record.nodes["n0"].down == [(MINUTE, 3 * MINUTE)]
    assert record.nodes["n1"].down == []
    (not_ready,) = record.marks
    assert not_ready[0] > MINUTE
    svg = draw([record])
    for text in ("node crash: node n0", "n0 is not ready"):
        assert f">{text}</text>" in svg


def test_what_the_api_server_refuses_is_an_error_that_names_the_file(tmp_path):
    path = tmp_path / "wrong.yaml"
    path.write_text("apiVersion: v1\nkind: Pod\nmetadata: {name: Web}\nspec: {containers: [{name: c, image: i}]}\n")
    read = read_play(path)
    with pytest.raises(InputError, match=r"wrong.yaml: the api-server refused Pod default/Web: .*RFC 1123"):
        play(read, read.cells[0])


@pytest.mark.slow
def test_a_pod_is_pale_until_its_containers_run(tmp_path):
    path = tmp_path / "slow.yaml"
    pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: web}\nspec: {containers: [{name: c, image: i}]}\n"
    path.write_text(f"for: 4m\ncluster: {{runtime: {{start_container: 1m}}}}\n---\n{pod}")
    read = read_play(path)
    record = play(read, read.cells[0])
    (pod,) = record.pods.values()
    assert (pod.bound_ns, pod.started_ns) == (0, MINUTE)
    assert draw([record]).count('class="starting"') == 1


@pytest.mark.parametrize(("said", "warnings"), [("{}", 1), ("{sum: {run: 30s}}", 0)])
def test_a_job_that_nothing_ends_is_told_how(tmp_path, said, warnings):
    path = tmp_path / "job.yaml"
    path.write_text(f"""
apiVersion: batch/v1
kind: Job
metadata: {{name: sum}}
spec:
  template:
    metadata: {{annotations: {{ksched.dev/containers: "{said}"}}}}
    spec: {{restartPolicy: Never, containers: [{{name: sum, image: sum}}]}}
""")
    read = read_play(path)
    with catch_warnings(record=True) as caught:
        simplefilter("always")
        play(read, read.cells[0])
    assert ["Job default/sum" in str(one.message) for one in caught] == [True] * warnings


@pytest.mark.slow
def test_parts_of_ones_own_are_found_beside_the_file(tmp_path):
    path = tmp_path / "moves.yaml"
    runtime = (
        "from ksched.cluster.kubelet.runtime.high_level import Containerd\n\n\nclass Mine(Containerd):\n    pass\n"
    )
    strategy = "class All:\n    name = 'All'\n\n    def balance(self, nodes, cycle):\n        return nodes.pods()\n"
    (tmp_path / "own.py").write_text(runtime)
    (tmp_path / "all.py").write_text(strategy)
    descheduler = "{interval: 5m, strategies: {'all.py:All': }}"
    head = f"for: 6m\nautoscaling: {{descheduler: {descheduler}}}\ncluster: {{runtime: {{name: 'own.py:Mine'}}}}\n"
    path.write_text(head + FILE.partition("for: 10m\n")[2].partition("---\nat: 2m")[0])
    read = read_play(path)
    pods = play(read, read.cells[0]).pods.values()
    assert sorted(pod.created_ns for pod in pods) == [0] * 3 + [5 * MINUTE] * 3


def quota(cpu):
    return f"{{apiVersion: v1, kind: ResourceQuota, metadata: {{name: q}}, spec: {{hard: {{cpu: {cpu}}}}}}}"


@pytest.mark.parametrize("before", [[], ["at: 10s"], [quota(9), "at: 10s"]])
@pytest.mark.slow
def test_a_quota_applies_to_the_next_manifest(before, tmp_path):
    def run(cpu):
        spec = "{containers: [{name: c, image: i, resources: {requests: {cpu: 2}}}]}"
        pod = f"{{apiVersion: v1, kind: Pod, metadata: {{name: p}}, spec: {spec}}}"
        (tmp_path / "q.yaml").write_text("\n---\n".join(["nodes: 1\nfor: 1m", *before, quota(cpu), pod]))
        file = read_play(tmp_path / "q.yaml")
        return play(file, file.cells[0])

    assert [pod.bound_ns for pod in run(2).pods.values()] == [MINUTE // 6 if before else 0]
    with pytest.warns(UserWarning, match="exceeded quota"):
        assert not run(1).pods


@pytest.mark.parametrize("as_manifest", [False, True])
@pytest.mark.slow
def test_with_latencies_the_first_pod_finds_its_nodes_ready(tmp_path, as_manifest):
    header = {"for": "1m", "cluster": {"preset": "realistic"}} | ({} if as_manifest else {"nodes": 2})
    nodes = [make_node("n0").to_dict()] * as_manifest
    (pod,) = scenarios.played(tmp_path, header, *nodes, make_pod("first").to_dict()).pods.values()
    assert (pod.waited_for, pod.started_ns is not None) == ("", True)


def test_pods_of_an_unknown_scheduler_are_explained_once(tmp_path):
    workloads = scenarios.workload("lost", 1, 3, schedulerName="volcano"), scenarios.workload("huge", 999, 1)
    with pytest.warns(Warning, match="lost-.* and 2 more .*'volcano'.*default-scheduler") as caught:
        scenarios.played(tmp_path, {"nodes": 1, "for": "5s"}, *workloads)
    assert len(caught) == 1
