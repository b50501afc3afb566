"""The storage of the job table: one contiguous array for each column that has been read, in order of submission."""

from __future__ import annotations

from array import array
from bisect import bisect_left
from collections.abc import Callable, Hashable
from math import inf
from typing import Any

import numpy as np

from ksched.objects.daemons import belongs_to_node
from ksched.objects.wellknown import DEADLINE, ESTIMATED_RUN, REQUESTED_RUN
from ksched.tables import PodView
from ksched.tables.arrays import AnyArray, StrArray
from ksched.tables.own_columns import Cell, column_array, job_dtype, pod_cell
from ksched.tables.unknown_names import reading_for_the_model

NEVER = (1 << 63) - 1
TEXT_COLUMNS = ("user", "tenant", "queue", "owner", "model")
FIXED = dict.fromkeys(("id", "priority", *TEXT_COLUMNS), "q")
FIXED |= dict.fromkeys(("submit_s", "deadline_s", "estimate_s", "requested_s"), "d")
"""The type codes of the columns that a job is submitted with."""
_TYPES = FIXED | {"expected_s": "d", "preempts": "b", "preemptible": "b", "is_daemon": "b"}
_CHANGING = dict.fromkeys(("shape", "size", "min_size", "pods", "max_size", "limit", "since", "works_since"), "q")
_CHANGING |= dict.fromkeys(("admitted", "needed", "threshold", "reported"), "q")
_CHANGING |= dict.fromkeys(("waits", "stalled", "elastic"), "b")
_CHANGING |= dict.fromkeys(("ran_s", "service", "done_s", "ran_s_rate", "service_rate", "done_s_rate"), "d")
_DTYPES: dict[str, np.dtype[Any]] = {"q": np.dtype(np.int64), "d": np.dtype(np.float64), "b": np.dtype(np.bool_)}


class Row:
    """A job's values, by the names of their columns. ``ran_s``, ``service`` and ``done_s`` hold at the time ``since``.

    ``done_s`` grows from ``works_since``, which is later while a run-time model adds seconds to the job's start.
    ``needed`` counts the pods that it takes to start, and is 0 where counts by node do not tell whether they fit.
    ``threshold`` is that number while it ``waits``, and otherwise NEVER. ``reported`` is the number of the reason with
    which it was last reported as waiting, or -1. ``remembered`` has its values in the policies' own columns while it
    is not listed.
    """

    __slots__ = (*_CHANGING, *TEXT_COLUMNS, "id", "priority", "submit_s", "_template", "is_listed", "remembered")

    def __init__(self, number: int, template: PodView, submit_s: float) -> None:
        self.id = number
        self.priority = template.info.priority
        self.submit_s = submit_s
        self._template = template
        self.shape = self.size = self.min_size = self.pods = self.max_size = self.limit = self.since = 0
        self.admitted = self.needed = self.threshold = self.user = self.tenant = self.queue = self.owner = (
            self.model
        ) = 0
        self.ran_s = self.service = self.done_s = self.ran_s_rate = self.service_rate = self.done_s_rate = 0.0
        self.waits = self.stalled = self.elastic = self.is_listed = False
        self.works_since = 0
        self.reported = -1
        self.remembered: dict[Hashable, float] | None = None

    @property
    def deadline_s(self) -> float:
        if DEADLINE not in self._template.plain_annotations:
            return inf
        with reading_for_the_model():  # the record of completed jobs has it, whether or not a policy asks
            time = self._template.deadline_s
        return inf if time is None else time

    @property
    def estimate_s(self) -> float:
        time = self._template.estimated_run_s if ESTIMATED_RUN in self._template.plain_annotations else None
        return inf if time is None else time

    @property
    def requested_s(self) -> float:
        time = self._template.requested_run_s if REQUESTED_RUN in self._template.plain_annotations else None
        return inf if time is None else time

    @property
    def preempts(self) -> bool:
        return self._template.info.spec.preemption_policy != "Never"

    @property
    def preemptible(self) -> bool:
        return self._template.preemptible

    @property
    def expected_s(self) -> float:
        return time if (time := self.estimate_s) < inf else self.requested_s

    @property
    def is_daemon(self) -> bool:
        return not self._template.is_current and belongs_to_node(self._template.pod)

    def label(self, key: str) -> str:
        return self._template.plain_labels.get(key, "")

    def cell(self, name: str) -> Cell:
        return pod_cell(self._template, name)


