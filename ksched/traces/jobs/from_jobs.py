"""Import a table of jobs, or of their parts, events or samples, and note what was inferred or is implausible."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.csv_files import column_key
from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError
from ksched.traces.build import US_PER_S
from ksched.traces.jobs.advice import doubts, millicore_doubts, missing_submission
from ksched.traces.jobs.assumed_units import assumed_node_units, assumed_units
from ksched.traces.jobs.batch_systems import system_columns, translate_system
from ksched.traces.jobs.cells import Clock, resource_columns, with_unit_of_nodes
from ksched.traces.jobs.column_notes import column_notes, node_notes
from ksched.traces.jobs.consistency import beyond_limit, differs_from_recorded
from ksched.traces.jobs.daemon_sets import with_daemon_sets
from ksched.traces.jobs.exact_fits import cpu_scale, round_bytes, scale_cpu
from ksched.traces.jobs.identities import named_containers, with_containers, with_identities
from ksched.traces.jobs.job_rows import REQUESTS, JobRows, job_rows
from ksched.traces.jobs.lifetimes import endless_warning
from ksched.traces.jobs.node_list import NodeFit, largest_node, node_table, proposed_nodes, read_nodes
from ksched.traces.jobs.optional_columns import read_without_unreadable
from ksched.traces.jobs.placement import has_preferences
from ksched.traces.jobs.pod_lists import lacks_times, take_times_from_usage
from ksched.traces.jobs.queue_column import settle_queue
from ksched.traces.jobs.row_kinds import JOINING, ignored_columns, settle_columns, settle_rows
from ksched.traces.jobs.slurm import SACCT_FIELDS, SACCT_HINT, InputTable, is_sacct, translate_sacct
from ksched.traces.jobs.table_files import Table, rows_of
from ksched.traces.jobs.tables import tables_of
from ksched.traces.jobs.task_counts import Tasks, group_tasks
from ksched.traces.jobs.usage_files import read_usage, usage_tables
from ksched.traces.jobs.usage_headers import usage_offers
from ksched.traces.jobs.usage_windows import joined_samples, peak_usage, usage_table
from ksched.traces.jobs.usual_columns import assign, usual_names
from ksched.traces.jobs.vocabulary import JOB_COLUMNS, NAMING, USED
from ksched.traces.jobs.wide_usage import panel_warnings
from ksched.traces.rows import Rows
from ksched.traces.schema import Manifest, SourceFile
from ksched.traces.trace import Array, Trace, column

_YEAR_US = 365.25 * 86400 * US_PER_S

NO_JOB_FITS = "no-job-fits"
"""The kind of the warning that none of the jobs can start."""
_IMPLAUSIBLE = "implausible-jobs"


def from_jobs(
    jobs: Table,
    nodes: Table | None = None,
    *,
    name: str | None = None,
    columns: Mapping[str, str] | None = None,
    units: Mapping[str, str] | None = None,
    node_columns: Mapping[str, str] | None = None,
    node_units: Mapping[str, str] | None = None,
    usage: Table | Sequence[Table] | None = None,
    usage_columns: Mapping[str, str] | None = None,
    usage_units: Mapping[str, str] | None = None,
    time_format: str | None = None,
    timezone: str | None = None,
    decimal: str | None = None,
    gangs: bool = False,
    totals: Collection[str] = (),
    preempt: bool | None = None,
    drop_faulty: bool = False,
    manifest: Mapping[str, Any] | None = None,
) -> Trace:
    """Build a trace from a table of jobs and a table of nodes. It begins at the first submission.

    Without arrival times, all jobs are submitted at once. If run times are missing too, no pod ever ends.

    The manifest records how each column was read (``columns``, ``notes``) and which rows were changed or dropped.

    Args:
        jobs: A data frame, Arrow table, list of records, or the path of a CSV, Parquet, Excel or ``sacct`` file,
            or of a PBS, Grid Engine or HTCondor log. A column named like ``example.com/fpga`` is an extended resource.
        nodes: A node table in one of the table formats of ``jobs``, or ``sinfo`` output. By default, identical nodes
            that the jobs nearly fill.
        name: The trace's name; by default the file's.
        columns: Columns that are not recognized by name, such as ``{"cpu": "plan_cpu"}``; "" ignores a meaning.
        units: Units of columns, such as ``{"memory": "GiB"}``.
        node_columns: Like ``columns``, for the nodes.
        node_units: Like ``units``, for the nodes.
        usage: A table with a row for each pod and time, or a list of such tables. Pods are matched by name.
        usage_columns: Like ``columns``, for the usage.
        usage_units: Like ``units``, for the usage, such as ``{"cpu_used": "%request"}``.
        time_format: The ``strptime`` format of dates.
        timezone: The zone of dates without an offset.
        decimal: The decimal mark, ``point`` or ``comma``. By default it is inferred per column.
        gangs: Start the pods of a job together. Always true if a column counts a job's nodes.
        totals: Requests ("gpu", "cpu" ...) that are divided among the pods of a row, or "none". By default requests
            are per pod, unless a column counts nodes or tasks and the table shows that they are totals.
        preempt: Whether higher priorities preempt. By default they only order the queue if the table comes from a
            batch system, or has start times but no evictions.
        drop_faulty: Drop and count invalid rows, such as an end before the start.
        manifest: Further manifest fields: source, licence, citation, drops.

    Returns:
        The trace.

    Raises:
        InputError: A value is invalid or ambiguous. The message has its file, line and column.

    Examples:
        >>> ksched.traces.from_jobs([{"submit": 0, "run": 60, "cpu": 2, "mem_gb": 1}] * 3).pods.num_rows
        3
    """
    if decimal not in (None, "point", "comma"):
        raise InputError(f"unknown decimal mark {decimal!r}", hint="use point or comma")
    if usage is None and (usage_columns or usage_units):
        hint = "give it with --usage FILE or, for the job table's own columns, leave out the prefix usage."
        raise InputError("there are options for a table of usage, but no such table", hint=hint)
    infer = "importer" not in (manifest or {})  # the reader of a published format knows its columns
    rows = rows_of(jobs, usual_names(JOB_COLUMNS, SACCT_FIELDS | system_columns()), called="jobs", decimal=decimal)
    table = InputTable(rows.without_labelled_totals(), dict(columns or {}), dict(units or {}))
    del jobs, rows  # free the source of large tables
    if slurm := infer and is_sacct(table.rows):
        table.rows.notes["read as Slurm sacct output; a job is a gang of one pod per node, sharing its resources"] = []
        translate_sacct(table)
    elif (
        infer and not translate_system(table) and {"job", "task"}.isdisjoint(table.columns) and _lists_tasks(table.rows)
    ):
        table.select("job", "task_id")
        table.select("app", "app", "name")
    clock = Clock(time_format, timezone, strict=infer)
    taken = assign(table.rows, JOB_COLUMNS, table.columns, table.units)
    is_generic = infer and not table.consumed and len(table.rows) > 0
    if is_generic:
        settle_columns(table, taken, has_usage_table=usage is not None)
    # Joining rows renames some pods, but a usage table has their names as they were written.
    table.rows = replace(table.rows, positions=None)
    names = {name: table.rows.text(taken[name].column) for name in NAMING if name in taken and usage is not None}
    further: Iterable[InputTable] = ()
    if usage is not None:
        further = usage_tables(usage, usage_columns or {}, usage_units or {}, decimal)
        if is_generic and lacks_times(table, taken):
            further = list(further)
            take_times_from_usage(table, taken, further, names, clock)
    if is_generic:
        settle_rows(table, taken, clock)
    else:
        taken = {name: column for name, column in taken.items() if name not in JOINING}
    if "prefers" in taken and "prefers" not in table.columns and not has_preferences(table.rows, taken["prefers"]):
        del taken["prefers"]
    totals = {totals} if isinstance(totals, str) else set(totals)
    tasks = (
        group_tasks(table, taken, ignored_columns(table, taken), totals) if infer and not table.consumed else Tasks()
    )
    rows = table.rows
    if "job" in taken and rows.lines is not None:
        rows = rows.without_totals(taken["job"].column, ())
    if not len(rows):
        raise InputError("has no jobs", where=rows.where)
    if taken.keys().isdisjoint(("submit", "start")):
        raise missing_submission(rows, taken, ignored_columns(table, taken))
    listed, node_taken = (
        (None, {}) if nodes is None else read_nodes(nodes, node_columns or {}, node_units or {}, decimal)
    )
    largest = {}
    if listed and infer:
        largest = read_without_unreadable(listed, node_taken, partial(largest_node, listed.rows))
    if listed and "disk" in largest and "disk" in taken:
        taken["disk"] = with_unit_of_nodes(rows, taken["disk"], listed.rows, node_taken["disk"], largest["disk"])
    convert = partial(
        job_rows,
        rows,
        clock=clock,
        gangs=gangs or slurm,
        totals=totals | table.totals if slurm or not totals else totals,
        tasks=tasks,
        chosen=table.columns,
        largest=largest,
        drop_faulty=drop_faulty,
    )
    work = read_without_unreadable(table, taken, convert)
    stated = taken
    taken = work.taken
    if infer:
        settle_queue(work, ignored_columns(table, taken))
    if work.one_per_node.any() and not slurm:
        rows.note(taken["pods"].column, "a job on several nodes is a gang of one pod per node")
    measured = _samples(work, table, further, names)
    if listed is None:
        machines = _propose_nodes(work, measured.samples, at_least=work.fewest_nodes())
        node_rows, notes = None, []
    else:
        node_rows = listed.rows
        stated_of_nodes = dict(node_taken)
        machines = node_table(node_rows, node_taken, clock, work.zero)
        notes = [*node_notes(listed, node_taken), *assumed_node_units(node_taken, stated_of_nodes)]
        if infer and "disk" not in node_taken:
            reason = "disk requests: left out, no column of the nodes is read as disk (--column nodes.disk=COLUMN)"
            work.changed(work.disk > 0, reason)
            work.disk = np.full(len(work.disk), np.nan)
    round_bytes(work, machines)
    if (scale := cpu_scale(work, machines)) > 1:
        machines = scale_cpu(work, machines, scale)
    fit = NodeFit(work, machines)
    fit.divide_unevenly()
    tables = {"nodes": machines, **tables_of(work, machines, preempt=preempt)}
    notes = [*column_notes("jobs", table, taken), *notes, *implausible(work, machines)] if infer else []
    if table.consumed and {"run", "end"}.isdisjoint({*taken, *table.columns}):  # a known system gets no suggestions
        hint = SACCT_HINT if slurm else "export the run time or the end too, or give --column run=COLUMN"
        text = f"jobs: no column has the run time or the end, so no job finishes; {hint}"
        notes.append(WarningRecord("endless-jobs", text, rank=Rank.DECISIVE))
    elif infer and not any(note.kind == "missing-column" and note.subject in ("run", "end") for note in notes):
        notes += filter(None, [endless_warning(work, ignored_columns(table, taken))])
    if infer:
        notes += doubts(work, table.units, has_samples=measured.samples is not None)
        given_units = {*table.units, *(f"nodes.{name}" for name in node_units or ())}
        notes += millicore_doubts(
            work, node_taken.get("cpu"), column(machines, "cpu_milli").max(initial=0), given_units
        )
    notes += contradictions(work, fit, machines)
    if is_generic:
        notes += assumed_units(work, stated)
    if is_generic and usage is None:
        notes += panel_warnings(rows, taken, ignored_columns(table, taken))
        notes += usage_offers(rows, {*taken, *table.columns}, ignored_columns(table, taken))
    tables["workloads"] = with_identities(tables["workloads"], work)
    containers = named_containers(work, table) if scale == 1 else None
    if containers is not None:
        tables["pods"] = with_containers(tables["pods"], containers)
    windows, usage_notes = usage_table(work, measured.samples, scale, containers)
    notes += [*measured.notes, *usage_notes]
    if windows is not None:
        tables["usage"] = windows
    sources = tuple(table.source for table in (rows, node_rows) if table is not None and table.source is not None)
    sources += measured.sources
    facts = {
        "name": name or (Path(rows.where).name.split(".")[0] if rows.source else "jobs"),
        "source": ", ".join(source.name for source in sources) or "a table in memory",
        "t_end_us": work.last,
        "epoch_unix_us": work.zero if work.clock.dates and work.zero > 0 else None,
        "tz": timezone,
        **({"cpu_unit": "normalised", "cpu_scale": scale * 1000.0} if scale > 1 else {}),
        "columns": {column.option: str(column) for column in (*taken.values(), *node_taken.values())}
        | measured.columns,
        "has_proposed_nodes": listed is None,
        "unknown_values": work.unknown,
        "importer": "ksched.traces.from_jobs",
        **(manifest or {}),
    }
    facts["source_files"] = (*(manifest or {}).get("source_files", ()), *sources)
    for key, own in (("drops", work.rows.left_out), ("changes", work.changes)):
        facts[key] = {reason: count for reason, count in {**own, **facts.get(key, {})}.items() if count}
    where = rows.where
    del rows, table, convert, work, fit, measured, further  # free them before the tables are validated
    trace = Trace.from_tables(Manifest.model_validate(facts), tables, where)
    if "service" in taken:
        trace, warnings = with_daemon_sets(trace, has_node_column="node" in taken)
        notes += warnings
    if "notes" in facts:  # the caller's replace ours
        notes = []
    trace.manifest = trace.manifest.with_notes(notes)
    return trace


class _Measured(NamedTuple):
    """The samples of usage from all tables, and what the manifest says about them."""

    samples: pd.DataFrame | None
    columns: dict[str, str]
    notes: list[WarningRecord]
    sources: tuple[SourceFile, ...]


def _samples(
    jobs: JobRows, table: InputTable, further: Iterable[InputTable], names: Mapping[str, pa.Array]
) -> _Measured:
    """Collect the samples of the job ``table`` and of ``further`` ones. ``names`` has a cell for each original row."""
    parts = []
    columns = dict(table.read_as)
    notes: list[WarningRecord] = []
    sources: list[SourceFile] = []
    names = {name: cells.take(jobs.rows.origins()) for name, cells in names.items()}
    for other in further:
        taken, samples = read_usage(other, jobs, names)
        parts.append(samples)
        columns |= {column.option: str(column) for column in taken.values()}
        notes += [note for note in node_notes(other, taken, "usage") if jobs.clock.strict or note.rank > Rank.NOTE]
        sources += filter(None, [other.rows.source])
    if table.samples is not None:
        # What a usage table measures replaces the job table's samples, and is not added to them.
        replaced = {USED[name] for part in parts for name in USED if name in part}
        own = table.samples.drop(columns=[name for name in USED if USED[name] in replaced], errors="ignore")
        parts.append(joined_samples(jobs, own))
        table.samples = None
    every = pd.concat(parts, ignore_index=True) if parts else None
    return _Measured(every, columns, list(dict.fromkeys(notes)), tuple(sources))


def _lists_tasks(rows: Rows) -> bool:
    """Recognize a workflow's trace, in which ``task_id`` identifies a row and ``name`` may repeat."""
    if "task_id" not in rows or (job := assign(rows, JOB_COLUMNS, {}, {}).get("job")) is None:
        return False
    ids, names = rows.text("task_id"), rows.text(job.column)
    return column_key(job.column) == "name" and len(rows) == len(ids.unique()) > len(names.unique()) > len(rows) / 2


