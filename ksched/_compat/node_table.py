"""The members that ``NodeTable`` had in earlier releases."""

from __future__ import annotations

from ksched._compat.deprecation import added_to, warn
from ksched.tables.arrays import BoolArray
from ksched.tables.node_table import NodeTable
from ksched.tables.pod_view import SpecInfo


@added_to(NodeTable)
class _NodeTable(NodeTable):
    @property
    def unschedulable(self) -> BoolArray:
        """Whether each node is cordoned."""
        from ksched.tables.node_view import NodeView  # it imports the module that loads this one

        warn("tables.NodeTable.unschedulable", "NodeView.unschedulable", since="0.7.0")
        return NodeView(self).unschedulable

    def allocate(self, row: int, info: SpecInfo) -> tuple[int, ...]:
        """Count the resources of a pod on a node without listing the pod, and return its devices."""
        warn("tables.NodeTable.allocate", "NodeTable.add_pod", since="0.5.0")
        devices = () if info.gpu is None else self.devices.fullest_fitting(row, info.gpu)
        _hold(self, row, info, devices, 1)
        return devices

    def release(self, row: int, info: SpecInfo, devices: tuple[int, ...]) -> None:
        """Undo :meth:`allocate`."""
        warn("tables.NodeTable.release", "NodeTable.remove_pod", since="0.5.0")
        _hold(self, row, info, devices, -1)


def _hold(table: NodeTable, row: int, info: SpecInfo, devices: tuple[int, ...], sign: int) -> None:
    table._hold_resources((row,), table._contribution(info), sign)
    table.devices.hold(row, info.gpu, devices, sign)
    table._usage.touch(row)
