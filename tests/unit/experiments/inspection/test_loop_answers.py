"""The table loop explains only the attempts that were asked for, and only on the nodes' stored state."""

import pandas as pd
import pytest

import ksched
from ksched.experiments.inspection.queries import LoopAnswers
from ksched.experiments.inspection.reopen import find_run
from ksched.experiments.inspection.specs import spec_of

pytestmark = pytest.mark.slow

S = 1_000_000


@pytest.fixture
def run(tmp_path):
    """The last job is tried at 2 s, and starts at 10 s, when the first one ends."""
    jobs = pd.DataFrame({"job": ["first", "long", "last"], "submit_s": [0, 1, 2], "run_s": [10, 50, 5], "cpu": 1})
    nodes = pd.DataFrame({"name": ["a"], "cpu": 2})
    keys = {"replay": {"expand": "pods"}, "defaults": "fixed", "jobs": 1, "progress": False}
    ksched.evaluate(["default"], jobs, nodes=nodes, output=tmp_path / "out", **keys)
    return find_run(tmp_path / "out")


def explained(run, *times_s):
    answers = LoopAnswers(run, [("default/last", time_s * S) for time_s in times_s])
    answers.replay(spec_of(run))
    return {attempt: answer.explanation.decision.node for (_, attempt), answer in answers.found.items()}


def test_only_the_attempts_at_the_wanted_times_are_explained(run):
    assert explained(run, 10) == {2: "a"}
    assert explained(run, 2, 10) == {1: None, 2: "a"}


@pytest.mark.parametrize(("pod", "end_s"), [("default/long", 5), ("default/first", 20)], ids=["more", "fewer"])
def test_nodes_with_other_pods_than_the_stored_ones_explain_nothing(run, pod, end_s):
    pods = pd.read_parquet(run.folder / "pods.parquet")
    pods.loc[pods["pod"] == pod, "t_end_us"] = end_s * S
    pods.to_parquet(run.folder / "pods.parquet")
    assert explained(run, 10) == {}
