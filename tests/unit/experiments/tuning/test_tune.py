"""A search tries equal values on equal seeds, finds its runs again, and is judged on what it did not see."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pandas as pd
import pytest
import yaml

pytest.importorskip("optuna", reason="needs the extra tune")

import ksched
from ksched.errors import InputError
from ksched.experiments.expand import expand
from ksched.experiments.file import plain_keys, rewritten
from ksched.experiments.inspection.chosen_policy import choose_policy
from ksched.experiments.study.loading import given_experiment
from ksched.experiments.tune_keys import TuneKeys
from ksched.experiments.tuning.candidates import with_candidates
from ksched.experiments.tuning.search import Search, Trial
from ksched.report import all_metrics
from ksched.traces import write_trace
from ksched.traces.edit import TraceEdits, edit_trace
from tests.unit.experiments.small import GIB, S, make_trace

# Spread out, the small pods leave no room for the large ones; packed they do.
SMALL = [{"t_submit": i * S, "run_us": 100 * S, "cpu_milli": 500.0, "memory_b": GIB} for i in range(4)]
LARGE = [{"t_submit": 10 * S, "run_us": 10 * S, "cpu_milli": 2000.0, "memory_b": GIB} for _ in range(2)]
NODES = [{"cpu_milli": 2000.0}] * 3
TUNE = {
    "arguments": {"pack": {"from": 0, "to": 20}, "kind": ["LeastAllocated", "MostAllocated"]},
    "goal": "pending_mean",
    "train": {"trace": {"train": {"path": "train/trace"}}},
    "trials": 6,
    "together": 3,
}


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("tune")
    make_trace(folder / "train", SMALL + LARGE, NODES)
    make_trace(folder / "test", [{**pod, "run_us": pod["run_us"] + S} for pod in SMALL + LARGE], NODES)
    return folder


def written(folder: Path, **tune: Any) -> Path:
    mix = {
        "score": {"BestFit": "${pack}", "NodeResourcesFit": 1},
        "args": {"NodeResourcesFit": {"scoringStrategy": {"type": "${kind}"}}},
    }
    keys = {
        "name": "mixed",
        "baseline": {"policy": "default"},
        "axes": {"policy": {"default": {}, "mix": mix}},
        "trace": "test/trace",
        "tune": {**TUNE, **tune},
    }
    path = folder / "tuned.yaml"
    path.write_text(yaml.safe_dump(keys, sort_keys=False))
    return path


@pytest.mark.slow
def test_the_search_finds_the_values_that_pack_and_judges_them_on_the_other_trace(folder: Path) -> None:
    said: list[str] = []
    tuned = ksched.tune(written(folder), folder / "out", jobs=1, progress=lambda progress: said.append(str(progress)))
    assert len(said) == 2
    assert "6 of 6 trials; best pending_mean: -" in said[-1]
    assert list(tuned.trials.columns) == ["trial", "pack", "kind", "pending_mean", "less_work"]
    assert tuned.trials.iloc[0][["pack", "kind"]].tolist() == [0, "LeastAllocated"]  # what it is told to begin with
    assert tuned.best[0] == tuned.trials.loc[tuned.trials.pending_mean.idxmin(), ["pack", "kind"]].to_dict()
    assert tuned.policies["mix"]["score"]["BestFit"] == tuned.best[0]["pack"]
    judged = tuned.sweep.table("pods")
    assert set(judged["policy"]) == {"default", "mix"}
    assert ksched.compare(tuned.sweep.results).primary == (("pending_mean", ""),)
    waited = (judged["t_scheduled_us"] - judged["t_create_us"]).groupby(judged["policy"]).mean()
    assert waited["mix"] < waited["default"]
    assert pd.read_csv(tuned.search / "trials.csv")["pack"].tolist() == tuned.trials["pack"].tolist()
    # The search is an ordinary result directory, and a run of it can be looked into.
    assert len(ksched.results(tuned.search)) >= 4
    assert ksched.open_run(tuned.search, policy="trial-000").spec.axes["policy"] == "trial-000"


@pytest.mark.slow
def test_the_same_command_finds_all_runs_again(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = written(folder)
    first = ksched.tune(path, folder / "out", jobs=1)
    monkeypatch.setattr("ksched.experiments.tuning.tuned.simulate", None)  # nothing is left to be done
    again = ksched.tune(path, folder / "out", jobs=1)
    assert again.best == first.best
    assert again.trials.equals(first.trials)
    assert not again.sweep.result.done


@pytest.mark.slow
def test_several_goals_give_the_policies_that_no_other_beats(folder: Path) -> None:
    path = written(folder, goal=["pending_mean", "imbalance_mean.cpu"])
    tuned = ksched.tune(path, folder / "out-2", jobs=1)
    found = tuned.trials[["pending_mean", "imbalance_mean.cpu"]].to_numpy()
    for name in tuned.policies:
        assert name.startswith("mix") or name == "mix"
    unbeaten = {tuple(row) for row in found if not any((row >= other).all() and (row > other).any() for other in found)}
    assert len(tuned.best) == len(unbeaten)


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({"goal": "pending_men"}, r"tuned.yaml:\d+: tune.goal: there is no metric 'pending_men'"),
        ({"goal": "nodes_used"}, r"tuned.yaml:\d+: tune.goal: .* lower or higher"),
        ({"train": {"seed": [42]}}, r"tuned.yaml:\d+: tune.train: .*overlap"),
        ({"train": {"colour": [42]}}, r"tuned.yaml:\d+: tune.train.colour: 'colour'.* axis"),
        ({"arguments": {"pack": {"from": 3, "to": 1}}}, r"tuned.yaml:\d+: tune.arguments.pack.* range"),
        ({"arguments": {"pack": [1, 2]}}, r"\$\{kind\} is not an axis"),
        ({"arguments": {**TUNE["arguments"], "more": [1]}}, r"tuned.yaml:\d+: tune.arguments.more: .*never used"),
        ({"arguments": {"pack": [1], "kind": ["Least"]}}, r"tuned.yaml:\d+: .*scoringStrategy"),
    ],
)
def test_a_mistake_is_named_with_its_line_before_anything_runs(
    folder: Path, keys: dict[str, Any], message: str
) -> None:
    with pytest.raises(InputError, match=message):
        ksched.tune(written(folder, **keys), folder / "none", jobs=1)
    assert not (folder / "none").exists()
    assert not (folder / "none-search").exists()


@pytest.mark.slow
def test_an_ordinary_run_takes_the_values_to_begin_with(folder: Path) -> None:
    sweep = ksched.run_experiment(written(folder), folder / "plain", jobs=1, progress=False)
    assert len(sweep.result.done) == 2


LOOPS = """
from ksched_plugins.plugin_args import PluginArgs

