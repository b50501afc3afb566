"""The table ``prices`` of a trace: what can be bought, and the price that applies to a machine."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from ksched.objects.wellknown import CAPACITY_TYPE_LABEL, INSTANCE_TYPE_LABEL
from ksched.traces.kubernetes.vendor_labels import SPOT_NODE, has_mark
from ksched.traces.trace import Trace, per_trace

Row = dict[str, Any]
ON_DEMAND = "on-demand"
SPOT = "spot"


class PriceTable:
    """Rows with the columns of ``nodes``, by instance type. A row without a capacity type or zone stands for any."""

    def __init__(self, rows: Iterable[Row]) -> None:
        self.types: dict[str, dict[tuple[str, str], Row]] = {}
        """The rows of each instance type, by capacity type and zone; "" for any."""
        for row in rows:
            labels = dict(row["labels"])
            key = (labels.get(CAPACITY_TYPE_LABEL, ""), row["zone"] or "")
            self.types.setdefault(labels[INSTANCE_TYPE_LABEL], {})[key] = row

    def row_for(self, instance_type: str, capacity_type: str, zone: str) -> Row | None:
        """Return the most specific row for a machine. Its capacity type says more than its zone."""
        rows = self.types.get(instance_type, {})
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
