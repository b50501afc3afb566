"""Evaluate a user's power model over a finished run, for the table ``node_watts``.

A *step* is a node from one change of its load to the next. The model gets many steps at once, as the rows of one view,
so a replay runs no Python for it and may take any route.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

import numpy as np
import pyarrow as pa

from ksched.cluster.kubelet.execution.series import Stays
from ksched.common.signals import Series, Signal, value_without_series
from ksched.features.energy.placements import FOREVER_US, Placements
from ksched.objects import Node
from ksched.objects.own_cells import series_key
from ksched.tables import WHOLE, NodeTable
from ksched.tables.arrays import AnyArray, BoolArray, FloatArray, Int32Array, Int64Array, IntArray
from ksched.tables.devices import NO_DEVICE, ClaimableGpus
from ksched.tables.input_use import note_use
from ksched.tables.loaded_nodes import LoadedNodes
from ksched.tables.pod_counts import PodSelector, pod_selector
from ksched.tables.power import PowerModel
from ksched.tables.signals import shown_signals
from ksched.tables.unknown_names import note_input
from ksched.units import MILLIWATTS

JOB_WATTS = "job watts"
"""Among the inputs that a model has read, the jobs' own power."""
_BATCH = 64
"""The nodes whose steps are in memory together. A step's key has its node above its time."""
_TIME_BITS = FOREVER_US.bit_length()
_MAX_LATER_STEPS = 1_000_000
"""A slower policy may outlast the run, so its final load follows the signals for this many steps of all nodes."""


@dataclass
class NodeHistory:
    """The versions of a node, when each began, and when it was deleted (us)."""

    versions: list[Node] = field(default_factory=list)
    since_us: list[int] = field(default_factory=list)
    deleted_us: list[int] = field(default_factory=list)


class RunHistory(NamedTuple):
    """What a power model may read of a run. ``usage`` has the log of each resource, with the nodes' ``numbers``."""

    nodes: Sequence[NodeHistory]
    pods: Placements
    usage: Mapping[str, Stays]
    numbers: Mapping[str, int]
    claimable: Mapping[str, ClaimableGpus]
    end_ns: int


class _Input(NamedTuple):
    """A "usage" or a "signal" that changes between the starts and ends of pods."""

    kind: str
    name: str


class _Curves(NamedTuple):
    """A step function for each node, with sorted ``keys``."""

    keys: Int64Array
    values: AnyArray

    def at(self, keys: Int64Array) -> AnyArray:
        """Return the latest value of the same node at each key, or 0."""
        latest = self.keys.searchsorted(keys, "right") - 1
        is_own = np.append(self.keys, -1)[latest] >> _TIME_BITS == keys >> _TIME_BITS
        return np.where(is_own, np.append(self.values, 0)[latest], 0)


def _keys(nodes: Int64Array | int, times_us: Int64Array | Sequence[int]) -> Int64Array:
    return np.asarray((nodes << _TIME_BITS) | np.asarray(times_us, np.int64))


def _joined(parts: Sequence[Int64Array]) -> Int64Array:
    return np.concatenate([np.zeros(0, np.int64), *parts])


