"""Format times, amounts and reasons, and measure text."""

from __future__ import annotations

import re
from collections.abc import Iterator

from ksched.objects.resources import shown
from ksched.units import HOUR, MINUTE, SECOND

_CLOCK = ((HOUR, "h"), (MINUTE, "m"), (SECOND, "s"))
_AVAILABLE = re.compile(r"^\d+/\d+ nodes are available: (.+?)\.(?: |$)")
_NARROW, _BROAD = frozenset(" .,:;'|!()[]ijlIrtf-/"), frozenset("mwMW@%")


def clock(ns: int) -> str:
    """Format a virtual time as kubectl writes ages: 0s, 50s, 5m50s, 1h."""
    parts, rest = [], ns
    for unit, letter in _CLOCK:
        count, rest = divmod(rest, unit)
        if count:
            parts.append(f"{count}{letter}")
    return "".join(parts) or "0s"


def amount(resource: str, value: int) -> str:
    """Format an amount with its resource: 4 cpu, 16Gi memory."""
    return f"{value / 1000:g} cpu" if resource == "cpu" else f"{shown(resource, value)} {resource}"


def reason(message: str) -> str:
    """Strip the node count and the preemption result from a scheduling failure message."""
    found = _AVAILABLE.match(message)
    return found[1] if found else message


def width(text: str, size: float = 11) -> float:
    """Return an upper bound on a text's width in pixels, over the usual fonts."""
    units = sum(0.4 if c in _NARROW else 0.98 if c in _BROAD else 0.72 if c.isupper() else 0.64 for c in text)
    return units * size


def wrapped(text: str, max_width: float) -> Iterator[str]:
    """Wrap text between words at ``max_width`` pixels."""
    line = ""
    for word in text.split():
        longer = f"{line} {word}".strip()
        if line and width(longer) > max_width:
            yield line
            longer = word
        line = longer
    yield line
