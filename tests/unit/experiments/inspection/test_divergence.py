"""Where a policy departs from the baseline: found in the tables, judged by both on the state they share."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pyarrow.parquet as pq
import pytest

import ksched
from ksched.errors import InputError
from ksched.experiments.inspection import divergence
from ksched.experiments.inspection.divergence import divergences
from ksched.experiments.inspection.recorded_choices import RecordedChoices
from ksched.experiments.inspection.reopen import find_run
from tests.unit.experiments.recorded import POLICIES, record

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def results(tmp_path_factory: pytest.TempPathFactory) -> Path:
    # A policy that is another name for the baseline, and one that takes pods in another order.
    same = {"score": {"NodeResourcesFit": 1, "NodeResourcesBalancedAllocation": 1}}
    policies = POLICIES | {"same": same, "again": {**same, "configuration": {"podMaxBackoffSeconds": 9}}}
    axes = {"policy": policies, "seed": [1, 2]}
    return record(tmp_path_factory.mktemp("divergence"), axes=axes, baseline={"policy": "same"})


def decisions(results: Path, policy: str) -> list[dict]:
    return pq.read_table(find_run(results, axes={"policy": policy}).folder / "decisions.parquet").to_pylist()


def entry(results: Path, policy: str) -> dict:
    document = json.loads((results / "divergence.json").read_text())
    (found,) = [e for e in document["entries"] if e["policy"] == {"policy": policy}]
    return found


def test_an_experiment_leaves_the_departure_of_every_policy_from_the_baseline(results: Path) -> None:
    document = json.loads((results / "divergence.json").read_text())
    assert [e["policy"]["policy"] for e in document["entries"]] == ["default", "free", "moody", "again"]
    assert {(e["baseline"]["policy"], e["seed"], e["trace"]) for e in document["entries"]} == {("same", 1, "small")}
    assert entry(results, "free")["workload"] == {"trace": "trace", "cluster": "cluster"}


@pytest.mark.parametrize("policy", ["free", "moody"])
def test_the_first_different_choice_is_shown_with_the_scores_of_both(policy: str, results: Path) -> None:
    found = entry(results, policy)
    mine, base = decisions(results, policy), decisions(results, "same")
    number = found["decision"]
    assert [r["node"] for r in mine[:number]] == [r["node"] for r in base[:number]]
    assert (mine[number]["node"], base[number]["node"]) == (found["node"], found["baseline_node"])
    assert found["node"] != found["baseline_node"]
    assert (found["pod"], found["time_us"]) == (mine[number]["pod"], mine[number]["t_us"])
    rows = {row["node"]: row for row in found["rows"]}
    for side, recorded in (("policy", mine[number]), ("baseline", base[number])):
        for candidate in recorded["top"]:
            said = rows[candidate["node"]][side]
            assert said["total"] == candidate["total"] == sum(s["points"] for s in said["scores"].values())
            assert {name: s["points"] for name, s in said["scores"].items()} == dict(candidate["scores"])
            assert all(s["points"] == s["normalized"] * s["weight"] for s in said["scores"].values())
    assert found["note"] == ""


def test_policies_that_choose_alike_never_part(results: Path) -> None:
    found = entry(results, "again")
    assert (found["decision"], found["pod"], found["rows"]) == (None, None, [])
    assert found["decisions"] == [sum(row["count"] for row in decisions(results, "same"))] * 2


def test_the_file_is_kept_until_other_runs_are_there(results: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = results / "divergence.json"
    before = path.read_bytes()
    monkeypatch.setattr(divergence, "RunExplainer", None)  # nothing is simulated again
    assert divergences(results) == json.loads(before)["entries"]
    monkeypatch.undo()
    path.write_text(json.dumps({"key": "of other runs", "entries": []}))
    assert len(divergences(results)) == 4
    assert path.read_bytes() == before


def test_another_baseline_can_be_asked_for_and_changes_no_file(results: Path) -> None:
    before = (results / "divergence.json").read_bytes()
    found = {e["policy"]["policy"]: e for e in divergences(results, {"policy": "free"})}
    assert set(found) == {"default", "moody", "same", "again"}
    assert found["same"]["decision"] == entry(results, "free")["decision"]
    assert (results / "divergence.json").read_bytes() == before


def test_an_unknown_baseline_lists_the_known_names(results: Path) -> None:
    with pytest.raises(InputError, match="axis 'policy' has no value 'typo'") as caught:
        divergences(results, {"policy": "typo"})
    assert all(policy in caught.value.hint for policy in POLICIES)
    with pytest.raises(InputError, match="did you mean 'policy'"):
        divergences(results, {"polcy": "free"})


def choices(*rows: tuple) -> RecordedChoices:
    names = ("t_us", "pod", "attempt", "result", "node")
    return RecordedChoices({name: [row[i] for row in rows] for i, name in enumerate(names)}, "by hand")


A, B, C = (0, "a", 1, "scheduled", "n0"), (1, "b", 1, "scheduled", "n0"), (1, "b", 1, "scheduled", "n1")
DIFFERENCES = {
    "none": ((A, B), (A, B), None),
    "another node": ((A, B), (A, C), 1),
    "one run ends": ((A,), (A, B), 1),
    "from the start": ((A,), (B,), 0),
    "no decisions": ((), (), None),
}


@pytest.mark.parametrize("case", DIFFERENCES)
def test_the_first_difference_of_two_tables(case: str) -> None:
    a, b, expected = DIFFERENCES[case]
    assert (
        RecordedChoices.first_difference(choices(*a), choices(*b))
        == RecordedChoices.first_difference(choices(*b), choices(*a))
        == expected
    )


def test_what_cannot_be_simulated_again_is_still_located(results: Path, tmp_path: Path) -> None:
    results = shutil.copytree(results, tmp_path / "alone")
    (results / "origin.json").unlink()
    found = {e["policy"]["policy"]: e for e in divergences(results, {"policy": "free"})}["same"]
    assert found["decision"] == entry(results, "free")["decision"]
    assert (found["node"], found["rows"]) == (entry(results, "free")["baseline_node"], ())
    assert "stored tables" in found["note"]


def test_several_processes_find_the_same(tmp_path: Path) -> None:
    ways = {way: {"replay": {"mode": "timestamp", "expand": way}} for way in ("workloads", "pods")}
    axes = {"policy": POLICIES, "way": {"target": "trace", "values": ways}, "seed": [1]}
    out = record(tmp_path, axes=axes, baseline={"policy": "default"})
    alone = (out / "divergence.json").read_bytes()
    assert {entry["workload"]["way"] for entry in json.loads(alone)["entries"]} == set(ways)
    (out / "divergence.json").unlink()
    divergences(out, jobs=2)
    assert (out / "divergence.json").read_bytes() == alone


def test_runs_whose_clusters_have_other_nodes_are_judged_by_what_each_has(tmp_path: Path) -> None:
    group = {"like": "n0", "start": 3, "min": 3, "max": 3, "price": 1}
    axes = {"autoscaling": {"none": {}, "other": {"groups": {"other": group}}}, "seed": [1]}
    document = json.loads(
        (record(tmp_path, axes=axes, baseline={"autoscaling": "none"}) / "divergence.json").read_text()
    )
    (found,) = document["entries"]
    assert found["node"].startswith("other") and found["baseline_node"].startswith("n")
    absent = [row["baseline"] for row in found["rows"] if row["node"].startswith("other")]
    assert {judged["reason"] for judged in absent} == {"not in this cluster"}


SCORES = """
class Left:
    name = "Left"

    def score(self, cycle, pod, nodes):
        return 100 * (nodes.rows < 1) if pod.key.startswith("default/late") else 100 * (nodes.rows < 39)

