"""The founding use from end to end: a score on taints, a label and memory, judged by nodes in use and preferences."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.report import metric
from ksched.report.export.latex import main_table
from ksched.report.page.overview import scope
from tests.unit.report.answers import bounds_of

pytestmark = pytest.mark.slow

SSD = f"{Path(__file__).parents[4] / 'experiments/ssd/ssd.py'}:Ssd"
METRICS = ["nodes_in_use_mean", "nodes_in_use_max", "preferences_met", "untolerated_taints"]
NODES = pd.DataFrame({"name": [f"n{number:02}" for number in range(16)], "cpu": 16, "mem_gb": 64, "disk_gb": 500})
NODES["labels"] = np.where(NODES.index % 4 == 3, "disk=ssd", "")
NODES["taints"] = np.where(NODES.index == 1, "spare=true:PreferNoSchedule", "")


def machines(count=160, seed=0):
    """Draw jobs that fill about a third of the nodes, so that none waits."""
    random = np.random.default_rng(seed)
    cores = random.choice([1, 2, 4, 8], count)
    return pd.DataFrame(
        {
            "job": [f"vm{number}" for number in range(count)],
            "submit": np.sort(random.integers(0, 16_000, count)),
            "run": random.integers(200, 3000, count),
            "cpu": cores,
            "mem_gb": 4 * cores,
            "prefers": np.where(random.random(count) < 0.2, "disk=ssd", ""),
        }
    )


def evaluate(policies, jobs=None, **keys):
    jobs = machines() if jobs is None else jobs
    return ksched.evaluate(policies, jobs, nodes=NODES, jobs=1, progress=False, **keys)


def recomputed(pods, jobs):
    """Compute the four metrics from the table of pods, second by second."""
    begin = pods["t_scheduled_us"].to_numpy() / 1e6
    end = pods["t_end_us"].to_numpy() / 1e6
    seconds = np.arange(end.max())
    in_use = [pods["node"][(begin <= second) & (second < end)].nunique() for second in seconds]
    busy_s = np.count_nonzero(in_use)  # no job waits, so this is the planned time
    wants_ssd = pods["job"].isin(jobs["job"][jobs["prefers"] != ""])
    on_ssd = pods["node"].isin(NODES["name"][NODES["labels"] != ""])
    return [sum(in_use) / busy_s, max(in_use), 100 * on_ssd[wants_ssd].mean(), 100 * (pods["node"] == "n01").mean()]


@pytest.mark.parametrize("plain", ["0", "1"])
def test_the_metrics_follow_from_the_table_of_pods(plain, monkeypatch):
    monkeypatch.setenv("KSCHED_PLAIN", plain)
    jobs = machines(40).assign(submit=lambda jobs: jobs["submit"] // 8, run=lambda jobs: jobs["run"] // 4)
    result = evaluate({"first": "FirstFit", "ssd": SSD}, jobs)
    values = result.summary(METRICS)
    for policy in ("first", "ssd"):
        assert values.loc[policy, METRICS].tolist() == pytest.approx(
            recomputed(result.table("pods", policy=policy), jobs)
        )
    assert values.loc["first", "untolerated_taints"] > 0 == values.loc["ssd", "untolerated_taints"]
    assert values.loc["first", "preferences_met"] < 100 == values.loc["ssd", "preferences_met"]


def test_a_daemon_set_puts_no_node_in_use(tmp_path):
    def pod(name, node, kind):
        owner = {"apiVersion": "apps/v1", "kind": kind, "name": kind.lower(), "uid": kind, "controller": True}
        containers = [{"name": "main", "image": "main", "resources": {"requests": {"cpu": "1"}}}]
        return {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": name, "ownerReferences": [owner]},
            "spec": {"nodeName": node, "containers": containers},
            "status": {"phase": "Running"},
        }

    size = {"cpu": "8", "memory": "8Gi", "pods": "110"}
    items = [
        {"apiVersion": "v1", "kind": "Node", "metadata": {"name": n}, "status": {"allocatable": size}} for n in "abc"
    ]
    items += [pod(f"agent-{node}", node, "DaemonSet") for node in "abc"] + [pod("web", "a", "ReplicaSet")]
    (tmp_path / "dump.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    result = ksched.evaluate({"default": None}, tmp_path / "dump.json", jobs=1, progress=False)
    assert result.summary(METRICS[:2]).iloc[0].tolist() == [1, 1]


@pytest.fixture(scope="module")
def periods(tmp_path_factory):
    policies = {"default": None, "ssd": SSD, "twin": {}}
    keys = {"replicates": {"separate_periods": 8}, "primary": ["nodes_in_use_mean"]}
    return evaluate(policies, output=tmp_path_factory.mktemp("periods"), **keys)


def test_separate_periods_give_the_verdict_and_the_whole_replay_the_figure(periods):
    whole = evaluate({"default": None, "ssd": SSD}, seed=[42]).summary("nodes_in_use_mean")["nodes_in_use_mean"]
    (workload,) = periods.comparison.workloads
    row = periods.comparison.row("ssd", workload, "nodes_in_use_mean")
    assert (row["value"], row["baseline"]) == pytest.approx((whole["ssd"], whole["default"]))
    assert (row["verdict"], row["n"]) == ("better", 8)
    assert periods.comparison.row("twin", workload, "nodes_in_use_mean")["verdict"] == "equal"
    assert "separate periods of it" in scope(periods.comparison)


def test_the_latex_table_tells_the_whole_replay_from_a_typical_period(periods):
    comparison = periods.comparison
    row = comparison.row("ssd", comparison.workloads[0], "nodes_in_use_mean")
    lines = main_table(comparison).partition(r"\midrule")[2].splitlines()
    assert f"{100 - 100 * row['value'] / row['baseline']:.1f}" in lines[2]  # below the values
    table = main_table(comparison)
    assert "typical change in one separate period" in table and "Values are those of the whole replay" in table


def test_a_separate_period_has_the_jobs_that_run_in_it(periods):
    jobs = machines()
    jobs["submit"] -= jobs["submit"].min()
    (run,) = (run for run in periods.results.finished if (run.axes["policy"], run.axes["seed"]) == ("ssd", "4"))
    begin, end = (run.replicate[key] / 1e6 for key in ("measure_from_us", "measure_to_us"))
    running = jobs[(jobs["submit"] < end) & (jobs["submit"] + jobs["run"] > begin)]
    assert set(periods.table("pods", policy="ssd", seed=4)["job"]) - {"vm0"} == set(running["job"])


def test_a_period_can_be_inspected(periods):
    pod = periods.table("pods", policy="ssd", seed=4).iloc[-1]
    assert periods.explain(pod["pod"], policy="ssd", seed=4).decision.node == pod["node"]
    assert pod["node"] in str(periods.life(pod["pod"], policy="ssd", seed=4))
    assert "ssd" in str(periods.diff("default", "ssd", seed=4))


def test_separate_periods_never_test_waits():
    jobs = machines().assign(run=lambda jobs: 5 * jobs["run"])
    keys = {"replicates": {"separate_periods": 8}, "primary": ["job_wait_mean"]}
    comparison = evaluate({"default": None, "packed": "BestFit"}, jobs, **keys).comparison
    row = comparison.row("packed", comparison.workloads[0], "job_wait_mean")
    assert row["diff"] != 0 and row["verdict"] == "untested"


def test_an_own_metric_sees_nodes_and_jobs_in_draws():
    @metric("wanted_on_ssd", title="Wanted on SSD", unit="%", better="higher")
    def wanted_on_ssd(run):
        assert (run.nodes["disk_b"] > 0).all() and run.nodes["taints"].astype(str).str.contains("spare").sum() == 1
        jobs = machines()
        wants_ssd = run.pods["original_job"].isin(jobs["job"][jobs["prefers"] != ""])
        has_ssd = run.node_label("disk").to_numpy() == "ssd"
        return 100 * run.pods["node"][wants_ssd].isin(run.nodes["node"][has_ssd]).mean()

    result = evaluate({"first": "FirstFit"}, metrics=[wanted_on_ssd], replicates={"draws": 2})
    by_run = result.comparison.per_run.pivot_table("value", "seed", "metric")
    assert len(by_run) >= 2
    assert by_run["wanted_on_ssd"].tolist() == pytest.approx(by_run["preferences_met"].tolist())


def test_weights_are_arguments_of_the_constructor():
    spreading = {"score": {SSD: 1}, "args": {"Ssd": {"memory": -9}}}
    in_use = evaluate({"packing": SSD, "spreading": spreading}).summary("nodes_in_use_mean")["nodes_in_use_mean"]
    assert in_use["spreading"] > 1.3 * in_use["packing"]
    with pytest.raises(InputError, match="memroy"):
        evaluate({"typo": {"score": {SSD: 1}, "args": {"Ssd": {"memroy": 1}}}})


def test_an_objective_gives_the_same_value():
    expected = evaluate({"ssd": SSD}).summary("nodes_in_use_mean").iloc[0, 0]
    objective = ksched.Objective(machines(), nodes=NODES, metric="nodes_in_use_mean", isolate=False)
    assert objective(SSD).value == pytest.approx(expected)


def test_one_command_asks_about_nodes_where_nothing_waits(tmp_path):
    ksched.traces.write_trace(ksched.traces.from_jobs(machines(), NODES), tmp_path / "vms")
    options = ["--policy", SSD, "-o", str(tmp_path / "out"), "-j", "1", "--no-figures"]
    done = CliRunner().invoke(app, ["compare", str(tmp_path / "vms"), *options])
    assert done.exit_code == 0, done.output
    experiment = ksched.experiments.load_experiment(tmp_path / "out/experiment.yaml")
    assert experiment.axis_values["policy"][:4] == ["MostAllocated", "Ssd", "default", "FirstFit+prefs"]
    assert experiment.document.data["trace"]["replicates"] == {"separate_periods": 8}
    text = " ".join(done.output.split())
    assert "node-hours" in text and "--load" not in text
    assert "not score" not in text
    runs = ksched.results(tmp_path / "out", metrics=["preferences_met"])
    met = runs.query("seed == '0'").set_index("policy")["preferences_met"]
    assert met["FirstFit+prefs"] >= met["MostAllocated"]


def test_preferences_that_no_node_matches_get_a_warning():
    jobs = machines(20).assign(prefers="disk=nvme")
    assert "No node has the labels that 20 of 20 pods" in " ".join(str(evaluate(["default", "FirstFit"], jobs)).split())


def test_a_policy_that_makes_jobs_wait_does_not_lower_the_bound():
    class Throttle:
        name = "Throttle"

        def filter(self, cycle, pod, nodes):
            return nodes.name_ranks < 1

    comparisons = [
        evaluate({"first": "FirstFit", **more}, machines(60)).comparison for more in ({}, {"held": Throttle})
    ]
    alone, beside = (bounds_of(each, each.workloads[0])["node_hours_in_use"] for each in comparisons)
    assert alone == beside > 1


@pytest.mark.needs("pdflatex")
@pytest.mark.release(sampled_by="test_the_paper_gets_one_table_with_a_neutral_caption_and_intervals")
def test_the_latex_table_fits_a_page_of_two_columns(periods, tmp_path):
    table = main_table(periods.comparison)
    assert "Counts are" not in table
    preamble = r"\documentclass[twocolumn]{article}\usepackage{booktabs}"
    (tmp_path / "a.tex").write_text(f"{preamble}\\begin{{document}}\n{table}\\end{{document}}", encoding="utf-8")
    done = subprocess.run(["pdflatex", "-halt-on-error", "-draftmode", "a.tex"], cwd=tmp_path, capture_output=True)
    assert done.returncode == 0 and b"Overfull" not in done.stdout, done.stdout[-1000:]
