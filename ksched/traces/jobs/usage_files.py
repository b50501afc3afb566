"""Read a table of usage beside the job table, and match its series to the pods by name and time."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from copy import copy
from dataclasses import replace
from itertools import product
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common import nouns
from ksched.common.csv_files import column_key
from ksched.common.open_questions import Remedy
from ksched.common.shell import quoted
from ksched.common.warning_record import WarningRecord
from ksched.errors import InputError
from ksched.traces.build import US_PER_S
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.jobs.joined_rows import identity
from ksched.traces.jobs.row_kinds import ignored_columns
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.jobs.usage_amounts import read_measures
from ksched.traces.jobs.usage_windows import MAX_CONFLICTS, container_parts, first_pods, for_each_pod, warn_of_repeats
from ksched.traces.jobs.wide_usage import stack_series
from ksched.traces.rows import Array, TableRows, matches, translated
from ksched.traces.table_reader.cells import amounts
from ksched.traces.table_reader.table_files import Table, rows_of
from ksched.traces.table_reader.usage_headers import find_usage, parse_header
from ksched.traces.table_reader.usual_columns import Taken, assign, usual_names
from ksched.traces.table_reader.vocabulary import LIMITS, NAMING, SCRAPE_LABELS, USAGE_COLUMNS, USED

_PAIRS = (
    ("pod", "pod"), ("job", "job"), ("pod", "job"), ("job", "pod"), ("task", "pod"), ("task", "job"),
    ("service", "service"), ("service", "job"), ("job", "service"), ("pod", "service"),
)  # fmt: skip
"""The columns of a usage table and of a job table that may hold the same names, the likeliest first."""
_METRIC_HEADERS = ("metric", "metric_name", "_name_", "resource", "_field")
_VALUE_HEADERS = ("value", "_value", "value_#a", "usage")


class UsageFile(NamedTuple):
    """The columns of a usage table, and its samples as ``usage_windows.py`` takes them."""

    taken: dict[str, Taken]
    samples: pd.DataFrame


def usage_tables(
    usage: Table | Sequence[Table], columns: Mapping[str, str], units: Mapping[str, str], decimal: str | None
) -> Iterator[InputTable]:
    """Read one table, or each of a list. Of several, each gets those of the chosen ``columns`` that it has."""
    sources: Sequence[Any] = [usage]
    if isinstance(usage, list | tuple) and usage and not _is_record(usage[0]):
        sources = usage
    unused = {column for column in columns.values() if column}
    for number, source in enumerate(sources, 1):
        rows = rows_of(source, usual_names(USAGE_COLUMNS), called="usage", decimal=decimal)
        required = unused if number == len(sources) else set()
        own = {name: column for name, column in columns.items() if not column or column in rows or column in required}
        unused -= set(own.values())
        yield InputTable(rows.without_labelled_totals(), own, dict(units))


def _is_record(item: object) -> bool:
    if isinstance(item, Mapping):
        return not any(map(pd.api.types.is_list_like, item.values()))
    return isinstance(item, tuple)


def read_usage(table: InputTable, jobs: JobRows, names: Mapping[str, pa.Array]) -> UsageFile:
    """Read a usage table. ``names`` are the :data:`NAMING` cells of each row of ``jobs``, as they were written.

    Raises:
        InputError: It has no usage, no series matches a pod, or a value is invalid or ambiguous.
    """
    taken = usage_columns(table, names)
    table.rows = _without_sums(table.rows, taken)
    times = _times(table.rows, taken, jobs)
    series = identity(table.rows, [taken[name].column for name in NAMING if name in taken])
    row, replica = _match(table.rows, taken, series, None if "offset" in taken else times, jobs, names)
    is_matched = row >= 0
    if not is_matched.all():
        report_unmatched(table.rows, taken, series, ~is_matched, names)
        table.rows = table.rows.without(~is_matched, "samples that match no pod")
        row = row[is_matched]
        replica = replica[is_matched]
        series = series[is_matched]
        times = None if times is None else times[is_matched]

    samples = pd.DataFrame(_values(table.rows, taken, jobs, row), copy=False)
    samples["part"] = 0
    if "container" in taken:
        samples["part"] = container_parts(table.rows.text(taken["container"].column))
        series = identity(table.rows, [taken["container"].column], series)
    samples["t0"] = jobs.begin()[row]
    if times is not None:
        samples["t0"] = samples["t0"] + times if "offset" in taken else times
    samples["t1"] = _ends(table.rows, taken, jobs, samples["t0"].to_numpy(), series, row)
    if jobs.clock.strict:
        _refuse_repeats(table.rows, taken, samples, series)
    is_own = replica >= 0
    if not is_own.any():
        return UsageFile(taken, for_each_pod(jobs, samples, row))
    own = samples[is_own].assign(pod=(first_pods(jobs)[row] + replica)[is_own])
    return UsageFile(taken, pd.concat([own, for_each_pod(jobs, samples[~is_own], row[~is_own])]))


# ----------------------------------------------------------------------------------------------------- columns


def usage_columns(table: InputTable, names: Mapping[str, pa.Array]) -> dict[str, Taken]:
    """Find the columns, after giving the table a row for each pod and time, and a column for each metric."""
    stack_series(table, names)
    _name_values(table)
    rows = table.rows
    taken = assign(rows, USAGE_COLUMNS, table.columns, table.units)
    for name, of_exporter in SCRAPE_LABELS.items():
        if name in taken and name not in table.columns and matches(rows.text(taken[name].column), of_exporter).all():
            del taken[name]
    find_usage(rows, taken, ignored_columns(table, taken), table.columns, table.units, is_measured=True)
    found = f"found: {nouns.first_of(list(rows.names.values()), 12)}"
    if taken.keys().isdisjoint(NAMING[1:]):
        hint = f"give --column usage.pod=COLUMN or, if each pod has a column, put its name in the header; {found}"
        raise InputError("no column names the pod or job of a sample", where=rows.where, hint=hint)
    if taken.keys().isdisjoint(USED):
        value = table.first(*_VALUE_HEADERS) or "COLUMN"
        hint = f"give --column usage.cpu_used={quoted(value)} or --column usage.memory_used={quoted(value)}; {found}"
        raise InputError("no column is read as usage", where=rows.where, hint=hint)
    if "offset" in taken and "sampled" in taken:
        del taken["sampled" if "offset" in table.columns else "offset"]
    for name, column in taken.items():
        # A replay needs no peak of CPU, so one that cannot be read gets only a warning.
        taken[name] = replace(column, is_in_usage_table=True, is_guess=column.is_guess and name == "cpu_peak")
    return taken


def _name_values(table: InputTable) -> None:
    """Name a column ``value`` after the metric in each row or, if the rows have none, after the file."""
    rows = table.rows
    value, metric = table.first(*_VALUE_HEADERS), table.first(*_METRIC_HEADERS)
    if not value or value in map(column_key, table.columns.values()):
        return
    if metric:
        metrics = rows.text(metric)
        for name in metrics.drop_null().unique().to_pylist():
            if parse_header(name, is_measured=True) is not None:
                cells = pc.if_else(pc.equal(metrics, name), rows.columns[value], None)
                table.rows = table.rows.with_columns({name: cells})
                table.counted |= {value, metric}
    elif (header := parse_header(Path(rows.where).stem, is_measured=True)) and header.meaning in USED:
        name = Path(rows.where).stem
        table.rows = rows.with_columns({name: rows.columns[value]})
        table.columns.setdefault(header.meaning, name)
        table.counted.add(value)


def _own_name(taken: Mapping[str, Taken]) -> list[str]:
    """List the meanings that tell one pod's series from another's."""
    naming = ("namespace", "pod") if "pod" in taken else NAMING
    return [name for name in naming if name in taken]


def _without_sums(rows: TableRows, taken: Mapping[str, Taken]) -> TableRows:
    """Drop the series without a container, in which cAdvisor sums up those of a pod."""
    if "container" not in taken:
        return rows
    is_unnamed = np.asarray(rows.text(taken["container"].column).is_null())
    if not is_unnamed.any():
        return rows
    pod = identity(rows, [taken[name].column for name in _own_name(taken)])
    return rows.without(is_unnamed & np.isin(pod, pod[~is_unnamed]), "sums over the containers of a pod")


def _values(rows: TableRows, taken: dict[str, Taken], jobs: JobRows, row: Array) -> dict[str, Array]:
    known = {resource: getattr(jobs, resource)[row] for name, resource in USED.items() if name in taken}
    known |= {name: jobs.measures[name][row] for name in LIMITS if name in jobs.measures}
    columns = taken | {name: jobs.taken[name] for name in ("cpu", "memory") if name in jobs.taken}
    values = read_measures(rows, columns, known, is_checked=jobs.clock.strict)
    for name in taken.keys() - columns.keys():
        del taken[name]
    for name, amount in values.items():
        taken[name] = columns[name]
        rows.refuse(amount < 0, taken[name].column, "is negative")
        if "container" in taken and (taken[name].unit or "").endswith(("request", "limit")):
            text = f"column {taken[name].column} has shares for containers, but only the requests of pods are known"
            hint = "export amounts or, if each pod has one container, give --column usage.container="
            raise InputError(text, where=rows.where, hint=hint)
    return values


# ------------------------------------------------------------------------------------------------------- times


def _times(rows: TableRows, taken: Mapping[str, Taken], jobs: JobRows) -> Array | None:
    """Read when each sample begins, on the trace's clock or as an ``offset``; None if the table has no times."""
    if "offset" in taken:
        seconds = amounts(rows, taken["offset"])[0]
        rows.refuse(~(seconds >= 0), taken["offset"].column, "is not a time since the pod's start")
        return np.asarray(np.rint(seconds * US_PER_S).astype(np.int64))
    return _on_trace_clock(rows, taken["sampled"], jobs) if "sampled" in taken else None