class Right:
    name = "Right"

    def score(self, cycle, pod, nodes):
        return 100 * (nodes.rows > 38) if pod.key.startswith("default/late") else 100 * (nodes.rows > 0)
"""


@pytest.mark.parametrize("decisions", ["none", "counted"])
@pytest.mark.parametrize("last", ["late", "last"])
def test_after_a_tie_comes_the_first_decision_that_a_score_causes(decisions: str, last: str, tmp_path: Path) -> None:
    """Both policies tie 38 of 40 nodes, and disagree only about a pod called late."""
    (tmp_path / "scores.py").write_text(SCORES)
    jobs = [{"job": name, "submit": i, "run": 99, "cpu": 1, "mem_gb": 1} for i, name in enumerate([*"abcde", last])]
    nodes = [{"name": f"n{i:02d}", "cpu": 8, "mem_gb": 8} for i in range(40)]
    policies = {name: {"score": {f"{tmp_path}/scores.py:{name}": 1}} for name in ("Left", "Right")}
    keys = {"seed": [1], "replay": {"decisions": decisions}, "defaults": "fixed", "jobs": 1, "progress": False}
    (first,) = divergences(ksched.evaluate(policies, jobs, nodes=nodes, **keys).directory)
    assert first["decision"] < 5 and first["node"] != first["baseline_node"]
    caused = first["after_tie"]
    if last == "last":
        assert caused is None
        return
    assert (caused["decision"], caused["time_us"], caused["node"], caused["baseline_node"]) == (5, 5e6, "n39", "n00")
    totals = [(row["policy"]["total"], row["baseline"]["total"]) for row in caused["rows"][:2]]
    assert totals == [(100, 0), (0, 100)]
