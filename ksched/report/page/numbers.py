"""Format numbers, intervals, p-values, lists and titles."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from ksched.report.metrics.registry import COUNTED

MINUS = "\N{MINUS SIGN}"
NOTHING = "\N{EN DASH}"
FEW = 0.01
"""Changes below this many percent are reported only as being below it."""
MIN_P = 0.001
_TIME_UNITS = ((86_400.0 * 2, 86_400.0, "d"), (7_200.0, 3_600.0, "h"), (120.0, 60.0, "min"), (1.0, 1.0, "s"))
_THOUSANDTHS = {"kWh": "Wh", "kW": "W", "kg": "g"}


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
        """Format as "+1.3 s"; percentages use percentage points, since "2 % more" would be ambiguous."""
        suffix = " pp" if self.suffix == "%" else self.suffix
        return f"{self.signed(value)}{suffix}" if not math.isnan(value) else NOTHING


class Change(NamedTuple):
    """A change with its 95% confidence interval, if it has one: in percent, or else in the metric's unit."""

    size: float
    low: float = math.nan
    high: float = math.nan
    is_relative: bool = False


def scale(unit: str, *magnitudes: float) -> Scale:
    """Return the scale for numbers of a unit around these magnitudes."""
    size = max((abs(m) for m in magnitudes if not math.isnan(m)), default=0.0)
    if unit == "s":
        if 0 < size < 1:
            return Scale(0.001, _digits(size / 0.001), " ms")
        factor, suffix = next(((f, s) for least, f, s in _TIME_UNITS if size >= least), (1.0, "s"))
        return Scale(factor, _digits(size / factor), f" {suffix}")
    if unit in _THOUSANDTHS and 0 < size < 1:
        return Scale(0.001, _digits(size / 0.001), f" {_THOUSANDTHS[unit]}")
    if unit == "%":
        return Scale(1.0, 2 if size < 1 else 1, "%")
    if unit in COUNTED:
        whole = all(m == round(m) for m in magnitudes if not math.isnan(m))
        return Scale(1.0, 0 if whole or size >= 1000 else 1, "")
    if unit == "money":  # in the currency of the prices, whatever that is
        return Scale(1.0, 2, "")
    return Scale(1.0, _digits(size), f" {unit}" if unit else "")


def _digits(size: float) -> int:
    return 0 if size >= 1000 else 1 if size >= 10 else 2


def p_text(p: float) -> str:
    """Format as 0.012, or < 0.001; "" if there was no test."""
    return "" if math.isnan(p) else f"< {MIN_P}" if p < MIN_P else f"{p:.3f}"


def shared_scale(unit: str, values: Iterable[float]) -> Scale:
    """Choose one unit and number of decimals for a column, so that its small values stay readable."""
    sizes = [abs(value) for value in values if value and not math.isnan(value)]
    chosen = scale(unit, *sizes)
    if not sizes or unit in COUNTED:
        return chosen
    if unit == "s" and max(sizes) >= 1:
        chosen = scale(unit, max(min(sizes), max(sizes) / 100, 1.0))
        chosen = replace(chosen, digits=_digits(max(sizes) / chosen.factor))
    return _resolving(chosen, min(sizes) / 5, 3)


def in_unit_of(other: Scale, values: Iterable[float]) -> Scale:
    """Choose the decimals for some values in the unit of another scale."""
    sizes = [abs(value) for value in values if value and not math.isnan(value)]
    if not sizes:
        return other
    return _resolving(replace(other, digits=_digits(max(sizes) / other.factor)), min(sizes) / 5, 6)


def pair_scale(unit: str, value: float, other: float) -> Scale:
    """Choose a scale on which two values differ visibly, and neither is rounded to zero."""
    chosen = shared_scale(unit, [value, other])
    for number in (value, other):
        chosen = _resolving(chosen, number, 3)
    return separating(chosen, value, other)


def separating(chosen: Scale, value: float, other: float) -> Scale:
    """Add decimals until two values differ visibly."""
    while chosen.digits < 6 and value != other and chosen.plain(value) == chosen.plain(other):
        chosen = replace(chosen, digits=chosen.digits + 1)
    return chosen


