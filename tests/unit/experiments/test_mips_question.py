"""A study asks whether unequal MIPS beside run times are speeds, and both of its answers work as written."""

import re
import shlex

import pandas as pd
import pytest
import yaml
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.traces import from_jobs

pytestmark = pytest.mark.slow

JOBS = pd.DataFrame({"submit_s": [0, 0], "run_s": 120, "cpu": 1})
NODES = pd.DataFrame({"name": ["slow", "fast"], "cpu": 1, "Host MIPS": [1500, 4500]})
RUN_TIMES = ([40, 120], [120, 120])
"""If the MIPS are speeds, and if they are ignored."""
KEYS = {"jobs": 1, "progress": False}


def run_times(results):
    jobs = results.table("jobs", policy="default")
    return sorted(jobs["jct_s"] - jobs["wait_s"])


def evaluate(policy="MostAllocated", nodes=NODES, **keys):
    return ksched.evaluate({"default": {}, "mine": policy}, JOBS, nodes=nodes, baseline="default", **KEYS, **keys)


@pytest.fixture
def tables(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    JOBS.to_csv("jobs.csv", index=False)
    NODES.to_csv("nodes.csv", index=False)


def compare(*words):
    done = CliRunner().invoke(app, ["compare", *words, "-j", "1", "--no-figures", "-o", "out"])
    if done.exception is not None:
        raise done.exception


def question(ask):
    with pytest.raises(InputError, match="differ in Host MIPS") as refusal:
        ask()
    return refusal.value.hint


def test_both_flags_answer_it(tables):
    words = ["jobs.csv", "--nodes", "nodes.csv", "--policy", "MostAllocated", "--baseline", "default"]
    words += ["--rival", "none", "--draws", "0"]
    hint = question(lambda: compare(*words))
    flags = re.findall(r"""--[\w-]+ ["'].+?["']""", hint)
    for flag, expected in zip(flags, RUN_TIMES, strict=True):
        compare(*words, *shlex.split(flag))
        assert run_times(ksched.open_results("out")) == pytest.approx(expected)


def test_both_keys_answer_it(tables, tmp_path):
    def study(more):
        trace = {"jobs": "jobs.csv", "nodes": "nodes.csv"} | more
        axes = {"policy": {"default": {}, "mine": "MostAllocated"}}
        keys = {"name": "mips", "trace": trace, "axes": axes, "baseline": {"policy": "default"}}
        (tmp_path / "mips.yaml").write_text(yaml.safe_dump(keys))
        compare("mips.yaml")

    hint = question(lambda: study({}))
    for key, expected in zip(re.findall("`(.+?)`", hint), RUN_TIMES, strict=True):
        study(yaml.safe_load(key))
        assert run_times(ksched.open_results("out")) == pytest.approx(expected)


def test_both_keywords_answer_it():
    hint = question(evaluate)
    for keyword, expected in zip(re.findall("`(.+?)`", hint), RUN_TIMES, strict=True):
        name, _, value = keyword.partition("=")
        assert run_times(evaluate(**{name: yaml.safe_load(value)}).results) == pytest.approx(expected)


class Fastest:
    name = "Fastest"

    def score(self, cycle, pod, nodes):
        return nodes.column("Host MIPS") / 45


@pytest.mark.parametrize(
    "settled",
    [
        {"policy": Fastest},
        {"nodes": NODES.assign(**{"Host MIPS": 1000})},
        {"nodes": NODES.assign(speed=1)},
        {"node_columns": {"mips": ""}},
    ],
    ids=["read by the policy", "equal", "beside speeds", "no meaning"],
)
def test_there_is_no_question(settled):
    assert run_times(evaluate(**settled).results) == pytest.approx([120, 120])


def test_the_import_only_offers_the_speeds():
    assert any("nodes.mips=Host MIPS" in note for note in from_jobs(JOBS, NODES).manifest.notes)


def test_a_selector_reads_it_too():
    jobs = JOBS.assign(node_selector=["mips=1500", None])
    nodes = NODES.rename(columns={"Host MIPS": "mips"})
    result = ksched.evaluate({"default": {}}, jobs, nodes=nodes, **KEYS)
    assert run_times(result.results) == pytest.approx([120, 120])
