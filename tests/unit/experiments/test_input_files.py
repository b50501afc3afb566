"""A run is known by the content of the files that its plugins are given, wherever these are."""

from __future__ import annotations

from pathlib import Path

import numpy as np
import pytest

from ksched.errors import InputError
from ksched.experiments import load_experiment
from ksched.experiments.plan import make_plan
from ksched.runs.simulation import simulate

from .small import experiment_file, make_trace

LEARNED = "ksched_plugins.learned.learned_score:LearnedScore"


def network(path: Path, seed: int) -> None:
    rng = np.random.default_rng(seed)
    np.savez(path, hidden=rng.normal(size=(15, 4)), hidden_bias=np.zeros(4), score=rng.normal(size=4))


def planned(folder: Path, weights: str | None = None):
    args = {} if weights is None else {"args": {"LearnedScore": {"weights": weights}}}
    policy = {"learned": {"score": {LEARNED: 1}, **args}}
    return make_plan(load_experiment(experiment_file(folder, axes={"policy": policy}))).selected[0]


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    make_trace(tmp_path, [{}, {}], [{"cpu_milli": 4000.0}] * 2)
    (tmp_path / "moved").mkdir()
    network(tmp_path / "a.npz", 1)
    network(tmp_path / "moved" / "b.npz", 1)
    network(tmp_path / "c.npz", 2)
    return tmp_path


@pytest.mark.slow
def test_the_content_counts_and_not_the_path(folder: Path) -> None:
    run = planned(folder, "a.npz")
    assert planned(folder, "moved/b.npz").run_id == run.run_id
    assert len({run.run_id, planned(folder, "c.npz").run_id, planned(folder).run_id}) == 3
    assert str(folder) not in str(run.config)


@pytest.mark.slow
def test_a_file_that_changes_before_the_run_is_noticed(folder: Path) -> None:
    run = planned(folder, "a.npz")
    assert simulate(run, lambda done, total: None).tables["pods"].num_rows == 2
    network(folder / "a.npz", 3)
    with pytest.raises(InputError, match=r"LearnedScore\.weights changed"):
        simulate(run, lambda done, total: None)


def test_a_missing_or_damaged_file_is_named_with_the_place_that_names_it(folder: Path) -> None:
    with pytest.raises(InputError, match=r"experiment.yaml.*weights: there is no file 'd.npz'"):
        planned(folder, "d.npz")
    (folder / "e.npz").write_bytes(b"no weights")
    with pytest.raises(InputError, match=r"e\.npz: invalid.*weights"):
        planned(folder, "e.npz")
