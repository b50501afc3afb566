"""A growable table of int64 columns for state that is updated both row by row and in bulk."""

from __future__ import annotations

import inspect

import numpy as np

_INITIAL_ROWS = 64


class RowStore:
    """Base class whose subclasses declare each column as an annotated attribute.

    Columns are replaced when the table grows, so a reference to one is valid only until the next :meth:`allocate`.
    """

    def __init__(self) -> None:
        self.rows = 0
        """The number of rows ever in use at once."""
        self._names = tuple(inspect.get_annotations(type(self)))  # noqa: TID251  # ksched's own subclass
        self._capacity = _INITIAL_ROWS
        self._free: list[int] = []
        for name in self._names:
            setattr(self, name, np.zeros(self._capacity, dtype=np.int64))

    def allocate(self) -> int:
        """Return an unused row. A new row holds zeros, a released one its previous values."""
        return self._free.pop() if self._free else self.extend(1)

    def extend(self, count: int) -> int:
        """Append ``count`` rows of zeros and return the first."""
        first, self.rows = self.rows, self.rows + count
        if self.rows > self._capacity:
            added, self._capacity = 2 * self.rows - self._capacity, 2 * self.rows
            for name in self._names:
                setattr(self, name, np.pad(getattr(self, name), (0, added)))
        return first

    def release(self, row: int) -> None:
        """Make a row available to :meth:`allocate`."""
        self._free.append(row)
