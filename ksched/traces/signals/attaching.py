"""Add signals to an imported trace, on its clock."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import pyarrow as pa

from ksched.common.signals import BY_NODE, Signal, signal_table
from ksched.common.warning_record import WarningRecord
from ksched.objects import Node
from ksched.objects.own_cells import node_column_names
from ksched.objects.wellknown import COLUMNS_ANNOTATION
from ksched.traces.replaying.nodes import cluster_nodes, later_nodes
from ksched.traces.schema import SIGNALS
from ksched.traces.signals.coverage import missing_series, require_series, series_key, shifted_signals
from ksched.traces.signals.places import NodeValues
from ksched.traces.signals.reading import import_signals
from ksched.traces.table_reader.cells import Clock
from ksched.traces.table_reader.table_files import Table
from ksched.traces.trace import Trace
from ksched.traces.validate import conform


def with_signals(
    trace: Trace, given: Table | Sequence[Table], clock: Clock, decimal: str | None, zero_us: int
) -> Trace:
    """Read signals and add them to a trace. ``zero_us`` is the trace's zero on the clock of its job table."""
    nodes = [*cluster_nodes(trace), *later_nodes(trace)]
    signals, is_dated, notes, sources = import_signals(given, node_values(nodes), clock, decimal)
    require_series(signals, nodes, ", ".join(source.name for source in sources) or "signals")
    for name, signal in signals.items():
        if problem := missing_series(name, signal, nodes):
            notes.append(WarningRecord("missing-signal", problem, name))

    has_dates = trace.manifest.epoch_unix_us is not None
    if is_dated and not has_dates:
        zero_us = _common_start_us(signals)
        text = "the signals have dates and the jobs have none, so the first job arrives when the signals begin"
        notes.append(WarningRecord("undated-jobs", text, "signals", hint="date the jobs to choose the time"))
    elif has_dates and not is_dated:
        zero_us = 0
        text = "the jobs have dates and the signals have none, so the signals count from the first arrival"
        notes.append(WarningRecord("undated-signals", text, "signals"))

    table = signal_table(signals)
    del signals  # long signals are not to be in memory three times
    pa.default_memory_pool().release_unused()
    table = conform(shifted_signals(table, -zero_us), SIGNALS, "signals")
    manifest = trace.manifest
    changed = {"rows": manifest.rows | {"signals": table.num_rows}, "source_files": (*manifest.source_files, *sources)}
    tables = trace.tables() | {"signals": table}
    return Trace(manifest.with_notes(notes).model_copy(update=changed), trace.where, tables.get)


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
    return max(int(series.times_us[0]) for signal in signals.values() for series in signal.series.values())