def rounds_away(value: float, other: float) -> bool:
    """Return whether two values are equal to three significant digits."""
    return float(f"{value:.3g}") == float(f"{other:.3g}")


def _resolving(chosen: Scale, value: float, most: int) -> Scale:
    """Add decimals, up to ``most``, until ``value`` does not round to zero."""
    while chosen.digits < most and value and not round(value / chosen.factor, chosen.digits):
        chosen = replace(chosen, digits=chosen.digits + 1)
    return chosen


def has_typical(row: Mapping[Any, Any]) -> bool:
    """Return whether a row has a typical change to show: one with an interval."""
    return not math.isnan(row["typical_lo"])


def shown_change(row: Mapping[Any, Any]) -> Change:
    """Return the typical change of a row, or otherwise the difference of the means without an interval."""
    if has_typical(row):
        return Change(row["typical"], row["typical_lo"], row["typical_hi"], bool(row["typical_is_relative"]))
    relative = row["unit"] != "%" and not math.isnan(row["relative"])
    return Change(row["relative" if relative else "diff"], is_relative=relative)


def change_text(change: Change, shown: Scale) -> str:
    """Format the size of a change: "−72.2%". If it is absolute, it has the unit of ``shown``."""
    chosen = Scale(1.0, 1, "%") if change.is_relative else shown
    # A number printed as 0 would hide its sign, so it gets more decimals, unless none would show it.
    if round(change.size / chosen.factor, 6):
        chosen = _resolving(chosen, change.size, 6)
    return f"{chosen.signed(change.size)}%" if change.is_relative else chosen.difference(change.size)


def size_text(change: Change, unit: str) -> str:
    """Format the size of a change for a sentence, without its sign: "65%", "0.8 pp" or "12.0 s"."""
    size = abs(change.size)
    if not change.is_relative and unit != "%":
        return _resolving(scale(unit, size), size, 6).value(size)
    suffix = "%" if change.is_relative else " pp"
    if size < FEW:
        return f"under {FEW:g}{suffix}"
    return _percent_scale(change.size).plain(size) + suffix


def range_text(change: Change, unit: str, *, signed: bool = True) -> str:
    """Format the interval of a change for a sentence: "−86 to −56%", or without signs "56 to 86%"."""
    low, high = change.low, change.high
    if not signed:
        low, high = sorted((abs(low), abs(high)))
    first, last = range_scales(change._replace(low=low, high=high), unit)
    if signed:
        return f"{first.signed(low)} to {last.signed(high)}{last.suffix}"
    if first.plain(low) == last.plain(high):
        return last.value(high)
    return f"{first.plain(low)} to {last.value(high)}"


def range_scales(change: Change, unit: str) -> tuple[Scale, Scale]:
    """Choose the scales of both ends of an interval. The second has their unit."""
    if change.is_relative or unit == "%":
        suffix = "%" if change.is_relative else " pp"
        return _percent_scale(change.low), replace(_percent_scale(change.high), suffix=suffix)
    shared = shared_scale(unit, [change.low, change.high])
    return shared, shared


def _percent_scale(percent: float) -> Scale:
    """Choose two or three digits. A decrease is never rounded to 100, which would imply that nothing is left."""
    size = round(abs(percent), 9)
    digits = 0 if size >= 10 else 1 if size >= 1 else 2
    while digits < 6 and size < 100 <= round(size, digits):
        digits += 1
    return _resolving(Scale(1.0, digits, ""), size, 6)


def with_unit(title: str, unit: str) -> str:
    """Add a unit to a title, unless the title names it."""
    return title if not unit or unit in title.lower().split() else f"{title} ({unit})"


def listed(items: Sequence[str]) -> str:
    """Join as "a, b and c"."""
    return items[0] if len(items) == 1 else f"{', '.join(items[:-1])} and {items[-1]}"


def capitalised(text: str) -> str:
    """Capitalise the first letter only: "cpu" becomes "Cpu", "CPU" stays."""
    return text[:1].upper() + text[1:]
