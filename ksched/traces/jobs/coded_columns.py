"""Translate priorities in words to numbers, and exit codes to states."""

from __future__ import annotations

import re
from collections.abc import Mapping

import pyarrow as pa
import pyarrow.compute as pc

from ksched.common import nouns
from ksched.common.csv_files import column_key
from ksched.traces.rows import TableRows, matches
from ksched.traces.table_reader.priorities import ranked_priorities
from ksched.traces.table_reader.usual_columns import Taken


def decoded(rows: TableRows, taken: Mapping[str, Taken]) -> TableRows:
    """Return the rows with numbers in the column of priorities, and words in the column of states."""
    for name, decode in (("priority", ranked_priorities), ("state", _states)):
        if name in taken and (cells := decode(rows, taken[name].column)) is not None:
            rows = rows.with_columns({rows.names[column_key(taken[name].column)]: cells})
    return rows


def _states(rows: TableRows, column: str) -> pa.Array | None:
    """Read exit codes, also as Slurm's ``code:signal``; None if the column has none.

    Other numbers, such as a ``status`` that is mostly 1, are a system's own codes and stay unknown.
    """
    text = rows.text(column)
    is_code, is_zero = matches(text, r"^-?\d+(\.0+|:\d+)?$"), matches(text, r"^0(\.0+|:0)?$")
    is_named = re.search(r"exit|return|^rc$", column_key(column))
    if not is_code.any() or not (is_named or is_zero.sum() > is_code.sum() / 2):
        return None
    failed = nouns.count(int((is_code & ~is_zero).sum()), "row", ",")
    rows.note(column, f"read as exit codes: 0 is finished, others are failed ({failed})")
    return pc.if_else(is_code, pc.if_else(is_zero, "finished", "failed"), text)