class _Batch:
    """The steps of some nodes, which are numbered from 0 here.

    Attributes:
        keys: The node and the begin of each step.
        versions: Its position in the node's versions.
        read: The inputs that the model has read.
    """

    def __init__(self, run: RunHistory, first: int) -> None:
        self.run = run
        self.nodes = run.nodes[first : first + _BATCH]
        self.rows = slice(*run.pods.node.searchsorted([first, first + _BATCH]))
        self.read: dict[_Input, _Curves] = {}
        pod_nodes = run.pods.node[self.rows] - first
        self._begins = _keys(pod_nodes, run.pods.begin_us[self.rows])
        # Pods end with their node, also if it joins again.
        departures = _joined([_keys(number, [*node.deleted_us, FOREVER_US]) for number, node in enumerate(self.nodes)])
        ends = _keys(pod_nodes, run.pods.end_us[self.rows])
        self._ends = ends.clip(self._begins, departures[departures.searchsorted(self._begins, "right")])
        changes = _joined([_keys(number, node.since_us) for number, node in enumerate(self.nodes)])
        numbers = _joined([np.arange(len(node.versions)) for node in self.nodes])
        self._versions = _Curves(changes, numbers)
        self.split()

    def split(self) -> None:
        """Begin a step at each change of a node, of its pods, or of an input that was read."""
        inputs = [curves.keys for curves in self.read.values()]
        keys = np.unique(_joined([self._versions.keys, self._begins, self._ends, *inputs]))
        self.keys = keys[(keys & FOREVER_US) == 0]
        self.versions = self._versions.at(self.keys)
        self._held_devices: dict[int, Int64Array] = {}
        self._first_steps = self.keys.searchsorted(self._begins)
        self._steps_after = self.keys.searchsorted(self._ends)

    def total(self, amounts: AnyArray) -> Int64Array:
        """Sum an amount of each pod over the pods of each step."""
        changes = np.zeros(len(self.keys) + 1, np.int64)
        amounts = amounts.astype(np.int64, copy=False)
        np.add.at(changes, self._first_steps, amounts)
        np.subtract.at(changes, self._steps_after, amounts)
        return changes[:-1].cumsum()

    def held_devices(self, slots: int) -> Int64Array:
        """Return the milli that are held of each device, int64[steps, slots]."""
        if slots not in self._held_devices:
            shares = self.run.pods.device_shares(self.rows, slots)
            self._held_devices[slots] = np.stack([self.total(of_device) for of_device in shares.T], axis=1)
        return self._held_devices[slots]

    def curves(self, wanted: _Input) -> _Curves:
        """Return the values of an input over time."""
        if wanted not in self.read:
            self.read[wanted] = self._usage(wanted.name) if wanted.kind == "usage" else self._signal(wanted.name)
        return self.read[wanted]

    def _usage(self, resource: str) -> _Curves:
        stays = self.run.usage[resource]
        own_numbers = np.full(len(self.run.numbers) + 1, -1)
        own_numbers[[self.run.numbers.get(node.versions[0].name, -1) for node in self.nodes]] = range(len(self.nodes))
        groups = own_numbers[stays.node[: stays.count]]
        rows = np.flatnonzero(groups >= 0)
        sums = stays.sums(rows, 0, self.run.end_ns + 1, groups[rows])
        is_reached = sums.time <= self.run.end_ns
        return _Curves(_keys(sums.group, sums.time // 1000)[is_reached], sums.level[is_reached])

    def _signal(self, name: str) -> _Curves:
        note_use("signals", name)
        signal = shown_signals().whole(name)
        keys = []
        values = []
        for number, node in enumerate(self.nodes):
            ends_us = [*node.since_us[1:], FOREVER_US]
            for version, begin_us, end_us in zip(node.versions, node.since_us, ends_us, strict=True):
                end_us = next((time_us for time_us in node.deleted_us if begin_us <= time_us < end_us), end_us)
                series = self._series(name, signal, version).cut(begin_us, max(end_us - 1, begin_us))
                count = series.times_us.searchsorted(self.run.end_ns // 1000, "right")
                count += _MAX_LATER_STEPS // len(self.run.nodes)
                keys.append(_keys(number, [begin_us, *series.times_us[1:count]]))
                values.append(series.values[:count])
        return _Curves(_joined(keys), np.concatenate(values))

    @staticmethod
    def _series(name: str, signal: Signal, node: Node) -> Series:
        unknown = Series(np.zeros(1, np.int64), np.full(1, value_without_series(name)), FOREVER_US)
        return signal.series.get(series_key(node, signal.column), unknown)

    def tables(self) -> Iterator[tuple[NodeTable, IntArray, IntArray]]:
        """Yield a table with the first version of each node, its rows and their steps; then the second, and so on."""
        for version in np.unique(self.versions).tolist():
            table = NodeTable()
            table.devices.claimable = dict(self.run.claimable)
            rows = np.zeros(len(self.nodes), np.intp)
            for number, node in enumerate(self.nodes):
                if version < len(node.versions):
                    rows[number] = table.add_node(node.versions[version])
            steps = np.flatnonzero(self.versions == version)
            yield table, rows[self.keys[steps] >> _TIME_BITS], steps


class _PastNodes(LoadedNodes):
    """A row for each of some ``steps``, or for the same without any pod if it ``is_idle``."""

    def __init__(self, batch: _Batch, table: NodeTable, rows: IntArray, steps: IntArray, *, is_idle: bool) -> None:
        super().__init__(table, rows)
        self._batch = batch
        self._pods = batch.run.pods
        self._steps = steps
        self._is_idle = is_idle

    def _total(self, amounts: AnyArray) -> Int64Array:
        if self._is_idle:
            return np.zeros(self.n, np.int64)
        return self._batch.total(amounts)[self._steps]

    def total_request(self, resource: str) -> Int64Array:
        return self._total(self._pods.requests(resource)[self._batch.rows])

    @property
    def in_use(self) -> BoolArray:
        return self._total(~self._pods.is_daemon[self._batch.rows]) > 0

    @property
    def job_watts(self) -> FloatArray:
        note_input(JOB_WATTS)
        return self._total(self._pods.milliwatts[self._batch.rows]) / MILLIWATTS

    def pods_matching(self, selector: PodSelector | Mapping[str, str]) -> Int32Array:
        return self._total(self._pods.matching(pod_selector(selector), self._batch.rows)).astype(np.int32)

    def present_usage(self, resource: str) -> FloatArray:
        if self._is_idle or resource not in self._batch.run.usage:
            return super().present_usage(resource)
        demand = self._batch.curves(_Input("usage", resource)).at(self._batch.keys[self._steps])
        return np.asarray(np.minimum(demand, self.allocatable(resource)), np.float64)

    def signal(self, name: str) -> FloatArray:
        return self._batch.curves(_Input("signal", name)).at(self._batch.keys[self._steps])

    def free_devices(self) -> Int64Array:
        slots = len(self._table.devices.free)
        held = 0 if self._is_idle else self._batch.held_devices(slots)[self._steps]
        exists = np.arange(slots) < self.devices.count[:, None]
        return np.where(exists, np.maximum(WHOLE - held, 0), NO_DEVICE)


def _evaluate(model: PowerModel, batch: _Batch) -> FloatArray:
    """Return the watts of each step with and without its pods, float64[2, steps]."""
    inputs = len(batch.read)
    watts = np.zeros((2, len(batch.keys)))
    for table, rows, steps in batch.tables():
        loaded = watts[0, steps] = model.watts(_PastNodes(batch, table, rows, steps, is_idle=False))
        watts[1, steps] = model.watts(_PastNodes(batch, table, rows, steps, is_idle=True))
        for place in {int(loaded.argmax()), len(steps) - 1}:
            alone = model.watts(_PastNodes(batch, table, rows[[place]], steps[[place]], is_idle=False))
            if not np.isclose(alone[0], loaded[place]):
                name = table.node_names[rows[place]]
                problem = f"gave {loaded[place]:g} for node {name}, but {alone[0]:g} for it alone"
                raise model.error(problem, "compute each value from that node alone, without random draws")
    if len(batch.read) == inputs:
        return watts
    batch.split()
    return _evaluate(model, batch)


def check_model(model: PowerModel, run: RunHistory) -> None:
    """Raise InputError if a model fails on the first nodes."""
    if run.nodes:
        _evaluate(model, _Batch(run, 0))


def watts_table(model: PowerModel, run: RunHistory) -> pa.Table:
    """Build the table ``node_watts``."""
    nodes = []
    times_us = []
    values = [np.zeros((2, 0))]
    for first in range(0, len(run.nodes), _BATCH):
        batch = _Batch(run, first)
        watts = _evaluate(model, batch)
        numbers = batch.keys >> _TIME_BITS
        is_new = np.ones(len(numbers), np.bool_)
        is_new[1:] = (numbers[1:] != numbers[:-1]) | (watts[:, 1:] != watts[:, :-1]).any(axis=0)
        nodes.append(first + numbers[is_new])
        times_us.append(batch.keys[is_new] % FOREVER_US)
        values.append(watts[:, is_new])
    names = pa.array([node.versions[0].name for node in run.nodes], pa.string())
    loaded, idle = np.concatenate(values, axis=1)
    node_column = pa.DictionaryArray.from_arrays(_joined(nodes).astype(np.int32), names)
    return pa.table({"node": node_column, "t_us": _joined(times_us), "watts": loaded, "idle_watts": idle})
