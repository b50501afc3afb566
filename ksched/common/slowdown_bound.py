"""The bound of bounded slowdown: the least run time by which a job's completion time is divided.

Without it, a few jobs that end at once would dominate the mean.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

from ksched.common.times import parse_duration
from ksched.errors import InputError
from ksched.units import SECOND

KEY = "slowdown_bound"
USUAL_BOUND_S = 10
"""That of the literature on batch scheduling (Feitelson)."""
_UNITS = ((1, "s"), (1e-3, "ms"), (1e-6, "us"))


def suitable_bound_s(median_run_s: float) -> float:
    """Return the usual bound, or the largest power of ten that leaves at least half of the jobs unbounded."""
    return min(USUAL_BOUND_S, 10.0 ** math.floor(math.log10(median_run_s)))


def parse_bound_s(written: object) -> float:
    """Convert a value of the key to seconds. Raise ValueError unless it is a positive duration."""
    if not isinstance(written, str):
        raise ValueError(f"{written} has no unit: write for example 1s or 100ms")
    bound_ns = parse_duration(written)
    if not bound_ns:
        raise ValueError("the bound must be above 0; for nearly none, write 1us")
    return bound_ns / SECOND


def bound_text(bound_s: float) -> str:
    """Format a bound, such as "100 ms"."""
    size, unit = next((step for step in _UNITS if bound_s >= step[0]), _UNITS[-1])
    return f"{bound_s / size:g} {unit}"


def bound_of(experiment: Mapping[str, Any], axes: Mapping[str, str]) -> float:
    """Return the bound in seconds for the cell ``axes`` of an experiment whose defaults have been filled in."""
    written = experiment.get(KEY)
    for entry in experiment.get("only_for") or ():
        if written is None and entry["where"].items() <= axes.items():
            written = entry.get(KEY)
    if written is None:
        return USUAL_BOUND_S
    try:
        return parse_bound_s(written)
    except ValueError as error:
        raise InputError(str(error), where=KEY) from None
