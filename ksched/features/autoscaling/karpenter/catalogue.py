"""What a NodePool can choose from: the recorded machines, and each row of the price table in each zone."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np

from ksched.features.autoscaling.karpenter.instance_labels import (
    describes_offering,
    describes_type,
    describes_zone,
    labels_of_type,
)
from ksched.objects import CPU, MEMORY, Node, allocatable_amounts
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.wellknown import CAPACITY_TYPE_LABEL, INSTANCE_TYPE_LABEL, ZONE_LABEL
from ksched.traces import Trace
from ksched.traces.nodes import node_of_row
from ksched.traces.price_table import ON_DEMAND, PriceTable, Row, capacity_type_of

_MIB = 1 << 20


class Offering(NamedTuple):
    """A machine before it belongs to a NodePool.

    Attributes:
        node: A node with its resources.
        labels: Those of its type, capacity type and zone.
        price: Its hourly price.
        is_recorded: Whether the trace has a node of its type. Otherwise its allocatable resources are an estimate.
    """

    node: Node
    labels: dict[str, str]
    price: float | None
    is_recorded: bool


class RecordedMachine(NamedTuple):
    """The machine of a recorded group: its row of the trace's nodes, its template and its price."""

    row: Row
    node: Node
    price: float | None


def identity_of(labels: Mapping[str, str]) -> tuple[str, str, str]:
    """Return a machine's instance type, capacity type and zone."""
    return labels.get(INSTANCE_TYPE_LABEL, ""), capacity_type_of(labels), labels.get(ZONE_LABEL, "")


