"""The jobs that have completed, for policies that learn run times."""

from __future__ import annotations

from collections.abc import Mapping

import numpy as np

from ksched.framework.jobs.capacity import CapacityModel
from ksched.tables.arrays import AnyArray, FloatArray, Int64Array
from ksched.tables.unknown_names import note

_OUTCOME = [("shape", np.int64), ("pods", np.int64), ("end_s", np.float64), ("run_s", np.float64)]


class CompletionLog:
    """One row for each completed job: the columns that it was submitted with, and its outcome."""

    def __init__(self, submitted: np.dtype[np.void]) -> None:
        self._rows = np.zeros(16, np.dtype([*submitted.descr, *_OUTCOME]))
        self._count = 0

    def append(self, row: tuple[float, ...]) -> None:
        """Add a job."""
        if self._count == len(self._rows):
            self._rows = np.concatenate([self._rows, np.zeros_like(self._rows)])
        self._rows[self._count] = row
        self._count += 1

    def view(self) -> AnyArray:
        """Return the rows so far, read-only and without a copy."""
        rows = self._rows[: self._count]
        rows.setflags(write=False)
        return rows


class CompletedJobs:
    """The rows of the job table whose pods have all done their work, in order of completion.

    Rows are only appended. Each column is a read-only array with one entry per row, and times are in seconds.
    """

    def __init__(self, rows: AnyArray, texts: Mapping[str, Mapping[str, int]], capacity: CapacityModel) -> None:
        self._rows = rows
        self._texts = texts
        self._capacity = capacity

    def __len__(self) -> int:
        return len(self._rows)

    @property
    def id(self) -> Int64Array:
        """The ``id`` that it had in the job table."""
        return self._rows["id"]

    @property
    def run_s(self) -> FloatArray:
        """Its final ``ran_s``: the time on nodes, over all attempts."""
        return self._rows["run_s"]

    @property
    def submit_s(self) -> FloatArray:
        """When it was submitted."""
        return self._rows["submit_s"]

    @property
    def end_s(self) -> FloatArray:
        """When the scheduler learned of its end."""
        return self._rows["end_s"]

    @property
    def requested_s(self) -> FloatArray:
        """The run time that its user asked for; infinite if unknown."""
        note("column", "requested run time")
        return self._rows["requested_s"]

    @property
    def pods(self) -> Int64Array:
        """The most pods of its own that it has had at once."""
        return self._rows["pods"]

    def groups(self, column: str) -> tuple[list[str], Int64Array]:
        """Return all values of a text column such as "user", and each job's index into them, as in the job table."""
        note("column", column)
        return list(self._texts[column]), self._rows[column]

    def request(self, resource: str) -> Int64Array:
        """Return the request of its first pod. Unlike the other columns, this one is computed for each call."""
        return self._capacity.request_of(self._rows["shape"], resource)
