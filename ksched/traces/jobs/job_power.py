"""Read the power that jobs draw. A header or an option has to state its unit, since watts and kilowatts look alike."""

from __future__ import annotations

from collections.abc import Collection, Mapping

import numpy as np
import pandas as pd
import pyarrow as pa

from ksched.common.power.options import WATTS_COLUMN
from ksched.errors import InputError
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.jobs.joined_rows import JoinedRows
from ksched.traces.jobs.node_power import WATTS_SUFFIX, in_watts
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.own_columns import name_of
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.header_words import has_term
from ksched.traces.table_reader.usual_columns import Taken, assign, match_header, rival_columns
from ksched.traces.table_reader.vocabulary import MEANINGS

_POWER = MEANINGS["power"]


def find_power(table: InputTable, taken: dict[str, Taken], ignored: Collection[str]) -> None:
    """Add the first column whose header names the power, and whose unit is known, to those ``taken``."""
    if "power" in table.columns:
        return
    rows = table.rows
    units = {name: unit for name, unit in table.units.items() if name == "power"}
    for header in rival_columns(rows, _POWER, ignored):
        column = assign(rows, [_POWER], {"power": header}, units)["power"]
        if column.unit is None:  # a header such as `watts` is nothing but the unit
            column = match_header([header], _POWER) or column
        cells = rows.text(header).drop_null()
        has_amounts = 2 * matches(cells, r"^[-+]?[.,]?\d").sum() > len(cells)
        if has_amounts and _has_unit(rows, column):
            taken["power"] = column
            return


def _has_unit(rows: TableRows, column: Taken) -> bool:
    return column.unit is not None or bool(matches(rows.text(column.column).drop_null(), WATTS_SUFFIX).all())


def watts_of(rows: TableRows, column: Taken) -> Array:
    """Read the watts of each row; NaN for an empty cell."""
    if not _has_unit(rows, column):
        problem = f"column {column.column}: the unit of the power is unknown"
        raise InputError(problem, where=rows.where, hint=column.unit_hint("W", "kW"))
    if has_term(column.column, "per") and any(has_term(column.column, term) for term in ("cpu", "core", "gpu")):
        problem = f"column {column.column} is per core or GPU, but the power of a pod or a row is needed"
        raise InputError(problem, where=rows.where, hint="multiply it by the requests, in a column power_per_pod_w")
    try:
        watts = in_watts(rows, column)
        rows.refuse(watts < 0, column.column, "is negative")
    except InputError as error:
        raise InputError(error.message, where=error.where, hint=column.cell_hint("250")) from None
    return watts


def join_power(rows: TableRows, taken: Mapping[str, Taken], joined: JoinedRows, series: Array) -> None:
    """Give each pod the sum over its containers of their mean power. ``series`` numbers the containers of the rows."""
    column = taken.get("power")
    if column is None:
        return
    values = watts_of(rows, column)
    unit: str | None = "w"
    if not matches(rows.text(column.column), WATTS_SUFFIX).any():  # `column()` gives it in the header's unit
        values = rows.numbers(column.column)
        unit = column.unit
    is_joined = joined.job >= 0
    samples = pd.Series(values[is_joined])
    means = samples.groupby([joined.job[is_joined], series[is_joined]]).mean()
    sums = means.groupby(level=0).sum(min_count=1)
    joined.put("power", sums.to_numpy(), column.column, unit)


def with_power(pods: pa.Table, jobs: JobRows) -> pa.Table:
    """Append the watts of each pod, if the table has any."""
    column = jobs.taken.get("power")
    if column is None:
        return pods
    watts = watts_of(jobs.rows, column)
    if np.isnan(watts).all():
        return pods
    if np.isnan(watts).any():
        jobs.rows.note(column.column, "where it is empty, the power follows from the requests")
    if (jobs.pods > 1).any() and not has_term(column.column, "per"):
        jobs.rows.note(column.column, "divided among the pods of a row, since the header lacks per_pod")
        watts = watts / jobs.pods
    return pods.append_column(name_of("recognized", WATTS_COLUMN), pa.array(watts[jobs.row], from_pandas=True))
