from __future__ import annotations

import pytest

from ksched.play.picture import Bar, amount, clock, reason, stacked, width, wrapped
from ksched.units import HOUR, MINUTE, SECOND


def places(bars):
    return [(bar.what, bar.start, bar.end, bar.bottom) for bar in bars]


def test_a_bar_takes_the_lowest_gap_that_is_large_enough():
    bars = [Bar("a", 0, 4, 2), Bar("b", 0, 9, 1), Bar("small", 5, 9, 1), Bar("large", 6, 9, 2)]
    assert places(stacked(bars, 10)) == [("a", 0, 4, 0), ("b", 0, 9, 2), ("small", 5, 9, 0), ("large", 6, 9, 3)]


def test_bars_close_ranks_where_no_gap_is_large_enough():
    bars = [Bar("a", 0, 4, 1), Bar("b", 0, 9, 1), Bar("c", 0, 4, 1), Bar("large", 5, 9, 2)]
    found = places(stacked(bars, 3))
    assert found == [("a", 0, 4, 0), ("b", 0, 5, 1), ("c", 0, 4, 2), ("b", 5, 9, 0), ("large", 5, 9, 1)]


@pytest.mark.parametrize(
    ("ns", "text"), [(0, "0s"), (50 * SECOND, "50s"), (5 * MINUTE + 50 * SECOND, "5m50s"), (25 * HOUR, "25h")]
)
def test_times_are_written_with_their_units(ns, text):
    assert clock(ns) == text


def test_amounts_are_written_with_their_resource():
    assert amount("cpu", 1500) == "1.5 cpu"
    assert amount("memory", 3 << 30) == "3Gi memory"


def test_of_a_failed_attempt_the_reasons_are_shown():
    said = "0/3 nodes are available: 3 Insufficient cpu. preemption: 0/3 nodes are available: 3 No victims."
    assert reason(said) == "3 Insufficient cpu"
    assert reason("waits for its volume") == "waits for its volume"


def test_a_text_is_parted_between_words_where_there_is_no_room():
    lines = list(wrapped("one two three four", width("one two three")))
    assert lines == ["one two three", "four"]
