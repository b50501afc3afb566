"""The state of the cluster as a few numbers: allocation, imbalance and stranded capacity per resource.

Everything is computed from the columns of the scheduler's NodeTable. Stranded capacity is cached per node and
recomputed only for nodes whose pods changed since the last sample.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import NamedTuple

import numpy as np
import numpy.typing as npt

from ksched.framework.decide.columns import Watermark
from ksched.objects import CPU, EPHEMERAL_STORAGE, MEMORY
from ksched.tables import NODE, USAGE, WHOLE, NodeTable

Ints = npt.NDArray[np.int64]
Floats = npt.NDArray[np.float64]

RESOURCES = ("cpu", "memory", "gpu")
GPU = RESOURCES.index("gpu")
MAX_SHAPES = 1000
"""A trace with more distinct request shapes is represented by a sample of this many pods."""

_SHARE, _WASTE = range(2)
_DISK, _DEVICES = 2, -1
"""The sampler's rows are cpu, memory, disk if any pod requests it, and devices."""
_WITHOUT_DISK = [0, 1, _DEVICES]
_BATCH = 40_000
"""Samples times nodes for which the measures are computed at once."""


class Shape(NamedTuple):
    """A pod's requests: millicores, bytes of memory, GPUs as devices x milli of each, models allowed, bytes of disk."""

    cpu_milli: int
    memory_b: int
    gpu_count: int = 0
    gpu_milli: int = 0
    models: tuple[str, ...] = ()
    disk_b: int = 0


class ClusterStates(NamedTuple):
    """The state of the cluster at some moments, as arrays [moments, RESOURCES].

    ``capacity`` of all nodes in millicores, bytes and milli-GPU; the other fields are fractions of it, each 0..1
    (imbalance: standard deviation over nodes). An empty cluster, or one without a resource, has zeros.
    ``stranded_disk`` has one value for each moment, which is NaN unless pods request disk.
    """

    capacity: Ints
    allocated: Floats
    imbalance: Floats
    stranded: Floats
    stranded_disk: Floats


class _Delta(NamedTuple):
    """One sample: the ``rows`` that changed since the previous one, and their usage."""

    rows: npt.NDArray[np.intp]
    requested: Ints
    """int64[resources other than devices, rows]"""
    devices_free: Ints
    """int64[slots, rows]"""


