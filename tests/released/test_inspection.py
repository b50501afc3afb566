"""``explain``, ``diff`` and ``life`` answer for the results of every release, with and without their inputs."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest
import yaml
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.experiments.inspection.reopen import find_run
from ksched.experiments.inspection.stored_explanation import StoredExplanation
from tests.released.archives import VERSIONS, unpacked


@pytest.fixture(autouse=True)
def no_public_traces(monkeypatch: pytest.MonkeyPatch) -> None:
    """Save the search through a developer's data folder for the missing trace."""
    monkeypatch.delenv("KSCHED_DATA", raising=False)


def first_run(results: Path) -> Path:
    return min((results / "runs").iterdir())


def command(*words: object) -> str:
    result = CliRunner().invoke(app, [str(word) for word in words], catch_exceptions=False)
    assert result.exit_code == 0
    return result.stdout


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.slow
def test_resimulation_and_tables_agree(version: str, tmp_path: Path) -> None:
    run = first_run(unpacked(version) / "results")
    alone = first_run(shutil.copytree(unpacked(version) / "results", tmp_path / "results"))
    row = find_run(run).rows("decisions")[1]
    simulated, stored = (ksched.explain_run(folder, row["pod"], attempt=1) for folder in (run, alone))
    assert [isinstance(each, StoredExplanation) for each in (simulated, stored)] == [False, True]
    for each in (simulated, stored):
        assert (each.decision.node, each.decision.time_ns) == (row["node"], row["t_us"] * 1000)
    scores = stored.score_table().drop(columns="raw")
    assert len(scores.merge(simulated.score_table())) == len(scores) > 0


@pytest.mark.sample(7)
@pytest.mark.parametrize("with_inputs", [True, False])
@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.slow
def test_commands_report_what_was_recorded(version: str, with_inputs: bool, tmp_path: Path) -> None:
    results = unpacked(version) / "results"
    results = results if with_inputs else shutil.copytree(results, tmp_path / "results")
    run = first_run(results)
    pod = find_run(run).rows("pods")[-1]
    explain, life = (("explain", run, "--pod", pod["pod"]), ("life", run, "--pod", pod["pod"]))
    diff = ("diff", results, "--a", "policy=default", "--b", "policy=best-fit")
    assert all(with_inputs or "stored tables" in text for text in (command(*each) for each in (explain, life, diff)))
    explained, lived, compared = (
        json.loads(command(*each, "-o", "json"), parse_constant=pytest.fail) for each in (explain, life, diff)
    )
    assert explained["node"] == pod["node"]
    assert {pod["t_create_us"], pod["t_finished_us"]} <= {event["t_us"] for event in lived["events"]}
    (decision,) = compared["decisions"]
    totals = {row["node"]: row["a"]["total"] for row in decision["rows"]}
    recorded = find_run(results, compared["a"]["run"]).rows("decisions")[decision["a"]["decision"]]
    assert totals[recorded["node"]] == recorded["score"]


@pytest.mark.slow
def test_resubmitted_pods_are_told_apart(tmp_path: Path) -> None:
    results = shutil.copytree(unpacked("4043fc3") / "results", tmp_path / "results")
    run = find_run(results, axes={"policy": "default", "expand": "pods"}).folder
    events = [(time // 10**6, event) for time, _, event in ksched.life(run, "low-a").table.to_numpy()]
    milestones = [event for event in events if event[1] in ("created", "preempted", "deleted")]
    assert milestones == [(20, "created"), (700, "preempted"), (700, "deleted"), (700, "created")]
    assert ksched.diff(run, run).differing == 0
    assert ksched.explain_run(run, "urgent", attempt=1).decision.victims == ("default/low-a",)
    assert ksched.explain_run(run, "too-large").decision.message() == "0/3 nodes are available: 3 Insufficient cpu."


@pytest.mark.slow
def test_a_run_with_traffic_is_simulated_again_with_the_proxies_that_it_implied(tmp_path: Path) -> None:
    trace = ksched.load_trace(Path(__file__).parent / "0.11.0/usage/trace")
    caller, called, *_ = trace.workloads["name"].to_pylist()
    cluster = {"traffic": {"calls": [{"caller": caller, "called": called, "rate": 5}]}, "proxy": {"enabled": True}}
    ksched.evaluate(["default"], trace, cluster=cluster, output=tmp_path, jobs=1, progress=False)
    # 0.11.0 made these tables without the key `proxy`.
    experiment = yaml.safe_load((tmp_path / "experiment.yaml").read_text())
    del experiment["cluster"]["proxy"]
    (tmp_path / "experiment.yaml").write_text(yaml.safe_dump(experiment))
    run = find_run(tmp_path)
    run.facts["ksched"]["version"] = "0.11.0"
    run.facts["config"]["cluster"]["proxy"]["enabled"] = False
    (run.folder / "run.json").write_text(json.dumps(run.facts))
    assert not isinstance(ksched.explain_run(run.folder, called), StoredExplanation)


@pytest.mark.slow
@pytest.mark.parametrize("policy", ["Fifo", "ShortestRemainingTime", "DominantResourceFairness", "FairShare"])
def test_a_job_policy_that_was_a_plugin_for_pods_is_simulated_again(policy: str) -> None:
    run = find_run(unpacked("4043fc3") / "queues/results", axes={"policy": policy})
    first = run.rows("decisions")[0]
    explained = ksched.explain_run(run.folder, first["pod"], attempt=1)
    assert not isinstance(explained, StoredExplanation)
    assert explained.decision.node == first["node"]


@pytest.mark.slow
def test_tables_and_settings_have_todays_form() -> None:
    first = ksched.open_results(unpacked("0.1.0") / "results").finished[0]
    assert first.config["cluster"]["kubernetes"] == "1.30"
    faults = ksched.open_results(unpacked("4043fc3") / "results").finished[0].table("faults")
    assert [f"node {nodes[0]}" for nodes in faults["nodes"]] == [target.split(",")[0] for target in faults["target"]]
    runs = ksched.open_results(unpacked("0.11.0") / "right_sizing/results").finished
    requests = next(run for run in runs if run.counts.get("requests")).table("requests")
    assert requests["advised_cpu_milli"].tolist() == requests["cpu_milli"].tolist()
    assert all("half of the history" in objections for objections in requests["objections"])


@pytest.mark.slow
def test_requests_that_were_tested_on_half_of_the_history_are_held_back(tmp_path: Path) -> None:
    results = shutil.copytree(unpacked("0.11.0") / "right_sizing/results", tmp_path / "results")
    command("report", results, "--no-figures")
    assert "half of the history" in (results / "report/index.html").read_text("utf-8")
