"""Columns, printers, and the formatting that several cells share."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Any, NamedTuple

_MINUTE = 60
_HOUR = 60 * _MINUTE
_DAY = 24 * _HOUR
_YEAR = 365 * _DAY


_UNITS = {"s": 1, "m": _MINUTE, "h": _HOUR, "d": _DAY, "y": _YEAR}
_SHOWN = {
    2 * _MINUTE: "s",
    10 * _MINUTE: "ms",
    3 * _HOUR: "m",
    8 * _HOUR: "hm",
    2 * _DAY: "h",
    8 * _DAY: "dh",
    2 * _YEAR: "d",
    8 * _YEAR: "yd",
}
"""The one or two units of a duration below each bound."""


def human_duration(seconds: int) -> str:
    """Format a duration like apimachinery's duration.HumanDuration: ``45s``, ``3m20s``, ``7d``."""
    if seconds < -1:
        return "<invalid>"
    units = next((units for bound, units in _SHOWN.items() if seconds < bound), "y")
    large, rest = divmod(max(seconds, 0), _UNITS[units[0]])
    small = rest // _UNITS[units[-1]]
    return f"{large}{units[0]}" + (f"{small}{units[-1]}" if small else "")


class Ages:
    """Formatter of ages relative to one timestamp."""

    def __init__(self, now: str) -> None:
        self._now = datetime.fromisoformat(now)

    def since(self, timestamp: str | None) -> str:
        """Format the time elapsed since ``timestamp``."""
        if not timestamp:
            return "<unknown>"
        return human_duration(int((self._now - datetime.fromisoformat(timestamp)).total_seconds()))


def between(start: str, end: str) -> str:
    """Format the time between two timestamps."""
    return human_duration(int((datetime.fromisoformat(end) - datetime.fromisoformat(start)).total_seconds()))


NONE = "<none>"


def at(obj: Any, path: str) -> Any:
    """Return the value at a dotted path such as ``spec.template.metadata``, or None."""
    for name in path.split("."):
        if not isinstance(obj, Mapping):
            return None
        obj = obj.get(name)
    return obj


def count(obj: Any, path: str) -> int:
    """Return the number at a path, 0 if there is none."""
    return at(obj, path) or 0


def name_of(obj: Mapping[str, Any]) -> str:
    """Return the object's name; the object of a bookmark has none."""
    return obj["metadata"].get("name") or ""


def selector(given: Mapping[str, Any] | None) -> str:
    """Format a label selector as text, "" if it selects everything or nothing."""
    if given is None:
        return ""
    rules = [(key, f"{key}={value}") for key, value in (given.get("matchLabels") or {}).items()]
    rules += [(rule["key"], _rule(rule)) for rule in given.get("matchExpressions") or ()]
    return ",".join(text for _, text in sorted(rules, key=lambda rule: rule[0]))


def _rule(rule: Mapping[str, Any]) -> str:
    key, operator = rule["key"], rule["operator"]
    if operator == "Exists":
        return str(key)
    if operator == "DoesNotExist":
        return f"!{key}"
    return f"{key} {operator.lower()} ({','.join(sorted(rule.get('values') or ()))})"


def condition(obj: Mapping[str, Any], kind: str) -> Mapping[str, Any] | None:
    """Return the condition of this type in an object's status."""
    return next((found for found in at(obj, "status.conditions") or () if found.get("type") == kind), None)


def holds(obj: Mapping[str, Any], kind: str) -> bool:
    """Return whether this condition is true."""
    found = condition(obj, kind)
    return found is not None and found.get("status") == "True"


Object = dict[str, Any]
Cells = list[Any]
Printed = list[tuple[Object, Cells]]


class PrinterColumn(NamedTuple):
    """A table column. Columns with ``priority`` 1 appear only in wide output."""

    name: str
    type: str = "string"
    format: str = ""
    description: str = ""
    priority: int = 0


NAME = PrinterColumn("Name", format="name")
AGE = PrinterColumn("Age")
CREATED_AT = PrinterColumn("Created At", "date")


class Printer(NamedTuple):
    """The columns of one kind, and the function that returns the cells of an object of ``api_version``."""

    api_version: str
    columns: tuple[PrinterColumn, ...]
    cells: Callable[[Object, Ages], Cells]


def _name_and_time(obj: Object, ages: Ages) -> Cells:
    return [name_of(obj), obj["metadata"].get("creationTimestamp") or "0001-01-01T00:00:00Z"]


BY_NAME_ALONE = Printer("v1", (NAME, CREATED_AT), _name_and_time)
"""The fallback for kinds without an upstream printer."""
