"""Join the rows of a pod: those of its containers, and those of the time steps in which it was seen.

Time steps are *samples*, with one time each, or *windows*, with a start and an end. A table may have both kinds of
repetition, as exports of Prometheus, OpenCost and OpenShift do.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from dataclasses import replace
from typing import NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common import nouns
from ksched.common.csv_files import column_key
from ksched.common.open_questions import Remedy
from ksched.errors import InputError
from ksched.traces.build import US_PER_S
from ksched.traces.jobs.consistency import without_placeholders
from ksched.traces.jobs.job_power import join_power
from ksched.traces.jobs.job_rows import NEVER_STARTED, codes
from ksched.traces.jobs.joined_rows import JoinedRows, identity, times_of, varies
from ksched.traces.jobs.pod_requests import PodRequests
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.jobs.usage_windows import MAX_CONFLICTS, warn_of_repeats
from ksched.traces.rows import Array, matches
from ksched.traces.schema import JOINED_ROWS, EndState
from ksched.traces.table_reader.cells import Clock, amounts
from ksched.traces.table_reader.usual_columns import Taken
from ksched.traces.table_reader.vocabulary import MEANINGS, STATES, SUBJECT_HEADER, USED, has_word_for

_OPEN = 2**62
"""The end of a row that has none."""
_JITTER = 0.1
"""The share of a step by which a sample may be early or late."""
_LONGEST_GAP = 2.5
"""In steps: a pod may miss one sample. After a longer absence, its name is that of another pod."""
_REGULAR = 2 / 3
"""The share of a pod's successive rows that must be one step apart."""
_MAX_DUPLICATES = 0.4
"""The share of the rows that may repeat a sample. Two equal containers in each pod would give a half."""
_REPLICA = re.compile(r"replica(_?(id|name|index|no|number))?")
_UID = re.compile(r"(.*pod[_.]?)?uu?id")


class _Spans(NamedTuple):
    """Each row's pod, and the microseconds from which and until which the row describes it."""

    pod: Array
    begin: Array
    end: Array


def join_pods(table: InputTable, taken: dict[str, Taken], ignored: Collection[str], clock: Clock, pod: str) -> None:
    """Reduce the containers and time steps of each pod to one row. Updates ``table`` and ``taken``.

    Args:
        table: The rows.
        taken: Their columns.
        ignored: The keys of the other columns.
        clock: The format of times.
        pod: The meaning whose column is known to name pods. Without one, only regular steps are joined.

    Raises:
        InputError: Rows name one pod, but are neither its containers nor its time steps.
    """
    names = [name for name in ("job", "task", "pod") if name in taken]
    others = [key for key in ignored if (_UID if pod else SUBJECT_HEADER).fullmatch(key)]
    others = [key for key in others if key not in table.rows.conflicting]
    if "container" in taken and not names:
        others.append(taken["container"].column)
    if "service" in taken and not pod:  # a service and, for example, the number of its replica
        others = [taken["service"].column, *others, *filter(_REPLICA.fullmatch, ignored)]
    columns = [*(taken[name].column for name in names), *others]
    if not columns:
        return
    key = identity(table.rows, [*columns, *(taken[name].column for name in ("attempt",) if name in taken)])
    subject = taken[pod].column if pod else columns[-1]
    if names and not pod and "service" in taken:  # a job has no service
        subject = taken[names[-1]].column
    is_named = np.asarray(table.rows.text(subject).is_valid())
    if len(np.unique(key[is_named])) == is_named.sum():
        return
    if pod:
        table.rows.refuse(~is_named, subject, "is not the name of a pod", "remove rows of totals or of idle capacity")
    elif not is_named.all():
        return
    has_uid = any(_UID.fullmatch(column_key(column)) for column in columns)
    named_by = pod
    if names and not pod:
        named_by = names[-1]
    if _PodRows(table, taken, ignored, clock, key, subject, is_pod=bool(pod)).join(named_by, has_uid):
        table.counted.update(map(column_key, others))


