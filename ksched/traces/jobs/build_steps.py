"""The later steps of an import: convert the matched tables to those of a trace, and describe them in its manifest."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa

from ksched.common.open_questions import followed_by
from ksched.common.readings import Reading
from ksched.common.signals import Signal
from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError
from ksched.traces.check.empty_nodes import usable_nodes
from ksched.traces.jobs.assumed_units import assumed_amounts, assumed_times, with_shared_unit
from ksched.traces.jobs.column_notes import node_notes
from ksched.traces.jobs.dependencies import dependency_columns
from ksched.traces.jobs.exact_fits import cpu_scale, round_bytes, scale_cpu
from ksched.traces.jobs.first_rows import job_reading, usage_reading
from ksched.traces.jobs.gpu_memory import find_gpu_memory, request_gpu_memory
from ksched.traces.jobs.identities import named_containers, with_containers, with_identities
from ksched.traces.jobs.idle_columns import idle_fields, idle_meanings
from ksched.traces.jobs.image_columns import with_job_images
from ksched.traces.jobs.job_power import with_power
from ksched.traces.jobs.job_rows import REQUESTS, JobRows, job_rows
from ksched.traces.jobs.kept_columns import with_job_columns
from ksched.traces.jobs.node_list import NodeFit, Proposal, listed_nodes, proposed_nodes, refuse_uncounted_gpus
from ksched.traces.jobs.node_speeds import on_usable_nodes, with_matrix
from ksched.traces.jobs.own_times import declared_kinds
from ksched.traces.jobs.queue_column import settle_queue
from ksched.traces.jobs.read_steps import ImportOptions, MatchedJobs, MatchedNodes
from ksched.traces.jobs.row_kinds import ignored_columns
from ksched.traces.jobs.shared_gpus import request_shared_gpus
from ksched.traces.jobs.tables import tables_of
from ksched.traces.jobs.usage_files import read_usage
from ksched.traces.jobs.usage_windows import joined_samples, peak_usage, usage_table
from ksched.traces.own_columns import own_columns
from ksched.traces.schema import Manifest, SourceFile
from ksched.traces.signals.coverage import with_signal_table
from ksched.traces.table_reader.cells import Clock, resource_columns, with_unit_of_nodes
from ksched.traces.table_reader.usual_columns import Taken, offering_to_ignore
from ksched.traces.table_reader.vocabulary import USED
from ksched.traces.trace import Trace


class Measured(NamedTuple):
    """The samples of usage from all tables, and what the manifest says about them."""

    samples: pd.DataFrame | None
    columns: dict[str, str]
    notes: list[WarningRecord]
    sources: tuple[SourceFile, ...]
    assumed: dict[Taken, str]
    """The columns of usage whose unit is assumed, each with its file."""
    readings: tuple[Reading, ...]


class BuiltNodes(NamedTuple):
    """The table ``nodes``, and the notes on its source. All CPU amounts were multiplied by ``cpu_scale``."""

    table: pa.Table
    notes: list[WarningRecord]
    cpu_scale: int
    constants: dict[str, Signal]
    reading: Reading | None


class BuiltTables(NamedTuple):
    """The tables of a trace. ``fit`` compares its jobs with its nodes, and ``kept`` are their own columns."""

    tables: dict[str, pa.Table]
    fit: NodeFit
    usage_notes: list[WarningRecord]
    kept: tuple[str, ...]


def convert_jobs(matched: MatchedJobs, nodes: MatchedNodes | None, clock: Clock, options: ImportOptions) -> JobRows:
    """Convert the cells of a job table to numbers. The nodes settle ambiguous units."""
    table = matched.table
    taken = matched.taken
    largest = {} if nodes is None else nodes.largest
    if nodes is not None and "disk" in largest and "disk" in taken:
        of_nodes = nodes.taken["disk"]
        taken["disk"] = with_unit_of_nodes(matched.rows, taken["disk"], nodes.table.rows, of_nodes, largest["disk"])
    for name in ("memory", "disk"):
        if nodes is not None and name in largest and name in taken:
            taken[name] = with_shared_unit(
                matched.rows, taken[name], nodes.table.rows, nodes.taken[name], largest[name]
            )

    if matched.is_generic and nodes is not None:
        find_gpu_memory(table, taken, nodes)

    totals = set(options.totals)
    if matched.is_slurm or not totals:
        totals |= table.totals
    convert = partial(
        job_rows,
        matched.rows,
        clock=clock,
        gangs=options.gangs or matched.is_slurm,
        totals=totals,
        tasks=matched.tasks,
        chosen=table.columns,
        largest=largest,
        drop_faulty=options.drop_faulty,
    )
    with offering_to_ignore(taken.values()):
        jobs = convert(dict(taken))

    if matched.is_slurm and table.columns.get("gpu") != "":
        request_shared_gpus(jobs, nodes)
    if "gpu_memory" in jobs.taken:
        request_gpu_memory(jobs, nodes)
    if options.infers:
        settle_queue(jobs, ignored_columns(table, jobs.taken))
    if jobs.one_per_node.any() and not matched.is_slurm:
        matched.rows.note(jobs.taken["pods"].column, "a job on several nodes is a gang of one pod per node")
    return jobs


def collect_samples(jobs: JobRows, matched: MatchedJobs) -> Measured:
    """Collect the samples of the job table and of the tables of usage."""
    table = matched.table
    parts = []
    readings = []
    columns = dict(table.read_as)
    notes: list[WarningRecord] = []
    sources: list[SourceFile] = []
    assumed = {column: jobs.rows.where for column in jobs.taken.values() if column.has_assumed_unit}
    names = {name: cells.take(jobs.rows.origins()) for name, cells in matched.pod_names.items()}
    for other in matched.usage_tables:
        taken, samples = read_usage(other, jobs, names)
        parts.append(samples)
        unread = [other.rows.names[key] for key in ignored_columns(other, taken)]
        readings.append(usage_reading(other.rows, taken, samples, unread))
        assumed |= {column: other.rows.where for column in taken.values() if column.has_assumed_unit}
        columns |= {column.option: str(column) for column in taken.values()}
        notes += [
            note for note in node_notes(other, taken, "usage", unread) if jobs.clock.strict or note.rank > Rank.NOTE
        ]
        sources += filter(None, [other.rows.source])
    if table.samples is not None:
        # What a usage table measures replaces the job table's samples, and is not added to them.
        replaced = {USED[name] for part in parts for name in USED if name in part}
        own = table.samples.drop(columns=[name for name in USED if USED[name] in replaced], errors="ignore")
        parts.append(joined_samples(jobs, own))
        table.samples = None
    every = pd.concat(parts, ignore_index=True) if parts else None
    return Measured(every, columns, list(dict.fromkeys(notes)), tuple(sources), assumed, tuple(readings))


def build_nodes(jobs: JobRows, listed: MatchedNodes | None, measured: Measured, options: ImportOptions) -> BuiltNodes:
    """Build the listed nodes or propose some, and round the requests so that exact fits stay exact."""
    notes: list[WarningRecord] = []
    constants: dict[str, Signal] = {}
    reading = None
    if listed is None:
        nodes = _propose_nodes(jobs, measured.samples, options.proposal)
    else:
        _check_assumed_usage(jobs, measured, listed.largest)
        nodes, constants, notes, reading = listed_nodes(
            listed.table, listed.taken, jobs.clock, jobs.zero, listed.speeds, options.dropped_columns
        )
        if options.infers:
            _leave_out_unoffered(jobs, listed, nodes, notes)

    round_bytes(jobs, nodes)
    scale = cpu_scale(jobs, nodes)
    if scale > 1:
        nodes = scale_cpu(jobs, nodes, scale)
    return BuiltNodes(nodes, notes, scale, constants, reading)


def _leave_out_unoffered(jobs: JobRows, listed: MatchedNodes, nodes: pa.Table, notes: list[WarningRecord]) -> None:
    """Leave out the requests of resources that the node table has no column for. Their amount is unknown, not zero."""
    for name in REQUESTS:
        may_be_extended = name == "gpu" and "extended" in nodes.column_names
        if name not in listed.taken and not may_be_extended:
            jobs.leave_out(name)
    if "gpu" in jobs.unoffered:
        refuse_uncounted_gpus(listed.table, listed.taken, notes, waiver="--column gpu=")


def _check_assumed_usage(jobs: JobRows, measured: Measured, largest: Mapping[str, float]) -> None:
    """Refuse an assumed unit in which most pods use more than they request, and than any node has."""
    for column, where in measured.assumed.items():
        resource = USED[column.meaning.name]
        if not largest.get(resource):
            continue
        used = peak_usage(jobs, measured.samples, resource)
        bound = np.fmax(getattr(jobs, resource)[jobs.row], largest[resource])
        if 2 * (used > bound).sum() > (used > 0).sum():
            text = f"column {column.column}: read in {column.unit}, most pods use more than the largest node has"
            others = ("%core", "millicores") if resource == "cpu" else ("MiB", "KiB", "bytes")
            hint = followed_by(column.unit_hint(*others), f", or confirm {column.unit} that way")
            raise InputError(text, where=where, hint=hint)


def _propose_nodes(work: JobRows, samples: pd.DataFrame | None, shared: Proposal | None) -> pa.Table:
    """Propose nodes, and drop the job constraints that identical nodes cannot satisfy."""
    models = work.texts("gpu_model")
    requests = {name: getattr(work, name)[work.row] for name in REQUESTS}
    for name in ("cpu", "memory"):
        if not (requests[name] > 0).any():  # then the nodes have to hold what is used
            requests[name] = np.fmax(requests[name], peak_usage(work, samples, name))
    requests |= {name: work.rows.numbers(name)[work.row] for name in resource_columns(work.rows)}
    submit, run = work.in_record()
    if not work.last:
        # The pods of a packing table have no times, but the shape of a node still has to follow their requests.
        run = np.ones(len(work.rows), dtype=np.int64)
    is_endless = ~work.has_run[work.row]
    nodes, summary = proposed_nodes(
        submit[work.row],
        run[work.row],
        requests,
        models,
        work.fewest_nodes(),
        is_endless=is_endless,
        shared=shared,
    )
    if nodes.column("gpu_model").null_count and models.null_count < len(models):
        work.changes["GPU models: left out, the nodes are proposed"] = len(models) - models.null_count
        del work.taken["gpu_model"]
    if work.taken.pop("node_selector", None):
        work.changes["node selectors: left out, the nodes are proposed"] = 1
    work.changes[summary] = 1
    return nodes


def settle_reference_speed(
    jobs: JobRows,
    matched: MatchedJobs,
    listed: MatchedNodes,
    nodes: BuiltNodes,
    measured: Measured,
    options: ImportOptions,
) -> tuple[MatchedNodes, BuiltNodes]:
    """Leave the nodes that no job fits out of the mean speed, so that they change no job's nominal run time."""
    # Selectors, taints and queues decide what fits, and only a trace applies them all.
    tables = build_tables(jobs, matched, listed, nodes, measured, options).tables
    draft = Trace.from_tables(describe(jobs, matched, listed, nodes, measured, options), tables, matched.rows.where)
    is_usable = usable_nodes(draft)
    if is_usable.all() or not is_usable.any():
        return listed, nodes
    speeds, table = on_usable_nodes(listed.speeds, jobs, nodes.table, is_usable)
    return listed._replace(speeds=speeds), nodes._replace(table=table)


