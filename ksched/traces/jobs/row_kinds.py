"""Decide what the rows of a job table are, and reduce them to one for each pod or group of equal pods.

Rows may be jobs, events (``event_rows.py``), or the containers and time steps of pods (``pod_rows.py``).
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import replace

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.csv_files import column_key
from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError
from ksched.traces.jobs.advice import offer_submission
from ksched.traces.jobs.event_rows import join_events
from ksched.traces.jobs.identities import note_identities
from ksched.traces.jobs.job_power import find_power
from ksched.traces.jobs.job_rows import REQUESTS
from ksched.traces.jobs.joined_rows import identity, varies
from ksched.traces.jobs.lifetimes import add_times
from ksched.traces.jobs.pod_requests import divide_time_products, spread_resources, sum_lists
from ksched.traces.jobs.pod_rows import join_pods
from ksched.traces.jobs.services import find_service
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.rows import Array, TableRows, matches, translated
from ksched.traces.table_reader.cells import Clock, resource_columns
from ksched.traces.table_reader.header_words import has_term, match_phrases, split_header
from ksched.traces.table_reader.usage_headers import find_usage
from ksched.traces.table_reader.usual_columns import Taken, column_option, is_alias
from ksched.traces.table_reader.vocabulary import (
    AT_ONCE,
    ID_HEADER,
    MEANINGS,
    SCRAPE_LABELS,
    UNITS,
    USED,
    WORKFLOW_HEADERS,
    suggests,
)

_CLUSTER_HEADERS = ("cluster", "cluster_name", "cluster_id", "properties.cluster")
_NO_RUN = "(one hour)"
JOINING = ("pod", "namespace", "container", "event", "sampled")
"""The meanings that only serve to join rows."""
_VAGUE_JOBS = ("workload", "name")
"""The aliases of ``job`` that may as well name the kind of a task."""
_STRUCTURE = ("pod", "service", "role", "gang_min", "after", "successors")
"""The meanings by which a table shows that its rows belong together."""
_GAP_PHRASES = ("inter submit [job time]", "submit interval|gap [job time]", "iat")
_DURATIONS = re.compile("wait|response|turnaround|cpu|(?<![a-z])io|limit|quantum|setup")
_BATCH = "the table has no arrival times, so its jobs are one batch, submitted at once"
_PACKING = "the table has no arrival or run times, so it is a packing problem: all pods are submitted at once, and stay"


def ignored_columns(table: InputTable, taken: Mapping[str, Taken]) -> list[str]:
    """List the keys of the columns that were not read."""
    read = [*(one.column for one in taken.values()), *resource_columns(table.rows)]
    used = table.consumed | table.counted | set(map(column_key, read))
    return [key for key in table.rows.names if key and key not in used]


def settle_columns(table: InputTable, taken: dict[str, Taken], *, has_usage_table: bool) -> None:
    """Add the columns of usage, limits, further times, services and power to those ``taken``."""
    find_usage(table.rows, taken, ignored_columns(table, taken), table.columns, table.units)
    add_times(table.rows, taken, ignored_columns(table, taken), table.columns, table.units)
    find_service(table, taken, ignored_columns(table, taken), has_usage_table=has_usage_table)
    find_power(table, taken, ignored_columns(table, taken))
    if has_usage_table and "pod" not in taken:  # its series find their pods by name
        _name_rows(table, taken)


def settle_rows(table: InputTable, taken: dict[str, Taken], clock: Clock) -> None:
    """Join the rows that describe one pod. Updates ``table`` and ``taken``.

    Raises:
        InputError: Rows recur, and the table does not show what they are.
    """
    pod = _pod_meaning(table, taken)
    submit_at_once(table, taken)
    may_be_samples = pod or "sampled" in table.columns or not taken.keys().isdisjoint(USED)
    if "sampled" in taken and may_be_samples and taken.keys().isdisjoint(("submit", "start")):
        unit = table.units.get("submit", "").casefold() or taken["sampled"].unit
        taken |= {name: Taken(MEANINGS[name], taken["sampled"].column, unit) for name in ("submit", "sampled")}
    elif "sampled" in taken and "run" in taken and {"submit", "start"}.isdisjoint({*taken, *table.columns}):
        sampled = taken.pop("sampled")  # a row with a run time is no sample
        unit = table.units.get("submit", "").casefold() or sampled.unit
        taken["submit"] = Taken(MEANINGS["submit"], sampled.column, unit)
    add_arrivals(table, taken, ignored_columns(table, taken))
    note_identities(table, taken)
    _qualify_names(table, taken)
    _drop_names_of_rows(table, taken, pod)
    sum_lists(table, taken)
    divide_time_products(table, taken, ignored_columns(table, taken), clock)
    if pod:
        spread_resources(table, taken, ignored_columns(table, taken))

    rows_before = len(table.rows)
    is_each_a_job = any(table.columns.get(name) == "" for name in ("pod", "event"))
    is_each_a_job |= table.columns.get("job") == "" and not pod
    if not join_events(table, taken, ignored_columns(table, taken), clock) and not is_each_a_job:
        join_pods(table, taken, ignored_columns(table, taken), clock, pod)
    taken.pop("sampled", None)
    if len(table.rows) == rows_before:
        _ignore_containers(table, taken, pod)
    if "pod" in taken:
        _name_after_pods(table, taken)
    else:
        _name_rows(table, taken)


def submit_at_once(table: InputTable, taken: dict[str, Taken], *, has_usage_table: bool = False) -> None:
    """Give a list of pods with requests and usage, but without any time, a submission at 0."""
    rows = table.rows
    if not has_usage_table and ("pod" not in taken or taken.keys().isdisjoint(USED)):
        return
    subject = next((name for name in ("pod", "job", "service") if name in taken), None)
    if subject is None or not taken.keys().isdisjoint(("submit", "start", "sampled", "end")):
        return
    if any(suggests(name, header) for header in rows.names.values() for name in ("submit", "start")):
        return
    naming = [taken[name].column for name in ("namespace", subject, "container") if name in taken]
    is_sum = np.logical_or.reduce([matches(rows.text(column), r"^\*$") for column in naming])
    pods = identity(rows, naming)[~is_sum]
    if not len(pods) or len(np.unique(pods)) < len(pods):  # then some column has the times of samples
        return
    table.rows = rows.without(is_sum, "sums, marked with *").with_columns({AT_ONCE: pa.array(np.zeros(len(pods)))})
    taken["submit"] = Taken(MEANINGS["submit"], AT_ONCE, "s")
    if "run" not in taken:
        table.rows = table.rows.with_columns({_NO_RUN: pa.array(np.ones(len(pods)))})
        taken["run"] = Taken(MEANINGS["run"], _NO_RUN, "h")
    text = "the table has no times, so all pods are submitted at once and, without a run time, run for an hour"
    table.rows.warn(taken[subject].column, "invented-times", text)


def _pod_meaning(table: InputTable, taken: dict[str, Taken]) -> str:
    """Return the meaning whose column is known to name pods, or an empty string."""
    if "pod" in taken:
        return "pod"
    if "job" not in taken or "pod" in table.columns:
        return ""
    has_containers = "container" in taken and ("namespace" in taken or "container" in table.columns)
    is_name = "container" in taken and column_key(taken["job"].column) == "name" and "task" not in taken
    return "job" if is_alias(taken["job"].column, MEANINGS["pod"]) or has_containers or is_name else ""


def _qualify_names(table: InputTable, taken: dict[str, Taken]) -> None:
    """Prefix the names that occur in several namespaces, or in several clusters, with these."""
    scopes = [taken["namespace"].column] if "namespace" in taken else []
    if scopes or "pod" in taken:
        scopes += [key for key in ignored_columns(table, taken) if key in _CLUSTER_HEADERS]
    for scope in scopes:
        # Kubernetes has no namespaces that differ only in case or punctuation, so a spreadsheet made those.
        plain = translated(
            table.rows.text(scope), lambda text: column_key(text).strip("._").replace("_", "-"), pa.utf8()
        )
        table.rows = table.rows.with_columns({table.rows.names[column_key(scope)]: plain})
        for column in (taken[name].column for name in ("job", "pod", "service") if name in taken):
            rows = table.rows
            name = identity(rows, [column])
            has_scope = np.asarray(rows.text(scope).is_valid()) & np.asarray(rows.text(column).is_valid())
            pairs = np.unique(identity(rows, [scope], name)[has_scope], return_index=True)[1]
            is_shared = has_scope & (np.bincount(name[has_scope][pairs], minlength=len(rows))[name] > 1)
            if is_shared.any():
                qualified = pc.binary_join_element_wise(rows.text(scope), rows.text(column), "/")
                names = pc.if_else(is_shared, qualified, rows.text(column))
                table.rows = rows.with_columns({rows.names[column_key(column)]: names})
                table.counted.add(column_key(scope))


def _drop_names_of_rows(table: InputTable, taken: dict[str, Taken], pod: str) -> None:
    """Ignore the columns of jobs and tasks that name an exporter, a container or just the row."""
    if pod != "pod":
        return
    rows = table.rows
    pods = identity(rows, [taken["pod"].column])
    for name in ("job", "task"):
        if name not in taken or name in table.columns:
            continue
        column = taken[name].column
        is_finer = varies(rows, column, pods) and column_key(column) != "uid"
        numbers_rows = len(rows.text(column).unique()) == len(rows) and taken.keys().isdisjoint(("run", "end"))
        if matches(rows.text(column), SCRAPE_LABELS[name]).all() or (
            is_finer and ("container" in taken or numbers_rows)
        ):
            del taken[name]


def _ignore_containers(table: InputTable, taken: dict[str, Taken], pod: str) -> None:
    """Ignore a column of containers that joined no rows, as one of images does."""
    rows = table.rows
    container = taken.pop("container", None)
    if container and not pod and "job" in taken and "task" not in taken and "pod" not in table.columns:
        job = taken["job"].column
        if varies(rows, container.column, identity(rows, [job])):
            text = f"each row is read as a pod; if they are the containers of one, give {column_option('pod', job)}"
            rows.warn(container.column, "containers-as-pods", text)


def _name_rows(table: InputTable, taken: dict[str, Taken]) -> None:
    """Name jobs after a column such as ``pod_id`` or ``TaskName``, if its cells are unique and none names them."""
    if "job" in taken or "service" in taken:
        return
    if any(table.columns.get(name) == "" for name in ("job", "task", "pod")):
        return
    rows = table.rows
    unread = {*ignored_columns(table, taken), *table.counted} - rows.conflicting  # an ID may have paired events
    columns = [column for key, column in rows.names.items() if key in unread]
    if "task" in taken and "after" in taken:  # dependencies refer to the tasks
        columns = [taken["task"].column]
    elif "task" in taken:
        columns.append(taken["task"].column)
    ranks = {column: match.rank for column in columns if (match := match_phrases(column, ("job name",)))}
    for column in sorted(ranks, key=ranks.__getitem__):
        if len(rows.text(column).drop_null().unique()) == len(rows):
            taken["job"] = Taken(MEANINGS["job"], column)
            rows.note(column, "names the jobs, which seeds their tie-breaks; --column job= numbers them instead")
            return


def _name_after_pods(table: InputTable, taken: dict[str, Taken]) -> None:
    """Make each pod a job of its name, or a task of the job that another column names."""
    rows, pod = table.rows, taken["pod"].column
    if rows.text(pod).null_count or table.columns.get("job") == "":
        return
    if "job" not in taken:
        if "attempt" in taken or len(rows.text(pod).unique()) == len(rows):
            taken["job"] = Taken(MEANINGS["job"], pod)
        return
    job = taken["job"].column
    if rows.text(job).null_count:  # a bare pod has no workload
        table.rows = rows.with_columns({rows.names[column_key(job)]: pc.coalesce(rows.text(job), rows.text(pod))})
    if "task" not in {*taken, *table.columns} and varies(table.rows, pod, identity(table.rows, [job])):
        taken["task"] = Taken(MEANINGS["task"], pod)


def name_jobs_after_tasks(table: InputTable, taken: dict[str, Taken]) -> None:
    """Make each task a job if its ID is unique, and the jobs' column has a vague header and repeated values."""
    if "job" not in taken or not {"job", "task"}.isdisjoint(table.columns):
        return
    if not taken.keys().isdisjoint(_STRUCTURE):
        return
    rows = table.rows
    kind = taken["job"].column
    if column_key(kind) not in _VAGUE_JOBS or len(rows.text(kind).unique()) == len(rows):
        return
    unread = [rows.names[key] for key in ignored_columns(table, taken) if key not in rows.conflicting]
    candidates = [taken["task"].column] if "task" in taken else unread
    for column in candidates:
        is_id = column_key(column) in ("id", "uid", "instance_id") or match_phrases(column, ("job [name]",))
        if is_id and len(rows.text(column).drop_null().unique()) == len(rows):
            taken.pop("task", None)
            taken["job"] = Taken(MEANINGS["job"], column)
            rows.note(column, f"is unique, so each row is a job; {column_option('job', kind)} joins them")
            return


