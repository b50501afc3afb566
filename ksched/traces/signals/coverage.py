"""Check that signals have a value for each node throughout a replay, and cut them to it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.nouns import first_of
from ksched.common.signals import BY_NODE, CARBON, ENDLESS_US, PRICE, Signal, local_date, signal_table, signals_of
from ksched.errors import InputError
from ksched.objects import Node
from ksched.objects.own_cells import series_key
from ksched.traces.schema import SIGNALS, Manifest
from ksched.traces.times import first_submission
from ksched.traces.trace import Trace, column, valid
from ksched.traces.validate import conform
from ksched.units import US_PER_HOUR

MOVED_JOBS = "moved-jobs"
UNDATED_SIGNALS = "undated-signals"
"""The kinds of the warnings that the jobs meet the signals at other dates than their own."""
_MAX_NAMED = 5
_TOLERANCE_US = 60_000_000
"""A job that ends with a signal may overrun it by the time that its pod takes to start."""


def missing_series(name: str, signal: Signal, nodes: Sequence[Node]) -> str:
    """Describe the nodes for which a signal has no series; "" if there are none."""
    lacking = [node for node in nodes if series_key(node, signal.column) not in signal.series]
    if not lacking:
        return ""
    text = f"the signal {name} has no values for {first_of([node.name for node in lacking], _MAX_NAMED)}"
    if signal.column == BY_NODE:
        return text
    keys = sorted({series_key(node, signal.column) or "empty" for node in lacking})
    return f"{text} ({signal.column} {first_of(keys, _MAX_NAMED)})"


def require_series(signals: Mapping[str, Signal], nodes: Sequence[Node], where: str | None = None) -> None:
    """Raise InputError if a node lacks a signal that the metrics need, since it would seem clean or free."""
    for name in (CARBON, PRICE):
        if name in signals and (problem := missing_series(name, signals[name], nodes)):
            known = first_of(list(signals[name].series), _MAX_NAMED)
            raise InputError(problem, where=where, hint=f"add them to the signals, which have {known}")


def earliest_end(trace: Trace) -> int:
    """Return when the last job ends if none waits, or the last arrival, on the trace's clock (us)."""
    pods = trace.pods
    ends_us = np.where(valid(pods, "run_us"), column(pods, "t_submit") + column(pods, "run_us"), column(pods, "t_end"))
    return int(np.maximum(ends_us, column(pods, "t_submit")).max())


def require_span(trace: Trace, end_us: int, *, is_over: bool = False) -> None:
    """Raise InputError unless all signals last from the first submission to ``end_us`` on the trace's clock.

    ``is_over`` says that a replay has lasted this long. Otherwise, it is about to begin.
    """
    begin_us = first_submission(trace)
    for name, signal in signals_of(trace.table("signals")).items():
        for key, series in signal.series.items():
            first_us = int(series.times_us[0])
            if first_us <= begin_us and end_us <= series.end_us + _TOLERANCE_US:
                continue
            subject = f"the signal {name} of {key}" if key else f"the signal {name}"
            replay = "the replay lasted" if is_over else "the jobs run"
            problem = f"{subject} covers {_range(trace, first_us, series.end_us)}"
            problem += f", but {replay} from {_range(trace, begin_us, end_us)}"
            if is_over:
                raise InputError(problem, hint="give a longer signal, since jobs that wait end later")
            hint = "give a longer signal, check --timezone, or keep only a part of the jobs (edit: {from, to})"
            if trace.manifest.epoch_unix_us is not None and (end_us < first_us or series.end_us < begin_us):
                hint = "give --move-jobs (move_jobs: true) to move the jobs to the signals' start by whole days"
            if trace.manifest.applied.is_draw:
                hint = "a draw can move a long job to the end; give a longer signal, or use windows as replicates"
            raise InputError(problem, where=trace.where, hint=hint)


def _range(trace: Trace, begin_us: int, end_us: int) -> str:
    if end_us > ENDLESS_US // 2:
        return f"the time from {time_text(trace, begin_us)}"
    return f"{time_text(trace, begin_us)} to {time_text(trace, end_us)}"


def time_text(trace: Trace, time_us: int) -> str:
    """Write a time on the trace's clock as a date, if it has dates, and otherwise in hours."""
    manifest = trace.manifest
    if manifest.epoch_unix_us is None:
        return f"{round(time_us / US_PER_HOUR, 2):.12g} h"
    return f"{local_date(manifest.epoch_unix_us + time_us, manifest.tz):%Y-%m-%d %H:%M %Z}"


def shifted_signals(table: pa.Table, by_us: int) -> pa.Table:
    """Return a table ``signals`` on a clock that is ``by_us`` ahead."""
    times = table["times"].combine_chunks()
    shifted = pa.ListArray.from_arrays(times.offsets, pc.add(times.values, by_us))
    table = table.set_column(table.schema.get_field_index("times"), "times", shifted)
    return table.set_column(table.schema.get_field_index("t_end"), "t_end", pc.add(table["t_end"], by_us))


def with_signal_table(tables: Mapping[str, pa.Table], signals: Mapping[str, Signal]) -> dict[str, pa.Table]:
    """Return the tables of a trace with these signals in place of its own."""
    others = {name: table for name, table in tables.items() if name != "signals"}
    if not signals:
        return others
    return others | {"signals": conform(signal_table(signals), SIGNALS, "signals")}


def changes_with_time(table: pa.Table | None) -> bool:
    """Return whether a table ``signals`` has one that is not constant."""
    series = [one for signal in signals_of(table).values() for one in signal.series.values()]
    return any(len(one.values) > 1 or one.end_us < ENDLESS_US // 2 for one in series)


def is_tied_to_signals(manifest: Manifest, table: pa.Table | None) -> bool:
    """Return whether the dates of a trace's jobs decide which values of its signals they meet."""
    if manifest.epoch_unix_us is None or not changes_with_time(table):
        return False
    return not any(record.kind in (MOVED_JOBS, UNDATED_SIGNALS) for record in manifest.records)


def replayed_signals(trace: Trace, duration_us: int) -> pa.Table:
    """Return the values that hold during a replay, on its clock."""
    origin_us = first_submission(trace)
    cut = {}
    for name, signal in signals_of(trace.table("signals")).items():
        series = {key: one.cut(origin_us, origin_us + duration_us) for key, one in signal.series.items()}
        cut[name] = Signal(signal.column, {key: one.shifted(-origin_us) for key, one in series.items()})
    return signal_table(cut)
