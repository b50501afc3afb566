"""CronJob schedules: five crontab fields or a descriptor such as ``@hourly`` (github.com/robfig/cron, v3)."""

from __future__ import annotations

import re
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo

from ksched.common.times import parse_go_duration


class _Unit(NamedTuple):
    """The range of a crontab field and the names of its values."""

    first: int
    last: int
    names: tuple[str, ...] = ()


_MONTHS: Final = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
_DAYS: Final = ("sun", "mon", "tue", "wed", "thu", "fri", "sat")
_UNITS: Final = (_Unit(0, 59), _Unit(0, 23), _Unit(1, 31), _Unit(1, 12, _MONTHS), _Unit(0, 6, _DAYS))
_NAMED: Final = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
}


class Schedule(NamedTuple):
    """The minutes, hours, days, months and weekdays at which something happens.

    A day must be in both ``days`` and ``weekdays``, but with ``either`` one of them is enough.
    """

    minutes: frozenset[int]
    hours: frozenset[int]
    days: frozenset[int]
    months: frozenset[int]
    weekdays: frozenset[int]
    """0 is Sunday."""
    either: bool
    """Neither field of days has a ``*``."""


def parse_schedule(text: str) -> Schedule | None:
    """Parse a schedule; return None for ``@every``. Raise ValueError with upstream's message if malformed."""
    if text.startswith(("TZ=", "CRON_TZ=")):
        zone, space, rest = text.partition("=")[2].partition(" ")
        if not space:
            raise ValueError("invalid schedule format: runtime error: slice bounds out of range [:-1]")
        if not is_time_zone(zone):
            raise ValueError(f"provided bad location {zone}: unknown time zone {zone}")
        text = rest.strip()
    if text.startswith("@"):
        if text.startswith("@every "):
            _check_duration(text)
            return None
        if text not in _NAMED:
            raise ValueError(f"unrecognized descriptor: {text}")
        text = _NAMED[text]
    fields = text.split()
    if len(fields) != len(_UNITS):
        raise ValueError(f"expected exactly {len(_UNITS)} fields, found {len(fields)}: [{' '.join(fields)}]")
    minutes, hours, days, months, weekdays = (_numbers(field, unit) for field, unit in zip(fields, _UNITS, strict=True))
    either = not any(map(_has_star, (fields[2], fields[4])))
    return Schedule(minutes, hours, days, months, weekdays, either)


def _check_duration(text: str) -> None:
    duration = text.removeprefix("@every ")
    try:
        parse_go_duration(duration, signed=True)
    except ValueError:
        raise ValueError(f'failed to parse duration {text}: time: invalid duration "{duration}"') from None


def _numbers(field: str, unit: _Unit) -> frozenset[int]:
    found: set[int] = set()
    for part in filter(None, field.split(",")):
        found.update(_range(part, unit))
    return frozenset(found)


def _has_star(field: str) -> bool:
    """Return whether any part is ``*`` or ``?`` with a step of 1."""
    parts = (part.partition("/") for part in field.split(","))
    return any(bounds.split("-")[0] in ("*", "?") and int(step or 1) == 1 for bounds, _, step in parts)


def _range(text: str, unit: _Unit) -> range:
    """Parse ``*``, ``3`` or ``3-5``, with an optional step such as ``/2``."""
    bounds, *steps = text.split("/")
    low, *high = bounds.split("-")
    if low in ("*", "?"):
        first, last = unit.first, unit.last
    else:
        first = _number(low, unit)
        if len(high) > 1:
            raise ValueError(f"too many hyphens: {text}")
        last = _number(high[0], unit) if high else first
    if len(steps) > 1:
        raise ValueError(f"too many slashes: {text}")
    step = _integer(steps[0]) if steps else 1
    if steps and not high:
        last = unit.last
    if first < unit.first:
        raise ValueError(f"beginning of range ({first}) below minimum ({unit.first}): {text}")
    if last > unit.last:
        raise ValueError(f"end of range ({last}) above maximum ({unit.last}): {text}")
    if first > last:
        raise ValueError(f"beginning of range ({first}) beyond end of range ({last}): {text}")
    if step == 0:
        raise ValueError(f"step of range should be a positive number: {text}")
    return range(first, last + 1, step)


def _number(text: str, unit: _Unit) -> int:
    if text.lower() in unit.names:
        return unit.first + unit.names.index(text.lower())
    return _integer(text)


def _integer(text: str) -> int:
    if not re.fullmatch(r"[-+]?[0-9]+", text, re.ASCII):
        raise ValueError(f'failed to parse int from {text}: strconv.Atoi: parsing "{text}": invalid syntax')
    if len(text) > 18:
        raise ValueError(f'failed to parse int from {text}: strconv.Atoi: parsing "{text}": value out of range')
    if int(text) < 0:
        raise ValueError(f"negative number ({int(text)}) not allowed: {text}")
    return int(text)


def is_time_zone(name: str) -> bool:
    """Return whether the name is in the time zone database."""
    if name in ("", "UTC", "Local"):
        return True
    try:
        ZoneInfo(name)
    except (KeyError, ValueError, OSError):
        return False
    return True
