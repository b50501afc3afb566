"""The columns of a user's tables in a trace: ``x_HEADER`` in ``pods`` and ``nodes``, of floats or strings.

In ``pods``, a boolean column ``x_(FLAG) HEADER`` says more about a column. Flags are kept by row, so that they
survive every edit and join. A time stays in seconds on the table's own clock. Only the zero of that clock,
:data:`TABLE_ZERO`, moves with a pod.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, Literal

import numpy as np
import pyarrow as pa

from ksched.objects.wellknown import COLUMNS_ANNOTATION
from ksched.traces.build import US_PER_S
from ksched.traces.times import first_submission, start_unix_us
from ksched.traces.trace import Array, Trace, column, valid
from ksched.traces.validate import EXTENSION_PREFIX

Flag = Literal["recognized", "outcome", "time", "undeclared"]
"""The import gave it a meaning; only a pod's run shows its value; it has times; it may have, but nothing says so."""
TABLE_ZERO = f"{EXTENSION_PREFIX}(zero)"
"""For each pod, the time 0 of its table on the trace's clock, as a duration."""


def stored_name(header: str) -> str:
    """Return the name under which a trace stores a user's column."""
    return EXTENSION_PREFIX + header


def flag_name(flag: Flag, header: str) -> str:
    """Return the name of the column that flags another."""
    return stored_name(f"({flag}) {header}")


def flagged(table: pa.Table, flag: Flag) -> list[str]:
    """List the headers that have a flag."""
    prefix = flag_name(flag, "")
    return [name.removeprefix(prefix) for name in table.column_names if name.startswith(prefix)]


def own_columns(table: pa.Table) -> dict[str, pa.ChunkedArray]:
    """Return the stored columns to which the import gave no meaning."""
    recognized = flagged(table, "recognized")
    return {header: cells for header, cells in stored_columns(table).items() if header not in recognized}


def stored_columns(table: pa.Table) -> dict[str, pa.ChunkedArray]:
    """Return the user's columns by their headers, as float64 or strings. Other types are left out."""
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


def replayed_columns(trace: Trace) -> dict[str, pa.ChunkedArray]:
    """Return the stored columns of the pods, with their times in seconds on the clock of a replay."""
    columns = stored_columns(trace.pods)
    for header in flagged(trace.pods, "time"):
        if not pa.types.is_floating(columns[header].type):  # a joined trace has text under this header
            continue
        written_us = np.rint(columns[header].to_numpy() * US_PER_S)
        moved_us = written_us + _shifts_us(trace, "time", header)
        columns[header] = pa.chunked_array([pa.array(moved_us / US_PER_S, from_pandas=True)])
    return columns


def undeclared_times(trace: Trace) -> list[str]:
    """List the columns that may have times, and would then differ on the clock of a replay."""
    return [header for header in flagged(trace.pods, "undeclared") if _shifts_us(trace, "undeclared", header).any()]


def _shifts_us(trace: Trace, flag: Flag, header: str) -> Array:
    """Return what a replay adds to the times of each flagged row; 0 for other rows."""
    is_flagged = column(trace.pods, flag_name(flag, header), False)
    return np.where(is_flagged, table_zeros(trace.pods) - first_submission(trace), 0)


def table_zeros(pods: pa.Table) -> Array:
    """Read :data:`TABLE_ZERO` in microseconds."""
    return np.asarray(pods[TABLE_ZERO].cast(pa.int64()).fill_null(0).to_numpy())


def origin_s(trace: Trace) -> float:
    """Return the time that the source of the first job gives for the start of a replay."""
    pods = trace.pods
    if TABLE_ZERO in pods.column_names and pods.num_rows:
        first = int(column(pods, "t_submit").argmin())
        if valid(pods, TABLE_ZERO)[first]:
            return (first_submission(trace) - int(table_zeros(pods)[first])) / US_PER_S
    return (start_unix_us(trace) or first_submission(trace)) / US_PER_S


def columns_annotation(row: Mapping[str, Any]) -> dict[str, str]:
    """Return the annotation that carries the own cells of a row; nothing if it has none."""
    cells = {
        name.removeprefix(EXTENSION_PREFIX): cell
        for name, cell in row.items()
        if name.startswith(EXTENSION_PREFIX) and (cell is None or isinstance(cell, float | int | str))
    }
    return {COLUMNS_ANNOTATION: json.dumps(cells, ensure_ascii=False)} if cells else {}
