from __future__ import annotations

from ksched.play.picture import Bar, stacked


def places(bars):
    return [(bar.what, bar.start, bar.end, bar.bottom) for bar in bars]


def test_a_bar_takes_the_lowest_gap_that_is_large_enough():
    bars = [Bar("a", 0, 4, 2), Bar("b", 0, 9, 1), Bar("small", 5, 9, 1), Bar("large", 6, 9, 2)]
    assert places(stacked(bars, 10)) == [("a", 0, 4, 0), ("b", 0, 9, 2), ("small", 5, 9, 0), ("large", 6, 9, 3)]


def test_bars_close_ranks_where_no_gap_is_large_enough():
    bars = [Bar("a", 0, 4, 1), Bar("b", 0, 9, 1), Bar("c", 0, 4, 1), Bar("large", 5, 9, 2)]
    found = places(stacked(bars, 3))
    assert found == [("a", 0, 4, 0), ("b", 0, 5, 1), ("c", 0, 4, 2), ("b", 5, 9, 0), ("large", 5, 9, 1)]
