"""Suite 3: its periods, tails and ceilings."""

import json
from pathlib import Path

import numpy as np
import pytest
from scipy import stats

import ksched
from ksched.benchmark import Scorecard, run_benchmark
from ksched.benchmark.measurements import Measurements
from ksched.benchmark.run import plan_scenario, run_scenarios
from ksched.benchmark.suite import Suite, load_suite
from ksched.errors import InputError
from ksched.experiments.identity import canonical_json, sha256
from ksched.experiments.inline import Inputs
from ksched.traces.edit.expression import holds
from ksched.traces.edit.jobs import job_table
from ksched.traces.named.named_workloads import DAY_S
from tests.unit.traces.named.test_named_workloads import published_files

MAIN, QUICK, HELD_OUT = (load_suite(3, stage) for stage in ("main", "quick", "held-out"))
REAL = ["philly", "kth", "openb"]


def periods(suite, name):
    return suite.scenarios[name].periods.workloads()


def card_of(mine, longest_waits):
    """Every baseline has the values 100, 200 and 400 in every scenario, and jobs run for a quarter of that."""
    measurements = {}
    for name in QUICK.scored:
        others = dict.fromkeys(QUICK.baselines(name), (100, 200, 400))
        tails = {
            "job_completion_p99": Measurements(others | {"mine": (100, 200, 400)}, {}),
            "job_wait_max": Measurements(others | {"mine": longest_waits}, {}),
        }
        measurements[name] = Measurements(others | {"mine": mine}, {}, tails=tails, nominal=(25, 50, 100))
    return Scorecard("mine", "mine", measurements, Path(), suite=QUICK)


def test_starving_a_few_jobs_shows_beside_a_better_mean():
    card = card_of((40, 100, 250), (500, 2000, 8000))
    expected = {"speedup": 2, "ceiling": 4, "job_completion_p99_speedup": 1, "job_wait_max_speedup": 0.1}
    assert card.frame.loc[0, list(expected)].to_dict() == pytest.approx(expected)
    assert {key: card.to_dict()[f"kth.{key}"] for key in expected} == pytest.approx(expected)
    # Of the 120 means of pairs of 15 log ratios, the signed-rank interval leaves out 25 at each end.
    logs = np.log([2.5, 2, 1.6] * 5)
    means = np.sort(np.add.outer(logs, logs)[np.triu_indices(15)] / 2)
    low, high = np.exp(means[[25, -26]])
    text = " ".join(str(card).split())
    assert f"mean JCT 2.00 [{low:.2f}, {high:.2f}] win p99 JCT 1.00 equal max wait 0.10 [" in text
    assert "] loss" in text
    assert "ceiling 4.00" in text
    assert max(map(len, str(card).splitlines())) <= 80


def test_a_policy_that_serves_nothing_has_no_score():
    card = card_of((np.nan,) * 3, (np.nan,) * 3)
    assert "nan" not in str(card)
    assert json.loads(json.dumps(card.to_dict(), allow_nan=False))["combined_score"] == 0


@pytest.mark.parametrize("name", REAL)
def test_held_out_periods_follow_the_others(name):
    both = periods(MAIN, name) + periods(HELD_OUT, name)
    assert len(both) == 12
    assert min(np.diff([period.first_day for period in both])) >= both[0].days
    assert periods(QUICK, name) == both[:3]


def test_baselines_are_the_strongest_of_each_kind_and_ranks_transfer():
    for name in MAIN.scored:
        baselines = HELD_OUT.baselines(name)
        assert MAIN.leader(name) in baselines
        assert [len(baselines.keys() & kind.keys()) for kind in MAIN.policies.values()] == [1, 1, 1]
    scores = [[suite.scores()[name]["score"] for name in MAIN.shipped] for suite in (MAIN, HELD_OUT)]
    assert stats.spearmanr(*scores)[0] >= 0.8


def test_without_traces_or_a_network_nothing_is_written(tmp_path, monkeypatch):
    monkeypatch.delenv("KSCHED_DATA", raising=False)
    with pytest.raises(InputError, match="download"):
        run_benchmark("BestFit", suite=3, output=tmp_path / "out", progress=False)
    assert not (tmp_path / "out").exists()


