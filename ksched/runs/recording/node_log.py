"""Table ``nodes``: a row for every node that ever existed."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence

import numpy as np
import pyarrow as pa

from ksched.objects import CPU, MEMORY, Node, allocatable_amounts, node_devices
from ksched.objects.resources import EPHEMERAL_STORAGE, PODS
from ksched.objects.wellknown import ZONE_LABEL
from ksched.runs.recording.pod_log import Ints, label_list, requested
from ksched.runs.recording.preferences import NodeVersions
from ksched.tables import NodeTable, SpecInfo


class _Specs:
    """The specs of many pods: thousands of pods share a few specs, each of which is read once."""

    def __init__(self, infos: Sequence[SpecInfo]) -> None:
        self._distinct = {info: number for number, info in enumerate(dict.fromkeys(infos))}
        self._numbers = np.fromiter(map(self._distinct.__getitem__, infos), dtype=np.intp, count=len(infos))

    def read(self, read: Callable[[SpecInfo], int | tuple[int, ...]]) -> Ints:
        """Apply ``read`` to every pod's spec; return int64[pods] or int64[pods, k]."""
        return np.array([read(info) for info in self._distinct], dtype=np.int64)[self._numbers]


class NodeLog:
    """One row per lifetime of a node, in order of joining."""

    def __init__(self) -> None:
        self._rows: list[tuple[Node, int]] = []
        self._removed: dict[int, int] = {}
        self._row: dict[str, int] = {}
        self.versions = NodeVersions()

    def added(self, node: Node, t_us: int) -> None:
        """Record that a node joined."""
        self._row[node.name] = len(self._rows)
        self._rows.append((node, t_us))
        self.versions.changed(node, t_us)

    def changed(self, node: Node, t_us: int) -> None:
        """Begin a new row if a node has been resized."""
        row = self._row.get(node.name)
        if row is not None and self._rows[row][0].status.allocatable != node.status.allocatable:
            self.deleted(node, t_us)
            self.added(node, t_us)
        elif row is not None:
            self.versions.changed(node, t_us)

    def deleted(self, node: Node, t_us: int) -> None:
        """Record that a node left."""
        row = self._row.pop(node.name, None)
        if row is not None:
            self._removed[row] = t_us
        self.versions.deleted(node, t_us)

    def to_arrow(self, table: NodeTable, preferred_keys: Collection[str] = ()) -> pa.Table:
        """Build the table ``nodes``, given the scheduler's ``table`` at the end and the labels that pods prefer."""
        nodes = [node for node, _ in self._rows]
        allocatable = [allocatable_amounts(node.status) for node in nodes]
        devices = [node_devices(node) for node in nodes]
        final = self._final(table)

        def column(values: list[int], kind: pa.DataType | None = None) -> pa.Array:
            return pa.array(values, kind or pa.int64())

        return pa.table(
            {
                "node": pa.array([node.name for node in nodes], pa.string()),
                "t_add_us": column([t for _, t in self._rows]),
                "t_remove_us": pa.array([self._removed.get(row) for row in range(len(nodes))], pa.int64()),
                "cpu_milli": column([amounts.get(CPU, 0) for amounts in allocatable]),
                "memory_b": column([amounts.get(MEMORY, 0) for amounts in allocatable]),
                "pods": column([amounts.get(PODS, 0) for amounts in allocatable]),
                "gpu_count": column([d.count for d in devices], pa.int32()),
                "gpu_model": pa.array([d.model for d in devices], pa.string()),
                "zone": pa.array([node.metadata.labels.get(ZONE_LABEL, "") for node in nodes], pa.string()),
                "final_cpu_milli": pa.array(final[:, 0]),
                "final_memory_b": pa.array(final[:, 1]),
                "final_pods": pa.array(final[:, 2]),
                "final_gpu_milli": pa.array(final[:, 3]),
                "disk_b": column([amounts.get(EPHEMERAL_STORAGE, 0) for amounts in allocatable]),
                "labels": pa.array([label_list(node.metadata.labels.items()) for node in nodes], pa.string()),
                "taints": pa.array(map(_taint_list, nodes), pa.string()),
                "preferred_labels": pa.array([_named_labels(node, preferred_keys) for node in nodes], pa.string()),
            }
        )

    def _final(self, table: NodeTable) -> Ints:
        """Return requested cpu, memory, pods and milli-GPU at the end, int64[nodes, 4]; zero for a node that left."""
        rows: list[int] = []
        infos: list[SpecInfo] = []
        for name, row in self._row.items():
            if name in table.index:
                on_node = [placed.pod.info for placed in table.pods_on(name)]
                rows += [row] * len(on_node)
                infos += on_node
        final = np.zeros((len(self._rows), 4), dtype=np.int64)
        if infos:
            np.add.at(final, rows, _Specs(infos).read(_held))
        return final


def _held(info: SpecInfo) -> tuple[int, int, int, int]:
    """Return a pod's cpu, memory, pod slot and milli-GPU."""
    cpu, memory, gpu_milli = requested(info)
    return cpu, memory, 1, gpu_milli


def _taint_list(node: Node) -> str:
    """Format a node's taints as kubectl does: ``key=value:effect``."""
    return ",".join(f"{one.key}{'=' if one.value else ''}{one.value or ''}:{one.effect}" for one in node.spec.taints)


def _named_labels(node: Node, keys: Collection[str]) -> str:
    return label_list(item for item in node.metadata.labels.items() if item[0] in keys)
