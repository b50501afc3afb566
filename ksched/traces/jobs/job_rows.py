"""Convert a job table to numeric columns: times, requests, and the job and pods of each row."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common import limits, nouns
from ksched.common.accounting.arrays import Groups, encoded, is_in
from ksched.common.open_questions import Remedy
from ksched.errors import InputError
from ksched.traces.build import MAX_US, US_PER_S
from ksched.traces.jobs import consistency
from ksched.traces.jobs.coded_columns import decoded
from ksched.traces.jobs.task_counts import Tasks
from ksched.traces.jobs.totals import find_totals, stated_totals, warn_of_other_totals
from ksched.traces.jobs.usage_amounts import read_measures
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.schema import UNKNOWN_RUN, EndState, Quality
from ksched.traces.table_reader.cells import UNIX_S, Clock, amounts, duration_readings, may_be_repeated, per_unit
from ksched.traces.table_reader.factors import unit_size
from ksched.traces.table_reader.usual_columns import Taken, counts_nodes, is_alias
from ksched.traces.table_reader.vocabulary import LIMITS, STATES, VAGUE_PENDING, YES
from ksched.units import US_PER_HOUR

REQUESTS = ("cpu", "memory", "disk", "gpu")
NO_START = "run time counted from submission, waits included: no start"
NEVER_STARTED = "jobs that never started"
_NODE_MILLICORES = 8000
"""A multi-node job may ask for one core and all the memory of each node, which has at least this much CPU."""
_DROP_HINT = "correct it, or leave out such rows with --drop-faulty or from_jobs(..., drop_faulty=True)"


class _Dropped(Exception):
    """Rows without which an import starts again. If they are invalid, ``error`` is that of the first."""

    def __init__(self, rows: Array, reason: str, error: InputError | None = None) -> None:
        super().__init__(reason)
        self.rows, self.reason, self.error = rows, reason, error


def job_rows(rows: TableRows, taken: dict[str, Taken], clock: Clock, *, drop_faulty: bool, **how: Any) -> JobRows:
    """Convert the rows; with ``drop_faulty``, without the invalid ones. ``how`` is passed to :class:`JobRows`."""
    if clock.strict:
        rows = decoded(consistency.without_placeholders(rows, taken), taken)
        if clock.time_format is None:
            taken = taken | consistency.time_units(rows, taken)
    while True:
        try:
            return JobRows(rows, dict(taken), clock, **how)
        except _Dropped as dropped:
            if dropped.error is not None and (not drop_faulty or dropped.rows.all()):
                hint = dropped.error.hint or (_DROP_HINT if clock.strict and not dropped.rows.all() else None)
                raise InputError(dropped.error.message, where=dropped.error.where, hint=hint) from None
            rows = rows.without(dropped.rows, dropped.reason)


class JobRows:
    """A job table as numeric columns, with times in microseconds from the first submission.

    ``chosen`` are the meanings whose column the user named, and ``largest`` the largest node's resources.
    """

    def __init__(
        self,
        rows: TableRows,
        taken: dict[str, Taken],
        clock: Clock,
        *,
        gangs: bool,
        totals: Collection[str],
        chosen: Collection[str],
        largest: Mapping[str, float],
        tasks: Tasks,
    ) -> None:
        self.tasks = tasks
        self.rows, self.taken, self.clock, self.gangs, self.chosen = rows, taken, clock, gangs, chosen
        for name in totals:
            if name not in (*REQUESTS, "none"):
                raise InputError(f"{name!r} is not a request", hint=f"known: {', '.join(REQUESTS)}, or none")
        self.changes: Counter[str] = Counter()
        self.unknown: dict[str, int] = {}
        self.unoffered: list[str] = []
        """The requests that were left out, since the node table does not have their resource."""
        self.quality = np.zeros(len(rows), dtype=np.uint16)
        self.record_start = 0
        """The time before which the table lacks jobs."""
        self.before = self._before()
        self._times()
        self.pods = self._number("pods", 1)
        self.refuse(self.pods < 1, "pods", "is less than 1")
        limits.REPLICAS.check(self.pods.max(), rows.place(int(self.pods.argmax())))
        limits.PODS.check(self.pods.sum(), rows.where)
        self.counts_nodes = clock.strict and "pods" in taken and counts_nodes(taken["pods"])
        self.one_per_node = (self.pods > 1) & self.counts_nodes & (self._number("max_per_node", 1) == 1)
        self.node_limit = np.where(self.one_per_node, 1, np.maximum(self._number("max_per_node", 0), 0))
        """The most pods of the row's job per node; 0 for any number."""
        hosts, unequal = host_rows(self)
        self.pods = np.where(unequal, 1, self.pods)
        unsettled = {name: column for name, column in taken.items() if name not in tasks.totals}
        if clock.strict and not totals:
            totals = find_totals(rows, unsettled, self.pods, largest, counts_tasks=bool(tasks.column))
        elif clock.strict and "none" not in totals:
            stated = stated_totals(rows, unsettled, self.pods)
            totals = {*totals, *filter(stated.get, stated)}
            if not {"cpu", "memory", "gpu"} & unsettled.keys() <= totals:
                warn_of_other_totals(rows, unsettled, self.pods, largest, totals)
        self.totals = {*totals, *tasks.totals}
        self.total: dict[str, Array] = {}
        """The undivided amounts of the requests in ``totals``."""
        self.uneven: dict[int, dict[str, Array]] = {}
        """By row, the requests of each pod where they differ."""
        self.cpu = self._requests("cpu")
        self.memory = self._requests("memory")
        self.disk = self._requests("disk")
        self.gpu = self._requests("gpu")
        self._has_odd_gpus = self._whole_gpus(hosts)
        self.measures = self._measures()
        """The usage and limits per pod, by meaning."""
        if clock.strict and "time_limit" in taken:
            run_unit = taken["run"].unit if "run" in taken else None
            taken["time_limit"] = consistency.with_limit_unit(rows, taken["time_limit"], self.run / US_PER_S, run_unit)
        self.limit, self.think = self._requests("time_limit"), self._requests("think_time")
        self.deadline = self.time("deadline")
        self.relative_deadline = self._requests("relative_deadline")
        self.refuse(self.relative_deadline > MAX_US / US_PER_S, "relative_deadline", "is more than 290 years")
        self.refuse(self.limit > MAX_US / US_PER_S, "time_limit", "is more than 290 years")
        self.refuse(self.think > MAX_US / US_PER_S, "think_time", "is more than 290 years")
        self.gpus, self.gpu_milli = self._gpus()
        self.total = {name: np.where(hosts, getattr(self, name), total) for name, total in self.total.items()}
        self.pods = np.where(hosts, 1, self.pods)
        self._numbering()
        self.gang_min = self._gang_min()

    # ------------------------------------------------------------------------------------------------- cells

    def texts(self, name: str) -> pa.Array:
        """Read a text column; all null if the table lacks it."""
        return self.rows.text(self.taken[name].column) if name in self.taken else pa.nulls(len(self.rows), pa.utf8())

    def per_pod(self, name: str, values: Array) -> Array:
        """Expand a request from rows to pods."""
        amounts = values[self.row]
        if name == "gpu" and name in self.total and self._has_odd_gpus.any():
            # Each pod has the rounded share, except the last ones, so that they add up to the total.
            position = np.arange(len(self.row)) - np.searchsorted(self.row, self.row)
            gets_less = self._has_odd_gpus[self.row] & (position >= (self.total[name] % self.pods)[self.row])
            amounts = amounts - gets_less
        for row, shares in self.uneven.items():
            first = np.searchsorted(self.row, row)
            amounts[first : first + self.pods[row]] = np.where(np.isnan(values[row]), values[row], shares[name])
        return np.asarray(amounts)

    def time(self, name: str) -> tuple[Array, Array]:
        if name not in self.taken:
            return np.zeros(len(self.rows), dtype=np.int64), np.zeros(len(self.rows), dtype=bool)
        return self.clock.read(self.rows, self.taken[name])

    def written_times(self, name: str) -> tuple[Array, Array]:
        """Return what :meth:`time` does, without parsing the usual columns again."""
        if name == "submit":
            return self.submitted + self.zero, np.ones(len(self.rows), dtype=bool)
        if name == "start":
            return self.start + self.zero, self.started
        if name == "end":
            return self.end + self.zero, self.ended
        return self.time(name)

    def _number(self, name: str, default: int | Array) -> Array:
        if name not in self.taken:
            return np.full(len(self.rows), default)
        values, present = self.rows.integers(self.taken[name].column)
        return np.where(present, values, default)

    def _requests(self, name: str) -> Array:
        if name not in self.taken:
            return np.full(len(self.rows), np.nan)
        cpu, per = None, self.taken[name].per
        factor = per_unit(self.rows, self.taken[name], {per: self._requests(per)} if per and per in self.taken else {})
        if name == "memory" and self.clock.strict and per is None:
            cpu = np.maximum(self.cpu, _NODE_MILLICORES * self.one_per_node) * (self.pods if name in self.totals else 1)
            if name in self.tasks.per_task:
                cpu = self.cpu * self.pods / self.rows.numbers(self.tasks.column)
        memory = self.memory if name == "disk" else None
        values, self.taken[name] = amounts(self.rows, self.taken[name], cpu, memory)
        self.refuse(values < 0, name, "is negative")
        if per is not None:
            values = values * factor * (self.pods if name in self.totals else 1)
        if name in self.tasks.per_task:
            values = values * self.rows.numbers(self.tasks.column)
        if name not in self.totals:
            return values
        self.total[name] = values
        return values / self.pods

    def _whole_gpus(self, is_host: Array) -> Array:
        """Round up the shares of totals that cannot be shares of one GPU. Mark the rows whose pods then differ."""
        total = self.total.get("gpu", self.gpu)
        is_odd = (total % 1 == 0) & (self.gpu % 1 > 0) & ((self.gpu > 1) | self.one_per_node | (not self.clock.strict))
        self.gpu = np.where(is_odd, np.ceil(self.gpu), self.gpu)
        # A published trace keeps its equal pods, and so does a job with a row for each node.
        stays_equal = is_odd & (is_host | (not self.clock.strict))
        if stays_equal.any():
            self.changed(stays_equal, "GPUs do not divide evenly over the pods: rounded up")
        return np.asarray(is_odd & ~stays_equal)

    def _measures(self) -> dict[str, Array]:
        requests = {name: self.total.get(name, getattr(self, name)) for name in ("cpu", "memory")}
        measures = read_measures(self.rows, self.taken, requests, is_checked=self.clock.strict)
        for name, values in measures.items():
            self.refuse(values < 0, name, "is negative")
            if self.is_total(name):
                measures[name] = values / self.pods
                self.rows.note(self.taken[name].column, "divided among the pods of a row, like the request")
        return measures

    def is_total(self, name: str) -> bool:
        """Return whether a column of usage or limits is for all pods of a row, as its request is."""
        column = self.taken[name]
        if column.meaning.kind not in self.totals:
            return False
        if name in LIMITS or (column.unit or "").endswith(("request", "limit")):
            return True
        return name not in self.chosen and not is_alias(column.column, column.meaning)  # `cpu_used` is per pod

    def _gpus(self) -> tuple[Array, Array]:
        """Return the GPU count and the thousandths of each GPU, per row."""
        wanted = np.nan_to_num(self.gpu)
        hint = "whole GPUs, or a share of one; for other units give --unit gpu=milli or gpu=percent"
        if "gpu" not in self.totals and (wanted < self.pods)[wanted % 1 > 0].all():
            hint = "for the total of a row's pods, give --total gpu; for other units, --unit gpu=milli or gpu=percent"
            hint = Remedy(hint, "--total gpu")
        self.refuse((wanted > 1) & (wanted != np.trunc(wanted)), "gpu", "is not a valid number of GPUs", hint)
        limits.GPUS.check(wanted.max(), self.rows.place(int(wanted.argmax())))
        share = (wanted > 0) & (wanted < 1)
        # Six shares of 1/6 fill a device, which the nearest thousandth would prevent.
        copies = np.rint(1 / np.where(share, wanted, 1))
        thousandths = np.where(np.isclose(copies * wanted, 1), 1000 // copies, np.rint(wanted * 1000))
        milli = np.where(share, np.maximum(thousandths, 1), 1000 * (wanted > 0))
        return np.ceil(wanted).astype(np.int64), milli.astype(np.int64)

    def _gang_min(self) -> Array:
        """Return the quorum of each job: that in its first row, else all its pods with ``gangs``, else 1."""
        size = self.n_pods[self.job]
        least = self._number("gang_min", np.where((self.gangs | self.one_per_node) & ~self.is_service, size, 1))
        self.refuse((least < 1) | (least > size), "gang_min", "is not between 1 and the job's number of pods")
        if "gang_min" in self.taken and ((self._number("gang_min", 0) == 1) & (size > 1)).any():
            text = "1 makes no gang, so such a job's pods start one by one, and no policy can resize it"
            self.rows.note(self.taken["gang_min"].column, text)
        return np.asarray(least[self.first])

    def leave_out(self, name: str) -> None:
        """Remove the requests and limits of a resource that the node table does not have."""
        is_requested = getattr(self, name) > 0
        if not is_requested.any():
            return
        self.changed(is_requested, f"{name} requests: left out, no column of the nodes is read as {name}")
        self.unoffered.append(name)
        setattr(self, name, np.full(len(self.rows), np.nan))
        self.total.pop(name, None)
        self.measures.pop(f"{name}_limit", None)
        if name == "gpu":
            self.gpus, self.gpu_milli = self._gpus()

    def changed(self, rows: Array, reason: str, quality: Quality | None = None) -> None:
        """Count the rows of a mask as changed for a ``reason``, and set their ``quality`` bit."""
        self.changes[reason] = int(rows.sum())
        if quality is not None:
            self.quality[rows] |= quality.value

    def refuse(self, wrong: Array, name: str, text: str, hint: str | None = None) -> None:
        """Reject the ``wrong`` rows; an import with ``drop_faulty`` starts again without them."""
        if wrong.any():
            row, column = int(np.argmax(wrong)), self.taken[name].column
            error = self.rows.fault(row, column, f"{self.rows.written(row, column)} {text}".strip(), hint)
            raise _Dropped(wrong, f"{column if self.clock.strict else name} {text.partition(':')[0]}", error)

    # ------------------------------------------------------------------------------------------------- times

    def _times(self) -> None:
        submit, known = self.time("submit")
        if self.clock.strict and known.sum() >= 10 and self.taken["submit"].unit is None:
            self._check_span(submit[known])
        start, started = self.time("start")
        end, ended = self.time("end")
        unset = started & (start < 86400 * US_PER_S) & (submit >= UNIX_S * US_PER_S)
        if self.clock.strict:
            unset |= started & (start == 0) & (submit > 60 * US_PER_S)  # more than clocks disagree
        started = started & ~unset
        self.changed(unset, "start 0 read as never started")
        late = ~known & started
        submit = np.where(late, start, submit)
        self.changed(late, "submitted when started: no submission time", Quality.NO_SUBMIT)
        self.refuse(~(known | started), "submit" if "submit" in self.taken else "start", "is empty")
        start = self._in_order("start", start, started, submit)
        never = ended & ((end == 0) & (submit > 0) | (abs(end) < 86400 * US_PER_S) & (submit >= UNIX_S * US_PER_S))
        ended = ended & ~never
        self.changed(never, "end 0 taken for not ended")
        since = np.where(started, start, submit)
        end = self._in_order("end", end, ended, since)
        is_inverted = ended & (end < since)
        if self.clock.dates and self.clock.timezone is None and is_inverted.any():
            zones = "local times lack a zone where clocks change: give timezone (--timezone)"
            is_repeated = may_be_repeated(end) & (since - end < US_PER_HOUR)
            self.refuse(is_inverted & is_repeated, "end", "is before the start", zones)
        self.refuse(is_inverted, "end", "is before the start")
        self.zero = int(submit.min())
        self.refuse(submit - self.zero > MAX_US, "submit", "is more than 290 years after the first")
        self.submit = self.submitted = submit - self.zero
        early = started & (start < submit)
        self.changed(early, "started when submitted: the start lies before", Quality.TIME_INVERTED_FIXED)
        self.start, self.started = np.maximum(start - self.zero, self.submit), started
        self.end, self.ended = np.maximum(end - self.zero, self.start * started), ended
        ended = ended & ~np.isin(end, (0, -US_PER_S, -999 * US_PER_S))  # placeholders, also among negative times
        stamps = np.concatenate([since[ended], end[ended]])
        resolution = next((step for step in (86400, 60) if not (stamps % (step * US_PER_S)).any()), 1)
        self.recorded = consistency.Recorded(
            np.where(ended & ~self.before, (end - since) / US_PER_S, np.nan),
            np.where(started, (start - submit) / US_PER_S, np.nan),
            resolution if self.clock.dates else 1,
        )
        self._hold_until_eligible()
        self._run_times(ended, np.where(ended, end - since, 0))

    def _check_span(self, submit: Array) -> None:
        """Refuse submissions that span decades outside the present, as relative times in a small unit do."""
        early, late = np.quantile(submit, (0.1, 0.9), method="nearest") / (365 * 86400 * US_PER_S)
        if late - early > 20 and (early < 20 or late > 130):
            taken, unit = self.taken["submit"], self.clock.unit or "s"
            text = f"column {taken.column}: read in {unit}, most submissions span {late - early:,.0f} years"
            raise InputError(text, where=self.rows.where, hint=taken.unit_hint("ms", "us"))

    def _hold_until_eligible(self) -> None:
        """Submit a held job when it became eligible. Until then it did not compete, and did not wait for capacity."""
        eligible, known = self.time("eligible")
        eligible = self._in_order("eligible", eligible, known, self.submit + self.zero) - self.zero
        eligible = np.where(self.started, np.minimum(eligible, self.start), eligible)
        held = known & (eligible > self.submit) & ~(self.ended & (eligible > self.end))
        self.submit = np.where(held, eligible, self.submit)
        self.changed(held, "held jobs: submitted when they became eligible, and waits count from then")

    @property
    def epoch_unix_us(self) -> int | None:
        """The Unix time of the first submission, if the table has dates."""
        return self.zero if self.clock.dates and self.zero > 0 else None

    def begin_record(self, time_us: int) -> None:
        """Note where the record begins, and submit the jobs that wait then just after those that run."""
        self.record_start = time_us
        # At one instant, a policy could give a waiting job the nodes of a running one.
        is_waiting = (self.submit <= time_us) & (self.begin() > time_us)
        self.submit = np.where(is_waiting, time_us + 1, self.submit)

    def in_record(self) -> tuple[Array, Array]:
        """Return the submissions and the known run times, without what precedes the record."""
        run = self.known_run()
        done = np.clip(self.record_start - self.begin(), 0, run)
        return np.maximum(self.submit, self.record_start), run - done

    def _before(self) -> Array:
        """Mark the rows that were already running when the trace began."""
        before = is_in(pc.utf8_lower(self.texts("before")), YES)
        self.changed(before, "there before the trace began: submitted when it begins", Quality.NO_SUBMIT)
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
            if self.clock.strict:
                self.taken["run"] = consistency.with_run_unit(self.rows, self.taken["run"], self.recorded)
            if self.taken["run"].unit is None and unit_size("duration", self.clock.unit, 1) != 1:
                self._warn_of_seconds(self.taken["run"])
            seconds, self.taken["run"] = amounts(self.rows, self.taken["run"])
            self.refuse(seconds < 0, "run", "is negative")
            self.refuse(seconds > MAX_US / US_PER_S, "run", "is more than 290 years")
            if self.clock.strict and "run" not in self.chosen and consistency.includes_wait(seconds, self.recorded):
                text = "is end minus submission, so the wait was subtracted; --column run=COLUMN keeps it"
                self.rows.note(self.taken["run"].column, text)
                seconds = np.maximum(seconds - np.nan_to_num(self.recorded.wait), 0)
        self._drop_never_started(seconds)
        given = ~np.isnan(seconds)
        waited = ended & ~given & ~self.started & ~self.before
        self.changed(waited, NO_START)
        self.has_run = given | ended
        self.run = np.where(given, np.rint(np.where(given, seconds, 0) * US_PER_S).astype(np.int64), observed)
        self.changed(~self.has_run, UNKNOWN_RUN, Quality.NO_END)
        self.last = self._last_end()

    def replace_run_times(self, seconds: Array) -> None:
        """Give the rows other run times, except where ``seconds`` is NaN."""
        self.run = np.where(np.isnan(seconds), self.run, np.rint(seconds * US_PER_S)).astype(np.int64)
        self.last = self._last_end()

    def _last_end(self) -> int:
        return int(max((self.submit + self.run).max(), self.end.max(initial=0)))

    def _drop_never_started(self, seconds: Array) -> None:
        """Drop the jobs that are no demand, such as those that never ran, unless that would leave none."""
        if not self.clock.strict:  # a reader knows which of its jobs are demand
            return
        has_starts = self.started.any()
        if not has_starts and not self.ended.any() and np.isnan(seconds).all():
            # In a list of pods without times, those that wait are part of the demand.
            self._drop(self._has_state(EndState.FINISH, EndState.FAIL), "pods that had ended")
            return
        never = self._has_state(EndState.PENDING, but=() if has_starts else VAGUE_PENDING)
        if has_starts:
            is_over = self._has_state(EndState.KILL, EndState.FAIL)
            lacks_all = ~self.ended & np.asarray(self.texts("state").is_null())
            starts_are_usual = 2 * (self.ended & self.started).sum() > self.ended.sum()
            never |= (is_over | (lacks_all & starts_are_usual)) & ~self.before
        never &= ~self.started & ~((seconds > 0) & (seconds != self.recorded.span))
        self._drop(never, NEVER_STARTED)

    def _drop(self, rows: Array, reason: str) -> None:
        if rows.any() and not rows.all():
            raise _Dropped(rows, reason)

    def _has_state(self, *states: EndState, but: Collection[str] = ()) -> Array:
        words = "|".join(word for state in states for word in STATES[state].split() if word not in but)
        return matches(self.texts("state"), rf"(?i)^({words})\b")

    def _warn_of_seconds(self, run: Taken) -> None:
        if "s" in duration_readings(self.rows, run):
            text = f"read as seconds, although the times are in {self.clock.unit}"
            self.rows.warn(run.column, "unit", f"{text}; {run.unit_hint('s', self.clock.unit or '')}")

    def fewest_nodes(self) -> int:
        """Count the nodes that a limit per node requires for the pods that a job submits at once."""
        limited = (self.node_limit > 0) & (self.attempt == 0)
        nodes = pd.Series(self.pods[limited] / self.node_limit[limited])
        at_once = nodes.groupby([self.job[limited], self.submit[limited]]).sum()
        return int(np.ceil(at_once.to_numpy().round(6).max(initial=1)))

    def begin(self) -> Array:
        """Return each row's start, or else its submission."""
        return np.where(self.started, self.start, self.submit)

    def known_run(self) -> Array:
        """Return run times, extending unknown ones to the end of the trace."""
        return np.where(self.has_run, self.run, self.last - self.submit)

    # -------------------------------------------------------------------------------------------- jobs and pods

    def _numbering(self) -> None:
        """Assign rows to jobs, and expand them to pods."""
        self.names = job_names(self)
        self.job = codes(self.names) if "job" in self.taken else np.arange(len(self.rows))
        _, self.first = np.unique(self.job, return_index=True)
        self.attempt = self._number("attempt", 0)
        part = parts(self)
        if self.clock.strict and self.attempt.any():  # a source may count from 0 or from 1
            self.attempt = self.attempt - pd.Series(self.attempt).groupby(part).transform("min").to_numpy()
        self.last_row = self.first
        """The row with each job's final state: the first of its last attempt."""
        if self.attempt.any():
            order = np.lexsort((-self.attempt, self.job))
            self.last_row = order[np.unique(self.job[order], return_index=True)[1]]
            again = (self.attempt > 0) & self.started & (self.submit == self.submit[self.first][self.job])
            self.submit = np.where(again, self.start, self.submit)
            self.changed(again, "later attempts: submitted when they started")
        self.is_service = np.asarray(self.texts("service").is_valid())
        if self.is_service.any():
            self._join_services()
        self.n_pods, self.row, self.index = pod_numbers(self.job, part, self.pods)

    def _join_services(self) -> None:
        """Make the rows of each service one workload, whose replicas are deleted when they ended."""
        services = self.texts("service")
        is_taken = pc.is_in(services, value_set=self.names.filter(~self.is_service).drop_null())
        services = pc.if_else(is_taken, pc.binary_join_element_wise(services, "service", "-"), services)
        self.names = pc.coalesce(services, self.names)
        last_row = self.last_row[self.job]
        self.job = pd.factorize(np.where(self.is_service, -1 - codes(services), self.job))[0]
        self.first = np.unique(self.job, return_index=True)[1]
        self.last_row = last_row[self.first]
        lacks_end = self.is_service & self.has_run & ~self.ended
        self.end = np.where(lacks_end, self.begin() + self.run, self.end)
        self.ended = self.ended | lacks_end
        self.last = max(self.last, int(self.end.max()))
        count = nouns.count(int(self.is_service[self.first].sum()), "service", ",")
        self.rows.note(
            self.taken["service"].column, f"pods are the replicas of {count}; --column service= makes them jobs"
        )


_PARTS = ("task", "attempt", "role", "gang_min", "node", "after")
"""Columns whose presence shows that the rows with one name are one job."""


def codes(texts: pa.Array) -> Array:
    """Number the distinct texts by first appearance, int64[n]. Missing ones share a number."""
    return encoded(pc.fill_null(texts, ""))[0]


def job_names(jobs: JobRows) -> pa.Array:
    """Return the name of each row's job. Rows with one ID that started at different times are array tasks."""
    names = jobs.texts("job")
    if "job" not in jobs.taken:
        return names
    names_gangs = jobs.clock.strict and (jobs.gangs or "gang_min" in jobs.taken)
    if names_gangs:
        names = _with_lone_pods(jobs, names)
    jobs.refuse(names.is_null().to_numpy(zero_copy_only=False), "job", "is not a valid name")
    job = codes(names)
    first = np.unique(job, return_index=True)[1][job]
    repeated = first != np.arange(len(job))
    if not repeated.any():
        return names
    # The members of a gang may arrive one by one.
    if jobs.taken.keys().isdisjoint(("task", "attempt")) and not (names_gangs and "job" in jobs.chosen):
        other = (jobs.submitted != jobs.submitted[first]) & np.asarray(jobs.texts("service").is_null())
        text = f"occurs twice, submitted at different times: first at {jobs.rows.place(int(first[other.argmax()]))}"
        hint = "give --column job= to make each row a job, or --column task=COLUMN if one numbers the rows of a job"
        hint += "; if the rows are events or samples of a job, --column event=COLUMN or sampled=COLUMN joins them"
        jobs.refuse(other, "job", text, Remedy(hint, "--column job="))
    if not jobs.clock.strict:
        return names
    column, shared = jobs.taken["job"].column, np.bincount(job)[job] > 1
    summary = f"{shared.sum():,} rows share their value with others"
    apart = jobs.started & jobs.started[first] & (jobs.start != jobs.start[first])
    if jobs.taken.keys().isdisjoint(_PARTS) and not jobs.gangs and apart.any():
        text = "but start at different times, so each is a job named ID_N; --column task=COLUMN joins them"
        jobs.rows.note(column, f"{summary} {text}")
        number = pa.array(Groups(job, int(job.max()) + 1).ranks()).cast(pa.utf8())
        return pc.if_else(shared, pc.binary_join_element_wise(names, number, "_"), names)
    text = f"and are joined, so {len(job):,} rows are {nouns.count(int(job.max()) + 1, 'job', ',')}"
    jobs.rows.note(column, f"{summary} {text}; --column job= makes each row a job")
    if (again := _repeated(jobs, shared)).any():
        text = f"{nouns.count(int(again.sum()), 'row', ',')} repeating an earlier one in every column"
        place = jobs.rows.place(int(np.flatnonzero(shared)[again.argmax()]))
        jobs.rows.warn(
            column,
            "repeated-rows",
            f"{text}, read as further pods of the job; remove them if they are not; first: {place}",
        )
    return names


def _with_lone_pods(jobs: JobRows, gangs: pa.Array) -> pa.Array:
    """Make each row that names no gang a job of its own."""
    is_alone = np.asarray(gangs.is_null()) | matches(gangs, "^-1$")
    if not is_alone.any():
        return gangs
    jobs.rows.note(jobs.taken["job"].column, "each row without a gang is a job of its own, named row-N")
    numbers = pa.array(jobs.rows.origins() + 1).cast(pa.utf8())
    return pc.if_else(is_alone, pc.binary_join_element_wise("row", numbers, "-"), gangs)


def _repeated(jobs: JobRows, among: Array) -> Array:
    """Mark those of the rows ``among`` that equal an earlier one."""
    plain = [
        cells for cells in jobs.rows.columns.values() if cells.type == pa.utf8() or pa.types.is_primitive(cells.type)
    ]
    columns = [jobs.texts("job"), *plain]
    frame = pd.DataFrame({number: cells.filter(among).to_pandas() for number, cells in enumerate(columns)})
    return np.asarray(frame.duplicated())


def host_rows(jobs: JobRows) -> tuple[Array, Array]:
    """Mark the rows of jobs that list each of their N nodes in a row, and those whose rows differ in their requests."""
    hosts = np.zeros(len(jobs.rows), dtype=bool)
    if not jobs.one_per_node.any() or not {"job", "node"} <= jobs.taken.keys():
        return hosts, hosts
    frame = pd.DataFrame({name: codes(jobs.texts(name)) for name in ("job", "attempt", "node", "cpu", "memory", "gpu")})
    runs = frame.assign(pods=jobs.pods).groupby(["job", "attempt"])
    distinct = runs.transform("nunique")
    size = runs["node"].transform("size")
    hosts = np.asarray((size == jobs.pods) & (distinct["node"] == size) & (distinct["pods"] == 1)) & jobs.one_per_node
    if hosts.any():
        jobs.rows.note(jobs.taken["node"].column, "a job on N nodes with N rows has one pod for each row")
    return hosts, hosts & np.asarray(distinct[["cpu", "memory", "gpu"]].max(axis=1) > 1)


def parts(jobs: JobRows) -> Array:
    """Number the parts of all jobs. Only attempts of the same part share a number."""
    if "task" in jobs.taken:
        task = codes(jobs.texts("task"))
        part = jobs.job * (int(task.max()) + 1) + task
    elif "attempt" in jobs.taken:
        part = jobs.job
    else:
        return np.arange(len(jobs.rows))
    key = part * (int(np.ptp(jobs.attempt)) + 1) + jobs.attempt
    _, first, code = np.unique(key, return_index=True, return_inverse=True)
    again = first[code] != np.arange(len(key))
    text = f"occurs twice, with the same task: first at {jobs.rows.place(int(first[code][again.argmax()]))}"
    jobs.refuse(again, next(name for name in ("job", "task", "attempt") if name in jobs.taken), text)
    return np.asarray(part)


def pod_numbers(job: Array, part: Array, pods: Array) -> tuple[Array, Array, Array]:
    """Expand rows to pods. Return each job's pod count, and each pod's row and its index within its job."""
    _, first, logical = np.unique(part, return_index=True, return_inverse=True)
    size = pods[first]
    # Pods are numbered within their job, in the order of the table.
    order = np.lexsort((first, job[first]))
    before = np.cumsum(size[order]) - size[order]
    jobs = job[first][order]
    begins = np.maximum.accumulate(np.where(np.append(True, jobs[1:] != jobs[:-1]), before, 0))
    offset = np.empty_like(before)
    offset[order] = before - begins
    row = np.repeat(np.arange(len(job)), pods)
    inside = np.arange(len(row)) - np.repeat(np.cumsum(pods) - pods, pods)
    return np.bincount(job[first], size).astype(np.int64), row, offset[logical][row] + inside