class StateSampler:
    """Measures a NodeTable. ``shapes`` is how often each request shape occurs in the trace.

    A sample only copies the rows that changed. The measures are computed for many samples at once, because the
    overhead of numpy's calls exceeds the work on a few rows.
    """

    def __init__(self, table: NodeTable, shapes: Mapping[Shape, int]) -> None:
        self._table = table
        common = _representative(shapes)
        self._has_disk = any(shape.disk_b for shape in shapes)
        rows = table.resource_rows((CPU, MEMORY, EPHEMERAL_STORAGE) if self._has_disk else (CPU, MEMORY))
        assert rows is not None  # every table has these
        self._resources = rows
        self._shapes = _ShapeColumns([shape for shape, _ in common], table)
        # Counts are whole numbers: BLAS adds them exactly, in any order.
        self._counts: Floats = np.array([count for _, count in common], dtype=np.float64)
        self._pods = max(sum([count for _, count in common]), 1)
        self._changes = Watermark(table, NODE | USAGE)
        self._deltas: list[_Delta] = []
        self._states: list[ClusterStates] = []
        """The distinct states, in batches."""
        self._repeats: list[int] = []
        """The number of consecutive samples that found each state."""
        self._nodes = _Nodes(table, self._resources)

    def sample(self) -> None:
        """Take a sample now."""
        table, changes = self._table, self._changes
        rows = changes.changed_rows()
        if not changes.moved:
            self._repeats[-1] += 1
            return
        self._repeats.append(1)
        if rows is None or changes.moved & NODE:
            self._compute_states()
            self._nodes = _Nodes(table, self._resources)
            rows = np.arange(table.n, dtype=np.intp)
        rows, requested = np.asarray(rows, dtype=np.intp), table.requested[self._resources]
        self._deltas.append(_Delta(rows, requested.take(rows, axis=1), table.devices.free.take(rows, axis=1)))
        if len(self._deltas) * table.n >= _BATCH:
            self._compute_states()

    def states(self) -> ClusterStates:
        """Return the state at each sample. There must be one."""
        self._compute_states()
        fields = zip(*self._states, strict=True)
        return ClusterStates(*(np.repeat(np.concatenate(batches), self._repeats, axis=0) for batches in fields))

    def _compute_states(self) -> None:
        """Compute the states of the buffered samples."""
        deltas, self._deltas = self._deltas, []
        if not deltas:
            return
        nodes = self._nodes
        used, measures = self._measure_rows(deltas)
        used_then = np.empty((len(deltas), *nodes.used.shape), dtype=np.int64)
        measures_then = np.empty((len(deltas), *nodes.measures.shape))
        end = 0
        for sample, (rows, *_) in enumerate(deltas):
            start, end = end, end + len(rows)
            nodes.used[:, rows], nodes.measures[..., rows] = used[:, start:end], measures[..., start:end]
            used_then[sample], measures_then[sample] = nodes.used, nodes.measures
        totals = np.array([capacity.total for capacity in nodes.capacities], dtype=np.int64)
        allocated = _shares(used_then.sum(axis=2), totals)
        imbalance = nodes.imbalance(measures_then[:, _SHARE])
        # A sum, not a dot product: BLAS may add in any order.
        stranded = _shares(measures_then[:, _WASTE].sum(axis=2), totals)
        disk = stranded[:, _DISK] if self._has_disk else np.full(len(deltas), np.nan)
        capacity = np.tile(totals[_WITHOUT_DISK], (len(deltas), 1))
        shares = (measure[:, _WITHOUT_DISK] for measure in (allocated, imbalance, stranded))
        self._states.append(ClusterStates._make((capacity, *shares, disk)))

    def _measure_rows(self, deltas: list[_Delta]) -> tuple[Ints, Floats]:
        """Measure the changed rows of consecutive samples.

        Return usage int64[resources, rows], and the used share and stranded amount, float64[2, resources, rows].
        """
        rows = np.concatenate([sample.rows for sample in deltas])
        capacity, models = self._nodes.amounts[:, rows], self._nodes.models[rows]
        devices_free = np.concatenate([sample.devices_free for sample in deltas], axis=1)
        free = capacity.copy()
        free[:_DEVICES] -= np.concatenate([sample.requested for sample in deltas], axis=1)
        free[_DEVICES] = np.maximum(devices_free, 0).sum(axis=0)
        unfit = np.empty(len(rows))
        # Process in blocks to bound the size of the nodes-by-shapes matrix.
        for start in range(0, len(rows), 256):
            block = slice(start, start + 256)
            lacking = self._shapes.unfit(free[:_DEVICES, block], devices_free[:, block], models[block])
            unfit[block] = lacking @ self._counts
        used = capacity - free
        # An overcommitted node strands nothing.
        return used, np.stack([used / np.maximum(capacity, 1), np.maximum(free, 0) * (unfit / self._pods)])


def _representative(shapes: Mapping[Shape, int]) -> list[tuple[Shape, int]]:
    """Return the shapes with their counts or, of too many, those of evenly spaced pods in the order of their sizes."""
    ordered = sorted(shapes.items())
    if len(ordered) <= MAX_SHAPES:
        return ordered
    ends = np.cumsum([count for _, count in ordered])
    pods = (np.arange(MAX_SHAPES) + 0.5) * ends[-1] / MAX_SHAPES
    counts = Counter(np.searchsorted(ends, pods, side="right").tolist())
    return [(ordered[position][0], count) for position, count in counts.items()]