def _on_trace_clock(rows: TableRows, column: Taken, jobs: JobRows) -> Array:
    clock = copy(jobs.clock)
    clock.dates = False
    if column.unit is None and not jobs.clock.dates:
        column = replace(column, unit=clock.unit)
    times, is_known = clock.read(rows, column)
    rows.refuse(~is_known, column.column, "is not the time of a sample")
    if clock.strict and clock.dates != jobs.clock.dates:
        text = f"column {column.column}: one of the two tables has dates, and the other relative times"
        hint = f'use one clock in both or, for times since a pod\'s start, give --column "usage.offset={column.column}"'
        raise InputError(text, where=rows.where, hint=Remedy(hint, f"--column usage.offset={column.column}"))
    return times - jobs.zero


def _ends(rows: TableRows, taken: Mapping[str, Taken], jobs: JobRows, begin: Array, series: Array, row: Array) -> Array:
    """Return when each sample ends: as the table says, or after the usual step, or with its pod."""
    if "end" in taken and "sampled" in taken:
        end = _on_trace_clock(rows, taken["end"], jobs)
        if jobs.clock.strict:
            rows.refuse(end < begin, taken["end"].column, "is before the start")
        return end
    if step := usual_step(begin, series):
        return begin + step
    return np.asarray(np.maximum(begin, (jobs.begin() + jobs.known_run())[row]))


