"""What Kubernetes promises holds in random clusters under random faults, and mistakes made on purpose are noticed.

Ten thousand seeds: ``python -m ksched.testing.verify.cluster_swarm --seeds 0:10000``.
"""

from __future__ import annotations

import pytest

from ksched.features.faults.options import FaultSpec
from ksched.sim.kernel import MINUTE
from ksched.sim.streams import Streams
from ksched.testing.verify.cluster_invariants import INVARIANTS
from ksched.testing.verify.cluster_mutations import MUTATIONS, Mutation, hunt
from ksched.testing.verify.cluster_swarm import draw_faults, run

SEEDS_PER_TEST = 25


@pytest.mark.parametrize("first", range(0, 200, SEEDS_PER_TEST))
@pytest.mark.slow
@pytest.mark.sample(1, release=3)
def test_nothing_kubernetes_promises_is_broken(first: int) -> None:
    broken = {
        seed: str(outcome.violation)
        for seed in range(first, first + SEEDS_PER_TEST)
        if (outcome := run(seed)).violation is not None
    }
    assert broken == {}


@pytest.mark.slow
def test_a_seed_gives_the_same_history_every_time() -> None:
    assert run(3).digest == run(3).digest != run(4).digest


def test_every_kind_of_fault_is_drawn() -> None:
    drawn = draw_faults(Streams(0).generator("faults"), members=3, end=10 * MINUTE)
    assert {fault.kind for fault in drawn.schedule} == set(FaultSpec.model_fields)


def test_there_is_a_mistake_for_every_invariant() -> None:
    assert [mutation.invariant for mutation in MUTATIONS] == list(INVARIANTS)


@pytest.mark.parametrize("mutation", MUTATIONS, ids=lambda mutation: mutation.mistake)
@pytest.mark.slow
@pytest.mark.sample(3)
def test_a_mistake_is_noticed(mutation: Mutation) -> None:
    assert hunt(mutation) is not None
