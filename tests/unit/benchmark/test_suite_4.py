"""Benchmark suite 4, which scores placement."""

import math

import numpy as np
import pytest

from ksched.benchmark import run_benchmark
from ksched.benchmark.bounds import most_allocated
from ksched.benchmark.measurements import Measurements
from ksched.benchmark.run import fitting_suite, run_scenarios
from ksched.benchmark.scorecard import Scorecard
from ksched.benchmark.suite import load_suite
from ksched.errors import InputError
from ksched.experiments.study.defaults.model import _OVERHEAD, RESUMING
from ksched.traces.download.data_sets import data_set_of

MAIN, QUICK, HELD_OUT = (load_suite(4, stage) for stage in ("main", "quick", "held-out"))


def test_the_held_out_stage_shares_no_workload_with_the_main_one():
    main, held_out = (set(stage.scenarios["openb"].workloads) for stage in (MAIN, HELD_OUT))
    assert (len(main), len(held_out), len(main | held_out)) == (5, 12, 17)
    assert all(data_set_of(*name.split(":")).trace_name == name for name in main | held_out)
    main_draws, later_draws = (stage.scenarios["mixed"].experiment["axes"]["seed"] for stage in (MAIN, HELD_OUT))
    assert max(main_draws) < min(later_draws)
    assert "philly" not in HELD_OUT.scenarios


@pytest.mark.parametrize("stage", [MAIN, QUICK], ids=lambda stage: stage.stage)
def test_random_placement_is_clearly_behind_in_every_scenario(stage):
    scores = stage.scores()
    assert scores["Random"]["score"] <= 0.8 * scores[stage.leader()]["score"]
    for scenario in stage.scored:
        assert scores["Random"][scenario] <= 0.9 * scores[stage.leader(scenario)][scenario]
        assert "FGD" in stage.baselines(scenario)


@pytest.mark.parametrize(
    ("requests", "required", "allocated"),
    [([600, 600, 600], 0, 1200), ([600, 600, 400, 2000], 0, 2000), ([600, 600, 400, 2000], 2, 1600)],
)
def test_the_bound_packs_devices(requests, required, allocated):
    assert most_allocated(np.array(requests), required, devices=2) == pytest.approx(allocated)


def test_there_is_no_bound_if_the_required_pods_do_not_fit():
    assert math.isnan(most_allocated(np.array([600, 600, 600]), 3, devices=2))


def test_the_fitting_suite_follows_from_what_a_policy_decides():
    assert fitting_suite({"score": {"BestFit": 1}, "filter": ["GpuShare"]}) == 4
    assert fitting_suite({"score": {"BestFit": 1}, "plugins": ["ShortestJobFirst"]}) == 3


def test_a_job_policy_is_refused_before_any_run(tmp_path):
    with pytest.raises(InputError, match="orders jobs"):
        run_benchmark("ShortestJobFirst", suite=4, scenarios=["mixed"], output=tmp_path / "out")
    assert not (tmp_path / "out").exists()


def test_a_comparison_charges_what_the_benchmark_does():
    assert load_suite(3).common["job_overheads"] == dict.fromkeys(RESUMING, _OVERHEAD)


def test_a_scorecard_shows_each_value_beside_its_bound(tmp_path):
    measured = Measurements({"default": [8.0, 8.0], "mine": [4.0, 4.0]}, {}, nominal=[2.0, 2.0])
    card = Scorecard("mine", "mine", {"openb": measured}, tmp_path, suite=QUICK)
    assert "openb (bound) 2.0% mine 4.0% default 8.0% 2.00" in " ".join(str(card).split())
    assert card.to_dict()["openb.ceiling"] == pytest.approx(4)


@pytest.mark.slow
def test_a_stored_score_can_be_reproduced(tmp_path):
    policies = {"mixed": {name: QUICK.shipped[name] for name in ("default", "BestFit")}}
    measured = run_scenarios(QUICK, policies, tmp_path, jobs=1, progress=False)["mixed"]
    assert measured.speedup("BestFit") == pytest.approx(QUICK.scores()["BestFit"]["mixed"], abs=0.001)
