"""What a learner that chooses jobs may see besides its usual state: nodes, own columns, run times and signals."""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np

from ksched.errors import InputError
from ksched.framework.extra_observations import LONGEST_S, Extra
from ksched.framework.jobs.capacity import GPUS_PER_UNIT
from ksched.framework.jobs.plan import JobPlan
from ksched.framework.jobs.table import JobTable
from ksched.framework.observation import Float32Array
from ksched.objects import CPU, MEMORY
from ksched.tables import NodeView
from ksched.tables.arrays import AnyArray, FloatArray, IntArray

NODE_COLUMNS = ("exists", "free_cpu", "free_memory", "free_gpu", "busy")
"""Per node: 1, its free capacity, and the estimated time until its jobs have ended."""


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
        return self.padded(extra.encode(self._read(extra, rows)), extra.shape(window, self.node_slots))

    def _read(self, extra: Extra, rows: IntArray) -> AnyArray:
        if extra.kind == "job":
            return self._jobs.column(extra.name)[rows] if len(rows) else np.zeros(0)
        if extra.kind == "run_times":
            return self._jobs.run_times(rows)
        if extra.kind == "busy_s":
            return self._busy_s()
        return extra.of_nodes(self._nodes)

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
