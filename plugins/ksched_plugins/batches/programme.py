"""The integer programme behind BatchAssignment: assigns pods to nodes and shares to GPUs."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from typing import NamedTuple

import numpy as np
from scipy.optimize import Bounds, LinearConstraint, milp
from scipy.sparse import coo_array

from ksched.tables import WHOLE, PodView
from ksched.tables.arrays import BoolArray
from ksched_plugins.capacity import FreeCapacity

NO_DEVICE = -1


class PodOnNode(NamedTuple):
    """A pod on a node; ``device`` is the GPU it shares there, ``NO_DEVICE`` for a pod that shares none."""

    pod: int
    row: int
    device: int


class Programme:
    """Places as many of ``pods`` as possible into ``capacity``, each on a node that it ``fits``, bool[pods, nodes].

    A variable is 0 or 1 and stands for a :class:`PodOnNode`, or for opening a wholly free GPU to shares.
    """

    def __init__(self, pods: Sequence[PodView], fits: BoolArray, capacity: FreeCapacity) -> None:
        self._pods = pods
        self._free_during = capacity
        self._variables: list[PodOnNode | None] = []
        self._values: list[float] = []
        """The objective coefficients, to be maximized."""
        self._limits: dict[Hashable, tuple[int, float]] = {}
        """Each constraint's index and upper bound."""
        self._entries: list[tuple[float, int, int]] = []
        """(factor, constraint, variable)"""
        self._opened: dict[tuple[int, int], int] = {}
        """Row and number of a wholly free GPU -> the variable that opens it to shares."""
        for i, pod in enumerate(pods):
            rows = np.flatnonzero(fits[i] & capacity.takes(pod))
            left = capacity.left(pod)[rows]
            # The other pods use fewer nodes than there are pods, so one of so many cheapest nodes is always free.
            for place in np.argsort(left, kind="stable")[: len(pods)].tolist():
                self._may_go(i, int(rows[place]), 1 - float(left[place]) / (2 * len(pods)))

    def _may_go(self, i: int, row: int, value: float) -> None:
        """Add the option of placing pod ``i`` on a node."""
        capacity, gpu = self._free_during, self._pods[i].gpu
        shares = gpu is not None and gpu.milli < WHOLE and capacity.has_devices
        devices = np.flatnonzero(capacity.devices[row] >= gpu.milli).tolist() if gpu and shares else [NO_DEVICE]
        for device in devices:
            variable = self._variable(PodOnNode(i, row, device), value)
            self._limit(("pod", i), 1, variable, 1)
            for resource, amount in enumerate(capacity.request_of(self._pods[i])):
                if amount:
                    self._limit((resource, row), 1, variable, amount / int(capacity.free[resource, row]))
            if gpu is None or not capacity.has_devices:
                continue
            if not shares:
                self._limit(("free GPUs", row), capacity.wholly_free(row), variable, gpu.count)
            elif capacity.devices[row, device] == WHOLE:
                self._limit(("GPU", row, device), 0, variable, gpu.milli / WHOLE)
                self._open(row, device)
            else:
                self._limit(("GPU", row, device), 1, variable, gpu.milli / int(capacity.devices[row, device]))

    def _open(self, row: int, device: int) -> None:
        """Model opening a free GPU for sharing, which makes it unavailable as a whole device."""
        if (row, device) not in self._opened:
            self._opened[row, device] = variable = self._variable(None, 0)
            self._limit(("GPU", row, device), 0, variable, -1)
            self._limit(("free GPUs", row), self._free_during.wholly_free(row), variable, 1)

    def _variable(self, placement: PodOnNode | None, value: float) -> int:
        self._variables.append(placement)
        self._values.append(value)
        return len(self._values) - 1

    def _limit(self, constraint: Hashable, limit: float, variable: int, factor: float) -> None:
        number, _ = self._limits.setdefault(constraint, (len(self._limits), limit))
        self._entries.append((factor, number, variable))

    def solve(self, search_limit: int) -> list[PodOnNode] | None:
        """Return the best plan, or None if none was found within the search limit."""
        if not self._variables:
            return []
        factors, constraints, variables = zip(*self._entries, strict=True)
        limits = [limit for _, limit in self._limits.values()]
        matrix = coo_array((factors, (constraints, variables)), shape=(len(limits), len(self._values))).tocsr()
        found = milp(
            -np.array(self._values),
            integrality=np.ones(len(self._values), dtype=np.int64),
            bounds=Bounds(0.0, 1.0),
            constraints=LinearConstraint(matrix, -np.inf, limits),
            # Free capacity counts for half a pod in all, so no plan within this gap places more pods.
            options={"node_limit": search_limit, "mip_rel_gap": 0.4 / len(self._pods)},
        )
        if found.x is None:
            return None
        return [one for one, taken in zip(self._variables, found.x, strict=True) if one is not None and taken > 0.5]
