"""Runs warn of likely mistakes in a user's plugins, and only of those."""

import numpy as np
import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.framework.diagnostics.mistakes import misspelt
from ksched.framework.diagnostics.plugin_watch import ScoreRange

JOBS = [{"submit": at, "run": 20, "cpu": 1 + at % 3, "mem_gb": 1} for at in range(12)]
NODES = [{"name": name, "cpu": 4, "mem_gb": 16} for name in "abc"]
SOURCE = """
import numpy as np
from ksched.framework import MinMaxNormalizer
from ksched_plugins.queues.job_order import JobOrder

class Share:
    name = "Share"
    def score(self, cycle, pod, nodes):
        return nodes.requested("cpu") / np.maximum(nodes.allocatable("cpu"), 1)

class Cached(Share):
    node_local = True

class Scaled(Share):
    normalizer = MinMaxNormalizer()

class Halved(Share):
    def normalize_score(self, cycle, pod, scores):
        return scores / 2

class Misspelt(Scaled):
    def plan_job(self, plan, jobs, nodes):
        pass

class Rank(JobOrder):
    name = "Rank"
    def rank(self, pod, ran_s):
        return float("nan")

class Key:
    name = "Key"
    def queue_sort_key(self, pod, queued_at):
        return (np.nan, queued_at)

class Offset(Share):
    def score(self, cycle, pod, nodes):
        return 10 * pod.request("cpu") // 1000 + 0.9 * super().score(cycle, pod, nodes)

class CachedOffset(Offset):
    node_local = True

class Clock(Share):
    def score(self, cycle, pod, nodes):
        return cycle.now // 10**9 % 90 + 0.9 * super().score(cycle, pod, nodes)

class Points(Share):
    node_local = True
    def score(self, cycle, pod, nodes):
        return 50 * super().score(cycle, pod, nodes) + nodes.column("wear")
"""


@pytest.fixture
def source(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "mine.py").write_text(SOURCE)


def printed_warnings(capsys):
    return [line for line in capsys.readouterr().err.splitlines() if line.startswith("warning: plugin")]


@pytest.mark.parametrize(
    ("calls", "is_mistake"),
    [
        ([[0.25], [0.5]], True),
        ([[0.5], [1]], True),
        ([[0.0, 0.5, 1.0]], True),
        ([[50.1, 50.9]], True),
        ([[0.5, 0.5], [0.5]], False),
        ([[0.3, 0.1 + 0.2]], False),
        ([[0.0, 1.0]], False),
        ([[0.1, 0.2], [100]], False),
        ([[]], False),
    ],
)
def test_only_scores_that_differ_by_fractions_alone_are_a_mistake(calls, is_mistake):
    scores = ScoreRange()
    for call in calls:
        scores.add(np.array(call))
    assert (scores.mistake(object, "score") is not None) == is_mistake


def test_a_typo_is_told_from_a_helper():
    class Plugin:
        def pre_fliter(self, cycle, pod): ...
        def scores(self): ...
        def filter_by(self, cycle, pod, nodes): ...
        def reserves(self, cycle, pod, node): ...

        @property
        def total(self):
            return sum(self.reserves(None, None, node) for node in "ab")

    assert [text.split()[0] for text in misspelt(Plugin)] == ["pre_fliter"]


@pytest.mark.sample(2)
@pytest.mark.slow
@pytest.mark.parametrize(
    ("plugin", "expected"),
    [
        ("Misspelt", "did you mean plan_jobs"),
        ("Rank", "rank (mine.py:27) returned NaN"),
        ("Key", "queue_sort_key (mine.py:32) returned NaN"),
    ],
)
def test_evaluate_warns_once_also_of_reused_runs(source, capsys, plugin, expected):
    for _ in range(2):
        ksched.evaluate([f"mine.py:{plugin}"], JOBS, nodes=NODES, seed=[1, 2], output="out")
        (warning,) = printed_warnings(capsys)
        assert expected in warning


@pytest.mark.slow
@pytest.mark.parametrize(
    ("plugin", "expected"), [("Share", "multiply by 100"), ("Cached", "multiply by 100"), ("Halved", "mine.py:18")]
)
def test_evaluate_refuses_scores_that_are_cut_to_zero(source, plugin, expected):
    with pytest.raises(InputError, match=expected):
        ksched.evaluate([f"mine.py:{plugin}"], JOBS, nodes=NODES)


