"""State the units that an import assumed, and refuse those that the table speaks against."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

import numpy as np
import pyarrow as pa

from ksched.common.csv_files import column_key
from ksched.common.open_questions import Remedy, answer_of, option_text
from ksched.common.warning_record import WarningRecord
from ksched.errors import InputError
from ksched.traces.build import US_PER_S
from ksched.traces.jobs.advice import names_cores
from ksched.traces.jobs.consistency import differs_from_recorded
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.rows import TableRows
from ksched.traces.table_reader.cells import NO_VALUE, amounts, duration_readings, has_units
from ksched.traces.table_reader.factors import unit_size
from ksched.traces.table_reader.usual_columns import Taken
from ksched.traces.table_reader.vocabulary import UNITS

_SIZE_UNITS = ("bytes", "kib", "mib", "gib", "tib")
_WRITTEN_SIZES: dict[str | None, str] = {unit.lower(): unit for unit in ("KiB", "MiB", "GiB", "TiB", "MB", "GB")}
_OTHER_UNITS = {
    "length": "for CloudSim's million instructions, give --nodes a table with a column mips",
    "realtime": Remedy("for Nextflow's milliseconds, give --unit run=ms", "--unit run=ms"),
}
_USUAL_IN_OTHER_UNITS = 1000
"""The median from which such a column is more likely in its other unit than in seconds."""
_YEAR_S = 365 * 86_400


def assumed_times(jobs: JobRows, stated: Mapping[str, Taken]) -> dict[str, str]:
    """Map the times whose unit no header, cell or other column shows to that unit. ``stated`` has the headers'."""
    assumed: dict[str, str] = {}
    for name in ("submit", "start", "end", "deadline"):
        if name in jobs.taken and jobs.taken[name].column in jobs.clock.assumed:
            assumed[name] = jobs.clock.assumed[jobs.taken[name].column]
    for name in ("run", "relative_deadline", "think_time", "time_limit"):
        if name in stated and _has_bare_numbers(jobs, stated[name]):
            assumed[name] = jobs.taken[name].unit or "s"
    # Run times that equal end minus start need a unit on only one side.
    if _run_matches_ends(jobs) and not {"run", "end"} <= assumed.keys():
        assumed = {name: unit for name, unit in assumed.items() if "deadline" in name}
    return assumed


def assumed_amounts(read: Mapping[str, Taken], stated: Mapping[str, Taken]) -> dict[str, str]:
    """Map the requests, sizes and usages whose unit neither a header, a cell nor an option states to that unit."""
    assumed = {"cpu": "cores"} if _assumes_cores(read.get("cpu"), stated.get("cpu")) else {}
    for name, column in read.items():
        is_bare_size = column.meaning.kind == "memory" and name in stated and stated[name].unit is None
        if column.has_assumed_unit or (is_bare_size and column.unit in UNITS["memory"]):
            assumed[name] = _WRITTEN_SIZES.get(column.unit, column.unit or "")
    return assumed


def with_shared_unit(rows: TableRows, request: Taken, node_rows: TableRows, size: Taken, largest: float) -> Taken:
    """Settle the unit of bare requests whose header the nodes have too. ``largest`` is the largest node's, in bytes.

    They get the nodes' unit if a job would otherwise fit no node. If both units are possible, they are refused.
    """
    if (
        request.unit is not None
        or request.per
        or size.is_total
        or column_key(request.column) != column_key(size.column)
    ):
        return request
    if has_units(rows, request.column, *NO_VALUE) or has_units(node_rows, size.column, *NO_VALUE):
        return request
    quiet = replace(rows, notes={})
    try:
        inferred, own = amounts(quiet, request)
    except InputError:  # the conversion reports it, or drops the row
        return request
    most = np.nanmax(quiet.numbers(request.column), initial=0)
    most_of_nodes = np.nanmax(node_rows.numbers(size.column), initial=0)
    if not 0 < most <= most_of_nodes:  # then the tables cannot have one unit
        return request
    factor = largest / most_of_nodes
    shared = next((unit for unit in _SIZE_UNITS if np.isclose(UNITS["memory"][unit], factor)), own.unit)
    if shared == own.unit:
        return request

    if np.nanmax(inferred) > largest:
        rows.note(request.column, f"unit {shared} inferred from that of the nodes; {request.unit_hint('UNIT')} if not")
        return replace(request, unit=shared)
    text = f"column {request.column}: its unit seems to be {own.unit}, but is {shared} in the nodes' column"
    raise InputError(text, where=rows.where, hint=request.unit_hint(str(shared), str(own.unit)))


