"""Read the syntax of Slurm's ``sacct``: unescaped free text, amounts such as ``4000Mc``, and lists of resources."""

from __future__ import annotations

import io
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import combinations_with_replacement
from math import comb

import numpy as np

from ksched.common.csv_files import END, column_key
from ksched.traces.rows import Array, TableRows, matches

REQUEST_FIELDS = {
    "pods": ("node", "alloctres", "nnodes", "allocnodes", "reqtres", "reqnodes"),
    "cpu": ("cpu", "alloctres", "alloccpus", "ncpus", "reqtres", "reqcpus"),
    "memory": ("mem", "alloctres", "reqtres", "reqmem"),
    "gpu": ("gres/gpu", "alloctres", "reqtres", "allocgres", "reqgres"),
}
"""Each request's TRES name, then its fields in order of preference: an allocation may exceed the request."""
SHARED_GRES = ("shard", "mps")
"""The generic resources by which jobs share a GPU."""
SACCT_FIELDS = {key for _, *keys in REQUEST_FIELDS.values() for key in keys} - {"ncpus"} | {"jobidraw", "elapsedraw"}
"""Fields that identify sacct output."""
_AMOUNT = re.compile(r"(\d+(?:\.\d+)?(?:[eE][-+]?\d+)?)([KMGTP]?)(?:i?B?)[cn?]?(?:-\d+)?")
_FREE_TEXT = ("jobname", "constraints", "comment", "admincomment", "systemcomment", "submitline", "workdir", "extra")
_FIELD_SYNTAX = {
    key: re.compile(pattern)
    for keys, pattern in {
        "jobid jobidraw elapsed elapsedraw nnodes ncpus alloccpus reqcpus exitcode": r"\d.*",
        "submit eligible start end": r"\d.*|Unknown|None",
        "state": r"[A-Z_]{2,}( by \d+)?",
        "alloctres reqtres": r"(.*=.*)?",
        "reqmem uid": r"(\d.*)?",
        "timelimit timelimitraw": r"([\d:-]*|UNLIMITED|INVALID|Partition_Limit)",
        "suspended totalcpu systemcpu usercpu": r"[\d:.-]*|INVALID",
        "user account partition reqgres allocgres": r"\S*",
    }.items()
    for key in keys.split()
}
_MAX_ALIGNMENTS = 10_000


def rejoin_free_text(keys: Sequence[str], row: list[str]) -> list[str]:
    """Rejoin fields such as ``Constraints``, in which sacct does not escape ``|``.

    The row is returned unchanged unless all valid alignments agree on the fields that the import depends on.
    """
    free, surplus = [i for i, key in enumerate(keys) if key in _FREE_TEXT], len(row) - len(keys)
    if SACCT_FIELDS.isdisjoint(keys) or comb(len(free) + surplus - 1, surplus) > _MAX_ALIGNMENTS:
        return row
    checked = [(i, _FIELD_SYNTAX[key]) for i, key in enumerate(keys) if key in _FIELD_SYNTAX]
    valid = {}
    for joins in combinations_with_replacement(free, surplus):
        cells = row.copy()
        for i in joins:
            cells[i] += "|" + cells.pop(i + 1)
        if all(syntax.fullmatch(cells[i]) for i, syntax in checked):
            valid[tuple(cells[i] for i, _ in checked)] = cells
    return valid.popitem()[1] if len(valid) == 1 else row


def rejoin_lines(keys: Sequence[str], lines: Iterable[str]) -> Iterator[str]:
    """Quote fields such as ``SubmitLine``, whose line breaks sacct prints as they are. The line count is unchanged."""
    free = [i for i, key in enumerate(keys) if key in _FREE_TEXT]
    if SACCT_FIELDS.isdisjoint(keys) or not free:
        yield from lines
        return
    leading = [(i, _FIELD_SYNTAX[key]) for i, key in enumerate(keys[: free[0]]) if key in _FIELD_SYNTAX]

    def begins_record(line: str) -> bool:
        cells = line.split("|")
        is_valid = len(cells) > free[0] and all(syntax.fullmatch(cells[i]) for i, syntax in leading)
        is_header = column_key(cells[0]) == keys[0]
        return line == END or is_header or (is_valid and (bool(leading) or len(cells) >= len(keys)))

    record: list[str] = []
    bars = 0
    for line in lines:
        is_whole = bars >= len(keys) - 1 and line.count("|") >= len(keys) - 1
        if record and (bars < free[0] or is_whole or begins_record(line)):
            yield from _quoted_record(keys, record)
            record, bars = [], 0
        record.append(line)
        bars += line.count("|")
    yield from _quoted_record(keys, record)


def _quoted_record(keys: Sequence[str], lines: list[str]) -> list[str]:
    if len(lines) < 2:
        return lines
    cells = "".join(lines).rstrip("\r\n").split("|")
    cells = rejoin_free_text(keys, cells) if len(cells) > len(keys) else cells
    quoted = "|".join('"' + cell.replace('"', '""') + '"' for cell in cells)
    return [*io.StringIO(quoted + "\n", newline=""), *["\n"] * len(lines)][: len(lines)]


def parse_numbers(rows: TableRows, key: str, parse: Callable[[str], float]) -> Array:
    values, codes = rows.parse(key, parse, text=rows.numeric_text(key))
    return np.asarray(np.array([*values, np.nan])[codes])


def slurm_amount(text: str, bare: float = 1) -> float:
    """Parse a number with a binary suffix, or the minimum of a range. ``bare`` is the unit without a suffix."""
    found = _AMOUNT.fullmatch(text)
    if found is None:
        raise ValueError("is not a Slurm amount such as 4, 16G or 4000Mc")
    return float(float(found[1]) * (1024 ** " KMGTP".index(found[2]) if found[2] else bare))


def tres_amount(text: str, name: str, bare: float) -> float:
    """Read one resource of ``cpu=4,gres/gpu:a100=1,gres/gpu=1``. The untyped count includes the typed ones."""
    entries = dict(entry.strip().partition("=")[::2] for entry in text.split(","))
    if name in entries:
        return slurm_amount(entries[name], bare)
    return sum(slurm_amount(value) for key, value in entries.items() if key.startswith(f"{name}:"))


def is_tres(rows: TableRows, column: str) -> bool:
    """Return whether a column has lists such as ``cpu=4,gres/gpu=1``, which are totals over a job's nodes."""
    return rows.is_text(column) and bool(matches(rows.text(column), r"(^|,)(billing|cpu|node|gres/gpu[^,=]*)=\d").any())


def tres_gpus(rows: TableRows, column: str) -> Array:
    """Read the GPUs in a column of such lists."""
    rows.refuse(matches(rows.text(column), r"(^|,)\s*gpu[:=]"), column, "is not written as gres/gpu=N")
    return parse_numbers(rows, column, partial(tres_amount, name="gres/gpu", bare=1))
