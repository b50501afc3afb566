"""A run without stored decisions gives the answers of one that counted them."""

from __future__ import annotations

import os

import numpy as np
import pytest

import ksched
from ksched.errors import InputError
from ksched.experiments import load_experiment
from ksched.experiments.inspection import divergence
from ksched.experiments.inspection.recorded_choices import recall
from ksched.experiments.inspection.reopen import find_run
from ksched.experiments.plan import make_plan
from tests.unit.experiments.small import S, experiment_file, make_trace

pytestmark = pytest.mark.slow


class RejectsByEnvironment:
    name = "RejectsByEnvironment"

    def filter(self, cycle, pod, nodes):
        return np.full(len(nodes), pod.name != os.environ.get("REJECTED_POD"))


POLICIES = {"spread": {}, "pack": {"score": {"BestFit": 1}, "filter": [f"{__name__}:RejectsByEnvironment"]}}
SIDES = {"policy": "pack"}, {"policy": "spread"}


def run(folder, decisions):
    sizes = [1, 1, 2, 1, 2, 2, 1, 3, 1, 2]
    pods = [{"t_submit": 10 * i * S, "run_us": 45 * S, "cpu_milli": 1e3 * size} for i, size in enumerate(sizes)]
    make_trace(folder, pods, [{"cpu_milli": 2000.0}] * 2)
    replay = {"mode": "timestamp", "expand": "pods", "decisions": decisions, "unfit_jobs": "wait"}
    trace = {"path": "trace", "replay": replay}
    path = experiment_file(folder, trace=trace, baseline={"policy": "spread"}, axes={"policy": POLICIES, "seed": [1]})
    ksched.run_experiment(path, folder / "out", jobs=1)
    return folder / "out"


@pytest.fixture(scope="module")
def counted(tmp_path_factory):
    return run(tmp_path_factory.mktemp("counted"), "counted")


@pytest.fixture(scope="module")
def none(tmp_path_factory):
    return run(tmp_path_factory.mktemp("none"), "none")


def test_decisions_are_recovered_as_far_as_asked(counted, none):
    stored, found = find_run(counted, axes=SIDES[1]).rows("decisions"), find_run(none, axes=SIDES[1])
    assert found.rows("decisions") == []
    assert recall(found).rows("decisions") == stored
    assert [row["t_us"] for row in recall(found, 10 * S).rows("decisions")] == [0, 10 * S, 20 * S]
    assert found.facts["attempts"] == sum(row["count"] for row in stored) > len(stored)
    assert found.directory.timing(found.run_id)["decisions_per_s"] > 0


@pytest.mark.parametrize("pod", ["w2", "w7"])
def test_explain_and_life(counted, none, pod):
    expected, found = (ksched.explain_run(each, pod, policy="spread") for each in (counted, none))
    assert (found.answer, found.rejections().to_dict()) == (expected.answer, expected.rejections().to_dict())
    assert [note.split("(run")[0] for note in found.notes] == [note.split("(run")[0] for note in expected.notes]
    expected, found = (ksched.life(each, pod, policy="spread") for each in (counted, none))
    assert found.table.equals(expected.table)
    assert not found.notes


def test_diff_and_first_divergence(counted, none):
    expected, found = (ksched.diff(*SIDES, results=each, count=1) for each in (counted, none))
    assert (found.differing, found.decisions, found.counts) == (expected.differing, expected.decisions, expected.counts)
    (expected,), (found,) = (ksched.divergences(each) for each in (counted, none))
    assert found["rows"]
    assert found == expected | {name: found[name] for name in ("run", "baseline_run")}


def test_a_late_divergence_comes_from_the_pods(counted, none, monkeypatch):
    monkeypatch.setattr(divergence, "MAX_PODS", 1)
    monkeypatch.setattr(divergence, "recall", None)
    (expected,), (found,) = ksched.divergences(counted), ksched.divergences(none, SIDES[1])
    for name in ("pod", "time_us", "node", "baseline_node", "decisions"):
        assert found[name] == expected[name]
    assert (found["decision"], list(found["rows"])) == (None, [])


def test_a_session_goes_back_to_an_attempt(counted, none):
    session = ksched.open_run(none, policy="spread")
    assert session.finish()["decisions"].equals(ksched.open_run(counted, policy="spread").finish()["decisions"])
    assert (session.run_to(pod="w7", attempt=2).pod, session.attempt) == ("default/w7", 2)


def test_another_schedule_is_noticed_from_where_it_differs(none, monkeypatch):
    monkeypatch.setenv("REJECTED_POD", "w2")
    assert len(ksched.explain_run(none, "w1", policy="pack").notes) == 1
    stored = ksched.explain_run(none, "w4", policy="pack")
    pods = ksched.open_results(none).table("pods", policy="pack").set_index("pod")
    assert stored.decision.node == pods["node"]["default/w4"]
    assert "default/w2 is not bound, but was bound to" in stored.notes[-2]
    assert "decisions: counted" in stored.notes[-1]
    with pytest.raises(InputError, match="schedule differs"):
        ksched.open_run(none, policy="pack").finish()
    assert "attempts are not shown" in ksched.life(none, "w4", policy="pack").notes[-1]
    found = ksched.diff(*SIDES, results=none)
    assert found.differing is None
    assert "schedule differs" in found.notes[0]
    assert found.counts["on_another_node"]


def test_an_external_scheduler_is_refused(tmp_path):
    make_trace(tmp_path, [{}])
    trace = {"path": "trace", "replay": {"mode": "timestamp", "decisions": "none"}}
    with pytest.raises(InputError, match="decisions: none"):
        make_plan(load_experiment(experiment_file(tmp_path, trace=trace, policy={"command": ["true"]})))


def test_the_attempts_of_pods_with_one_name_are_not_added_up(tmp_path):
    make_trace(tmp_path, [{"run_us": 900 * S}], [{}, {}])
    faults = {"schedule": [{"at": "10s", "for": "1h", "node_crash": {"node": "n0"}}]}
    trace = {"path": "trace", "replay": {"mode": "timestamp", "expand": "pods", "decisions": "counted"}}
    path = experiment_file(tmp_path, trace=trace, faults=faults, axes={"policy": {"first": "FirstFit"}, "seed": [1]})
    ksched.run_experiment(path, tmp_path / "out", jobs=1)
    assert [row["attempt"] for row in find_run(tmp_path / "out").rows("decisions")] == [1, 1]
    with pytest.raises(InputError, match=r"(?s)no attempt 2 .*the highest is 1, since each of the 2 pods"):
        ksched.explain_run(tmp_path / "out", "w0", attempt=2)
    assert ksched.explain_run(tmp_path / "out", "w0", attempt=1).decision.node == "n0"
    assert ksched.explain_run(tmp_path / "out", "w0").decision.node == "n1"
