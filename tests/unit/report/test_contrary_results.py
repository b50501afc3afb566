"""A second measure is stated beside a result only if it clearly goes the other way."""

import pytest

from ksched.report.analysis.work import Work
from ksched.report.answer.building import _contrary_bill
from ksched.report.answer.differences import from_baseline

from .invented import invented

BASE = [100, 110, 120, 130, 140, 150, 160, 170]
CASES = [
    (0.5, 1.5, True),
    (1.5, 0.5, True),
    (0.5, 0.8, False),
    (0.5, 1.0001, False),
    (0.5, None, False),
    (1, 1.5, False),
]


def compared(metric, factor, second, second_factor, **keys):
    """Scale two metrics of the baseline. A factor of None leaves the policy without a value."""
    factors = {metric: factor, second: second_factor}
    mine = {name: [by * value for value in BASE] for name, by in factors.items() if by is not None}
    comparison = invented({"default": dict.fromkeys(factors, BASE), "mine": mine}, primary=[metric], **keys)
    return comparison, from_baseline(comparison, "mine", "demo", comparison.answer.column)


@pytest.mark.parametrize(("hourly", "whole", "is_stated"), CASES)
def test_the_whole_bill(hourly, whole, is_stated):
    assert (_contrary_bill(*compared("cost_provisioned", hourly, "cost", whole)) is not None) == is_stated


def test_a_bill_for_less_work_is_not_stated():
    assert _contrary_bill(*compared("cost_provisioned", 1.5, "cost", 0.5, work={"mine": Work(0.5, 0.5)})) is None
