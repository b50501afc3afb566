"""Replicates that vary the workload: periods or windows of a replay, disjoint cells, or draws."""

from __future__ import annotations

import json
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from typing import Annotated, Any, NamedTuple, Self

import numpy as np
from pydantic import AfterValidator, Field, PositiveInt, model_validator

from ksched.common import limits
from ksched.common.options import Options
from ksched.common.times import parse_duration
from ksched.errors import InputError
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.edit.resampling import Unit, arrivals_of_work, covers_draws, describe_parts
from ksched.traces.edit.rollouts import has_rollouts
from ksched.traces.edit.tables import pods_of_period, time_of
from ksched.traces.generator_config import GeneratorConfig
from ksched.traces.known_files import dump_paths
from ksched.traces.named.named_workloads import DAY_S, NamedWorkload, named_workload_of
from ksched.traces.named.workload_cache import cached_trace
from ksched.traces.sources import load_to_edit, provide_files, workload_named
from ksched.traces.table_source import TABLES, import_source
from ksched.traces.times import arrival_times, first_submission, observed_end
from ksched.traces.trace import Trace
from ksched.units import US_PER_HOUR

GENERATED = "generate:"
"""Prefix of a trace source that consists of generator settings, as JSON."""
WARM_UP_SHARE = 0.25
"""The default warm-up of separate or sampled windows, as a share of a window."""
_SEEDS_APART = 1_000_003
RECORDED_SEED = 0
"""The seed that selects the trace itself, where the others select its draws or separate periods."""
ROLLOUT_DRAWS = 8
"""Enough for a verdict after the correction for six tests."""
_SUGGESTED_WINDOWS = (8, 6, 4)
_MIN_WINDOW_JOBS = 50


class _Periods(NamedTuple):
    """The usual number of periods, and the shortest trace on which their error rate was measured."""

    number: int
    fewest_jobs: int


PERIODS = {"periods": _Periods(12, 200), "separate_periods": _Periods(8, 50)}


def _microseconds(text: str) -> int:
    return parse_duration(text, bare_seconds=True) // 1000


def _checked_duration(text: str) -> str:
    _microseconds(text)
    return text


_Duration = Annotated[str, AfterValidator(_checked_duration)]


class ReplicateOptions(Options):
    """Seed *n* selects period, cell, window or draw *n*, for every policy. Without a ``seed`` key, all are run."""

    periods: PositiveInt | None = Field(
        None,
        le=limits.AXIS_VALUES.maximum,
        description="replay the trace once, and test the difference over so many periods of equal length",
    )
    separate_periods: PositiveInt | None = Field(
        None,
        le=limits.AXIS_VALUES.maximum,
        description="test a difference in placement over so many periods of equal length, each replayed by itself with "
        "the jobs that run in it; the whole trace is replayed too, as seed 0, and gives the values",
    )
    draws: PositiveInt | None = Field(
        None,
        le=limits.AXIS_VALUES.maximum,
        description="how many workloads to draw from the trace's generator, or from a recorded trace, which is then "
        "also replayed itself as seed 0",
    )
    cells: int | None = Field(
        None,
        ge=2,
        le=limits.AXIS_VALUES.maximum,
        description="deal the jobs and each pool's nodes to so many disjoint cells, and replay each as a cluster of "
        "its "
        "own; a gang, a service and the jobs with one value of the label `batch` stay together",
    )
    resample: Unit | None = Field(
        None,
        description="what the draws resample: blocks of days (shorter ones in a trace of up to six days), users, or "
        "the invented rollouts of a named workload; default: these rollouts, the trace's generator, or else days",
    )
    windows: PositiveInt | None = Field(
        None,
        le=limits.AXIS_VALUES.maximum,
        description="how many windows of the replay to measure: consecutive ones with equal numbers of jobs or, "
        "given a `length`, spread evenly over the periods in which jobs arrive",
    )
    starts: tuple[str, ...] = Field((), description="the start of each window (`36h`, or a date); needs a `length`")
    length: _Duration | None = Field(None, description="the measured length of a window: `24h`")
    warm_up: _Duration | None = Field(
        None,
        description="time that is simulated but not measured: at the start of a trace, cell or draw, or before each "
        "separate window; default: a day for a named workload with usage, a quarter of a window with `length` or "
        "`separate`, otherwise none",
    )
    separate: bool = Field(
        False,
        description="replay each window by itself, without the queue, clock and history of the simulated cluster; "
        "only for traces that are too long to replay",
    )

    @property
    def period_count(self) -> int:
        """The number of periods of either kind."""
        return self.periods or self.separate_periods or 0

    @model_validator(mode="after")
    def _consistent(self) -> Self:
        kinds = (self.periods, self.separate_periods, self.cells, self.draws, self.windows, self.starts)
        if sum(map(bool, kinds)) != 1:
            names = "'periods', 'separate_periods', 'cells', 'draws', 'windows' and 'starts'"
            raise ValueError(f"give exactly one of {names}")
        if self.cells and (self.length is not None or self.separate):
            raise ValueError("'length' and 'separate' apply to windows; each cell is replayed whole")
        if self.period_count and self.length is not None:
            raise ValueError("'length' applies to windows; periods divide the whole trace")
        if self.period_count and self.separate:
            raise ValueError("'separate' applies to windows; for periods, choose 'periods' or 'separate_periods'")
        if self.draws and self.length is not None:
            raise ValueError("'length' applies to windows; set the size of a draw under 'generate'")
        if self.resample and not self.draws:
            raise ValueError("'resample' applies to draws")
        if self.draws and self.separate:
            raise ValueError("'separate' applies to windows; draws are always replayed one by one")
        if (self.starts or self.length is not None) and not _microseconds(self.length or "0"):
            raise ValueError("windows need a positive 'length', such as 24h")
        return self


