"""The queue policies keep their definitions on random scenarios, and each invariant catches a planted bug."""

import numpy as np
import pytest

from tests.combinations.test_planted_bugs import Bug, do_nothing, plant, report_early_ends

from .invariants import INVARIANTS
from .runner import check
from .scenarios import CHOICES, DISCIPLINES, draw_features, draw_scenario

pytestmark = pytest.mark.slow

SEEDS = [*range(9), 13]
EQUAL_PODS = [106, 362, 10748, 20962]
"""Seeds with rare situations, which unequal gangs or speeds would remove."""
PLAN = "ksched.framework.JobPlan"
EASY = "ksched_plugins.backfilling.easy"
BOOKINGS = "ksched_plugins.backfilling.bookings.Bookings"


@pytest.mark.parametrize("seed", SEEDS)
def test_a_policy_keeps_its_definition_on_both_paths(seed):
    assert check(draw_scenario(seed)) == {}


@pytest.mark.parametrize("seed", EQUAL_PODS)
def test_a_policy_keeps_its_definition_with_equal_pods(seed):
    features = tuple(feature for feature in draw_features(seed) if feature not in ("unequal_gangs", "speeds"))
    assert check(draw_scenario(seed, features)) == {}


@pytest.mark.parametrize(
    "features",
    [
        "easy gangs speeds",
        "easy unequal_gangs selectors",
        "easy_sjf gangs unequal_gangs shared_gpus speeds",
        "fcfs unequal_gangs",
    ],
)
def test_a_job_that_may_start_beside_gangs_does_start(features):
    for seed in range(6):
        assert check(draw_scenario(seed, tuple(features.split())), both_paths=False) == {}, seed


def test_the_seeds_cover_every_feature():
    drawn = {feature for seed in SEEDS + EQUAL_PODS for feature in draw_features(seed)}
    assert drawn == {*DISCIPLINES, *(feature for choice in CHOICES for feature in choice if feature)}


@pytest.mark.release(sampled_by="test_a_policy_keeps_its_definition_on_both_paths")
@pytest.mark.sample(0, release=30)
@pytest.mark.parametrize("seed", range(400))
def test_many_seeds(seed):
    assert check(draw_scenario(seed)) == {}


def block_the_queue(original, plan, *args, **keys):
    return original(plan, head_of_line=True)


def ignore_the_reservation(original, bookings, row):
    return bookings._places.start(row)


def start_anywhere(original, plan, row, *reservation):
    return plan.start(row)


def suspend_each_once(original, plan, order, **keys):
    suspensions = plan.memory("suspensions")
    victims = (plan.sizes > 0) & (suspensions == 0)
    suspensions += victims
    original(plan, order, **keys)
    plan.suspend(victims)


def start_before_ranking(original, plan, order, **keys):
    plan.repeat()
    return original(plan, np.sort(order)) or original(plan, order, **keys)


BUGS = [
    Bug("feasible", "fifo", "ksched.runs.direct.loop.table_jobs.TableJobs.results", report_early_ends),
    Bug("not_idle", "sjf", f"{PLAN}.fill_in_order", block_the_queue),
    Bug("not_overtaken", "own gangs", "ksched.framework.jobs.guesses.Guesses.rely", do_nothing),
    Bug("head_not_delayed", "easy shared_gpus", f"{EASY}._start_beside", start_anywhere),
    Bug("backfilled", "easy", f"{EASY}._start_beside", do_nothing),
    Bug("reservations_kept", "conservative", f"{BOOKINGS}.start_as_promised", ignore_the_reservation),
    Bug("not_preempted_in_vain", "srt", f"{PLAN}.fill", suspend_each_once),
    Bug("not_preempted_at_start", "srt", f"{PLAN}.fill", start_before_ranking),
]


@pytest.mark.parametrize("bug", BUGS, ids=lambda bug: bug.invariant)
@pytest.mark.sample(4)
def test_a_planted_bug_is_caught(monkeypatch, bug):
    plant(monkeypatch, bug)
    scenarios = (draw_scenario(seed, tuple(bug.features.split())) for seed in range(20))
    assert any(bug.invariant in check(scenario, both_paths=False) for scenario in scenarios)


def test_every_invariant_has_a_planted_bug():
    assert {bug.invariant for bug in BUGS} == {invariant.__name__ for invariant in INVARIANTS}