class Columns:
    """The listed rows by ascending ``ids``. A column is kept current from the time that it is first read."""

    def __init__(self) -> None:
        self.ids = array("q")
        self._rows: list[Row] = []
        self._arrays: dict[str, array[Any]] = {"id": self.ids}
        self._changing: list[tuple[str, array[Any]]] = []
        self._own: dict[Hashable, tuple[array[float], float]] = {}
        """The policies' own columns, with their initial values."""
        self._lists: dict[tuple[Callable[[Row, str], Cell], str], list[Cell]] = {}
        """The columns of labels and of users' tables, by the method that reads a row's value and by their name."""

    def read(self, name: str, *, writable: bool = False) -> AnyArray:
        """Copy a column, so that a policy may keep it."""
        if (column := self._arrays.get(name)) is None:
            code = _TYPES.get(name) or _CHANGING[name]
            column = self._arrays[name] = array(code, [getattr(row, name) for row in self._rows])
            if name in _CHANGING:
                self._changing.append((name, column))
        return np.frombuffer(column[:] if writable else column.tobytes(), _DTYPES[column.typecode])

    def read_label(self, key: str) -> StrArray:
        """Copy the column of a label."""
        return np.array(self._listed(Row.label, key), dtype=np.str_)

    def read_cells(self, name: str) -> AnyArray:
        """Copy a column of the user's job table."""
        dtype = job_dtype(name)
        cells = self._listed(Row.cell, name)
        return column_array(cells) if dtype is object else np.array(cells, dtype)

    def _listed(self, read: Callable[[Row, str], Cell], name: str) -> list[Cell]:
        if (read, name) not in self._lists:
            self._lists[read, name] = [read(row, name) for row in self._rows]
        return self._lists[read, name]

    def read_own(self, key: Hashable, initial: float) -> AnyArray:
        """Copy a policy's own column, which is created if it is new."""
        if key not in self._own:
            self._own[key] = array("d", [initial]) * len(self.ids), initial
        return np.frombuffer(self._own[key][0][:])

    def write_own(self, key: Hashable, values: AnyArray) -> None:
        """Replace the values of such a column."""
        self._own[key] = array("d", values.tobytes()), self._own[key][1]

    def position(self, row: Row) -> int:
        """Return where a row is or belongs."""
        return bisect_left(self.ids, row.id)

    def update(self, row: Row, only: str = "") -> None:
        """Write the values of a listed row again, unless the ``only`` one that has changed has no column yet."""
        if not only or only in self._arrays:
            at = bisect_left(self.ids, row.id)
            for name, column in self._changing:
                column[at] = getattr(row, name)

    def insert(self, row: Row, at: int) -> None:
        """List a row at its :meth:`position`."""
        row.is_listed = True
        self._rows.insert(at, row)
        for name, column in self._arrays.items():
            column.insert(at, getattr(row, name))
        for key, (column, initial) in self._own.items():
            column.insert(at, row.remembered.get(key, initial) if row.remembered else initial)
        for (read, name), values in self._lists.items():
            values.insert(at, read(row, name))

    def remove(self, at: int) -> None:
        """Take a row off the list."""
        row = self._rows.pop(at)
        row.is_listed = False
        for column in self._arrays.values():
            del column[at]
        for values in self._lists.values():
            del values[at]
        if self._own:
            row.remembered = {key: column.pop(at) for key, (column, _) in self._own.items()}
