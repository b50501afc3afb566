"""Runs that today's model does not reproduce still answer. 0.17.0 truncated scores, and ignored misspelt hooks."""

import shutil

import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.experiments.inspection.reopen import find_run
from ksched.experiments.inspection.stored_explanation import StoredExplanation
from tests.released.archives import unpacked

pytestmark = pytest.mark.slow
MEAN_SCORE = """
from ksched.report import metric


@metric("mean_score", title="Mean score", unit="points", better="higher")
def mean_score(run):
    return run.decisions["score"].mean()
"""


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.setenv("KSCHED_RUN_CODE", "1")
    return shutil.copytree(unpacked("0.17.0") / "truncated", tmp_path / "truncated")


def test_a_table_that_was_not_stored_names_the_release(folder):
    results = ksched.open_results(folder / "results")
    for table in ("decisions", "events"):
        with pytest.raises(InputError, match=r"(?s)ksched 0\.17\.0 made the run.*decisions: counted"):
            results.table(table, policy="packs")
    assert results.table("pods", policy="packs")["node"].notna().all()


def test_the_commands_answer_from_the_stored_tables(folder):
    packs, both = (find_run(folder / "results", axes={"policy": policy}) for policy in ("packs", "both"))
    last = packs.rows("pods")[-1]
    explained = ksched.explain_run(packs.folder, last["pod"])
    assert isinstance(explained, StoredExplanation)
    assert explained.decision.node == last["node"]
    assert last["t_scheduled_us"] in set(ksched.life(packs.folder, last["pod"]).table["t_us"])
    moved = sum(one["node"] != other["node"] for one, other in zip(packs.rows("pods"), both.rows("pods"), strict=True))
    assert ksched.diff(packs.folder, both.folder).counts["on_another_node"] == moved > 0


def test_a_report_leaves_out_what_needs_the_replay(folder):
    (folder / "mean_score.py").write_text(MEAN_SCORE)
    words = ["report", str(folder / "results"), "--no-figures", "--metric", f"{folder}/mean_score.py:mean_score"]
    result = CliRunner().invoke(app, words, catch_exceptions=False)
    assert result.exit_code == 0
    assert " ".join(result.output.split()).count("Metrics omitted because they need a replay: mean_score.") == 1
    assert (folder / "results/report/index.html").is_file()


def test_a_new_run_of_the_same_policy_is_exact(folder):
    then = find_run(folder / "results", axes={"policy": "packs"}).rows("pods")
    result = ksched.evaluate([f"{folder / 'packs.py'}:Packs"], folder / "trace", seed=1, jobs=1)
    assert result.table("pods")["node"].tolist() != [pod["node"] for pod in then]
    assert (result.table("decisions")["score"] % 1 > 0).any()
