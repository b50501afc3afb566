"""Sort the columns of a price list, as ``usual_columns`` matches them, into machines, prices and labels."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.csv_files import column_key
from ksched.errors import InputError
from ksched.objects.gpu import is_accelerator
from ksched.objects.validation.names import qualified_name
from ksched.traces.jobs.prices import unit_price
from ksched.traces.price_table import ON_DEMAND, SPOT
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.usual_columns import Taken, assign, is_alias
from ksched.traces.table_reader.vocabulary import (
    EXPORTED_COLUMNS,
    NODE_COLUMNS,
    NODE_MEANINGS,
)

WHOLE = r"\+?\d{1,9}(?:[.,]0*)?|\d[.,]\d+e\+0\d"
"""A count, also as spreadsheets write it."""
_OF_SINGLE_NODES = ("name", "join", "leave", "pool", "rack", "partition", "idle_watts", "max_watts", "pue")
"""The columns of a node table that say nothing about an instance type."""
_DISK_IN_WORDS = r"(?i)ebs|ssd|hdd|nvme|\d\s*[x*\x{d7}]\s*\d"


@dataclass(frozen=True)
class Columns:
    """The columns of a price list.

    Attributes:
        machine: Those that a node table has too, by meaning.
        further: Those that only a price list has, by meaning.
        prices: The prices, by the capacity type that their header implies, or "" for none.
        labels: The headers that are keys of labels.
        resources: The headers that are names of extended resources.
    """

    machine: dict[str, Taken]
    further: dict[str, Taken]
    prices: dict[str, Taken]
    labels: list[str]
    resources: list[str]


def find_columns(rows: TableRows, own: Mapping[str, Taken], known_resources: Collection[str]) -> Columns:
    """Match the headers. ``own`` has those of ``PRICE_COLUMNS``, and ``known_resources`` are those of the trace."""
    named = dict.fromkeys(_OF_SINGLE_NODES, "") | {"instance_type": own["instance_type"].column}
    machine = assign(rows, NODE_COLUMNS, named, {})
    for name, exported in assign(rows, EXPORTED_COLUMNS, {}, {}).items():
        machine.setdefault(name, replace(exported, meaning=NODE_MEANINGS[name]))
    further = {name: taken for name, taken in own.items() if name not in ("instance_type", ON_DEMAND, SPOT)}
    if counts := machine.pop("count", None):
        further.setdefault("supply", counts)
        if "price" in machine:
            machine["price"] = unit_price(rows, machine["price"], _counts(rows, counts.column))
    prices = _price_columns(rows, machine, own)
    machine.pop("price", None)

    of_prices = {price.column for price in prices.values()}
    for header in rows.names.values():
        # A node table ignores a column with unknown capacity types, but here a price would apply to the wrong nodes.
        if header not in of_prices and _has_capacity_types(rows, header):
            machine.setdefault("capacity_type", Taken(NODE_MEANINGS["capacity_type"], header))
        if is_alias(header, NODE_MEANINGS["disk"]) and matches(rows.text(header), _DISK_IN_WORDS).any():
            disk = assign(rows, [NODE_MEANINGS["disk"]], {"disk": header}, {})["disk"]
            further.setdefault("built_in_disk", disk)
            machine = {name: taken for name, taken in machine.items() if taken.column != header}
    if "api_name" in rows:  # ec2instances.info sums the memory of all GPUs
        machine.pop("gpu_memory", None)

    read = {taken.column for taken in (*machine.values(), *further.values())}
    # Spreadsheets capitalize headers, which a key's domain never is.
    keys = [header if _is_qualified(header) else header.lower() for header in rows.names.values() if header not in read]
    qualified = list(filter(_is_qualified, keys))
    resources = [header for header in qualified if _is_resource(rows, header, known_resources)]
    labels = [header for header in qualified if header not in resources]
    return Columns(_without_options(machine), _without_options(further), _without_options(prices), labels, resources)


def is_written_as(rows: TableRows, column: str, pattern: str) -> Array:
    """Mark the cells that match a regular expression as a whole, in any case."""
    return matches(rows.text(column), f"(?i)^(?:{pattern})$")


def only(rows: TableRows, column: str, kept: Array) -> TableRows:
    """Empty the cells of a column that are not ``kept``."""
    if kept.all():
        return rows
    return rows.with_columns({column: pc.if_else(pa.array(kept), rows.columns[column_key(column)], None)})


def _counts(rows: TableRows, column: str) -> Array:
    readable = only(rows, column, is_written_as(rows, column, WHOLE))
    return np.asarray(np.fmax(readable.numbers(column), 1))


def _without_options(columns: Mapping[str, Taken]) -> dict[str, Taken]:
    return {name: replace(taken, has_options=False) for name, taken in columns.items()}


def _is_qualified(header: str) -> bool:
    domain, slash, _ = header.partition("/")
    return bool(slash) and "." in domain and qualified_name(header) is None


def _is_resource(rows: TableRows, header: str, known_resources: Collection[str]) -> bool:
    """Tell a resource from a label, whose key has the same form."""
    if header in known_resources:
        return True
    return is_accelerator(header) and bool(is_written_as(rows, header, WHOLE).any())


def lacks(rows: TableRows, name: str) -> InputError:
    """Build the error for a missing column."""
    hint = f"name one column {name}; the columns are: {', '.join(rows.names.values())}"
    return InputError(f"no column has the {name.replace('_', ' ')}s", where=rows.where, hint=hint)


def _price_columns(rows: TableRows, taken: Mapping[str, Taken], own: Mapping[str, Taken]) -> dict[str, Taken]:
    """Return the columns of prices by the capacity type that their header implies, or "" for none."""
    flags = taken["capacity_type"].column if "capacity_type" in taken else None
    named = {name: own[name] for name in (ON_DEMAND, SPOT) if name in own and own[name].column != flags}
    if "price" in taken and ON_DEMAND not in named:
        return {ON_DEMAND if named else "": taken["price"]} | named
    if "price" in taken and taken["price"].column != named[ON_DEMAND].column and flags:
        return {"": taken["price"]}  # what is paid, beside the list price
    if not named:
        raise lacks(rows, "price")
    return named


def _has_capacity_types(rows: TableRows, header: str) -> bool:
    if not is_alias(header, NODE_MEANINGS["capacity_type"]):
        return False
    return "capacity" in header.casefold() or bool(matches(rows.text(header), r"(?i)spot|demand").any())
