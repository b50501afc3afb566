"""The storage of the job table: one contiguous array for each column that has been read, in order of submission."""

from __future__ import annotations

from array import array
from bisect import bisect_left
from collections.abc import Callable, Hashable, Sequence
from math import ceil, inf
from typing import TYPE_CHECKING, Any

import numpy as np

from ksched.framework.jobs.capacity import Placement
from ksched.framework.jobs.room import Kind
from ksched.objects.daemons import belongs_to_node
from ksched.objects.wellknown import DEADLINE, ESTIMATED_RUN, REQUESTED_RUN
from ksched.tables import PodView
from ksched.tables.arrays import AnyArray, StrArray
from ksched.tables.own_columns import Cell, column_array, job_dtype, pod_cell
from ksched.tables.unknown_names import ReadingForTheModel, note, note_input
from ksched.units import SECOND

NEVER = (1 << 63) - 1
TEXT_COLUMNS = ("user", "tenant", "queue", "owner", "model")
FIXED = dict.fromkeys(("id", "priority", *TEXT_COLUMNS), "q")
FIXED |= dict.fromkeys(("submit_s", "deadline_s", "estimate_s", "requested_s"), "d")
"""The type codes of the columns that a job is submitted with."""
_NO_TEXTS = (0,) * len(TEXT_COLUMNS)
_TYPES = FIXED | {"expected_s": "d", "preempts": "b", "preemptible": "b", "is_daemon": "b"}
_CHANGING = dict.fromkeys(("shape", "size", "min_size", "pods", "max_size", "limit", "since", "works_since"), "q")
_CHANGING |= dict.fromkeys(("admitted", "needed", "kind_number", "reported"), "q")
_CHANGING |= dict.fromkeys(("waits", "stalled", "elastic"), "b")
_CHANGING |= dict.fromkeys(("ran_s", "service", "done_s", "ran_s_rate", "service_rate", "done_s_rate"), "d")
_DTYPES: dict[str, np.dtype[Any]] = {"q": np.dtype(np.int64), "d": np.dtype(np.float64), "b": np.dtype(np.bool_)}


def micros(seconds: float) -> float:
    """Convert to whole microseconds, rounded up. A job must not outlast what was booked for it."""
    return ceil(round(seconds * SECOND) / 1000) if seconds < inf else inf


def _text_column(position: int) -> property:
    return property(lambda row: row.texts[position])


