"""What holds whatever comes: bounds of groups, nodes that must stay, and the same run from the same seed."""

from __future__ import annotations

import numpy as np
import pytest

from ksched.features.autoscaling.cluster_autoscaler.scale_down import SAFE_TO_EVICT
from ksched.features.autoscaling.karpenter.consolidation import DO_NOT_DISRUPT
from tests.unit.features.autoscaling.scaled import Scaled

GROUPS = {
    "small": {"resources": {"cpu": 2, "memory": "8Gi"}, "min": 1, "max": 4, "price": 1, "start_up": "40s"},
    "large": {
        "resources": {"cpu": 8, "memory": "32Gi"},
        "max": 2,
        "price": 3.5,
        "start_up": {"kind": "lognormal", "median": "60s", "sigma": 0.5},
    },
}
SCALERS = {
    "cluster-autoscaler": {
        "kind": "cluster-autoscaler",
        "expander": ["random"],
        "scale_down_unneeded_time": "1m",
        "scale_down_delay_after_add": "1m",
    },
    "karpenter": {"kind": "karpenter", "pools": {"default": {"budgets": ["50%"]}}},
}
STAYS = {SAFE_TO_EVICT: "false", DO_NOT_DISRUPT: "true"}


def history(scaler, seed):
    """What was bought when, after half an hour in which pods come and go as drawn."""
    rng = np.random.default_rng(seed)
    scaled = Scaled(GROUPS, scaler=SCALERS[scaler], seed=seed)
    scaled.add("stays", cpu=1, annotations=STAYS)
    scaled.run(1)
    home, alive = scaled.places["stays"], []
    for number in range(30):
        scaled.run(60 * (number + 1))
        for group in GROUPS:
            assert GROUPS[group].get("min", 0) <= scaled.cloud.size(group) <= GROUPS[group]["max"]
        assert scaled.places["stays"] == home and home in scaled.nodes
        if rng.random() < 0.5:
            alive.append(f"p{number}")
            scaled.add(alive[-1], cpu=int(rng.integers(1, 5)))
        elif alive:
            scaled.delete(alive.pop(int(rng.integers(len(alive)))))
    return [(one.name, one.ordered, one.returned) for one in scaled.cloud.machines]


@pytest.mark.parametrize("scaler", SCALERS)
@pytest.mark.slow
def test_groups_keep_their_bounds_and_repeat_themselves(scaler):
    histories = [history(scaler, seed) for seed in (1, 2, 1)]
    assert histories[0] == histories[2] != histories[1]
    assert any(returned is not None for _, _, returned in histories[0])
