"""Follow the imbalance of a running episode: the standard deviation over nodes of their requested or used share."""

from __future__ import annotations

import numpy as np

from ksched.runs.simulation import Simulation
from ksched.tables import NodeView
from ksched.tables.arrays import FloatArray, Int64Array


class Imbalance:
    """The imbalance of requests for a resource. It changes only at events."""

    def __init__(self, simulation: Simulation, resource: str) -> None:
        self._cluster = simulation.cluster
        self._table = simulation.scheduler.cache.table
        self._resource = resource
        self._since = self._cluster.kernel.now
        self._levels: dict[int, float] = {}

    def before_event(self) -> None:
        """Note the state that holds from now on, unless another event of this instant changes it."""
        nodes = NodeView(self._table)
        if self._resource == "gpu":
            capacity = nodes.devices.capacity
            requested = capacity - nodes.devices.milli_free
        else:
            capacity = nodes.allocatable(self._resource)
            requested = nodes.requested(self._resource)
        self._levels[self._cluster.kernel.now] = float(_deviation(requested, capacity))

    def take(self) -> tuple[Int64Array, FloatArray]:
        """Return when each level since the last call began (ns), and its product with its duration (ns)."""
        now = self._cluster.kernel.now
        times, levels = self._levels_until(now)
        self._since = now
        return times, levels * np.diff(times, append=now)

    def _levels_until(self, now: int) -> tuple[Int64Array, FloatArray]:
        levels = self._levels
        self._levels = {}
        return np.fromiter(levels, np.int64), np.fromiter(levels.values(), np.float64)


class UsageImbalance(Imbalance):
    """That of the served usage, which changes between events, and is therefore read from the log of stays."""

    def before_event(self) -> None:
        """Do nothing."""

    def _levels_until(self, now: int) -> tuple[Int64Array, FloatArray]:
        usage = self._cluster.processes.usage
        assert usage is not None
        stays = usage.loads[self._resource].stays
        rows = np.arange(stays.count)
        steps = stays.sums(rows, self._since, now, stays.node[rows])
        times = np.unique(steps.time)
        nodes = NodeView(self._table)
        demand = np.zeros((len(times), len(nodes)), np.int64)
        for row, name in enumerate(nodes.names.tolist()):
            is_own = steps.group == usage.numbers.get(name, -1)
            demand[:, row] = np.append(0, steps.level[is_own])[steps.time[is_own].searchsorted(times, "right")]
        capacity = nodes.allocatable(self._resource)
        return times, _deviation(np.minimum(demand, capacity), capacity)


def _deviation(amounts: Int64Array, capacity: Int64Array) -> FloatArray:
    """Compare the nodes, which are the last axis, as far as they have the resource."""
    has_resource = capacity > 0
    if not has_resource.any():
        return np.zeros(amounts.shape[:-1])
    return np.asarray((amounts[..., has_resource] / capacity[has_resource]).std(axis=-1))
