"""Find nodes for some pods of a job, and the jobs that have to stop for them."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from operator import add, floordiv, itemgetter, sub
from typing import NamedTuple

import numpy as np

from ksched.framework.jobs.capacity import NOWHERE, Capacity, Placement, tightest_nodes
from ksched.framework.jobs.node_request import Fit
from ksched.framework.jobs.store import Job
from ksched.tables.arrays import BoolArray, Int64Array

Victim = tuple[int, Job, Placement]
_Release = Callable[[Placement, int], int]
"""Frees the capacity of some pods (sign 1) or takes it back (-1), and returns how many new pods fit then."""


class NodeSearch(NamedTuple):
    """Pods of which at ``least`` so many need nodes. A topology policy's ``chosen_fit`` replaces ``capacity.fit``."""

    capacity: Capacity
    shapes: list[int]
    least: int
    free: Int64Array
    vacated: BoolArray
    chosen_fit: Fit | None

    def run(self, options: list[Int64Array | None], victims: Iterable[Victim]) -> tuple[list[int], list[Victim]]:
        """Return node rows within the best of some ``options`` for their limits, and the victims that this takes."""
        capacity, shapes, least, free, vacated, chosen_fit = self
        left, fit_pods = free.copy(), chosen_fit or capacity.fit

        def fit(pods: Placement, sign: int = 1) -> list[int]:
            capacity.add(left, pods, sign)
            changed = vacated | (left[0] > free[0])
            return max([fit_pods(shapes, left, option, changed) for option in options], key=len, default=[])

        if chosen_fit or len(options) != 1 or len(set(shapes)) != 1:  # counts do not tell whether the pods fit
            if len(rows := fit(NOWHERE)) >= least:
                return rows, []
            evicted = _choose(victims, least, lambda pods, sign: len(fit(pods, sign)))
        else:
            most = capacity.most(shapes[0], options[0])
            room = np.minimum(capacity.room(shapes[0], free, vacated), most)
            if (total := int(np.add.reduce(room))) >= least:
                return tightest_nodes(room, None, len(shapes)), []
            evicted = _choose(victims, least, self._running_count(room, total, most))
            for _, _, pods in evicted:
                capacity.add(left, pods)
        return (fit(NOWHERE) if evicted else []), evicted

    def _running_count(self, room: Int64Array, total: int, most: Int64Array) -> _Release:
        """Keep the ``total`` of ``room`` as a cumulative sum, so that a victim costs only as much as it has pods."""
        requests, free, request = self.capacity.requests, self.free, self.capacity.requests[self.shapes[0]]
        requested = itemgetter(0, *request.nonzero()[0].tolist())  # always a tuple; the first resource counts pods
        needs, nodes = requested(request.tolist()), dict[int, tuple[list[int], int]]()

        def release(pods: Placement, sign: int) -> int:
            nonlocal total
            for node, shape in zip(*pods, strict=True):
                if node >= 0 and (limit := most.item(node)):
                    left, before = nodes.get(node) or (free[:, node].tolist(), room.item(node))
                    left, count = list(map(add if sign > 0 else sub, left, requests[shape].tolist())), room.item(node)
                    if left[0] > free.item(0, node):  # on a node without victims, single GPU devices count too
                        count = max(min(limit, *map(floordiv, requested(left), needs)), 0)
                    nodes[node], total = (left, count), total + count - before
            return total

        return release


def _choose(victims: Iterable[Victim], least: int, release: _Release) -> list[Victim]:
    """Take victims in order until the pods fit, then reprieve those that are not needed."""
    taken: list[Victim] = []
    for last in victims:
        if release(last[2], 1) >= least:
            needed = [last]
            for victim in reversed(taken):
                if release(victim[2], -1) < least:
                    release(victim[2], 1)
                    needed.append(victim)
            return needed[::-1]
        taken.append(last)
    return []
