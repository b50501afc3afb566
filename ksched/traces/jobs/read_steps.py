"""The first steps of an import: read the tables of jobs and nodes, and match their columns to meanings."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

import pyarrow as pa

from ksched.common.csv_files import column_key
from ksched.common.import_options import EVERY_COLUMN
from ksched.errors import InputError
from ksched.traces.jobs.advice import missing_submission
from ksched.traces.jobs.batch_systems import system_columns, translate_system
from ksched.traces.jobs.dependencies import settle_dependencies
from ksched.traces.jobs.edges import EdgeColumns
from ksched.traces.jobs.node_list import Proposal, largest_node, read_nodes
from ksched.traces.jobs.node_speeds import Speeds, matrix_nodes, read_speeds
from ksched.traces.jobs.placement import has_preferences
from ksched.traces.jobs.pod_lists import lacks_times, take_times_from_usage
from ksched.traces.jobs.row_kinds import (
    JOINING,
    ignored_columns,
    name_jobs_after_tasks,
    offer_arrivals,
    settle_columns,
    settle_rows,
)
from ksched.traces.jobs.run_time_matrix import read_matrix
from ksched.traces.jobs.slurm import SINFO_FIELDS, InputTable, is_sacct, translate_sacct
from ksched.traces.jobs.task_counts import Tasks, group_tasks
from ksched.traces.jobs.usage_files import usage_tables
from ksched.traces.rows import TableRows
from ksched.traces.schema import SourceFile
from ksched.traces.table_reader.cells import Clock
from ksched.traces.table_reader.sacct_syntax import SACCT_FIELDS
from ksched.traces.table_reader.sheets import job_and_node_sheets, shared_workbook
from ksched.traces.table_reader.table_files import Table, rows_of
from ksched.traces.table_reader.usual_columns import Taken, UsualHeaders, assign, offering_to_ignore, usual_names
from ksched.traces.table_reader.vocabulary import ID_HEADER, JOB_COLUMNS, NAMING, NODE_COLUMNS


@dataclass(frozen=True)
class ImportOptions:
    """The arguments of :func:`~ksched.traces.from_jobs` that its steps share."""

    name: str | None
    node_columns: Mapping[str, str]
    node_units: Mapping[str, str]
    usage_columns: Mapping[str, str]
    usage_units: Mapping[str, str]
    decimal: str | None
    gangs: bool
    totals: frozenset[str]
    preempt: bool | None
    drop_faulty: bool
    drop_columns: tuple[str, ...]
    own_units: Mapping[str, str]
    manifest: Mapping[str, Any]
    proposal: Proposal | None = None

    @property
    def infers(self) -> bool:
        """Whether the table is a user's. The reader of a published format knows its columns."""
        return "importer" not in self.manifest

    @property
    def dropped_columns(self) -> tuple[str, ...]:
        """The columns that are not kept as own ones: for a published format, all."""
        return self.drop_columns if self.infers else (EVERY_COLUMN,)

    def check(self, *, has_usage: bool) -> None:
        """Raise InputError for options that cannot apply."""
        if self.decimal not in (None, "point", "comma"):
            raise InputError(f"unknown decimal mark {self.decimal!r}", hint="use point or comma")
        if not has_usage and (self.usage_columns or self.usage_units):
            hint = "give it with --usage FILE or, for the job table's own columns, leave out the prefix usage."
            raise InputError("there are options for a table of usage, but no such table", hint=hint)


class ReadJobTable(NamedTuple):
    """A job table as it was read. The log of a known batch system has been translated."""

    table: InputTable
    is_slurm: bool


class MatchedJobs(NamedTuple):
    """A job table whose columns have their meanings, with a row for each pod or group of equal pods.

    Attributes:
        rows: Those of ``table``, without a row of totals.
        is_generic: Whether it is a user's table from no known system.
        usage_tables: The separate tables of usage, which may be read only now.
        pod_names: The names of each original row, as a table of usage would write them: by meaning, and from the
            other columns that may identify a row.
    """

    table: InputTable
    rows: TableRows
    taken: dict[str, Taken]
    tasks: Tasks
    is_slurm: bool
    is_generic: bool
    has_usage_table: bool
    usage_tables: Iterable[InputTable]
    pod_names: Mapping[str, pa.Array]
    edges: EdgeColumns | None


class MatchedNodes(NamedTuple):
    """A node table whose columns have their meanings. ``largest`` is the most of each resource that a node has."""

    table: InputTable
    taken: dict[str, Taken]
    largest: Mapping[str, float]
    speeds: Speeds
    matrix_source: SourceFile | None


def separate_sheets(jobs: Table, nodes: Table | None) -> tuple[Table, Table | None]:
    """Give each table its own sheet if both are in one workbook."""
    workbook = shared_workbook(jobs, nodes)
    if workbook is None:
        return jobs, nodes
    return job_and_node_sheets(workbook, _job_headers(), usual_names(NODE_COLUMNS, SINFO_FIELDS))


def _job_headers() -> UsualHeaders:
    return usual_names(JOB_COLUMNS, SACCT_FIELDS | system_columns())


