"""Conservative backfilling moves reservations as a search does that cancels each one and tries every time."""

from __future__ import annotations

from unittest.mock import patch

import numpy as np
import pytest

from ksched_plugins.backfilling.bookings import Bookings
from tests.combinations.queues.runner import simulate
from tests.combinations.queues.scenarios import draw_scenario


def reserve_by_trying(bookings, row, *, later=False):
    earliest = bookings.now + later
    before = bookings.cancel(row)
    is_valid = before is not None and before.start >= earliest and bookings._is_free(before)
    booking = before if is_valid else None
    for start in np.unique(bookings._timeline._begins).tolist():
        if is_valid and start >= before.start:
            break
        if start >= earliest and (earlier := bookings.at(row, start)):
            booking = earlier
            break
    if booking is not None:
        bookings.book(row, booking)
    return booking


def reservations(scenario, reserve):
    """Return the result of every call of ``reserve`` in a run, and how many of them moved a reservation."""
    results, moves = [], 0

    def noting(bookings, row, **keys):
        nonlocal moves
        before = bookings.by_row.get(row)
        booking = reserve(bookings, row, **keys)
        moves += before is not None and booking is not before
        results.append((bookings.now, row, booking and (booking.start, booking.end, booking.pods)))
        return booking

    with patch.object(Bookings, "reserve", noting):
        simulate(scenario, both_paths=False)
    return results, moves


@pytest.mark.slow
@pytest.mark.parametrize(
    ("seed", "features"),
    list(
        enumerate(
            [
                ("overestimates",),
                ("overestimates", "gangs", "selectors"),
                ("overestimates", "gangs", "shared_gpus"),
                ("wrong_estimates", "whole_gpus", "priorities"),
            ]
        )
    ),
)
def test_reservations_equal_those_of_an_exhaustive_search(seed, features):
    scenario = draw_scenario(seed, ("conservative", *features))
    results, moves = reservations(scenario, Bookings.reserve)
    assert moves > 0
    assert (results, moves) == reservations(scenario, reserve_by_trying)
