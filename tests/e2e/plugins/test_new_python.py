"""User code may rely on the lazy annotations of Python 3.14, and on the lazy imports of 3.15."""

import functools
import importlib
import os
import subprocess
import sys

import pandas as pd
import pytest

import ksched
import ksched.gym
from ksched.common.annotations import signature_of

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(sys.version_info < (3, 14), reason="annotations are lazy from Python 3.14 on"),
]
NEEDS_LAZY_IMPORTS = pytest.mark.skipif(sys.version_info < (3, 15), reason="lazy imports need Python 3.15")

TYPED = """
import functools
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple, Protocol, TypedDict

import ksched
from ksched.report import metric

{lazy}import numpy as np
{lazy}from modern_helper import fullest
{absent}

if TYPE_CHECKING:
    from only_for_checkers import Array, Jobs, NodeView, Plan, PodView, Run

type Scores = Array | list[Rule]
LATEST: PodView | None = None


@dataclass
class Rule:
    resource: str
    below: Rule | None = None
    seen: list[PodView] | None = None


@dataclass(frozen=True, slots=True)
class Box[T: PodView, U: (Rule, NodeView) = Rule]:
    inner: Box[T] | None = None


class Pair(NamedTuple):
    rule: Rule
    pod: PodView | None = None


class Options(TypedDict, total=False):
    pod: PodView


class Scorer(Protocol):
    def score(self, pod: PodView) -> Array: ...


def logged(function):
    @functools.wraps(function)
    def wrapper(*args, **kwargs):
        return function(*args, **kwargs)

    return wrapper


@ksched.load_once
def first_rule(pod: PodView | None = None) -> Rule:
    return Rule("cpu", Rule("memory"))


class Packs:
    name = "Packs"
    previous: PodView | None = None

    def __init__(self, factor: float = 1.0, pod: PodView | None = None) -> None:
        self.pair = Pair(first_rule())
        self.box = Box(Box())
        self.options = Options()
        self.factor = factor

    @staticmethod
    @functools.cache
    def one(pod: PodView | None = None) -> np.no_such_type:
        return 1

    @logged
    def score[T: NodeView](self, cycle, pod: PodView, nodes: T) -> Scores:
        return self.one() * self.factor * np.asarray(fullest(nodes, self.pair.rule.resource))


class Newest:
    name = "Newest"

    def plan_jobs(self, plan: Plan, jobs: Jobs, nodes: NodeView) -> None:
        plan.fill(np.arange(len(jobs))[::-1])


class Half:
    def __init__(self, rule: Rule | PodView | None = None) -> None:
        self.rule = Rule("cpu")

    def speed(self, pod: PodView, node: NodeView, neighbours: list[PodView]) -> float:
        return float(np.sqrt(0.25))


class Flat:
    def watts(self, nodes: NodeView) -> Array:
        return np.full(len(nodes), 3600.0)


@metric("used_nodes", title="Used nodes", unit="nodes", better="lower")
def used_nodes(run: Run) -> Array:
    "The number of nodes that had a pod."
    return len(np.unique(run.pods["node"]))
"""
HELPER = """
def fullest(nodes: NodeView, resource: str) -> Array:
    return nodes.requested(resource)
"""
JOBS = pd.DataFrame({"submit_s": [0, 1, 2], "run_s": 10, "cpu_cores": 1, "mem_gb": 1})
NODES = pd.DataFrame({"name": ["a", "b", "c"], "cpu": 4, "mem_gb": 8})
QUIET = {"nodes": NODES, "jobs": 1, "progress": False}


