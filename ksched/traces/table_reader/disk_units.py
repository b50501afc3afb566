"""Infer the unit of a disk column that states none. Disks are larger than memory, so 1,800 may well be GiB."""

from __future__ import annotations

import numpy as np

from ksched.traces.rows import Array, TableRows
from ksched.traces.table_reader.usual_columns import Taken, is_kind_of_disk
from ksched.traces.table_reader.vocabulary import UNITS

_GIB = 2**30
_SMALLEST_HOST_DISK = 16 * _GIB
_LARGER_UNIT = {"bytes": "kib", "kib": "mib", "mib": "gib"}
_MAX_DRIVES = 32
_DOUBTFUL_RATIO = 16
"""A disk this many times smaller than the memory beside it suggests a larger unit."""


def disk_unit(rows: TableRows, taken: Taken, values: Array, as_memory: str, memory: Array | None) -> str:
    """Correct the unit that these positive ``values`` would have as memory. ``memory`` is in bytes.

    A node's unit grows until its disk is plausible. A request may be small, so its unit is only doubted.
    """
    if taken.of_nodes and is_kind_of_disk(taken.column) and (values % 1 == 0).all() and 1 < values.max() < _MAX_DRIVES:
        text = f"{values.max():.0f} is read as GiB, but may be a number of drives"
        remedy = f"if so, ignore the column with --column {taken.option}=; for a size, {taken.unit_hint('gib', 'tib')}"
        rows.warn(taken.column, "doubtful-column", f"{text}; {remedy}")
        return as_memory
    median = float(np.median(values))
    usual_memory = float(np.median(memory[memory > 0])) if memory is not None and (memory > 0).any() else None
    unit = as_memory
    if taken.of_nodes:
        smallest = min(_SMALLEST_HOST_DISK, usual_memory or _SMALLEST_HOST_DISK)
        while unit in _LARGER_UNIT and median * UNITS["memory"][unit] < smallest:
            unit = _LARGER_UNIT[unit]
    size = median * UNITS["memory"][unit]
    is_doubtful = usual_memory is not None and size < min(usual_memory / _DOUBTFUL_RATIO, _SMALLEST_HOST_DISK)
    if is_doubtful and (taken.of_nodes or unit != "gib"):
        text = f"in {unit}, the usual disk is far smaller than the memory"
        rows.warn(taken.column, "unit", f"{text}; if that is wrong, {taken.unit_hint(_LARGER_UNIT.get(unit, 'tib'))}")
    return unit