def _assumes_cores(read: Taken | None, stated: Taken | None) -> bool:
    if read is None or stated is None or stated.unit is not None:
        return False
    return read.unit == "cores" and not names_cores(read.column)


def _has_bare_numbers(jobs: JobRows, column: Taken) -> bool:
    if pa.types.is_temporal(jobs.rows.columns[column_key(column.column)].type):
        return False
    readings = duration_readings(jobs.rows, column)
    return "s" in readings and bool((readings["s"] > 0).any())


def _run_matches_ends(jobs: JobRows) -> bool:
    known = jobs.has_run & jobs.started & (jobs.recorded.span > 0)
    if "run" not in jobs.taken or not known.any():
        return False
    return bool(differs_from_recorded(jobs.run / US_PER_S, jobs.recorded)[known].mean() < 0.5)


def check_assumed_times(jobs: JobRows, assumed: Mapping[str, str], given: Collection[str]) -> None:
    """Refuse seconds for one of a table's times if it states another unit, since tables rarely mix them unsaid.

    ``given`` are the meanings whose unit an option states. Their user has seen which others are assumed.
    """
    run = jobs.taken.get("run")
    if run is None or np.isfinite(jobs.recorded.span).any():
        return
    arrival = jobs.taken.get("submit") or jobs.taken["start"]
    # The run times have shown the unit of a time limit, and a Unix time shows its own.
    shown = ("time_limit", "submit", "start") if jobs.clock.dates else ("time_limit",)
    bare = [name for name, unit in assumed.items() if unit == "s" and name not in shown]
    stated = arrival if "run" in bare else run
    factor = unit_size("duration", stated.unit, 1)
    if not bare or factor == 1 or stated.option in given:
        return
    spans_years = jobs.submit.max() / US_PER_S * factor > _YEAR_S
    if spans_years and stated is run and not jobs.clock.dates:  # such arrivals cannot be in hours or days
        return
    columns = " and ".join(jobs.taken[name].column for name in bare)
    same, seconds = ([f"--unit {name}={unit}" for name in bare] for unit in (stated.unit, "s"))
    hint = Remedy(f"give {option_text(same)}, or for seconds {option_text(seconds)}", *same)
    text = f"no unit is given for {columns}, and {stated.column} is in {stated.unit}"
    raise InputError(text, where=jobs.rows.where, hint=hint)


def run_time_doubts(jobs: JobRows, assumed: Mapping[str, str]) -> Iterator[WarningRecord]:
    """Warn of bare run times under a header that other programs use for another unit.

    Raises:
        InputError: Their size speaks for that unit too.
    """
    if assumed.get("run") != "s":
        return
    column = jobs.taken["run"].column
    remedy = _OTHER_UNITS.get(column_key(column))
    if remedy is None:
        return
    hint = f"{remedy}; for seconds, give --unit run=s"
    median = np.median(jobs.run[jobs.has_run]) / US_PER_S
    if median >= _USUAL_IN_OTHER_UNITS:
        text = f"column {column}: the unit of values around {median:,.0f} is ambiguous"
        raise InputError(text, where=jobs.rows.where, hint=Remedy(hint, *answer_of(remedy)))
    yield WarningRecord("unit", f"jobs: {column} is assumed to be a run time in seconds", column, hint=hint)
