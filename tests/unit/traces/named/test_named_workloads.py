"""Named workloads: their edit on invented files, and their contents and the rule behind them on the published ones."""

import os
from pathlib import Path

import numpy as np
import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.common.files import opened
from ksched.errors import InputError
from ksched.experiments.inspection.feasibility import schedulable
from ksched.runs.estimates import default_estimates
from ksched.traces.check import check
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.edit.expression import holds
from ksched.traces.edit.jobs import job_table
from ksched.traces.formats import found_files
from ksched.traces.named.named_workloads import DAY_S, NAMED_WORKLOADS, named_workload_of
from ksched.traces.trace import column
from tests.unit.traces.mirror import PHILLY_JOBS, PHILLY_MACHINES, pin_invented_philly, serving

HASHES = {
    "philly-large": "6d802b7cd696603166505616e62c2e18045b9a972f9e8b30b2c8205a104960ea",
    "kth-year": "2d3a9a485e850346229da453933b283f49b8d2cb6f7ff3c8eece01c077de2dd8",
    "philly-busy": "bb5abf1c5b76098ecc438b4c437184e744d53d17731f65be2b9ba0762dcc15f6",
    "kth-busy": "89620852af7f1421c4e9fb583d4995d5fa5706aef208ee9ece5b3afaa1237d13",
    "openb-busy": "cdb5aa28d7b004ca107dab6be8699b1ed6e3cd08d31944e50c89c2c9f3f9108a",
    "azure": "0501faf4b00e6976b3dec72f3fee7d16f6bf49546027b8ba26c798a8f6d7ceec",
    "azure-ssd": "91fcb06c469801a9f7fb267af69238363c8543d28aac2a85d78791a339f53b72",
    "huawei": "e5f85d323cd16b5bf57bc520e78fbb594ee92154bd685f5b6b56780400782ad8",
    "huawei-ssd": "f7a76f2c16193342661d3a5160011e574476b22cee86c1073a17cee4fe59f5f6",
}
PHILLY = NAMED_WORKLOADS["philly-busy"]


@pytest.fixture
def mirror(monkeypatch, tmp_path):
    with serving(pin_invented_philly(monkeypatch), monkeypatch, tmp_path / "cache") as server:
        yield server


def published_files(workload):
    """Return the contents of a workload's files under KSCHED_DATA by location, or skip the test."""
    contents = {}
    for file in workload.data_set.files:
        path = next(found_files(Path(os.environ["KSCHED_DATA"]), f"{file.name}*"), None)
        if path is None:
            pytest.skip(f"KSCHED_DATA has no {file.name}")
        with opened(path) as stream:
            contents[file.location] = stream.read()
    return contents


@pytest.mark.slow
def test_only_the_first_use_downloads_and_says_so(mirror, capsys):
    ksched.load_trace("philly-busy")
    message = capsys.readouterr().err
    assert message.startswith("downloading philly")
    assert "licence: CC BY 4.0" in message
    ksched.load_trace("philly-busy")
    assert capsys.readouterr().err == ""
    assert len(mirror.requests) == 3


@pytest.mark.slow
def test_the_edit_keeps_the_period_resizes_the_cluster_and_adds_estimates(mirror):
    trace = ksched.load_trace("philly-busy")
    jobs = job_table(trace.tables())
    assert jobs["run"].tolist() == [600, 3600]
    assert jobs["submit"].tolist() == [3600, DAY_S + 3600]  # daylight saving time began in between
    assert np.repeat(column(trace.nodes, "gpu_count"), column(trace.nodes, "count")).tolist() == [8] * 6
    factors = column(trace.workloads, "requested_runtime_us") / 1e6 / jobs["run"]
    assert 1 < factors.min() < factors.max() <= 3
    assert trace.notes[0] == PHILLY.edit_note
    assert "2 jobs instead of 8,254" in trace.notes[1]