def read_job_table(
    jobs: Table, columns: Mapping[str, str], units: Mapping[str, str], options: ImportOptions
) -> ReadJobTable:
    """Read a job table, and translate it if a known system wrote it."""
    rows = rows_of(jobs, _job_headers(), called="jobs", decimal=options.decimal)
    rows.check_header("job,submit,run,cpu")
    table = InputTable(rows.without_labelled_totals(), dict(columns), dict(units), written=set(rows.names))
    table.apply_factors(JOB_COLUMNS)
    if not options.infers:
        return ReadJobTable(table, is_slurm=False)
    if is_sacct(table.rows):
        table.rows.notes["read as Slurm sacct output; a job is a gang of one pod per node, sharing its resources"] = []
        translate_sacct(table)
        return ReadJobTable(table, is_slurm=True)
    is_known_system = translate_system(table)
    if not is_known_system and {"job", "task"}.isdisjoint(table.columns) and _lists_tasks(table.rows):
        table.select("job", "task_id")
        table.select("app", "app", "name")
    return ReadJobTable(table, is_slurm=False)


def _lists_tasks(rows: TableRows) -> bool:
    """Recognize a workflow's trace, in which ``task_id`` identifies a row and ``name`` may repeat."""
    if "task_id" not in rows or (job := assign(rows, JOB_COLUMNS, {}, {}).get("job")) is None:
        return False
    ids, names = rows.text("task_id"), rows.text(job.column)
    return column_key(job.column) == "name" and len(rows) == len(ids.unique()) > len(names.unique()) > len(rows) / 2


def match_columns(
    read: ReadJobTable,
    usage: Table | Sequence[Table] | None,
    edges: EdgeColumns | None,
    clock: Clock,
    options: ImportOptions,
) -> MatchedJobs:
    """Give the columns their meanings, and join the rows that describe one pod.

    Raises:
        InputError: There are no jobs, or no column has their arrivals.
    """
    table = read.table
    taken = assign(table.rows, JOB_COLUMNS, table.columns, table.units)
    is_generic = options.infers and not table.consumed and len(table.rows) > 0
    if is_generic:
        settle_columns(table, taken, has_usage_table=usage is not None)

    table.rows = replace(table.rows, positions=None)
    pod_names = {}
    further: Iterable[InputTable] = ()
    if usage is not None:
        # Joining rows renames some pods, but a usage table has their names as they were written.
        pod_names = {name: table.rows.text(taken[name].column) for name in NAMING if name in taken}
        unread = set(ignored_columns(table, taken)) - table.rows.conflicting
        pod_names |= {f"column {key}": table.rows.text(key) for key in sorted(unread) if ID_HEADER.search(key)}
        further = usage_tables(usage, options.usage_columns, options.usage_units, options.decimal)
        if is_generic and lacks_times(table, taken):
            further = list(further)
            take_times_from_usage(table, taken, further, pod_names, clock)

    if is_generic:
        settle_rows(table, taken, clock)
        settle_dependencies(table, taken, edges)
        if not options.gangs:
            name_jobs_after_tasks(table, taken)
        offer_arrivals(table, taken)
    else:
        taken = {name: column for name, column in taken.items() if name not in JOINING}
    if "prefers" in taken and "prefers" not in table.columns and not has_preferences(table.rows, taken["prefers"]):
        del taken["prefers"]
    tasks = Tasks()
    if options.infers and not table.consumed:
        tasks = group_tasks(table, taken, ignored_columns(table, taken), set(options.totals))

    rows = _job_rows(table, taken)
    return MatchedJobs(
        table, rows, taken, tasks, read.is_slurm, is_generic, usage is not None, further, pod_names, edges
    )


def _job_rows(table: InputTable, taken: Mapping[str, Taken]) -> TableRows:
    """Return the rows without their totals, after checking that they can be replayed."""
    rows = table.rows
    if "job" in taken and rows.lines is not None:
        rows = rows.without_totals(taken["job"].column, ())
    if not len(rows):
        raise InputError("has no jobs", where=rows.where)
    if taken.keys().isdisjoint(("submit", "start")):
        raise missing_submission(rows, taken, ignored_columns(table, taken))
    return rows


def read_node_table(
    nodes: Table | None, run_times: Table | None, jobs: InputTable, options: ImportOptions
) -> MatchedNodes | None:
    """Read a node table, if there is one, and match its columns. Its speeds may give the ``jobs`` their run times."""
    matrix = None
    if run_times is not None:
        matrix = read_matrix(run_times, list(jobs.rows.names.values()), options.decimal)
        if nodes is None:
            nodes = matrix_nodes(matrix)
    if nodes is None:
        if jobs.columns.get("length"):
            raise InputError("a length needs the MIPS of the nodes", where=jobs.rows.where, hint="give --nodes FILE")
        return None
    table, taken = read_nodes(nodes, options.node_columns, options.node_units, options.decimal)
    largest: dict[str, float] = {}
    speeds = Speeds()
    if options.infers:
        speeds = read_speeds(jobs, table, taken, matrix)
        with offering_to_ignore(taken.values()):
            largest = largest_node(table.rows, dict(taken))
    return MatchedNodes(table, taken, largest, speeds, None if matrix is None else matrix.rows.source)
