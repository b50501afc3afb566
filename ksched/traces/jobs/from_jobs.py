"""Import a table of jobs, or of their parts, events or samples: the steps in order."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import wraps
from typing import Any, ParamSpec

from ksched.common.open_questions import asking_together, lacks
from ksched.common.warning_record import WarningRecord
from ksched.errors import InputError
from ksched.traces.jobs.advice import offering_requests
from ksched.traces.jobs.build_steps import (
    build_nodes,
    build_tables,
    collect_samples,
    convert_jobs,
    describe,
    first_rows,
    settle_reference_speed,
)
from ksched.traces.jobs.daemon_sets import with_daemon_sets
from ksched.traces.jobs.edges import read_edges
from ksched.traces.jobs.import_notes import import_notes
from ksched.traces.jobs.kept_columns import check_dropped, check_present
from ksched.traces.jobs.node_list import Proposal
from ksched.traces.jobs.own_times import DECLARATIONS
from ksched.traces.jobs.read_steps import ImportOptions, match_columns, read_job_table, read_node_table, separate_sheets
from ksched.traces.jobs.record_start import begin_at, find_record_start
from ksched.traces.jobs.row_kinds import ignored_columns
from ksched.traces.table_reader.cells import Clock
from ksched.traces.table_reader.table_files import Table
from ksched.traces.trace import Trace

_Arguments = ParamSpec("_Arguments")


def _asking_together(import_tables: Callable[_Arguments, Trace]) -> Callable[_Arguments, Trace]:
    """Make an import refuse a user's tables with all their open questions, and not only the first."""

    @wraps(import_tables)
    def checked_import(*tables: Any, **options: Any) -> Trace:
        if "importer" in (options.get("manifest") or {}):  # the user has no options for a published format
            return import_tables(*tables, **options)
        return asking_together(lambda answered: import_tables(*tables, **answered), options, _lacks)

    return checked_import


def _lacks(trace: Trace) -> list[InputError]:
    needs_run_times = trace.pods["run_us"].null_count == len(trace.pods)
    return lacks(trace.manifest.records, trace.where, needs_run_times=needs_run_times)