class Window(NamedTuple):
    """Times on a trace's clock (us): measured from ``start`` to ``end``; a separate replay starts at ``begin``."""

    begin: int
    start: int
    end: int

    @property
    def label(self) -> str:
        """The measured interval as text."""
        unit, scale = ("h", US_PER_HOUR) if self.end - self.start >= US_PER_HOUR else ("s", 1e6)
        return " to ".join(f"{round(time / scale, 1):.12g}{unit}" for time in (self.start, self.end))


def build_trace(source: str, edits: str, data: Path | None) -> Trace:
    """Load or generate a trace and apply ``edits`` (TraceEdits as JSON, or "")."""
    workload = workload_named(source)
    cell = _only_cell(edits)
    # Other edits may name files, and there is no limit to their number.
    if workload is None or cell is None or dump_paths(source):
        return _edited_trace(source, edits, data)
    _, digest = provide_files(workload.data_set, data)
    number, cells = cell
    return cached_trace(workload, digest, f"cell-{number}-of-{cells}", lambda: _edited_trace(source, edits, data))


def _only_cell(edits: str) -> tuple[int, int] | None:
    """Return the cell that some edits select, if they do nothing else."""
    parsed = TraceEdits.model_validate_json(edits or "{}")
    return parsed.cell if parsed == TraceEdits(cell=parsed.cell) else None


def _edited_trace(source: str, edits: str, data: Path | None) -> Trace:
    wanted = TraceEdits.model_validate_json(edits or "{}")
    if source.startswith(GENERATED):
        from ksched.traces.generate import generate  # imports scipy

        trace = generate(GeneratorConfig.model_validate_json(source.removeprefix(GENERATED)))
    elif source.startswith(TABLES):
        trace = import_source(source)
    else:
        trace = load_to_edit(source, data, gets_nodes=wanted.replaces_nodes())
    return edit_trace(trace, wanted, data=data) if edits else trace


def generated_source(config: GeneratorConfig, draw: int | None = None) -> str:
    """Return the source of a generator's trace, or of its fresh draw with the number ``draw``."""
    seed = config.seed if draw is None else config.seed * _SEEDS_APART + draw
    return GENERATED + json.dumps(config.model_dump(mode="json", exclude_defaults=True) | {"seed": seed})


def generator_of(trace: Trace) -> GeneratorConfig | None:
    """Return the settings that a trace was generated with, if it was."""
    return None if trace.manifest.generator is None else GeneratorConfig.model_validate(trace.manifest.generator)


def warm_up_us(trace: Trace, options: ReplicateOptions | None, horizon_us: int | None = None) -> int | None:
    """Return the warm-up that is given, or else that of a named workload, unless the replay ends within that."""
    if options is not None and options.warm_up is not None:
        return _microseconds(options.warm_up)
    workload = named_workload_of(trace)
    if workload is None or not workload.warm_up_days:
        return None
    own_us = workload.warm_up_days * DAY_S * 1_000_000
    span_us = int(np.ptp(arrival_times(trace)))
    return own_us if own_us < min(span_us, horizon_us or span_us) else None


