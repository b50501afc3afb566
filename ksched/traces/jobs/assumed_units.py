"""State the units that an import assumed, and warn where the table speaks against them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

import numpy as np
import pyarrow as pa

from ksched.common.csv_files import column_key
from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError
from ksched.traces.build import US_PER_S
from ksched.traces.jobs.consistency import differs_from_recorded
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.rows import Rows
from ksched.traces.table_reader.cells import NO_VALUE, amounts, duration_readings, has_units
from ksched.traces.table_reader.header_words import split_header
from ksched.traces.table_reader.usual_columns import Taken
from ksched.traces.table_reader.vocabulary import UNITS

_COUNTING_WORDS = {"cpus", "vcpu", "vcpus", "core", "cores", "processors", "procs", "num", "count"}
_SIZE_UNITS = ("bytes", "kib", "mib", "gib", "tib")
_WRITTEN_SIZES: dict[str | None, str] = {unit.lower(): unit for unit in ("KiB", "MiB", "GiB", "TiB", "MB", "GB")}
_OTHER_UNITS = {
    "length": "CloudSim's lengths are instructions, which have to be divided by a speed first",
    "realtime": "Nextflow writes milliseconds, for which give --unit run=ms",
}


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


def with_shared_unit(rows: Rows, request: Taken, node_rows: Rows, size: Taken, largest: float) -> Taken:
    """Settle the unit of bare requests whose header the nodes have too. ``largest`` is the largest node's, in bytes.

    They get the nodes' unit if a job would otherwise fit no node. If both units are possible, there is a warning.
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
    text = (
        f"the unit is inferred as {own.unit}, but is {shared} for the nodes' column of the same name; if they have "
        f"the same unit, {request.unit_hint(str(shared))}, and otherwise {request.unit_hint(str(own.unit))}"
    )
    rows.warn(request.column, "unit", text, Rank.DECISIVE)
    return request


def _assumes_cores(read: Taken | None, stated: Taken | None) -> bool:
    if read is None or stated is None or stated.unit is not None:
        return False
    return read.unit == "cores" and _COUNTING_WORDS.isdisjoint(split_header(read.column))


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


def unit_contradictions(jobs: JobRows, assumed: Mapping[str, str]) -> Iterator[WarningRecord]:
    run = jobs.taken.get("run")
    if run is None:
        return
    if assumed.get("run") == "s" and (reason := _OTHER_UNITS.get(column_key(run.column))):
        text = f"jobs: {run.column} is assumed to be a run time in seconds, but {reason}; --unit run=s confirms it"
        yield WarningRecord("unit", text, run.column)

    # Tables rarely mix units without saying so.
    if UNITS["duration"].get(run.unit or "s", 1) == 1 or jobs.clock.dates or np.isfinite(jobs.recorded.span).any():
        return
    if others := [name for name, unit in assumed.items() if unit == "s"]:
        columns = " and ".join(jobs.taken[name].column for name in others)
        options = " ".join(f"--unit {name}={run.unit}" for name in others)
        text = f"jobs: seconds are assumed for {columns}, although {run.column} is in {run.unit}; if that applies too"
        yield WarningRecord("unit", f"{text}, give {options}", columns)
