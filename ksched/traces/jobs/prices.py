"""Read a node table's prices, whose cells may have a currency and a period: ``$0.19``, ``0,19 €/h``, ``140 USD/mo``."""

from __future__ import annotations

import re
import unicodedata
from dataclasses import replace
from typing import NamedTuple

import numpy as np
import pyarrow as pa

from ksched.common.csv_files import column_key
from ksched.errors import InputError
from ksched.traces.rows import Array, TableRows
from ksched.traces.table_reader.factors import unit_size
from ksched.traces.table_reader.usual_columns import Taken, assign, bare_name
from ksched.traces.table_reader.vocabulary import CURRENCIES, CURRENCY, UNITS, has_word_for

NUMBER = r"\+?(?:\d+(?:[.,]\d{3})*(?:[.,]\d*)?|[.,]\d+)(?:e[-+]?\d+)?"
"""A number that is not negative, with either decimal mark."""
_PERIODS = UNITS["price"]
_TOTAL_TOLERANCE = 0.03
"""A total is rounded, and its month may have 720 to 744 hours."""
_CELL = re.compile(
    rf"(?P<before>{CURRENCY})?\s*(?P<number>[-+]?[.,]?\d[\d.,]*(e[-+]?\d+)?)\s*(?P<after>{CURRENCY})?"
    rf"\s*((/|per)?\s*(?P<period>{'|'.join(_PERIODS)}))?"
)


class _Price(NamedTuple):
    number: str | None = None
    currency: str | None = None
    period: str | None = None


def hourly_prices(rows: TableRows, taken: Taken) -> tuple[Array, Taken]:
    """Return each row's price per hour (NaN for an empty cell), and ``taken`` with the period that was applied.

    Raises:
        InputError: A cell is not a price, is negative, or has another currency than the first.
    """
    column = taken.column
    period = taken.unit or "hour"
    hint = taken.cell_hint("0.19 or $0.19/h")
    distinct, codes = rows.parse(column, _price, hint=hint)
    prices = [*distinct, _Price()]
    currencies = [price.currency for price in distinct if price.currency]
    is_foreign = np.array([price.currency not in (None, *currencies[:1]) for price in prices])
    rows.refuse(is_foreign[codes], column, "has another currency than the rows above", "convert all to one currency")

    numbers = rows
    if rows.is_text(column):
        bare = pa.array([price.number for price in prices], pa.utf8()).take(codes)
        numbers = rows.with_columns({rows.names[column_key(column)]: bare})
    values = numbers.numbers(column)
    rows.refuse(values < 0, column, "is negative", hint)
    if np.isnan(values).any() and not np.isnan(values).all():
        first = rows.place(int(np.isnan(values).argmax()))
        rows.warn(
            column, "missing-prices", f"empty in {np.isnan(values).sum():,} of {len(rows):,} rows; first: {first}"
        )

    if taken.unit is None and any(unit_size("price", price.period or period) != 1 for price in distinct):
        is_bare = np.array([price.period is None for price in prices])[codes] & (values > 0)
        if is_bare.any():
            first = rows.place(int(is_bare.argmax()))
            rows.warn(column, "unit", f"prices without a period are read as hourly, unlike others; first: {first}")
    factors = np.array([unit_size("price", price.period or period) for price in prices])[codes]
    if (factors != 1).any():
        rows.note(column, "converted to prices per hour; a month has 730 hours")
    return values * factors, replace(taken, unit=period)


def unit_price(rows: TableRows, taken: Taken, count: Array) -> Taken:
    """Return the column with the price of one node, since ``taken`` may be the total of a row's ``count`` nodes."""
    if (count == 1).all():
        return taken
    prices = _hourly_or_nan(rows, taken)
    for header in rows.names.values():
        if header == taken.column or not has_word_for("price", header):
            continue
        other = assign(rows, [taken.meaning], {"price": header}, {})["price"]
        of_other = _hourly_or_nan(rows, other)
        if _is_total(of_other, prices, count):
            return taken
        if _is_total(prices, of_other, count):
            rows.note(taken.column, f"the total of each row, so the price of a node is read from {header}")
            return other
    if bare_name(taken.column, taken.meaning) == "cost":
        advice = "if it is the total of a row, divide it by the count; otherwise put 'Unit' before 'Cost'"
        rows.warn(taken.column, "totals", f"read as the price of one node; {advice}")
    return taken


def _hourly_or_nan(rows: TableRows, taken: Taken) -> Array:
    try:
        return hourly_prices(replace(rows, notes={}), taken)[0]
    except InputError:  # reported if the column is read
        return np.full(len(rows), np.nan)


def _is_total(totals: Array, prices: Array, count: Array) -> bool:
    """Tell whether ``totals`` are the count times the price, perhaps for a period that their header omits."""
    given = (totals > 0) & (prices > 0)
    if not (count[given] > 1).any():
        return False
    hours = totals[given] / prices[given] / count[given]
    return any(np.allclose(hours * factor, 1, rtol=_TOTAL_TOLERANCE) for factor in _PERIODS.values())


def hourly_price(text: str) -> float:
    """Return the price per hour that a single text states. Raise ValueError if it states none."""
    try:
        price = _price(text.strip())
        value = float(price.number or "") * _PERIODS[price.period or "hour"]
    except ValueError:
        raise ValueError(f"{text!r} is not a price such as 0.38, $0.38/h or 280/month") from None
    if not 0 <= value <= 1e6:
        raise ValueError(f"{text!r} is not between 0 and a million per hour")
    return value


def is_price(cell: str) -> bool:
    """Return whether a cell has the form of a price, with either decimal mark."""
    try:
        number = _price(cell).number or ""
    except ValueError:
        return False
    return re.fullmatch(NUMBER, number) is not None


def _price(cell: str) -> _Price:
    found = _CELL.fullmatch(unicodedata.normalize("NFKC", cell).casefold())
    if found is None:
        raise ValueError("is not a price")
    currency = found["after"] or found["before"]
    return _Price(found["number"], CURRENCIES.get(currency), found["period"])
