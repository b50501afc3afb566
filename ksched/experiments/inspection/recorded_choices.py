"""Look up the decisions of a stored run, and check a re-simulation against them.

A run that stored no decisions (``decisions: none``) is simulated again to recover them. The table ``pods`` is the
record of such a run: the simulation must bind the same pods to the same nodes at the same times.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from dataclasses import replace
from functools import lru_cache
from heapq import merge
from itertools import groupby
from math import inf
from operator import attrgetter
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.garbage import rare_collections
from ksched.common.nouns import did_you_mean
from ksched.common.result_directory.layout import read_facts
from ksched.common.result_directory.migrations import TRACE_CLOCK
from ksched.errors import InputError
from ksched.experiments.inspection.reopen import RecordedRun, open_table, read_table
from ksched.experiments.inspection.same_run import BINDING, NOT_REPRODUCED, ScheduleCheck, bindings, has_same_schedule
from ksched.experiments.inspection.specs import spec_of
from ksched.framework import Decision
from ksched.framework.decide.invoke import ignoring_division_by_zero
from ksched.runs.direct.omitted import LeavesTableLoop
from ksched.runs.route import NOT_TRIED, ReplayRoute
from ksched.runs.run_spec import RunSpec
from ksched.runs.simulation import IN_TABLE_LOOP, Simulation

_MEASURES = ("feasible", "score")
"""Checked too, because a changed plugin may choose the same node for other reasons."""
_ROWS_AT_ONCE = 256


class RecordedChoice(NamedTuple):
    """The columns of the table ``decisions`` that identify a decision: its time, pod and result."""

    t_us: int
    pod: str
    attempt: int
    result: str
    node: str | None

    def __str__(self) -> str:
        return f"{self.pod} (attempt {self.attempt} at {self.t_us / 1e6:g} s) -> {self.node or self.result}"


class Streak(NamedTuple):
    """A stored decision, its ``seq``, and the number of attempts that it stands for."""

    number: int
    choice: RecordedChoice
    length: int

    @property
    def attempts(self) -> range:
        """The pod's attempts that it covers."""
        return range(self.choice.attempt, self.choice.attempt + self.length)


def last_attempts(streaks: Iterable[Streak]) -> list[int]:
    """Return the last attempt of each pod that had one name. A pod that replaces another counts from 1 again."""
    lasts: list[int] = []
    for streak in streaks:
        if lasts and streak.choice.attempt > lasts[-1]:
            lasts.pop()
        lasts.append(streak.attempts[-1])
    return lasts


