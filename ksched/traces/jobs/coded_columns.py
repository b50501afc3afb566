"""Translate priorities in words to numbers, and exit codes to states."""

from __future__ import annotations

import re
from collections.abc import Mapping
from itertools import pairwise

import pyarrow as pa
import pyarrow.compute as pc

from ksched.common import nouns
from ksched.common.csv_files import column_key
from ksched.traces.jobs.usual_columns import Taken
from ksched.traces.rows import Rows, matches, translated

_LEVELS = {
    "lowest": -4, "very_low": -3, "low": -2, "below_normal": -1, "normal": 0, "medium": 0, "standard": 0, "default": 0,
    "above_normal": 1, "high": 2, "very_high": 3, "highest": 4, "urgent": 4, "critical": 4,
}  # fmt: skip
"""Words of one level have no agreed order among them. Level 0 is also the priority of a job without one."""
_SHORT = {"med": "medium", "mid": "medium", "middle": "medium", "hi": "high", "lo": "low"}
_PRIORITY_HINT = "replace the words by numbers (higher goes first), or ignore the column: --column priority="


def decoded(rows: Rows, taken: Mapping[str, Taken]) -> Rows:
    """Return the rows with numbers in the column of priorities, and words in the column of states."""
    for name, decode in (("priority", _priorities), ("state", _states)):
        if name in taken and (cells := decode(rows, taken[name].column)) is not None:
            rows = rows.with_columns({rows.names[column_key(taken[name].column)]: cells})
    return rows


def _priorities(rows: Rows, column: str) -> pa.Array | None:
    """Rank ``low`` to ``urgent``, or ``P9`` to ``P0``; None if the column has no words."""
    text = rows.text(column)
    is_word = matches(text, r"\pL") & ~matches(text, r"^[-+]?[\d.,]+[eE][-+]?\d+$")
    if not rows.is_text(column) or not is_word.any():
        return None
    words = translated(text, _priority_word, pa.utf8())
    found = words.drop_null().unique().to_pylist()
    if all(re.fullmatch(r"p\d", word) for word in found):
        levels = {word: 10 - int(word[1]) for word in found}
    else:
        unknown = matches(words, "") & ~matches(words, f"^({'|'.join(_LEVELS)})$")
        for wrong in (unknown & is_word, unknown):
            rows.refuse(wrong, column, "is not a priority whose rank is known", _PRIORITY_HINT)
        levels = {word: _LEVELS[word] for word in found}
    order = sorted(levels, key=levels.__getitem__)
    for lower, higher in pairwise(order):
        if levels[lower] == levels[higher]:
            rows.refuse(matches(words, f"^{higher}$"), column, f"may rank above or below {lower!r}", _PRIORITY_HINT)
    rows.note(column, f"ranked {' < '.join(order)}; --column priority= ignores them")
    return translated(words, levels.get, pa.int64())


def _priority_word(cell: str) -> str:
    word = column_key(cell).removesuffix("_priority")
    return _SHORT.get(word, word)


def _states(rows: Rows, column: str) -> pa.Array | None:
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
