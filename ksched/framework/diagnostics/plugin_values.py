"""The values that plugins record during a run, which become the result table ``plugin_values``."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from itertools import repeat
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from ksched.errors import PluginError

if TYPE_CHECKING:
    import pyarrow as pa

Scalar = bool | int | float | str | np.bool_ | np.integer[Any] | np.floating[Any]

_RESERVED = ("t_us", "plugin", "pod", "run")
"""The table's own columns. ``run`` is added in the data set of all runs."""
_TYPES: dict[type, tuple[type, ...]] = {
    bool: (bool, np.bool_),
    int: (int, np.integer),
    float: (float, np.floating),
    str: (str,),
}
"""What each type of column takes. A column of numbers gets the last type that one of its values needs."""
_RANKS = {kind: rank for rank, kind in enumerate(_TYPES)}


class PluginValues:
    """A log with one row per call of ``record``.

    Without a ``clock`` (virtual time in ns), it only validates the values. That is so wherever no run reads them, as in
    a plugin check or a live scheduler.
    """

    def __init__(self, clock: Callable[[], int] | None = None) -> None:
        self._clock = clock
        self._types: dict[str, type] = {"t_us": int, "plugin": str, "pod": str}
        self._columns: dict[str, list[Any]] = {}
        """A column ends at its last value."""
        self.rows = 0

    def add(self, plugin: str | None, pod: str | None, values: Mapping[str, object]) -> None:
        """Append a row. Call it directly from the method that the plugin called, so that an error has its line.

        Raises:
            PluginError: A name is reserved, or a value is not a scalar or does not fit its column.
        """
        try:
            types = {name: self._column_type(name, value) for name, value in values.items()}
        except ValueError as error:
            caller = sys._getframe(2)
            place = f"{Path(caller.f_code.co_filename).name}:{caller.f_lineno}"
            problem, hint = error.args
            subject = f"plugin {plugin}" if plugin else "a plugin"
            raise PluginError(f"{subject} cannot record {problem} ({place})", hint=hint) from None
        if self._clock is None:
            return
        self._types |= types
        for name, value in {"t_us": self._clock() // 1000, "plugin": plugin, "pod": pod, **values}.items():
            column = self._columns.setdefault(name, [])
            column.extend(repeat(None, self.rows - len(column)))
            column.append(value)
        self.rows += 1

    def _column_type(self, name: str, value: Any) -> type:
        """Return the type of a column with one more value. Raise ValueError with a problem and a hint."""
        if name in _RESERVED:
            raise ValueError(f"{name}: the table has such a column already", "use another name")
        kind = next((kind for kind, accepted in _TYPES.items() if isinstance(value, accepted)), None)
        if kind is None or isinstance(value, np.timedelta64):  # NumPy counts that as an integer
            hint = "record one element or a summary, and leave out a value that is missing"
            raise ValueError(f"{name}: expected a number, a bool or text, got {type(value).__name__}", hint)
        if kind is int and not -(2**63) <= int(value) < 2**63:
            raise ValueError(f"{name}: it does not fit a signed 64-bit integer", "convert it with float() or str()")
        earlier = self._types.get(name, kind)
        if (earlier is str) != (kind is str):
            raise ValueError(f"{name}: its column would have both text and numbers", "use two names")
        return max(earlier, kind, key=_RANKS.__getitem__)

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Record nothing during a query."""
        clock = self._clock
        self._clock = None
        try:
            yield
        finally:
            self._clock = clock

    def to_arrow(self) -> pa.Table:
        """Build the table, with the columns in the order of their first use."""
        import pyarrow as pa  # a plugin's own tests import the framework, and need no Arrow

        arrow_types = {bool: pa.bool_(), int: pa.int64(), float: pa.float64(), str: pa.string()}
        arrays = {}
        for name, column in self._columns.items():
            kind = self._types[name]
            values = [None if value is None else kind(value) for value in column]
            values.extend(repeat(None, self.rows - len(column)))
            arrays[name] = pa.array(values, arrow_types[kind])
        return pa.table(arrays)
