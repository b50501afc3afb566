"""Convert a job table to numeric columns: times, requests, and the job and pods of each row."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common import limits
from ksched.errors import InputError
from ksched.traces.build import MAX_US, US_PER_S
from ksched.traces.jobs.cells import amounts
from ksched.traces.jobs.clock import UNIX_S, Clock
from ksched.traces.jobs.usual_columns import UNITS, YES, Taken
from ksched.traces.rows import Array, Rows
from ksched.traces.schema import Quality

REQUESTS = ("cpu", "memory", "disk", "gpu")
UNKNOWN_RUN = "run time unknown: runs until the trace ends"


class _Faulty(Exception):
    """Invalid rows, and the error for the first of them."""

    def __init__(self, rows: Array, reason: str, error: InputError) -> None:
        super().__init__(reason)
        self.rows, self.reason, self.error = rows, reason, error


def job_rows(rows: Rows, taken: dict[str, Taken], clock: Clock, *, drop_faulty: bool, **how: Any) -> JobRows:
    while True:
        try:
            return JobRows(rows, dict(taken), clock, **how)
        except _Faulty as fault:
            if not drop_faulty or fault.rows.all():
                raise fault.error from None
            rows = rows.kept(np.flatnonzero(~fault.rows), fault.reason)


class JobRows:
    """The jobs as columns: one entry a row of the table, times in microseconds from the first submission."""

    def __init__(
        self, rows: Rows, taken: dict[str, Taken], clock: Clock, *, gangs: bool, totals: Collection[str]
    ) -> None:
        self.rows, self.taken, self.clock, self.gangs, self.totals = rows, taken, clock, gangs, totals
        for name in totals:
            if name not in REQUESTS:
                raise InputError(f"{name!r} is not a request", hint=f"known: {', '.join(REQUESTS)}")
        self.changes: Counter[str] = Counter()
        self.unknown: dict[str, int] = {}
        self.quality = np.zeros(len(rows), dtype=np.uint16)
        self.before = self._before()
        self._times()
        self.pods = self._number("pods", 1)
        self._refuse(self.pods < 1, "pods", "is less than 1")
        limits.REPLICAS.check(self.pods.max(), rows.place(int(self.pods.argmax())))
        limits.PODS.check(self.pods.sum(), rows.where)
        self.cpu = self._requests("cpu")
        self.memory, self.disk, self.gpu = (self._requests(name) for name in REQUESTS[1:])
        self.cpu_used, self.memory_used = self._used("cpu"), self._used("memory")
        self.limit = self._requests("time_limit")
        self._refuse(self.limit > MAX_US / US_PER_S, "time_limit", "is more than 290 years")
        self.gpus, self.gpu_milli = self._gpus()
        self._numbering()
        self.gang_min = self._gang_min()

    # ------------------------------------------------------------------------------------------------- cells

    def texts(self, name: str) -> pa.Array:
        """Read a text column; all null if the table lacks it."""
        return self.rows.text(self.taken[name].column) if name in self.taken else pa.nulls(len(self.rows), pa.utf8())

    def time(self, name: str) -> tuple[Array, Array]:
        if name not in self.taken:
            return np.zeros(len(self.rows), dtype=np.int64), np.zeros(len(self.rows), dtype=bool)
        return self.clock.read(self.rows, self.taken[name])

    def _number(self, name: str, default: int | Array) -> Array:
        if name not in self.taken:
            return np.full(len(self.rows), default)
        values, present = self.rows.integers(self.taken[name].column)
        return np.where(present, values, default)

    def _requests(self, name: str) -> Array:
        if name not in self.taken:
            return np.full(len(self.rows), np.nan)
        cpu = self.cpu * (self.pods if name in self.totals else 1) if name == "memory" and self.clock.strict else None
        values, self.taken[name] = amounts(self.rows, self.taken[name], cpu)
        self._refuse(values < 0, name, "is negative")
        if name not in self.totals:
            return values
        shares = values / self.pods
        uneven = (values == np.trunc(values)) & (shares != np.trunc(shares))
        if name == "gpu" and uneven.any():
            self.changes["GPUs do not divide evenly over the pods: rounded up"] = int(uneven.sum())
            return np.where(uneven, np.ceil(shares), shares)
        return shares

    def _used(self, name: str) -> Array:
        """Read a usage column, by default in the unit of the request."""
        used, asked = self.taken.get(f"{name}_used"), self.taken.get(name)
        if used is not None and used.unit is None and asked is not None and asked.unit in UNITS[name]:
            self.taken[f"{name}_used"] = Taken(used.meaning, used.column, asked.unit)
        return self._requests(f"{name}_used")

    def _gpus(self) -> tuple[Array, Array]:
        """Return the GPU count and the thousandths of each GPU, per row."""
        wanted = np.nan_to_num(self.gpu)
        hint = "whole GPUs, or a share of one; for other units give --unit gpu=milli or gpu=percent"
        self._refuse((wanted > 1) & (wanted != np.trunc(wanted)), "gpu", "GPUs cannot be had", hint)
        limits.GPUS.check(wanted.max(), self.rows.place(int(wanted.argmax())))
        share = (wanted > 0) & (wanted < 1)
        milli = np.where(share, np.maximum(np.rint(wanted * 1000), 1), 1000 * (wanted > 0))
        return np.ceil(wanted).astype(np.int64), milli.astype(np.int64)

    def _gang_min(self) -> Array:
        """Return the quorum of each job: that in its first row, else all its pods with ``gangs``, else 1."""
        size = self.n_pods[self.job]
        least = self._number("gang_min", size if self.gangs else 1)
        self._refuse((least < 1) | (least > size), "gang_min", "is not between 1 and the job's number of pods")
        return np.asarray(least[self.first])

    def _refuse(self, wrong: Array, name: str, text: str, hint: str | None = None) -> None:
        if wrong.any():
            row, column = int(np.argmax(wrong)), self.taken[name].column
            error = self.rows.fault(row, column, f"{self.rows.written(row, column)} {text}".strip(), hint)
            raise _Faulty(wrong, f"{name} {text.partition(':')[0]}", error)

    # ------------------------------------------------------------------------------------------------- times

    def _times(self) -> None:
        submit, known = self.time("submit")
        start, started = self.time("start")
        end, ended = self.time("end")
        if self.taken.keys().isdisjoint(("submit", "start")):
            hint = f"add a header, or give --column submit=COLUMN; found: {', '.join(self.rows.names.values())}"
            raise InputError("no column says when jobs were submitted", where=self.rows.where, hint=hint)
        unset = started & (start < 86400 * US_PER_S) & (submit >= UNIX_S * US_PER_S)
        if unset.any():
            started = started & ~unset
            self.changes["start 0 read as never started"] = int(unset.sum())
        late = ~known & started
        if late.any():
            submit = np.where(late, start, submit)
            self.quality[late] |= Quality.NO_SUBMIT.value
            self.changes["submitted when started: no submission time"] = int(late.sum())
        if not (known | started).all():
            self._refuse(~(known | started), "submit" if "submit" in self.taken else "start", "is empty")
        start = self._in_order("start", start, started, submit)
        never = ended & (end == 0) & (submit > 0)
        if never.any():
            ended = ended & ~never
            self.changes["end 0 taken for not ended"] = int(never.sum())
        since = np.where(started, start, submit)
        end = self._in_order("end", end, ended, since)
        zones = "local times lack a zone where clocks change: give timezone (--timezone)"
        self._refuse(ended & (end < since), "end", "lies before the start", zones if self.clock.dates else None)
        self.zero = int(submit.min())
        self._refuse(submit - self.zero > MAX_US, "submit", "is more than 290 years after the first")
        self.submit = submit - self.zero
        early = started & (start < submit)
        if early.any():
            self.quality[early] |= Quality.TIME_INVERTED_FIXED.value
            self.changes["started when submitted: the start lies before"] = int(early.sum())
        self.start, self.started = np.maximum(start - self.zero, self.submit), started
        self.end, self.ended = np.maximum(end - self.zero, self.start * started), ended
        self._run_times(ended & (end > 0), np.where(ended, end - since, 0))

    def _before(self) -> Array:
        """Mark the rows that were already running when the trace began."""
        said = pc.fill_null(pc.is_in(pc.utf8_lower(self.texts("before")), value_set=pa.array(YES)), False)
        before = np.asarray(said.to_numpy(zero_copy_only=False))
        if before.any():
            self.quality[before] |= Quality.NO_SUBMIT.value
            self.changes["there before the trace began: submitted when it begins"] = int(before.sum())
        return before

    def _in_order(self, name: str, times: Array, present: Array, before: Array) -> Array:
        """Resolve ambiguous local times at the end of daylight saving so that they follow ``before``."""
        early = present & (times < before)
        if self.clock.timezone is None or not early.any():
            return times
        return np.where(early, self.clock.read(self.rows, self.taken[name], second=True)[0], times)

    def _run_times(self, ended: Array, observed: Array) -> None:
        """Take run times from their column, or else from start to end."""
        seconds: Array = np.full(len(self.rows), np.nan)
        if "run" in self.taken:
            seconds, self.taken["run"] = amounts(self.rows, self.taken["run"])
            self._refuse(seconds < 0, "run", "is negative")
            self._refuse(seconds > MAX_US / US_PER_S, "run", "is more than 290 years")
        given = ~np.isnan(seconds)
        waited = ended & ~given & ~self.started & ~self.before
        if waited.any():
            self.changes["run time counted from submission, waits included: no start"] = int(waited.sum())
        self.has_run = given | ended
        self.run = np.where(given, np.rint(np.where(given, seconds, 0) * US_PER_S).astype(np.int64), observed)
        if not self.has_run.all():
            self.quality[~self.has_run] |= Quality.NO_END.value
            self.changes[UNKNOWN_RUN] = int((~self.has_run).sum())
        self.last = int(max((self.submit + self.run).max(), self.end.max(initial=0)))

    def known_run(self) -> Array:
        """Return run times, extending unknown ones to the end of the trace."""
        return np.where(self.has_run, self.run, self.last - self.submit)

    # -------------------------------------------------------------------------------------------- jobs and pods

    def _numbering(self) -> None:
        """Assign rows to jobs, and expand them to pods."""
        n = len(self.rows)
        names = self.texts("job")
        if "job" in self.taken:
            self._refuse(names.is_null().to_numpy(zero_copy_only=False), "job", "is no name")
        self.job = _codes(names) if "job" in self.taken else np.arange(n)
        _, self.first = np.unique(self.job, return_index=True)
        self.attempt = self._number("attempt", 0)
        self.last_row = self.first
        """The row that says how each job ended: of its last attempt the first."""
        if self.attempt.any():
            order = np.lexsort((-self.attempt, self.job))
            self.last_row = order[np.unique(self.job[order], return_index=True)[1]]
            again = (self.attempt > 0) & self.started & (self.submit == self.submit[self.first][self.job])
            self.submit = np.where(again, self.start, self.submit)
            if again.any():
                self.changes["later attempts: submitted when they started"] = int(again.sum())
        pods = self.pods
        part = self._parts()
        _, first, logical = np.unique(part, return_index=True, return_inverse=True)
        size = pods[first]
        # Pods are numbered within their job, in the order of the table.
        order = np.lexsort((first, self.job[first]))
        before = np.cumsum(size[order]) - size[order]
        jobs = self.job[first][order]
        begins = np.maximum.accumulate(np.where(np.append(True, jobs[1:] != jobs[:-1]), before, 0))
        offset = np.empty_like(before)
        offset[order] = before - begins
        self.n_pods = np.bincount(self.job[first], size).astype(np.int64)
        self.row = np.repeat(np.arange(n), pods)
        inside = np.arange(len(self.row)) - np.repeat(np.cumsum(pods) - pods, pods)
        self.index = offset[logical][self.row] + inside

    def _parts(self) -> Array:
        """Number the parts of all jobs. Only attempts of the same part share a number."""
        if "task" in self.taken:
            task = _codes(self.texts("task"))
            part = self.job * (int(task.max()) + 1) + task
        elif "attempt" in self.taken:
            part = self.job
        else:
            self._check_repeated()
            return np.arange(len(self.rows))
        key = part * (int(self.attempt.max()) + 1) + self.attempt
        _, first, code = np.unique(key, return_index=True, return_inverse=True)
        again = first[code] != np.arange(len(key))
        if again.any():
            row = int(np.argmax(again))
            name = "job" if "job" in self.taken else "task"
            text = f"is there twice, with the same task: first at {self.rows.place(int(first[code][row]))}"
            self._refuse(again, name, text)
        return np.asarray(part)

    def _check_repeated(self) -> None:
        """Refuse rows of one job with different submissions: they may be its parts, or jobs that share a number."""
        other = self.submit != self.submit[self.first][self.job]
        if other.any():
            first = self.rows.place(int(self.first[self.job[np.argmax(other)]]))
            text = f"is there twice, submitted at different times: first at {first}"
            hint = "name the column that numbers the rows of a job (task=COLUMN), or make each row a job (job=)"
            self._refuse(other, "job", text, hint)


def _codes(texts: pa.Array) -> Array:
    """int64[n]: the number of each distinct text, by first appearance; those that are missing share one."""
    encoded = pc.fill_null(texts, "").dictionary_encode()
    return np.asarray(encoded.indices.to_numpy(zero_copy_only=False)).astype(np.int64)
