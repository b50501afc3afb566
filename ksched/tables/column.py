"""The interface through which the node table keeps all its columns current."""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import TYPE_CHECKING

from ksched.objects import Node

if TYPE_CHECKING:
    from ksched.tables.pod_view import PodView, SpecInfo


class NodeTableColumn(ABC):
    """Data that a node table stores by row.

    The table has one list of its columns, and tells each of every change. A column needs no code for forks, since
    they are reverted by adding and removing pods.
    """

    @abstractmethod
    def grow(self, capacity: int) -> None:
        """Make space for ``capacity`` rows."""

    @abstractmethod
    def delete_row(self, row: int, count: int) -> None:
        """Delete ``row`` of ``count`` rows and shift the later ones up. Its pods were already removed."""

    def set_node(self, row: int, node: Node, before: Node | None) -> None:
        """Read a row's Node, which replaces ``before``; that is None for a new row."""
        return

    def tracks(self, info: SpecInfo) -> bool:
        """Return whether :meth:`hold_pod` must be called for pods with this spec. The table caches the answer."""
        return False

    def hold_pod(self, row: int, node_name: str, pod: PodView, devices: tuple[int, ...], sign: int) -> None:
        """Add (sign +1) or remove (-1) a pod that this column :meth:`tracks`."""
        raise NotImplementedError
