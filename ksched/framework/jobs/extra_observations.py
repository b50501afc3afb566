"""What a learner that chooses jobs may see besides its usual state: nodes, own columns, run times and signals."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

import numpy as np

from ksched.errors import InputError
from ksched.framework.jobs.plan import JobPlan
from ksched.framework.jobs.table import GPUS_PER_UNIT, JobTable
from ksched.framework.observation import Float32Array
from ksched.objects import CPU, MEMORY
from ksched.tables import NodeView
from ksched.tables.arrays import AnyArray, FloatArray, IntArray

NODE_COLUMNS = ("exists", "free_cpu", "free_memory", "free_gpu", "busy")
"""Per node: 1, its free capacity, and the estimated time until its jobs have ended."""
LONGEST_S = 30 * 86_400
"""The longest time that a state tells from an unknown one."""
LARGEST = float(np.finfo(np.float32).max)
_NAMED = ("job", "node", "signal")
_FORMS = '"job:COLUMN", "node:COLUMN", "signal:NAME", "run_times" or "busy_s"'


class Extra(NamedTuple):
    """One extra observation. For the ``key`` "node:site=edge", the other fields are its three words."""

    key: str
    kind: str
    name: str
    value: str | None

    def shape(self, window: int, node_slots: int) -> tuple[int, ...]:
        """Return the shape of its array."""
        if self.kind == "job":
            return (window,)
        if self.kind == "run_times":
            return window, node_slots
        return (node_slots,)


def parse_extras(keys: Iterable[str]) -> list[Extra]:
    """Parse the keys of extra observations. They have no dot, which Stable-Baselines3 would refuse.

    Raises:
        InputError: A key has none of the known forms.
    """
    extras = []
    for key in [keys] if isinstance(keys, str) else keys:
        kind, _, rest = str(key).partition(":")
        name, equals, value = rest.partition("=")
        if key not in ("run_times", "busy_s") and not (kind in _NAMED and name):
            raise InputError(f"unknown observation {key!r}", where="extra_observations", hint=f"expected {_FORMS}")
        extras.append(Extra(key, kind, name, value if equals else None))
    return extras


class NodeObserver:
    """Builds the parts of a state that have ``node_slots`` entries for the nodes, and the extra ones."""

    def __init__(self, plan: JobPlan, jobs: JobTable, nodes: NodeView, node_slots: int | None) -> None:
        self._plan = plan
        self._jobs = jobs
        self._nodes = nodes
        self.node_slots = len(nodes) if node_slots is None else node_slots

    def padded(self, values: AnyArray, shape: tuple[int, ...]) -> AnyArray:
        """Fill the unused slots with zeros. Raise InputError if the nodes do not fit theirs."""
        if any(size > slots for size, slots in zip(values.shape, shape, strict=True)):
            problem = f"the cluster has {len(self._nodes)} nodes, but the agent has {self.node_slots} slots"
            raise InputError(problem, hint="raise node_slots")
        padded = np.zeros(shape, values.dtype)
        padded[tuple(map(slice, values.shape))] = values
        return padded

    def node_state(self) -> Float32Array:
        """Return the :data:`NODE_COLUMNS`, float32[node_slots, 5]."""
        nodes = self._nodes
        capacity = self._plan.capacity
        sizes = np.vstack([nodes.allocatable_of((CPU, MEMORY)), nodes.devices.count])
        used = resource_units(capacity.resources).T @ (capacity.free(empty=True) - self._plan.free)
        free = (sizes - used) / sizes.max(1, keepdims=True, initial=1)
        busy = np.log1p(self._busy_s()) / np.log1p(LONGEST_S)
        columns = np.vstack([np.ones(len(nodes)), free, busy]).clip(0, 1)
        return self.padded(columns.T.astype(np.float32), (self.node_slots, len(NODE_COLUMNS)))

    def extra(self, extra: Extra, rows: IntArray, window: int) -> Float32Array:
        """Return an extra observation, with the jobs of ``rows`` in the first slots."""
        values = _as_numbers(self._read(extra, rows), extra)
        finite = np.where(np.isfinite(values), values, 0).clip(-LARGEST, LARGEST)
        return self.padded(finite.astype(np.float32), extra.shape(window, self.node_slots))

    def _read(self, extra: Extra, rows: IntArray) -> AnyArray:
        if extra.kind == "job":
            return self._jobs.column(extra.name)[rows] if len(rows) else np.zeros(0)
        if extra.kind == "node":
            return self._nodes.column(extra.name)
        if extra.kind == "signal":
            return self._nodes.signal(extra.name)
        if extra.kind == "run_times":
            return self._jobs.run_times(rows)
        return self._busy_s()

    def _busy_s(self) -> FloatArray:
        """Return the estimated seconds until the last job on each node ends."""
        jobs = self._jobs
        left_s = np.minimum(jobs.end_s - self._plan.now_s, LONGEST_S)
        busy_s = np.zeros(len(self._nodes))
        for row in np.flatnonzero(jobs.running).tolist():
            np.maximum.at(busy_s, jobs.nodes(row), left_s[row])
        return busy_s


def resource_units(resources: Iterable[str]) -> FloatArray:
    """Return the cpu, memory and GPUs in one unit of each resource, float64[resources, 3]."""
    units = [[name == CPU, name == MEMORY, GPUS_PER_UNIT.get(name, 0.0)] for name in resources]
    return np.array(units, np.float64).reshape(-1, 3)


def _as_numbers(cells: AnyArray, extra: Extra) -> FloatArray:
    """Return the cells, or 1 where they equal the value that the key names."""
    is_text = cells.dtype.kind not in "fiub"
    if extra.value is None and is_text:
        hint = f'observe one of its values as 1 or 0, as in "{extra.key}={cells[0]}"'
        raise InputError(f"the column {extra.name!r} has text", where="extra_observations", hint=hint)
    if extra.value is None or not len(cells):
        return cells.astype(np.float64)
    if is_text:
        return np.asarray(cells == extra.value, np.float64)
    try:
        return np.asarray(cells == float(extra.value), np.float64)
    except ValueError:
        problem = f"the column {extra.name!r} has numbers, but {extra.value!r} is none"
        raise InputError(problem, where="extra_observations") from None
