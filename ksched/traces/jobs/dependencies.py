"""Find the dependencies between the rows of a job table, in its own columns and in an edge list."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice, product
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.csv_files import column_key
from ksched.common.nouns import first_of
from ksched.common.warning_record import Rank
from ksched.errors import InputError
from ksched.traces.build import masked
from ksched.traces.cycles import find_cycle
from ksched.traces.jobs.edges import EdgeColumns
from ksched.traces.jobs.job_rows import JobRows, codes
from ksched.traces.jobs.references import JobNames, qualified
from ksched.traces.jobs.row_kinds import ignored_columns
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.header_words import words_of
from ksched.traces.table_reader.usual_columns import Taken, column_option
from ksched.traces.table_reader.vocabulary import ID_HEADER, MEANINGS, WORKFLOW_HEADERS

_WORKFLOW = "(workflow)"
_TASK = "(task)"
_FULL_NAME = "(workflow/task)"
"""Added columns of a table in which each task is a job."""
_CERTAIN = re.compile(
    r"(parents|parent_task|pred|predecessor|prerequisite|dependency|upstream_task)s?(_?(ids?|tasks?|jobs?|list|\d))?"
    r"|parent_ids"
)
"""Headers that are read if most cells name other rows. A job's ``parent`` may also be the one that it belongs to."""
_EXECUTIONS = ("run_id", "execution_date", "logical_date")
_TRANSFER = re.compile(r"transfer_(s|time)|comm(unication)?_(cost|time)")
_EARLIER = re.compile(r"parent|pre[dcv]|prereq|dep(?!l|t|art)|after|requires|upstream|wait.*for|blocked")
_LATER = re.compile(r"child|succ(?!ess(?!or))|next|downstream|dependents")
_NUMBER = r"^\d+(\.\d*)?$"
_SAMPLE = 2000
"""The cells of a column that decide whether it names other rows."""


class _Link(NamedTuple):
    """A reference in a table's cell. One end has no jobs if ``name`` is unknown."""

    edges: EdgeColumns
    row: int
    column: str
    name: str
    sources: list[int]
    targets: list[int]

    def fault(self, text: str, hint: str) -> InputError:
        return self.edges.rows.fault(self.row, self.column, f"{self.name!r} {text}", hint)

    @property
    def joins_jobs(self) -> bool:
        """Whether both ends are known, and neither is the other or its whole workflow."""
        return bool(self.sources and self.targets) and {*self.sources}.isdisjoint(self.targets)


def _links(edges: EdgeColumns, jobs: Array, names: JobNames) -> Iterator[_Link]:
    """Resolve the references of a table. ``jobs`` numbers the job of each row of the job table."""
    rows = edges.rows
    columns = [column for column in (edges.source, edges.target) if column is not None]
    filled = np.flatnonzero(np.logical_and.reduce([np.asarray(rows.text(column).is_valid()) for column in columns]))
    scopes, sources, targets = (
        rows.text(column).take(filled).to_pylist() if column else [None] * len(filled)
        for column in (edges.scope, edges.source, edges.target)
    )
    # In a job table without empty cells, 0 may stand for no job.
    has_zero_for_none = len(columns) == 1 and len(filled) == len(rows)
    for row, scope, *cells in zip(filled.tolist(), scopes, sources, targets, strict=True):
        if has_zero_for_none and {"0", "0.0"} & {*cells} and not names.find("0", scope):
            continue
        ends = [[("", [jobs.item(row)])] if cell is None else names.listed(cell, scope) for cell in cells]
        for (source, earlier), (target, later) in product(*ends):
            is_about_target = edges.source is None or (edges.target is not None and not later)
            column, name = (columns[-1], target) if is_about_target else (columns[0], source)
            yield _Link(edges, row, column, name, earlier, later)


def _own_edges(rows: TableRows, taken: Mapping[str, Taken], scope: str | None) -> list[EdgeColumns]:
    """Describe the job table's columns of dependencies as edge lists."""
    own = []
    if "after" in taken:
        own.append(EdgeColumns(rows, taken["after"].column, None, scope))
    if "successors" in taken:
        own.append(EdgeColumns(rows, None, taken["successors"].column, scope))
    return own


# ------------------------------------------------------------------------------------------- what the names mean


