"""Read priorities that are written as words or fractions, and tell whether a column can be read as priorities."""

from __future__ import annotations

import re
from dataclasses import replace
from itertools import pairwise

import numpy as np
import pyarrow as pa

from ksched.common.csv_files import column_key
from ksched.errors import InputError
from ksched.objects.apis.scheduling import MAX_USER_PRIORITY
from ksched.traces.rows import TableRows, matches, translated

_LEVELS = {
    "lowest": -4, "very_low": -3, "low": -2, "below_normal": -1, "normal": 0, "medium": 0, "standard": 0, "default": 0,
    "above_normal": 1, "high": 2, "very_high": 3, "highest": 4, "urgent": 4, "critical": 4,
}  # fmt: skip
"""Words of one level have no agreed order among them. Level 0 is also the priority of a job without one."""
_SHORT = {"med": "medium", "mid": "medium", "middle": "medium", "hi": "high", "lo": "low"}
_PRIORITY_HINT = "replace the words by numbers (higher goes first), or ignore the column: --column priority="


def is_priority(rows: TableRows, column: str) -> bool:
    """Return whether a column has numbers, or words of a known rank."""
    rows = replace(rows, notes={})
    try:
        if ranked_priorities(rows, column) is not None:
            return True
        values, present = rows.integers(column)
        return bool(present.any() and np.abs(values).max() <= MAX_USER_PRIORITY)
    except InputError:
        return False


def ranked_priorities(rows: TableRows, column: str) -> pa.Array | None:
    """Rank ``low`` to ``urgent``, ``P9`` to ``P0``, or fractions; None if the column has whole numbers."""
    text = rows.text(column)
    is_word = matches(text, r"\pL") & ~matches(text, r"^[-+]?[\d.,]+[eE][-+]?\d+$")
    if not rows.is_text(column) or not is_word.any():
        return _ranked_fractions(rows, column)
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


def _ranked_fractions(rows: TableRows, column: str) -> pa.Array | None:
    values = rows.numbers(column)
    if not (values % 1 > 0).any():
        return None
    rows.note(column, "replaced by their ranks, since Kubernetes' priorities are whole numbers")
    levels = np.unique(np.append(values, 0))
    ranks = np.searchsorted(levels, values) - np.searchsorted(levels, 0)  # a job without a priority has 0
    return pa.array(ranks, mask=np.isnan(values))
