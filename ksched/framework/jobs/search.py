"""Find nodes for some pods of a job, and the jobs that have to stop for them."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import NamedTuple

from ksched.framework.jobs.capacity import NOWHERE, CapacityModel, Placement
from ksched.framework.jobs.node_request import Fit
from ksched.framework.jobs.room import Room
from ksched.tables.arrays import Int64Array

NO_CAPACITY = ""
"""The problem of a job that lacks nothing but capacity. It is explained only on demand."""

Victim = tuple[int, Placement]
"""The row of a job, and where its pods are."""
_Release = Callable[[Placement, int], int]
"""Frees the capacity of some pods (sign 1) or takes it back (-1), and returns how many new pods fit then."""


class NodeSearch(NamedTuple):
    """Pods of which at ``least`` so many need nodes. A topology policy's ``chosen_fit`` replaces ``capacity.fit``."""

    capacity: CapacityModel
    room: Room
    shapes: list[int]
    least: int
    chosen_fit: Fit | None

    def run(self, options: list[Int64Array | None], victims: Iterable[Victim]) -> tuple[list[int], list[Victim]]:
        """Return node rows within the best of some ``options`` for their limits, and the victims that this takes."""
        _, room, shapes, least, chosen_fit = self
        if chosen_fit or len(options) != 1 or len(set(shapes)) != 1:  # counts do not tell whether the pods fit
            return self._by_fitting(options, victims)
        limits = options[0]
        if limits is None:
            total = room.total(shapes[0])
        else:
            total = int(room.counts(shapes[0]).clip(0, limits.clip(0)).sum())
        if total >= least:
            return room.fit(shapes, least, limits), []
        evicted = _choose_victims(victims, least, self._running_count(shapes[0], total, limits))
        if not evicted:
            return [], []
        for _, pods in evicted:
            room.add(pods)
        rows = room.fit(shapes, least, limits)
        for _, pods in evicted:
            room.add(pods, -1)
        return rows, evicted

    def _by_fitting(
        self, options: list[Int64Array | None], victims: Iterable[Victim]
    ) -> tuple[list[int], list[Victim]]:
        capacity, room, shapes, least, chosen_fit = self
        left = room.free_with_devices()
        fit_pods = chosen_fit or partial(capacity.fit, least=least)
        # Fitting is slow, and counts rule out most sets of victims. A topology policy has rules of its own.
        needed = [] if chosen_fit else capacity.places_needed(shapes[:least])
        counts = [(self._running_count(shape, room.total(shape), None), places) for shape, places in needed]
        unapplied: list[tuple[Placement, int]] = []

        def fit(pods: Placement, sign: int = 1) -> list[int]:
            unapplied.append((pods, sign))
            have_places = [release(pods, sign) >= places for release, places in counts]
            if not all(have_places):
                return []
            while unapplied:
                capacity.add(left, *unapplied.pop())
            return max([fit_pods(shapes, left, option) for option in options], key=len, default=[])

        rows = fit(NOWHERE)
        if len(rows) >= least:
            return rows, []
        evicted = _choose_victims(victims, least, lambda pods, sign: len(fit(pods, sign)))
        if not evicted:
            return [], []
        return fit(NOWHERE), evicted

    def _running_count(self, shape: int, total: int, limits: Int64Array | None) -> _Release:
        """Keep the ``total`` that fit as a cumulative sum, so that a victim costs only as much as it has pods."""
        states = self.room.states
        steps_of = self.room.steps_of
        count = self.room.counter(shape)
        freed: dict[int, int] = {}

        def release(pods: Placement, sign: int) -> int:
            nonlocal total
            for node, step in zip(pods.rows, steps_of(pods)):  # noqa: B905  # the keyword doubles the cost of this loop
                if node < 0:
                    continue
                before = freed.get(node) or states[node]
                after = freed[node] = before + sign * step
                if limits is None:
                    total += count(after) - count(before)
                else:
                    most = max(limits.item(node), 0)
                    total += min(count(after), most) - min(count(before), most)
            return total

        return release


def _choose_victims(victims: Iterable[Victim], least: int, release: _Release) -> list[Victim]:
    """Take victims in order until the pods fit, then reprieve those that are not needed."""
    taken: list[Victim] = []
    for row, pods in victims:
        taken.append((row, pods))
        if release(pods, 1) >= least:
            break
    else:
        return []
    needed = [taken.pop()]
    for row, pods in reversed(taken):
        if release(pods, -1) < least:
            release(pods, 1)
            needed.append((row, pods))
    return needed[::-1]