class _Reading(NamedTuple):
    """A way to divide the rows into jobs that depend on each other. With a ``scope``, each of its tasks is a job."""

    rows: TableRows
    jobs: Array
    names: JobNames
    scope: str | None = None
    naming: Sequence[str] = ()
    """The user's columns that name a task within its workflow."""

    def pairs(self, edges: Sequence[EdgeColumns]) -> list[tuple[int, int]]:
        """List the references that lead from one job to another, each by its first pair of jobs."""
        links = (link for one in edges for link in _links(one, self.jobs, self.names))
        return [(link.sources[0], link.targets[0]) for link in links if link.joins_jobs]

    def sources(self, taken: Mapping[str, Taken], listed: EdgeColumns | None) -> list[EdgeColumns]:
        """List the tables of dependencies that are read."""
        return [*_own_edges(self.rows, taken, self.scope), *([listed] if listed else [])]

    def only_tasks(self) -> _Reading:
        """Return this reading by tasks, without the names of whole workflows."""
        return self._replace(names=JobNames(self.jobs, _task_names(self.rows)))


def _task_names(rows: TableRows) -> list[pa.Array]:
    """List the columns that name tasks: with their workflow, and without it if that is unambiguous."""
    full_names = rows.text(_FULL_NAME)
    tasks = rows.text(_TASK)
    return [full_names, tasks] if len(tasks.unique()) == len(full_names.unique()) else [full_names]


def _job_names(rows: TableRows, taken: Mapping[str, Taken], jobs: Array, names: pa.Array) -> JobNames:
    """Collect the names by which references may call the jobs."""
    if _TASK not in rows:
        tasks = rows.text(taken["task"].column) if "task" in taken and "job" not in taken else None
        return JobNames(jobs, [names if tasks is None or len(tasks.unique()) < len(tasks) else tasks])
    workflows = rows.text(_WORKFLOW)
    columns = _task_names(rows)
    if not pc.any(pc.is_in(workflows, value_set=rows.text(_TASK))).as_py():  # a whole job ends with its last task
        columns.append(workflows)
    return JobNames(jobs, columns)


def _by_job(rows: TableRows, taken: Mapping[str, Taken]) -> _Reading:
    names = rows.text(taken["job"].column) if "job" in taken else pa.nulls(len(rows), pa.utf8())
    jobs = codes(names) if "job" in taken else np.arange(len(rows))
    return _Reading(rows, jobs, _job_names(rows, taken, jobs, names))


def _by_task(rows: TableRows, taken: Mapping[str, Taken], scopes: Sequence[str], name: str) -> _Reading:
    workflows, tasks = _joined(rows, scopes), pc.fill_null(rows.text(name), "")
    full_names = pa.array(map(qualified, workflows.to_pylist(), tasks.to_pylist()), pa.utf8())
    split = rows.with_columns({_WORKFLOW: workflows, _TASK: tasks, _FULL_NAME: full_names})
    jobs = codes(full_names)
    return _Reading(split, jobs, _job_names(split, taken, jobs, full_names), _WORKFLOW, (*scopes, name))


def _joined(rows: TableRows, columns: Sequence[str]) -> pa.Array:
    return pc.binary_join_element_wise(*(pc.fill_null(rows.text(column), "") for column in columns), "/")


def _workflow_columns(table: InputTable, taken: Mapping[str, Taken]) -> list[str]:
    """List the unread columns that name a row's workflow, and one of its executions."""
    unread = [key for key in ignored_columns(table, taken) if key not in table.rows.conflicting]
    workflows = [key for key in unread if key in WORKFLOW_HEADERS]
    if not workflows:
        return []
    finest = max(workflows, key=lambda key: len(table.rows.text(key).unique()))  # a name may be that of its kind
    return [finest, *[key for key in _EXECUTIONS if key in table.rows and key not in table.rows.conflicting][:1]]


def _is_unique(rows: TableRows, columns: Sequence[str]) -> bool:
    """Tell whether no two rows agree in some columns."""
    return len(_joined(rows, columns).unique()) == len(rows)