@pytest.mark.slow
def test_an_edited_copy_keeps_the_note_and_the_estimates(mirror, tmp_path):
    ksched.traces.write_trace(edit_trace(ksched.load_trace("philly-busy"), TraceEdits(load=2)), tmp_path / "copy")
    copy = ksched.load_trace(tmp_path / "copy")
    assert PHILLY.edit_note in copy.notes
    assert default_estimates(copy).source == "requested"
    assert default_estimates(ksched.load_trace("philly")) is None


@pytest.mark.slow
def test_runs_get_the_estimates_and_reports_state_the_edit(mirror, tmp_path):
    results = tmp_path / "results"
    ksched.evaluate(["Fifo", "ShortestJobFirst"], "philly-busy", output=results, jobs=1, progress=False)
    runs = ksched.open_results(results).finished
    assert {run.facts["config"]["replay"]["estimates"]["source"] for run in runs} == {"requested"}
    printed = CliRunner().invoke(app, ["report", str(results), "--no-figures"], catch_exceptions=False).output
    for text in (printed, (results / "report" / "index.html").read_text("utf-8")):
        assert "jobs of up to 8 GPUs and 12 h, beginning on day 72" in " ".join(text.split())


@pytest.fixture
def invented_vms(tmp_path, monkeypatch):
    """A folder with 50 machines in the first 16 days, the first without a lifetime, and one later."""
    monkeypatch.delenv("KSCHED_DATA", raising=False)  # the published files would hide that data= is ignored
    rows = [f"{number},4,16,{number * 600}.0,{number * 10}.0" for number in range(50)]
    text = "\n".join(["vmid,cpu,mem,at,lt", *rows, f"50,1,1,{16 * DAY_S}.0,5.0"])
    (tmp_path / "Huawei-East-1-lt.csv").write_text(text)
    return tmp_path


def test_huawei_has_the_first_16_days_and_no_estimates(invented_vms):
    trace = ksched.load_trace("huawei", data=invented_vms)
    assert job_table(trace.tables())["run"].tolist() == [1, *range(10, 500, 10)]
    assert set(column(trace.pods, "memory_b")) == {16 << 30}
    sizes = [(node["cpu_milli"], node["memory_b"], node["count"]) for node in trace.nodes.to_pylist()]
    assert sizes == [(80_000, 180 << 30, 1)] * 70
    assert default_estimates(trace) is None


@pytest.mark.slow
def test_an_objective_has_the_metric_of_its_workload(invented_vms):
    with ksched.Objective("huawei", data=invented_vms, isolate=False) as objective:
        assert "minimize nodes_in_use_mean" in repr(objective)


def test_a_faulty_machine_is_named_by_its_line(invented_vms):
    (invented_vms / "Huawei-East-1-lt.csv").write_text("vmid,cpu,mem,at,lt\n0,1,1,0,5\n1,1,1,0,-5\n")
    with pytest.raises(InputError, match=r"lt\.csv:3"):
        ksched.load_trace("huawei-east-1", data=invented_vms)


