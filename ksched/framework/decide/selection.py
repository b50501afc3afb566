"""Choosing among feasible nodes: the best total, ties broken by a keyed draw; and upstream's sampling of nodes."""

from __future__ import annotations

from enum import Enum
from itertools import zip_longest

import numpy as np

from ksched.objects import Node
from ksched.objects.wellknown import BETA_REGION_LABEL, BETA_ZONE_LABEL, REGION_LABEL, ZONE_LABEL
from ksched.tables import NODE, NodeTable
from ksched.tables.arrays import AnyArray, BoolArray, IntArray

MIN_FEASIBLE_NODES = 100
_SORT_ALL = 256
"""Up to this many totals, sorting is faster than partitioning first."""
_MIN_PERCENTAGE = 5
_BASE_PERCENTAGE = 50
_NODES_PER_PERCENT = 125
# The beta label wins where a node has both.
_ZONES = (BETA_ZONE_LABEL, ZONE_LABEL)
_REGIONS = (BETA_REGION_LABEL, REGION_LABEL)


class TieBreak(Enum):
    """The rule for choosing among equally scored nodes."""

    RANDOM = "random"
    """By the seeded stream, as kube-scheduler chooses uniformly."""
    NAME = "name"
    """The lexicographically smallest name."""


def top(totals: AnyArray, first: IntArray, count: int) -> IntArray:
    """Return the ``count`` best rows, best first, ties in row order. ``first`` are the best rows, which lead them."""
    if len(first) >= count:
        return first[:count]
    rows = _highest(totals, count)
    if totals.item(rows.item(min(len(first), len(rows) - 1))) < totals.item(first.item(0)):
        return rows
    # Other rows have been rounded to the same total.
    return np.concatenate([first, rows[~np.isin(rows, first)]])[:count]


def _highest(totals: AnyArray, count: int) -> IntArray:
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


def zone_key(node: Node) -> tuple[str, str]:
    """Return a node's (region, zone), with "" for a missing label (upstream: GetZoneKey)."""
    labels = node.metadata.labels
    region, zone = (next((labels[key] for key in keys if key in labels), "") for keys in (_REGIONS, _ZONES))
    return region, zone


class NodeOrder:
    """The node search order under percentageOfNodesToScore, and where the next search starts.

    Zones take turns in the order they first appeared, so that a part of the nodes covers every zone. Each search begins
    where the last one ended, so that every node gets its turn (upstream: internal/cache/node_tree.go; schedule_one.go
    findNodesThatPassFilters). One order serves all profiles of a scheduler.
    """

    def __init__(self, table: NodeTable) -> None:
        self._table = table
        self.start = 0
        self._zones: dict[tuple[str, str], dict[str, str | None]] = {}
        """Zone -> node name -> uid, both in insertion order."""
        self._zone_of: dict[str, tuple[str, str]] = {}
        self._seen = (-1, -1)
        self._rows: IntArray = np.array([], dtype=np.intp)

    def rows(self) -> IntArray:
        """Return all rows of the table (intp[n]): the first node of every zone, then the second of every zone ..."""
        now = (self._table.structure, self._table.logs[NODE].position)
        if now != self._seen:
            self._seen = now
            self._sync()
        return self._rows

    def sample(self, feasible: BoolArray, wanted: int) -> IntArray:
        """Return the rows visited to find ``wanted`` feasible ones; the next search starts after them."""
        order = self.rows()
        seen = order[sample(feasible[order], self.start % len(order), wanted)]
        self.advance(len(seen))
        return seen

    def advance(self, looked_at: int) -> None:
        """Advance the start of the next search by ``looked_at`` nodes."""
        if self._table.n:
            self.start = (self.start + looked_at) % self._table.n

    def copy(self) -> NodeOrder:
        """Return an independent copy over the same table."""
        other = NodeOrder(self._table)
        other.start = self.start
        other._zones = {zone: dict(nodes) for zone, nodes in self._zones.items()}
        other._zone_of = dict(self._zone_of)
        return other

    def _sync(self) -> None:
        """Apply node changes; a node that left or changed zones loses its position."""
        nodes, index = self._table.nodes, self._table.index
        for name, zone in list(self._zone_of.items()):
            row = index.get(name)
            same = row is not None and self._zones[zone][name] == nodes[row].metadata.uid
            if not same or row is None or zone_key(nodes[row]) != zone:
                self._forget(name, zone)
        for node in nodes:
            name = node.metadata.name or ""
            if name not in self._zone_of:
                zone = self._zone_of[name] = zone_key(node)
                self._zones.setdefault(zone, {})[name] = node.metadata.uid
        turns = zip_longest(*self._zones.values())
        self._rows = np.array([index[name] for turn in turns for name in turn if name is not None], dtype=np.intp)

    def _forget(self, name: str, zone: tuple[str, str]) -> None:
        del self._zone_of[name]
        del self._zones[zone][name]
        if not self._zones[zone]:
            del self._zones[zone]
