"""Replays against the real runs of Karpenter and cluster-autoscaler (docs/conformance.md)."""

import numpy as np
import pytest

from tests.conformance.autoscalers import (
    DATA,
    RUNS,
    SECONDS,
    START_UP_S,
    SWITCHED,
    TRUTH,
    TYPES,
    derived_start_ups_s,
    over_seeds,
    predicted_savings,
    real_budgets,
    real_evictions,
    real_policy,
    replayed,
)

pytestmark = pytest.mark.slow
KARPENTER_RUNS = [run for run in RUNS if run.startswith("karpenter")]


@pytest.mark.sample(1)
@pytest.mark.parametrize("run", [run for run in RUNS if run not in KARPENTER_RUNS])
def test_a_replay_has_the_real_price(run):
    real = TRUTH.loc[run]
    assert over_seeds(run, "price").mean() == pytest.approx(real.price_from_order, rel=0.05)
    assert over_seeds(run, "launches").mean() == pytest.approx(real.launched, rel=0.5)
    assert over_seeds(run, "evictions").mean() == pytest.approx(real.evictions, rel=0.25)


@pytest.mark.release(sampled_by="test_one_replay_of_karpenter_has_the_real_price")
@pytest.mark.parametrize("run", KARPENTER_RUNS)
def test_karpenter_has_the_real_price_and_evictions_over_six_seeds(run):
    real = TRUTH.loc[run]
    assert over_seeds(run, "price").mean() == pytest.approx(real.price_from_order, rel=0.05)
    # These bounds keep the gaps that docs/conformance.md states from growing. The recorded release consolidated in
    # another order, so the model deletes more nodes, and evicts up to 52% more pods.
    assert over_seeds(run, "launches").mean() == pytest.approx(real.launched, rel=0.4)
    assert over_seeds(run, "evictions").mean() == pytest.approx(real.evictions, rel=0.55)
    replacements, deletions = real_evictions(run)
    assert deletions < over_seeds(run, "by_command.deletions").mean() < 2 * deletions
    # Some real runs replaced only three nodes, which is too few for a relative bound.
    assert over_seeds(run, "by_command.replacements").mean() == pytest.approx(replacements, abs=0.4 * real.evictions)


def test_one_replay_of_karpenter_has_the_real_price():
    run = "karpenter-most-2"
    replay = replayed(run, real_policy(run), 0)
    assert replay.price == pytest.approx(TRUTH.price_from_order[run], rel=0.05)
    assert min(replay.by_command) > 0
    assert sum(real_evictions(run)) == TRUTH.evictions[run]


@pytest.mark.sample(1)
@pytest.mark.parametrize("run", RUNS)
def test_the_record_shows_the_real_price_and_start_up(run):
    assert replayed(run, real_policy(run), 0).recorded_price == pytest.approx(TRUTH.price_from_order[run], rel=0.01)
    # Karpenter's nodes registered after 20 s, and often took pods at once.
    (start_up_s,) = derived_start_ups_s(run)
    assert start_up_s == pytest.approx(START_UP_S, abs=12 if run.startswith("karpenter") else 5)


def check_budgets(run, budgets):
    real = real_budgets(run)
    assert real.agreement(budgets) > 0.98
    # Late kubelets kept the real replacements unready for longer.
    tolerance = 0.08 if TRUTH.kubelet_lag_max_s[run] > 10 else 0.03
    assert budgets.blocked_share == pytest.approx(real.blocked_share, abs=tolerance)


@pytest.mark.sample(1)
@pytest.mark.parametrize("run", RUNS)
def test_budgets_have_their_real_status(run):
    check_budgets(run, replayed(run, real_policy(run), 0).budgets)


def test_budgets_follow_their_services_in_a_history_of_an_earlier_release():
    replay = replayed("ca-default-1", "default", 0, DATA / "ca-default-1-by-0.9.0")
    check_budgets("ca-default-1", replay.budgets)
    assert replay.price == pytest.approx(TRUTH.price_from_order["ca-default-1"], rel=0.05)


def test_the_price_is_that_of_the_nodes_in_each_second():
    replay = replayed("ca-70-default", "default", 0)
    scaled = replay.node_costs[replay.node_costs["node"].str.startswith("general")]
    times_us = 1e6 * (np.arange(SECONDS) + 0.5)
    nodes = np.mean([((scaled["t_from_us"] <= time) & (time < scaled["t_to_us"])).sum() for time in times_us])
    assert replay.price == pytest.approx(nodes * TYPES.price["m5.2xlarge"] + 2 * TYPES.price["m5.large"], rel=0.001)


@pytest.mark.release(sampled_by="test_a_replay_has_the_real_price")
def test_the_recordings_of_one_workload_predict_similar_savings():
    savings = [predicted_savings(run).mean() for run in SWITCHED]
    assert np.mean(savings) > 0
    assert np.ptp(savings) < 0.04
