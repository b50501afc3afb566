"""Follow a quantity of a running episode over time, such as its nodes in use, to pay for it at each step."""

from __future__ import annotations

import numpy as np

from ksched.runs.simulation import Simulation
from ksched.tables import NodeView
from ksched.tables.arrays import FloatArray, Int64Array
from ksched.units import RESOURCE_UNITS


class Level:
    """A quantity that changes only at events, in the unit of its metric. It may concern one ``resource``."""

    def __init__(self, simulation: Simulation, resource: str) -> None:
        self._cluster = simulation.cluster
        self._table = simulation.scheduler.cache.table
        self._resource = resource
        self._since = self._cluster.kernel.now
        self._levels: dict[int, float] = {}

    def before_event(self) -> None:
        """Note the state that holds from now on, unless another event of this instant changes it."""
        self._levels[self._cluster.kernel.now] = self._value(NodeView(self._table))

    def _value(self, nodes: NodeView) -> float:
        raise NotImplementedError

    def take(self) -> tuple[Int64Array, FloatArray]:
        """Return when each level since the last call began and the last one ended (ns), and the levels."""
        now = self._cluster.kernel.now
        times, levels = self._levels_until(now)
        self._since = now
        return np.append(times, now), levels

    def _levels_until(self, now: int) -> tuple[Int64Array, FloatArray]:
        levels = self._levels
        self._levels = {}
        return np.fromiter(levels, np.int64), np.fromiter(levels.values(), np.float64)


class PlacedPods(Level):
    """The pods that have a node."""

    def _value(self, nodes: NodeView) -> float:
        return float(nodes.requested("pods").sum())


class NodesInUse(Level):
    """The number of nodes in use."""

    def _value(self, nodes: NodeView) -> float:
        return float(nodes.in_use.sum())


class CostInUse(Level):
    """The hourly price of the nodes in use."""

    def _value(self, nodes: NodeView) -> float:
        return float(np.nansum(nodes.price[nodes.in_use]))


class CapacityInUse(Level):
    """The size of the nodes in use."""

    def _value(self, nodes: NodeView) -> float:
        capacity = nodes.devices.capacity if self._resource == "gpu" else nodes.allocatable(self._resource)
        scale, _ = RESOURCE_UNITS[self._resource]
        return float(capacity[nodes.in_use].sum() / scale)


class Imbalance(Level):
    """The standard deviation over the nodes of their requested share, in percent, times the sum of the requests."""

    def _value(self, nodes: NodeView) -> float:
        if self._resource == "gpu":
            capacity = nodes.devices.capacity
            return float(_deviation(capacity - nodes.devices.milli_free, capacity))
        return float(_deviation(nodes.requested(self._resource), nodes.allocatable(self._resource)))


class UsageImbalance(Level):
    """The imbalance of the served usage, which changes between events, and is therefore read from the log of stays."""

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
    """Compare the nodes, which are the last axis, as far as they have the resource. Their load is the weight."""
    has_resource = capacity > 0
    if not has_resource.any():
        return np.zeros(amounts.shape[:-1])
    loads = amounts[..., has_resource]
    return np.asarray(100 * (loads / capacity[has_resource]).std(axis=-1) * loads.sum(axis=-1))
