"""Add signals to a trace, on its clock."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from ksched.common.readings import Reading
from ksched.common.signals import BY_NODE, SPEED, Series, Signal, local_date, signals_of
from ksched.common.warning_record import Rank, WarningRecord
from ksched.objects import Node
from ksched.objects.own_cells import node_column_names, series_key
from ksched.objects.wellknown import COLUMNS_ANNOTATION
from ksched.traces.replaying.nodes import cluster_nodes, later_nodes
from ksched.traces.schema import SourceFile
from ksched.traces.signals.coverage import (
    MOVED_JOBS,
    UNDATED_SIGNALS,
    earliest_end,
    missing_series,
    require_series,
    time_text,
    with_signal_table,
)
from ksched.traces.signals.places import NodeValues
from ksched.traces.signals.reading import import_signals
from ksched.traces.table_reader.cells import Clock
from ksched.traces.table_reader.table_files import Table
from ksched.traces.times import first_submission
from ksched.traces.trace import Trace
from ksched.units import US_PER_HOUR

_US_PER_DAY = 24 * US_PER_HOUR


class Attached(NamedTuple):
    """All signals of a trace on its clock, how its new ones were read, and by how much its dates have moved (us)."""

    signals: dict[str, Signal]
    notes: tuple[WarningRecord, ...]
    sources: Sequence[SourceFile]
    moved_us: int
    readings: tuple[Reading, ...]


def with_signals(
    trace: Trace, given: Table | Sequence[Table], clock: Clock, decimal: str | None, zero_us: int, may_move: bool
) -> Trace:
    """Return a trace with the signals of :func:`attach_signals`."""
    attached = attach_signals(trace, given, clock, decimal, zero_us, may_move)
    tables = with_signal_table(trace.tables(), attached.signals)
    manifest = trace.manifest
    changed = {
        "rows": manifest.rows | {"signals": tables["signals"].num_rows},
        "source_files": (*manifest.source_files, *attached.sources),
        "readings": (*manifest.readings, *attached.readings),
        "epoch_unix_us": manifest.epoch_unix_us and manifest.epoch_unix_us + attached.moved_us,
    }
    return Trace(manifest.with_notes(attached.notes).model_copy(update=changed), trace.where, tables.get)


def attach_signals(
    trace: Trace, given: Table | Sequence[Table], clock: Clock, decimal: str | None, zero_us: int, may_move: bool
) -> Attached:
    """Read signals for the nodes of a trace. They replace those of the same name.

    Args:
        trace: The trace.
        given: The tables of signals.
        clock: How their times are read.
        decimal: Their decimal mark, unless it is inferred.
        zero_us: The trace's zero on the clock of its source.
        may_move: Whether jobs move to the signals' start by whole days, if their dates do not overlap.
    """
    nodes = [*cluster_nodes(trace), *later_nodes(trace)]
    signals, is_dated, notes, sources, readings = import_signals(given, node_values(nodes), clock, decimal)
    require_series(signals, nodes, ", ".join(source.name for source in sources) or "signals")
    earlier = signals_of(trace.table("signals"))
    for name, signal in signals.items():
        if name != SPEED and (problem := missing_series(name, signal, nodes)):
            notes.append(WarningRecord("missing-signal", problem, name))
        if name in earlier and earlier[name].is_node_column:
            text = f"the metrics do not use the node column {earlier[name].column}, since the signal {name} replaces it"
            notes.append(WarningRecord("replaced-column", text, name, Rank.DECISIVE))

    has_dates = trace.manifest.epoch_unix_us is not None
    first_us = first_submission(trace)
    moved_us = 0
    if is_dated and not has_dates:
        zero_us = _common_start_us(signals) - first_us
        text = "the signals have dates and the jobs have none, so the first job arrives when the signals begin"
        notes.append(WarningRecord("undated-jobs", text, "signals", hint="date the jobs to choose the time"))
    elif has_dates and not is_dated:
        zero_us = -first_us
        text = "the jobs have dates and the signals have none, so the signals count from the first arrival"
        notes.append(WarningRecord(UNDATED_SIGNALS, text, "signals"))
    elif has_dates and may_move and not _overlap(signals, zero_us + first_us, zero_us + earliest_end(trace)):
        moved_us = -((zero_us + first_us - _common_start_us(signals)) // _US_PER_DAY) * _US_PER_DAY
        before, after = (local_date(zero_us + first_us + by_us, trace.manifest.tz) for by_us in (0, moved_us))
        text = "the dates of the jobs and the signals do not overlap, so the jobs move by whole days"
        text += f", from {before:%Y-%m-%d} to {after:%Y-%m-%d}"
        notes.append(WarningRecord(MOVED_JOBS, text, "signals"))

    for name, signal in signals.items():
        series = {key: one.shifted(-zero_us - moved_us) for key, one in signal.series.items()}
        if name == SPEED:
            if has_dates and is_dated:
                notes += _missed_speeds(trace, series.values())
            series = {key: one.preceded_by(1, min(first_us, 0)) for key, one in series.items()}
        earlier[name] = Signal(signal.column, series)
    return Attached(earlier, tuple(notes), sources, moved_us, readings)


def _missed_speeds(trace: Trace, speeds: Collection[Series]) -> list[WarningRecord]:
    """Warn if all changes of speed lie before or after the jobs. Speeds cover any time, so nothing refuses that."""
    begin_us = first_submission(trace)
    end_us = earliest_end(trace)
    first_us = min(int(series.times_us[0]) for series in speeds)
    last_us = max(int(series.times_us[-1]) for series in speeds)
    if first_us > end_us:
        text = f"the signal speed begins at {time_text(trace, first_us)}, after the jobs have ended unless they wait"
    elif last_us < begin_us and any(len(series.values) > 1 for series in speeds):
        text = f"the signal speed last changes at {time_text(trace, last_us)}, before the first job arrives"
    else:
        return []
    return [WarningRecord("missed-speeds", text, SPEED, Rank.DECISIVE, hint="check its dates and --timezone")]


def _overlap(signals: Mapping[str, Signal], begin_us: int, end_us: int) -> bool:
    last_us = min(series.end_us for signal in signals.values() for series in signal.series.values())
    return begin_us < last_us and end_us >= _common_start_us(signals)


def node_values(nodes: Sequence[Node]) -> NodeValues:
    """Collect the values of each column and label of some nodes.

    Of two columns that match a signal equally well, the earlier is taken. Names come after the columns of a table,
    which a copy of a node shares.
    """
    labels = {key for node in nodes for key in node.metadata.labels}
    own = node_column_names(node for node in nodes if COLUMNS_ANNOTATION in node.metadata.annotations)
    columns = sorted(own, key=lambda name: (name.casefold() != "zone", name))
    values = {}
    for column in dict.fromkeys([*columns, BY_NODE, *sorted(labels)]):
        values[column] = {series_key(node, column) for node in nodes} - {""}
    return {column: texts for column, texts in values.items() if texts}


def _common_start_us(signals: Mapping[str, Signal]) -> int:
    starts = {name: [int(one.times_us[0]) for one in signal.series.values()] for name, signal in signals.items()}
    speeds = starts.pop(SPEED, [])  # which have a value at any time
    return max(map(max, starts.values())) if starts else min(speeds)