def _readings(table: InputTable, taken: Mapping[str, Taken]) -> list[_Reading]:
    """List the ways in which references could name the rows: by their jobs, or by their tasks."""
    rows = table.rows
    naming = [taken[name].column for name in ("job", "task") if name in taken]
    scopes = _workflow_columns(table, taken)
    if len(naming) == 2:
        job, task = naming
        if not (scopes and _is_unique(rows, [*scopes, task])):
            scopes = [job] if _is_unique(rows, naming) else [*scopes, job]
        return [_by_job(rows, taken), _by_task(rows, taken, scopes, task)]
    if naming and not _is_unique(rows, naming):
        if "job" not in taken and "app" in taken:
            scopes = scopes or [taken["app"].column]
        if scopes:
            return [_by_task(rows, taken, scopes, naming[0])]
    return [_by_job(rows, taken)]


def settle_dependencies(table: InputTable, taken: dict[str, Taken], listed: EdgeColumns | None) -> None:
    """Find the columns that name other rows, and what they name. Updates ``table`` and ``taken``.

    Raises:
        InputError: References could name jobs as well as tasks.
    """
    is_declined = "" in (table.columns.get("after"), table.columns.get("successors"))
    candidates = [] if is_declined else _candidates(table, taken)
    if not candidates and listed is None and taken.keys().isdisjoint(("after", "successors")):
        return
    certain = [column for column in candidates if _CERTAIN.fullmatch(words_of(column))]
    guess = next((column for column in certain if not _may_be_amounts(table.rows, column)), None)
    if guess is not None:
        taken.setdefault("after", Taken(MEANINGS["after"], guess))
    readings = _readings(table, taken)
    if not any(one.pairs(one.sources(taken, listed)) for one in readings):
        readings = _with_other_names(table, taken, listed) or _with_other_scope(table, taken, listed) or readings
    if guess is not None and taken["after"].column == guess:
        if any(_shows_dependencies(one, guess) for one in readings):
            table.rows.note(guess, "names the jobs that must end first; --column after= ignores it")
        else:
            del taken["after"]
    for column in candidates:
        if column_key(column) in ignored_columns(table, taken):
            _offer(readings, taken, listed, column, is_certain=column in certain)

    if readings[0].sources(taken, listed):
        by_task = readings[-1]
        if by_task.scope and (len(readings) == 1 or _names_tasks(readings[0], by_task, taken, listed)):
            _make_tasks_jobs(table, taken, by_task)
        elif workflows := _workflow_columns(table, taken):
            table.rows = table.rows.with_columns({_WORKFLOW: _joined(table.rows, workflows)})
            table.counted.add(_WORKFLOW)
            table.rows.roles.update(dict.fromkeys(workflows, "workflow"))
        _warn_of_other_layouts(table, taken)


def _candidates(table: InputTable, taken: Mapping[str, Taken]) -> list[str]:
    """List the unread columns that have names or lists, or whose header suggests dependencies."""
    rows = table.rows
    names = [rows.text(taken[name].column) for name in ("job", "task") if name in taken]
    candidates = []
    for key in ignored_columns(table, taken):
        if key in rows.conflicting:
            continue
        if _EARLIER.search(key) or _LATER.search(key):
            candidates.append(rows.names[key])
        elif rows.has_only_digits(key):
            continue
        elif rows.is_text(key) or pa.types.is_nested(rows.columns[key].type):
            text = rows.text(key)
            cells = text.drop_null()[:_SAMPLE].unique()
            has_names = any(_has_word_of(cells, column) for column in names)
            # Any list of small numbers would name rows, but only in a graph does some row always list none.
            if has_names or (matches(cells, r"[|;\[]|, ").any() and not matches(text, r"\w").all()):
                candidates.append(rows.names[key])
    return candidates


def _has_word_of(cells: pa.Array, names: pa.Array) -> bool:
    """Tell whether some cell is one of the names, and has a letter."""
    shared = cells.filter(pc.is_in(cells, value_set=names)).to_pylist()
    return any(character.isalpha() for cell in shared for character in cell)


def _may_be_amounts(rows: TableRows, column: str) -> bool:
    """Tell whether a column has a number in every row, and these look like predictions or counts, not like names."""
    cells = rows.text(column)
    if not matches(cells, _NUMBER).all():
        return False
    values = np.unique(cells.cast(pa.float64()))
    if values[0] > 0:  # in a graph, some job depends on none
        return True
    # Counts are few and small, whereas the only parents of jobs are mostly different.
    is_plural = re.search(r"(?<!id)s$", words_of(column)) is not None
    return is_plural and values[-1] < len(rows) and 2 * (len(values) - 1) <= len(rows)


