"""Keep the columns of a user's job and node tables, for plugins and metrics."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.csv_files import column_key
from ksched.common.nouns import did_you_mean
from ksched.errors import InputError
from ksched.objects.validation.names import label_value, qualified_name
from ksched.traces.jobs.placement import parsed
from ksched.traces.jobs.row_kinds import ignored_columns
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.own_columns import stored_name
from ksched.traces.rows import Array, TableRows, cell_text, matches
from ksched.traces.table_reader.usual_columns import Taken, is_alias
from ksched.traces.table_reader.vocabulary import IMAGE_MEANINGS

EVERY_COLUMN = "*"
_ALSO_KEPT = (*IMAGE_MEANINGS, "gpu_memory", "role", "successors")
"""The meanings that plugins have no other accessor for."""
_OF_NODES = "nodes."
_IDENTIFIER = r"^[-+]?(0\d+|\d{16,})$"
"""Digits that a float would change."""

Kept = dict[str, pa.Array]
"""Cells by header."""


def kept_job_columns(table: InputTable, rows: TableRows, taken: Mapping[str, Taken], dropped: Collection[str]) -> Kept:
    """Read the columns without a meaning, and a few with one. One of the others has the true run time."""
    if table.consumed:  # the log of a batch system may hold commands and paths
        return {}
    hidden = {name: column for name, column in taken.items() if name not in _ALSO_KEPT}
    if "after" in hidden and not is_alias(hidden["after"].column, hidden["after"].meaning):
        del hidden["after"]  # plugins may read a column such as `parents`
    return _read(rows, ignored_columns(table, hidden), dropped)


def kept_node_columns(table: InputTable, dropped: Collection[str]) -> Kept:
    """Read all columns of a node table."""
    if table.consumed:
        return {}
    written = [key for key in table.rows.names if key not in table.counted]
    return _read(table.rows, written, [name.removeprefix(_OF_NODES) for name in dropped])


def check_dropped(
    dropped: Collection[str], jobs: TableRows, taken: Mapping[str, Taken], nodes: TableRows | None
) -> None:
    """Raise InputError for a name that drops no column."""
    headers = [*jobs.names.values(), *(() if nodes is None else nodes.names.values())]
    meanings = {column_key(column.column): name for name, column in taken.items()}
    for name in dropped:
        of_nodes = name.removeprefix(_OF_NODES)
        if of_nodes == EVERY_COLUMN or (nodes is not None and of_nodes in nodes):
            continue
        if name not in jobs:
            hint = did_you_mean(name, headers) or f"columns there: {', '.join(headers)}"
            raise InputError(f"there is no column {name!r} to drop", where=jobs.where, hint=hint)
        if meaning := meanings.get(column_key(name)):
            hint = f"to drop it, also give --column {meaning}="
            raise InputError(f"the column {name!r} is read as {meaning}", where=jobs.where, hint=hint)


def _read(rows: TableRows, keys: Iterable[str], dropped: Collection[str]) -> Kept:
    if EVERY_COLUMN in dropped:
        return {}
    left_out = {"", *rows.conflicting, *map(column_key, dropped)}
    quiet = replace(rows, notes={})
    return {rows.names[key]: _cells(quiet, key) for key in keys if key in rows and key not in left_out}


def _cells(rows: TableRows, key: str) -> pa.Array:
    """Read numbers if every cell is one or is missing, and otherwise the text as it was written."""
    text = rows.text(key)
    is_boolean = pa.types.is_boolean(rows.columns[key].type)  # a file would have text in its place
    if not is_boolean and not (rows.is_text(key) and _stays_text(text)):
        try:
            numbers = rows.numbers(key)
        except InputError:
            pass
        else:
            if not (pa.types.is_integer(rows.columns[key].type) and (np.abs(numbers) > 2**53).any()):
                return pa.array(numbers, from_pandas=True)
    # Among words, "none" or "NA" is a value.
    return pc.fill_null(rows.columns[key] if rows.is_text(key) else text, "")


def _stays_text(text: pa.Array) -> bool:
    """Tell whether the first cell is a word, or any is an identifier."""
    first = "".join(text.drop_null()[:1].to_pylist())
    return first[:1].isalpha() or bool(matches(text, _IDENTIFIER).any())


def with_kept(table: pa.Table, kept: Kept, rows: Array | None = None) -> pa.Table:
    """Append the kept columns to a table. ``rows`` has the position in them of each of its rows."""
    for header, cells in kept.items():
        table = table.append_column(stored_name(header), cells if rows is None else cells.take(rows))
    return table


def node_labels(table: InputTable, taken: Mapping[str, Taken], kept: Kept) -> dict[str, list[str]]:
    """Return the kept columns without a meaning whose names and values are valid labels; "" for an empty cell.

    The column ``labels`` alone decides which nodes have the keys that it uses.
    """
    rows = table.rows
    stated = set()
    if "labels" in taken:
        stated = {key for pairs in parsed(rows, taken["labels"])[0] for key, _ in pairs or ()}
    labels = {}
    for key in ignored_columns(table, taken):
        header = rows.names[key]
        if header not in kept or header in stated or qualified_name(header) is not None:
            continue
        values = [cell_text(cell) or "" for cell in kept[header].to_pylist()]
        if rows.is_text(key) and pa.types.is_floating(kept[header].type):
            # A selector names a version as it was written: 1.10 is not 1.1.
            written = rows.text(key).fill_null("").to_pylist()
            values = values if any(map(label_value, written)) else written
        if not any(map(label_value, values)):
            labels[header] = values
    return labels
