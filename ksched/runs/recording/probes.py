"""Probes: optional cluster measurements that are taken often and therefore updated incrementally.

An experiment file names them (``probes: [fragmentation]``); each becomes a result table of its own name. In mode
inflate they measure after every arrival, else with every sample.
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, Mapping, Sequence
from typing import Protocol

import numpy as np
import numpy.typing as npt
import pyarrow as pa

from ksched.framework.decide.columns import Watermark
from ksched.objects import CPU
from ksched.runs.recording.columns import integers
from ksched.tables import NODE, USAGE, DeviceState, ExpectedPod, NodeTable
from ksched.tables.fragmentation import BUCKETS, fragmentation, typical_pods

Ints = npt.NDArray[np.int64]
Floats = npt.NDArray[np.float64]

_NO_NODE = 0


class Probe(Protocol):
    """A cluster measurement whose values are named by ``columns``.

    ``note()`` records a sample; ``values()`` returns all samples, float64[samples, columns].
    """

    @property
    def columns(self) -> tuple[str, ...]: ...

    def note(self) -> None: ...

    def values(self) -> Floats: ...


class FragmentationProbe:
    """Used milli-GPU, and idle milli-GPU by fragmentation bucket for the workload's typical pods.

    A node's values depend only on its state: its devices and its level of free cpu. There are few distinct states,
    so they are numbered, and a sample stores only the nodes whose state changed.
    """

    columns = ("used", *BUCKETS)

    def __init__(self, table: NodeTable, expected: Sequence[ExpectedPod]) -> None:
        self._table = table
        self._cpu = table.resource_row(CPU)
        self._fragmentation = fragmentation(typical_pods(expected))
        self._changes = Watermark(table, NODE | USAGE)
        self._state_ids: dict[tuple[DeviceState, int], int] = {}
        self._node_states: list[int] = []
        """Current state id by row."""
        self._before, self._after = array("q"), array("q")
        """State ids of changed rows before and after each change; _NO_NODE for an added or removed node."""
        self._ends = array("q")
        """End offset of each sample in ``_before`` and ``_after``."""

    def note(self) -> None:
        rows = self._changes.changed_rows()
        if rows is None:
            before = self._node_states
            self._node_states = after = [self._state_id(row) for row in range(self._table.n)]
            self._before.extend([*before, *[_NO_NODE] * len(after)])
            self._after.extend([*[_NO_NODE] * len(before), *after])
        else:
            for row in rows if isinstance(rows, list) else rows.tolist():
                self._before.append(self._node_states[row])
                self._node_states[row] = state_id = self._state_id(row)
                self._after.append(state_id)
        self._ends.append(len(self._after))

    def _state_id(self, row: int) -> int:
        table, cpu, state_ids = self._table, self._cpu, self._state_ids
        level = self._fragmentation.level(table.allocatable.item(cpu, row) - table.requested.item(cpu, row))
        return state_ids.setdefault((table.devices.state(row), level), 1 + len(state_ids))

    def values(self) -> Floats:
        """Return all samples. Integer sums prevent accumulated rounding error."""
        masses = [(state.used, *self._fragmentation.buckets(state, level)) for state, level in self._state_ids]
        by_state = np.array([(0,) * len(self.columns), *masses], dtype=np.int64)
        sums = np.zeros((len(self._after) + 1, len(self.columns)), dtype=np.int64)
        np.cumsum(by_state[self._after] - by_state[self._before], axis=0, out=sums[1:])
        values = sums[self._ends].astype(np.float64)
        values[:, 1:] /= max(self._fragmentation.pods, 1)
        return values


PROBES: dict[str, Callable[[NodeTable, Sequence[ExpectedPod]], Probe]] = {"fragmentation": FragmentationProbe}


def probe_table(probe: Probe, arrived_pods: array[int], gpu_demand: Ints) -> pa.Table:
    """Build the result table of one probe: columns ``seq``, ``arrived_pods``, ``arrived_gpu_milli`` (demand so far),
    then the probe's own as float64.

    ``arrived_pods`` has one entry per sample; ``gpu_demand``: milli-GPU that the first k pods request together,
    int64[pods + 1] by k.
    """
    columns: Mapping[str, pa.Array] = {
        "seq": pa.array(np.arange(len(arrived_pods))),
        "arrived_pods": integers(arrived_pods),
        "arrived_gpu_milli": pa.array(gpu_demand[arrived_pods]),
        **{name: pa.array(column) for name, column in zip(probe.columns, probe.values().T, strict=True)},
    }
    return pa.table(columns)
