"""Decide with an integer programme whether unequal pods fit together. A greedy order misses some arrangements."""

from __future__ import annotations

from functools import lru_cache
from typing import NamedTuple

import numpy as np

from ksched.tables.arrays import Int64Array

# These bound the solver's work. Unlike a time limit, they give the same result on every machine.
_MAX_SHAPES = 8
_MAX_VARIABLES = 2000
_MAX_BRANCHES = 100
_INFEASIBLE = 2
"""A status of ``scipy.optimize.milp``."""
_Matrix = tuple[tuple[int, ...], ...]


class Packing(NamedTuple):
    """How many pods of each shape go to each node, int64[shapes, nodes], or None if no arrangement was found."""

    counts: Int64Array | None
    is_impossible: bool = False
    """Whether it is proven that there is none."""


def pack(
    requests: Int64Array, pods: Int64Array, least: int, free: Int64Array, room: Int64Array, limits: Int64Array
) -> Packing:
    """Find nodes for ``least`` of some pods.

    Args:
        requests: Of one pod, int64[shapes, resources].
        pods: The number of pods, int64[shapes].
        least: How many of them need a node.
        free: Free amounts, int64[resources, nodes].
        room: How many pods of a shape fit on a node without the other shapes, int64[shapes, nodes].
        limits: The most pods on each node, int64[nodes].
    """
    room = np.minimum(np.minimum(room, pods[:, None]), limits).clip(0)
    # Among so many nodes with room for a pod, the other pods leave one untouched.
    room[(room > 0).cumsum(axis=1) > least] = 0
    used = room.any(axis=0)
    amounts = np.column_stack([requests, np.ones_like(pods)])  # a limit is one more resource
    capacities = np.vstack([free[:, used].clip(0), limits[used]])

    placeable = np.minimum(pods, room.sum(axis=1))
    if placeable.sum() < least:
        return Packing(None, is_impossible=True)
    smallest = np.sort(np.repeat(amounts, placeable, axis=0), axis=0)[:least]
    if _exceeds_a_resource(smallest, capacities):
        return Packing(None, is_impossible=True)
    if len(pods) > _MAX_SHAPES or np.count_nonzero(room) > _MAX_VARIABLES:
        return Packing(None)

    packing = _solve_cached(_frozen(amounts), tuple(pods.tolist()), least, _frozen(capacities), _frozen(room[:, used]))
    if packing.counts is None:
        return packing
    counts = np.zeros_like(room)
    counts[:, used] = packing.counts
    return Packing(counts)


def _exceeds_a_resource(amounts: Int64Array, capacities: Int64Array) -> bool:
    """Test each resource alone, for pods with these ``amounts``. That settles most cases without the solver."""
    for asked, capacity in zip(amounts.T, capacities, strict=True):
        if asked.sum(dtype=np.float64) > capacity.sum(dtype=np.float64):
            return True
        for size in np.unique(asked[asked > 0]):
            if np.count_nonzero(asked >= size) > np.minimum(capacity // size, capacities[-1]).sum():
                return True
    return False


def _frozen(matrix: Int64Array) -> _Matrix:
    return tuple(map(tuple, matrix.tolist()))


@lru_cache(maxsize=256)  # backfilling asks about the same future in plan after plan
def _solve_cached(amounts: _Matrix, pods: tuple[int, ...], least: int, capacities: _Matrix, room: _Matrix) -> Packing:
    return _solve(np.array(amounts), np.array(pods), least, np.array(capacities), np.array(room))


def _solve(amounts: Int64Array, pods: Int64Array, least: int, capacities: Int64Array, room: Int64Array) -> Packing:
    """Solve the programme that has a variable for each shape on each node with room for it."""
    from scipy.optimize import Bounds, milp
    from scipy.sparse import csc_array

    shapes, nodes = room.nonzero()
    count = len(nodes)
    # There is a constraint for all pods, one for each shape, and one for each resource of each node.
    resource_rows = 1 + len(pods) + np.arange(capacities.size).reshape(capacities.shape)
    rows = np.vstack([np.zeros_like(shapes), 1 + shapes, resource_rows[:, nodes]])
    shares = amounts[shapes].T / capacities[:, nodes].clip(1)  # bytes would dwarf the solver's tolerances
    weights = np.vstack([np.ones((2, count)), shares])
    upper = np.concatenate([[least], pods, np.ones(capacities.size)])
    lower = np.zeros_like(upper)
    lower[0] = least
    columns = np.tile(np.arange(count), len(rows))
    matrix = csc_array((weights.ravel(), (rows.ravel(), columns)), shape=(len(upper), count), dtype=np.float64)
    result = milp(
        np.zeros(count),
        integrality=np.ones_like(nodes),
        bounds=Bounds(0, room[shapes, nodes]),
        constraints=(matrix, lower, upper),
        options={"node_limit": _MAX_BRANCHES},
    )
    if result.x is None:
        return Packing(None, is_impossible=result.status == _INFEASIBLE)
    counts = np.zeros_like(room)
    counts[shapes, nodes] = result.x.round()
    if (amounts.T @ counts > capacities).any():  # by less than the solver's tolerance
        return Packing(None)
    return Packing(counts)