def build_tables(
    jobs: JobRows,
    matched: MatchedJobs,
    listed: MatchedNodes | None,
    nodes: BuiltNodes,
    measured: Measured,
    options: ImportOptions,
) -> BuiltTables:
    """Build all tables of the trace."""
    fit = NodeFit(jobs, nodes.table)
    fit.divide_unevenly()
    dependencies = dependency_columns(jobs, matched.edges, matched.rows, drop_faulty=options.drop_faulty)
    tables = {"nodes": nodes.table, **tables_of(jobs, nodes.table, dependencies, preempt=options.preempt)}
    tables["workloads"] = with_identities(tables["workloads"], jobs)
    if options.infers and not matched.table.consumed:
        tables["workloads"] = with_job_images(tables["workloads"], jobs, matched.table)

    containers = named_containers(jobs, matched.table) if nodes.cpu_scale == 1 else None
    if containers is not None:
        tables["pods"] = with_containers(tables["pods"], containers)
    windows, usage_notes = usage_table(jobs, measured.samples, nodes.cpu_scale, containers)
    if windows is not None:
        tables["usage"] = windows
    if listed is not None and listed.speeds.matrix is not None:
        tables = with_matrix(tables, jobs, listed.speeds.matrix)
    if options.infers:
        declared = declared_kinds(jobs.rows, options.own_units)
        tables["pods"] = with_job_columns(tables["pods"], jobs, matched.table, options.drop_columns, declared)
    tables["pods"] = with_power(tables["pods"], jobs)
    kept = tuple(own_columns(tables["pods"]))
    return BuiltTables(with_signal_table(tables, nodes.constants), fit, list(usage_notes), kept)