class _PodRows:
    """The rows of a table in which some ``key`` recurs. A *series* is the rows of one container under one key."""

    def __init__(
        self,
        table: InputTable,
        taken: dict[str, Taken],
        ignored: Collection[str],
        clock: Clock,
        key: Array,
        subject: str,
        *,
        is_pod: bool,
    ) -> None:
        self._table = table
        self._rows = table.rows
        self._taken = taken
        self._ignored = ignored
        self._clock = clock
        self._key = key
        self._subject = subject
        self._is_pod = is_pod
        self._has_containers = is_pod and "container" in taken
        self._series = identity(self._rows, [taken["container"].column], key) if self._has_containers else key
        is_creation = "submit" in taken and has_word_for("submit", taken["submit"].column)
        self._creation = taken["submit"] if is_creation else None
        self._each_a_job = f"--column {'pod' if 'pod' in taken else 'job'}= makes each row a job"

    def join(self, named_by: str, has_uid: bool) -> bool:
        """Join the rows, and return whether they could be. ``named_by`` is the meaning with the pods' names, if any."""
        sampled = self._sample_column()
        spans = self._samples(sampled, has_uid) if sampled else self._windows()
        if spans is None:
            return False
        rows = self._rows
        order = np.lexsort((spans.begin, spans.pod))
        repeats = pd.DataFrame({"series": self._series, "begin": spans.begin}).duplicated().to_numpy()
        are_duplicates = sampled is not None and self._accepts_as_duplicates(repeats, spans.begin)
        if repeats.any() and not self._is_pod and not are_duplicates:
            return False
        requests = PodRequests(rows, self._taken, self._series, spans.begin, self._has_containers)
        if not are_duplicates:
            requests.check_repeats(self._subject, self._each_a_job)

        is_live = np.ones(len(rows), dtype=bool)
        left_out = {}
        if sampled and "state" in self._taken:
            is_waiting = self._has_state(EndState.PENDING)
            is_live = ~is_waiting & ~self._has_state(EndState.FINISH, EndState.FAIL, EndState.KILL, EndState.EVICT)
            is_unseen = ~np.isin(spans.pod, spans.pod[is_live])
            left_out = {NEVER_STARTED: is_unseen & is_waiting, "pods that no sample shows running": is_unseen}
            if is_unseen.all():
                hint = "if it has another meaning, give --column state="
                raise InputError(
                    f"no sample of {self._taken['state'].column} shows a running pod", where=rows.where, hint=hint
                )
            spans = spans._replace(pod=np.where(is_unseen, -1, spans.pod))
        joined = JoinedRows(self._table, self._taken, spans.pod, order)
        requests.put_sums(self._table, joined, spans.begin, spans.end, self._ignored)
        join_power(rows, self._taken, joined, self._series)
        if sampled:
            self._put_sampled_times(joined, sampled, spans, is_live)
        else:
            self._put_window_times(joined, spans)
        if named_by:
            joined.tell_apart(named_by, self._key)

        is_step = pd.DataFrame({"series": self._series, "pod": spans.pod}).duplicated().to_numpy() & ~repeats
        self._table.read_as |= requests.shares()
        if is_step.any():
            ends = np.where(spans.end == _OPEN, spans.begin, spans.end)
            requests.keep_samples(self._table, joined, spans.begin, ends, is_live)
        kinds = ["containers"] * self._has_containers + ["samples" if sampled else "time windows"] * int(is_step.any())
        if kinds:
            pods = nouns.count(len(joined.first), "pod", ",")
            rows.note(self._subject, f"rows are the {' and '.join(kinds)} of {pods}; {self._each_a_job}")
        joined.finish(left_out | {JOINED_ROWS: np.ones(len(rows), dtype=bool)})
        if "service" in self._taken and is_step.any():
            self._sort_pods(spans.begin[joined.first])
        return True

    def _sort_pods(self, begin: Array) -> None:
        """Order the pods by their start, and services that start together as the table lists them.

        Names order the pods of one service, so that the order of the samples does not renumber its replicas.
        """
        rows = self._table.rows
        names = [self._taken[name].column for name in ("namespace", "service") if name in self._taken]
        services = identity(rows, names, pd.factorize(begin)[0])
        keys = pa.table({"begin": begin, "service": pd.factorize(services)[0], "pod": rows.text(self._subject)})
        order = pc.sort_indices(keys, [(name, "ascending") for name in keys.column_names])
        self._table.rows = rows.kept(order.to_numpy().astype(np.int64), JOINED_ROWS)

    def _accepts_as_duplicates(self, repeats: Array, begin: Array) -> bool:
        """Accept, with a warning, samples that a monitor wrote twice. Unnamed containers would differ in usage."""
        columns = [self._taken[name].column for name in USED if name in self._taken]
        if not columns or self._has_containers or not 0 < repeats.mean() < _MAX_DUPLICATES:
            return False
        samples = pd.DataFrame({"usage": identity(self._rows, columns, self._series), "begin": begin})
        if (repeats & ~samples.duplicated().to_numpy()).mean() > MAX_CONFLICTS:
            return False
        warn_of_repeats(self._rows, self._subject, repeats)
        return True

    def _has_state(self, *states: EndState) -> Array:
        words = "|".join(word for state in states for word in STATES[state].split() if word != "ready")
        return matches(self._rows.text(self._taken["state"].column), rf"(?i)^({words})\b")

    def _times(self, column: Taken) -> tuple[Array, Array]:
        return times_of(self._rows, column, self._clock)

    # ------------------------------------------------------------------------------------------------- samples

    def _sample_column(self) -> Taken | None:
        """Return the column that tells the rows of a series apart by when they were observed, if there is one."""
        taken, rows = self._taken, self._rows
        if "sampled" in self._table.columns:
            return taken.get("sampled")
        # A job table that was merged with its usage repeats the run time in each sample.
        if "run" in taken and (taken.keys().isdisjoint(USED) or varies(rows, taken["run"].column, self._series)):
            return None
        if "end" in taken and varies(rows, taken["end"].column, self._series):
            return None
        candidates = [taken["sampled"]] if "sampled" in taken else []
        candidates += [
            Taken(MEANINGS["sampled"], rows.names[key]) for key in self._ignored if key in ("time", "timestamp")
        ]
        if self._creation is None and "run" not in taken and (arrival := taken.get("submit") or taken.get("start")):
            candidates.insert(0, arrival)
        return next((column for column in candidates if varies(rows, column.column, self._series)), None)

    def _samples(self, column: Taken, has_uid: bool) -> _Spans | None:
        """Read each row as one step of its pod's life; None if rows that need not be pods are no samples."""
        rows = self._rows
        times, is_known = self._times(column)
        rows.refuse(~is_known, column.column, "is not the time of a sample")
        order = np.lexsort((times, self._series))
        earlier, later = order[:-1], order[1:]
        is_link = (self._series[earlier] == self._series[later]) & (times[earlier] < times[later])
        earlier, later = earlier[is_link], later[is_link]
        if not len(later):
            return self._windows()
        step = int(np.quantile(times[later] - times[earlier], 0.5, method="lower"))
        instants, instant = np.unique(times, return_inverse=True)
        steps = (times[later] - times[earlier]) / step
        is_regular = (abs(steps - 1) <= _JITTER) | (abs(steps - 2) <= _JITTER)
        if len(instants) <= len(rows) / 2:  # snapshots of all pods need not be evenly spaced
            is_regular |= instant[later] == instant[earlier] + 1
        is_common = (np.bincount(self._series)[self._series] > 1).mean() >= 0.5
        is_evident = is_common and len(later) > 2
        if self._is_pod:
            is_evident = is_common or len(instants) <= len(rows) / 2
        if "sampled" not in self._table.columns and not (is_evident and is_regular.mean() >= _REGULAR):
            if not self._is_pod:
                return None
            problem = (
                f"recurs, but {column.column} has no regular step, so the rows may be samples of a pod or new pods"
            )
            hint = f'give --column "sampled={column.column}" to join them; {self._each_a_job}'
            hint = Remedy(hint, f"--column sampled={column.column}")
            rows.refuse(np.isin(np.arange(len(rows)), later), self._subject, problem, hint)

        # While no pod at all was sampled, none was absent.
        observed = np.append(0, np.cumsum(np.minimum(np.diff(instants), step)))[instant]
        key = identity(rows, [self._creation.column] if self._creation else [], self._key)
        order = np.lexsort((times, key))
        is_new = np.append(True, np.diff(key[order]) != 0)
        if not has_uid and self._creation is None:
            is_new[1:] |= np.diff(observed[order]) > _LONGEST_GAP * step
        pod = np.empty(len(rows), dtype=np.int64)
        pod[order] = np.cumsum(is_new) - 1
        text = f"samples every {step / US_PER_S:,g} s; a pod runs from its first until one step after its last"
        rows.note(column.column, text)
        if step < US_PER_S and column.unit in ("ms", "us", "ns") and column.meaning.name not in self._table.units:
            text = f"samples are less than a second apart; if the header's unit is wrong, {column.unit_hint('s')}"
            rows.warn(column.column, "doubtful-unit", text)
        return _Spans(pod, times, times + step)

    def _put_sampled_times(self, joined: JoinedRows, column: Taken, spans: _Spans, is_live: Array) -> None:
        """Take from the samples those times that no column has."""
        taken = self._taken
        for name in ("sampled", "submit", "start"):
            if name in taken and taken[name].column == column.column:
                del taken[name]
        self._table.counted.add(column_key(column.column))
        first_live = joined.row(is_live)
        if taken.keys().isdisjoint(("submit", "start")):
            joined.put("submit", joined.cells(column.column, joined.first), column.column, column.unit)
        has_waited = spans.begin[first_live] > spans.begin[joined.first]
        since = np.where(has_waited, spans.begin[first_live], spans.begin[joined.first])
        for name in filter(taken.__contains__, ("submit", "start")):
            times, is_known = self._times(taken[name])
            row = joined.row(is_known)
            since = np.where((row >= 0) & (~has_waited | (name == "start")), times[row], since)
        if "start" not in taken and has_waited.any():
            own = joined.cells(column.column, np.where(has_waited, first_live, -1))
            joined.put("start", own, f"{column.column} of the first running sample", column.unit)
        if "run" in taken:
            return
        seconds = np.maximum(spans.end[joined.row(is_live, last=True)] - since, 0) / US_PER_S
        if "end" in taken:
            ends, has_end = self._times(taken["end"])
            seconds[joined.row(has_end & (ends > 0)) >= 0] = np.nan
        joined.put("run", seconds, f"span of the samples ({column.column})", "s")
        self._table.units["run"] = "s"

    # ------------------------------------------------------------------------------------------------- windows

    def _row_times(self) -> tuple[Array, Array] | None:
        """Return each row's beginning and end; None if the table has no time."""
        taken, rows = self._taken, self._rows
        begin, has_begin = np.zeros(len(rows), dtype=np.int64), np.zeros(len(rows), dtype=bool)
        for name in filter(taken.__contains__, ("submit", "start")):
            times, is_known = self._times(taken[name])
            is_known = is_known & ((times != 0) | ~has_begin)
            begin = np.where(is_known, times, begin)
            has_begin |= is_known
        if not has_begin.any():
            return None
        end = np.full(len(rows), _OPEN)
        if "end" in taken:
            times, is_known = self._times(taken["end"])
            end = np.where(is_known & (times >= begin), times, end)
            if self._is_pod:
                rows.refuse(is_known & (times > 0) & (times < begin), taken["end"].column, "is before the start")
        if "run" in taken:
            quiet = without_placeholders(replace(rows, notes={}), {"run": taken["run"]})
            seconds = amounts(quiet, taken["run"])[0]
            is_known = (end == _OPEN) & (seconds >= 0)
            end = np.where(is_known, begin + np.rint(np.where(is_known, seconds, 0) * US_PER_S).astype(np.int64), end)
        return begin, end

    def _windows(self) -> _Spans | None:
        """Join the rows that overlap or follow each other at once; None if rows that need not be pods do not."""
        rows = self._rows
        if (times := self._row_times()) is None:
            return None
        begin, end = times
        # Without an end, a row shows nothing about later ones.
        frame = pd.DataFrame({"key": self._key, "series": self._series, "begin": begin})
        frame["end"] = np.where(end == _OPEN, begin, end)
        frame["created"] = codes(rows.text(self._creation.column)) if self._creation else 0
        frame = frame.sort_values(["key", "begin"], kind="stable")
        # Windows such as 08:00:00 to 08:59:59 leave a small gap.
        slack = ((frame["end"] - frame["begin"]) / 50).clip(US_PER_S, 60 * US_PER_S)
        before = frame.groupby("series")[["begin", "end", "created"]].shift()
        is_later = frame["begin"] > before["begin"]
        gap = frame["begin"] - before["end"]
        follows = is_later & (gap.abs() <= slack) & (frame["created"] == before["created"])
        if self._is_pod:
            overlaps = (is_later & (gap < -slack)).sort_index().to_numpy()
            problem = "has not ended in an earlier row, so the rows are neither its time steps nor other pods"
            hint = (
                f"give --column container=COLUMN or --column sampled=COLUMN if one tells them apart; {self._each_a_job}"
            )
            rows.refuse(overlaps, self._subject, problem, hint)
        else:
            lengths = (frame["end"] - frame["begin"]).value_counts(normalize=True)
            is_even = lengths.iloc[0] >= 0.5 and lengths.index[0] > 0 and not {"submit", "start"} <= self._taken.keys()
            if not (is_even and follows.sum() > 1 and follows.sum() >= _REGULAR * before["begin"].count()):
                return None

        # A container that has not run before belongs to the current pod, even if the others have ended.
        by_key = frame.groupby("key")
        runs = is_later.groupby(frame["series"]).cumsum()
        is_repeat = runs > runs.groupby(frame["key"]).cummax().groupby(frame["key"]).shift()
        is_alone = frame["begin"] + slack >= by_key["end"].cummax().groupby(frame["key"]).shift()
        is_new = (by_key.cumcount() == 0) | (is_repeat & is_alone & ~follows)
        return _Spans(is_new.cumsum().sort_index().to_numpy() - 1, begin, end)

    def _put_window_times(self, joined: JoinedRows, spans: _Spans) -> None:
        """Give each pod the end of its row that ends last."""
        latest = np.zeros(len(joined.first), dtype=np.int64)
        np.maximum.at(latest, joined.job, spans.end)
        last = joined.row(spans.end == latest[joined.job], last=True)
        if "end" in self._taken:
            joined.put("end", joined.cells(self._taken["end"].column, last))
        if "state" in self._taken:
            joined.put("state", joined.cells(self._taken["state"].column, last))
        if (run := self._taken.get("run")) and not np.array_equal(last, joined.first):
            seconds = np.where(latest == _OPEN, np.nan, (latest - spans.begin[joined.first]) / US_PER_S)
            joined.put("run", seconds, run.column, "s")
            self._table.units["run"] = "s"
