"""Comparing what became of objects in recorded runs and in a replay."""

from __future__ import annotations

from typing import Any

import pytest

from ksched.testing.conformance.histories import Expected, common


def test_what_both_have_in_common_in_order() -> None:
    assert common(["a", "b", "c"], ["b", "x", "c"]) == [(1, 0), (2, 2)]


@pytest.mark.parametrize(
    ("runs", "got", "difference"),
    [
        ([["a", "b"], ["a", "b"]], ["a", "b"], None),
        ([["a", "b"], ["a", "b"]], ["a", "x", "b"], ("b", "x")),
        ([["a", "b"], ["a", "b"]], ["a"], ("b", None)),
        ([["a", "b"], ["a", "b"]], ["a", "b", "x"], (None, "x")),
        # Where one run had a state that the other had not, a replay may have any.
        ([["a", "b"], ["a", "x", "b"]], ["a", "y", "z", "b"], None),
        ([["a", "b"], ["a", "x", "b"]], ["a", "b"], None),
        ([["a", "b"], ["a", "b", "x"]], ["a", "b", "y"], None),
        ([["a", "b"], ["a", "x", "b"]], ["y", "a", "b"], ("a", "y")),
    ],
)
def test_a_replay_agrees_with_what_the_recorded_runs_agree_on(runs: Any, got: Any, difference: Any) -> None:
    assert Expected.exactly(runs[0]).and_also(runs[1]).difference(got) == difference