def first_rows(
    jobs: JobRows,
    matched: MatchedJobs,
    listed: MatchedNodes | None,
    nodes: BuiltNodes,
    measured: Measured,
    built: BuiltTables,
) -> tuple[Reading, ...]:
    """Record how the columns of each table were read."""
    assumed = {}
    idle = {}
    if matched.is_generic:  # a batch system's units are known, and its columns are no choice of the user's
        assumed = assumed_times(jobs, matched.taken) | assumed_amounts(jobs.taken, matched.taken)
        idle = idle_fields(jobs.rows, matched.taken | jobs.taken, idle_meanings(jobs, listed is not None, built.tables))
    of_jobs = job_reading(jobs, built.kept, assumed, nodes.cpu_scale).with_fields(idle)
    return tuple(filter(None, [of_jobs, nodes.reading, *measured.readings]))


def describe(
    jobs: JobRows,
    matched: MatchedJobs,
    listed: MatchedNodes | None,
    nodes: BuiltNodes,
    measured: Measured,
    options: ImportOptions,
) -> Manifest:
    """Build the manifest, without its notes. The caller's fields replace those that the tables give."""
    files = [jobs.rows.source]
    taken = list(jobs.taken.values())
    if listed is not None:
        files += [listed.table.rows.source, listed.matrix_source]
        taken += listed.taken.values()
    if matched.edges is not None:
        files.append(matched.edges.rows.source)
    sources = (*filter(None, files), *measured.sources)

    facts: dict[str, Any] = {
        "name": options.name or (Path(jobs.rows.where).name.split(".")[0] if jobs.rows.source else "jobs"),
        "source": ", ".join(source.name for source in sources) or "a table in memory",
        "t_end_us": jobs.last,
        "epoch_unix_us": jobs.epoch_unix_us,
        "tz": jobs.clock.timezone,
        "columns": {column.option: str(column) for column in taken} | measured.columns,
        "has_proposed_nodes": listed is None,
        "reference_mips": None if listed is None else listed.speeds.reference_mips,
        "unknown_values": jobs.unknown,
        "importer": "ksched.traces.from_jobs",
    }
    if nodes.cpu_scale > 1:
        facts |= {"cpu_unit": "normalised", "cpu_scale": nodes.cpu_scale * 1000.0}
    facts |= options.manifest
    given = options.manifest.get("source_files", ())
    facts["source_files"] = (*given, *(source for source in sources if source not in given))
    for key, own in (("drops", jobs.rows.left_out), ("changes", jobs.changes)):
        counts = {**own, **facts.get(key, {})}
        facts[key] = {reason: count for reason, count in counts.items() if count}
    return Manifest.model_validate(facts)
