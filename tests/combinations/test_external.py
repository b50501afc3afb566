"""The invariants with the real kube-scheduler as the policy. These runs take real time, so they are a fixed few."""

import pytest

from .features import draw_scenario
from .runner import Outcome, check

pytestmark = [pytest.mark.slow, pytest.mark.needs("kube-scheduler")]

COMBINATIONS = [
    (1, "replicas gangs no_gang_plugin priorities dependencies checkpoints node_crash run_time_model"),
    (2, "bare_pods infeasible_job node_selectors services cluster_autoscaler apiserver_latency"),
]


@pytest.mark.parametrize(("seed", "features"), COMBINATIONS)
def test_a_combination_satisfies_every_invariant(seed, features):
    scenario = draw_scenario(seed, features.split())
    scenario.policy = {"command": "kube-scheduler"}
    scenario.lag += 10
    assert check(scenario) == Outcome()
