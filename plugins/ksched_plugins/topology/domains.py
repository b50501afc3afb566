"""Divide a job's pods among a hierarchy of topology domains, with the choices of Kueue's Topology Aware Scheduling.

Levels are numbered from the top. The last has one domain for each node. Within a level, domains are numbered in the
order of their label values, which breaks ties.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import Literal, NamedTuple

import numpy as np

from ksched.tables.arrays import BoolArray, Int64Array, IntArray

Mode = Literal["BestFit", "LeastFreeCapacity", "Balanced"]
_Counts = dict[int, int]
"""Pods by domain of one level."""


class Constraint(NamedTuple):
    """What a job asks of the topology."""

    level: int
    kind: Literal["required", "preferred", "unconstrained"]
    slices: tuple[tuple[int, int], ...] = ()
    """Pairs of level and size, coarsest first: each domain of that level gets a multiple of so many pods."""


class Hierarchy:
    """The domains of the nodes. A node that lacks the label of a level belongs to none.

    Args:
        labels: For each level, the label value of each node; "" where it has none.
        names: The names of the nodes.

    Attributes:
        rows: The node row of each domain of the last level.
        parents: For each level, the domain above each of its domains; 0 for the top level.
        of_node: For each level, the domain of each node row, or -1.
        lowest: The last of the given levels.
    """

    def __init__(self, labels: Sequence[Sequence[str]], names: Sequence[str]) -> None:
        self.lowest = len(labels) - 1
        paths = sorted((path, row) for row, path in enumerate(zip(*labels, names, strict=True)) if all(path))
        self.rows: IntArray = np.array([row for _, row in paths], dtype=np.intp)
        self.parents: list[IntArray] = []
        self.of_node: list[IntArray] = []
        above = np.zeros(len(paths), dtype=np.intp)
        for depth in range(1, len(labels) + 2):
            numbers: dict[tuple[str, ...], int] = {}
            own = np.array([numbers.setdefault(path[:depth], len(numbers)) for path, _ in paths], dtype=np.intp)
            self.parents.append(above[np.unique(own, return_index=True)[1]])
            self.of_node.append(np.full(len(names), -1, dtype=np.intp))
            self.of_node[-1][self.rows] = above = own

    def children(self, level: int, domains: Sequence[int]) -> list[int]:
        """List the domains directly below some of ``level``; -1 stands for the whole cluster, as its domain 0."""
        parents = self.parents[level + 1]
        ends = zip(parents.searchsorted(domains), parents.searchsorted(domains, "right"), strict=True)
        return [child for first, last in ends for child in range(first, last)]

    def domains(self, level: int) -> list[BoolArray]:
        """Return the nodes of each domain of a level."""
        return [self.of_node[level] == domain for domain in range(len(self.parents[level]))]

    def around(self, level: int, rows: Sequence[int] | IntArray) -> BoolArray:
        """Return the nodes that share a domain of ``level`` with one of ``rows``; all of the hierarchy for -1."""
        domains = self.of_node[max(level, 0)]
        return (domains >= 0) & (level < 0 or np.isin(domains, domains[rows]))


class Assignment:
    """The free capacity of all domains for one job, and the choice among them.

    Args:
        hierarchy: The domains.
        room: How many of the job's pods fit on each node.
        constraint: What the job asks for.
    """

    def __init__(self, hierarchy: Hierarchy, room: Int64Array, constraint: Constraint) -> None:
        self._hierarchy, self._constraint = hierarchy, constraint
        self._slice_level, self.unit = constraint.slices[0] if constraint.slices else (hierarchy.lowest, 1)
        self._multiples: dict[int, int] = {}
        """The slice size of the levels below the first kind of slice."""
        for (above, _), (level, size) in pairwise(constraint.slices):
            self._multiples |= dict.fromkeys(range(above + 1, level + 1), size)
        self._room = room[hierarchy.rows]
        self._count()

    def _count(self) -> None:
        """Sum, from the nodes upward, the pods and the whole slices that fit in each domain."""
        parents = self._hierarchy.parents
        self._pods, self._slices = [self._room], [np.zeros_like(self._room)]
        for level in range(len(parents) - 2, -1, -1):
            below, size = self._pods[0], self._multiples.get(level + 1, 1)
            pods = np.bincount(parents[level + 1], below - below % size).astype(np.int64)
            slices = np.bincount(parents[level + 1], self._slices[0]).astype(np.int64)
            self._pods.insert(0, pods)
            self._slices.insert(0, pods // self.unit if level == self._slice_level else slices)

    @property
    def capacity(self) -> int:
        """The most pods that can be placed under the constraint."""
        slices = self._slices[self._constraint.level]
        return self.unit * int(slices.max(initial=0) if self._constraint.kind == "required" else slices.sum())

    def place(self, count: int, mode: Mode) -> Int64Array:
        """Return the pods for each node. ``count`` is a multiple of ``unit``, from 1 to :attr:`capacity`."""
        need, smallest_first = count // self.unit, mode == "LeastFreeCapacity"
        balanced = self._balanced(need) if mode == "Balanced" and self._constraint.kind == "preferred" else None
        level, counts = balanced or self._compact(need, smallest_first)
        for below in range(level + 1, len(self._pods)):
            parts = [self._divide(below, domain, pods, smallest_first) for domain, pods in counts.items()]
            counts = {domain: pods for part in parts for domain, pods in part.items()}
        by_node = np.zeros(len(self._hierarchy.of_node[0]), dtype=np.int64)
        by_node[self._hierarchy.rows[list(counts)]] = list(counts.values())
        return by_node

    # -- best fit and least free capacity -------------------------------------------------------------------

    def _compact(self, need: int, smallest_first: bool) -> tuple[int, _Counts]:
        """Find the lowest level at which one domain suffices, and descend from there to the level of the slices."""
        level = self._constraint.level
        while level and self._constraint.kind == "preferred" and self._slices[level].max() < need:
            level -= 1
        slices = self._slices[level]
        domains = np.flatnonzero(slices >= (need if slices.max() >= need else 1)).tolist()
        while True:
            counts = self._take(level, domains, self._slices[level], need, smallest_first)
            if level == self._slice_level:
                return level, {domain: taken * self.unit for domain, taken in counts.items()}
            domains, level = self._hierarchy.children(level, list(counts)), level + 1

    def _divide(self, level: int, parent: int, pods: int, smallest_first: bool) -> _Counts:
        """Divide the pods of a domain among its children, which are of ``level``."""
        size = self.unit if level <= self._slice_level else self._multiples.get(level, 1)
        capacity = self._slices[level] if level <= self._slice_level else self._pods[level] // size
        # Within a slice, Kueue fills the fullest domains first in every mode.
        smallest_first |= self._slice_level < level <= self._hierarchy.lowest
        counts = self._take(
            level, self._hierarchy.children(level - 1, [parent]), capacity, pods // size, smallest_first
        )
        return {domain: taken * size for domain, taken in counts.items()}

    def _sorted(self, level: int, domains: Sequence[int], capacity: Int64Array, smallest_first: bool) -> list[int]:
        rows = np.array(domains, dtype=np.intp)
        rows = rows[capacity[rows] > 0]
        keys = (rows, self._pods[level][rows], capacity[rows] if smallest_first else -capacity[rows])
        return list(rows[np.lexsort(keys)].tolist())

    def _take(
        self, level: int, domains: Sequence[int], capacity: Int64Array, need: int, smallest_first: bool
    ) -> _Counts:
        """Fill domains in order. The last part goes to the tightest remaining domain that holds it."""
        order, counts = self._sorted(level, domains, capacity, smallest_first), {}
        for position, domain in enumerate(order):
            if capacity[domain] >= need:
                counts[min((one for one in order[position:] if capacity[one] >= need), key=capacity.item)] = need
                break
            counts[domain] = capacity.item(domain)
            need -= counts[domain]
        return counts

    # -- balanced -------------------------------------------------------------------------------------------

    def _balanced(self, need: int) -> tuple[int, _Counts] | None:
        """Use as few domains below the preferred level as possible, and make the smallest share as large as possible.

        Returns None if no domain above the preferred level holds the job.
        """
        hierarchy, level = self._hierarchy, self._constraint.level
        lower = min(level + 1, self._slice_level)
        best: tuple[int, int, list[int], Int64Array] | None = None
        for parent in range(len(hierarchy.parents[level - 1]) if level else 1):
            domains = hierarchy.children(level - 1, [parent])
            parts = domains if lower == level else hierarchy.children(level, domains)
            if not (used := _fewest(self._slices[lower][parts], need)):
                continue
            share = min(need // len(used), used[-1])
            usable = np.where(self._slices[lower] >= share, self._slices[lower], 0)
            totals = usable if lower == level else np.bincount(hierarchy.parents[lower], usable).astype(np.int64)
            if (spanned := len(_fewest(totals[domains], need))) and (best is None or (share, -spanned) > best[:2]):
                best = (share, -spanned, domains, usable)
        if best is None:
            return None
        share, _, domains, usable = best
        pods = np.where(usable > 0, self._pods[lower], 0)
        if lower > level:
            totals, sums = (np.bincount(hierarchy.parents[lower], each).astype(np.int64) for each in (usable, pods))
            evenness = {one: _entropy(pods[hierarchy.children(level, [one])].tolist()) for one in domains}
            domains.sort(key=lambda one: (-totals[one], -evenness[one]))
            domains = sorted(hierarchy.children(level, self._tightest_set(domains, totals, sums, need)))
        chosen = self._sorted(lower, self._tightest_set(domains, usable, pods, need), usable, False)
        extra, counts = need - share * len(chosen), {}
        if extra < 0 or usable[chosen].sum() < need:
            return None
        for domain in chosen:
            more = min(usable.item(domain) - share, extra)
            counts[domain], extra = (share + more) * self.unit, extra - more
        return lower, counts

    def _tightest_set(self, domains: list[int], slices: Int64Array, pods: Int64Array, need: int) -> list[int]:
        """Among the smallest sets of domains that hold ``need`` slices, find the first with the fewest free pods."""
        number, largest = len(_fewest(slices[domains], need)), int(pods[domains].max(initial=0))
        sets: list[dict[int, tuple[int, ...]]] = [{need * self.unit: ()}, *({} for _ in range(number))]
        """By the number of domains in the set and the pods that it leaves unplaced."""
        seen: Counter[int] = Counter()
        for domain in (one for one in domains if slices[one]):
            room = pods.item(domain)
            seen[room] += 1
            for size in range(number, 0, -1) if seen[room] <= number else ():
                for left, members in sets[size - 1].items():
                    if left > 0 and left - room <= (number - size) * largest:
                        sets[size].setdefault(left - room, (*members, domain))
        return list(sets[number][max(sets[number])]) if sets[number] else []


def _fewest(capacities: Int64Array, need: int) -> list[int]:
    """Return the fewest capacities that add up to ``need``, largest first; none if all together do not."""
    descending = np.sort(capacities)[::-1]
    count = int(descending.cumsum().searchsorted(need)) + 1
    return descending[:count].tolist() if count <= len(descending) else []


def _entropy(amounts: Sequence[int]) -> float:
    total = sum(amounts)
    return -sum(amount / total * math.log2(amount / total) for amount in amounts if amount)


def incomplete_slices(hierarchy: Hierarchy, slices: Mapping[int, int], placed: Sequence[int]) -> BoolArray | None:
    """Return the nodes of the finest domains in which the ``placed`` pods leave a slice incomplete, if any."""
    for level in sorted(slices, reverse=True):
        domains = hierarchy.of_node[level]
        counts = Counter(domains[placed].tolist())
        if short := [domain for domain, count in counts.items() if domain >= 0 and count % slices[level]]:
            return np.isin(domains, short)
    return None