def usual_step(begin: Array, series: Array) -> int:
    """Return the median time between the samples of a series; 0 if none has two."""
    order = np.lexsort((begin, series))
    steps = np.diff(begin[order])[np.diff(series[order]) == 0]
    if not steps.any():
        return 0
    return int(np.quantile(steps[steps > 0], 0.5, method="lower"))


def _refuse_repeats(rows: TableRows, taken: Mapping[str, Taken], samples: pd.DataFrame, series: Array) -> None:
    """Refuse series that often have two values at one time, since they may have to be added up or not."""
    begin = samples["t0"].to_numpy()
    by_time = np.lexsort((begin, series))
    hint = "give --column usage.container=COLUMN if one tells them apart, and keep the seconds of the times"
    if taken.keys().isdisjoint(("sampled", "offset")):
        hint = "no column is read as their time; give --column usage.sampled=COLUMN"
    for name in filter(taken.__contains__, USED):
        values = samples[name].to_numpy()
        order = by_time[~np.isnan(values[by_time])]
        differs = np.zeros(len(rows), dtype=bool)
        differs[order[1:]] = (
            (np.diff(series[order]) == 0) & (np.diff(begin[order]) == 0) & (np.diff(values[order]) != 0)
        )
        if differs.mean() > MAX_CONFLICTS:
            rows.refuse(differs, taken[name].column, "differs from another row of the same pod and time", hint)
        if differs.any():
            warn_of_repeats(rows, taken[name].column, differs)


