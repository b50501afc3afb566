"""Table printers for custom resources, and the subset of client-go's JSONPath that their columns use.

``.spec.hosts[0]``, ``.metadata.labels['a.b/c']``, ``.status.conditions[?(@.type=="Ready")].status``, ``.items[*]``.
"""

from __future__ import annotations

import json
import operator
import re
from collections.abc import Callable, Iterable
from typing import Any

from ksched.serve.tables.printers import AGE, NAME, Ages, Cells, Object, Printer, PrinterColumn, name_of

Step = Callable[[Any], Iterable[Any]]

_STEP = re.compile(
    r"""\.?\[\?\(\s*@(?P<tested>[^=!<>()]*?)\s*(?:(?P<operator>==|!=|<=|>=|<|>)\s*(?P<operand>[^)]*?)\s*)?\)\]
      |\.?\[(?P<quote>['"])(?P<key>.*?)(?P=quote)\]
      |\.?\[(?P<start>-?\d*)(?P<colon>:)?(?P<end>-?\d*)\]
      |\.?\[\*\] | \.\*
      |\.(?P<name>(?:\\.|[^.\[\\])+)""",
    re.VERBOSE,
)
_OPERATORS: dict[str, Callable[[Any, Any], Any]] = {
    "==": operator.eq,
    "!=": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}


def parse_path(text: str) -> list[Step]:
    """Parse a JSONPath into steps. Raise ValueError if malformed."""
    steps: list[Step] = []
    position = 0
    while position < len(text):
        match = _STEP.match(text, position)
        if match is None or match.end() == position:
            raise ValueError(f"unrecognized column definition {json.dumps(text)}")
        steps.append(_step(match))
        position = match.end()
    return steps


def find(document: Any, path: list[Step]) -> list[Any]:
    """Return all values that the path matches."""
    found = [document]
    for step in path:
        found = [value for parent in found for value in step(parent)]
    return found


def _step(match: re.Match[str]) -> Step:
    if match["tested"] is not None:
        return _filter(match["tested"], match["operator"], match["operand"])
    name = match["key"] if match["key"] is not None else match["name"]
    if name is not None:
        plain = re.sub(r"\\(.)", r"\1", name)
        return lambda value: [value[plain]] if isinstance(value, dict) and plain in value else []
    if match["start"] or match["end"] or match["colon"]:
        start, end = (int(match[side]) if match[side] else None for side in ("start", "end"))
        if not match["colon"]:
            assert start is not None
            end = start + 1 or None
        return lambda value: value[start:end] if isinstance(value, list) else []
    return lambda value: list(value.values()) if isinstance(value, dict) else value if isinstance(value, list) else []


def _filter(tested: str, comparison: str | None, operand: str | None) -> Step:
    path = parse_path(tested)

    def holds(entry: Any) -> bool:
        found = find(entry, path)
        if comparison is None or not found:
            return bool(found)
        try:
            return bool(_OPERATORS[comparison](found[0], wanted))
        except TypeError:
            return False

    wanted = None if operand is None else _literal(operand)
    return lambda value: [entry for entry in value if holds(entry)] if isinstance(value, list) else []


def _literal(text: str) -> Any:
    return text[1:-1] if text[:1] == "'" else json.loads(text)


_TYPES: dict[str | None, Any] = {
    "integer": (int, float),
    "number": (int, float),
    "boolean": bool,
    "string": str,
    "date": str,
}


def custom_printer(columns: tuple[dict[str, Any], ...]) -> Printer:
    """Return the printer for a definition's ``additionalPrinterColumns``."""
    if not columns:
        return Printer("v1", (NAME, AGE._replace(type="date")), _name_and_age)
    paths = [(column.get("type"), _path(column)) for column in columns]

    def cells(obj: Object, ages: Ages) -> Cells:
        return [name_of(obj), *(_cell(find(obj, path), kind, ages) for kind, path in paths)]

    return Printer("v1", (NAME, *map(_column, columns)), cells)


def _column(column: dict[str, Any]) -> PrinterColumn:
    return PrinterColumn(
        column.get("name") or "",
        column.get("type") or "",
        column.get("format") or "",
        column.get("description") or "",
        column.get("priority") or 0,
    )


def _path(column: dict[str, Any]) -> list[Step]:
    """Parse a column's JSONPath. An invalid path matches nothing."""
    try:
        return parse_path(column.get("jsonPath") or "")
    except ValueError:
        return [lambda value: []]


def _name_and_age(obj: Object, ages: Ages) -> Cells:
    return [name_of(obj), ages.since(obj["metadata"].get("creationTimestamp"))]


def _cell(found: list[Any], kind: str | None, ages: Ages) -> Any:
    """Return the first match if it has the column's type."""
    value = found[0] if found else None
    if value is None:
        return None
    if kind == "string":
        return value if isinstance(value, str) else json.dumps(value, separators=(",", ":"))
    if not isinstance(value, _TYPES.get(kind, ())) or (isinstance(value, bool) and kind != "boolean"):
        return None
    if kind == "date":
        try:
            return ages.since(value)
        except ValueError:
            return "<invalid>"
    return int(value) if kind == "integer" else value
