"""The columns of a user's tables in a trace: ``x_HEADER`` in ``pods`` and ``nodes``, of floats or strings."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

import pyarrow as pa

from ksched.objects.wellknown import COLUMNS_ANNOTATION
from ksched.traces.validate import EXTENSION_PREFIX


def stored_name(header: str) -> str:
    """Return the name under which a trace stores a user's column."""
    return EXTENSION_PREFIX + header


def own_columns(table: pa.Table) -> dict[str, pa.ChunkedArray]:
    """Return a table's own columns by their headers, as float64 or strings. Other types are left out."""
    columns = {}
    for name in table.column_names:
        if not name.startswith(EXTENSION_PREFIX):
            continue
        cells = table[name]
        header = name.removeprefix(EXTENSION_PREFIX)
        if pa.types.is_floating(cells.type) or pa.types.is_integer(cells.type):
            columns[header] = cells.cast(pa.float64(), safe=False)
        elif cells.type in (pa.utf8(), pa.large_utf8()) or pa.types.is_dictionary(cells.type):
            columns[header] = cells.cast(pa.utf8())
    return columns


def columns_annotation(row: Mapping[str, Any]) -> dict[str, str]:
    """Return the annotation that carries the own cells of a row; nothing if it has none."""
    cells = {
        name.removeprefix(EXTENSION_PREFIX): cell
        for name, cell in row.items()
        if name.startswith(EXTENSION_PREFIX) and (cell is None or isinstance(cell, float | int | str))
    }
    return {COLUMNS_ANNOTATION: json.dumps(cells, ensure_ascii=False)} if cells else {}