class _Nodes:
    """Node capacities: ``amounts`` int64[resources, nodes] and ``models``, the ids of their devices' models.

    As of the last computed sample: the ``used`` amounts int64[resources, nodes], and ``measures`` float64[2, resources,
    nodes], the used share and the stranded capacity (_SHARE, _WASTE).
    """

    def __init__(self, table: NodeTable, resources: npt.NDArray[np.intp] | slice) -> None:
        devices, n = table.devices, table.n
        self.amounts: Ints = np.vstack([table.allocatable[resources], devices.count * WHOLE])[:, :n]
        self.models = devices.model_ids[:n].copy()
        self.capacities = [_Capacity.of(amounts) for amounts in self.amounts]
        self.used: Ints = np.zeros(self.amounts.shape, dtype=np.int64)
        self.measures: Floats = np.zeros((2, *self.amounts.shape))

    def imbalance(self, shares: Floats) -> Floats:
        """Compute the imbalance per sample from ``shares`` float64[samples, resources, nodes]."""
        deviations = [capacity.deviations(shares[:, i]) for i, capacity in enumerate(self.capacities)]
        return np.column_stack(deviations)


class _Capacity(NamedTuple):
    """The ``total`` capacity of a resource, and the ``nodes`` that have any."""

    total: int
    nodes: npt.NDArray[np.intp]

    @classmethod
    def of(cls, amounts: Ints) -> _Capacity:
        return cls(int(amounts.sum()), np.flatnonzero(amounts > 0))

    def deviations(self, shares: Floats) -> Floats:
        """Compute the standard deviation per sample from ``shares`` float64[samples, nodes]."""
        if not self.total:
            return np.zeros(len(shares))
        return _deviations(shares if len(self.nodes) == shares.shape[1] else shares.take(self.nodes, axis=1))


def _shares(amounts: Ints | Floats, totals: Ints) -> Floats:
    shares: Floats = np.divide(amounts, totals, out=np.zeros(amounts.shape), where=totals != 0)
    return shares


def _deviations(shares: Floats) -> Floats:
    """Compute ``np.std`` of every row, equal to the last bit, without its checks of the argument."""
    count = shares.shape[1]
    residuals = shares - (shares.sum(axis=1) / count)[:, np.newaxis]
    residuals *= residuals
    deviations: Floats = np.sqrt(residuals.sum(axis=1) / count)
    return deviations


class _ShapeColumns:
    """Shapes as columns; whether GPUs fit is computed once per distinct demand for GPUs."""

    def __init__(self, shapes: list[Shape], table: NodeTable) -> None:
        self._devices = table.devices
        amounts = [(s.cpu_milli, s.memory_b, s.disk_b) for s in shapes]
        self._amounts = np.array(amounts, dtype=np.int64).reshape(-1, 3).T
        demands = sorted({(s.gpu_count, s.gpu_milli, s.models) for s in shapes})
        order = {demand: i for i, demand in enumerate(demands)}
        self._demand_of = np.array([order[s.gpu_count, s.gpu_milli, s.models] for s in shapes], dtype=np.intp)
        self._counts = np.array([count for count, _, _ in demands], dtype=np.int64)
        self._millis = np.array([milli for _, milli, _ in demands], dtype=np.int64)
        self._models = [models for _, _, models in demands]
        self._allowed: npt.NDArray[np.bool_] = np.zeros((0, len(demands)), dtype=np.bool_)

    def unfit(self, free: Ints, devices_free: Ints, models: npt.NDArray[np.int32]) -> Floats:
        """Return 1 where a shape does not fit on a node, else 0, float64[rows, shapes].

        By row: free cpu, memory and perhaps disk int64[2 or 3, rows], free milli of each device int64[slots, rows],
        model of devices.
        """
        lacking = free[:, :, None] < self._amounts[: len(free), None, :]
        unfit: npt.NDArray[np.bool_] = np.logical_or.reduce(lacking)
        lacks_devices = self._devices_unfit(devices_free, models)
        if lacks_devices.any():
            unfit |= lacks_devices.take(self._demand_of, axis=1)
        return unfit.astype(np.float64)

    def _devices_unfit(self, devices_free: Ints, models: npt.NDArray[np.int32]) -> npt.NDArray[np.bool_]:
        known = self._devices.models
        if len(self._allowed) != len(known):
            self._allowed = np.array([[not some or model in some for some in self._models] for model in known.values])
        too_few = (devices_free[:, :, None] >= self._millis).sum(axis=0) < self._counts
        unfit: npt.NDArray[np.bool_] = too_few | ~self._allowed[models]
        return unfit