class Loops:
    name = "Loops"

    class Args(PluginArgs):
        loops: int

    def __init__(self, args):
        self.loops = args.loops

    def score(self, cycle, pod, nodes):
        while self.loops == 99:
            pass
        return 0 * nodes.free("cpu")
"""


@pytest.mark.slow
def test_a_trial_that_exceeds_the_time_limit_has_no_result(folder: Path) -> None:
    (folder / "loops.py").write_text(LOOPS)
    path = written(folder, arguments={"loops": {"from": 0, "to": 99, "start": 99}}, time_limit="8s", trials=2)
    keys = yaml.safe_load(path.read_text())
    keys["axes"]["policy"]["mix"] = {"score": {"loops.py:Loops": 1}, "args": {"Loops": {"loops": "${loops}"}}}
    path.write_text(yaml.safe_dump(keys, sort_keys=False))
    tuned = ksched.tune(path, folder / "limited", jobs=1)
    assert tuned.trials["pending_mean"].isna().tolist() == [True, False]
    assert tuned.best == ({"loops": tuned.trials["loops"][1]},)
    with pytest.raises(InputError, match="Dask"):
        ksched.tune(path, folder / "limited", executor="dask://localhost:1")


TYPED = """
name: typed
kubernetes: 1.30
axes:
  policy:
    default: {args: {P: {mode: off}}}
    mine: {args: {P: {mode: 0x10, version: "${version}", text: "v${version}", weight: "${weight}"}}}
