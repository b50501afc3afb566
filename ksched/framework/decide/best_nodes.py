"""Find the best of the scored nodes, also where their totals are rounded to the same number.

Points are floats. Converting a large integer, normalising, and multiplying by a weight can each make different scores
equal, but none of these reverses their order. So the totals find the leaders, and the scores as they were before any
rounding settle a tie among these.
"""

from __future__ import annotations

import numpy as np

from ksched.framework.decide.evaluation import PluginScores, Scored
from ksched.tables.arrays import AnyArray, IntArray


def highest(totals: AnyArray) -> IntArray:
    """Return the indexes of the highest total."""
    places: IntArray = (totals == totals.item(totals.argmax())).nonzero()[0]  # faster than max
    return places


def best(scored: Scored) -> IntArray:
    """Return the positions of the best nodes, of which the caller picks one (upstream: selectHost)."""
    places = highest(scored.totals)
    return places if len(places) == 1 else _best_among(scored, places)


def ranks_within_ties(scored: Scored) -> IntArray:
    """Rank each node among those with the same total. The best of them get 0."""
    ranks = np.zeros(len(scored.totals), dtype=np.intp)
    totals, counts = np.unique(scored.totals, return_counts=True)
    for total in totals[counts > 1]:
        places = np.flatnonzero(scored.totals == total)
        while len(places):
            places = np.setdiff1d(places, _best_among(scored, places))
            ranks[places] += 1
    return ranks


def _best_among(scored: Scored, places: IntArray) -> IntArray:
    """Of some nodes with the same total, drop those that have caught up only by rounding."""
    differing = []
    for part in scored.parts:
        if part.is_rounded and part.constant is None:
            exact = part.exact(scored.rows.take(places))
            if exact.item(exact.argmin()) != exact.item(exact.argmax()):
                differing.append(part)
    # Two scores may disagree. The caches list them in different orders, which must not decide.
    for part in sorted(differing, key=_precedence) if len(differing) > 1 else differing:
        places = places[_leads_its_equals(part, scored.rows.take(places))]
    return places


def _precedence(part: PluginScores) -> tuple[int, str]:
    return -part.weight, part.name


def _leads_its_equals(part: PluginScores, rows: IntArray) -> AnyArray:
    """Mark the rows that have the best exact score among those with the same points.

    Rows with different points are not compared, since other scores make up for that difference.
    """
    points = part.weight * part.of(rows)
    exact = part.exact(rows)
    leads = np.zeros(len(rows), dtype=np.bool_)
    for value in set(points.tolist()):
        is_equal = points == value
        leads |= is_equal & (exact == exact[is_equal].max())
    return leads