@pytest.mark.slow
@pytest.mark.parametrize("plugin", ["Offset", "CachedOffset", "Clock"])
def test_a_term_that_all_nodes_share_does_not_hide_scores_that_are_cut(source, plugin):
    with pytest.raises(InputError, match="spread them from 0 to 100"):
        ksched.evaluate([f"mine.py:{plugin}"], JOBS, nodes=NODES)


@pytest.mark.slow
def test_cached_scores_count_together_although_each_call_has_one_node(source):
    # Only the last job meets a node in use. By then, not every decision is checked with a call for all nodes.
    submissions = [*range(0, 750, 30), 721]
    jobs = [JOBS[0] | {"submit": at} for at in submissions]
    nodes = [{"name": f"n{number}", "cpu": 4, "mem_gb": 16, "wear": number / 50} for number in range(40)]
    pods = ksched.evaluate(["mine.py:Points"], jobs, nodes=nodes, replay={"mode": "timestamp"}).table("pods")
    assert pods["node"].tail(2).nunique() == 1


@pytest.mark.slow
def test_a_search_over_such_scores_names_the_fix(source, tmp_path):
    (tmp_path / "e.yaml").write_text(
        "name: e\ntrace: {generate: {nodes: 6, pods: 40}}\n"
        "axes: {policy: {default: {}, mine: {score: {'mine.py:Share': '${w}'}}}}\n"
        "tune: {trials: 1, arguments: {w: {from: 1, to: 3}}, goal: nodes_in_use_mean, train: {seed: [11]}}"
    )
    with pytest.raises(InputError, match="multiply by 100"):
        ksched.tune(tmp_path / "e.yaml", tmp_path / "out", jobs=1)


@pytest.mark.slow
def test_an_objective_gives_such_scores_no_value(source):
    with ksched.Objective(JOBS, nodes=NODES) as objective:
        refused, scaled = objective.map(["mine.py:Share", "mine.py:Scaled"], jobs=1)
    assert "multiply by 100" in refused.error and not refused.metrics
    assert not scaled.error


@pytest.mark.slow
@pytest.mark.parametrize(("plugin", "nodes"), [("Scaled", NODES), ("Share", NODES[:1])])
def test_fractions_that_lose_no_decision_do_not_warn(source, capsys, plugin, nodes):
    ksched.evaluate([f"mine.py:{plugin}"], JOBS, nodes=nodes)
    assert printed_warnings(capsys) == []


@pytest.mark.slow
def test_capacity_warns(source):
    result = ksched.capacity(["mine.py:Misspelt"], JOBS, nodes=NODES, target="job_wait_mean<=10s", seed=1, jobs=1)
    assert repr(result).count("did you mean plan_jobs") == 1


@pytest.mark.slow
def test_an_objective_returns_each_warning_and_prints_it_once(source, capsys):
    with ksched.Objective(JOBS, nodes=NODES) as objective:
        outcomes = objective.map(["mine.py:Misspelt", "mine.py:Misspelt", "BestFit"], jobs=1)
    assert [len(outcome.warnings) for outcome in outcomes] == [1, 1, 0]
    assert printed_warnings(capsys) == [f"warning: {outcomes[0].warnings[0]}"]


@pytest.mark.slow
def test_the_plugin_check_finds_a_nan_rank(source):
    assert "returned NaN" in CliRunner().invoke(app, ["plugins", "check", "mine.py:Rank"]).output


@pytest.mark.slow
def test_compare_prints_a_warning_once_with_new_and_with_reused_runs(source, tmp_path):
    (tmp_path / "e.yaml").write_text(
        "name: e\nseed: 1\nfigures: false\ntrace: {generate: {nodes: 6, pods: 40}}\n"
        "axes: {policy: {default: {}, mine: {score: {'mine.py:Misspelt': 1}}}}"
    )
    for is_new in (True, False):
        output = " ".join(
            CliRunner().invoke(app, ["compare", "e.yaml", "-j", "1"], catch_exceptions=False).output.split()
        )
        assert output.count("did you mean plan_jobs") == 1
        assert ("checking Share on synthetic pods" in output) == is_new
