"""Give the nodes of a trace their hourly prices, from a price table or by the names of pools and instance types."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.nouns import count, did_you_mean, first_of
from ksched.common.warning_record import WarningRecord
from ksched.errors import InputError
from ksched.objects.wellknown import CAPACITY_TYPE_LABEL, INSTANCE_TYPE_LABEL
from ksched.traces.edit.tables import Change, Tables
from ksched.traces.pools import NodePools, described, pool_label
from ksched.traces.price_table import SPOT, PricedNode, PriceTable, Row, described_machine
from ksched.traces.trace import with_column

_MAX_NAMED = 8
_Matches = Sequence[tuple[PricedNode, Mapping[str, Row]]]
"""Each node, with the rows that its names have in a price table."""


def priced(tables: Tables, prices: Mapping[str, float] | str) -> Change:
    """Price every node, by names or from the file of a price table. A node that they omit keeps its own price.

    Raises:
        InputError: The file is invalid, or a node is left without a price.
    """
    nodes = _nodes(NodePools(tables))
    # An earlier price table would contradict the new prices.
    edited = {name: table for name, table in tables.items() if name != "prices"}
    notes: tuple[WarningRecord, ...] = ()
    file = None
    if isinstance(prices, str):
        from ksched.traces.jobs.price_list import read_prices  # imports pandas

        file = prices
        edited["prices"], notes = read_prices(file, nodes, _extended_resources(tables))
        table = PriceTable(edited["prices"].select(["labels", "zone", "price"]).to_pylist())
        summary = f"{count(len(table.types), 'instance type', ',')} from {Path(file).name}"
    else:
        # This table is not stored: names say what nodes cost, and not what else can be bought.
        table = PriceTable.of_names(prices)
        summary = ", ".join(f"{name}={price:g}" for name, price in prices.items())

    matches = [(node, table.rows_of(node)) for node in nodes]
    used = {name for _, rows in matches for name in rows}
    spare = [] if file else [name for name in table.types if name not in used]
    values = [next(iter(rows.values()), node.row)["price"] for node, rows in matches]
    if missing := [node for node, value in zip(nodes, values, strict=True) if value is None]:
        raise _without_price(missing, spare, file)
    warnings = [*_two_prices(matches), *_spot_at_full_price(matches, is_list=file is not None)]
    if spare:
        warnings.append(f"no node gets the price of {_some(spare)}")
    edited["nodes"] = with_column(tables["nodes"], "price", pa.array(values, pa.float64()))
    return Change(edited, summary, notes=notes, warnings=tuple(warnings))


def _nodes(pools: NodePools) -> list[PricedNode]:
    types = {dict(row["labels"] or ()).get(INSTANCE_TYPE_LABEL) for row in pools.rows}
    nodes = []
    for row, pool, zone in zip(pools.rows, pools.pool, pools.zones, strict=True):
        labels = dict(row["labels"] or ())
        name = pools.names[pool]
        if name in types and INSTANCE_TYPE_LABEL in labels:
            name = ""  # without a pool's label, equal nodes are named after the type of the first
        nodes.append(PricedNode(row, labels, zone, (name, pool_label(labels) or "")))
    return nodes


def _extended_resources(tables: Tables) -> set[str]:
    """Name the further resources that nodes offer or pods request."""
    names: set[str] = set()
    for table in (tables["nodes"], tables["pods"]):
        entries = pc.list_flatten(table["extended"])
        names.update(pc.struct_field(entries, "name").unique().to_pylist())
    return names


def _two_prices(matches: _Matches) -> Iterator[str]:
    choices = []
    for _, rows in matches:
        if len({row["price"] for row in rows.values()}) > 1:
            choices.append(" before ".join(f"{name}={row['price']:g}" for name, row in rows.items()))
    if choices:
        yield (
            f"some nodes have two prices, and get {_some(choices)}: "
            "a pool's price comes before that of a type, except in a NodePool of Karpenter"
        )


def _spot_at_full_price(matches: _Matches, *, is_list: bool) -> Iterator[str]:
    """Warn of spot nodes whose price is also that of other nodes, or of a type in a price list."""
    of_spot = []
    general = set()
    for node, rows in matches:
        name = next(iter(rows), None)
        if name is None or CAPACITY_TYPE_LABEL in dict(rows[name]["labels"]):
            continue
        if node.capacity_type == SPOT:
            of_spot.append(name)
        if node.capacity_type != SPOT or (is_list and name == node.instance_type):
            general.add(name)
    if names := [name for name in of_spot if name in general]:
        advice = "give a price table rows with the capacity_type spot"
        yield f"the spot nodes of {_some(names)} cost as much as on-demand ones; {advice}"


def _without_price(nodes: Sequence[PricedNode], spare: Sequence[str], file: str | None) -> InputError:
    kinds: Counter[tuple[str, str]] = Counter()
    for node in nodes:
        name = repr(node.instance_type or node.pools[0])
        if file:
            name = described_machine(name, node.capacity_type, node.zone)
        kinds[name, described(node.row)] += node.row["count"]
    listed = _some(f"{name} ({count(number, 'node')} of {size})" for (name, size), number in kinds.items())
    hint = "give each instance type or pool a price, as NAME=PRICE, or give a price table"
    if file:
        hint = "add a row for the instance type or the pool; without a capacity type or zone, it applies to all"
    known = sorted({name for node in nodes for name in node.names})
    for name in spare:
        if guess := did_you_mean(name, known):
            hint += f"; {name!r} names no node: {guess}"
            break
    return InputError(f"there is no price for {listed}", where=file, hint=hint)


def _some(names: Iterable[str]) -> str:
    return first_of(list(dict.fromkeys(names)), _MAX_NAMED)
