"""Reduce the rows of each job to one, for tables that have a row per event, container or time step."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from copy import copy
from dataclasses import replace

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.accounting.arrays import Groups
from ksched.common.csv_files import column_key
from ksched.traces.build import masked
from ksched.traces.jobs.consistency import without_placeholders
from ksched.traces.jobs.job_rows import codes
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.rows import Array, TableRows
from ksched.traces.table_reader.cells import Clock
from ksched.traces.table_reader.usual_columns import Taken
from ksched.traces.table_reader.vocabulary import MEANINGS

_LAST_COUNTS = ("state", "run", "end", "node")
"""Meanings whose last value describes the job. Of the others, the first does."""


def identity(rows: TableRows, columns: Iterable[str], within: Array | None = None) -> Array:
    """Number the distinct combinations of some columns' cells, and of the numbers ``within``, from 0."""
    parts = [] if within is None else [within]
    parts += [codes(rows.text(column)) for column in columns]
    numbers = parts[0]
    for part in parts[1:]:
        numbers = np.unique(numbers * (part.max() + 1) + part, return_inverse=True)[1]
    return numbers


def varies(rows: TableRows, column: str, groups: Array) -> bool:
    """Return whether a column has two values within some group. Empty cells do not count."""
    is_filled = np.asarray(rows.text(column).is_valid())
    return len(np.unique(identity(rows, [column], groups)[is_filled])) > len(np.unique(groups[is_filled]))


def times_of(rows: TableRows, column: Taken, clock: Clock) -> tuple[Array, Array]:
    """Read a column as :meth:`Clock.read` does, without leaving notes or settling the clock's unit."""
    quiet = without_placeholders(replace(rows, notes={}), {column.meaning.name: column})
    return copy(clock).read(quiet, column)


class JoinedRows:
    """Builds the table in which each job has one row. By default, a cell is the first that the job's rows fill.

    Args:
        table: The rows. :meth:`finish` replaces them.
        taken: Their columns, which are updated in place.
        owner: int64[rows], equal for the rows of a job, and -1 for those that belong to none.
        order: The rows in the order of time.

    Attributes:
        job: int64[rows], each row's position in the new table, or -1.
        first: int64[jobs], the earliest row of each job.
    """

    def __init__(self, table: InputTable, taken: dict[str, Taken], owner: Array, order: Array) -> None:
        self._table = table
        self._taken = taken
        self._rows = table.rows
        self._order = order[owner[order] >= 0]
        self.first = np.sort(self._order[np.unique(owner[self._order], return_index=True)[1]])
        position = np.full(owner.max() + 2, -1)
        position[owner[self.first]] = np.arange(len(self.first))
        self.job = position[owner]
        self._columns: dict[str, pa.Array] = {}
        for name, one in taken.items():
            is_filled = np.asarray(self._rows.text(one.column).is_valid())
            self.put(name, self.cells(one.column, self.row(is_filled, last=name in _LAST_COUNTS)))

    def row(self, among: Array, *, last: bool = False) -> Array:
        """Return each job's earliest or ``last`` row of those marked; -1 if it has none."""
        rows = self._order[among[self._order]]
        if last:
            rows = rows[::-1]
        jobs, position = np.unique(self.job[rows], return_index=True)
        found = np.full(len(self.first), -1)
        found[jobs] = rows[position]
        return found

    def cells(self, column: str, rows: Array) -> pa.Array:
        """Return a column's cells in some rows; null for -1."""
        return self._rows.columns[column_key(column)].take(masked(rows, rows >= 0))

    def put(self, meaning: str, values: Array | pa.Array, column: str = "", unit: str | None = None) -> None:
        """Set the jobs' values of a meaning, in its own column or in a new one. NaN is an empty cell."""
        if column:
            self._taken[meaning] = Taken(MEANINGS[meaning], column, unit)
        self.put_column(self._taken[meaning].column, values)

    def put_column(self, column: str, values: Array | pa.Array) -> None:
        """Set the jobs' values of a column."""
        name = self._rows.names.get(column_key(column), column)
        self._columns[name] = pa.array(values, from_pandas=True)

    def tell_apart(self, meaning: str, groups: Array, is_new: Array | None = None) -> None:
        """Append a number to the names of the jobs that share one of the ``groups``, which are given by row.

        A job that is not marked as ``is_new`` is an attempt of the one before it, and keeps that name.
        """
        by_time = self.job[self._order[np.sort(np.unique(self.job[self._order], return_index=True)[1])]]
        by_time = by_time[np.argsort(groups[self.first][by_time], kind="stable")]
        group = np.unique(groups[self.first][by_time], return_inverse=True)[1]
        news = np.ones(len(by_time), dtype=bool) if is_new is None else is_new[by_time]
        uses = Groups(group, int(group.max()) + 1)
        begun = np.cumsum(news)
        number, is_shared = np.zeros(len(by_time), dtype=np.int64), np.zeros(len(by_time), dtype=bool)
        number[by_time] = begun - uses.min(begun)[group]
        is_shared[by_time] = uses.sum(news)[group] > 1
        if is_shared.any():
            column = self._taken[meaning].column
            names = self._rows.text(column).take(self.first)
            numbered = pc.binary_join_element_wise(names, pa.array(number).cast(pa.utf8()), "_")
            self.put(meaning, pc.if_else(is_shared, numbered, names))
            self._rows.note(column, "a name that is used again is another job, named NAME_N")

    def finish(self, reasons: Mapping[str, Array]) -> None:
        """Replace the table's rows. Each that goes is counted under the first of the ``reasons`` that marks it."""
        goes = np.ones(len(self._rows), dtype=bool)
        goes[self.first] = False
        rows = self._rows
        remaining = np.arange(len(rows))
        for reason, marked in reasons.items():
            dropped = (marked & goes)[remaining]
            rows = rows.without(dropped, reason)
            remaining = remaining[~dropped]
        self._table.rows = rows.with_columns(self._columns)