trace: {generate: {pools: [{labels: {spot: yes, release: 1.10, none: null, quoted: "yes"}}]}}
tune:
  arguments: {version: [1.10, 1.20], weight: {from: 1, to: 9}}
  goal: job_wait_mean
  train: {trace: {other: {generate: {zones: [1e3, no]}}}}
"""


@pytest.mark.parametrize("training", [False, True])
def test_candidates_keep_the_text_of_every_value(tmp_path: Path, training: bool) -> None:
    (tmp_path / "typed.yaml").write_text(TYPED)
    original = given_experiment(tmp_path / "typed.yaml")
    assert original.axis_values["version"] == ["1.10"]
    experiment = with_candidates(original, "mine", {"best": {"version": 1.2, "weight": 3}}, training=training)
    default, best = expand(experiment)
    assert experiment.axis_values["kubernetes"] == ["1.30"]
    assert default.policy.written(("args", "P", "mode")) == "off"
    assert best.policy.data["args"]["P"] == {"mode": 16, "version": 1.2, "text": "v1.20", "weight": 3}
    assert [best.policy.written(("args", "P", key)) for key in ("mode", "version")] == ["0x10", "1.20"]
    if training:
        assert [best.trace.written(("generate", "zones", index)) for index in (0, 1)] == ["1e3", "no"]
    else:
        labels = best.trace.data["generate"]["pools"][0]["labels"]
        assert labels == {"spot": True, "release": 1.1, "none": None, "quoted": "yes"}
        written = [best.trace.written(("generate", "pools", 0, "labels", key)) for key in labels]
        assert written == ["yes", "1.10", "null", "yes"]


def test_an_edited_value_does_not_get_its_former_text(tmp_path: Path) -> None:
    (tmp_path / "e.yaml").write_text("name: e\ntrace: {path: t, edit: {load: 1.50, to: 1.50}}")
    original = given_experiment(tmp_path / "e.yaml")
    keys = plain_keys(original) | {"trace": {"path": "t", "edit": {"load": 3.0, "to": 1.5}}}
    document = rewritten(original, keys, "with another load").document
    assert [document.written(("trace", "edit", key)) for key in ("load", "to")] == ["3.0", "1.50"]


@pytest.mark.filterwarnings("ignore:Fixed parameter")
@pytest.mark.parametrize(
    ("space", "allowed"),
    [
        ({"from": 0.7, "to": 0.9, "step": 0.05}, {0.7, 0.75, 0.8, 0.85, 0.9}),
        ({"from": -0.3, "to": 0.1, "step": 0.1, "start": 0.025}, {-0.3, -0.2, -0.1, 0.0, 0.025, 0.1}),
    ],
)
def test_steps_are_exact_decimals(space, allowed):
    keys = TuneKeys.model_validate(TUNE | {"arguments": {"x": space}})
    search = Search(keys, [all_metrics()["job_wait_mean"]], trials=10)
    list(search.run(lambda batch: [Trial(number, values, (0.0,)) for number, values in batch]))
    tried = [trial.values["x"] for trial in search.trials]
    assert tried[0] == space.get("start", space["from"])
    assert len(set(tried)) > 2
    assert set(tried) <= allowed


def test_a_policy_of_a_tuning_file_is_refused_until_it_is_tuned(folder):
    path = written(folder)
    with pytest.raises(InputError, match=r"(?s)tuned\.yaml:\d+: .* starting values of pack, kind.*result directory"):
        choose_policy(path, "mix")
    assert not choose_policy(path, "default").fragment.score


@pytest.mark.slow
def test_a_search_on_a_marked_copy_is_warned_of_and_its_results_have_the_tuned_values(folder, tmp_path):
    marks = TraceEdits.model_validate({"mark_nodes": {"share": "50%", "labels": "disk=ssd"}})
    write_trace(edit_trace(ksched.load_trace(folder / "test/trace"), marks), tmp_path / "copy")
    path = written(folder, train={"trace": {"copy": {"path": str(tmp_path / "copy")}}}, trials=1)
    tuned = ksched.tune(path, tmp_path / "out", jobs=1)
    assert any("the same trace is used" in remark for remark in tuned.remarks)
    assert "the same trace is used" in repr(tuned)
    assert choose_policy(tmp_path / "out", "mix").fragment.score["BestFit"] == tuned.best[0]["pack"]