def _shows_dependencies(reading: _Reading, column: str) -> bool:
    """Tell whether most filled cells of a column name other jobs. Single numbers that form a cycle do so by chance."""
    links = _first_links(reading, EdgeColumns(reading.rows, column, None, reading.scope))
    if matches(reading.rows.text(column).drop_null(), _NUMBER).all() and find_cycle(_predecessors(links)):
        return False
    return 2 * len({link.row for link in links if link.joins_jobs}) > len({link.row for link in links})


def _with_other_names(table: InputTable, taken: dict[str, Taken], listed: EdgeColumns | None) -> list[_Reading]:
    """Name the jobs after another column, such as ``id`` beside ``name``, if that is what the references use."""
    rows = table.rows
    has_several_pods = "job" in taken and not _is_unique(rows, [*_workflow_columns(table, taken), taken["job"].column])
    if "job" in table.columns or has_several_pods:
        return []
    keys = [key for key in ignored_columns(table, taken) if key not in rows.conflicting]
    if "node" in taken and "node" not in table.columns:  # of the graph
        keys.append(column_key(taken["node"].column))
    for key in keys:
        cells = rows.text(key)
        may_be_names = ID_HEADER.search(key) or key == next(iter(rows.names)) or matches(cells, r"\pL").all()
        if not may_be_names or cells.null_count or len(cells.unique()) < len(rows):
            continue
        renamed = {name: one for name, one in taken.items() if column_key(one.column) != key}
        renamed["job"] = Taken(MEANINGS["job"], rows.names[key])
        reading = _by_job(rows, renamed)
        if any(_names_other_rows(reading, edges) for edges in reading.sources(taken, listed)):
            taken.clear()
            taken.update(renamed)
            rows.note(key, "names the jobs, since the dependencies refer to it")
            return [reading]
    return []


def _with_other_scope(table: InputTable, taken: Mapping[str, Taken], listed: EdgeColumns | None) -> list[_Reading]:
    """Tell repeated names apart by a further column, as tasks by ``project_id`` or a job's stages by ``stage_id``."""
    rows = table.rows
    naming = taken.get("task") or taken.get("job")
    if naming is None or _is_unique(rows, [naming.column]):
        return []
    keys = [key for key in ignored_columns(table, taken) if key not in rows.conflicting and ID_HEADER.search(key)]
    for key in keys:
        if not _is_unique(rows, [key, naming.column]):
            continue
        for scope, name in ((key, naming.column), (naming.column, key)):
            reading = _by_task(rows, taken, [scope], name)
            of_tasks = reading.only_tasks()
            if any(_names_other_rows(of_tasks, edges) for edges in reading.sources(taken, listed)):
                return [reading]
    return []


def _first_links(reading: _Reading, edges: EdgeColumns) -> list[_Link]:
    return list(islice(_links(edges, reading.jobs, reading.names), _SAMPLE))


def _names_other_rows(reading: _Reading, edges: EdgeColumns) -> bool:
    """Tell whether most references lead to other jobs, and these form no cycle."""
    links = _first_links(reading, edges)
    joining = [link for link in links if link.joins_jobs]
    return 2 * len(joining) > len(links) and find_cycle(_predecessors(joining)) is None


def _names_some_row(reading: _Reading, edges: EdgeColumns) -> bool:
    """Tell whether a reference leads to another job by a word, which unlike a number is hardly chance."""
    return any(link.joins_jobs and any(map(str.isalpha, link.name)) for link in _first_links(reading, edges))


