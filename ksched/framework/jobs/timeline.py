"""The free amounts of each node over time. Times are floats in any one unit."""

from __future__ import annotations

from math import inf

import numpy as np
import numpy.typing as npt

from ksched.tables.arrays import AnyArray, BoolArray, FloatArray, Int64Array, IntArray

_ROUNDING = 1e-15
"""The share by which a sum of times may exceed an equal one."""


class Timeline:
    """A step function for each node, from ``now`` on. The steps of all nodes are in one array, sorted by node and time.

    Args:
        now: The present.
        free: The present free amounts, int64[nodes, amounts].
        nodes: The node of each later change.
        times: Its time. Infinite ones never happen.
        changes: What it adds, int64[changes, amounts].

    Attributes:
        nodes: The node of each step.
        free: What is free during each step, int64[steps, amounts].
    """

    def __init__(self, now: float, free: Int64Array, nodes: IntArray, times: FloatArray, changes: Int64Array) -> None:
        self._all = np.arange(len(free))
        nodes = np.concatenate([self._all, nodes])
        times = np.concatenate([np.full(len(free), now), np.maximum(times, now)])
        order = np.lexsort((times, nodes))
        nodes = nodes[order]
        times = times[order]
        sums = np.add.accumulate(np.concatenate([free, changes]).take(order, 0))
        firsts = nodes.searchsorted(self._all)
        ends = np.empty_like(times)
        ends[:-1] = times[1:]
        ends[firsts - 1] = inf
        lasting = (times < ends).nonzero()[0]
        self.nodes: IntArray = nodes[lasting]
        # The sums run through all nodes, so each node's begin with what the nodes before it have added.
        self.free: Int64Array = sums.take(lasting, 0) - (sums.take(firsts, 0) - free).take(self.nodes, 0)
        self._begins: FloatArray = times[lasting]
        self._ends: FloatArray = ends[lasting]

    def least(self, begin: float, end: float | FloatArray) -> Int64Array:
        """Return what stays free on each node, int64[nodes, amounts], until one ``end`` or one for each node."""
        if isinstance(end, np.ndarray):
            end = end[self.nodes]
        steps = ((self._begins < end) & (self._ends > begin)).nonzero()[0]
        least: Int64Array = np.minimum.reduceat(self.free.take(steps, 0), self.nodes[steps].searchsorted(self._all))
        return least

    def add(self, begin: float, end: float, nodes: IntArray, amounts: Int64Array) -> None:
        """Add amounts, a row for each of some distinct nodes, during an interval."""
        is_changed = np.zeros(len(self._all), dtype=np.bool_)
        is_changed[nodes] = True
        self._split(is_changed, begin)
        self._split(is_changed, end)
        self.free = self.free_with(begin, end, nodes, amounts)

    def free_with(self, begin: float, end: float, nodes: IntArray, amounts: Int64Array) -> Int64Array:
        """Return ``free`` as :meth:`add` would leave it, for an interval that has been added on these nodes before."""
        by_node = np.zeros((len(self._all) + 1, self.free.shape[1]), dtype=np.int64)
        by_node[nodes] = amounts
        is_during = (self._begins < end) & (self._ends > begin)
        # The other steps take the last row, which adds nothing.
        return self.free + by_node.take(np.where(is_during, self.nodes, -1), 0)

    def _split(self, nodes: BoolArray, time: float) -> None:
        is_split = nodes[self.nodes] & (self._begins < time) & (time < self._ends)
        split = is_split.nonzero()[0]
        if not len(split):
            return
        copies = is_split + 1
        self.nodes = self.nodes.repeat(copies)
        self.free = self.free.repeat(copies, 0)
        self._begins = self._begins.repeat(copies)
        self._ends = self._ends.repeat(copies)
        first_halves = split + np.arange(len(split))
        self._ends[first_halves] = time
        self._begins[first_halves + 1] = time

    def starts(self, counts: Int64Array, pods: int, length: float | FloatArray, before: float = inf) -> FloatArray:
        """Return, in order, the beginnings of steps from which ``pods`` fit for a ``length`` without changing nodes.

        ``counts`` is how many of them fit during each step. The length may differ by node. Only starts ``before``
        a time are returned.
        """
        times = self._begins[self._begins < before]
        if len(self._all) == 1:
            shortages = np.where(counts < pods, self._begins, inf)
            next_shortage = np.minimum.accumulate(shortages[::-1])[::-1]
            return times[next_shortage[: len(times)] >= times + length]
        firsts, lasts, heights = self._runs(np.minimum(counts, pods))
        begins = self._begins[firsts]
        ends = self._ends[lasts]
        if isinstance(length, np.ndarray):
            length = length[self.nodes[firsts]]
        usable = ((begins < before) & (begins + length <= ends)).nonzero()[0]
        if not len(usable):  # the usual answer to whether a reservation can move forward
            return times[:0]

        # Each run takes its pods from its beginning until its latest start.
        latest = np.subtract(ends, length, out=ends, where=ends < inf)
        times = np.unique(times)
        size = len(times) + 1
        opened = np.bincount(times.searchsorted(begins[usable]), heights[usable], size)
        closed = np.bincount(times.searchsorted(latest[usable], "right"), heights[usable], size)
        return times[np.add.accumulate(opened - closed)[:-1] >= pods]

    def _runs(self, counts: Int64Array) -> tuple[IntArray, IntArray, IntArray]:
        """Cut counts into layers. Return the first step, the last step and the height of each unbroken run of one."""
        occurrences = np.bincount(counts)
        occurrences[0] = 1
        levels = occurrences.nonzero()[0]
        is_open = counts > levels[:-1, None]
        continues = np.zeros((len(is_open), len(counts) + 1), dtype=np.bool_)
        continues[:, 1:-1] = is_open[:, :-1] & is_open[:, 1:] & (self._ends[:-1] < inf)
        layers, firsts = (is_open & ~continues[:, :-1]).nonzero()
        lasts = (is_open & ~continues[:, 1:]).nonzero()[1]
        return firsts, lasts, (levels[1:] - levels[:-1])[layers]

    def first_gap(self, request: Int64Array, ready: FloatArray, length: FloatArray) -> FloatArray:
        """Return when a request first fits on each node for its ``length``, from its ``ready`` time; or infinity."""
        fits = np.ones(len(self.nodes), dtype=np.bool_)
        for amount in np.flatnonzero(request).tolist():
            fits &= self.free[:, amount] >= request[amount]
        continues = np.zeros(len(fits) + 1, dtype=np.bool_)
        continues[1:-1] = fits[:-1] & fits[1:] & (self._ends[:-1] < inf)
        firsts = np.flatnonzero(fits & ~continues[:-1])
        nodes = self.nodes[firsts]
        begins = np.maximum(self._begins[firsts], ready[nodes])
        ends = self._ends[fits & ~continues[1:]]
        is_long_enough = begins + length[nodes] <= ends * (1 + _ROUNDING)
        gaps = np.full(len(self._all), inf)
        np.minimum.at(gaps, nodes[is_long_enough], begins[is_long_enough])
        return gaps

    # -- nodes that start their jobs in order, so that what is free never decreases ------------------------------

    def first_fit(self, request: Int64Array) -> FloatArray:
        """Return when a request first fits on each node, float64[nodes]; infinite if it never does."""
        fits = (np.maximum(self.free, 0) >= request).all(1)
        times: FloatArray = np.minimum.reduceat(np.where(fits, self._begins, inf), self.nodes.searchsorted(self._all))
        return times

    def first_fit_on(self, node: int, requests: Int64Array) -> FloatArray:
        """Return :meth:`first_fit` on one node for each of some requests, int64[requests, amounts]."""
        steps = self._steps_of(node)
        fits = np.logical_and.reduce(np.maximum(self.free[steps], 0) >= requests[:, None], 2)
        return np.where(fits[:, -1], self._begins[steps][fits.argmax(1)], inf)

    def enqueue(self, node: int, begin: float, end: float, request: Int64Array) -> None:
        """Take a request from a node during an interval, and let no later one begin there before it."""
        steps = self._steps_of(node)
        begins = self._begins[steps]
        new_begins = np.unique(np.concatenate([[begin, end], begins[begins > begin]]))
        new_free = self.free[steps][begins.searchsorted(new_begins, "right") - 1]
        new_free[new_begins < end] -= request

        def replaced(values: AnyArray, own: npt.ArrayLike) -> AnyArray:
            return np.concatenate([values[: steps.start], own, values[steps.stop :]])

        self.nodes = replaced(self.nodes, np.full(len(new_begins), node))
        self.free = replaced(self.free, new_free)
        self._begins = replaced(self._begins, new_begins)
        self._ends = replaced(self._ends, np.append(new_begins[1:], inf))

    def _steps_of(self, node: int) -> slice:
        return slice(*self.nodes.searchsorted([node, node + 1]).tolist())
