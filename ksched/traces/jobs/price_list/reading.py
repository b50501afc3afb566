"""Turn the file of a price list into the table ``prices``."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.nouns import count, first_of
from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError
from ksched.objects.wellknown import CAPACITY_TYPE_LABEL, INSTANCE_TYPE_LABEL, REGION_LABEL, ZONE_LABEL
from ksched.traces.jobs.column_notes import node_notes
from ksched.traces.jobs.price_list.columns import Columns, find_columns, lacks
from ksched.traces.jobs.price_list.machines import read_machines
from ksched.traces.jobs.price_list.unreadable import Needs, readable_rows, without_remarks
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.price_table import ON_DEMAND, RESERVED, SPOT, PricedNode, Row, described_machine
from ksched.traces.rows import TableRows, matches
from ksched.traces.schema import PRICES
from ksched.traces.table_reader.table_files import rows_of
from ksched.traces.table_reader.usual_columns import Taken, assign, usual_names
from ksched.traces.table_reader.vocabulary import NODE_COLUMNS, NODE_MEANINGS, PRICE_COLUMNS
from ksched.traces.validate import conform

_MAX_NAMES = 4
_AZURE_MACHINES = r"(?i)^virtual machines|^\S+ series( linux)?$"


def read_prices(
    file: str, nodes: Sequence[PricedNode], resources: Collection[str]
) -> tuple[pa.Table, tuple[WarningRecord, ...]]:
    """Return the table ``prices`` for a trace with these nodes and extended resources, and notes on how it was read.

    A name that differs from a node's only in case gets that spelling.

    Raises:
        InputError: The file lacks types or prices, or a row that a node needs is invalid or contradicts another.
    """
    usual = usual_names([*NODE_COLUMNS, *PRICE_COLUMNS])
    rows = rows_of(file, usual, called="nodes", has_options=False, subject="prices")
    rows = rows.without_labelled_totals()
    own = assign(rows, PRICE_COLUMNS, {}, {})
    if "instance_type" not in own:
        raise lacks(rows, "instance_type")
    rows = relevant_rows(rows, own, nodes)
    if not len(rows):
        raise InputError("has no prices of machines with Linux", where=file, hint="export these too")
    columns = find_columns(rows, own, resources)
    rows = without_remarks(rows, columns)

    needs = Needs(nodes)
    spellings = {name.casefold(): name for node in nodes for name in (*node.pools, node.instance_type)}
    placed = []
    for capacity_type, price in columns.prices.items():
        readable = readable_rows(rows, columns, capacity_type, needs)
        if not len(readable):
            continue
        for number, row in enumerate(read_machines(readable, columns, price, nodes)):
            _identify(row, capacity_type, spellings)
            _keep_reserved_supply(row, rows, columns)
            placed.append((row, readable.place(number)))
    distinct = _distinct(placed, rows, columns, needs)
    if not distinct:
        raise InputError("no row can be read", where=file, hint="; ".join(note.text for note in _notes(rows, columns)))
    _warn_of_free_types(distinct, rows, columns, needs)
    return _as_table(distinct, file), _notes(rows, columns)


def _notes(rows: TableRows, columns: Columns) -> tuple[WarningRecord, ...]:
    keys = {key: Taken(NODE_MEANINGS["labels"], key) for key in (*columns.labels, *columns.resources)}
    used = columns.machine | columns.further | columns.prices | keys
    return tuple(node_notes(InputTable(rows, {}, {}), used, "prices"))


def _keep_reserved_supply(row: Row, rows: TableRows, columns: Columns) -> None:
    """Drop the count of any other row, where it says how many machines ran and not how many can be had."""
    if row.get("supply") is not None and row["labels"].get(CAPACITY_TYPE_LABEL) != RESERVED:
        row["supply"] = None
        rows.note(columns.further["supply"].column, "read only for reserved machines")


def _distinct(placed: Sequence[tuple[Row, str]], rows: TableRows, columns: Columns, needs: Needs) -> list[Row]:
    """Merge equal rows, and leave out those that contradict each other. Each comes with its place in the file."""
    firsts: dict[str, tuple[Row, str]] = {}
    contradicted: dict[str, str] = {}
    for row, place in placed:
        first, first_place = firsts.setdefault(row["name"], (row, place))
        if row == first:
            continue
        if needs.include(*_key(row)):
            differing = "price" if row["price"] != first["price"] else "size or label"
            hint = "keep one region, and one row for each instance type, capacity type and zone"
            raise InputError(f"{row['name']} has another {differing} at {first_place}", where=place, hint=hint)
        contradicted.setdefault(row["name"], place)
    if contradicted:
        machines = count(len(contradicted), "machine")
        text = f"the rows of {machines} disagree, and are skipped; first: {next(iter(contradicted.values()))}"
        rows.note(columns.machine["instance_type"].column, text)
    return [row for name, (row, _) in firsts.items() if name not in contradicted]


def _warn_of_free_types(machines: Sequence[Row], rows: TableRows, columns: Columns, needs: Needs) -> None:
    """Zero is a price, but some exports write it for one that they lack."""
    free = [row for row in machines if row["price"] == 0 and row["labels"].get(CAPACITY_TYPE_LABEL) != RESERVED]
    if names := [row["name"] for row in free if not needs.include(*_key(row))]:
        text = f"Karpenter can buy {first_of(names, 4)} for nothing; if 0 stands for no price, empty these cells"
        rows.warn(columns.machine["instance_type"].column, "free-machines", text, Rank.DECISIVE)


def _identify(row: Row, capacity_type: str, spellings: dict[str, str]) -> None:
    """Settle a row's instance type, capacity type and zone, and name it after them."""
    labels = row["labels"]
    written = labels[INSTANCE_TYPE_LABEL]
    labels[INSTANCE_TYPE_LABEL] = spellings.setdefault(written.casefold(), written)
    if capacity_type:
        labels[CAPACITY_TYPE_LABEL] = capacity_type
    row["zone"] = labels.pop(ZONE_LABEL, None) or row.get("zone")
    row["name"] = described_machine(*_key(row))