def _offer(
    readings: Sequence[_Reading],
    taken: Mapping[str, Taken],
    listed: EdgeColumns | None,
    column: str,
    *,
    is_certain: bool,
) -> None:
    """Warn of an unread column that has, or seems to have, further dependencies."""
    is_later = bool(_LATER.search(column_key(column)))
    meaning = "successors" if is_later else "after"
    rows = readings[0].rows
    text = ""
    if is_certain and matches(rows.text(column), r"\pL|[1-9]|\[0").any():
        text = "is named like dependencies; if its cells name jobs, choose their names with --column job=COLUMN"
    for reading in readings:
        (edges,) = reading.sources({meaning: Taken(MEANINGS[meaning], column)}, None)
        is_suggested = bool(_EARLIER.search(column_key(column))) and _names_some_row(reading, edges)
        if not (is_suggested or _names_other_rows(reading, edges)):
            continue
        if {*reading.pairs([edges])} <= {*reading.pairs(reading.sources(taken, listed))}:
            return
        relation = "wait for it" if is_later else "end first"
        text = f"names other rows; if those jobs must {relation}, "
        if meaning in taken:
            text += f"add them to the lists in {taken[meaning].column}"
        elif find_cycle(_predecessors(_first_links(reading, edges))):
            text += f"remove the cycle among them, and give {column_option(meaning, column)}"
        else:
            text += f"give {column_option(meaning, column)}"
            if not all(link.sources and link.targets for link in _links(edges, reading.jobs, reading.names)):
                text += " --drop-faulty"
    if text:
        other = "after" if "successors" in taken else "successors"
        text = f"is not read, but {text}; --column {other if meaning in taken else meaning}= ends this warning"
        rows.warn(column, "unread-dependencies", text, Rank.DECISIVE)


def _names_tasks(by_job: _Reading, by_task: _Reading, taken: Mapping[str, Taken], listed: EdgeColumns | None) -> bool:
    """Tell whether more references are valid between tasks than between jobs."""
    job_edges, task_edges = by_job.sources(taken, listed), by_task.sources(taken, listed)
    of_jobs = len(by_job.pairs(job_edges))
    of_tasks = len(by_task.only_tasks().pairs(task_edges))
    if of_tasks and listed is not None and listed.scope:  # each edge names its job
        return True
    if of_tasks and of_tasks == of_jobs and by_task.jobs.max() > by_job.jobs.max():
        link = next(link for one in job_edges for link in _links(one, by_job.jobs, by_job.names) if link.joins_jobs)
        hint = "write a task as JOB/TASK, or give --column task= if the dependencies are between jobs"
        raise link.fault("may name a job or a task, like all other dependencies", hint)
    # A column may also mix both, which only the reading by tasks resolves.
    return of_tasks > 0 and len(by_task.pairs(task_edges)) > of_jobs


def _make_tasks_jobs(table: InputTable, taken: dict[str, Taken], reading: _Reading) -> None:
    table.rows = reading.rows
    table.rows.note(
        (taken.get("task") or taken["job"]).column, "dependencies name tasks, so each is a job of its workflow"
    )
    table.rows.roles.update(dict.fromkeys(map(column_key, reading.naming), "part of the name"))
    table.counted.update((_WORKFLOW, _TASK, _FULL_NAME))
    taken["job"] = Taken(MEANINGS["job"], _FULL_NAME)


def _warn_of_other_layouts(table: InputTable, taken: Mapping[str, Taken]) -> None:
    """Warn if a job table is in part an edge list."""
    rows = table.rows
    for key in filter(_TRANSFER.fullmatch, ignored_columns(table, taken)):
        rows.warn(key, "missing-column", "delays no job; give the time of each dependency with --edges", Rank.DECISIVE)
    if {"job", "after"} <= taken.keys() and taken.keys().isdisjoint(("task", "attempt")):
        lists = codes(rows.text(taken["after"].column))
        jobs = codes(rows.text(taken["job"].column))
        is_listed = np.asarray(rows.text(taken["after"].column).is_valid())
        if len({*zip(jobs[is_listed].tolist(), lists[is_listed].tolist(), strict=True)}) > len(
            np.unique(jobs[is_listed])
        ):
            text = "differs between the rows of a job, which are its pods; list a job's dependencies in one row"
            rows.warn(taken["after"].column, "repeated-rows", text, Rank.DECISIVE)


# ---------------------------------------------------------------------------------------- the columns of the trace


