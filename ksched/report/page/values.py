"""The values that a table holds.

Each is data first. ``str(value)`` rounds it for the page, the terminal and LaTeX, and ``value.fields()`` gives the
plain numbers for a spreadsheet. No code turns a formatted number back into a value.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import NamedTuple, Protocol

from ksched.report.page.numbers import Change, Scale, change_text, p_text, range_text


class Field(NamedTuple):
    """One cell of a spreadsheet: a number in its unit, or a text. ``part`` tells the fields of one value apart."""

    content: float | str
    unit: str = ""
    part: str = ""


class Value(Protocol):
    """Something that a table shows."""

    def __str__(self) -> str:
        """Format the value for a reader."""

    def fields(self) -> list[Field]:
        """Return the value's unrounded parts."""


@dataclass(frozen=True)
class Words:
    """A text, such as a name or a verdict. It stays text even if it resembles a number or a date."""

    text: str

    def __str__(self) -> str:
        return self.text

    def fields(self) -> list[Field]:
        """Return the text."""
        return [Field(self.text)]


@dataclass(frozen=True)
class Quantity:
    """A number in its ``unit``, and the scale on which a reader sees it. NaN is a missing number."""

    number: float
    unit: str
    shown: Scale

    def __str__(self) -> str:
        return self.shown.value(self.number)

    def fields(self) -> list[Field]:
        """Return the number in its own unit, whichever unit the page shows."""
        return [Field(self.number, self.unit)]


@dataclass(frozen=True)
class Delta:
    """The change of a metric that is measured in ``unit``."""

    change: Change
    unit: str
    shown: Scale

    def __str__(self) -> str:
        return change_text(self.change, self.shown)

    def fields(self) -> list[Field]:
        """Return the size of the change."""
        return [Field(self.change.size, _unit_of_change(self.change, self.unit))]


@dataclass(frozen=True)
class Interval:
    """The confidence interval of the change of a metric that is measured in ``unit``."""

    change: Change
    unit: str

    def __str__(self) -> str:
        return range_text(self.change, self.unit)

    def fields(self) -> list[Field]:
        """Return both ends."""
        unit = _unit_of_change(self.change, self.unit)
        return [Field(self.change.low, unit, "low"), Field(self.change.high, unit, "high")]


def _unit_of_change(change: Change, unit: str) -> str:
    if change.is_relative:
        return "%"
    # "2% more" would be ambiguous for a metric that is itself a percentage.
    return "pp" if unit == "%" else unit


@dataclass(frozen=True)
class Tally:
    """In how many replicates a policy is better, tied and worse; or higher and lower, if neither is better."""

    wins: int
    ties: int
    losses: int
    has_direction: bool = True

    def __str__(self) -> str:
        if self.has_direction:
            return f"{self.wins}/{self.ties}/{self.losses}"
        return f"{self.wins} higher, {self.losses} lower"

    def fields(self) -> list[Field]:
        """Return the three counts."""
        parts = ("better", "tied", "worse") if self.has_direction else ("higher", "tied", "lower")
        counts = (self.wins, self.ties, self.losses)
        return [Field(count, part=part) for count, part in zip(counts, parts, strict=True)]


@dataclass(frozen=True)
class Probability:
    """A p-value; NaN if there was no test."""

    p: float

    def __str__(self) -> str:
        return "" if math.isnan(self.p) else p_text(self.p)

    def fields(self) -> list[Field]:
        """Return the p-value."""
        return [Field(self.p)]
