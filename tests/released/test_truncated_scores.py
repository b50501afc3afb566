"""Runs whose scores were truncated are replayed as they were made."""

import shutil

import pytest

import ksched
from ksched.experiments.inspection.reopen import find_run
from ksched.experiments.inspection.stored_explanation import StoredExplanation
from tests.released.archives import unpacked

pytestmark = pytest.mark.slow


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.setenv("KSCHED_RUN_CODE", "1")
    return shutil.copytree(unpacked("0.17.0") / "truncated", tmp_path / "truncated")


def test_their_decisions_are_replayed_with_whole_points(folder):
    for run in ksched.open_results(folder / "results").finished:
        decisions = run.table("decisions")
        assert decisions["node"].tolist() == run.table("pods")["node"].tolist()
        assert (decisions["score"] % 1 == 0).all()
    packs, both = (find_run(folder / "results", axes={"policy": policy}) for policy in ("packs", "both"))
    last = both.rows("pods")[-1]
    explained = ksched.explain_run(both.folder, last["pod"])
    assert not isinstance(explained, StoredExplanation)
    assert explained.decision.node == last["node"]
    assert (explained.totals % 1 == 0).all()
    assert ksched.diff(packs.folder, both.folder).differing > 0


def test_a_new_run_of_the_same_policy_is_exact(folder):
    then = find_run(folder / "results", axes={"policy": "packs"}).rows("pods")
    result = ksched.evaluate([f"{folder / 'packs.py'}:Packs"], folder / "trace", seed=1, jobs=1)
    assert result.table("pods")["node"].tolist() != [pod["node"] for pod in then]
    assert (result.table("decisions")["score"] % 1 > 0).any()