def choose_windows(trace: Trace, options: ReplicateOptions, horizon_us: int | None = None) -> list[Window]:
    """Choose windows that do not overlap and in which jobs arrive, or periods, which may be empty.

    Args:
        trace: The edited trace.
        options: How many windows, or which.
        horizon_us: How long the replay lasts, from the first submission. Later arrivals are in no window.

    Raises:
        InputError: The trace has too few such windows.
    """
    if trace.manifest.time_quality == "none":
        raise InputError(f"the trace {trace.name} has no times to cut windows by")
    arrivals = arrival_times(trace)
    last = observed_end(trace) or int(arrivals[-1])
    limit = ""
    if horizon_us is not None and (replayed := arrivals <= arrivals[0] + horizon_us).sum() < len(arrivals):
        arrivals, limit = arrivals[replayed], ", where the horizon ends the replay; raise it, or set separate: true"
        last = int(arrivals[-1])
    elif horizon_us is not None:
        last = min(last, int(arrivals[0]) + horizon_us)
    warm_up = warm_up_us(trace, options, horizon_us)
    if options.period_count:
        return _periods_of_work(trace, options, int(arrivals[0]), last, warm_up or 0)
    if options.length is None:
        return equal_job_windows(arrivals, options.windows or 0, warm_up if options.separate else warm_up or 0)
    length = _microseconds(options.length)
    warm_up = round(length * WARM_UP_SHARE) if warm_up is None else warm_up
    if options.windows:
        starts = _spread_starts(arrivals, options.windows, length, int(arrivals[0]) + warm_up)
    else:
        starts = [time_of(text, trace.manifest) for text in options.starts]
    windows = [Window(max(start - warm_up, 0), start, start + length) for start in starts]
    for one, following in pairwise(sorted(windows)):
        if following.start < one.end:
            raise InputError(
                f"the windows {one.label} and {following.label} overlap, so they would count the same jobs twice",
                hint="shorten 'length', or move one of them",
            )
    for window in windows:
        if np.searchsorted(arrivals, window.start) == np.searchsorted(arrivals, window.end):
            span = Window(0, int(arrivals[0]), int(arrivals[-1]))
            hint = f"jobs arrive from {span.label}{limit}"
            raise InputError(f"no job arrives in the window {window.label}", hint=hint)
    return windows


def _periods_of_work(trace: Trace, options: ReplicateOptions, first: int, last: int, warm_up: int) -> list[Window]:
    """Divide the arrivals of the work, so that a stray job leaves no period empty. A history keeps its own span."""
    if observed_end(trace):
        return _equal_periods(first, last, options.period_count, warm_up)
    begin, end = arrivals_of_work(trace.tables())
    periods = _equal_periods(begin, min(end, last), options.period_count, warm_up)
    if options.separate_periods:
        return periods
    # Together, the periods of one replay have all of its jobs.
    if not warm_up:
        periods[0] = Window(first, first, periods[0].end)
    periods[-1] = periods[-1]._replace(end=last + 1)
    return periods