def _propose_nodes(work: JobRows, samples: pd.DataFrame | None, at_least: int) -> pa.Table:
    """Propose nodes, and drop the job constraints that identical nodes cannot satisfy."""
    models = work.texts("gpu_model")
    requests = {name: getattr(work, name)[work.row] for name in REQUESTS}
    for name in ("cpu", "memory"):
        if not (requests[name] > 0).any():  # then the nodes have to hold what is used
            requests[name] = np.fmax(requests[name], peak_usage(work, samples, name))
    requests |= {name: work.rows.numbers(name)[work.row] for name in resource_columns(work.rows)}
    nodes, summary = proposed_nodes(work.submit[work.row], work.known_run()[work.row], requests, models, at_least)
    if nodes.column("gpu_model").null_count and models.null_count < len(models):
        work.changes["GPU models: left out, the nodes are proposed"] = len(models) - models.null_count
        del work.taken["gpu_model"]
    if work.taken.pop("node_selector", None):
        work.changes["node selectors: left out, the nodes are proposed"] = 1
    work.changes[summary] = 1
    return nodes


def contradictions(jobs: JobRows, fit: NodeFit, nodes: pa.Table) -> Iterator[WarningRecord]:
    """Warn of rows that contradict their own times, their limit or the nodes."""
    run = np.where(jobs.has_run, jobs.run / US_PER_S, np.nan)
    if "run" in jobs.taken:
        problem = f"have a run time ({jobs.taken['run'].column}) that differs from end minus start"
        yield from _warning(jobs, differs_from_recorded(run, jobs.recorded), problem)
    if (late := beyond_limit(run, jobs.limit)).mean() > 0.1:
        yield from _warning(jobs, late, f"ran far longer than their limit ({jobs.taken['time_limit'].column})")
    unfit = fit.unfit()
    totals = " ".join(f"--total {name}" for name in ("cpu", "memory", "gpu") if name in jobs.taken)
    problem = "can never start: their pods do not fit the empty nodes of their queue and GPU model"
    if jobs.clock.strict and (unfit & (jobs.pods > 1)).any() and not jobs.totals:
        problem += f" (if requests are totals over the pods, give {totals})"
    elif "pods" not in jobs.taken and _has_wide_job(jobs, nodes):
        problem += f" (if a job spans nodes, add their number as a column pods, and give {totals} --gangs)"
    yield from _warning(jobs, unfit, problem, NO_JOB_FITS if unfit.all() else _IMPLAUSIBLE)


