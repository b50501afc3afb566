"""Import a table without a column that only its words named, if that column cannot be read."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TypeVar

from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError
from ksched.traces.jobs.consistency import UnsettledTotals
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.table_reader.usual_columns import Taken, column_option, is_named_only_by_words

T = TypeVar("T")
_ESSENTIAL = ("submit", "start", "end")


def read_without_unreadable(table: InputTable, taken: dict[str, Taken], read: Callable[[dict[str, Taken]], T]) -> T:
    """Call ``read``. If it succeeds only without such columns, warn and remove them from those ``taken``.

    Releases up to 0.12 ignored these columns, so a table that they accepted must not fail on one.
    """
    try:
        return read(dict(taken))
    except UnsettledTotals:
        raise
    except InputError:
        optional = [name for name in taken if _is_optional(table, name, taken[name])]
        kept = {name: column for name, column in taken.items() if name not in optional}
        if not optional or _error_of(read, kept):
            raise

    for name in optional:
        column = taken[name]
        failure = _error_of(read, kept | {name: column})
        if failure is None:
            kept[name] = column
            continue
        del taken[name]
        table.columns[name] = ""  # this warning replaces the usual offer
        remedy = failure.hint or f"correct it, and give {column_option(column.option, column.column)}"
        text = f"not read as {name} ({failure.where}: {failure.message}); {remedy}"
        table.rows.notes[WarningRecord("unreadable-column", text, rank=Rank.DECISIVE)] = [column.column]
    return read(dict(taken))


def _is_optional(table: InputTable, name: str, column: Taken) -> bool:
    if name in _ESSENTIAL or name in table.columns or name in table.units:
        return False
    return is_named_only_by_words(column)


def _error_of(read: Callable[[dict[str, Taken]], object], taken: Mapping[str, Taken]) -> InputError | None:
    try:
        read(dict(taken))
    except InputError as error:
        return error
    return None