def _equal_periods(first: int, last: int, count: int, warm_up: int) -> list[Window]:
    first += warm_up
    span = last - first
    if span < count:
        hint = "shorten warm_up" if warm_up else "periods divide the time from the first arrival to the last"
        raise InputError(f"the measured jobs arrive in too short a time for {count} periods", hint=hint)
    starts = [first + span * number // count for number in range(count)]
    return [Window(start, start, end) for start, end in pairwise([*starts, first + span + 1])]


def equal_job_windows(arrivals: np.ndarray[Any, Any], count: int, warm_up: int | None) -> list[Window]:
    """Divide sorted arrival times (us) evenly after a warm-up. Raise InputError if too few of them differ."""
    if warm_up is None:
        skipped = int(len(arrivals) * WARM_UP_SHARE / (count + WARM_UP_SHARE))
    else:
        skipped = int(np.searchsorted(arrivals, arrivals[0] + warm_up))
    measured = len(arrivals) - skipped
    firsts = skipped + np.arange(count if count <= measured else 0) * measured // count
    starts = arrivals[firsts]
    if len(np.unique(starts)) < count:
        raise InputError(
            f"the {measured:,} jobs after the warm-up arrive at too few distinct times for {count} windows",
            hint="ask for fewer windows or a shorter warm_up",
        )
    begins = arrivals[firsts - skipped] if warm_up is None else starts - warm_up
    return [Window(*map(int, times)) for times in zip(begins, starts, [*starts[1:], arrivals[-1] + 1], strict=True)]


def _spread_starts(arrivals: np.ndarray[Any, Any], count: int, length: int, origin: int) -> list[int]:
    slots = np.unique((arrivals[arrivals >= origin] - origin) // length)
    if len(slots) < count:
        raise InputError(
            f"after the warm-up, jobs arrive in only {len(slots)} windows of this length, not in {count}",
            hint="ask for fewer or shorter windows",
        )
    if len(slots) > count:
        slots = slots[:-1]  # the trace ends within the last one
    return [origin + int(slots[(2 * number + 1) * len(slots) // (2 * count)]) * length for number in range(count)]


def whole_window(trace: Trace, warm_up: int) -> Window:
    """Return the measured part of a draw: from the end of the warm-up (us) to the last arrival."""
    arrivals = arrival_times(trace)
    last = max(int(arrivals[-1]), observed_end(trace) or 0)
    window = Window(0, int(arrivals[0]) + warm_up, last + 1)
    if window.start >= window.end:
        raise InputError("all jobs of a draw arrive during the warm-up", hint="shorten warm_up, or generate more pods")
    return window


def cut_window(trace: Trace, begin: int, end: int | None, keeps_times: bool = False) -> Trace:
    """Keep what runs at ``begin`` or arrives before ``end`` (us), with times counted from ``begin`` or as they are.

    Without an ``end``, the tables stay whole and only the replay begins later, so plugins have all of the past.
    """
    if end is None:
        cut = Trace(trace.manifest.model_copy(update={"origin_us": begin}), trace.where, trace.table)
    elif keeps_times:
        edits = (*trace.manifest.edits, f"the pods that run from {Window(0, begin, end).label}")
        # With the clock of the whole trace, faults and energy prices keep their times.
        changed: dict[str, Any] = {"edits": edits, "content_hash": None, "generator": None}
        changed["origin_us"] = first_submission(trace)
        changed["applied"] = trace.manifest.applied.altered()
        manifest = trace.manifest.model_copy(update=changed)
        cut = Trace.from_tables(manifest, pods_of_period(trace.tables(), begin, end), trace.where)
    else:
        cut = edit_trace(trace, TraceEdits.model_validate({"from": f"{begin}us", "to": f"{end}us"}))
    cut.whole = trace
    return cut


def measured_interval(cut: Trace, window: Window) -> tuple[int, int]:
    """Convert a window's measured interval to the clock of a run, which starts at the first submission of ``cut``."""
    zero = window.begin + first_submission(cut)
    return max(window.start - zero, 0), window.end - zero


def own_replicates(workload: NamedWorkload | None) -> dict[str, Any] | None:
    """Return the ``replicates`` that a named workload has unless others are given."""
    return {"cells": workload.cells} if workload is not None and workload.cells else None


def own_cells(trace: Trace) -> dict[str, Any] | None:
    """Return the ``replicates`` of a trace that is a named workload with cells, and not yet one of these cells."""
    if trace.manifest.applied.is_cell or trace.manifest.applied.has_other_nodes:
        return None
    return own_replicates(named_workload_of(trace))


def suggest_replicates(trace: Trace, draws: int, *, method: str = "windows") -> dict[str, Any] | None:
    """Choose ``replicates`` for a timed replay; None if the trace has few jobs, or few distinct arrival times.

    A generated trace gets ``draws``, and so does one with invented rollouts, which are its main noise.
    A recorded one gets the key ``method`` if it is long enough. Periods of either
    kind fall back to draws, and draws to windows.
    """
    if cells := own_cells(trace):
        return cells
    if has_rollouts(trace.workloads).any():
        return {"draws": min(draws, ROLLOUT_DRAWS)}
    config = generator_of(trace)
    arrivals = len(arrival_times(trace))
    with suppress(InputError):
        if config and build_trace(generated_source(config), "", None).content_hash == trace.content_hash:
            for draw in range(1, draws + 1):  # a draw can fail to meet the load target
                build_trace(generated_source(config, draw), "", None)
            return {"draws": draws}
    if method in PERIODS and arrivals >= PERIODS[method].fewest_jobs:
        with suppress(InputError):
            choose_windows(trace, ReplicateOptions(periods=PERIODS[method].number))
            return {method: PERIODS[method].number}
    if method != "windows" and arrivals >= _MIN_WINDOW_JOBS and covers_draws(trace.tables()):
        with suppress(InputError):
            describe_parts(trace.tables(), "days")
            return {"draws": draws} if config is None else {"draws": draws, "resample": "days"}
    for count in _SUGGESTED_WINDOWS:
        if arrivals >= count * _MIN_WINDOW_JOBS:
            with suppress(InputError):
                choose_windows(trace, ReplicateOptions(windows=count))
                return {"windows": count}
    return None