def add_arrivals(table: InputTable, taken: dict[str, Taken], ignored: Collection[str]) -> None:
    """Add a column ``submit``, unless the table has one or may have. Updates ``table`` and ``taken``.

    The jobs of such a table are one batch, or its pods are to be packed.
    """
    if not taken.keys().isdisjoint(("submit", "start")):
        return
    if "submit" in table.columns:  # as in --column submit=
        _submit_at_once(table, taken)
        return
    if _sum_gaps(table, taken, ignored):
        return
    suggests_run = any(suggests("run", table.rows.names[key]) for key in ignored)
    if not suggests_run and taken.keys().isdisjoint(("run", "time_limit", *REQUESTS)):  # it may be no table of jobs
        return
    if not taken.keys().isdisjoint(("end", "sampled")):  # these are on a clock whose beginning is missing
        return
    if "run" not in taken and not taken.keys().isdisjoint(USED):  # a log of usage
        return
    if offer_submission(table.rows, ignored):
        return

    _submit_at_once(table, taken)


def offer_arrivals(table: InputTable, taken: Mapping[str, Taken]) -> None:
    """Offer an unread column that may have the arrivals, if the jobs are submitted at once for lack of any."""
    rows = table.rows
    if AT_ONCE not in rows or "submit" in table.columns:
        return
    if key := next((key for key in ignored_columns(table, taken) if _may_be_arrivals(rows, key)), None):
        column = rows.names[key]
        rows.warn(column, "missing-column", f"if these are arrival times, give {column_option('submit', column)}")


