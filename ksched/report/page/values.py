"""The values that a table holds: texts, numbers with their units, and phrases that are made of these.

``str(value)`` rounds a value for the page, the terminal and LaTeX, while a spreadsheet gets its plain numbers.
No code turns a formatted number back into a value.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from ksched.report.page.numbers import NOTHING, Change, Scale, change_text, range_scales


@dataclass(frozen=True)
class Amount:
    """A number in its ``unit``, and the function that formats it for a reader. NaN is a missing number."""

    number: float
    unit: str
    format: Callable[[float], str] = field(compare=False)

    def __str__(self) -> str:
        return self.format(self.number)


@dataclass(frozen=True)
class Phrase:
    """Values that a reader sees as one text: ``pattern`` has a ``{}`` for each of the first ``parts``.

    In a spreadsheet, every part is a column with its name. The part named "" stands for the whole phrase.
    """

    pattern: str
    parts: Mapping[str, Value]

    def __str__(self) -> str:
        return self.pattern.format(*self.parts.values())


Value = str | Amount | Phrase
"""A ``str`` is a name or other words, never a formatted number."""
MISSING = Amount(math.nan, "", lambda _: NOTHING)


def percent(share: float) -> Amount:
    """Express a share of 1 in percent, which a reader sees without decimals."""
    return Amount(100 * share, "%", "{:.0f}%".format)


def delta(change: Change, unit: str, shown: Scale) -> Amount:
    """Return the size of the change of a metric that is measured in ``unit``."""
    return Amount(change.size, _unit_of(change, unit), lambda _: change_text(change, shown))


def interval(change: Change, unit: str) -> Phrase:
    """Return the confidence interval of such a change."""
    first, last = range_scales(change, unit)
    low = Amount(change.low, _unit_of(change, unit), first.signed)
    high = Amount(change.high, _unit_of(change, unit), lambda high: last.signed(high) + last.suffix)
    return Phrase("{} to {}", {"low": low, "high": high})


def _unit_of(change: Change, unit: str) -> str:
    if change.is_relative:
        return "%"
    # "2% more" would be ambiguous for a metric that is itself a percentage.
    return "pp" if unit == "%" else unit
