"""Collect the notes of an import: how the columns were read, and which values are implausible or contradictory."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.warning_record import NO_JOB_FITS, NO_REQUESTS, NO_RUN_TIMES, UNFIT_PODS, Rank, WarningRecord
from ksched.traces.build import US_PER_S
from ksched.traces.jobs.advice import check_millicores, doubts, millicore_doubts, other_requests
from ksched.traces.jobs.assumed_units import assumed_times, check_assumed_times, run_time_doubts
from ksched.traces.jobs.build_steps import BuiltNodes, BuiltTables, Measured
from ksched.traces.jobs.column_notes import column_notes, reading_notes
from ksched.traces.jobs.consistency import beyond_limit, differs_from_recorded
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.jobs.lifetimes import endless_warning
from ksched.traces.jobs.node_list import NodeFit
from ksched.traces.jobs.read_steps import ImportOptions, MatchedJobs, MatchedNodes
from ksched.traces.jobs.row_kinds import ignored_columns
from ksched.traces.jobs.selector_columns import selector_notes
from ksched.traces.jobs.slurm import SACCT_HINT
from ksched.traces.jobs.wide_usage import panel_warnings
from ksched.traces.table_reader.cells import resource_columns
from ksched.traces.table_reader.usage_headers import usage_offers
from ksched.traces.table_reader.usual_columns import column_option
from ksched.traces.table_reader.vocabulary import USED
from ksched.traces.trace import Array, column

_YEAR_US = 365.25 * 86400 * US_PER_S

_IMPLAUSIBLE = "implausible-jobs"
_GANG_HEADER = re.compile(r"(gang|(pod_?)?group)_?(id|name)?")


def import_notes(
    jobs: JobRows,
    matched: MatchedJobs,
    listed: MatchedNodes | None,
    nodes: BuiltNodes,
    measured: Measured,
    built: BuiltTables,
    options: ImportOptions,
) -> list[WarningRecord]:
    """List the notes and warnings of an import. The reader of a published format gets only contradictions.

    Raises:
        InputError: The table contradicts a unit that was assumed.
    """
    table = matched.table
    notes: list[WarningRecord] = []
    if options.infers:
        notes += column_notes("jobs", table, jobs.taken, built.kept)
        notes += nodes.notes
        notes += reading_notes("edges", matched.edges.rows) if matched.edges else []
        notes += implausible(jobs, nodes.table)
        notes += _missing_requests(jobs, matched, listed, measured)
    notes += _endless_jobs(jobs, matched, notes, options)
    if options.infers:
        notes += doubts(jobs, table.units, has_samples=measured.samples is not None)
        given_units = {*table.units, *(f"nodes.{name}" for name in options.node_units)}
        node_cpu = None if listed is None else listed.taken.get("cpu")
        largest = column(nodes.table, "cpu_milli").max(initial=0)
        if matched.is_generic:
            check_millicores(jobs, node_cpu, largest, given_units)
        notes += millicore_doubts(jobs, node_cpu, largest, given_units)
    notes += contradictions(jobs, built.fit, nodes.table)
    if matched.is_generic:
        assumed = assumed_times(jobs, matched.taken)
        notes += run_time_doubts(jobs, assumed)
        check_assumed_times(jobs, assumed, table.units)
        notes += _unoffered_requests(jobs)
    if matched.is_generic and listed is not None:
        notes += selector_notes(jobs.rows, jobs.taken, ignored_columns(table, jobs.taken), nodes.table)
    if options.infers and options.gangs:
        notes += _idle_gangs(jobs)
    if matched.is_generic and not matched.has_usage_table:
        ignored = ignored_columns(table, jobs.taken)
        notes += panel_warnings(matched.rows, jobs.taken, ignored)
        notes += usage_offers(matched.rows, {*jobs.taken, *table.columns}, ignored)
    return [*notes, *measured.notes, *built.usage_notes]


def _missing_requests(
    jobs: JobRows, matched: MatchedJobs, listed: MatchedNodes | None, measured: Measured
) -> Iterator[WarningRecord]:
    """Warn of jobs without requests. If none has any, and nothing else depends on nodes, a replay is refused."""
    has_request = (jobs.cpu > 0) | (jobs.memory > 0) | (jobs.gpu > 0) | (jobs.disk > 0)
    for name in resource_columns(jobs.rows):
        has_request |= jobs.rows.numbers(name) > 0
    has_usage = measured.samples is not None or not USED.keys().isdisjoint(jobs.measures)
    has_slots = "max_per_node" in jobs.taken or (listed is not None and "max_pods" in listed.taken)
    is_intended = matched.table.columns.get("cpu") == ""
    has_transfers = matched.edges is not None and matched.edges.transfer_us is not None
    if has_request.any() or has_usage or has_slots or has_transfers or is_intended or jobs.is_service.all():
        yield from _warning(jobs, ~has_request, "request no CPU, memory or GPU")
        return
    hint = "add a column cpu, for example with 1 in each row"
    if jobs.unoffered:
        hint = f"give the nodes a column {jobs.unoffered[0]}"
    text = "the jobs request no CPU, memory or GPU that nodes have, so none has to wait"
    others = other_requests(jobs.rows, ignored_columns(matched.table, jobs.taken))
    yield WarningRecord(NO_REQUESTS, "; ".join([text, *others]), rank=Rank.DECISIVE, hint=hint)


def _unoffered_requests(jobs: JobRows) -> Iterator[WarningRecord]:
    """Warn of requests that were left out, since they might have decided who waits."""
    for name in jobs.unoffered:
        if name not in jobs.taken:
            continue
        header = jobs.taken[name].column
        text = f"jobs: {header} has no effect, since the nodes have no {name}: give --column nodes.{name}=COLUMN"
        yield WarningRecord("idle-column", f"{text}, or ignore it with --column {name}=", header, Rank.DECISIVE)


def _idle_gangs(jobs: JobRows) -> Iterator[WarningRecord]:
    """Warn if the option ``gangs`` formed none, and offer a column that groups the rows."""
    if (jobs.gang_min > 1).any():
        return
    rows = jobs.rows
    remedy = "give the rows of a gang one name in a column job, or count its pods with --column pods=COLUMN"
    if (jobs.n_pods > 1).any():  # but services or quorums of one
        remedy = "a gang is a job, not a service, with several pods and a gang_min above 1"
    else:
        for key, header in rows.names.items():
            if key in rows.conflicting or not _GANG_HEADER.fullmatch(key):
                continue
            names = rows.text(key).drop_null()
            if len(names.unique()) < len(names):
                remedy = f"if {header} names the gangs, give {column_option('job', header)}"
    yield WarningRecord("idle-option", f"jobs: --gangs formed no gang; {remedy}", "gangs", Rank.DECISIVE)


def _endless_jobs(
    jobs: JobRows, matched: MatchedJobs, earlier: list[WarningRecord], options: ImportOptions
) -> list[WarningRecord]:
    """Warn of jobs that never finish. They are pods to pack, unless the table suggests that they do end."""
    table = matched.table
    if table.consumed and {"run", "end"}.isdisjoint({*jobs.taken, *table.columns}):
        # A known system gets no suggestions.
        hint = SACCT_HINT if matched.is_slurm else "export the run time or the end too, or give --column run=COLUMN"
        text = "no column has the run time or the end, so no job finishes"
        return [WarningRecord(NO_RUN_TIMES, text, rank=Rank.DECISIVE, hint=hint)]
    warning = endless_warning(jobs, ignored_columns(table, jobs.taken)) if options.infers else None
    if warning is None:
        return []
    has_offer = any(note.kind == "missing-column" and note.subject in ("run", "end") for note in earlier)
    are_lasting = jobs.is_service.all() or "pod" in jobs.taken
    if (has_offer or "time_limit" in jobs.taken) and not are_lasting:
        warning = replace(warning, kind=NO_RUN_TIMES)
    if has_offer:  # that note has the remedy
        warning = replace(warning, rank=Rank.NOTE, hint="")
    return [warning]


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
    yield from _warning(jobs, unfit, problem, NO_JOB_FITS if unfit.all() else UNFIT_PODS)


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

    job_problems = {
        f"run for more than a year{source('run')}, up to {jobs.run.max() / _YEAR_US:.1f} years": jobs.run > _YEAR_US,
        f"waited for more than a year{source('start')}": jobs.started & (jobs.start - jobs.submit > _YEAR_US),
        f"are submitted over 10 years from the median{source('submit')}": from_median > 10 * _YEAR_US,
        f"request less than 1 MiB or more than 64 TiB{source('memory')}": (jobs.memory > 0) & (jobs.memory < 2**20)
        | (jobs.memory > 2**46),
    }
    for problem, rows in job_problems.items():
        yield from _warning(jobs, rows, problem)
    too_large = {
        f"request more CPU per pod than any node has{source('cpu')}": jobs.cpu > cpu.max(initial=0),
        f"request more memory per pod than any node has{source('memory')}": jobs.memory > memory.max(initial=0),
        f"request more GPUs per pod than any node has{source('gpu')}": gpu
        > nodes["gpu_count"].to_numpy().max(initial=0),
        f"request more disk per pod than any node has{source('disk')}": jobs.disk > disk.max(initial=0),
    }
    offered = pc.list_flatten(nodes["extended"]).to_pylist() if "extended" in nodes.column_names else []
    for name in resource_columns(jobs.rows):
        most = max((entry["qty"] for entry in offered if entry["name"] == name), default=0)
        too_large[f"request more {name} per pod than any node has"] = jobs.rows.numbers(name) > most
    for problem, rows in too_large.items():
        yield from _warning(jobs, rows, problem, NO_JOB_FITS if rows.all() else UNFIT_PODS)
    node_problems = {
        "no CPU": (cpu == 0) & ("cpu" not in jobs.unoffered),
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
