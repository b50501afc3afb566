"""The table ``prices`` of a trace: what can be bought, and the price that applies to a machine."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from ksched.objects.wellknown import CAPACITY_TYPE_LABEL, INSTANCE_TYPE_LABEL, NODE_POOL_LABEL
from ksched.traces.kubernetes.vendor_labels import SPOT_NODE, has_mark
from ksched.traces.trace import Trace, per_trace

Row = dict[str, Any]
ON_DEMAND = "on-demand"
SPOT = "spot"
RESERVED = "reserved"


class PricedNode(NamedTuple):
    """A ``row`` of a trace's nodes, with the names of its ``pools`` from the narrowest on."""

    row: Row
    labels: Mapping[str, str]
    zone: str
    pools: tuple[str, ...]

    @property
    def instance_type(self) -> str:
        """Its instance type, or ""."""
        return self.labels.get(INSTANCE_TYPE_LABEL, "")

    @property
    def capacity_type(self) -> str:
        """How it is paid for."""
        return capacity_type_of(self.labels)

    @property
    def names(self) -> list[str]:
        """The names that may price it, from the deciding one on.

        A node group is bought on terms of its own, whereas a NodePool of Karpenter mixes types at their list prices.
        """
        if NODE_POOL_LABEL in self.labels:
            names = [self.instance_type, *self.pools]
        else:
            names = [*self.pools, self.instance_type]
        return [name for name in dict.fromkeys(names) if name]


class PriceTable:
    """Rows with the columns of ``nodes``, by instance type. A row without a capacity type or zone stands for any."""

    def __init__(self, rows: Iterable[Row]) -> None:
        self.types: dict[str, dict[tuple[str, str], Row]] = {}
        """The rows of each instance type, by capacity type and zone; "" for any."""
        for row in rows:
            labels = dict(row["labels"])
            key = (labels.get(CAPACITY_TYPE_LABEL, ""), row["zone"] or "")
            self.types.setdefault(labels[INSTANCE_TYPE_LABEL], {})[key] = row
        self._spellings = {name.casefold(): name for name in self.types}

    @classmethod
    def of_names(cls, prices: Mapping[str, float]) -> PriceTable:
        """Build a table with one row for each instance type or pool."""
        return cls({"labels": [(INSTANCE_TYPE_LABEL, name)], "zone": None, "price": prices[name]} for name in prices)

    def rows_of(self, node: PricedNode) -> dict[str, Row]:
        """Return the row that each of a node's names has, by the table's spelling. The first one decides."""
        rows = {}
        for name in map(self._spelled, node.names):
            if (row := self.row_for(name, node.capacity_type, node.zone)) is not None:
                rows[name] = row
        return rows

    def _spelled(self, name: str) -> str:
        return name if name in self.types else self._spellings.get(name.casefold(), name)

    def row_for(self, instance_type: str, capacity_type: str, zone: str) -> Row | None:
        """Return the most specific row for a machine. Its capacity type says more than its zone."""
        rows = self.types.get(self._spelled(instance_type), {})
        keys = ((capacity_type, zone), (capacity_type, ""), ("", zone), ("", ""))
        return next((rows[key] for key in keys if key in rows), None)


@per_trace
def price_table(trace: Trace) -> PriceTable | None:
    """Return the price table that an edit has given a trace."""
    table = trace.table("prices")
    return None if table is None else PriceTable(table.to_pylist())


def capacity_type_of(labels: Mapping[str, str]) -> str:
    """Return how a node is paid for, in Karpenter's words."""
    if CAPACITY_TYPE_LABEL in labels:
        return labels[CAPACITY_TYPE_LABEL]
    return SPOT if has_mark(labels, SPOT_NODE) else ON_DEMAND


def described_machine(instance_type: str, capacity_type: str, zone: str) -> str:
    """Name what a price is for: ``m5.large (spot, eu-west-1a)``."""
    details = ", ".join(filter(None, [capacity_type, zone]))
    return f"{instance_type} ({details})" if details else instance_type
