"""The named workloads with usage: their daily pods, draws and warm-up, on invented files and on the published ones."""

import os
from pathlib import Path

import numpy as np
import pytest

import ksched
from ksched.errors import InputError
from ksched.experiments.inspection.feasibility import schedulable
from ksched.traces import write_trace
from ksched.traces.check import check
from ksched.traces.check.room import room
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.formats import trace_format
from ksched.traces.named.named_workloads import DAY_S, NAMED_WORKLOADS
from ksched.traces.replicates import suggest_replicates
from ksched.traces.trace import column
from ksched.traces.usage_windows import pod_rows
from tests.unit.traces.service_files import series, write_google

pytestmark = pytest.mark.slow
HASHES = {
    "bitbrains": "25894a229687b005d4b767aee2df134d1f30392c39dcfb89d7109f3633b3b6df",
    "bitbrains-overcommitted": "405c7467401e84cd514126757539e8a8a10b16a0294b198a34ed1c9b8a8c72b4",
    "google-jobs": "fdf45eb005d9e08fcaa49b0c98349b7f70e890aff1d0cb8800eda4ef89f86751",
    "google-overcommitted": "1134f710ce649ea8c1afe3fafbd0f2429ffec456f00d8b0ae69e937d67ab421a",
}


@pytest.fixture(scope="module")
def data(tmp_path_factory):
    """Four jobs that fill a node throughout, and a fifth that needs another node during the warm-up."""
    return write_google(tmp_path_factory.mktemp("google"), {**dict.fromkeys(range(4), range(1, 6)), 9: [2]})


def evaluate(data, policies, **keys):
    trace = {"name": "google-jobs", **keys}
    return ksched.evaluate(policies, trace, data=data, jobs=1, progress=False)


@pytest.mark.parametrize("draw", [None, 1, 2])
def test_daily_pods_divide_the_series_of_their_service(data, draw):
    trace = edit_trace(ksched.load_trace("google-overcommitted", data=data), TraceEdits(draw=draw, resample="rollouts"))
    whole = series(ksched.load_trace("google-2011-jobs", data=data))
    parts = series(trace)
    for service in trace.workloads.to_pylist():
        pods = [pod for pod in trace.pods.to_pylist() if pod["workload_id"] == service["workload_id"]]
        windows = [parts[service["name"], index] for index in range(service["n_pods"])]
        assert [(time + DAY_S, cpu) for own in windows for time, cpu in own] == whole[service["name"], 0]
        rollouts = [pod["t_submit"] for pod in pods[1:]]
        assert [pod["t_end"] for pod in pods] == [*rollouts, service["t_end"]]
        assert [own[0][0] * 1e6 for own in windows[1:]] == rollouts
        assert set(np.diff(rollouts)) <= {DAY_S * 10**6}
        assert {(pod["cpu_milli"], pod["cpu_limit"], pod["run_us"]) for pod in pods} == {(1000, 4000, None)}


def test_a_draw_of_a_window_keeps_other_jobs_and_ends_with_it(data, tmp_path):
    write_trace(ksched.load_trace("google-2011-jobs", data=data), tmp_path / "plain")
    edits = TraceEdits(join=str(tmp_path / "plain"), begin="100m", to="2d")
    cut = edit_trace(ksched.load_trace("google-jobs", data=data), edits)
    drawn = edit_trace(cut, TraceEdits(draw=1, resample="rollouts"))
    assert drawn.content_hash != cut.content_hash
    assert column(drawn.pods, "t_submit").max() <= column(cut.pods, "t_submit").max()
    joined = ("google-2011-jobs-job-1-day1", 0)
    assert series(drawn)[joined] == series(cut)[joined]
    with pytest.raises(InputError, match="no invented rollouts"):
        edit_trace(ksched.load_trace(tmp_path / "plain"), TraceEdits(draw=1, resample="rollouts"))


@pytest.mark.parametrize("expand", ["pods", "workloads"])
def test_a_pod_is_gone_when_its_successor_is_scheduled(data, expand):
    edit = {"nodes": "1", "where": "name != job-9-day2"}
    pods = evaluate(data, ["FirstFit"], edit=edit, replay={"expand": expand}).table("pods")
    assert set(pods.attempts) == {1}
    assert (pods.t_scheduled_us == pods.t_create_us).all()


