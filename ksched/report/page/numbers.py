"""Format numbers, intervals, p-values, lists and titles."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

MINUS = "\N{MINUS SIGN}"
NOTHING = "\N{EN DASH}"
COUNTED = ("pods", "jobs", "nodes", "groups")
"""Countable units ("fewer", not "less"), printed without a unit suffix."""
_TIME_UNITS = ((86_400.0 * 2, 86_400.0, "d"), (7_200.0, 3_600.0, "h"), (120.0, 60.0, "min"), (1.0, 1.0, "s"))


@dataclass(frozen=True)
class Scale:
    """The number format of one row: divided by ``factor``, with ``digits`` decimals, followed by ``suffix``.

    All numbers of a row share one scale, so that they can be compared by eye.
    """

    factor: float
    digits: int
    suffix: str

    def plain(self, value: float) -> str:
        """Format as "1,931.4", or as an en dash if undefined."""
        if math.isnan(value):
            return NOTHING
        text = f"{abs(value) / self.factor:,.{self.digits}f}"
        return f"{MINUS}{text}" if value < 0 and text.strip("0.,") else text

    def signed(self, value: float) -> str:
        """Format as "+1.3" or with a true minus sign; zero has no sign."""
        text = self.plain(value)
        return f"+{text}" if value > 0 and text.strip("0.,") else text

    def value(self, value: float) -> str:
        """Format with the unit: "1,931.4 s"."""
        return f"{self.plain(value)}{self.suffix}" if not math.isnan(value) else NOTHING

    def difference(self, value: float) -> str:
        """Format as "+1.3 s"; percentages use points, since "2 % more" would be ambiguous."""
        suffix = " points" if self.suffix == " %" else self.suffix
        return f"{self.signed(value)}{suffix}" if not math.isnan(value) else NOTHING

    def interval(self, low: float, high: float) -> str:
        """Format as [−1.9, −0.7], or nothing when there is no interval."""
        return "" if math.isnan(low) else f"[{self.signed(low)}, {self.signed(high)}]"


def scale(unit: str, *magnitudes: float) -> Scale:
    """Return the scale for numbers of a unit around these magnitudes."""
    size = max((abs(m) for m in magnitudes if not math.isnan(m)), default=0.0)
    if unit == "s":
        if 0 < size < 1:
            return Scale(0.001, _digits(size / 0.001), " ms")
        factor, suffix = next(((f, s) for least, f, s in _TIME_UNITS if size >= least), (1.0, "s"))
        return Scale(factor, _digits(size / factor), f" {suffix}")
    if unit == "%":
        return Scale(1.0, 2 if size < 1 else 1, " %")
    if unit in COUNTED:
        whole = all(m == round(m) for m in magnitudes if not math.isnan(m))
        return Scale(1.0, 0 if whole or size >= 1000 else 1, "")
    if unit == "money":  # in the currency of the prices, whatever that is
        return Scale(1.0, 2, "")
    return Scale(1.0, _digits(size), f" {unit}" if unit else "")


def _digits(size: float) -> int:
    return 0 if size >= 1000 else 1 if size >= 10 else 2


def row_scale(row: Mapping[str, Any]) -> Scale:
    """Return the scale of one row of the comparison."""
    return scale(str(row["unit"]), row["value"], row["baseline"])


def p_text(p: float) -> str:
    """Format as 0.012, or < 0.001."""
    return NOTHING if math.isnan(p) else "< 0.001" if p < 0.001 else f"{p:.3f}"


def change(row: Mapping[str, Any]) -> str:
    """Format a difference with its interval: relative if unambiguous, otherwise absolute."""
    least = -math.inf
    # A ratio whose denominator may be zero has no interval; the difference itself has.
    unbounded = math.isnan(row["relative_lo"]) and not math.isnan(row["lo"])
    if row["unit"] == "%" or math.isnan(row["relative"]) or unbounded:
        lo, hi, diff, chosen = row["lo"], row["hi"], row["diff"], row_scale(row)
        if row["unit"] == "%":
            chosen = Scale(1.0, _fine_digits(diff, lo, hi), " %")
        elif row["unit"] == "s":
            least = -row["baseline"]
        text = chosen.difference(diff)
    else:
        lo, hi, diff, least = row["relative_lo"], row["relative_hi"], row["relative"], -100.0
        chosen = Scale(1.0, _fine_digits(diff, lo, hi), "")
        text = f"{chosen.signed(diff)} %"
    if diff != 0 and not chosen.plain(diff).strip(f"0.,{MINUS}"):
        text = text.replace(chosen.plain(diff), f"{'+' if diff > 0 else MINUS}<0.001", 1)
    if lo < least and min(row["value"], row["baseline"]) >= 0:
        # No time and no number of pods falls by more than all of it.
        if hi >= 0:
            return f"{text} [{row['n']} seeds: no useful interval]"
        lo = least
    interval = chosen.interval(lo, hi)
    return f"{text} {interval}" if interval else text


def _fine_digits(*numbers: float) -> int:
    """Choose enough decimals that a small percentage does not round to zero."""
    size = max((abs(x) for x in numbers if not math.isnan(x)), default=0.0)
    return 1 if size >= 1 or size == 0 else 2 if size >= 0.1 else 3


def listed(items: Sequence[str]) -> str:
    """Join as "a, b and c"."""
    return items[0] if len(items) == 1 else f"{', '.join(items[:-1])} and {items[-1]}"


def capitalised(text: str) -> str:
    """Capitalise the first letter only: "cpu" becomes "Cpu", "CPU" stays."""
    return text[:1].upper() + text[1:]
