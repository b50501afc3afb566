"""Remove from a run's tables the wait that showed that nothing more would happen. The run ends where it began."""

from __future__ import annotations

import pyarrow as pa
import pyarrow.compute as pc

from ksched.traces.trace import with_column

_BEGINNINGS = ("t_us", "t_from_us", "t_begin_us", "t_add_us")
_OPEN_ENDS = ("t_end_us", "t_deleted_us", "t_remove_us")
"""These are null for what outlasts the run."""


def until(table: pa.Table, end_us: int) -> pa.Table:
    """Return a table as it was at the end of its run."""
    for name in table.column_names:
        if name not in (*_BEGINNINGS, *_OPEN_ENDS, "t_to_us"):
            continue
        times = table[name].combine_chunks()
        is_later = pc.fill_null(pc.greater(times, end_us), False)
        if name in _BEGINNINGS:
            table = table.filter(pc.invert(is_later))
        else:
            table = with_column(table, name, pc.if_else(is_later, None if name in _OPEN_ENDS else end_us, times))
    return table