class RecordedChoices:
    """The decisions of one run, by ``seq``. Only one row group of a stored table is in memory at a time.

    If the table ``is_counted``, repeats of a failure have a number but no row.
    """

    def __init__(self, columns: dict[str, list[Any]], where: str, offset_us: int = 0) -> None:
        self.offset_us = offset_us
        """Recorded time minus the time of a re-simulation."""
        self.total = len(columns["pod"])
        """The number of attempts."""
        self.is_counted = False
        self._where = where
        table = pa.table({"seq": np.arange(self.total), **columns})
        self._group: Callable[[int], pa.Table] = lambda index: table
        self._starts = [0]
        """The first ``seq`` of each row group."""
        self._window = range(0)
        self._rows: dict[int, dict[str, Any]] = {}
        """Those whose ``seq`` is in the window."""

    @classmethod
    def of(cls, run: RecordedRun) -> RecordedChoices:
        """Open the decisions of a run, stored or recovered. Raise InputError if they cannot be read."""
        columns: dict[str, list[Any]] = {name: [] for name in RecordedChoice._fields}
        choices = cls(columns, str(run.folder / "decisions.parquet"), _clock_offset(run.folder))
        if run.recalled is not None:
            table = run.recalled.select(["seq", *RecordedChoice._fields, *_MEASURES, "count"]).combine_chunks()
            choices._group = lambda index: table
            choices.total = pc.sum(table["count"]).as_py() or 0
            choices.is_counted = True
        elif not run.omits_decisions:
            choices._open(run.folder)
        return choices

    def _open(self, folder: Path) -> None:
        @lru_cache(maxsize=1)
        def group(index: int) -> pa.Table:
            with open_table(folder, "decisions") as file:
                return file.read_row_group(
                    index, ["seq", *RecordedChoice._fields, *_MEASURES, "count"]
                ).combine_chunks()

        with open_table(folder, "decisions") as file:
            stored = file.metadata
            self.is_counted = "count" in file.schema_arrow.names
            if stored.num_rows:
                self._group = group
                self._starts = [stored.row_group(i).column(0).statistics.min for i in range(stored.num_row_groups)]
                self.total = pc.sum(file.read(["count"])["count"]).as_py() if self.is_counted else stored.num_rows

    def _groups(self, first: int = 0) -> Iterator[pa.Table]:
        return map(self._group, range(first, len(self._starts) if self.total else 0))

    def streaks(self, pod: str | None = None, first_group: int = 0) -> Iterator[Streak]:
        """Iterate over the stored decisions, or over those about one pod."""
        for group in self._groups(first_group):
            for batch in (group if pod is None else group.filter(pc.equal(group["pod"], pod))).to_batches(1024):
                columns = batch.to_pydict()
                choices = map(RecordedChoice, *(columns[name] for name in RecordedChoice._fields))
                yield from map(Streak, columns["seq"], choices, columns.get("count") or [1] * len(batch))

    def _row(self, number: int) -> dict[str, Any] | None:
        if not 0 <= number < self.total:
            return None
        if number not in self._window:
            group = self._group(bisect_right(self._starts, number) - 1)
            rows = group.slice(np.searchsorted(group["seq"].to_numpy(), number), _ROWS_AT_ONCE).to_pylist()
            self._rows = {row["seq"]: row for row in rows}
            self._window = range(number, max(self._rows, default=number) + 1)
        return self._rows.get(number)

    def at(self, number: int) -> RecordedChoice | None:
        """Return the decision with this ``seq``, or None if it has no row."""
        row = self._row(number)
        return None if row is None else RecordedChoice(*map(row.__getitem__, RecordedChoice._fields))

    def about(self, pod: str) -> list[Streak]:
        """List the stored decisions about a pod. Raises InputError if there are none."""
        streaks = list(self.streaks(pod))
        if not streaks:
            pods = {name for group in self._groups() for name in group["pod"].unique().to_pylist()}
            hint = did_you_mean(pod, pods)
            raise InputError(f"no decision was made about a pod {pod!r}", where=self._where, hint=hint)
        return streaks

    def find(self, pod: str, attempt: int | None, start: int = 0) -> int:
        """Return the ``seq`` of the next row about a pod from ``start`` on, or of one that covers an ``attempt``."""
        streaks = self.about(pod)
        found = [s.number for s in streaks if (s.number >= start if attempt is None else attempt in s.attempts)]
        if found:
            return next((number for number in found if number >= start), found[0])
        if attempt is None:
            raise InputError(f"there is no later decision about {pod}", where=self._where)
        lasts = last_attempts(streaks)
        hint = f"the highest is {max(lasts)}"
        if len(lasts) > 1:
            hint += f", since each of the {len(lasts)} pods with this name counts from 1; `ksched life` shows them"
        raise InputError(f"there is no attempt {attempt} to place {pod}", where=self._where, hint=hint)

    def last(self, pod: str) -> int:
        """Return the ``seq`` of the last row about a pod."""
        return self.about(pod)[-1].number

    def check(self, number: int, decision: Decision) -> None:
        """Raise InputError if decision ``number`` is not what was recorded."""
        row = self._row(number)
        if row is None and number < self.total and decision.node is None:
            return  # a counted repeat
        made = RecordedChoice(
            decision.time_ns // 1000 + self.offset_us,
            decision.pod.key,
            decision.attempt,
            decision.outcome.value,
            decision.node,
        )
        if row is None or made != tuple(row[name] for name in RecordedChoice._fields):
            raise self.mismatch(number, f"{made}, recorded {self.at(number) or 'nothing'}")
        for name in _MEASURES:
            if name in row and getattr(decision, name) != row[name]:
                raise self.mismatch(number, f"{name} {getattr(decision, name)}, recorded {row[name]}")

    def first_difference(self, other: RecordedChoices) -> int | None:
        """Return the ``seq`` of the first decision that the tables show to differ, or None."""
        names, start = ["seq", *RecordedChoice._fields], 0
        for mine, theirs in zip(self._groups(), other._groups(), strict=False):
            if not mine.select(names).equals(theirs.select(names)):
                break
            start += 1
        rows = merge(*(each.streaks(first_group=start) for each in (self, other)), key=attrgetter("number"))
        for number, streaks in groupby(rows, attrgetter("number")):
            first, *second = (streak.choice for streak in streaks)
            # A failure without a counterpart may be a counted repeat in the other table.
            if [first] != second and (second or first.node is not None):
                return min(number, self.total, other.total)
        return None if self.total == other.total else min(self.total, other.total)

    def mismatch(self, number: int, difference: str) -> InputError:
        """Build the error for a re-simulated decision that differs from the recorded one."""
        return InputError(f"decision {number} differs from the recording: {difference}", hint=NOT_REPRODUCED)

    def check_end(self, made: int) -> None:
        """Raise InputError if more decisions were recorded than were ``made``."""
        if made < self.total:
            raise InputError(f"the run ends after {made} decisions, but {self.total} were recorded", where=self._where)


