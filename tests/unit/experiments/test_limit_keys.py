"""The values that ``risk_limits`` accepts."""

import pytest
from pydantic import TypeAdapter, ValidationError

from ksched.experiments.limit_keys import Tolerances


@pytest.mark.parametrize("written", [0, "0%", 2.5, "20%", None])
def test_a_tolerance_may_be_zero_or_absent(written):
    assert TypeAdapter(Tolerances).validate_python({"slowdown_mean": written}) == {"slowdown_mean": written}


@pytest.mark.parametrize("written", [-1, "-5%", "much", True, float("inf")])
def test_any_other_tolerance_is_refused(written):
    with pytest.raises(ValidationError, match="expected a percentage"):
        TypeAdapter(Tolerances).validate_python({"slowdown_mean": written})
