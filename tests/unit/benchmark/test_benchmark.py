"""The benchmark's suite, verdicts and cache."""

import json
import math
import os
from pathlib import Path

import pytest

from ksched.benchmark import Scorecard, run_benchmark
from ksched.benchmark.measurements import Measurements
from ksched.benchmark.run import plan_scenario
from ksched.benchmark.suite import Suite, load_suite
from ksched.errors import InputError
from ksched.experiments.identity import canonical_json, sha256
from ksched.experiments.inline import Inputs
from ksched.report.analysis.measures import Measures, PolicyRecord
from ksched.report.analysis.work import Work

SUITE = load_suite()
STAGES = [load_suite(version, stage) for version, stages in SUITE.stages.items() for stage in stages]


def card(values, work=1.0):
    done = {"default": PolicyRecord({"1": Measures()}), "mine": PolicyRecord({"1": Measures(Work(work, work))})}
    measured = Measurements({"default": [100, 200, 400] * 2, "mine": values * 2}, done)
    return Scorecard("mine", "mine", dict.fromkeys(SUITE.scored, measured), Path())


@pytest.mark.parametrize(
    ("values", "work", "verdict", "score"),
    [
        ([50, 101, 198], 1, "win", 2),
        ([200, 404, 792], 1, "loss", 0.5),
        ([50, 200, 800], 1, "n.s.", 1),
        ([100, 200, 400], 1, "equal", 1),
        ([50, 101, 198], 0.9, "less work", math.nan),
        ([50, math.nan, 198], 1, "less work", math.nan),
    ],
)
def test_verdict_and_score(values, work, verdict, score):
    scorecard = card(values, work)
    assert set(scorecard.frame["verdict"]) == {verdict}
    assert scorecard.score == pytest.approx(score, rel=1e-3, nan_ok=True)
    assert "nan" not in str(scorecard)
    plain = json.loads(json.dumps(scorecard.to_dict(), allow_nan=False))
    assert plain["combined_score"] == pytest.approx(0 if math.isnan(score) else score, rel=1e-3)
    assert ("error" in plain) == math.isnan(score)


def test_a_public_trace_is_judged_by_its_whole_replay():
    assert all(
        one.experiment["trace"]["replicates"] == {"windows": 8} for one in SUITE.scenarios.values() if one.public_trace
    )
    # Holding the first window's jobs halves the times of the others: the geometric mean would be a speed-up.
    values, whole = {"default": [100] * 4, "mine": [700, 50, 50, 50]}, {"default": 100, "mine": 212.5}
    measured = Measurements(values, {}, whole)
    row = Scorecard("mine", "mine", {"kth": measured}, Path()).frame.iloc[0]
    assert (row["speedup"], row["value"], row["verdict"]) == (100 / 212.5, 212.5, "no CI")


@pytest.mark.parametrize("suite", STAGES, ids=lambda suite: suite.title)
def test_stored_scores_cover_the_suite(suite):
    first = suite.first_stage.scores()
    assert list(first) == list(SUITE.shipped) or suite.version < SUITE.version
    assert list(suite.scores()[suite.leader()]) == ["score", *suite.scored]
    for name in suite.scored:
        scores = {policy: row[name] or 0 for policy, row in first.items()}
        assert max(scores[policy] for policy in suite.baselines(name)) == max(scores.values())


def test_suite_1_keeps_its_released_scores():
    assert sha256(load_suite(1).scores_file.read_text())[:12] == "2be465ecf37a"
    with pytest.raises(InputError, match="no stage 'quick'"):
        run_benchmark("BestFit", suite=1, stage="quick")


def test_public_traces_are_skipped_without_their_files(tmp_path):
    assert SUITE.select((), tmp_path) == SUITE.scored
    with pytest.raises(InputError, match="gangs"):
        SUITE.select(["gang"], None)


@pytest.mark.slow
def test_changed_workloads_need_a_new_version():
    def traces(suite, names):
        plans = [plan_scenario(suite, name, {"default": {}}, Inputs()) for name in names]
        return [spec.trace["content_hash"] for plan in plans for spec in plan.selected]

    written = [(suite.common, [(one.metric, one.experiment) for one in suite.scenarios.values()]) for suite in STAGES]
    assert sha256(canonical_json([traces(SUITE.first_stage, SUITE.scored), written]))[:12] == "ba9760d90839"
    main, held_out = (traces(load_suite(2, stage), ["gangs"]) for stage in ("main", "held-out"))
    assert len({*main, *held_out}) == 12


@pytest.mark.slow
def test_under_a_time_limit_a_crash_fails_only_the_policy(tmp_path, monkeypatch):
    # Each draw would start and crash two workers.
    suite = load_suite(stage="quick")
    one_draw = suite.stages[suite.version]["quick"].model_copy(update={"draws": 1})
    suite = suite.model_copy(update={"scenarios": {"gangs": one_draw.applied(suite.scenarios["gangs"])}})
    monkeypatch.setattr("ksched.benchmark.run.load_suite", lambda *_: suite)
    monkeypatch.setattr("ksched.benchmark.run.cache_directory", lambda: tmp_path / "cache")

    class Crashes:
        name = "Crashes"

        def score(self, cycle, pod, nodes):
            os._exit(1)

    with pytest.raises(InputError, match="crashed"):
        run_benchmark(Crashes, stage="quick", scenarios=["gangs"], time_limit=30, output=tmp_path, jobs=1)


@pytest.mark.slow
def test_a_time_limit_ends_a_policy_that_loops(tmp_path, monkeypatch):
    class Loops:
        name = "Loops"

        def score(self, cycle, pod, nodes):
            while True:
                pass

    monkeypatch.setattr(Suite, "baselines", lambda suite, scenario: {})
    monkeypatch.setitem(SUITE.first_stage.scenarios["gangs"].experiment, "axes", {"seed": [1]})
    with pytest.raises(InputError, match="time limit of 1 s"):
        run_benchmark(Loops, stage="quick", scenarios=["gangs"], time_limit=1, output=tmp_path, jobs=1, progress=False)


@pytest.mark.slow
def test_stored_scores_reproduce_and_baselines_are_cached(tmp_path, monkeypatch):
    class RefuseLarge:
        name = "RefuseLarge"

        def filter(self, cycle, pod, nodes):
            return {"too large": nodes.allocatable("cpu") > 0} if pod.request("cpu") > 20_000 else None

    monkeypatch.setenv("KSCHED_CACHE", str(tmp_path / "cache"))
    options = {"stage": "quick", "scenarios": ["shared-gpus"], "jobs": 1, "progress": False}
    first = run_benchmark("FirstFit", output=tmp_path / "a", **options)
    assert round(first.frame["speedup"][0], 3) == SUITE.first_stage.scores()["FirstFit"]["shared-gpus"]
    second = run_benchmark(RefuseLarge, output=tmp_path / "b", **options)
    assert set(second.frame["verdict"]) == {"less work"}
    assert len(list(second.directory.glob("*/timing/*"))) == 6  # only simulated runs are timed
