"""Comparisons and searches of requests: their defaults, their messages, and the days that they skip."""

import json
import re

import pandas as pd
import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.common.result_directory.layout import planned_ids
from ksched.experiments.runner import SweepResult
from ksched.experiments.study.conduct import _try_requests
from ksched.experiments.study.flags import TraceStudy
from ksched.experiments.study.loading import given_experiment
from ksched.experiments.study.planner import StudyPlanner, run_in_scratch
from ksched.report import RunTables
from ksched.report.analysis.diagnosis import workload_profile
from ksched.traces import from_jobs, write_trace
from tests.unit.features.right_sizing.histories import History, container
from tests.unit.features.usage.traces import replay

pytestmark = pytest.mark.slow


def oversized(hours=24):
    """Three nodes hold what fits on one."""
    history = History(hours)
    for node in "abc":
        history.pod("Deployment/web", container(cpu=5000), node=node)
    return history


def stored(history, folder):
    write_trace(history.trace(), folder / "trace")
    return folder / "trace"


def test_an_interrupted_comparison_is_reported_and_resumed_and_then_simulates_nothing(tmp_path, monkeypatch):
    output = tmp_path / "out"
    words = ["compare", stored(oversized(), tmp_path), "--policy", "KRR", "--baseline", "FirstFit", "--rival", "none"]
    words += ["-o", output, "-j", 1, "--no-figures"]
    made = []
    add = SweepResult.add

    def add_or_interrupt(result, outcome):
        add(result, outcome)
        if new := set(result.done).difference(made):
            made.extend(new)
            if len(made) == 3:
                raise KeyboardInterrupt

    def compare(exit_code):
        result = CliRunner().invoke(app, list(map(str, words)), catch_exceptions=False)
        assert result.exit_code == exit_code, result.output
        return " ".join(result.output.split())

    def replicates_in_report():
        return pd.read_csv(output / "report/tables/comparison.csv")["n"].max()

    monkeypatch.setattr(SweepResult, "add", add_or_interrupt)
    monkeypatch.setattr("ksched.experiments.study.conduct._LONG_WAIT_S", 0)
    monkeypatch.setattr("ksched.experiments.study.defaults.replicates.fewest_replicates", lambda *_: 2)
    text = compare(130)
    assert re.search(r"first replay, .*the other 4 replays .*--draws 0 and --rival none .*dask://", text)
    assert "which was not tested" in text
    assert replicates_in_report() == 1
    assert (output / "report" / "index.html").is_file()
    assert not list(output.glob("report/requests/KRR/patches/*.yaml"))

    text = compare(0)
    assert re.search(r"5 runs done .* 3 kept", text)
    assert replicates_in_report() == 2
    assert re.search(r"\b0 runs done .* 8 kept", compare(0))
    assert [path.parent.name for path in output.glob("report/requests/KRR/patches/**/*.yaml")] == ["patches"]
    planned = planned_ids(json.loads((output / "plan.json").read_text()))
    assert {path.name for path in (output / "runs").iterdir()} == planned


def planner_of(history, folder, policy="KRR", notify=None):
    return StudyPlanner(given_experiment(stored(history, folder), TraceStudy((policy,))), notify=notify)


def test_a_plugin_that_cannot_act_is_named_after_its_first_replay(tmp_path):
    messages = []
    planner = planner_of(oversized().template(operator="Kafka"), tmp_path, notify=messages.append)
    _try_requests(planner, run_in_scratch, 1)
    text = " ".join(map(str, messages))
    assert len(planner.run_ids) == 2
    assert re.search("changed no request.*Kafka", text)
    assert "at this pace" not in text


class Watches:
    name = "Watches"

    def set_requests(self, pod):
        return None

    def replace_pods(self, workload):
        return []


@pytest.mark.parametrize(("policy", "mode"), [("KRR", "Initial"), (f"{__name__}:Watches", None)])
def test_the_rival_sizes_once_if_the_policy_does(tmp_path, policy, mode):
    policies = planner_of(oversized(), tmp_path, policy).experiment.document.data["axes"]["policy"]
    assert policies["VerticalPodAutoscaler"].get("args", {}).get("VerticalPodAutoscaler", {}).get("mode") == mode