class Catalogue:
    """The machines on offer. Of the labels that a type's name implies, they get those in ``wanted_keys``.

    Attributes:
        table_keys: The labels that the table states or implies, so that a type without one is known to lack it.
        sizeless: The types that cannot be bought, since neither the table nor a node gives their size.
    """

    def __init__(
        self, machines: Sequence[RecordedMachine], table: PriceTable | None, wanted_keys: Collection[str]
    ) -> None:
        self._machines = machines
        self._table = table or PriceTable(())
        self._wanted_keys = wanted_keys
        self._by_type: dict[str, RecordedMachine] = {}
        for machine in machines:
            self._by_type.setdefault(identity_of(machine.node.metadata.labels)[0], machine)
        self._sizes: dict[str, Row] = {}
        for name, rows in self._table.types.items():
            if sized := [row for row in rows.values() if self._has_size(row)]:
                self._sizes[name] = sized[0]
        self.sizeless = [name for name in self._table.types if name not in self._sizes and name not in self._by_type]
        self.table_keys: set[str] = set()

    def _has_size(self, row: Row) -> bool:
        needs_memory = any(machine.row["memory_b"] for machine in self._machines)
        return bool(row["cpu_milli"]) and (bool(row["memory_b"]) or not needs_memory)

    def completed(self, node: Node) -> Node:
        """Add what is known of a node's type: labels, and the capacity that counts towards a pool's limits."""
        name, capacity_type, zone = identity_of(node.metadata.labels)
        size = self._sizes.get(name, {})
        cores = math.ceil(max(allocatable_amounts(node.status).get(CPU, 0), size.get("cpu_milli", 0)) / 1000)
        capacity = {CPU: Quantity.parse(cores)}
        # A table with fractions of cores lists allocatable resources, which do not tell the nominal memory.
        memory_b = (size["memory_b"] or 0) if size and not size["cpu_milli"] % 1000 else 0
        if memory_b > allocatable_amounts(node.status).get(MEMORY, math.inf):
            capacity[MEMORY] = Quantity.parse(memory_b)
        implied = labels_of_type(name, cores=cores, memory_mib=memory_b // _MIB, gpus=size.get("gpu_count") or 0)
        labels = {key: value for key, value in implied.items() if key in self._wanted_keys}
        for row in (size, self._table.row_for(name, capacity_type, zone)):
            labels |= dict(row["labels"]) if row else {}
        self.table_keys.update(labels)
        labels |= {**node.metadata.labels, CAPACITY_TYPE_LABEL: capacity_type}
        status = node.status.replaced(capacity={**node.status.capacity, **capacity})
        return node.replaced(metadata=node.metadata.replaced(labels=labels), status=status)

    def offerings(self, trace: Trace, nodes: Sequence[Node], max_pods: int) -> list[Offering]:
        """List the offerings in the zones of the cluster's ``nodes``, the recorded ones first."""
        offerings: dict[tuple[str, str, str], Offering] = {}
        for machine in self._machines:
            labels = {key: value for key, value in machine.node.metadata.labels.items() if describes_offering(key)}
            offerings.setdefault(identity_of(labels), self._offering(machine.node, labels, machine.price))
        zones = _zone_labels(nodes)
        capacity_types = self._unstated_capacity_types()
        for name, rows in self._table.types.items():
            if name not in self._sizes and name not in self._by_type:
                continue
            node = self._by_type[name].node if name in self._by_type else self._new_type(trace, name, max_pods)
            of_type = {key: value for key, value in node.metadata.labels.items() if describes_type(key)}
            for capacity_type, zone in _markets(rows, capacity_types, zones):
                row = self._table.row_for(name, capacity_type, zone)
                if row is not None and (name, capacity_type, zone) not in offerings:
                    labels = of_type | zones[zone] | {CAPACITY_TYPE_LABEL: capacity_type}
                    offerings[name, capacity_type, zone] = self._offering(node, labels, row["price"])
        return list(offerings.values())

    def _offering(self, node: Node, labels: dict[str, str], price: float | None) -> Offering:
        node = self.completed(node.replaced(metadata=node.metadata.replaced(labels=labels)))
        return Offering(node, dict(node.metadata.labels), price, labels[INSTANCE_TYPE_LABEL] in self._by_type)

    def _unstated_capacity_types(self) -> list[str]:
        """List what a row without a capacity type offers. If no row has one, it also prices the recorded spot nodes."""
        if any(capacity_type for rows in self._table.types.values() for capacity_type, _ in rows):
            return [ON_DEMAND]
        return sorted({ON_DEMAND, *(capacity_type_of(machine.node.metadata.labels) for machine in self._machines)})

    def _new_type(self, trace: Trace, name: str, max_pods: int) -> Node:
        """Build a node of a type that the trace lacks. The most similar recorded one gives what the table does not."""
        size = self._sizes[name]

        def distance(machine: RecordedMachine) -> tuple[bool, float]:
            differs_in_gpus = bool(machine.row["gpu_count"]) != bool(size["gpu_count"])
            return differs_in_gpus, abs(machine.row["cpu_milli"] - size["cpu_milli"])

        similar = min(self._machines, key=distance).row
        row = size | {key: similar[key] for key in ("disk_b", "max_pods", "details") if size[key] is None}
        for column in ("cpu_milli", "memory_b"):
            if size[column]:
                row[column] = max(round(size[column] - self._reservation(column, size[column])), 0)
        row["labels"] = [*labels_of_type(name, cores=0, memory_mib=0, gpus=0).items(), *size["labels"]]
        row["labels"] = [pair for pair in row["labels"] if pair[0] in self._wanted_keys]
        return node_of_row(trace, row, "new", max_pods=max_pods)

    def _reservation(self, column: str, nominal: float) -> float:
        """Interpolate what recorded nodes keep from their pods. Above the largest, it grows as it does among them."""
        reserved: dict[float, float] = {}
        for name, machine in self._by_type.items():
            if (size := self._sizes.get(name, {}).get(column)) and machine.row[column]:
                reserved[size] = max(reserved.get(size, 0), size - machine.row[column])
        if not reserved:
            return 0.0
        sizes, amounts = zip(*sorted(reserved.items()), strict=True)
        amount = float(np.interp(nominal, sizes, amounts))
        if len(sizes) > 1 and nominal > sizes[-1]:
            slope = (amounts[-1] - amounts[0]) / (sizes[-1] - sizes[0])
            amount += max(slope, 0) * (nominal - sizes[-1])
        return amount


def _zone_labels(nodes: Sequence[Node]) -> dict[str, dict[str, str]]:
    """Return the labels of each zone that has a node; "" stands for a cluster without zones."""
    zones: dict[str, dict[str, str]] = {}
    for labels in (node.metadata.labels for node in nodes):
        if ZONE_LABEL in labels:
            zones.setdefault(labels[ZONE_LABEL], {}).update({key: labels[key] for key in labels if describes_zone(key)})
    return dict(sorted(zones.items())) or {"": {}}


def _markets(
    rows: Mapping[tuple[str, str], Any], unstated: Sequence[str], zones: Collection[str]
) -> Iterator[tuple[str, str]]:
    """Yield each capacity type of a type's rows with each zone."""
    for stated in dict.fromkeys(capacity_type for capacity_type, _ in rows):
        for capacity_type in [stated] if stated else unstated:
            yield from ((capacity_type, zone) for zone in zones)
