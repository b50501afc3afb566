"""The integer programme behind :func:`.packing.pack`, for the gangs that a greedy order cannot place.

One variable counts the pods of a shape on a node, and one the GPUs that they take of a device there.
"""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np

from ksched.tables.arrays import Int64Array

# These bound the solver's work. Unlike a time limit, they give the same result on every machine.
_MAX_VARIABLES = 2000
_MAX_BRANCHES = 300
_INFEASIBLE = 2
"""A status of ``scipy.optimize.milp``."""
_Places = list[list[tuple[int, tuple[int, ...]]]]


class Problem(NamedTuple):
    """Place ``least`` of some pods.

    Attributes:
        amounts: What one pod takes from its node, int64[shapes, resources].
        gpus: The thousandths that it takes of each GPU, and the number of GPUs, int64[shapes, 2].
        counts: The number of pods, int64[shapes].
        capacities: What is free, int64[resources, nodes].
        devices: The free thousandths, int64[devices, nodes].
        room: How many pods of a shape fit on a node without the other shapes, int64[shapes, nodes].
        early_shapes: So many of the first shapes start before the others.
        early_devices: What is free of ``devices`` when they do.
    """

    amounts: Int64Array
    gpus: Int64Array
    counts: Int64Array
    least: int
    capacities: Int64Array
    devices: Int64Array
    room: Int64Array
    early_shapes: int
    early_devices: Int64Array


def solve(problem: Problem) -> tuple[_Places | None, bool]:
    """Return the node and devices of each placed pod, by shape; or None, and whether that is proven."""
    from scipy.optimize import Bounds, milp

    shapes, nodes = problem.room.nonzero()
    milli = problem.gpus[shapes, 0]
    # Each variable of a device belongs to one of a node.
    devices, owners = ((problem.devices[:, nodes] >= milli) & (milli > 0)).nonzero()
    if len(nodes) + len(owners) > _MAX_VARIABLES:
        return None, False
    upper = np.concatenate([problem.room[shapes, nodes], problem.devices[devices, nodes[owners]] // milli[owners]])
    result = milp(
        np.zeros(len(upper)),
        integrality=np.ones_like(upper),
        bounds=Bounds(0, upper),
        constraints=_constraints(problem, shapes, nodes, devices, owners),
        options={"node_limit": _MAX_BRANCHES},
    )
    if result.x is None:
        return None, result.status == _INFEASIBLE

    pods, taken = np.split(result.x.round().astype(np.int64), [len(nodes)])
    counts = np.zeros_like(problem.room)
    counts[shapes, nodes] = pods
    if (problem.amounts.T @ counts > problem.capacities).any():  # by less than the solver's tolerance
        return None, False
    places: _Places = [[] for _ in problem.counts]
    for variable in pods.nonzero()[0].tolist():
        own = devices[owners == variable].repeat(taken[owners == variable])
        for part in np.split(own, pods.item(variable)):
            places[shapes.item(variable)].append((nodes.item(variable), tuple(part.tolist())))
    return places, False


def _constraints(
    problem: Problem, shapes: Int64Array, nodes: Int64Array, devices: Int64Array, owners: Int64Array
) -> list[tuple[Any, Any, Any]]:
    """List the matrices of the programme, each with its lower and upper bounds."""
    from scipy.sparse import csc_array

    of_nodes = np.arange(len(nodes))
    of_devices = len(nodes) + np.arange(len(owners))

    def matrix(weights: Any, rows: Any, columns: Any, height: int) -> Any:
        return csc_array((weights, (rows, columns)), shape=(height, len(nodes) + len(owners)), dtype=np.float64)

    ones = np.ones(len(nodes))
    constraints = [
        (matrix(ones, np.zeros_like(nodes), of_nodes, 1), problem.least, problem.least),
        (matrix(ones, shapes, of_nodes, len(problem.counts)), 0, problem.counts),
    ]
    for amounts, capacity in zip(problem.amounts.T, problem.capacities, strict=True):
        shares = amounts[shapes] / capacity[nodes].clip(1)  # bytes would dwarf the solver's tolerances
        constraints.append((matrix(shares, nodes, of_nodes, len(capacity)), 0, 1))
    if len(owners):
        milli, gpus = problem.gpus[shapes].T
        slots = np.ravel_multi_index((devices, nodes[owners]), problem.devices.shape)
        constraints.append((matrix(milli[owners], slots, of_devices, problem.devices.size), 0, problem.devices.ravel()))
        if problem.early_shapes:
            early_milli = milli[owners] * (shapes[owners] < problem.early_shapes)
            early = matrix(early_milli, slots, of_devices, problem.devices.size)
            constraints.append((early, 0, problem.early_devices.ravel()))
        taken = matrix(np.ones(len(owners)), owners, of_devices, len(nodes))
        constraints.append((taken - matrix(gpus, of_nodes, of_nodes, len(nodes)), 0, 0))
    return constraints
