"""Warn of the columns and options that are read, but cannot take effect with the rest of the tables."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

import pyarrow as pa

from ksched.common.warning_record import Rank, WarningRecord
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.jobs.read_steps import MatchedJobs, MatchedNodes
from ksched.traces.rows import TableRows, matches
from ksched.traces.table_reader.usual_columns import Taken, column_option
from ksched.traces.trace import column, valid

_GANG_HEADER = re.compile(r"(gang|(pod_?)?group)_?(id|name)?")
_NO_NODES = "the nodes are proposed: give --nodes FILE"


def idle_columns(
    jobs: JobRows, matched: MatchedJobs, listed: MatchedNodes | None, tables: Mapping[str, pa.Table]
) -> Iterator[WarningRecord]:
    """Yield a warning for each such column that has a value, with what it lacks."""
    for name, reason in _of_jobs(jobs, listed, tables):
        yield from _warning("jobs", jobs.rows, jobs.taken.get(name) or matched.taken.get(name), reason)
    if listed is not None and "gpu" not in listed.taken and "extended" not in tables["nodes"].column_names:
        for name in ("gpu_model", "gpu_memory"):
            reason = "no column counts their GPUs: give --column nodes.gpu=COLUMN"
            if name in listed.taken and listed.taken[name].column != listed.speeds.key:
                yield from _warning("nodes", listed.table.rows, listed.taken[name], reason)


def idle_gangs(jobs: JobRows) -> Iterator[WarningRecord]:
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


def _of_jobs(jobs: JobRows, listed: MatchedNodes | None, tables: Mapping[str, pa.Table]) -> Iterator[tuple[str, str]]:
    """Yield the meanings that cannot take effect, whether or not the table has them, each with the reason."""
    if listed is None:
        yield "node_selector", _NO_NODES
        yield "prefers", _NO_NODES
    for name in jobs.unoffered:
        yield name, f"the nodes have no {name}: give --column nodes.{name}=COLUMN"

    if not column(tables["pods"], "gpu_count").any():
        yield "gpu_model", "no job requests a GPU: give --column gpu=COLUMN"
    elif listed is None and "gpu_model" not in jobs.taken:
        yield "gpu_model", _NO_NODES

    workloads = tables["workloads"]
    if "deps" not in workloads.column_names or not valid(workloads, "deps").any():
        yield "think_time", "no job depends on another: give --column after=COLUMN"
    if {"deadline", "relative_deadline"} <= jobs.taken.keys():
        unused, used = "relative_deadline", "deadline"
        if "relative_deadline" in jobs.chosen:
            unused, used = used, unused
        yield unused, f"the deadlines come from {jobs.taken[used].column}: give --column {used}="


def _warning(subject: str, rows: TableRows, taken: Taken | None, reason: str) -> Iterator[WarningRecord]:
    if taken is None or not matches(rows.text(taken.column), r"[^0.,]").any():
        return
    text = f"{subject}: {taken.column} has no effect, since {reason}, or ignore it with --column {taken.option}="
    yield WarningRecord("idle-column", text, taken.column, Rank.DECISIVE)