@pytest.mark.parametrize(
    "replicates", [None, {"draws": 2}, {"periods": 2}, {"separate_periods": 2}, {"windows": 2}, {"cells": 2}], ids=str
)
def test_the_first_day_is_not_measured(data, replicates):
    result = evaluate(data, ["LeastAllocated"], replicates=replicates)
    nodes, wait = result.summary(["nodes_in_use_mean", "job_wait_mean"]).iloc[0]
    assert (nodes * (replicates or {}).get("cells", 1), wait) == (4, 0)


@pytest.mark.parametrize("keys", [{"replay": {"horizon": "20h"}}, {"edit": {"to": "20h"}}], ids=str)
def test_a_replay_within_the_first_day_is_measured_whole(data, keys):
    assert evaluate(data, ["LeastAllocated"], **keys).summary(["nodes_in_use_max"]).iloc[0, 0] == 5


def test_the_answer_says_what_is_invented_and_what_varies(data):
    replicates = suggest_replicates(ksched.load_trace("google-jobs", data=data), 2, method="separate_periods")
    result = evaluate(data, ["default", "FirstFit"], replicates=replicates)
    arrivals = result.table("pods").groupby(["seed", "policy"], observed=True).t_create_us.sum().tolist()
    assert arrivals[0] == arrivals[1] != arrivals[2] == arrivals[3]
    assumptions = result.answer.assumptions
    assert "daily replacement" in assumptions.invented["google-jobs"]
    assert (assumptions.redraws_rollouts, assumptions.unmeasured_s, assumptions.request_factors) == (True, DAY_S, ())


def test_the_nodes_of_a_table_are_not_called_invented(data):
    result = evaluate(data, ["default", "FirstFit"], nodes=[{"name": "own", "count": 9, "cpu": 64, "mem_gb": 256}])
    invented = result.answer.assumptions.invented["google-jobs"]
    assert "daily replacement" in invented and "nodes" not in invented


def test_a_bare_pod_that_a_kubelet_evicts_is_replaced(tmp_path):
    data = write_google(tmp_path, {percent: [2] for percent in range(90, 95)})
    trace = {"name": "google-overcommitted", "replay": {"expand": "pods", "horizon": "20m"}}
    pods = ksched.evaluate(["FirstFit"], trace, data=data, usage={}, jobs=1, progress=False).table("pods")
    assert pods.incarnation.max() > 0
    assert pods[pods.t_end_us.isna()].job.nunique() == 5


def test_a_search_averages_over_the_draws_of_a_comparison(data):
    trace = {"name": "google-jobs", "edit": {"where": "name == job-1-day1"}}
    with ksched.Objective(trace, data=data, defaults="auto", isolate=False) as objective:
        assert objective.seeds == list(range(1, 9))


def test_the_check_knows_that_replaced_pods_leave(data):
    assert room(edit_trace(ksched.load_trace("google-jobs", data=data), TraceEdits(nodes="2"))).row is None


def check_published(name):
    workload = NAMED_WORKLOADS[name]
    folder = os.environ.get("KSCHED_DATA")
    if not folder or workload.data_set.variant not in trace_format(workload.data_set.format).variants(Path(folder)):
        pytest.skip(f"public traces are not part of ksched: KSCHED_DATA has no {workload.source}")
    trace = ksched.load_trace(name)
    assert (trace.content_hash, trace.notes) == (HASHES[name], (workload.edit_note,))
    assert [finding for finding in check(trace, schedulable) if finding.severity != "info"] == []
    usage = trace.table("usage")
    for used, limit in (("cpu_mean", "cpu_limit"), ("mem_mean", "memory_limit")):
        assert (column(usage, used) <= column(trace.pods, limit)[pod_rows(usage, trace.pods)]).all()


@pytest.mark.data
def test_googles_files_give_the_released_workload():
    check_published("google-overcommitted")


@pytest.mark.data
@pytest.mark.release(sampled_by="test_googles_files_give_the_released_workload")
@pytest.mark.parametrize("name", ["bitbrains", "bitbrains-overcommitted", "google-jobs"])
def test_the_published_files_give_the_released_workloads(name):
    check_published(name)
