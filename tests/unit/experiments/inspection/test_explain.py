"""Stored runs are explained after their inputs changed, and never with scores or times that were not recorded."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

import ksched
from ksched.errors import InputError
from ksched.experiments.inspection.reopen import find_run
from ksched.experiments.inspection.stored_explanation import StoredExplanation
from ksched.traces import from_jobs, write_trace

PLUGIN = """
class Last:
    name = "Last"

    def score(self, cycle, pod, nodes):
        return 10 + 40 * nodes.rows
"""
PROFILE = """
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
profiles:
  - plugins: {score: {disabled: [{name: "*"}], enabled: [{name: "last.py:Last", weight: 2}]}}
"""
REPLAY = "{expand: pods, decisions: counted}"


def make_trace(folder: Path, run_s: int = 100) -> None:
    jobs = [{"job": name, "submit": time, "cpu": 1, "mem_gb": 1, "run": run_s} for time, name in enumerate("ab")]
    nodes = [{"name": name, "cpu": 4, "mem_gb": 8} for name in ("n0", "n1")]
    write_trace(from_jobs(jobs, nodes), folder / "trace", force=True)


def record(folder: Path, keys: str = "policy: {profile: profile.yaml}", profile: str = PROFILE) -> Path:
    make_trace(folder)
    (folder / "last.py").write_text(PLUGIN)
    (folder / "profile.yaml").write_text(profile)
    (folder / "experiment.yaml").write_text(f"name: e\ntrace: {{path: trace, replay: {REPLAY}}}\n{keys}\n")
    assert not ksched.run_experiment(folder / "experiment.yaml", folder / "out", jobs=1, progress=False).result.failed
    return folder / "out"


def edit(file: str, old: str, new: str) -> Callable[[Path], object]:
    return lambda folder: (folder / file).write_text((folder / file).read_text().replace(old, new))


CHANGES = {
    "experiment deleted": (lambda folder: (folder / "experiment.yaml").unlink(), False),
    "weight edited": (edit("profile.yaml", "weight: 2", "weight: 7"), False),
    "plugin reformatted": (edit("last.py", "10 + 40", "10+40"), False),
    "plugin scores the winner differently": (edit("last.py", "40", "9"), True),
    "plugin scores the loser differently": (edit("last.py", "10 + 40", "50"), True),
    "plugin broken": (edit("last.py", "return", "return return"), True),
    "plugin deleted": (lambda folder: (folder / "last.py").unlink(), True),
    "trace edited": (lambda folder: make_trace(folder, run_s=5), True),
    "trace deleted": (lambda folder: shutil.rmtree(folder / "trace"), True),
}


@pytest.mark.sample(3)
@pytest.mark.parametrize("case", CHANGES)
@pytest.mark.slow
def test_the_recorded_answer_survives_a_change(case: str, tmp_path: Path) -> None:
    results = record(tmp_path)
    change, from_tables = CHANGES[case]
    change(tmp_path)
    explanation = ksched.explain_run(results, "a")
    assert isinstance(explanation, StoredExplanation) == from_tables
    scores = explanation.score_table()[["node", "normalized", "weight", "points"]]
    assert scores.to_numpy().tolist() == [["n1", 50, 2, 100], ["n0", 10, 2, 20]]
    assert set(ksched.life(results, "b").table["t_us"]) == {1_000_000, 101_000_000}


@pytest.mark.slow
def test_installed_plugins_need_no_profile_file(tmp_path: Path) -> None:
    results = record(tmp_path, profile=PROFILE.replace("last.py:Last", "BestFit"))
    (tmp_path / "profile.yaml").unlink()
    assert [(score.plugin, score.weight) for score in ksched.open_run(results).explain().scores] == [("BestFit", 2)]


@pytest.mark.slow
def test_moved_inputs_are_found_above_the_results_or_by_name(tmp_path: Path) -> None:
    moved = record(tmp_path / "before").parent.rename(tmp_path / "after")
    assert ksched.open_run(moved / "out", run_code=True).step().node == "n1"
    alone = (moved / "out").rename(tmp_path / "alone")
    with pytest.raises(InputError, match="--experiment"):
        ksched.open_run(alone, run_code=True)
    assert ksched.open_run(alone, experiment=moved).step().node == "n1"
    with pytest.raises(InputError, match="typo"):
        ksched.explain_run(alone, "a", experiment=tmp_path / "typo")
    with pytest.raises(InputError, match="n9"):
        ksched.explain_run(alone, "a", fit_on=["n9"])


@pytest.mark.slow
def test_a_baseline_that_ignores_a_swept_parameter_is_resimulated(tmp_path: Path) -> None:
    results = record(tmp_path, 'axes: {policy: {default: {}, mix: {score: {BestFit: "${w}"}}}, w: [1, 5]}')
    recorded = find_run(results, axes={"policy": "default"})
    assert ksched.open_run(results, policy="default", w=5).spec.run_id == recorded.run_id
    assert ksched.start_run(tmp_path, policy="default", w=5).spec.run_id == recorded.run_id
    assert ksched.explain_run(results, "a", policy="default", w=1).decision.node == recorded.rows("pods")[0]["node"]


@pytest.mark.slow
def test_a_run_with_several_schedulers_is_explained(tmp_path: Path) -> None:
    results = record(tmp_path, "policy: {profile: profile.yaml}\ncluster: {scheduler: {instances: 2}}")
    assert ksched.explain_run(results, "b").ranking()["total"].tolist() == [100, 20]


@pytest.mark.slow
def test_members_of_a_restarted_gang(tmp_path: Path) -> None:
    jobs = [{"job": "g", "submit": 0, "pods": 2, "cpu": 3, "mem_gb": 1, "run": 1000}]
    nodes = [{"name": f"n{number}", "cpu": 4, "mem_gb": 8} for number in range(3)]
    write_trace(from_jobs(jobs, nodes, gangs=True), tmp_path / "trace")
    (tmp_path / "experiment.yaml").write_text(
        "name: e\ntrace: {path: ./trace}\npolicy: {filter: [GangScheduling], score: {FirstFit: 1}}\n"
        "faults: {schedule: [{at: 10s, node_crash: {node: n0}}]}\n"
    )
    results = tmp_path / "out"
    ksched.run_experiment(tmp_path, results, jobs=1, progress=False)
    pods = find_run(results).rows("pods")
    for pod in pods[:2]:  # decided in one cycle
        explanation = ksched.explain_run(results, pod["pod"])
        assert (explanation.pod.key, explanation.decision.node) == (pod["pod"], pod["node"])
    (evicted,) = (pod for pod in pods if pod["outcome"] == "evicted")
    simulated = ksched.life(results, evicted["pod"])
    shutil.rmtree(tmp_path / "trace")
    stored = ksched.life(results, evicted["pod"])
    assert stored.notes and not simulated.notes
    for table in (simulated.table, stored.table):
        assert [evicted["t_end_us"], "outcome", "evicted (GangRestart)"] in table.to_numpy().tolist()
        assert "completed" not in set(table["event"])