def _submit_at_once(table: InputTable, taken: dict[str, Taken]) -> None:
    table.rows = table.rows.with_columns({AT_ONCE: pa.array(np.zeros(len(table.rows)))})
    taken["submit"] = Taken(MEANINGS["submit"], AT_ONCE, "s")
    reading = _PACKING if taken.keys().isdisjoint(("run", "end")) else _BATCH
    table.rows.notes[WarningRecord("no-arrivals", reading, rank=Rank.NOTE)] = []


def _sum_gaps(table: InputTable, taken: dict[str, Taken], ignored: Collection[str]) -> bool:
    """Derive the arrivals from a column of inter-arrival times; False if there is none."""
    for key in ignored:
        column = table.rows.names[key]
        match = match_phrases(column, _GAP_PHRASES, UNITS["duration"])
        if match is None:
            continue
        gaps = np.nan_to_num(table.rows.numbers(column))
        table.rows.refuse(gaps < 0, column, "is negative")
        table.rows = table.rows.with_columns({column: pa.array(gaps.cumsum())})
        table.rows.note(column, "read as the time since the previous row's arrival")
        taken["submit"] = Taken(MEANINGS["submit"], column, table.units.get("submit", "").casefold() or match.unit)
        return True
    return False


def _may_be_arrivals(rows: TableRows, key: str) -> bool:
    """Tell whether a column has dates, a name like a time, or rising numbers that do not just count the rows."""
    if key in rows.conflicting or key in WORKFLOW_HEADERS or ID_HEADER.search(key):
        return False
    if matches(rows.text(key), r"^\d+[-/.]\d\d?[-/.]\d+( |T|$)").all():
        return True
    try:
        steps: Array = np.diff(replace(rows, notes={}).numbers(key))
    except InputError:
        return False
    if not steps.any():
        return False
    header = rows.names[key]
    is_timed = has_term(header, "time") or has_term(header, "start")
    if is_timed and not suggests("run", header) and not _DURATIONS.search(key):
        return True
    is_rising = bool((steps >= 0).all())
    has_unit = not UNITS["duration"].keys().isdisjoint(split_header(header))
    return is_rising and (has_unit or (len(steps) > 2 and not (steps == 1).all()))