@pytest.fixture(autouse=True, params=["eager", pytest.param("lazy", marks=NEEDS_LAZY_IMPORTS)])
def files(request, tmp_path, monkeypatch):
    lazy = "lazy " if request.param == "lazy" else ""
    absent = "lazy from not_installed import Tensor" if lazy else ""
    (tmp_path / "modern.py").write_text(TYPED.format(lazy=lazy, absent=absent))
    (tmp_path / "modern_helper.py").write_text(HELPER)
    JOBS.to_csv(tmp_path / "jobs.csv", index=False)
    NODES.to_csv(tmp_path / "nodes.csv", index=False)
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def modern(files, tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    yield importlib.import_module("modern")
    for name in ("modern", "modern_helper"):
        sys.modules.pop(name, None)


def test_reading_a_signature_evaluates_no_annotation():
    evaluated = []

    class Plugin:
        def __init__(self, first: evaluated.append(1), *, second=2): ...

        def __call__(self, first: evaluated.append(1), *, second=2): ...

    instance = Plugin(1)
    wrapper = functools.wraps(instance.__call__)(lambda *args: None)
    for target in (Plugin, instance, instance.__call__, wrapper, functools.partial(Plugin.__call__, instance)):
        assert str(signature_of(target)) == "(first, *, second=2)"
    assert not evaluated


@pytest.mark.parametrize("isolate", [True, False])
def test_policies_run_in_every_form(modern, isolate):
    policies = {"file": "modern.py:Packs", "class": modern.Packs, "instance": modern.Packs(2.0)}
    planners = {"planner file": "modern.py:Newest", "planner": modern.Newest, "planner instance": modern.Newest()}
    results = ksched.evaluate(policies | planners, JOBS, isolate=isolate, output="out", **QUIET)
    used = results.table("pods").groupby("policy", observed=True)["node"].nunique()
    assert used[list(policies)].tolist() == [1] * 3
    assert results.table("jobs")["jct_s"].tolist() == [10] * 18


@pytest.mark.parametrize("form", ["file", "class"])
def test_models_and_metrics_run_in_every_form(modern, form):
    half, flat = {
        "file": ("modern.py:Half", "modern.py:Flat"),
        "class": (modern.Half, modern.Flat),
    }[form]
    metric = "modern.py:used_nodes" if form == "file" else modern.used_nodes
    results = ksched.evaluate(
        {"p": "default"}, JOBS, run_time={"model": half}, energy={"model": flat}, metrics=[metric], **QUIET
    )
    assert results.table("jobs")["jct_s"].tolist() == pytest.approx([20] * 3)
    summary = results.summary(["used_nodes", "energy"])
    assert summary["used_nodes"].item() == 3
    assert summary["energy"].item() == pytest.approx(3 * 22 / 1000)  # a node draws 1 Wh a second


def test_compare_runs_files_that_are_not_on_the_import_path(cli, one_seed):
    words = "compare jobs.csv --nodes nodes.csv --policy modern.py:Packs --rival none --draws 0 -j 1 -o out"
    models = "--set run_time.model=modern.py:Half --set energy.model=modern.py:Flat --metric modern.py:used_nodes"
    outcome = cli(*words.split(), *models.split(), "--no-figures")
    assert outcome.code == 0, outcome.err
    assert "warning" not in outcome.err
    assert ksched.open_results("out").table("pods", policy="Packs")["node"].nunique() == 1


@pytest.mark.parametrize("name", ["Packs", "Newest"])
def test_plugins_check_passes(cli, name):
    outcome = cli("plugins", "check", f"modern.py:{name}")
    assert (outcome.code, outcome.err) == (0, ""), outcome.out
    assert f"{name} passes all" in outcome.out


def test_plugins_list_shows_an_installed_plugin(tmp_path):
    installed = tmp_path / "modern-1.0.dist-info"
    installed.mkdir()
    (installed / "METADATA").write_text("Metadata-Version: 2.1\nName: modern\nVersion: 1.0\n")
    (installed / "entry_points.txt").write_text("[ksched.plugins]\nPacks = modern:Packs\n")
    words = [sys.executable, "-m", "ksched", "plugins", "list"]
    done = subprocess.run(words, env=os.environ | {"PYTHONPATH": str(tmp_path)}, capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (0, "")
    assert "  Packs  score" in done.stdout


def test_an_objective_takes_every_form(modern):
    with ksched.Objective(JOBS, nodes=NODES, metric=modern.used_nodes) as objective:
        outcomes = objective.map(["modern.py:Packs", modern.Packs, modern.Packs()], jobs=1)
    assert [(outcome.error, outcome.value) for outcome in outcomes] == [(None, 1)] * 3


def test_a_script_defines_its_own_policy_and_metric(tmp_path):
    """The code of a script or notebook is copied by value, with only the variables that it names."""
    calls = """
if __name__ == "__main__":
    @metric("pods", title="Pods", unit="pods", better="higher")
    def pods(run: Run) -> Array:
        return used_nodes.function(run) * len(Pair(Rule("cpu")).rule.resource) * Box(1).inner

    with ksched.Objective("jobs.csv", nodes="nodes.csv", metric=pods) as objective:
        outcome = objective(Packs())
    print(outcome.error, outcome.value)
"""
    (tmp_path / "script.py").write_text((tmp_path / "modern.py").read_text() + calls)
    done = subprocess.run([sys.executable, "script.py"], capture_output=True, text=True)
    assert done.stdout.split() == ["None", "3.0"], done.stderr


def test_the_gym_takes_every_form(modern):
    for policy in ("modern.py:Packs", modern.Packs, modern.Packs()):
        env = ksched.gym.SchedulingEnv("jobs.csv", nodes="nodes.csv", policy=policy)
        _, info = env.reset(seed=1)
        first = info["preferred"]
        *_, info = env.step(first)
        assert info["preferred"] == first
        env.close()
