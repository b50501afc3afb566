"""Keep the columns of a user's job and node tables, for plugins and metrics."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.csv_files import column_key
from ksched.common.import_options import EVERY_COLUMN
from ksched.common.nouns import did_you_mean
from ksched.common.shell import quoted
from ksched.errors import InputError
from ksched.objects.validation.names import label_value, qualified_name
from ksched.traces.build import US_PER_S
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.jobs.own_times import follows_submissions, own_times
from ksched.traces.jobs.placement import parsed
from ksched.traces.jobs.row_kinds import ignored_columns
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.own_columns import TABLE_ZERO, name_of, stored_name
from ksched.traces.rows import Array, TableRows, cell_text, matches
from ksched.traces.table_reader.usual_columns import Taken, is_alias
from ksched.traces.table_reader.vocabulary import IMAGE_MEANINGS, USED

_ALSO_KEPT = (*IMAGE_MEANINGS, "gpu_memory", "power", "role", "successors")
"""The meanings whose columns count as own ones, since plugins or metrics have no other accessor for them."""
_OUTCOMES = ("run", "length", "start", "end", "state", "event", "node", *USED)
"""The meanings whose values only a job's run shows."""
_OF_NODES = "nodes."
_IDENTIFIER = r"^[-+]?(0\d+|\d{16,})$"
"""Digits that a float would change."""

Kept = dict[str, pa.Array]
"""Cells by header."""


def with_job_columns(
    pods: pa.Table, jobs: JobRows, table: InputTable, dropped: Collection[str], declared: Mapping[str, str]
) -> pa.Table:
    """Append the columns of a job table to its pods. ``declared`` says by key which own ones have times."""
    rows = jobs.rows
    pods = pods.append_column(TABLE_ZERO, pa.repeat(-jobs.zero, len(pods)))
    if table.consumed:  # the log of a batch system may hold commands and paths
        return pods
    own = _own_keys(table, jobs.taken)
    times = {column_key(column.column): name for name, column in jobs.taken.items() if column.meaning.kind == "time"}
    outcomes = table.outcomes | {column_key(jobs.taken[name].column) for name in _OUTCOMES if name in jobs.taken}
    for key in _kept_keys(rows, (key for key in rows.names if key in own or key in table.written), dropped):
        header = rows.names[key]
        stored: dict[str, pa.Array] = {}
        if key in own:
            cells = stored[stored_name(header)] = _cells(rows, key)
            read = own_times(jobs, key, declared.get(key))
            if read is not None:
                rows.note(header, f"times, in seconds on the run's clock; --unit {quoted(f'{header}=text')} keeps them")
            elif key not in declared and follows_submissions(jobs, key, cells):
                stored[name_of("undeclared", header)] = pa.repeat(True, len(rows))
        else:
            read = jobs.written_times(times[key]) if key in times else None
            cells = _cells(rows, key) if read is None else _seconds(*read)
            stored[name_of("outcome" if key in outcomes else "recognized", header)] = cells
        if read is not None:
            stored[name_of("time", header)] = _seconds(*read)
        for name, column in stored.items():
            pods = pods.append_column(name, column.take(jobs.row))
    return pods


def _seconds(times_us: Array, is_present: Array) -> pa.Array:
    return pa.array(times_us / US_PER_S, mask=~is_present)


def _own_keys(table: InputTable, taken: Mapping[str, Taken]) -> list[str]:
    """List the columns without a meaning, and a few with one."""
    known = {name: column for name, column in taken.items() if name not in _ALSO_KEPT}
    if "after" in known and not is_alias(known["after"].column, known["after"].meaning):
        del known["after"]  # such as `parents`
    return ignored_columns(table, known)


def kept_node_columns(table: InputTable, dropped: Collection[str]) -> Kept:
    """Read all columns of a node table."""
    if table.consumed:
        return {}
    rows = table.rows
    written = [key for key in rows.names if key in table.written or key not in table.counted]
    keys = _kept_keys(rows, written, [name.removeprefix(_OF_NODES) for name in dropped])
    return {rows.names[key]: _cells(rows, key) for key in keys}


def check_dropped(
    dropped: Collection[str], jobs: TableRows, taken: Mapping[str, Taken], nodes: Collection[str]
) -> None:
    """Raise InputError for a name that only the jobs have, and read with a meaning. ``nodes`` are keys of columns."""
    meanings = {column_key(column.column): name for name, column in taken.items()}
    for name in dropped:
        if column_key(name) not in nodes and (meaning := meanings.get(column_key(name))):
            hint = f"to drop it, also give --column {meaning}="
            raise InputError(f"the column {name!r} is read as {meaning}", where=jobs.where, hint=hint)


def check_present(dropped: Collection[str], of_nodes: Collection[str], others: Collection[str], where: str) -> None:
    """Raise InputError for a name that is no header of the node table or of the ``others``."""
    headers = list(dict.fromkeys([*others, *of_nodes]))
    for name in dropped:
        header = name.removeprefix(_OF_NODES)
        is_present = column_key(header) in map(column_key, of_nodes) or column_key(name) in map(column_key, others)
        if header != EVERY_COLUMN and not is_present:
            hint = did_you_mean(name, headers) or f"columns there: {', '.join(headers)}"
            raise InputError(f"there is no column {name!r} to drop", where=where, hint=hint)


def _kept_keys(rows: TableRows, keys: Iterable[str], dropped: Collection[str]) -> list[str]:
    if EVERY_COLUMN in dropped:
        return []
    left_out = {"", *rows.conflicting, *map(column_key, dropped)}
    return [key for key in keys if key not in left_out]


def _cells(rows: TableRows, key: str) -> pa.Array:
    """Read numbers if every cell is one or is missing, and otherwise the text as it was written."""
    text = rows.text(key)
    is_boolean = pa.types.is_boolean(rows.columns[key].type)  # a file would have text in its place
    if not is_boolean and not (rows.is_text(key) and _stays_text(text)):
        try:
            numbers = replace(rows, notes={}).numbers(key)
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


def with_kept(table: pa.Table, kept: Kept) -> pa.Table:
    """Append the kept columns to a table of nodes."""
    for header, cells in kept.items():
        table = table.append_column(stored_name(header), cells)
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
