"""Choosing among feasible nodes: the best total, ties broken by a keyed draw; and upstream's sampling of nodes."""

from __future__ import annotations

from enum import Enum

import numpy as np

from ksched.tables.arrays import BoolArray, Int64Array, IntArray

MIN_FEASIBLE_NODES = 100
_SORT_ALL = 256
"""Up to this many totals, sorting is faster than partitioning first."""
_MIN_PERCENTAGE = 5
_BASE_PERCENTAGE = 50
_NODES_PER_PERCENT = 125


class TieBreak(Enum):
    """The rule for choosing among equally scored nodes."""

    RANDOM = "random"
    """By the seeded stream, as kube-scheduler chooses uniformly."""
    NAME = "name"
    """The lexicographically smallest name."""


def top(totals: Int64Array, first: IntArray, count: int) -> IntArray:
    """Return the ``count`` best rows, best first, ties in row order. ``first`` are the rows with the best total."""
    if len(first) >= count:
        return first[:count]
    if len(totals) <= _SORT_ALL:
        return (-totals).argsort(kind="stable")[:count]
    size = min(count, len(totals))
    # The boundary total may be shared: take every row at or above it before cutting.
    boundary = np.partition(totals, len(totals) - size)[len(totals) - size]
    rows = np.flatnonzero(totals >= boundary)
    return rows[np.argsort(-totals[rows], kind="stable")][:count]


def nodes_to_find(nodes: int, percentage: int) -> int:
    """Return how many feasible nodes are enough (upstream: schedule_one.go numFeasibleNodesToFind).

    ``percentage`` 0 is adaptive: 50 % less one per 125 nodes, at least 5 %; never fewer than 100 nodes.
    """
    if nodes < MIN_FEASIBLE_NODES:
        return nodes
    if percentage == 0:
        percentage = max(_BASE_PERCENTAGE - nodes // _NODES_PER_PERCENT, _MIN_PERCENTAGE)
    if percentage >= 100:
        return nodes
    return max(nodes * percentage // 100, MIN_FEASIBLE_NODES)


def sample(feasible: BoolArray, start: int, wanted: int) -> IntArray:
    """Return the rows visited cyclically from ``start`` until ``wanted`` + 1 feasible ones are found.

    The last, surplus one is not among them: upstream ends its search there and begins the next one with it.
    """
    n = len(feasible)
    order = np.concatenate([np.arange(start, n), np.arange(start)])
    hits = np.flatnonzero(feasible[order])
    return order if len(hits) <= wanted else order[: hits[wanted]]