def _key(row: Row) -> tuple[str, str, str]:
    labels = row["labels"]
    return labels[INSTANCE_TYPE_LABEL], labels.get(CAPACITY_TYPE_LABEL, ""), row["zone"] or ""


def _as_table(rows: list[Row], where: str) -> pa.Table:
    for row in rows:
        row["labels"] = sorted(row["labels"].items())
    given = set().union(*rows)
    columns = {"node_id": np.arange(len(rows)), "count": np.ones(len(rows), dtype=np.int32)}
    for column in PRICES.columns:
        if column.name in given:
            columns[column.name] = pa.array([row.get(column.name) for row in rows], column.type)
    return conform(pa.table(columns), PRICES, where)


def relevant_rows(rows: TableRows, own: Mapping[str, Taken], nodes: Sequence[PricedNode]) -> TableRows:
    """Drop the rows of other regions, systems and products. ``own`` has the columns of ``PRICE_COLUMNS``."""
    if "region" in own:
        rows = _in_region(rows, own["region"].column, nodes)
    if "os" in own:
        rows = _with_linux(rows, own["os"].column, own["instance_type"].column)
    if "product_name" in own and "meter" in own:
        rows = _azure_machines(rows, own["product_name"].column, own["meter"].column)
    return rows


def _in_region(rows: TableRows, column: str, nodes: Sequence[PricedNode]) -> TableRows:
    places = {place.casefold() for node in nodes for place in (node.labels.get(REGION_LABEL), node.zone) if place}
    cells = rows.text(column)
    regions = cells.drop_null().unique().to_pylist()
    others = [region for region in regions if not any(_is_in(place, region) for place in places)]
    if len(others) < len(regions):
        is_other = pc.is_in(cells, value_set=pa.array(others, pa.utf8()))
        return rows.without(np.asarray(is_other), "another region")
    if len(regions) > 1 or (regions and places):
        text = f"no node is known to be in {first_of(regions, _MAX_NAMES)}; keep only the prices of their region"
        rows.warn(column, "other-region", text)
    return rows


def _is_in(place: str, region: str) -> bool:
    """Return whether a place is a region, or one of its zones as AWS, Google or Azure name them."""
    name = re.escape(region.casefold().replace(" ", ""))
    return re.fullmatch(rf"{name}(-?[a-z]|-\d)?", place) is not None


def _with_linux(rows: TableRows, column: str, type_column: str) -> TableRows:
    """Drop the other systems of each type that has a price for Linux."""
    is_linux = matches(rows.text(column), r"(?i)^linux(/unix)?$")
    types = rows.text(type_column)
    has_linux = np.asarray(pc.is_in(types, value_set=types.filter(pa.array(is_linux))))
    is_other = matches(rows.text(column), ".") & ~is_linux
    return rows.without(has_linux & is_other, "not Linux")


def _azure_machines(rows: TableRows, product: str, meter: str) -> TableRows:
    """Translate Azure's retail prices, which list a size once for each service, licence and way to pay."""
    is_machine = matches(rows.text(product), _AZURE_MACHINES)
    if not is_machine.any():
        return rows
    rows = rows.without(~is_machine, "not a virtual machine")
    rows = rows.without(matches(rows.text(product), "(?i)windows"), "not Linux")
    # Low priority is not for sale to clusters, and the price of a reservation is that of its whole term.
    rows = rows.without(matches(rows.text(meter), "(?i)low priority"), "low priority")
    for column in ("type", "price_type", "pricetype"):
        rows = rows.without(matches(rows.text(column), "(?i)reservation|devtest|savings"), "not pay-as-you-go")
    if "capacity_type" in rows:
        return rows
    is_spot = matches(rows.text(meter), r"(?i)\bspot\b")
    return rows.with_columns({"capacity_type": pa.array(np.where(is_spot, SPOT, ON_DEMAND), pa.utf8())})
