"""Leave out the rows of a price list that cannot be read, unless a node's price depends on them."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import product

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.errors import InputError
from ksched.traces.jobs.placement import parsed, renamed
from ksched.traces.jobs.price_list.columns import WHOLE, Columns
from ksched.traces.jobs.prices import NUMBER, is_price
from ksched.traces.price_table import PricedNode
from ksched.traces.replaying.nodes import valid_label
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.usual_columns import Taken, capacity_type
from ksched.traces.table_reader.vocabulary import (
    UNITS,
)

_REMARKS = {
    "cpu": r"(?is)\s+for\s+a\s.*burst$|^shared$",
    "gpu": r"(?i)\s*[x*\x{d7}]\s+\pL.*$",
}
"""What exports add to a number: ``2 vCPUs for a 4h burst``, ``4 x V100``."""


class Needs:
    """The names, capacity types and zones by which a trace's nodes look up their prices."""

    def __init__(self, nodes: Sequence[PricedNode]) -> None:
        self._keys: set[tuple[str, ...]] = set()
        for node in nodes:
            names = [name.casefold() for name in node.names]
            self._keys.update(product(names, (node.capacity_type, ""), (node.zone, "")))

    def include(self, name: str, capacity: str | None, zone: str | None) -> bool:
        """Return whether a row applies to a node."""
        return (name.casefold(), capacity or "", zone or "") in self._keys


def without_remarks(rows: TableRows, columns: Columns) -> TableRows:
    """Reduce the cells of amounts to a number and its unit."""
    for name, taken in columns.machine.items():
        if taken.meaning.kind not in UNITS or not rows.is_text(taken.column):
            continue
        cells = pc.replace_substring_regex(rows.text(taken.column), r"[\s\pZ]+", " ")
        cells = pc.replace_substring_regex(cells, r"(?i) ?\b(v?cpu|gpu)(\(s\))?$", "")
        if name in _REMARKS:
            cells = pc.replace_substring_regex(cells, _REMARKS[name], "")
        rows = rows.with_columns({taken.column: cells})
    return rows


def readable_rows(rows: TableRows, columns: Columns, capacity: str, needs: Needs) -> TableRows:
    """Keep the rows that have a price for one of ``columns.prices``, and no faulty cell.

    Raises:
        InputError: A faulty row applies to a node.
    """
    price = columns.prices[capacity].column
    rows = _skipping(rows, ~matches(rows.text(price), r"\d"), price, "no price")
    types = columns.machine["instance_type"].column
    rows = _skipping(rows, ~matches(rows.text(types), "[A-Za-z0-9]"), types, "no instance type")
    for column, is_valid, expected in _checks(columns, price):
        verdicts, codes = rows.parse(column, is_valid)
        is_faulty = ~np.array([*verdicts, True])[codes]
        if is_faulty.any():
            is_needed = _needed(rows, columns, capacity, needs)
            rows.refuse(is_faulty & is_needed, column, f"is not {expected}", "correct it: a node needs this row")
            rows = _skipping(rows, is_faulty, column, f"not {expected}")
    return rows


def _skipping(rows: TableRows, skipped: Array, column: str, problem: str) -> TableRows:
    if skipped.any():
        first = rows.place(int(skipped.argmax()))
        rows.note(column, f"{problem} in {skipped.sum():,} of {len(rows):,} rows, which are skipped; first: {first}")
    return rows.without(skipped, problem)


def amount_pattern(kind: str) -> str:
    """Return the regular expression for a number with an optional unit of this kind."""
    return rf"{NUMBER}\s*(?:{'|'.join(UNITS[kind])})?"


def _checks(columns: Columns, price: str) -> Iterator[tuple[str, Callable[[str], bool], str]]:
    """Yield each column with a test of its cells, and what that expects."""
    yield price, is_price, "a price of zero or more"
    for column in columns.resources:
        yield column, partial(_has_form, WHOLE), "a whole number"
    if "supply" in columns.further:
        yield columns.further["supply"].column, partial(_has_form, WHOLE), "a whole number"
    for name, taken in columns.machine.items():
        if name == "capacity_type":
            yield taken.column, partial(_is_capacity_type, taken), "a capacity type (spot, on-demand or reserved)"
        elif name in ("labels", "taints"):
            yield taken.column, partial(_is_list, taken), f"a list of {name}"
        elif name == "gpu":
            yield taken.column, partial(_has_form, rf"({WHOLE}) ?(gpus|devices)?|gpu:.*"), "a whole number"
        elif name == "max_pods":
            yield taken.column, partial(_has_form, WHOLE), "a whole number"
        elif taken.meaning.kind in UNITS:
            pattern = f"{amount_pattern(taken.meaning.kind)}|unknown"
            yield taken.column, partial(_has_form, pattern), f"an amount of {name.replace('_', ' ')}"


def _has_form(pattern: str, cell: str) -> bool:
    return re.fullmatch(pattern, cell, re.IGNORECASE) is not None


def _is_capacity_type(taken: Taken, cell: str) -> bool:
    return capacity_type(cell, taken.column) is not None


def _is_list(taken: Taken, cell: str) -> bool:
    try:
        parsed(TableRows("", {}, {}).with_columns({taken.column: pa.array([cell])}), taken)
    except InputError:
        return False
    return True


def _needed(rows: TableRows, columns: Columns, capacity: str, needs: Needs) -> Array:
    """Mark the rows that may apply to a node."""

    def cells(name: str) -> list[str]:
        if name not in columns.machine:
            return [""] * len(rows)
        return list(renamed(rows, columns.machine[name].column, valid_label).fill_null("").to_pylist())

    is_needed = []
    for name, written, zone in zip(cells("instance_type"), cells("capacity_type"), cells("zone"), strict=True):
        stated = written and capacity_type(written, columns.machine["capacity_type"].column)
        is_needed.append(needs.include(name, capacity or stated, zone))
    return np.array(is_needed, dtype=np.bool_)