# ---------------------------------------------------------------------------------------------------- matching


class Keys(NamedTuple):
    """Numbers that are equal for the samples and the jobs' rows of one name, or -1, and the columns with the names."""

    of_samples: Array
    of_jobs: Array
    pairs: dict[str, str]


def matching_keys(rows: TableRows, taken: Mapping[str, Taken], series: Array, names: Mapping[str, pa.Array]) -> Keys:
    """Number the names that a usage table shares with the job table."""
    first = np.unique(series, return_index=True)[1]
    own = {name: rows.text(taken[name].column).take(first) for name in NAMING if name in taken}
    pairs = _shared_names(own, names)
    if not pairs:
        return Keys(np.full(len(rows), -1), np.empty(0, np.int64), pairs)
    parts = [np.concatenate(_codes(own[ours], names[theirs])) for ours, theirs in pairs.items()]
    keys = pd.DataFrame(dict(enumerate(parts))).groupby(list(range(len(parts)))).ngroup().to_numpy()
    keys = np.where(parts[0] < 0, -1, keys)
    return Keys(keys[: len(first)][series], keys[len(first) :], pairs)


def _match(
    rows: TableRows,
    taken: Mapping[str, Taken],
    series: Array,
    times: Array | None,
    jobs: JobRows,
    names: Mapping[str, pa.Array],
) -> tuple[Array, Array]:
    """Find each sample's row of ``jobs``, or -1, and its replica within that row, or -1 if it is for all."""
    keys = matching_keys(rows, taken, series, names)
    if not keys.pairs:
        return np.full(len(rows), -1), np.full(len(rows), -1)
    for name in keys.pairs.values():
        if name not in NAMING:
            jobs.rows.roles[name.removeprefix("column ")] = "name in the usage"
    row = _row_at(keys.of_samples, times, keys.of_jobs, jobs)

    # Names that the job table lacks tell apart the replicas of a row, but only if it has enough of them.
    finer = [name for name in _own_name(taken) if name not in keys.pairs and name not in ("service", "job")]
    if not finer:
        return row, np.full(len(rows), -1)
    by_row = pd.Series(identity(rows, [taken[name].column for name in finer])).groupby(row)
    replica = by_row.rank(method="dense").to_numpy(np.int64) - 1
    room = 1 if finer == ["namespace"] else jobs.pods[row]
    row = np.where(by_row.transform("nunique").to_numpy() > room, -1, row)
    return row, np.full(len(rows), -1) if finer == ["namespace"] else replica


