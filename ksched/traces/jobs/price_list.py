"""Read a price table: a node table with a row per instance type, and perhaps per capacity type and zone."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.warning_record import WarningRecord
from ksched.errors import InputError
from ksched.objects.validation.names import qualified_name
from ksched.objects.wellknown import ARCH_LABEL, CAPACITY_TYPE_LABEL, INSTANCE_TYPE_LABEL, ZONE_LABEL
from ksched.traces.jobs.cells import Clock, amounts
from ksched.traces.jobs.from_jobs import node_notes
from ksched.traces.jobs.node_list import node_table, read_nodes
from ksched.traces.jobs.placement import renamed
from ksched.traces.jobs.table_files import rows_of
from ksched.traces.jobs.usual_columns import Taken, assign, is_alias, usual_names
from ksched.traces.jobs.vocabulary import ARCHITECTURES, NODE_COLUMNS, NODE_MEANINGS, PRICE_COLUMNS
from ksched.traces.nodes import valid_label
from ksched.traces.price_table import ON_DEMAND, SPOT, Row, described_machine
from ksched.traces.rows import Rows, matches
from ksched.traces.schema import PRICES
from ksched.traces.validate import conform

_OF_SINGLE_NODES = ("name", "join", "leave", "pool", "rack", "partition")
"""The columns of a node table that say nothing about an instance type."""


def read_prices(file: str, node_types: Iterable[str]) -> tuple[pa.Table, tuple[WarningRecord, ...]]:
    """Return the table ``prices``, and the notes on how the file was read.

    An instance type that differs from one of ``node_types`` only in case gets that spelling.

    Raises:
        InputError: The file lacks types or prices, has an invalid cell, or has rows that contradict each other.
    """
    rows = rows_of(file, usual_names([*NODE_COLUMNS, *PRICE_COLUMNS]), called="nodes")
    own = assign(rows, PRICE_COLUMNS, {}, {})
    if "instance_type" not in own:
        raise _lacks(rows, "instance_type")
    columns = dict.fromkeys(_OF_SINGLE_NODES, "") | {"instance_type": own["instance_type"].column}
    table, taken = read_nodes(rows, columns, {})
    prices = _price_columns(table.rows, taken, own)
    taken = _machine_columns(table.rows, taken, prices)
    labels = _label_columns(table.rows, taken, own)

    spellings = {name.casefold(): name for name in node_types}
    distinct: dict[str, tuple[Row, str]] = {}
    for capacity_type, price in prices.items():
        with_price = taken | {"price": replace(price, has_options=False)}
        for row, place in _priced_rows(table.rows, with_price, labels):
            _identify(row, capacity_type, spellings)
            first, first_place = distinct.setdefault(row["name"], (row, place))
            if row != first:
                differing = "price" if row["price"] != first["price"] else "size or label"
                text = f"{row['name']} has another {differing} at {first_place}"
                hint = "keep one row for each instance type, capacity type and zone"
                raise InputError(text, where=place, hint=hint)
    used = taken | prices | labels
    return _as_table([row for row, _ in distinct.values()], file), tuple(node_notes(table, used, "prices"))


def _lacks(rows: Rows, name: str) -> InputError:
    hint = f"name one column {name}; the columns are: {', '.join(rows.names.values())}"
    return InputError(f"no column has the {name.replace('_', ' ')}s", where=rows.where, hint=hint)


def _price_columns(rows: Rows, taken: Mapping[str, Taken], own: Mapping[str, Taken]) -> dict[str, Taken]:
    """Return the columns of prices by the capacity type that their header implies, or "" for none."""
    flags = taken["capacity_type"].column if "capacity_type" in taken else None
    named = {name: own[name] for name in (ON_DEMAND, SPOT) if name in own and own[name].column != flags}
    if "price" in taken and ON_DEMAND not in named:
        return {ON_DEMAND if named else "": taken["price"]} | named
    if "price" in taken and taken["price"].column != named[ON_DEMAND].column and flags:
        return {"": taken["price"]}  # what is paid, beside the list price
    if not named:
        raise _lacks(rows, "price")
    return named


def _machine_columns(rows: Rows, of_nodes: Mapping[str, Taken], prices: Mapping[str, Taken]) -> dict[str, Taken]:
    """Select the columns that describe a machine."""
    taken = {name: column for name, column in of_nodes.items() if name != "price"}
    meaning = NODE_MEANINGS["capacity_type"]
    of_prices = {price.column for price in prices.values()}
    for header in rows.names.values():
        # A node table ignores a column with unknown capacity types, but here a price would apply to the wrong nodes.
        if header not in of_prices and _has_capacity_types(rows, header):
            taken.setdefault(meaning.name, Taken(meaning, header))
    taken = {name: replace(column, has_options=False) for name, column in taken.items()}
    if "disk" in taken:
        try:
            amounts(rows, taken["disk"])
        except InputError:  # catalogues describe disks in words, such as "2 x 900 NVMe SSD"
            del taken["disk"]
    return taken


def _has_capacity_types(rows: Rows, header: str) -> bool:
    if not is_alias(header, NODE_MEANINGS["capacity_type"]):
        return False
    return "capacity" in header.casefold() or bool(matches(rows.text(header), r"(?i)spot|demand").any())


def _label_columns(rows: Rows, taken: Mapping[str, Taken], own: Mapping[str, Taken]) -> dict[str, Taken]:
    """Return the columns that hold one label each, by its key."""
    labels = {ARCH_LABEL: own["arch"]} if "arch" in own else {}
    read = {column.column for column in taken.values()}
    for header in rows.names.values():
        domain, slash, _ = header.partition("/")
        if slash and "." in domain and header not in read and qualified_name(header) is None:
            labels[header] = Taken(NODE_MEANINGS["labels"], header)
    return labels


def _priced_rows(rows: Rows, taken: dict[str, Taken], labels: Mapping[str, Taken]) -> Iterator[tuple[Row, str]]:
    """Yield each row that has a price, with its labels as a mapping, and its place in the file."""
    price = taken["price"].column
    is_priced = matches(rows.text(price), r"\d")
    if not is_priced.all():
        first = rows.place(int(is_priced.argmin()))
        rows.note(price, f"no price in {(~is_priced).sum():,} of {len(rows):,} rows, which are skipped; first: {first}")
    rows = rows.without(~is_priced, "no price")
    types = taken["instance_type"].column
    rows.refuse(~matches(rows.text(types), "[A-Za-z0-9]"), types, "is not an instance type")

    values = {}
    for key, label in labels.items():
        values[key] = renamed(rows, label.column, _architecture if key == ARCH_LABEL else valid_label).to_pylist()
    machines = conform(node_table(rows, {**taken, **labels}, Clock(), 0), PRICES, rows.where)
    filled = [name for name in machines.column_names if pc.count(machines[name]).as_py()]
    for number, row in enumerate(machines.select(filled).drop_columns(["node_id", "name", "count"]).to_pylist()):
        row["labels"] = dict(row["labels"]) | {key: cells[number] for key, cells in values.items() if cells[number]}
        yield row, rows.place(number)


def _architecture(cell: str) -> str:
    """Translate an architecture, or a list such as ``i386, x86_64``."""
    for word in cell.casefold().replace(",", " ").split():
        if word in ARCHITECTURES:
            return ARCHITECTURES[word]
    return valid_label(cell)


def _identify(row: Row, capacity_type: str, spellings: dict[str, str]) -> None:
    """Settle a row's instance type, capacity type and zone, and name it after them."""
    labels = row["labels"]
    written = labels[INSTANCE_TYPE_LABEL]
    labels[INSTANCE_TYPE_LABEL] = spellings.setdefault(written.casefold(), written)
    if capacity_type:
        labels[CAPACITY_TYPE_LABEL] = capacity_type
    row["zone"] = labels.pop(ZONE_LABEL, None) or row.get("zone")
    key = (labels[INSTANCE_TYPE_LABEL], labels.get(CAPACITY_TYPE_LABEL, ""), row["zone"] or "")
    row["name"] = described_machine(*key)


def _as_table(rows: list[Row], where: str) -> pa.Table:
    for row in rows:
        row["labels"] = sorted(row["labels"].items())
    given = set().union(*rows)
    columns = {"node_id": np.arange(len(rows)), "count": np.ones(len(rows), dtype=np.int32)}
    for column in PRICES.columns:
        if column.name in given:
            columns[column.name] = pa.array([row.get(column.name) for row in rows], column.type)
    return conform(pa.table(columns), PRICES, where)
