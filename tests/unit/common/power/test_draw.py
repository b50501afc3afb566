"""From load to watts, against published figures."""

from __future__ import annotations

import numpy as np
import pytest
from pydantic import ValidationError

from ksched.common.power import EnergyOptions, NodePower


def node_watts(power: NodePower, node: str, used: float, threads: float) -> float:
    no_gpus = np.array([""]), np.zeros(1), np.zeros(1)
    return power.watts(np.array([node]), np.array([used]), np.array([threads]), *no_gpus).item()


def watts(machine: object, used: float, threads: float) -> float:
    power = NodePower(EnergyOptions.model_validate({"machines": {"*": machine}}))
    return node_watts(power, "n", used, threads)


def test_a_measured_machine_follows_its_curve_and_is_interpolated_between_the_points() -> None:
    # Beloglazov and Buyya (2012), table 5: 93.7 W idle, 116 W at half load, 135 W at full load.
    assert [watts("HP ProLiant ML110 G5", used, 2) for used in (0, 1, 2)] == [93.7, 116, 135]
    assert watts("HP ProLiant ML110 G5", 0.1, 2) == pytest.approx(95.35)


def test_an_architecture_draws_by_thread_and_more_than_full_load_is_full_load() -> None:
    assert watts("EPYC 3rd Gen", 0, 100) == pytest.approx(46)
    assert watts("EPYC 3rd Gen", 120, 100) == pytest.approx(196)


def test_the_first_pattern_that_fits_counts_and_models_are_found_in_any_case() -> None:
    options = EnergyOptions.model_validate({"machines": {"old-*": [50, 100], "*": [1, 2]}, "gpus": {"H100": [70, 700]}})
    power = NodePower(options)
    assert [node_watts(power, name, used, 1) for name in ("old-1", "new-1") for used in (0, 1)] == [50, 100, 1, 2]
    assert power.gpu("h100").watts(np.array([0.5]), np.array([2.0])).tolist() == [2 * 70 + 0.5 * 630]
    assert power.knows_gpu("v100m16") and not power.knows_gpu("TPU")


@pytest.mark.parametrize(
    ("written", "said"),
    [
        ({"machines": {"*": "Cascade Lak"}}, "did you mean 'Cascade Lake'?"),
        ({"machines": {"*": [100]}}, "at least two"),
        ({"price": [0.1, 0.2]}, "or 24"),
        ({"overhead": 0.5}, "greater than or equal to 1"),
    ],
)
def test_what_cannot_be_meant_is_said(written: object, said: str) -> None:
    with pytest.raises(ValidationError, match=said.replace("?", r"\?")):
        EnergyOptions.model_validate(written)
