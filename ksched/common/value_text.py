"""Write the values of a trace for a reader: amounts, dates and durations, each in the unit that suits it."""

from __future__ import annotations

import numpy as np
import pandas as pd

from ksched.units import MICROSECOND, SECOND

_US_PER_S = SECOND // MICROSECOND

_DURATIONS = ((2 * 86400, 86400, "days"), (2 * 3600, 3600, "h"), (120, 60, "min"), (0, 1, "s"))
_SIZES = ((2**40, "TiB"), (2**30, "GiB"), (2**20, "MiB"), (2**10, "KiB"), (1, "bytes"))


def amount_text(kind: str, value: float) -> str:
    """Write millicores, bytes, GPUs, seconds or watts with their unit."""
    if kind == "duration":
        return duration_text(value * _US_PER_S)
    if kind == "power":
        return f"{number_text(value)} W"
    if kind == "memory":
        size, unit = next((step for step in _SIZES if value >= step[0]), _SIZES[-1])
        return f"{number_text(value / size)} {unit}"
    amount, noun = (value / 1000, "core") if kind == "cpu" else (value, "GPU")
    return f"{number_text(amount)} {noun}{'' if amount == 1 else 's'}"


def date_text(unix_us: int, zone: str | None) -> str:
    """Write a Unix time as a date in a zone, by default UTC."""
    moment = pd.Timestamp(np.datetime64(unix_us, "us"), tz="UTC")
    if moment.year > 9999:  # a wrong unit leads here, and time zones are not defined that late
        return f"year {moment.year}"
    return moment.tz_convert(zone or "UTC").strftime("%Y-%m-%d %H:%M:%S")


def duration_text(microseconds: float) -> str:
    """Write a duration in the unit that suits it."""
    seconds = float(microseconds) / _US_PER_S
    _, size, unit = next((step for step in _DURATIONS if seconds >= step[0]), _DURATIONS[-1])
    return f"{number_text(seconds / size)} {unit}"


def number_text(value: float) -> str:
    """Write a number with three digits, or as a whole number."""
    return f"{value:,.0f}" if value >= 100 else np.format_float_positional(value, 3, fractional=False, trim="-")
