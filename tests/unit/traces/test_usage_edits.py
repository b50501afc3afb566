"""What edits and cuts do to usage, and the edit that scales requests."""

import json

import pyarrow as pa
import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.objects import pod_requests
from ksched.traces import Trace, from_jobs, load_trace, write_trace
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.replaying.replay import snapshot_pods
from ksched.traces.replicates import cut_window
from ksched.traces.schema import USAGE, WorkloadKind
from ksched.traces.trace import with_column
from tests.unit.traces.service_files import series

NODES = [{"name": "n", "cpu": 8, "memory": "8Gi", "count": 2}]


def traced(stays, windows, *, kind=WorkloadKind.JOB, unit=0, **columns):
    """Build a trace from pods (job, submit, run), and windows (pod, seconds, CPU, memory) of 10 s."""
    jobs = [
        {"job": job, "task": f"t{number}", "submit": submit, "run": run, "cpu": 1, "memory": "1Gi", "user": job}
        for number, (job, submit, run) in enumerate(stays)
    ]
    trace = from_jobs(jobs, NODES)
    rows = [
        {"t0": time * 10**6, "t1": (time + 10) * 10**6, "subject_id": pod, "cpu_mean": cpu, "mem_mean": memory}
        for pod, time, cpu, memory in windows
    ]
    tables = trace.tables()
    tables["usage"] = pa.Table.from_pylist([row | {"subject": 1, "unit": unit} for row in rows], USAGE.arrow())
    tables["workloads"] = with_column(trace.workloads, "kind", [kind.value] * trace.workloads.num_rows)
    for name, values in columns.items():
        tables["pods"] = with_column(tables["pods"], name, values)
    return Trace.from_tables(trace.manifest, tables, "test")


def edited(trace, **edits):
    return edit_trace(trace, TraceEdits(**edits))


@pytest.mark.parametrize("first", [0, 100, 500])
def test_a_running_job_resumes_its_series_and_keeps_the_rest(first):
    trace = traced(
        [("early", 0, 1), ("a", 100, 90)], [(1, first, 1, 7), (1, first + 10, 2, None), (1, first + 60, 3, 8)]
    )
    cut = edited(trace, begin="125", to="130")
    resumes = first - 100
    assert series(cut) == {("a", 0): [(resumes, 2), (resumes + 35, 3)]}
    assert series(cut, "mem_mean") == {("a", 0): [(resumes, 7), (resumes + 35, 8)]}


@pytest.mark.parametrize(("keeps_times", "zero"), [(True, 0), (False, 25)])
def test_a_service_keeps_the_usage_of_its_earlier_pods(keeps_times, zero, tmp_path):
    stays = [("web", 10 * pod, 10) for pod in range(5)]
    trace = traced(stays, [(pod, 10 * pod, pod, 0) for pod in range(5)], kind=WorkloadKind.SERVICE)
    write_trace(cut_window(trace, 25 * 10**6, 35 * 10**6, keeps_times), tmp_path / "cut")
    assert series(load_trace(tmp_path / "cut")) == {
        ("web", 2): [(-zero, 0), (10 - zero, 1), (20 - zero, 2)],
        ("web", 3): [(30 - zero, 3)],
    }


def test_replicas_that_ran_together_are_not_merged():
    stays = [("web", 0, 10)] * 3 + [("web", 10, 10)] * 2
    windows = [(pod, submit, 0.5, 0) for pod, (_, submit, _) in enumerate(stays)]
    trace = traced(stays, windows, kind=WorkloadKind.SERVICE, unit=1, cpu_milli=[200] * 3 + [800] * 2)
    assert list(series(edited(trace, begin="10")).values()) == [[(-10, 100), (0, 400)]] * 2


@pytest.mark.parametrize(
    "edits",
    [
        {"load": 3},
        {"draw": 1},
        {"draw": 2, "resample": "users"},
        {"cell": (2, 2)},
        {"sample": "50%"},
        {"nodes": "1"},
        {"join": "other"},
        {"begin": "250", "load": 0.5, "requests": 0.5, "draw": 3},
    ],
    ids=str,
)
def test_every_pod_keeps_its_own_series(edits, tmp_path, monkeypatch):
    stays = [(f"j{pod}", 100 * pod, 20 + pod) for pod in range(12)]
    trace = traced(stays, [(pod, 100 * pod + late, 20 + pod + late, 1) for pod in range(12) for late in (0, 10)])
    monkeypatch.chdir(tmp_path)
    write_trace(trace, "other")
    result = edited(trace, **edits)
    names = {row["workload_id"]: row["name"] for row in result.workloads.to_pylist()}
    assert series(result) == {
        (names[pod["workload_id"]], 0): [
            ((pod["t_submit"] + late * 10**6) / 1e6, pod["run_us"] / 1e6 + late) for late in (0, 10)
        ]
        for pod in result.pods.to_pylist()
    }


def test_edits_go_on_after_the_last_series_is_dropped():
    trace = traced([("a", 0, 5), ("b", 10, 50)], [(0, 0, 1, 1)])
    assert edited(trace, begin="20", where="name == b", load=2, nodes="1").table("usage") is None


