"""Durations in nanoseconds, the unit of virtual time, and the units in which people read resources."""

from __future__ import annotations

from typing import Final, NamedTuple

MICROSECOND: Final = 1_000
MILLISECOND: Final = 1_000_000
SECOND: Final = 1_000_000_000
MINUTE: Final = 60 * SECOND
HOUR: Final = 60 * MINUTE

US_PER_HOUR: Final = HOUR // MICROSECOND
"""Traces and result tables store microseconds."""

MILLIWATTS: Final = 1000
"""In a watt. Power is summed in integers, so that a sum does not depend on the order, and returns to exactly 0."""


class ResourceUnit(NamedTuple):
    """A unit. Its ``size`` is in the steps in which amounts are stored: millicores, bytes or thousandths of a GPU."""

    size: int
    name: str


RESOURCE_UNITS: Final = {
    "cpu": ResourceUnit(1000, "cores"),
    "memory": ResourceUnit(2**30, "GiB"),
    "disk": ResourceUnit(2**30, "GiB"),
    "gpu": ResourceUnit(1000, "GPUs"),
    "pods": ResourceUnit(1, "pods"),
}
