"""Duration parsing and timestamp formatting."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any

from ksched.units import HOUR, MICROSECOND, MILLISECOND, MINUTE, SECOND

EPOCH = "2025-01-01T00:00:00Z"
"""The date of virtual time 0. Any date would do; results never show it."""
_EPOCH = datetime.fromisoformat(EPOCH)
DATE_FORMAT = "%Y-%m-%dT%H:%M:%SZ"

_GO_UNITS = {"ns": 1, "ms": MILLISECOND, "s": SECOND, "m": MINUTE, "h": HOUR}
_GO_UNITS |= dict.fromkeys(("us", "\N{MICRO SIGN}s", "\N{GREEK SMALL LETTER MU}s"), MICROSECOND)
_UNITS = _GO_UNITS | {"min": MINUTE, "d": 24 * HOUR, "w": 7 * 24 * HOUR}
_NUMBER = r"(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)"
_PART = re.compile(rf"({_NUMBER}(?:e[-+]?[0-9]{{1,2}})?)(?![0-9.])\s*([^\W\d]*)\s*")
_GO_DURATION = re.compile(rf"[-+]?(?:0|(?:{_NUMBER}(?:{'|'.join(_GO_UNITS)}))+)")


def parse_duration(value: object, *, bare_seconds: bool = False) -> int:
    """Convert a duration such as ``250ms``, ``1.5 h`` or ``1d12h`` to nanoseconds.

    Args:
        value: Text with the units ns, us, ms, s, m or min, h, d and w in either case, or an int of nanoseconds.
        bare_seconds: Read a number without a unit in the text as seconds instead of rejecting it.

    Raises:
        ValueError: The value is negative or not a duration.
    """
    if isinstance(value, int) and not isinstance(value, bool):
        if value < 0:
            raise ValueError(f"a duration must not be negative, got {value}")
        return value
    text = value.strip().lower().removeprefix("+") if isinstance(value, str) else ""
    units = _UNITS | {"": SECOND} if bare_seconds or text == "0" else _UNITS
    total, end = 0, 0
    while (part := _PART.match(text, end)) and part[2] in units:
        numerator, denominator = Decimal(part[1]).as_integer_ratio()
        total += numerator * units[part[2]] // denominator
        end = part.end()
    if not text or end != len(text):
        raise ValueError(f"{value!r} is not a duration: write a number with a unit, for example 5ms, 1.5s or 2m")
    return total


def parse_go_duration(text: str, *, signed: bool = False) -> int:
    """Convert a Kubernetes field to nanoseconds, accepting only the grammar of Go's ``time.ParseDuration``."""
    negative = text.startswith("-")
    if not _GO_DURATION.fullmatch(text) or (negative and not signed):
        raise ValueError(f"{text!r} is not a duration such as 5s or 500ms")
    return -parse_duration(text[1:]) if negative else parse_duration(text)


def format_timestamp(moment: datetime, *, micro: bool = False) -> str:
    """Format a time as RFC 3339, to seconds or microseconds. A time without a zone counts as UTC."""
    text = moment.isoformat(timespec="microseconds" if micro else "seconds")
    return text if moment.utcoffset() else text.removesuffix("+00:00") + "Z"


def unix_timestamp(seconds: float, *, micro: bool = False) -> str:
    """Format Unix seconds as RFC 3339."""
    return format_timestamp(datetime.fromtimestamp(seconds, UTC), micro=micro)


def virtual_time(timestamp: str, epoch: datetime = _EPOCH) -> int:
    """Convert an object's timestamp to nanoseconds since the start, in whole seconds."""
    return int((datetime.fromisoformat(timestamp) - epoch).total_seconds()) * SECOND


def replay_horizon_us(replay: Mapping[str, Any]) -> int | None:
    """Return the time at which the stored options of a replay end it, if they set one."""
    horizon_ns = replay.get("horizon")
    return None if horizon_ns is None else int(horizon_ns) // 1000
