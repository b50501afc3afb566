"""The columns of a user's tables in a trace: ``x_HEADER`` in ``pods`` and ``nodes``, of floats or strings.

``pods`` has further ones, each of a :data:`Kind`. They are in its rows, so they survive every edit and join. A time
stays in seconds on the table's own clock. Only the zero of that clock, :data:`TABLE_ZERO`, moves with a pod.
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
from ksched.traces.validate import EXTENSION_PREFIX, SOURCE_PREFIX

Kind = Literal["recognized", "outcome", "time", "undeclared"]
"""The cells of a column to which the import gave a meaning; of one whose values only a run shows; the seconds of a
column of times; and whether a cell may be a time, although nothing says so."""
TABLE_ZERO = f"{SOURCE_PREFIX}zero"
"""For each pod, the time 0 of its table on the trace's clock (us)."""


def stored_name(header: str) -> str:
    """Return the name under which a trace stores a user's column."""
    return EXTENSION_PREFIX + header


def name_of(kind: Kind, header: str) -> str:
    """Return the name of a further column."""
    return f"{SOURCE_PREFIX}{kind} {header}"


def columns_of(table: pa.Table, kind: Kind) -> dict[str, pa.ChunkedArray]:
    """Return the further columns of one kind by their headers."""
    prefix = name_of(kind, "")
    return {name.removeprefix(prefix): table[name] for name in table.column_names if name.startswith(prefix)}


def own_columns(table: pa.Table) -> dict[str, pa.ChunkedArray]:
    """Return a table's own columns by their headers, as float64 or strings. Other types are left out."""
    columns = {}
    for name in table.column_names:
        if not name.startswith(EXTENSION_PREFIX) or name.startswith(SOURCE_PREFIX):
            continue
        cells = table[name]
        header = name.removeprefix(EXTENSION_PREFIX)
        if pa.types.is_floating(cells.type) or pa.types.is_integer(cells.type):
            columns[header] = cells.cast(pa.float64(), safe=False)
        elif cells.type in (pa.utf8(), pa.large_utf8()) or pa.types.is_dictionary(cells.type):
            columns[header] = cells.cast(pa.utf8())
    return columns


def job_columns(pods: pa.Table) -> dict[str, pa.ChunkedArray]:
    """Return all columns of the job table, with times on its own clock."""
    return columns_of(pods, "recognized") | own_columns(pods) | columns_of(pods, "outcome") | columns_of(pods, "time")


def replayed_columns(trace: Trace) -> dict[str, pa.ChunkedArray]:
    """Return all columns of the job table, with times in seconds on the clock of a replay."""
    columns = job_columns(trace.pods)
    for header, seconds in columns_of(trace.pods, "time").items():
        moved_us = np.rint(seconds.to_numpy() * US_PER_S) + _shifts_us(trace)
        columns[header] = pa.chunked_array([pa.array(moved_us / US_PER_S, from_pandas=True)])
    return columns


def undeclared_times(trace: Trace) -> list[str]:
    """List the columns that may have times, and would then differ on the clock of a replay."""
    doubtful = columns_of(trace.pods, "undeclared")
    return [header for header, rows in doubtful.items() if _shifts_us(trace)[np.asarray(rows.is_valid())].any()]


def _shifts_us(trace: Trace) -> Array:
    """Return what a replay adds to the times in each pod's row of its table."""
    return np.asarray(column(trace.pods, TABLE_ZERO) - first_submission(trace))


def origin_s(trace: Trace) -> float:
    """Return the time that the source of the first job gives for the start of a replay."""
    pods = trace.pods
    if TABLE_ZERO in pods.column_names and pods.num_rows:
        first = int(column(pods, "t_submit").argmin())
        if valid(pods, TABLE_ZERO)[first]:
            return -int(_shifts_us(trace)[first]) / US_PER_S
    return (start_unix_us(trace) or first_submission(trace)) / US_PER_S


def columns_annotation(row: Mapping[str, Any]) -> dict[str, str]:
    """Return the annotation that carries the own cells of a row; nothing if it has none."""
    cells = {
        name.removeprefix(EXTENSION_PREFIX): cell
        for name, cell in row.items()
        if name.startswith(EXTENSION_PREFIX) and (cell is None or isinstance(cell, float | int | str))
    }
    return {COLUMNS_ANNOTATION: json.dumps(cells, ensure_ascii=False)} if cells else {}