class Row:
    """A job's values, by the names of their columns. ``ran_s``, ``service`` and ``done_s`` hold at the time ``since``.

    ``done_s`` grows from ``works_since``, which is later while a run-time model adds seconds to the job's start.
    ``needed`` counts the pods that it takes to start, and is 0 where counts by node do not tell whether they fit.
    ``kind_number`` is that of its ``kind``, or 0. ``reported`` is the number of the reason with which it was last
    reported as waiting, or -1. ``remembered`` has its values in the policies' own columns while it is not listed.

    Attributes:
        work_s: How long the pods that it starts next would run at speed 1. An overrun job is expected to start over.
        is_regular: Whether it waits to start all its pods at once, they are equal, and only capacity has held it back.
        kind: What has to fit for it to start; None unless it waits.
        key: Its negated priority, its ``rank`` and its id, by which it has its place in the standing order.
        end_us: Its place among the expected ends; None if it has none.
        placement: Where its pods are, if that is known without them.
    """

    __slots__ = (
        *_CHANGING,
        *("id", "priority", "texts", "expected_s", "work_s", "is_listed", "remembered", "is_regular", "kind"),
        *("rank", "key", "end_us", "placement"),
    )

    key: tuple[int, float, int]

    def __init__(self, number: int, priority: int, shape: int, pods: int, expected_s: float) -> None:
        self.id = number
        self.priority = priority
        self.shape = shape
        self.pods = self.min_size = self.max_size = self.limit = self.needed = pods
        self.expected_s = self.work_s = expected_s
        self.size = self.admitted = self.kind_number = self.since = self.works_since = 0
        self.ran_s = self.service = self.done_s = self.ran_s_rate = self.service_rate = self.done_s_rate = 0.0
        self.rank = 0.0
        self.waits = self.is_regular = True
        self.stalled = self.elastic = self.is_listed = False
        self.reported = -1
        self.texts: Sequence[int] = _NO_TEXTS
        self.remembered: dict[Hashable, float] | None = None
        self.kind: Kind | None = None
        self.end_us: float | None = None
        self.placement: Placement | None = None

    if TYPE_CHECKING:  # a subclass has these as slots or properties

        @property
        def job(self) -> Any:
            """The :class:`~ksched.framework.jobs.store.Job` with its pods."""

        @property
        def template(self) -> PodView:
            """Its first pod."""

        @property
        def submit_s(self) -> float:
            """When it was submitted."""

    user, tenant, queue, owner, model = map(_text_column, range(len(TEXT_COLUMNS)))

    @property
    def due_s(self) -> float:
        """``JobTable.deadline_s``."""
        note("column", "deadline")
        deadline_s = self.deadline_s
        if deadline_s < inf:
            note_input("deadlines")
        return deadline_s

    def add_progress(self, now: int) -> None:
        """Add the progress since ``since``, at the present rates."""
        if self.ran_s_rate or self.done_s_rate:
            elapsed = (now - self.since) / SECOND
            self.ran_s += self.ran_s_rate * elapsed
            self.service += self.service_rate * elapsed
            self.done_s += self.done_s_rate * (max(now - self.works_since, 0) / SECOND)

    def expected_end_us(self) -> float:
        """Return when it is expected to end at its present speed. Pods that have yet to start count as running."""
        if self.ran_s_rate and not self.done_s_rate:
            return inf
        left_s = (self.expected_s - self.done_s) / (self.done_s_rate or 1)
        return -(-self.works_since // 1000) + micros(left_s)

    @property
    def deadline_s(self) -> float:
        if DEADLINE not in self.template.plain_annotations:
            return inf
        with ReadingForTheModel():  # the record of completed jobs has it, whether or not a policy asks
            time = self.template.deadline_s
        return inf if time is None else time

    @property
    def estimate_s(self) -> float:
        time = self.template.estimated_run_s if ESTIMATED_RUN in self.template.plain_annotations else None
        return inf if time is None else time

    @property
    def requested_s(self) -> float:
        time = self.template.requested_run_s if REQUESTED_RUN in self.template.plain_annotations else None
        return inf if time is None else time

    @property
    def preempts(self) -> bool:
        return self.template.info.spec.preemption_policy != "Never"

    @property
    def preemptible(self) -> bool:
        return self.template.preemptible

    @property
    def is_daemon(self) -> bool:
        return not self.template.is_current and belongs_to_node(self.template.pod)

    def label(self, key: str) -> str:
        return self.template.plain_labels.get(key, "")

    def cell(self, name: str) -> Cell:
        return pod_cell(self.template, name)


class PodsRow(Row):
    """The row of a job whose pods the scheduler has received."""

    __slots__ = ("job", "submit_s", "template")

    job: Any
    template: PodView
    submit_s: float


def expected_run(pod: PodView) -> tuple[float, str | None]:
    """Return a pod's estimated or else requested run time, with the annotation that has it. This counts as no read."""
    annotations = pod.plain_annotations
    if ESTIMATED_RUN in annotations and (estimate_s := pod.plain_estimate_s()) is not None:
        return estimate_s, ESTIMATED_RUN
    if REQUESTED_RUN in annotations:
        with ReadingForTheModel():
            requested_s = pod.requested_run_s
        if requested_s is not None:
            return requested_s, REQUESTED_RUN
    return inf, None


class Columns:
    """The listed rows by ascending ``ids``. A column is kept current from the time that it is first read."""

    def __init__(self) -> None:
        self.ids = array("q")
        self.rows: list[Row] = []
        self._arrays: dict[str, array[Any]] = {}
        self._changing: list[tuple[str, array[Any]]] = []
        self._own: dict[Hashable, tuple[array[float], float]] = {}
        """The policies' own columns, with their initial values."""
        self._lists: dict[tuple[Callable[[Row, str], Cell], str], list[Cell]] = {}
        """The columns of labels and of users' tables, by the method that reads a row's value and by their name."""

    def read(self, name: str, *, writable: bool = False) -> AnyArray:
        """Copy a column, so that a policy may keep it."""
        column = self.ids if name == "id" else self._arrays.get(name)
        if column is None:
            code = _TYPES.get(name) or _CHANGING[name]
            column = self._arrays[name] = array(code, [getattr(row, name) for row in self.rows])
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
            self._lists[read, name] = [read(row, name) for row in self.rows]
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
        if self._changing and (not only or only in self._arrays):
            at = bisect_left(self.ids, row.id)
            for name, column in self._changing:
                column[at] = getattr(row, name)

    def insert(self, row: Row, at: int) -> None:
        """List a row at its :meth:`position`."""
        row.is_listed = True
        self.rows.insert(at, row)
        self.ids.insert(at, row.id)
        if self._arrays:
            for name, column in self._arrays.items():
                column.insert(at, getattr(row, name))
        if self._own:
            for key, (column, initial) in self._own.items():
                column.insert(at, row.remembered.get(key, initial) if row.remembered else initial)
        if self._lists:
            for (read, name), values in self._lists.items():
                values.insert(at, read(row, name))

    def remove(self, row: Row) -> None:
        """Take a row off the list."""
        at = bisect_left(self.ids, row.id)
        row.is_listed = False
        del self.rows[at]
        del self.ids[at]
        if self._arrays:
            for column in self._arrays.values():
                del column[at]
        if self._lists:
            for values in self._lists.values():
                del values[at]
        if self._own:
            row.remembered = {key: column.pop(at) for key, (column, _) in self._own.items()}