def _shared_names(own: Mapping[str, pa.Array], names: Mapping[str, pa.Array]) -> dict[str, str]:
    """Pair the columns by which series and jobs are matched, beginning with that of the name itself."""
    with_others = product(("pod", "job", "task", "service"), (name for name in names if name not in NAMING))
    for ours, theirs in (*_PAIRS, *with_others):
        if ours in own and theirs in names and (_codes(own[ours], names[theirs])[0] >= 0).any():
            scopes = ["namespace", "job"] if (ours, theirs) == ("pod", "pod") else ["namespace", "task"]
            shared = [name for name in scopes if name in own and name in names and name != ours]
            # Beside a pod's name, `id` and `name` may mean anything.
            if "job" in shared and (_codes(own["job"], names["job"])[0] < 0).all():
                shared.remove("job")
            return {ours: theirs} | {name: name for name in shared}
    return {}


def _codes(ours: pa.Array, theirs: pa.Array) -> tuple[Array, Array]:
    """Number two columns' cells by the distinct names of the second; -1 for others."""
    known = theirs.drop_null().unique()
    found = pc.index_in(ours, value_set=known)
    if found.null_count:
        plain = translated(known, _as_resaved, pa.utf8())
        if len(plain.unique()) == len(plain):
            found = pc.coalesce(found, pc.index_in(translated(ours, _as_resaved, pa.utf8()), value_set=plain))
    return found.fill_null(-1).to_numpy(), pc.index_in(theirs, value_set=known).fill_null(-1).to_numpy()


def _as_resaved(name: str) -> str:
    """Remove what a spreadsheet may change in a name: its case, and the zeros around a number."""
    return name.casefold().lstrip("0").removesuffix(".0")


def _row_at(key: Array, times: Array | None, row_keys: Array, jobs: JobRows) -> Array:
    """Find the row with each key. Of those that ran one after the other, it is the one that began last by then."""
    lives = pd.DataFrame({"key": row_keys, "time": jobs.begin(), "row": np.arange(len(row_keys))})
    lives["end"] = lives["time"] + jobs.known_run()
    lives = lives[row_keys >= 0].sort_values(["time", "end"], kind="stable")
    earlier_end = lives.groupby("key")["end"].shift()
    is_ambiguous = earlier_end.notna() if times is None else lives["time"] < earlier_end
    lives = lives[~lives["key"].isin(lives["key"][is_ambiguous])]
    earliest = lives.drop_duplicates("key")
    row = np.append(earliest["row"], -1)[pd.Index(earliest["key"]).get_indexer(pd.Index(key))]
    if times is None or len(earliest) == len(lives):
        return np.asarray(row)
    order = np.argsort(times, kind="stable")
    found = pd.merge_asof(pd.DataFrame({"key": key[order], "time": times[order]}), lives, on="time", by="key")["row"]
    row[order] = np.where(found.isna(), row[order], found)
    return np.asarray(row)


def report_unmatched(
    rows: TableRows, taken: Mapping[str, Taken], series: Array, is_unmatched: Array, names: Mapping[str, pa.Array]
) -> None:
    """Warn of the series that match no pod, or raise InputError if all do."""
    first = np.sort(np.flatnonzero(is_unmatched)[np.unique(series[is_unmatched], return_index=True)[1]])
    cells = [rows.text(taken[name].column).take(first[:10]).fill_null("''") for name in _own_name(taken)]
    examples = tuple(pc.binary_join_element_wise(*cells, "/").to_pylist())
    listed = ", ".join(examples[:5]) + " ..." * (len(first) > 5)
    if is_unmatched.all():
        known = [names[name][0].as_py() for name in ("pod", "job", "service") if name in names]
        hint = f"the jobs have names such as {known[0]}" if known else "the jobs have no names (--column job=COLUMN)"
        hint += "; name the columns that the tables share with --column job=COLUMN and --column usage.job=COLUMN"
        raise InputError(f"no series matches exactly one pod: {listed}", where=rows.where, hint=hint)
    text = f"{len(first):,} of {series.max() + 1:,} series match no pod, or several, and are left out: {listed}"
    text += f"; first: {rows.place(int(first[0]))}"
    rows.notes[WarningRecord("unmatched-usage", text, count=len(first), names=examples)] = []
