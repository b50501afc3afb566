"""Read usage and limits in millicores and bytes. A unit that the table does not state is checked against the requests.

A column that only its header suggested never stops an import: if it is invalid or ambiguous, a warning says why it is
not read.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

import numpy as np
import pyarrow.compute as pc

from ksched.common.csv_files import column_key
from ksched.errors import InputError
from ksched.traces.jobs.consistency import without_placeholders
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.cells import amounts, has_units
from ksched.traces.table_reader.factors import base_unit, split_factor, unit_size
from ksched.traces.table_reader.usage_headers import SOME_PERCENT, header_unit, share_base
from ksched.traces.table_reader.usual_columns import Taken
from ksched.traces.table_reader.vocabulary import LIMITS, SHARES, UNITS, USED

_OF_A_CORE = ("%", "percent")
_PLAUSIBLE = {"cpu_used": (1 / 500, 3), "cpu_limit": (0.5, 200), "memory_limit": (0.5, 200)}
_PLAUSIBLE["cpu_peak"] = (1 / 500, 10)
_PLAUSIBLE |= dict.fromkeys(("memory_used", "memory_peak"), (1 / 200, 3))
"""The range of a column's typical ratio to the requests."""
_LARGEST_FRACTION = 2
"""Shares that all stay below this may be fractions as well as percentages."""
_MAX_CORES = 16
"""Without requests, a typical usage above this is not believed to be in cores."""


class AmbiguousUsage(InputError):
    """The unit of a column of usage is unknown. A request of the resource ``lacked_request`` might settle it."""

    lacked_request: str | None = None


def read_measures(
    rows: TableRows, taken: dict[str, Taken], known: Mapping[str, Array], *, is_checked: bool = True
) -> dict[str, Array]:
    """Read the limits and usage among the columns ``taken``, which get the units that were applied.

    Args:
        rows: The table.
        taken: Its columns, and those of the requests.
        known: Each row's requests and, if another table has them, its limits.
        is_checked: False if a reader of a published format has stated the units.

    Raises:
        InputError: A column is invalid or ambiguous.
    """
    values: dict[str, Array] = {}
    for name, resource in (LIMITS | USED).items():
        if name not in taken:
            continue
        column = taken[name]
        if name == "cpu_peak" and column.is_guess:
            if "cpu_used" not in taken:  # the peak would be replayed in its place
                del taken[name]
                continue
            if header_unit(column) == header_unit(taken["cpu_used"]) and (values["cpu_used"] > 0).any():
                column = replace(column, unit=taken["cpu_used"].unit)
        measure = _Measure(rows, column, taken.get(resource), {**known, **values}, is_checked)
        values[name], taken[name] = measure.read()
    return values