@pytest.mark.parametrize(("hours", "keys"), [(48, {"after": "24h"}), (96, {"after": "48h", "warm_up": "6h"})])
def test_only_a_long_history_begins_late(tmp_path, hours, keys):
    assert planner_of(oversized(hours), tmp_path).experiment.document.data["cluster"]["right_sizing"] == keys


@pytest.mark.parametrize(("begin", "end", "warm_up"), [(20.5, 60, "28h"), (20, 47, "6h"), (0, 60, None)])
def test_a_replay_begins_before_the_jobs_that_a_rollout_could_evict(tmp_path, begin, end, warm_up):
    history = oversized(96)
    history.pod("Job/training", begin=begin, end=end)
    assert planner_of(history, tmp_path).experiment.document.data["cluster"]["right_sizing"].get("warm_up") == warm_up


def test_a_job_that_outlasts_the_history_changes_no_advice():
    history = History(8)
    for node in "ab":
        history.pod("Deployment/web", node=node, cpu=[100] * 80 + [700] * 14 + [100] * 2)
    history.pod("Job/training", node="c")
    keys = {"right_sizing": {"after": "4h"}, "replay": {"start": "recorded"}}
    crash = {"schedule": [{"at": "477m", "for": "10m", "node_crash": {"node": node}} for node in "abc"]}
    result = ksched.evaluate({"p": "VerticalPodAutoscaler"}, history.trace(), faults=crash, usage={}, jobs=1, **keys)
    assert result.table("pods")["t_end_us"].max() > 14 * 3.6e9
    # The burst is over a tenth of the history, but not of the run.
    assert result.table("requests").set_index("name")["advised_cpu_milli"]["web"] > 700


def test_an_objective_rolls_out_requests_only_if_it_is_told_when():
    keys = {"defaults": "auto", "baseline": "FirstFit", "seed": 1}
    with ksched.Objective(oversized().trace(), **keys) as objective:
        assert "right_sizing: {after: 12h}" in objective("KRR").error
    with ksched.Objective(oversized().trace(), right_sizing={"after": "12h"}, **keys) as objective:
        assert objective("KRR").value == pytest.approx(1, abs=0.01)
        assert objective("BestFit").value == pytest.approx(3)


class Peak:
    name = "Peak"

    def set_requests(self, pod):
        return {"cpu": pod.usage_by_pod("cpu", "app").value.max(initial=0) or None}


def test_a_late_beginning_changes_neither_the_requests_nor_the_measured_usage():
    history = History(8).pod(end=1, cpu=700).pod(begin=1).pod(begin=6, cpu=800)
    for node, peak in (("a", 200), ("b", 600)):
        history.pod("DaemonSet/agent", container(cpu=900), node=node, end=1, cpu=peak)
        history.pod("DaemonSet/agent", node=node, begin=1)
    for hour, peak in ((0, 500), (2, 100), (6, 100)):
        history.pod("CronJob/report", begin=hour, end=hour + 1.5, cpu=peak)
    history.pod("Job/training", container(memory=1), begin=1, end=5, cpu=[50] * 24 + [900] * 24)
    policy = {"profile": "FirstFit", "plugins": [f"{__name__}:Peak"]}
    seen = []
    loads = []
    for keys, skipped_h in (({}, 0), ({"warm_up": "1h"}, 3)):
        result = replay(history.trace(), policy, right_sizing={"after": "4h", **keys}, replay={"start": "recorded"})
        requests = result.table("requests").set_index("name")[["cpu_milli", "advised_cpu_milli"]]
        assert requests.loc[["web", "agent", "report"]].to_numpy().tolist() == [[700, 800], [600, 600], [500, 500]]
        (end_us,) = result.table("pods").query("memory_b == 2**20")["t_end_us"]
        assert end_us / 3.6e9 + skipped_h == pytest.approx(5)
        usage = result.table("usage")
        seen.append(usage["demand_core_s"][usage["t_us"] > (4 - skipped_h) * 3.6e9].sum())
        loads.append(workload_profile(RunTables(result.results.finished[0]).measured).load["memory"])
    assert seen[1] == pytest.approx(seen[0], rel=0.01)
    assert loads[1] == pytest.approx(loads[0], rel=0.01)


