"""Durations in nanoseconds, the unit of virtual time."""

from __future__ import annotations

from typing import Final

NANOSECOND: Final = 1
MICROSECOND: Final = 1_000
MILLISECOND: Final = 1_000_000
SECOND: Final = 1_000_000_000
MINUTE: Final = 60 * SECOND
HOUR: Final = 60 * MINUTE

US_PER_HOUR: Final = HOUR // MICROSECOND
"""Traces and result tables store microseconds."""