def dependency_columns(
    jobs: JobRows, listed: EdgeColumns | None, all_rows: TableRows, *, drop_faulty: bool
) -> dict[str, Any]:
    """Build the columns ``deps``, ``transfer_us`` and ``parent_id`` of the workloads, as far as they have data.

    ``all_rows`` still has the jobs that the import dropped. Dependencies on these are left out, and with
    ``drop_faulty`` also those on jobs that do not exist.

    Raises:
        InputError: In a user's table, a reference names no job, or they form a cycle.
    """
    rows = jobs.rows
    tables = [*_own_edges(rows, jobs.taken, _WORKFLOW if _TASK in rows else None), *([listed] if listed else [])]
    if not tables:
        return {}
    names = _job_names(rows, jobs.taken, jobs.job, jobs.names)
    links = []
    unmatched = 0
    for edges in tables:
        found = list(_links(edges, jobs.job, names))
        unknown = [link for link in found if not (link.sources and link.targets)]
        if unknown and jobs.clock.strict:
            _check_unknown(jobs, edges, all_rows, unknown, len(found), drop_faulty=drop_faulty)
        links += found
        unmatched += len(unknown)
    jobs.changes["dependencies left out: there is no such job"] = unmatched

    predecessors = _predecessors(links)
    if jobs.clock.strict and (cycle := find_cycle(predecessors)):
        link = next(link for link in links if cycle[0] in link.sources and cycle[1] in link.targets)
        members = [str(jobs.names[jobs.first[job]].as_py() or rows.place(jobs.first[job])) for job in cycle[1:]]
        hint = f"remove one of its dependencies{_way_to_ignore(link, rows)}"
        raise link.fault(f"closes a cycle of dependencies ({first_of(members, 5)})", hint)

    inputs = [predecessors.get(job) for job in range(len(jobs.first))]
    columns = {"deps": pa.array([sources and list(sources) for sources in inputs], pa.list_(pa.int64()))}
    if listed is not None and listed.transfer_us is not None:
        columns["transfer_us"] = pa.array(
            [sources and list(sources.values()) for sources in inputs], pa.list_(pa.int64())
        )
    if _WORKFLOW in rows:
        names_of_workflows = rows.text(_WORKFLOW).take(jobs.first)
        workflows = codes(names_of_workflows)
        parents = np.unique(workflows, return_index=True)[1][workflows]
        has_parent = (parents != np.arange(len(parents))) & np.asarray(names_of_workflows.is_valid())
        columns["parent_id"] = masked(parents, has_parent)
    return columns


def _check_unknown(
    jobs: JobRows, edges: EdgeColumns, all_rows: TableRows, unknown: Sequence[_Link], total: int, *, drop_faulty: bool
) -> None:
    """Refuse references to jobs that the table never had. If there are no others, dropping them is no remedy."""
    if len(all_rows) > len(jobs.rows):
        written = _links(edges, jobs.job, _by_job(all_rows, jobs.taken).names)
        missing = {(link.row, link.name) for link in written if not (link.sources and link.targets)}
        unknown = [link for link in unknown if (link.row, link.name) in missing]
    if not unknown:
        return
    first = unknown[0]
    if len(unknown) == total:
        naming = [jobs.taken[name].column for name in ("job", "task") if name in jobs.taken]
        hint = f"name jobs as the column {naming[0]} does, or " if naming else ""
        hint += "choose the column of names with --column job=COLUMN"
        if _TASK in jobs.rows:
            hint = "write tasks as WORKFLOW/TASK, or give an edge list a column workflow"
        hint += _way_to_ignore(first, jobs.rows)
        raise first.fault(f"is not the name of one job in {jobs.rows.where}, and no other dependency matches", hint)
    if not drop_faulty:
        hint = "correct it or, if the table is cut from a longer log, leave out such dependencies with --drop-faulty"
        hint += _way_to_ignore(first, jobs.rows)
        raise first.fault(f"names no job in {jobs.rows.where} ({len(unknown):,} of {total:,} dependencies)", hint)


def _way_to_ignore(link: _Link, job_rows: TableRows) -> str:
    """Return the end of a hint, if a reference is in a column of the job table."""
    if link.edges.rows is not job_rows:
        return ""
    return f"; --column {'after' if link.edges.source else 'successors'}= ignores the dependencies"


def _predecessors(links: Sequence[_Link]) -> dict[int, dict[int, int]]:
    """Map each job to those that it waits for, with the time of their data (us). That of repeated edges adds up."""
    predecessors: dict[int, dict[int, int]] = {}
    for link in links:
        transfer_us = 0 if link.edges.transfer_us is None else link.edges.transfer_us.item(link.row)
        for source, target in product(link.sources, link.targets):
            inputs = predecessors.setdefault(target, {})
            inputs[source] = inputs.get(source, 0) + transfer_us
    return predecessors
