"""Wall-clock limits on the runs of a candidate policy, for ``Objective``, ``tune`` and ``benchmark``."""

from __future__ import annotations

from ksched.common.times import parse_duration
from ksched.errors import InputError
from ksched.units import SECOND

_MAX_S = 7 * 86_400


def parse_time_limit(limit: str | float, where: str | None = None) -> float:
    """Convert a duration or a number to seconds; raise InputError if it is out of range."""
    hint = 'write the time limit as "10s" or "5m"'
    try:
        seconds = parse_duration(str(limit), bare_seconds=True) / SECOND
    except ValueError as error:
        raise InputError(str(error), where=where, hint=hint) from None
    if not 0 < seconds <= _MAX_S:
        raise InputError("expected a time limit above 0 and up to 7d", where=where, hint=hint)
    return seconds
