"""Decide whether a gang fits some free capacity, node by node and GPU by GPU. Rejection and all plans ask :func:`pack`.

Free capacity is int64[amounts, nodes]. Its rows are the resources and then, if pods share GPUs, each device of a node.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache, reduce
from typing import NamedTuple

import numpy as np

from ksched.framework.jobs.packing_programme import Problem, solve
from ksched.tables.arrays import Int64Array, IntArray

Devices = tuple[int, ...]
Place = tuple[int, Devices]
"""The node of a pod, and its GPU devices there if those are counted."""
GAVE_UP = "the search for a place for all its pods gave up"


class GangPods(NamedTuple):
    """The pods of a gang, by shape.

    Attributes:
        requests: Of one pod, int64[shapes, resources].
        gpus: The thousandths that it needs of each GPU, and the number of GPUs, int64[shapes, 2].
        counts: The number of pods, int64[shapes].
        most: How many of them each node may take, whatever is free there, int64[shapes, nodes].
    """

    requests: Int64Array
    gpus: Int64Array
    counts: Int64Array
    most: Int64Array

    def room(self, shape: int, free: Int64Array) -> Int64Array:
        """Count the pods of a shape that fit on each node, without the other shapes."""
        room: Int64Array = np.minimum(count_places(free, self.requests[shape], self.gpus[shape]), self.most[shape])
        return room


class Turn(NamedTuple):
    """A gang, what is free when it starts, and how many of its pods each node may take."""

    pods: GangPods
    free: Int64Array
    limits: Int64Array

    @property
    def size(self) -> int:
        """The number of pods."""
        return int(self.pods.counts.sum())

    def room(self) -> Int64Array:
        """Count the pods of each shape that fit on each node without the other shapes, int64[shapes, nodes]."""
        pods = self.pods
        room = np.array([pods.room(shape, self.free) for shape in range(len(pods.counts))])
        limited: Int64Array = np.minimum(np.minimum(room, pods.counts[:, None]), self.limits).clip(0)
        return limited


class Packing(NamedTuple):
    """The places of a quorum by shape, or None if no arrangement was found."""

    places: list[list[Place]] | None
    is_impossible: bool = False
    """Whether it is proven that there is none. Otherwise the search has given up."""


def count_fitting(free: Int64Array, request: Int64Array) -> Int64Array:
    """Return how many pods with the same request fit on each node, int64[nodes].

    Args:
        free: Free amounts, int64[resources, nodes]; negative where a node is overcommitted.
        request: One pod's request, int64[resources]. Zeros are ignored; at least one amount must be positive.
    """
    # NumPy divides by one number several times as fast as by an array of them.
    quotients = [free[resource] // amount for resource, amount in enumerate(request.tolist()) if amount]
    counts: Int64Array = np.maximum(reduce(np.minimum, quotients), 0)
    return counts


def count_places(free: Int64Array, request: Int64Array, gpus: Int64Array) -> Int64Array:
    """Do :func:`count_fitting` for free capacity with devices, and a pod that needs these ``gpus``."""
    counts = count_fitting(free[: len(request)], request)
    milli, devices = gpus.tolist()
    if milli and len(free) > len(request):
        counts = np.minimum(counts, (np.maximum(free[len(request) :], 0) // milli).sum(0) // devices)
    return counts


def tightest_nodes(room: Int64Array, limits: Int64Array | None, count: int) -> list[int]:
    """Return a node row for up to ``count`` pods, on the nodes with the least ``room`` first."""
    if limits is not None:
        room = np.minimum(room, limits)
    order: IntArray = (room > 0).nonzero()[0]
    if not len(order):
        return []
    if count == 1:
        return [order.item(room[order].argmin())]
    order = order[room[order].argsort(kind="stable")[:count]]
    rows: list[int] = order.repeat(np.minimum(room[order], count))[:count].tolist()
    return rows


def fullest_devices(free: Sequence[int], milli: int, count: int) -> Devices:
    """Return the fullest devices of a node that have so much free; none if there are too few."""
    fitting = sorted((device for device, left in enumerate(free) if left >= milli), key=free.__getitem__)
    return tuple(fitting[:count]) if len(fitting) >= count else ()


def pack(pods: GangPods, least: int, free: Int64Array, limits: Int64Array) -> Packing:
    """Find places for any ``least`` of some pods, with at most ``limits`` on each node. A topology sets those."""
    room = Turn(pods, free, limits).room()
    if np.minimum(pods.counts, room.sum(axis=1)).sum() < least:
        return Packing(None, is_impossible=True)
    places = largest_first(pods, free.copy(), limits.copy())
    if sum(map(len, places)) >= least:
        return Packing(places)
    return _search(pods, least, free, limits, room)


def pack_in_turn(first: Turn, second: Turn) -> Packing:
    """Find places for a gang that leaves room for a later one. Return those of the ``second``.

    The capacity of the second turn is that without the first gang, and nowhere less than that of the first turn.
    """
    first = first._replace(pods=first.pods._replace(most=_harmless_room(first, second)))
    places = pack(first.pods, first.size, first.free, first.limits)
    if places.places is None:
        return places
    later = pack(second.pods, second.size, _without(second.free, first.pods, places.places), second.limits)
    if later.places is not None:
        return later

    # Both are one gang in the later capacity. The earlier capacity and the limits of each are further resources.
    resources = first.pods.requests.shape[1]
    early_shapes = len(first.pods.counts)
    both = GangPods(*map(np.concatenate, zip(first.pods, second.pods, strict=True)))
    is_early = (np.arange(len(both.counts)) < early_shapes)[:, None]
    both = both._replace(requests=np.hstack([both.requests, both.requests * is_early, is_early, ~is_early]))
    size = first.size + second.size
    limits = [first.limits.clip(max=size), second.limits.clip(max=size)]
    free = np.vstack([second.free[:resources], first.free[:resources], *limits, second.free[resources:]])
    room = np.vstack([first.room(), second.room()])
    joint = _search(both, size, free, np.add(*limits), room, early_shapes, first.free[resources:])
    return joint if joint.places is None else Packing(joint.places[early_shapes:])


def _harmless_room(first: Turn, second: Turn) -> Int64Array:
    """Return the room of the first gang, without the nodes where one pod takes places that the second cannot spare."""
    room = first.room()
    before = second.room()
    spare = before.sum(axis=1) - second.pods.counts
    for shape, request in enumerate(first.pods.requests):
        left = second.free.copy()
        left[: len(request)] -= request[:, None]
        lost = before - second._replace(free=left).room()
        room[shape, (lost > spare[:, None]).any(axis=0)] = 0
    return room


def _without(free: Int64Array, pods: GangPods, places: list[list[Place]]) -> Int64Array:
    """Return what pods in these places leave of ``free``."""
    left = free.copy()
    resources = pods.requests.shape[1]
    for shape, of_shape in enumerate(places):
        for node, devices in of_shape:
            left[:resources, node] -= pods.requests[shape]
            for device in devices:
                left[resources + device, node] -= pods.gpus.item(shape, 0)
    return left


def _search(
    pods: GangPods,
    least: int,
    free: Int64Array,
    limits: Int64Array,
    room: Int64Array,
    early_shapes: int = 0,
    early_devices: Int64Array | None = None,
) -> Packing:
    """Try all arrangements. See :class:`Problem` for the last arguments."""
    placeable = np.minimum(pods.counts, room.sum(axis=1))
    # Among so many nodes with room for a pod, the other pods leave one untouched.
    room[(room > 0).cumsum(axis=1) > least] = 0
    nodes = np.flatnonzero(room.any(axis=0))
    resources = pods.requests.shape[1]
    amounts = np.column_stack([pods.requests, np.ones_like(pods.counts)])  # a limit is one more resource
    capacities = np.vstack([free[:resources, nodes].clip(0), limits[nodes].clip(max=least)])
    devices = free[resources:, nodes].clip(0)
    gpus = pods.gpus * (len(devices) > 0)
    if _exceeds_a_resource(_smallest(amounts, placeable, least), capacities):
        return Packing(None, is_impossible=True)
    if _exceeds_a_resource(_smallest(gpus[:, :1], placeable, least), devices.reshape(1, -1)):
        return Packing(None, is_impossible=True)

    early = devices[:0] if early_devices is None else early_devices[:, nodes].clip(0)
    arrays = amounts, gpus, pods.counts[:, None], capacities, devices, room[:, nodes], early
    found, is_impossible = _solve_cached(least, early_shapes, *(tuple(map(tuple, array.tolist())) for array in arrays))
    if found is None:
        return Packing(None, is_impossible)
    return Packing([[(nodes.item(node), on) for node, on in of_shape] for of_shape in found])


def largest_first(pods: GangPods, free: Int64Array, limits: Int64Array) -> list[list[Place]]:
    """Let the largest pods take places from ``free`` and ``limits`` first: the small ones fit in what those leave."""
    resources = pods.requests.shape[1]
    largest = np.maximum(free[:resources].max(axis=1, initial=0), 1)
    places: list[list[Place]] = [[] for _ in pods.counts]
    for shape in np.argsort(-(pods.requests / largest).max(axis=1), kind="stable").tolist():
        nodes = tightest_nodes(pods.room(shape, free), limits, pods.counts.item(shape))
        np.subtract.at(free[:resources].T, nodes, pods.requests[shape])
        np.subtract.at(limits, nodes, 1)
        milli, count = pods.gpus[shape].tolist()
        for node in nodes:
            devices = fullest_devices(free[resources:, node].tolist(), milli, count) if milli else ()
            for device in devices:
                free[resources + device, node] -= milli
            places[shape].append((node, devices))
    return places


def _smallest(amounts: Int64Array, counts: Int64Array, least: int) -> Int64Array:
    """Return the ``least`` smallest amounts of each resource, among so many pods of each shape."""
    return np.sort(np.repeat(amounts, counts, axis=0), axis=0)[:least]


def _exceeds_a_resource(amounts: Int64Array, capacities: Int64Array) -> bool:
    """Test each resource alone, for pods with these ``amounts``. That settles most cases without the solver."""
    for asked, capacity in zip(amounts.T, capacities, strict=True):
        if asked.sum(dtype=np.float64) > capacity.sum(dtype=np.float64):
            return True
        for size in np.unique(asked[asked > 0]):
            if np.count_nonzero(asked >= size) > np.minimum(capacity // size, len(asked)).sum():
                return True
    return False


@lru_cache(maxsize=1024)  # backfilling asks about the same future in plan after plan
def _solve_cached(
    least: int, early_shapes: int, *matrices: tuple[tuple[int, ...], ...]
) -> tuple[list[list[Place]] | None, bool]:
    amounts, gpus, counts, capacities, devices, room, early = (np.array(matrix, dtype=np.int64) for matrix in matrices)
    devices = devices.reshape(-1, room.shape[1])
    return solve(Problem(amounts, gpus, counts[:, 0], least, capacities, devices, room, early_shapes, early))
