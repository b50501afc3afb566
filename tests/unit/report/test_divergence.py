"""The first divergences from the baseline: read from divergence.json, told in words, shown with both score tables."""

from __future__ import annotations

import json
import re
import shutil
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from ksched.errors import InputError
from ksched.report import Comparison, open_results
from ksched.report.analysis.divergence import Divergence, divergence_table, first_divergences, scores_table
from ksched.report.page import html
from ksched.report.page.files import PageFiles
from ksched.report.page.tables import Matrix
from tests.unit.messages import Mentions

pytestmark = pytest.mark.slow


def judgement(total: int | None, **points: int) -> dict[str, Any]:
    scores = {name: {"raw": p / 2, "normalized": p, "weight": 1, "points": p} for name, p in points.items()}
    reason = "" if total is not None else "Fit: Insufficient cpu"
    return {"feasible": total is not None, "looked_at": True, "reason": reason, "total": total, "scores": scores}


def entry(policy: str, run: str, decision: int | None = 17) -> dict[str, Any]:
    there = {"time_us": 3_000_000, "pod": "default/w3-0", "attempt": 1, "node": "n-4", "baseline_node": None}
    rows = [
        {"node": "n-4", "policy": judgement(131, Fit=100, Free=31), "baseline": judgement(None)},
        {"node": "n-1", "policy": judgement(90, Fit=60, Free=30), "baseline": judgement(80, Fit=80)},
    ]
    base = {"policy": {"policy": policy}, "baseline": {"policy": "default"}, "workload": {"trace": "demo"}, "seed": 42}
    base |= {"trace": "demo", "run": run, "baseline_run": "b", "decisions": [400, 401], "decision": decision}
    if decision is None:
        return base | dict.fromkeys([*there, "nodes", "feasible", "note"]) | {"rows": []}
    return base | there | {"nodes": 20, "feasible": [12, 11], "note": "A note.", "rows": rows}


@pytest.fixture
def results(timed: Path, tmp_path: Path) -> Path:
    directory = tmp_path / "results"
    shutil.copytree(timed, directory)
    by_policy = {run.axes["policy"]: run.run_id for run in reversed(open_results(directory).finished)}
    entries = [entry(p, by_policy[p], None if p == "default-again" else 17) for p in ("default-again", "best-fit")]
    (directory / "divergence.json").write_text(json.dumps({"version": 1, "key": "k", "entries": entries}))
    return directory


@pytest.fixture
def comparison(found: Comparison, results: Path) -> Comparison:
    return replace(found, results=open_results(results))


def test_each_departure_is_a_sentence(comparison: Comparison) -> None:
    told = {one.policy: one.sentence for one in first_divergences(comparison)}
    assert list(told) == ["best-fit", "default-again"], "in the order of the policies"
    assert told["best-fit"] == Mentions(
        "17", "3.00 s", "default/w3-0", "n-4", "best-fit", "nowhere", "default", "12", "11", "20", "A note"
    )
    assert told["default-again"] == Mentions("default-again", "never", "default")


def between_two_nodes(own: tuple[int, int], base: tuple[int, int], decision: int) -> dict[str, Any]:
    """The policy chooses a and the baseline b, with these totals for the two."""
    rows = [
        {"node": node, "policy": judgement(mine, Fit=mine), "baseline": judgement(theirs, Fit=theirs)}
        for node, mine, theirs in zip("ab", own, base, strict=True)
    ]
    return entry("mine", "run", decision) | {"node": "a", "baseline_node": "b", "note": "", "rows": rows}


