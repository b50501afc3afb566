"""Give the nodes of a trace their hourly prices, from a price table or by the names of pools and instance types."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

import pyarrow as pa

from ksched.common.nouns import count, did_you_mean, first_of
from ksched.errors import InputError
from ksched.objects.wellknown import CAPACITY_TYPE_LABEL, INSTANCE_TYPE_LABEL
from ksched.traces.edit.tables import Change, Tables
from ksched.traces.pools import NodePools, described, pool_label
from ksched.traces.price_table import SPOT, PriceTable, capacity_type_of, described_machine
from ksched.traces.trace import with_column

_MOST_NAMED = 8


class _Node(NamedTuple):
    """What decides the price of a row of ``nodes``. The pools of several sizes may share a ``pool_label``."""

    instance_type: str
    capacity_type: str
    zone: str
    pool: str
    pool_label: str
    size: str
    number: int
    price: float | None


def priced(tables: Tables, prices: Mapping[str, float] | str) -> Change:
    """Price every node, by names or from the file of a price table. A node that they omit keeps its own price.

    Raises:
        InputError: The file is invalid, or a node is left without a price.
    """
    nodes = _nodes(NodePools(tables))
    if isinstance(prices, str):
        return _by_table(tables, nodes, prices)
    return _by_name(tables, nodes, prices)


def _nodes(pools: NodePools) -> list[_Node]:
    nodes = []
    for row, pool, zone in zip(pools.rows, pools.pool, pools.zones, strict=True):
        labels = dict(row["labels"] or ())
        node = _Node(
            instance_type=labels.get(INSTANCE_TYPE_LABEL, ""),
            capacity_type=capacity_type_of(labels),
            zone=zone,
            pool=pools.names[pool],
            pool_label=pool_label(labels) or "",
            size=described(row),
            number=row["count"],
            price=row["price"],
        )
        nodes.append(node)
    return nodes


def _by_table(tables: Tables, nodes: Sequence[_Node], file: str) -> Change:
    from ksched.traces.jobs.price_list import read_prices  # imports pandas

    names = [node.instance_type or node.pool_label or node.pool for node in nodes]
    stored, notes = read_prices(file, names)
    table = PriceTable(stored.select(["labels", "zone", "price"]).to_pylist())
    spellings = {name.casefold(): name for name in table.types}  # the nodes may have several
    values = []
    missing = []
    spot_types = []
    for node, name in zip(nodes, names, strict=True):
        row = table.row_for(spellings.get(name.casefold(), name), node.capacity_type, node.zone)
        values.append(node.price if row is None else row["price"])
        if values[-1] is None:
            called = node.instance_type or f"the nodes of {name!r} that have no instance type"
            missing.append(described_machine(called, node.capacity_type, node.zone))
        if row is not None and node.capacity_type == SPOT and CAPACITY_TYPE_LABEL not in dict(row["labels"]):
            spot_types.append(name)
    if missing:
        hint = "add a row with that name; without a capacity type or zone, it applies to all"
        raise InputError(f"there is no price for {_some(missing)}", where=file, hint=hint)
    warnings = []
    if spot_types:
        warnings.append(
            f"the spot nodes of {_some(spot_types)} cost as much as on-demand ones; "
            f"add rows with the capacity_type spot to {Path(file).name}"
        )
    summary = f"{count(len(table.types), 'instance type', ',')} from {Path(file).name}"
    return Change(_with_prices(tables, values) | {"prices": stored}, summary, notes=notes, warnings=tuple(warnings))


def _by_name(tables: Tables, nodes: Sequence[_Node], prices: Mapping[str, float]) -> Change:
    names = _deciding_names(nodes, prices)
    values = [prices[name] if name else node.price for node, name in zip(nodes, names, strict=True)]
    used = set(names)
    spare = [name for name in prices if name not in used]
    if missing := [node for node, value in zip(nodes, values, strict=True) if value is None]:
        raise _without_price(missing, spare)
    warnings = []
    if spare:
        warnings.append(f"no node gets the price of {_some(spare)}")
    not_spot = {name for node, name in zip(nodes, names, strict=True) if name and node.capacity_type != SPOT}
    mixed = [name for node, name in zip(nodes, names, strict=True) if node.capacity_type == SPOT and name in not_spot]
    if mixed:
        warnings.append(
            f"the spot nodes of {_some(mixed)} cost as much as on-demand ones; "
            "give a price table with the column capacity_type"
        )
    summary = ", ".join(f"{name}={price:g}" for name, price in prices.items())
    return Change(_with_prices(tables, values), summary, warnings=tuple(warnings))


def _deciding_names(nodes: Sequence[_Node], prices: Mapping[str, float]) -> list[str]:
    """Return the most specific of each node's names that has a price, or "".

    That is its instance type, unless its pool is only a part of that type's nodes, as a pool of spot nodes may be.
    """
    pools = [next(filter(prices.__contains__, (node.pool, node.pool_label)), "") for node in nodes]
    types = [node.instance_type for node in nodes]
    of_pool = Counter(pools)
    of_type = Counter(types)
    of_both = Counter(zip(pools, types, strict=True))
    names = []
    for pool, instance_type in zip(pools, types, strict=True):
        is_part = bool(pool) and of_both[pool, instance_type] == of_pool[pool] < of_type[instance_type]
        names.append(instance_type if instance_type in prices and not is_part else pool)
    return names


def _without_price(nodes: Sequence[_Node], spare: Sequence[str]) -> InputError:
    kinds: Counter[tuple[str, str]] = Counter()
    for node in nodes:
        kinds[node.instance_type or node.pool, node.size] += node.number
    listed = _some(f"{name!r} ({count(number, 'node')} of {size})" for (name, size), number in kinds.items())
    hint = "give each instance type or pool a price, as NAME=PRICE, or give a price table"
    known = sorted({name for node in nodes for name in (node.instance_type, node.pool, node.pool_label) if name})
    for name in spare:
        if guess := did_you_mean(name, known):
            hint += f"; {name!r} names no node: {guess}"
            break
    return InputError(f"there is no price for {listed}", hint=hint)


def _with_prices(tables: Tables, values: Sequence[float | None]) -> Tables:
    """Set the nodes' prices, and drop an earlier price table, which would contradict them."""
    kept = {name: table for name, table in tables.items() if name != "prices"}
    return kept | {"nodes": with_column(tables["nodes"], "price", pa.array(values, pa.float64()))}


def _some(names: Iterable[str]) -> str:
    return first_of(list(dict.fromkeys(names)), _MOST_NAMED)
