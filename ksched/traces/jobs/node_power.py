"""Read the idle and maximum watts of nodes, and their PUE."""

from __future__ import annotations

import re

import numpy as np
import pyarrow.compute as pc

from ksched.errors import InputError
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.factors import unit_size
from ksched.traces.table_reader.usual_columns import Taken, column_option

WATTS_SUFFIX = r"(?i) ?k?w(atts?)?$"
_WATTS = ("idle_watts", "max_watts")


def power_columns(rows: TableRows, taken: dict[str, Taken]) -> dict[str, Array]:
    """Read the columns, with NaN for an empty cell. One of the two watts by itself leaves ``taken``."""
    columns: dict[str, Array] = {}
    watts = [name for name in _WATTS if name in taken]
    if len(watts) == 1:
        (lacking,) = set(_WATTS).difference(watts)
        option = column_option(f"nodes.{lacking}", "COLUMN")
        rows.note(taken.pop(watts[0]).column, f"gives no power model without {lacking}; add that, or give {option}")
    try:
        if len(watts) == len(_WATTS):
            columns |= _watts(rows, taken)
        if "pue" in taken:
            columns |= _pue(rows, taken)
    except InputError as error:
        options = " ".join(f"--column nodes.{name}=" for name in (*_WATTS, "pue") if name in taken)
        hint = f"{error.hint or 'correct it'}, or do without the nodes' power: {options}"
        raise InputError(error.message, where=error.where, hint=hint) from None
    return columns


def _watts(rows: TableRows, taken: dict[str, Taken]) -> dict[str, Array]:
    idle, full = (in_watts(rows, taken[name]) for name in _WATTS)
    rows.refuse(idle < 0, taken["idle_watts"].column, "is negative")
    rows.refuse(full < idle, taken["max_watts"].column, "is less than the idle power")
    rows.refuse(np.isnan(full) != np.isnan(idle), taken["max_watts"].column, "goes with an empty cell", "give both")
    return {"idle_watts": idle, "max_watts": full}


def in_watts(rows: TableRows, taken: Taken) -> Array:
    """Read a column of power in watts; NaN for an empty cell."""
    column = taken.column
    unit = taken.unit or ("kw" if re.search(r"(?i)kw", column) else "w")
    factors = np.full(len(rows), unit_size("power", unit))
    if rows.is_text(column):  # a cell may have its own unit
        text = rows.text(column)
        factors[matches(text, r"(?i)\d ?w(atts?)?$")] = 1
        factors[matches(text, r"(?i)\d ?kw$")] = 1000
        rows = rows.with_columns({column: pc.replace_substring_regex(text, WATTS_SUFFIX, "")})
    return np.asarray(rows.numbers(column) * factors)


def _pue(rows: TableRows, taken: dict[str, Taken]) -> dict[str, Array]:
    values = rows.numbers(taken["pue"].column)
    rows.refuse(values < 1, taken["pue"].column, "is less than 1")
    return {"pue": values}