def test_the_warm_up_does_not_count_as_a_pod_of_its_own():
    # The last hour before the rollout is busy, but it is less than 5% of the pod's life.
    history = History(48).pod(cpu=[100] * 23 * 12 + [900] * 12 + [100] * 24 * 12)
    result = replay(history.trace(), {"profile": "KRR"}, right_sizing={"after": "24h", "warm_up": "1h"})
    assert result.table("requests")["cpu_milli"].tolist() == [100]


def answer_to(*words):
    words = ["compare", *map(str, words), "--policy", "KRR", "--rival", "none", "--draws", "0", "-j", "1"]
    result = CliRunner().invoke(app, words, catch_exceptions=False, env={"COLUMNS": "80"})
    assert result.exit_code == 0, result.output
    return result.output


def test_the_path_of_the_patches_can_be_copied_in_any_working_directory(tmp_path, monkeypatch):
    trace = stored(oversized(), tmp_path)
    for folder, options in ((tmp_path, ["--verbose"]), (tmp_path, []), (trace, [])):
        monkeypatch.chdir(folder)
        text = answer_to(trace, "--baseline", "FirstFit", "-o", tmp_path / ("long-" * 12), *options)
        (path,) = re.findall(r"^Patches to apply: (.*)$", text, re.MULTILINE)
        assert len(list((folder / path).glob("*.yaml"))) == 1
    assert "except while restarting" in " ".join(text.split())
    assert "long-long" not in (folder / path).parents[2].joinpath("index.html").read_text("utf-8")


def test_the_risk_includes_the_work_that_an_evicted_job_loses(tmp_path):
    history = oversized()
    for node in "abc":
        history.pod(f"Job/training-{node}", node=node, begin=1, end=20, cpu=1000)
    text = " ".join(answer_to(stored(history, tmp_path), "--autoscale", "-o", tmp_path / "out").split())
    assert re.search(r"Wasted CPU time 0\.0+ h [1-9]", text), text


def half_empty_table(**of_nodes):
    """Two small pods have a day of usage on two of four nodes, which cost 1 an hour each."""
    times = pd.date_range("2026-03-02", periods=25 * 12, freq="5min")
    pods = pd.DataFrame({"pod": ["web-0", "web-1"], "node": ["a", "b"], "workload": "web", "kind": "Deployment"})
    rows = pods.merge(pd.DataFrame({"time": times}), how="cross")
    rows = rows.assign(cpu_request="5", memory_request="1Gi", cpu_usage="100m", memory_usage="100Mi")
    return from_jobs(rows, pd.DataFrame({"name": list("abcd"), "cpu": 8, "mem_gb": 32, "price": 1, **of_nodes}))


def half_empty_history():
    """The replay of so many days begins late."""
    history = History(24 * 6)
    for node in "ab":
        history.pod("Deployment/web", container(cpu=5000), node=node)
    return history.trace()


@pytest.mark.parametrize(("make_trace", "nodes"), [(half_empty_table, 4), (half_empty_history, 3)])
def test_the_nodes_that_an_added_autoscaler_removes_are_no_error_of_the_replay(tmp_path, make_trace, nodes):
    write_trace(make_trace(), tmp_path / "trace")
    words = ["--autoscale", "--metric", "nodes_provisioned", "--verbose", "-o", tmp_path / "out"]
    text = " ".join(answer_to(tmp_path / "trace", *words).split())
    assert "differs from the record" not in text
    assert f"The real cluster, without an autoscaler, had {nodes}.0" in text


def test_a_table_whose_nodes_change_is_not_said_to_lack_an_autoscaler(tmp_path):
    write_trace(half_empty_table(left=[None, None, None, "2026-03-02 20:00"]), tmp_path / "trace")
    text = " ".join(answer_to(tmp_path / "trace", "--autoscale", "--verbose", "-o", tmp_path / "out").split())
    assert "The real cluster had" in text