def _has_wide_job(jobs: JobRows, nodes: pa.Table) -> bool:
    """Return whether a job requests more cores or GPUs than the largest node has."""
    for requests, name in ((jobs.cpu, "cpu_milli"), (jobs.gpu, "gpu_count")):
        largest = column(nodes, name).max(initial=0)
        if largest and (requests > largest).any():
            return True
    return False


def _warning(jobs: JobRows, rows: Array, problem: str, kind: str = _IMPLAUSIBLE) -> Iterator[WarningRecord]:
    if rows.any():
        count, place = len(np.unique(jobs.job[rows])), jobs.rows.place(int(rows.argmax()))
        yield WarningRecord(kind, f"{count:,} of {len(jobs.first):,} jobs {problem}; first: {place}")


def implausible(jobs: JobRows, nodes: pa.Table) -> Iterator[WarningRecord]:
    """Warn of values that suggest a wrong unit or a missed column."""
    gpu = np.nan_to_num(jobs.gpu)
    memory, disk = (
        column(nodes, name) if name in nodes.column_names else np.zeros(len(nodes)) for name in ("memory_b", "disk_b")
    )
    cpu = nodes["cpu_milli"].to_numpy()
    from_median = abs(jobs.submit - np.median(jobs.submit))

    def source(name: str) -> str:
        return f" ({jobs.taken[name].column})" if name in jobs.taken else ""

    no_request = "request no CPU, memory or GPU"
    if jobs.taken.keys().isdisjoint(REQUESTS):
        no_request += ", so none has to wait (add a column cpu, for example with 1 in each row)"
    job_problems = {
        f"run for more than a year{source('run')}, up to {jobs.run.max() / _YEAR_US:.1f} years": jobs.run > _YEAR_US,
        f"waited for more than a year{source('start')}": jobs.started & (jobs.start - jobs.submit > _YEAR_US),
        f"are submitted over 10 years from the median{source('submit')}": from_median > 10 * _YEAR_US,
        no_request: ~((jobs.cpu > 0) | (jobs.memory > 0) | (gpu > 0)),
        f"request less than 1 MiB or more than 64 TiB{source('memory')}": (jobs.memory > 0) & (jobs.memory < 2**20)
        | (jobs.memory > 2**46),
        f"request more CPU per pod than any node has{source('cpu')}": jobs.cpu > cpu.max(initial=0),
        f"request more memory per pod than any node has{source('memory')}": jobs.memory > memory.max(initial=0),
        f"request more GPUs per pod than any node has{source('gpu')}": gpu
        > nodes["gpu_count"].to_numpy().max(initial=0),
        f"request more disk per pod than any node has{source('disk')}": jobs.disk > disk.max(initial=0),
    }
    offered = pc.list_flatten(nodes["extended"]).to_pylist() if "extended" in nodes.column_names else []
    for name in resource_columns(jobs.rows):
        most = max((entry["qty"] for entry in offered if entry["name"] == name), default=0)
        job_problems[f"request more {name} per pod than any node has"] = jobs.rows.numbers(name) > most
    for problem, rows in job_problems.items():
        yield from _warning(jobs, rows, problem)
    node_problems = {
        "no CPU": cpu == 0,
        "more than 2,000 cores": cpu > 2e6,
        "less than 256 MiB of memory": (memory < 2**28) & ((memory > 0) | (jobs.memory > 0).any()),
        "more than 64 TiB of memory": memory > 2**46,
    }
    count = nodes["count"].to_numpy()
    for problem, rows in node_problems.items():
        if rows.any():
            first = nodes["name"][int(rows.argmax())]
            text = f"{count[rows].sum():,} of {count.sum():,} nodes have {problem}; first: {first}"
            yield WarningRecord("implausible-nodes", text)