@pytest.mark.slow
def test_changed_workloads_need_a_new_version():
    plans = [plan_scenario(QUICK, name, {"default": {}}, Inputs()) for name in ("training", "analytics")]
    traces = [spec.trace["content_hash"] for plan in plans for spec in plan.selected]
    of_suite_4 = {"scenarios": {"__all__": {"workloads", "queue_policy"}}}
    written = [suite.model_dump(include={"common", "scenarios"}, exclude=of_suite_4) for suite in (MAIN, HELD_OUT)]
    assert sha256(canonical_json([traces, written]))[:12] == "62c227b7ed76"


@pytest.mark.data
@pytest.mark.slow
@pytest.mark.parametrize("name", REAL)
def test_periods_and_nodes_follow_from_the_load(name):
    both = periods(MAIN, name) + periods(HELD_OUT, name)
    model = both[0]
    published_files(model)
    jobs = job_table(ksched.load_trace(model.source).tables())
    kept = holds(model.where, jobs)
    numbers = (jobs["submit"][kept] // (model.days * DAY_S)).astype(int)
    widths = jobs["cpu" if name == "kth" else "gpus"][kept] / int(model.node_text.split()[0])
    counts = np.bincount(numbers)
    busy_nodes = np.bincount(numbers, jobs["run"][kept] * widths) / (model.days * DAY_S)
    expected = []
    for number in sorted(np.argsort(-busy_nodes * (counts <= 2000))[:12]):
        sizes = np.arange(np.ceil(widths[numbers == number].max()), 100)
        expected.append((number * model.days, counts[number], sizes[abs(busy_nodes[number] / sizes - 0.9).argmin()]))
    assert [(period.first_day, period.job_count, period.node_count) for period in both] == expected


@pytest.mark.slow
@pytest.mark.parametrize("name", ["analytics", pytest.param("openb", marks=pytest.mark.data)])
def test_the_scorecard_equals_the_tables_of_jobs_and_the_stored_scores(name, tmp_path, monkeypatch):
    if name in REAL:
        published_files(periods(QUICK, name)[0])
    monkeypatch.setattr(Suite, "baselines", lambda suite, scenario: {"default": {}})
    options = {"suite": 3, "stage": "quick", "scenarios": [name], "jobs": 1, "progress": False}
    row = run_benchmark("ShortestRemainingTime+BestFit", output=tmp_path, **options).frame.iloc[0]
    results = ksched.open_results(tmp_path / name)
    assert results.plan["focus"] == ["candidate"]
    runs = results.finished

    def typical(policy, measure):
        return stats.gmean([measure(run.table("jobs")) for run in runs if run.axes["policy"] == policy])

    for column, measure in {
        "speedup": lambda jobs: jobs["jct_s"].mean(),
        "job_completion_p99_speedup": lambda jobs: jobs["jct_s"].quantile(0.99),
        "job_wait_max_speedup": lambda jobs: jobs["wait_s"].max(),
    }.items():
        assert row[column] == pytest.approx(typical("default", measure) / typical("candidate", measure))
    assert row["ceiling"] == pytest.approx(
        typical("default", lambda jobs: jobs["jct_s"].sum() / jobs["nominal_s"].sum())
    )
    assert round(row["speedup"], 3) == QUICK.scores()["SRTF+BestFit"][name]


@pytest.mark.data
@pytest.mark.release(sampled_by="test_the_scorecard_equals_the_tables_of_jobs_and_the_stored_scores")
@pytest.mark.parametrize("name", ["philly", "kth"])
def test_the_leaders_stored_scores_reproduce(name, tmp_path):
    published_files(periods(QUICK, name)[0])
    leader = QUICK.leader(name)
    policies = {name: {"default": {}, leader: QUICK.shipped[leader]}}
    measured = run_scenarios(QUICK, policies, tmp_path, jobs=1, progress=False)[name]
    assert round(measured.speedup(leader), 3) == QUICK.scores()[leader][name]


@pytest.mark.slow
def test_equal_policies_rarely_get_a_verdict_although_scenarios_differ_in_noise():
    random = np.random.default_rng(1)
    noise = np.repeat([0.01, 0.03, 0.1, 0.2, 0.4], 6)
    verdicts = []
    for _ in range(600):
        first, second = 1000 * np.exp(noise * random.exponential(size=(2, len(noise))))
        verdict, _, _ = Measurements({"first": first, "second": second}, {}).judge("first", "second")
        verdicts.append(verdict in ("win", "loss"))
    assert 0.02 < np.mean(verdicts) < 0.07