class _Measure:
    """One column of usage or limits."""

    def __init__(
        self, rows: TableRows, column: Taken, request: Taken | None, known: Mapping[str, Array], is_checked: bool
    ) -> None:
        self._rows = without_placeholders(rows, {column.meaning.name: column}) if is_checked else rows
        self._column = column
        self._is_checked = is_checked
        self._resource = column.meaning.kind
        self._has_signs = column.meaning.name in USED and self._remove_percent_signs()
        self._is_percent = self._has_signs or column.unit == SOME_PERCENT
        unknown = np.broadcast_to(np.nan, len(rows))
        self._bases = {
            "request": known.get(self._resource, unknown),
            "limit": known.get(f"{self._resource}_limit", unknown),
            "core": np.broadcast_to(1000.0, len(rows)),
        }
        self._request_unit = request.unit if request and base_unit(request.unit) in UNITS[self._resource] else None
        if is_checked and not (self._bases["request"] > 0).any():  # a column without values is no evidence
            self._request_unit = None

    def read(self) -> tuple[Array, Taken]:
        """Return the amounts, and the column with its unit."""
        column = self._column
        if column.unit is None and not self._is_percent and not has_units(self._rows, column.column):
            column = replace(column, has_assumed_unit=self._is_checked and column.meaning.name in USED)
        unit = self._unit()
        if unit is not None and base_unit(unit) in SHARES:
            values = self._shares(unit)
            column = replace(column, unit=unit)
        else:
            values, column = amounts(self._rows, replace(column, unit=unit))
        if column.is_guess:  # the caller refuses those of other columns, or drops their rows
            self._rows.refuse(values < 0, column.column, "is negative")
        return values, column

    def _remove_percent_signs(self) -> bool:
        """Turn cells such as ``45%`` into numbers, and return whether there were any."""
        rows, name = self._rows, self._column.column
        if not rows.is_text(name):
            return False
        cells = rows.columns[column_key(name)]
        has_sign = np.asarray(pc.ends_with(cells, "%").fill_null(False))
        if not has_sign.any():
            return False
        is_amount = ~has_sign & matches(cells, "[1-9]")
        rows.refuse(is_amount, name, "is no percentage, unlike other cells", "write all cells in one way")
        self._rows = rows.with_columns({rows.names[column_key(name)]: pc.utf8_rtrim(cells, "% \xa0\u202f")})
        return True

    def _unit(self) -> str | None:
        column = self._column
        if not self._is_checked:
            return column.unit or self._request_unit
        base = share_base(column.column) if column.meaning.name in USED else None
        if column.unit in _OF_A_CORE and column.meaning.name in USED and self._request_unit not in _OF_A_CORE:
            self._warn(f"read as percent of one core; to say which is meant, {column.unit_hint('%core', '%request')}")
        if self._is_percent and column.unit in ("request", "limit"):
            return f"%{column.unit}"
        is_stated_share = base_unit(column.unit) in (*SHARES, *_OF_A_CORE)
        if self._is_percent and not is_stated_share and not has_units(self._rows, column.column):
            return self._share_unit(base)
        if column.unit not in (None, SOME_PERCENT):
            return column.unit
        if has_units(self._rows, column.column):
            return self._request_unit
        if base is not None:
            return self._share_unit(base)
        return self._bare_unit()

    def _share_unit(self, base: str | None) -> str | None:
        """Choose the unit of percentages, or of a utilization. ``base`` is what the header says they are of."""
        numbers = self._rows.numbers(self._column.column)
        if not self._is_percent and np.nanmax(numbers, initial=0) < _LARGEST_FRACTION:
            if base:  # as OpenTelemetry's `cpu_request_utilization` is
                return base
            return self._doubted(self._request_unit, "may be fractions, percentages or amounts")
        if base:
            return f"%{base}"
        if self._request_unit in _OF_A_CORE:
            return "%core"
        fallback = self._request_unit
        if self._is_percent and self._resource == "cpu":
            fallback = "%core"
        if not (self._bases["request"] > 0).any():
            return self._doubted(fallback, "are shares, but the table has no requests")
        if (numbers > 120).sum() > (numbers > 0).sum() / 4:
            return self._doubted(fallback, "are often too large for percentages of the request")
        others = []
        if (self._bases["limit"] > 0).any():
            others.append("%limit")
        if self._resource == "cpu":
            others.append("%core")
        self._warn(
            f"read as percent of the request; to say which is meant, {self._column.unit_hint('%request', *others)}"
        )
        return "%request"

    def _bare_unit(self) -> str | None:
        """Choose the unit of plain numbers: that of the request, or else the one in which they are near it."""
        column = self._column
        numbers = self._rows.numbers(column.column)
        if self._rows.where.casefold().endswith(".xls") and 0 < np.nanmax(numbers, initial=0) < _LARGEST_FRACTION:
            self._warn("the formats of an xls file are not read; if these cells are percentages, save it as xlsx")
        request = self._bases["request"]
        both = (numbers > 0) & (request > 0)
        if not both.any():
            is_large = self._resource == "cpu" and (numbers > _MAX_CORES).sum() > (numbers > 0).sum() / 2
            if is_large and self._request_unit is None:
                return self._doubted(None, "may be cores, millicores or percentages")
            return self._request_unit
        ratio = numbers[both].sum() / request[both].sum()
        low, high = _PLAUSIBLE[column.meaning.name]
        # Large numbers for CPU are percentages as often as millicores, so neither is inferred.
        others = ("cores",) if self._resource == "cpu" else ("bytes", "kib", "mib", "gib")
        for unit in filter(None, (self._request_unit, *others)):
            is_idle = unit == "cores" and self._request_unit in (None, unit)  # no unit gives more
            scaled = ratio * unit_size(self._resource, unit)
            if scaled > high or (scaled < low and not is_idle):
                continue
            if self._request_unit is None or (unit == self._request_unit and column.is_guess):
                self._rows.note(
                    column.column,
                    f"unit {unit} inferred from the requests; --unit changes it if that is wrong",
                )
            elif unit != self._request_unit:
                if not column.is_guess and not column.is_in_usage_table:  # documented to have the unit of the request
                    break
                self._warn(
                    f"read in {unit}, unlike the request; to say which is meant, {column.unit_hint(unit, 'another')}"
                )
            return unit
        return self._doubted(self._request_unit, "are far from the requests")

    def _doubted(self, unit: str | None, problem: str) -> str | None:
        """Refuse an ambiguous column. One of a job table that the user named keeps ``unit``, with a warning."""
        column = self._column
        units = ["cores", "millicores"] if self._resource == "cpu" else ["bytes", "KiB", "MiB", "GiB"]
        if column.meaning.name in USED and self._resource == "cpu":
            units.append("%core")
        if column.meaning.name in USED and (self._bases["request"] > 0).any():
            units += ["%request", "request (for fractions of it)"]
        largest = np.nanmax(self._rows.numbers(column.column), initial=0)
        text = f"the unit is ambiguous, since values up to {largest:,.6g} {problem}"
        is_unreadable = self._is_percent and self._resource == "memory"
        if column.is_guess or column.is_in_usage_table or is_unreadable:
            error = AmbiguousUsage(
                f"column {column.column}: {text}", where=self._rows.where, hint=column.unit_hint(*units)
            )
            error.lacked_request = None if (self._bases["request"] > 0).any() else self._resource
            raise error
        self._warn(f"{text}; {column.unit_hint(*units)}")
        return unit

    def _shares(self, unit: str) -> Array:
        name = self._column.column
        factor, share = split_factor(unit)
        base = share.removeprefix("%")
        numbers = self._rows.numbers(name)
        values = numbers * factor * SHARES[share] * self._bases[base]
        is_bare_percent = unit.startswith("%") and self._is_checked and not self._has_signs
        if is_bare_percent and 0 < np.nanmax(numbers, initial=0) <= 1:
            hint = self._column.unit_hint(base.replace("core", "cores"))
            self._warn(f"no value exceeds 1%; if they are fractions, as a spreadsheet may save percentages, {hint}")
        is_lost = (numbers > 0) & ~(self._bases[base] > 0)
        if is_lost.any() and not (values > 0).any():
            meaning = self._resource + "_limit" * (base == "limit")
            self._rows.refuse(
                is_lost, name, f"is a share of a {base} that no row has", f"give --column {meaning}=COLUMN"
            )
        if base == "request":  # a machine that is off has no cores and uses none, whereas a limit of 0 is no limit
            is_lost &= np.isnan(values)
        if is_lost.any():
            first = self._rows.place(int(is_lost.argmax()))
            self._warn(f"not read in {is_lost.sum():,} of {len(is_lost):,} rows, which have no {base}; first: {first}")
        return np.where(is_lost, np.nan, values)

    def _warn(self, text: str) -> None:
        self._rows.warn(self._column.column, "doubtful-unit", text)