@_asking_together
def from_jobs(
    jobs: Table,
    nodes: Table | Proposal | None = None,
    *,
    name: str | None = None,
    columns: Mapping[str, str] | None = None,
    units: Mapping[str, str] | None = None,
    node_columns: Mapping[str, str] | None = None,
    node_units: Mapping[str, str] | None = None,
    usage: Table | Sequence[Table] | None = None,
    usage_columns: Mapping[str, str] | None = None,
    usage_units: Mapping[str, str] | None = None,
    run_times: Table | None = None,
    edges: Table | None = None,
    bandwidth: str | float | None = None,
    signals: Table | Sequence[Table] | None = None,
    move_jobs: bool = False,
    record_start: str | None = None,
    time_format: str | None = None,
    timezone: str | None = None,
    decimal: str | None = None,
    gangs: bool = False,
    totals: Collection[str] = (),
    preempt: bool | None = None,
    drop_faulty: bool = False,
    drop_columns: Collection[str] = (),
    manifest: Mapping[str, Any] | None = None,
) -> Trace:
    """Build a trace from a table of jobs and a table of nodes. It begins at the first submission, or ``record_start``.

    Without arrival times, all jobs are submitted at once. If run times are missing too, no pod ever ends.

    The columns of both tables are kept for plugins, models and metrics.
    The manifest records how each column was read (``readings``, ``notes``) and which rows were changed or dropped.

    Args:
        jobs: A data frame, Arrow table, list of records, or the path of a CSV, Parquet, Excel or ``sacct`` file,
            or of a PBS, Grid Engine or HTCondor log. A column named like ``example.com/fpga`` is an extended resource.
        nodes: A node table in one of the table formats of ``jobs``, or ``sinfo`` output. By default, identical nodes
            that the jobs nearly fill.
        name: The trace's name; by default the file's.
        columns: Columns that are not recognized by name, such as ``{"cpu": "plan_cpu"}``; "" ignores a meaning.
        units: Units of columns, such as ``{"memory": "GiB"}``, or with a factor: ``{"submit": "5min"}``.
            For an own column, "time" puts it on the run's clock, and "number" or "text" keeps it as it is written.
        node_columns: Like ``columns``, for the nodes.
        node_units: Like ``units``, for the nodes.
        usage: A table with a row for each pod and time, or a list of such tables. Pods are matched by name.
        usage_columns: Like ``columns``, for the usage.
        usage_units: Like ``units``, for the usage, such as ``{"cpu_used": "%request"}``.
        run_times: A matrix of seconds. Its first column names jobs or the values of a job column, and its other headers
            nodes or the values of a node column. A job cannot run where its cell is empty.
        edges: Pairs of jobs: each ``target`` waits for its ``source``. A column ``transfer_s`` has the seconds that the
            data takes between two nodes, or a column ``bytes`` its size.
        bandwidth: The speed at which those bytes are sent, such as "10MB/s", or a number of bytes per second.
        signals: A table of values that change with time, such as carbon intensity, or a list of such tables. It has a
            time, and may have a column such as ``zone``, or a column for each zone.
        move_jobs: Move the jobs by whole days to the start of the signals, if their dates do not overlap.
        record_start: The date from which the table has all jobs, such as that of ``sacct -S``, or "first" for the first
            submission. Older jobs keep what remains of their run time. By default it is inferred for ``sacct`` output.
        time_format: The ``strptime`` format of dates.
        timezone: The zone of dates without an offset.
        decimal: The decimal mark, ``point`` or ``comma``. By default it is inferred per column.
        gangs: Start the pods of a job together. Always true if a column counts a job's nodes.
        totals: Requests ("gpu", "cpu" ...) that are divided among the pods of a row, or "none". By default requests
            are per pod, unless the table shows that they are totals.
        preempt: Whether higher priorities preempt. By default they only order the queue if the table comes from a
            batch system, or has start times but no evictions.
        drop_faulty: Drop and count invalid rows, such as an end before the start, and dependencies on missing jobs.
        drop_columns: Headers that are not kept as own columns: "NAME" in both tables, "nodes.NAME", or "*" for all.
            The summary does not name them as unused. For a column of signals or usage, that is the only effect.
        manifest: Further manifest fields: source, licence, citation, drops.

    Returns:
        The trace.

    Raises:
        InputError: A value is invalid or ambiguous. The message has its file, line and column.
            If the tables leave several questions open, it lists them all, with the options that answer them.

    Examples:
        >>> ksched.traces.from_jobs([{"submit": 0, "run": 60, "cpu": 2, "mem_gb": 1}] * 3).pods.num_rows
        3
    """
    proposal = None
    if isinstance(nodes, Proposal):
        proposal = nodes
        nodes = None
    own_units = {header: unit for header, unit in (units or {}).items() if unit.casefold() in DECLARATIONS}
    units = {meaning: unit for meaning, unit in (units or {}).items() if meaning not in own_units}
    options = ImportOptions(
        name=name,
        node_columns=node_columns or {},
        node_units=node_units or {},
        usage_columns=usage_columns or {},
        usage_units=usage_units or {},
        decimal=decimal,
        gangs=gangs,
        totals=frozenset([totals] if isinstance(totals, str) else totals),
        preempt=preempt,
        drop_faulty=drop_faulty,
        drop_columns=(drop_columns,) if isinstance(drop_columns, str) else tuple(drop_columns),
        own_units=own_units,
        manifest=manifest or {},
        proposal=proposal,
    )
    options.check(has_usage=usage is not None)
    clock = Clock(time_format, timezone, strict=options.infers)

    jobs, nodes = separate_sheets(jobs, nodes)
    table = read_job_table(jobs, columns or {}, units, options)
    listed = read_node_table(nodes, run_times, table.table, options)
    matched = match_columns(table, usage, read_edges(edges, bandwidth, decimal), clock, options)
    node_headers = {} if listed is None else listed.table.rows.names
    check_dropped(options.drop_columns, matched.rows, matched.taken, node_headers)
    with offering_requests(matched.rows, ignored_columns(matched.table, matched.taken)):
        converted = convert_jobs(matched, listed, clock, options)
        measured = collect_samples(converted, matched)
    start = find_record_start(converted, record_start, is_slurm=matched.is_slurm)
    if start is not None:
        converted.begin_record(start.time_us)
    machines = build_nodes(converted, listed, measured, options)
    if listed is not None and listed.speeds.is_derived:
        listed, machines = settle_reference_speed(converted, matched, listed, machines, measured, options)
    built = build_tables(converted, matched, listed, machines, measured, options)
    notes = import_notes(converted, matched, listed, machines, measured, built, options)
    description = describe(converted, matched, listed, machines, measured, options)
    if options.infers:
        readings = first_rows(converted, matched, listed, machines, measured, built)
        description = description.model_copy(update={"readings": readings})

    where = matched.rows.where
    headers = list(matched.rows.names.values())
    meanings = set(converted.taken)
    tables = built.tables
    zero_us = converted.zero + converted.record_start
    del table, matched, converted, measured, machines, built  # free them before the tables are validated
    trace = _finish(Trace.from_tables(description, tables, where), meanings, notes, options)
    if start is not None:
        trace = begin_at(trace, start)
    if signals is not None and (not isinstance(signals, list | tuple) or signals):
        from ksched.traces.signals.attaching import with_signals  # that package uses the readers of this one

        trace = with_signals(trace, signals, clock, decimal, zero_us, move_jobs)
    readings = trace.manifest.readings
    headers += [column.header for reading in readings for column in reading.columns]
    check_present(options.drop_columns, node_headers.values(), headers, where)
    readings = tuple(reading.without_own(options.drop_columns) for reading in readings)
    trace.manifest = trace.manifest.model_copy(update={"readings": readings})
    return trace


def _finish(trace: Trace, meanings: Collection[str], notes: list[WarningRecord], options: ImportOptions) -> Trace:
    """Tie the pods of DaemonSets to their nodes, and add the notes to the manifest."""
    if "service" in meanings:
        trace, warnings = with_daemon_sets(trace, has_node_column="node" in meanings)
        notes = [*notes, *warnings]
    if "notes" not in options.manifest:  # the caller's replace ours
        trace.manifest = trace.manifest.with_notes(notes)
    return trace