def test_the_ssd_marks_are_spread_and_said_to_be_invented(invented_vms):
    trace = ksched.load_trace("huawei-ssd", data=invented_vms)
    nodes = sorted(trace.nodes.to_pylist(), key=lambda node: node["name"])
    with_ssd = [position for position, node in enumerate(nodes) if node["labels"] == [("disk", "ssd")]]
    tainted = [position for position, node in enumerate(nodes) if node["taints"]]
    assert [position // 5 for position in with_ssd] == list(range(14))
    assert len(tainted) == 3
    assert set(tainted) <= set(range(17)) - set(with_ssd)
    assert trace.pods["spec_ref"].null_count == 40
    assert "its marks are invented" in trace.notes[0]


@pytest.mark.slow
def test_copies_edits_and_draws_know_their_workload(invented_vms):
    for name in ("huawei", "huawei-ssd"):
        trace = edit_trace(ksched.load_trace(name, data=invented_vms), TraceEdits(nodes="50%", load=2, draw=1))
        trace.manifest = trace.manifest.model_copy(update={"name": "other"})
        ksched.traces.write_trace(trace, invented_vms / name)
        assert named_workload_of(ksched.load_trace(invented_vms / name)) is NAMED_WORKLOADS[name]
        assert NAMED_WORKLOADS[name].metric == "nodes_in_use_mean"
    assert named_workload_of(ksched.load_trace("huawei-east-1", data=invented_vms)) is None


def test_files_without_the_period_are_refused(tmp_path):
    (tmp_path / "philly_jobs_pollux.csv").write_bytes(b"\n".join(PHILLY_JOBS.splitlines()[:3]) + b"\n")
    (tmp_path / "cluster_machine_list").write_bytes(PHILLY_MACHINES)
    with pytest.raises(InputError, match="philly-busy cannot be made from these files"):
        ksched.load_trace("philly-busy", data=tmp_path)


@pytest.mark.data
@pytest.mark.slow
@pytest.mark.parametrize("name", HASHES)
def test_downloaded_and_local_files_give_the_released_workload(name, monkeypatch, tmp_path):
    files = published_files(NAMED_WORKLOADS[name])
    local = ksched.load_trace(name)
    with serving(files, monkeypatch, tmp_path) as server:
        downloaded = ksched.load_trace(name)
    assert server.requests == list(files)
    assert local.content_hash == downloaded.content_hash == HASHES[name]
    assert local.notes == (NAMED_WORKLOADS[name].edit_note,)
    without_estimate = {"huawei": 65_134, "azure": 104_901}.get(name.removesuffix("-ssd"), 0)
    assert local.workloads["requested_runtime_us"].null_count == without_estimate
    assert [finding for finding in check(local, schedulable) if finding.severity == "error"] == []


@pytest.mark.data
@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "resource", "load"),
    [("philly-busy", "gpus", 0.84), ("kth-busy", "cpu", 0.73), ("openb-busy", "gpus", 0.79)],
)
def test_the_period_and_the_nodes_follow_from_the_load(name, resource, load):
    workload = NAMED_WORKLOADS[name]
    published_files(workload)
    jobs = job_table(ksched.load_trace(workload.source).tables())
    kept = holds(workload.where, jobs)
    days = (jobs["submit"][kept] // DAY_S).astype(int)

    def per_period(weights):
        whole_days = np.bincount(days, weights)[:-1]
        return np.convolve(whole_days, np.ones(workload.days), "valid")

    work = per_period((jobs["run"] * jobs[resource])[kept])
    assert np.argmax(work * (per_period(None) <= 10_000)) == workload.first_day
    node_size = int(workload.node_text.split()[0])
    busy_nodes = work[workload.first_day] / (workload.days * DAY_S * node_size)
    largest_job = job_table(ksched.load_trace(name).tables())[resource].max()
    counts = [count for count in range(1, 100) if count * node_size >= largest_job]
    assert min(counts, key=lambda count: abs(busy_nodes / count - 0.8)) == workload.node_count
    assert round(busy_nodes / workload.node_count, 2) == load


@pytest.mark.data
@pytest.mark.slow
@pytest.mark.release(sampled_by="test_huawei_has_the_first_16_days_and_no_estimates")
def test_first_fit_keeps_34_of_huaweis_nodes_in_use():
    published_files(NAMED_WORKLOADS["huawei"])
    pods = ksched.evaluate(["FirstFit"], "huawei", jobs=1, progress=False).table("pods")
    last_arrival = pods.t_create_us.max()
    in_use_us = 0
    for _, of_node in pods.groupby("node"):
        ends = of_node.t_finished_us.clip(upper=last_arrival).cummax()
        begins = np.maximum(of_node.t_scheduled_us, ends.shift(fill_value=0))
        in_use_us += (ends - begins).sum()
    assert (pods.t_scheduled_us == pods.t_create_us).all()
    assert round(in_use_us / last_arrival, 2) == 34.27
