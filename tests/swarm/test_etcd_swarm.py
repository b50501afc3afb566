"""Histories under random faults hold what etcd promises, and mistakes made on purpose are noticed.

Ten thousand seeds: ``python -m ksched.testing.verify.etcd_swarm --seeds 0:10000``.
"""

from __future__ import annotations

import pytest

from ksched.testing.verify.etcd_mutations import MUTATIONS, Mutation, hunt
from ksched.testing.verify.etcd_scenarios import SCENARIOS, Scenario
from ksched.testing.verify.etcd_swarm import run
from ksched.testing.verify.swarm import violation_of

SEEDS_PER_TEST = 25


@pytest.mark.parametrize("first", range(0, 200, SEEDS_PER_TEST))
@pytest.mark.slow
@pytest.mark.sample(1)
def test_nothing_etcd_promises_is_broken(first: int) -> None:
    broken = {
        seed: str(outcome.violation)
        for seed in range(first, first + SEEDS_PER_TEST)
        if (outcome := run(seed)).violation is not None
    }
    assert broken == {}


@pytest.mark.slow
def test_a_seed_gives_the_same_history_every_time() -> None:
    assert run(3).digest == run(3).digest != run(4).digest


@pytest.mark.slow
def test_the_swarm_really_makes_trouble() -> None:
    counts = run(1).counts + run(2).counts
    assert counts["faults"] > 20
    assert counts["elections"] > 2
    assert counts["requests"] > 100
    assert counts["unanswered"] > 10


@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda scenario: scenario.claim)
def test_a_scenario_ends_well(scenario: Scenario) -> None:
    assert violation_of(scenario.play) is None


NEED_A_SCENARIO = {
    "the vote is not found again after a crash",
    "entries of earlier terms are committed by counting",
    "a follower commits what the leader did not vouch for",
    "read index does not ask a quorum",
}
"""Mistakes that show in rare coincidences only, for which the swarm needs hundreds of seeds or more."""


@pytest.mark.parametrize("mutation", MUTATIONS, ids=lambda mutation: mutation.mistake)
@pytest.mark.slow
@pytest.mark.sample(3)
def test_a_mistake_is_noticed(mutation: Mutation) -> None:
    seeds = range(0 if mutation.mistake in NEED_A_SCENARIO else 240)
    caught = hunt(mutation, seeds)
    assert caught.by is not None
    # A schedule that a mistake merely keeps from being played has not shown it to be one.
    assert caught.check != "schedule"


@pytest.mark.slow
def test_every_scenario_finds_a_mistake_that_no_other_finds() -> None:
    found = [hunt(mutation, range(0)).by for mutation in MUTATIONS if mutation.mistake in NEED_A_SCENARIO]
    assert sorted(map(str, found)) == sorted(scenario.claim for scenario in SCENARIOS)
