"""One hashable number per node that identifies its allocatable and requested resources.

Plugins that read only resources give equal results for nodes with equal states. A state packs the amounts into the
fields of a Python integer, so it is exact, and placing a pod is one addition.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from ksched.tables.interning import Interner

_FIELD_BITS = 64
_SIZE_MASK = (1 << _FIELD_BITS) - 1


def packed(held: Iterable[int]) -> int:
    """Return what a pod adds to a state, given its contribution to the rows of ``NodeTable.held``."""
    return sum(amount << _FIELD_BITS * field for field, amount in enumerate(held, start=1))


class ResourceStates:
    """The states ``by_row``. The lowest field numbers the distinct allocatable amounts."""

    def __init__(self) -> None:
        self.by_row: list[int] = []
        self._sizes: Interner[frozenset[tuple[str, int]]] = Interner(())

    def set_allocatable(self, row: int, amounts: Mapping[str, int]) -> None:
        """Update the state of ``row``, which may be the next new one."""
        if row == len(self.by_row):
            self.by_row.append(0)
        self.by_row[row] = self.by_row[row] & ~_SIZE_MASK | self._sizes.id(frozenset(amounts.items()))