def test_scaled_requests_keep_limits_and_absolute_usage():
    trace = traced([("a", 0, 50), ("b", 5, 50)], [(0, 3, 0.5, None)], unit=1, cpu_limit=[1500, None])
    scaled = edited(edited(trace, requests="50%"), requests={"cpu": "1/2"})
    assert scaled.pods["cpu_milli"].to_pylist() == [250, 250]
    assert scaled.pods["memory_b"].to_pylist() == [2**29] * 2
    assert scaled.pods["cpu_limit"].to_pylist() == [1500, None]
    assert series(scaled) == {("a", 0): [(3, 500)], ("b", 0): [(5, 1000)]}
    assert series(scaled, "mem_mean") == {("a", 0): [(3, 2**30)], ("b", 0): [(5, 2**30)]}
    assert set(scaled.table("usage")["unit"].to_pylist()) == {0}
    assert scaled.manifest.applied.requests == {"cpu": 0.25, "memory": 0.5}
    assert edited(trace, requests=2).pods["cpu_milli"].to_pylist() == [1500, 2000]


def test_peaks_are_a_series_where_means_are_unknown():
    trace = traced([("a", 0, 50)], [(0, 0, None, None), (0, 10, None, None)])
    usage = with_column(trace.table("usage"), "cpu_max", [3, 4])
    trace = Trace.from_tables(trace.manifest, trace.tables() | {"usage": usage}, "test")
    scaled = edited(trace, begin="30", requests=0.5)
    assert (series(scaled), series(scaled, "cpu_max")) == ({}, {("a", 0): [(0, 4)]})


def test_percentiles_of_the_request_become_absolute():
    trace = traced([("a", 0, 50)], [(0, 0, 0.5, 1), (0, 10, 0.5, 1)], unit=1)
    usage = with_column(trace.table("usage"), "pct", [None, [0.25, 1]])
    trace = Trace.from_tables(trace.manifest, trace.tables() | {"usage": usage}, "test")
    assert edited(trace, requests=0.5).table("usage")["pct"].to_pylist() == [None, [250, 1000]]


@pytest.mark.slow
def test_each_container_of_a_kubernetes_pod_is_scaled(tmp_path):
    containers = [{"name": name, "image": "i", "resources": {"limits": {"cpu": "500m"}}} for name in "ab"]
    spec = {"containers": containers, "overhead": {"cpu": "10m"}}
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "1", "controller": True}
    labels = {"app": "web"}
    template = {"metadata": {"labels": labels}, "spec": spec}
    items = [
        {"kind": "Node", "metadata": {"name": "n"}, "status": {"allocatable": {"cpu": "4", "memory": "1Gi"}}},
        {"kind": "Pod", "metadata": {"name": "p", "labels": labels, "ownerReferences": [owner]}, "spec": spec},
        {
            "apiVersion": "apps/v1",
            "kind": "ReplicaSet",
            "metadata": {"name": "web", "uid": "1"},
            "spec": {"selector": {"matchLabels": labels}, "template": template},
        },
    ]
    dump = tmp_path / "dump.json"
    dump.write_text(
        json.dumps({"apiVersion": "v1", "kind": "List", "items": [{"apiVersion": "v1"} | i for i in items]})
    )
    scaled = edited(load_trace(dump), requests="1/3")
    ((_, pod),) = snapshot_pods(scaled)
    controller = json.loads(scaled.table("controllers")["manifest"][0].as_py())
    for own in (pod.spec.to_dict(), controller["spec"]["template"]["spec"]):
        resources = [container["resources"] for container in own["containers"]]
        assert resources == [{"limits": {"cpu": "500m"}, "requests": {"cpu": "166m"}}] * 2
    assert pod_requests(pod.spec)["cpu"] == scaled.pods["cpu_milli"][0].as_py() == 342
    assert list(series(scaled).values()) == [[(0, 1010)]]


@pytest.mark.parametrize("text", ["0", "50", "half", "1/0", "nan", "gpu=0.5", "cpu=", "0,5"])
def test_the_command_refuses_a_wrong_factor(text, tmp_path):
    arguments = ["traces", "edit", "quickstart", "-o", str(tmp_path / "out"), "--requests", text]
    with pytest.raises(InputError, match="requests: expected"):
        CliRunner().invoke(app, arguments, catch_exceptions=False)
    assert not list(tmp_path.iterdir())


@pytest.mark.slow
def test_the_answer_names_the_edits_of_the_command_and_of_the_experiment(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_trace(traced([("a", 0, 50), ("b", 5, 50)], []), "trace")
    CliRunner().invoke(app, ["traces", "edit", "trace", "-o", "less", "--requests", "cpu=50%"], catch_exceptions=False)
    trace = {"path": "less", "edit": {"requests": 0.5}}
    result = ksched.evaluate(["default", "FirstFit"], trace, jobs=1, progress=False)
    assert set(result.table("pods").cpu_milli) == {250}
    assert "requests to 25% (CPU) and 50% (memory)" in str(result.answer)