def _clock_offset(folder: Path) -> int:
    """Return the time of a run's first submission if it kept the trace's clock, and otherwise 0."""
    if not read_facts(folder).get(TRACE_CLOCK):
        return 0
    created = read_table(folder, "pods", ["t_create_us"])["t_create_us"]
    return int(created[0].as_py()) if len(created) else 0


def with_decisions(spec: RunSpec) -> RunSpec:
    """Return a run that records its decisions: ``counted`` replaces ``none``, which has the same schedule."""
    return spec.recording("counted") if spec.decisions == "none" else spec


def took_table_loop(run: RecordedRun) -> bool:
    """Return whether a stored run was replayed in the table loop."""
    return run.facts.get("path_reason") == IN_TABLE_LOOP


def recall(
    run: RecordedRun,
    until_us: float = inf,
    experiment: Path | str | None = None,
    data: Path | str | None = None,
    watch: Callable[[Simulation], object] = lambda simulation: None,
) -> RecordedRun:
    """Return the run with its decisions, at least up to the first one after ``until_us``.

    A run that stored its decisions is returned as it is. ``experiment`` and ``data`` are as in :func:`spec_of`.
    ``watch`` receives each simulation before it begins.

    Raises:
        InputError: An input is missing or has changed, or the stored schedule is not reproduced up to that time.
    """
    if not run.omits_decisions:
        return run
    rebuilt = run.spec or spec_of(run, experiment=experiment, data=data)
    run = replace(run, spec=rebuilt)
    route = ReplayRoute(not_looped=None if took_table_loop(run) else NOT_TRIED)
    with rare_collections(), ignoring_division_by_zero:
        table = route.follow(lambda: _decisions(run, Simulation.on(route, with_decisions(rebuilt)), until_us, watch))
    return replace(run, recalled=table)


def _decisions(
    run: RecordedRun, simulation: Simulation, until_us: float, watch: Callable[[Simulation], object]
) -> pa.Table:
    with closing(simulation.cluster), simulation.resumed():
        watch(simulation)
        recorder = simulation.recorder
        check = None
        if simulation.loop is None:
            simulation.retry_in_bulk()
            check = ScheduleCheck(run, simulation, until_us)
        rows, is_over = 0, False
        while not is_over and recorder.decisions.rows == rows:
            is_over = not simulation.step()
            if check is not None:
                check(is_over=is_over)
            if recorder.now_us <= until_us:
                rows = recorder.decisions.rows
        decisions = recorder.decisions.finished()
    assert isinstance(decisions, pa.Table)  # without a folder, nothing is streamed to a file
    # In the table loop, each decision takes effect at once.
    made = decisions.select(["t_us", "pod", "node"]).rename_columns(BINDING)
    if check is None and not has_same_schedule(bindings(run), made, until_us):
        raise LeavesTableLoop("the schedule differs, and only another route can tell where")
    return decisions