def test_a_tie_is_called_a_tie_and_the_tables_show_the_decision_that_a_score_caused() -> None:
    tie = between_two_nodes((100, 100), (463, 463), 0)
    assert Divergence("mine", "default", "demo", tie).sentence == Mentions("is a tie", "Only the tie-break differs")

    caused = between_two_nodes((100, 0), (463, 463), 3)
    assert "is a tie" not in Divergence("mine", "default", "demo", caused).sentence
    found = Divergence("mine", "default", "demo", tie | {"after_tie": caused})
    assert found.sentence == Mentions(
        "is a tie", "decision 3", "default would choose b", "Under default, the two nodes tie"
    )
    assert divergence_table([found]).loc[0, ["decision", "tie_decision"]].tolist() == [3, 0]
    assert scores_table([found]).query("judge == 'mine'")["total"].tolist() == [100, 0]


def test_the_tables_hold_both_judgements(comparison: Comparison) -> None:
    found = first_divergences(comparison)
    table = divergence_table(found).set_index("policy")
    assert table.loc["best-fit", ["decision", "time_s", "node"]].tolist() == [17, 3.0, "n-4"]
    assert table["decision"].isna().tolist() == [False, True]
    scores = scores_table(found)
    mine = scores[(scores["node"] == "n-4") & (scores["judge"] == "best-fit")]
    assert dict(zip(mine["plugin"], mine["points"], strict=True)) == {"Fit": 100, "Free": 31}
    assert scores[scores["judge"] == "default"].set_index("node").loc["n-4", "reason"] == "Fit: Insufficient cpu"


def test_the_page_shows_them(comparison: Comparison) -> None:
    page = html.render(comparison, {}, first_divergences(comparison)).replace("\u00a0", " ")
    for text in (
        "Scores under best-fit",
        "Fit: Insufficient cpu",
    ):
        assert text in page
    assert 'raw score: 15.5">31</td>' in page
    assert "First divergence from default (seed " in page
    assert '<td class="chosen">131<small>chosen</small>' in page


def test_the_policy_under_study_comes_first_with_both_tables_named_for_the_decision(comparison: Comparison) -> None:
    runs = {run.axes["policy"]: run.run_id for run in reversed(comparison.results.finished)}
    comparison.results.plan["focus"] = ["best-fit"]
    entries = [entry(policy, runs[policy]) for policy in ("free-memory", "best-fit")]
    page = html.render(comparison, {}, first_divergences(comparison, entries))
    part = page.partition("<summary>First divergence")[2].partition("</details>")[0]
    assert re.findall("<h3>(.*?)</h3>", part) == ["best-fit", "free-memory"]
    assert re.findall(r'href="page-tables/(.*?)\.csv"', part) == [
        "decision-17-of-best-fit-scores-under-best-fit",
        "decision-17-of-best-fit-scores-under-default",
        "decision-17-of-free-memory-scores-under-free-memory",
        "decision-17-of-free-memory-scores-under-default",
    ]
    assert "<h4>Decision 17 of best-fit: Scores under default; pod default/w3-0</h4>" in part


def test_the_files_of_a_variant_with_a_long_name_say_whose_scores_they_hold(comparison: Comparison) -> None:
    policy = "disk_affinity_score, weight 0.05, window 3600"
    found = replace(first_divergences(comparison)[0], policy=policy)
    files = PageFiles(comparison)
    own, other = (files.add_table(Matrix("", [], []), found.scores_title(judge))[0] for judge in (policy, "default"))
    assert own.endswith("-scores-under-disk_affinity_score-weight-0.05-window-3600.csv")
    assert other.endswith("-window-3600-scores-under-default.csv")


def test_entries_of_another_baseline_are_not_mixed_in(comparison: Comparison) -> None:
    assert first_divergences(replace(comparison, baseline="free-memory")) == []


def test_without_the_file_there_are_none(found: Comparison) -> None:
    assert first_divergences(found) == []


@pytest.mark.parametrize(
    "content", ["{", '{"version": 1, "entries": [{"policy": 3}]}'], ids=["torn", "of another form"]
)
def test_a_damaged_file_is_one_message(results: Path, comparison: Comparison, content: str) -> None:
    (results / "divergence.json").write_text(content)
    with pytest.raises(InputError, match=r"divergence\.json.*\n  delete it"):
        first_divergences(comparison)
