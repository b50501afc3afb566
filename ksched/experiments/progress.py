"""Progress display for a sweep: a bar on a terminal, periodic lines in a log."""

from __future__ import annotations

import re
import sys
import time
from collections import defaultdict, deque
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple, Protocol

from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn

from ksched.common.nouns import count
from ksched.common.plugin_warnings import is_about_plugin, mark_printed, not_printed
from ksched.common.readings import print_readings
from ksched.common.terminal import Console
from ksched.experiments.file import SEED
from ksched.experiments.plan import Plan
from ksched.experiments.runner import Watcher
from ksched.runs.run_spec import RunOutcome, RunSpec

_BAR_PAUSE_S = 0.1
_FIRST_LOG_S = 10.0
_MAX_LOG_PAUSE_S = 600.0
"""The pause between the lines of a log doubles up to this."""
_RATE_OVER_S = 5.0
_shown: set[tuple[str, tuple[str, ...]]] = set()
_MAX_OVERRUN = 1.5
"""A run that has taken this multiple of its expected time may take any."""


def show_import_notes(plan: Plan) -> None:
    """Print the notes of a plan's traces to standard error, once per process."""
    for name, imported in plan.imports.items():
        print_readings(imported.readings)
        notes = tuple(record.note for record in not_printed(imported.records))
        if (name, notes) not in _shown:
            _shown.add((name, notes))
            sys.stderr.writelines(f"trace {name}: {note}\n" for note in notes)


class Outlook(Protocol):
    """Knows the comparison to which a sweep belongs."""

    failures: set[str]
    """The failures that its sweeps have printed."""

    def begin(self, plan: Plan, root: Path) -> Mapping[str, float]:
        """Note that a sweep starts. Return the relative size of its runs and of those that follow, by their IDs."""

    def first_values(self, outcome: RunOutcome) -> list[str]:
        """Note that a run has ended, and return the lines to print."""


class Estimate(NamedTuple):
    """The ``seconds`` needed by those unfinished ``runs`` for which there is a basis."""

    seconds: float
    runs: int


@dataclass(slots=True)
class _Variant:
    computed_size: float = 0.0
    computed_s: float = 0.0
    unfinished_size: float = 0.0
    unfinished_runs: int = 0

    def duration_s(self, size: float) -> float:
        return self.computed_s * size / self.computed_size


class TimeLeft:
    """Estimates the time that a sweep still needs, from the runs that it has finished. Times are seconds on one clock.

    One policy may be thirty times slower than another, and a run may slow down at any point. So the only basis for a
    run's duration is a finished run of the same *variant*: one that differs from it in nothing but the seed.
    """

    def __init__(self, now: float) -> None:
        self._began = now
        self._variants: defaultdict[Hashable, _Variant] = defaultdict(_Variant)
        self._unfinished: dict[str, tuple[_Variant, float]] = {}
        self._starts: dict[str, float] = {}
        self._ended_s = 0.0
        """The sum of the durations of the runs that have ended."""

    def plan(self, run_id: str, variant_key: Hashable, size: float) -> None:
        """Expect a run, whose ``size`` is relative to others of its variant."""
        variant = self._variants[variant_key]
        variant.unfinished_size += size
        variant.unfinished_runs += 1
        self._unfinished[run_id] = (variant, size)

    def running(self, run_id: str, now: float) -> None:
        """Note that a run is under way."""
        if run_id in self._unfinished:  # on Dask, a report may arrive after the result
            self._starts.setdefault(run_id, now)

    def finished(self, outcome: RunOutcome) -> None:
        """Note that a run has ended. One that failed or was kept says nothing about the others."""
        self._starts.pop(outcome.run_id, None)
        if outcome.run_id not in self._unfinished:
            return
        variant, size = self._unfinished.pop(outcome.run_id)
        variant.unfinished_size -= size
        variant.unfinished_runs -= 1
        self._ended_s += outcome.seconds
        if outcome.status == "done" and outcome.seconds:
            variant.computed_size += size
            variant.computed_s += outcome.seconds

    def estimate(self, now: float) -> Estimate | None:
        """Return the time left, or None if no unfinished run has a basis."""
        timed = [variant for variant in self._variants.values() if variant.computed_size]
        work_s = sum(variant.duration_s(variant.unfinished_size) for variant in timed)
        runs = sum(variant.unfinished_runs for variant in timed)
        busy_s = self._ended_s
        longest_s = 0.0
        for run_id, start in self._starts.items():
            variant, size = self._unfinished[run_id]
            elapsed_s = now - start
            busy_s += elapsed_s
            if not variant.computed_size:
                continue
            expected_s = variant.duration_s(size)
            work_s -= min(elapsed_s, expected_s)
            longest_s = max(longest_s, expected_s - elapsed_s)
            if elapsed_s > _MAX_OVERRUN * expected_s:
                runs -= 1
        if not runs:
            return None
        # This ratio accounts for the number of workers, and for the time between their runs.
        wall_per_work = (now - self._began) / busy_s
        return Estimate(max(work_s * wall_per_work, longest_s), runs)


