"""Word the two notes on the inputs of a comparison: what was not used, and what was assumed."""

from __future__ import annotations

from collections.abc import Iterator

from ksched.common.nouns import first_of
from ksched.report.analysis.inputs import AssumedUnit, InputAccount

_MAX_COLUMNS = 6
_MAX_POLICIES = 3
_OWNERS = {"jobs": "the jobs' ", "nodes": "the nodes' "}


def input_notes(account: InputAccount) -> Iterator[str]:
    """Yield the notes that have something to name."""
    if account.unused:
        yield f"Not used: {_unused_columns(account)}."
    defaults = [*_default_power(account), *map(_unit, account.units)]
    if defaults:
        yield f"Assumed: {'; '.join(defaults)}."


def _unused_columns(account: InputAccount) -> str:
    """Name the first columns of each file, so that a wide table does not hide those of the others."""
    by_file: dict[str, list[str]] = {}
    for column in account.unused:
        by_file.setdefault(column.file, []).append(column.header)
    most = max(_MAX_COLUMNS // len(by_file), 1)
    parts = [f"{first_of(headers, most)} in {file}" for file, headers in by_file.items()]
    if len(parts) > _MAX_COLUMNS:
        further = sum(map(len, list(by_file.values())[_MAX_COLUMNS:]))
        parts[_MAX_COLUMNS:] = [f"and {further} more"]
    return "; ".join(parts)


def _default_power(account: InputAccount) -> Iterator[str]:
    if readers := account.power_readers:
        verb = "reads" if len(readers) == 1 else "read"
        yield f"the nodes' power, which {first_of(readers, _MAX_POLICIES)} {verb}"
    elif account.default_power:
        yield "the nodes' power"


def _unit(assumed: AssumedUnit) -> str:
    quantity = _OWNERS.get(assumed.table, "") + assumed.meaning
    if assumed.unit.startswith("per "):
        return f"{quantity} {assumed.unit}"
    return f"{quantity} in {assumed.unit}"