class ConsoleWatcher(Watcher):
    """A context manager that shows finished runs, pods per second and the time left."""

    def __init__(self, total: int, console: Console | None = None, *, with_warnings: bool = True) -> None:
        self._with_warnings = with_warnings
        # A live bar in a notebook would need ipywidgets.
        self.console = console or Console(
            stderr=True, force_jupyter=False, force_terminal=False if "ipykernel" in sys.modules else None
        )
        self._is_terminal = self.console.is_terminal  # a system call, and every sample of a run needs it
        self.total = total
        self._finished = 0
        self._outlook: Outlook | None = None
        self._sizes: Mapping[str, float] = {}
        self._plans = 0
        self._time_left = TimeLeft(time.monotonic())
        self._last_log = time.monotonic()
        self._log_pause_s = _FIRST_LOG_S
        self._fractions: dict[str, tuple[int, int]] = {}
        self._pods_finished = 0
        self._warned: set[object] = set()
        self._failures: set[str] = set()
        self._history: deque[tuple[float, int]] = deque()
        self._bar = Progress(
            TextColumn("runs"),
            BarColumn(),
            MofNCompleteColumn(),
            TextColumn("{task.fields[status]}", markup=False),
            TimeElapsedColumn(),
            console=self.console,
            transient=True,
            auto_refresh=False,  # its thread would draw over the prompt of a plugin's breakpoint
            disable=not self._is_terminal,
        )
        self._task = self._bar.add_task("", total=total, status="")

    def __enter__(self) -> ConsoleWatcher:
        self._bar.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._bar.stop()

    def follow(self, outlook: Outlook, plan: Plan, root: Path) -> None:
        """Show the first values and the later runs of a whole comparison, of which ``plan`` is about to run."""
        self._outlook = outlook
        self._failures = outlook.failures
        self._sizes = outlook.begin(plan, root)

    def planned(self, specs: Sequence[RunSpec]) -> None:
        """Record the runs of a plan that is about to start."""
        self._plans += 1  # the axes of two plans may be equal although their traces differ
        for spec in specs:
            values = [value for axis, value in spec.axes.items() if axis != SEED]
            self._time_left.plan(spec.run_id, (self._plans, *values), self._sizes.get(spec.run_id, 1.0))

    def running(self, run_id: str, done: int, total: int) -> None:
        """Record that a run has handled ``done`` of its ``total`` arrivals."""
        self._fractions[run_id] = (done, total)
        self._time_left.running(run_id, time.monotonic())
        self.tick()

    def finished(self, outcome: RunOutcome) -> None:
        """Record the end of a run."""
        self._pods_finished += self._fractions.pop(outcome.run_id, (0, 0))[1]
        self._finished += 1
        self._time_left.finished(outcome)
        if self._outlook is not None:
            for line in self._outlook.first_values(outcome):
                self.console.print(line, markup=False, highlight=False, soft_wrap=True)
        for warning in not_printed(outcome.warnings) if self._with_warnings else ():
            key = warning if warning.count is None else warning.gist
            if key not in self._warned:
                self._warned.add(key)
                if is_about_plugin(warning):
                    mark_printed(warning)
                self.console.print(str(warning), style="yellow", markup=False, highlight=False, soft_wrap=True)
        # Every seed may fail alike, at a pod with another random name.
        failure = re.sub(r" for pod \S+", "", outcome.message)
        if outcome.status == "failed" and failure not in self._failures:
            self._failures.add(failure)
            self.console.print(f"run {outcome.run_id} failed: {outcome.message}", style="red", markup=False)
        self.tick()

    def waiting(self, reason: str) -> None:
        """Show why no run is being computed here."""
        if self._is_due(time.monotonic()):
            self._show(reason)

    def tick(self) -> None:
        """Refresh the display."""
        now = time.monotonic()
        pods = self._pods_finished + sum(done for done, _ in self._fractions.values())
        self._history.append((now, pods))
        while now - self._history[0][0] > _RATE_OVER_S:
            self._history.popleft()
        if self._is_due(now):
            self._show(self._status(now))

    def _status(self, now: float) -> str:
        parts = []
        (then, before), (_, pods) = self._history[0], self._history[-1]
        if now > then and pods > before:
            parts.append(f"{(pods - before) / (now - then):,.0f} pods/s")
        later_runs = max(len(self._sizes) - self.total, 0)
        estimate = self._time_left.estimate(now)
        if estimate is None:
            if self._fractions:
                parts.append(self._submitted())
            if later_runs:
                parts.append(count(later_runs, "later run"))
        elif unknown := self.total - self._finished + later_runs - estimate.runs:
            parts.append(f"roughly {_rounded_time(estimate.seconds)} for {count(estimate.runs, 'run')}")
            parts.append(f"no estimate for {unknown} more")
        else:
            parts.append(f"about {_rounded_time(estimate.seconds)} left")
        return ", ".join(parts)

    def _submitted(self) -> str:
        """Say how far the present runs are."""
        done, total = map(sum, zip(*self._fractions.values(), strict=True))
        if done >= total:
            return "all pods submitted; waiting for the last to finish"
        return f"{100 * done // max(total, 1)}% of the pods submitted"

    def _is_due(self, now: float) -> bool:
        return now - self._last_log >= (_BAR_PAUSE_S if self._is_terminal else self._log_pause_s)

    def _show(self, status: str) -> None:
        self._last_log = time.monotonic()
        if self._is_terminal:
            self._bar.update(self._task, completed=self._finished, status=status, refresh=True)
        else:
            self._log_pause_s = min(2 * self._log_pause_s, _MAX_LOG_PAUSE_S)
            self.console.print(f"{self._finished}/{self.total} runs {status}".rstrip(), markup=False, soft_wrap=True)


def _rounded_time(seconds: float) -> str:
    if seconds < 120:
        return f"{max(seconds, 1):.0f} s"
    if seconds < 2 * 3600:
        return f"{seconds / 60:.0f} min"
    return f"{seconds / 3600:.1f} h"
