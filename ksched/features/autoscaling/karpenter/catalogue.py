"""What a NodePool can choose from: the recorded machines, and each row of the price table in each zone."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from ksched.features.autoscaling.karpenter.instance_labels import (
    ARCHITECTURE_LABELS,
    describes_offering,
    describes_type,
    describes_zone,
    labels_of_type,
    provider_spelling,
)
from ksched.features.autoscaling.karpenter.instance_types import (
    POD_LIMIT,
    InstanceType,
    InstanceTypes,
    RecordedMachine,
    Source,
)
from ksched.objects import CPU, MEMORY, Node, allocatable_amounts
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.wellknown import CAPACITY_TYPE_LABEL, INSTANCE_TYPE_LABEL, ZONE_LABEL
from ksched.traces import Trace
from ksched.traces.price_table import ON_DEMAND, RESERVED, PriceTable, capacity_type_of
from ksched.traces.replaying.nodes import node_of_row

_MIB = 1 << 20


class Offering(NamedTuple):
    """A machine before it belongs to a NodePool.

    Attributes:
        node: A node with its resources.
        labels: Those of its type, capacity type and zone.
        price: Its hourly price.
        sources: Where each property of its type comes from.
        absent: The labels that it is known not to have. Any other that it lacks is unknown.
    """

    node: Node
    labels: dict[str, str]
    price: float | None
    sources: Mapping[str, Source]
    absent: frozenset[str]

    def properties(self, source: Source) -> list[str]:
        """List the properties that have this source."""
        return [topic for topic, own in self.sources.items() if own is source]


def identity_of(labels: Mapping[str, str]) -> tuple[str, str, str]:
    """Return a machine's instance type, capacity type and zone."""
    return labels.get(INSTANCE_TYPE_LABEL, ""), capacity_type_of(labels), labels.get(ZONE_LABEL, "")


class Catalogue:
    """The machines on offer. Of the labels that a type's name implies, they get those in ``wanted_keys``.

    Attributes:
        unbuyable: The types that cannot be bought, by the columns that the table lacks for them.
    """

    def __init__(
        self, machines: Sequence[RecordedMachine], table: PriceTable | None, wanted_keys: Collection[str]
    ) -> None:
        self.unbuyable: dict[str, dict[str, None]] = {}
        self._machines = machines
        self._table = _spelled_as_nodes(table or PriceTable(()), machines)
        self._types = InstanceTypes(machines, self._table)
        self._wanted_keys = wanted_keys
        rows = [row for rows in self._table.types.values() for row in rows.values()]
        self._columns = {key for row in rows for key, _ in row["labels"]}.difference(ARCHITECTURE_LABELS)
        self._recorded_keys = {key for one in machines for key in one.node.metadata.labels if describes_offering(key)}

    def completed(self, node: Node) -> Node:
        """Add what is known of a node's type: labels, and the capacity that counts towards a pool's limits."""
        name, capacity_type, zone = identity_of(node.metadata.labels)
        size = self._types.listed.get(name, {})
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
        labels |= {**node.metadata.labels, CAPACITY_TYPE_LABEL: capacity_type}
        status = node.status.replaced(capacity={**node.status.capacity, **capacity})
        return node.replaced(metadata=node.metadata.replaced(labels=labels), status=status)

    def offerings(self, trace: Trace, nodes: Sequence[Node], max_pods: int) -> list[Offering]:
        """List the offerings in the zones of the cluster's ``nodes``, the recorded ones first."""
        offerings: dict[tuple[str, str, str], Offering] = {}
        for machine in self._machines:
            labels = {key: value for key, value in machine.node.metadata.labels.items() if describes_offering(key)}
            if identity_of(labels) not in offerings:
                described = self._types.describe(labels[INSTANCE_TYPE_LABEL])
                offerings[identity_of(labels)] = self._offering(described, machine.node, labels, machine.price)
        zones = _zone_labels(nodes)
        capacity_types = self._unstated_capacity_types()
        for name, rows in self._table.types.items():
            if (buyable := self._buyable_type(name)) is None:
                continue
            if name in self._types.recorded:
                node = self._types.recorded[name].node
                of_type = {key: value for key, value in node.metadata.labels.items() if describes_type(key)}
            else:
                node = node_of_row(trace, buyable.row, "new", max_pods=max_pods)
                # A node's architecture may be a default.
                keys = [key for key in node.metadata.labels if describes_type(key) and key not in ARCHITECTURE_LABELS]
                of_type = {key: node.metadata.labels[key] for key in keys}
            for capacity_type, zone in _markets(rows, capacity_types, zones):
                row = self._table.row_for(name, capacity_type, zone)
                if row is None or (name, capacity_type, zone) in offerings:
                    continue
                if capacity_type != RESERVED or row.get("supply"):
                    labels = of_type | zones[zone] | {CAPACITY_TYPE_LABEL: capacity_type}
                    offerings[name, capacity_type, zone] = self._offering(buyable, node, labels, row["price"])
                elif row.get("supply") is None and not any((name, RESERVED, other) in offerings for other in zones):
                    self.unbuyable.setdefault("supply", {})[f"reserved {name}"] = None
        return list(offerings.values())

    def _buyable_type(self, name: str) -> InstanceType | None:
        """Describe a type, unless something is unknown on which every pod depends."""
        if name not in self._types.listed and name not in self._types.recorded:
            self.unbuyable.setdefault("cpu and memory", {})[name] = None
            return None
        described = self._types.describe(name)
        if described.sources[POD_LIMIT] is Source.UNKNOWN:
            self.unbuyable.setdefault("pod limit, in a column pods", {})[name] = None
            return None
        return described

    def _offering(self, described: InstanceType, node: Node, labels: dict[str, str], price: float | None) -> Offering:
        node = self.completed(node.replaced(metadata=node.metadata.replaced(labels=labels)))
        labels = dict(node.metadata.labels)
        absent = self._columns | {key for key in self._wanted_keys if key.startswith(described.lacks)}
        if labels[INSTANCE_TYPE_LABEL] in self._types.recorded:
            absent |= self._recorded_keys
        return Offering(node, labels, price, described.sources, frozenset(absent - labels.keys()))

    def _unstated_capacity_types(self) -> list[str]:
        """List what a row without a capacity type offers. If no row has one, it also prices the recorded spot nodes."""
        if any(capacity_type for rows in self._table.types.values() for capacity_type, _ in rows):
            return [ON_DEMAND]
        recorded = {capacity_type_of(machine.node.metadata.labels) for machine in self._machines}
        return sorted({ON_DEMAND, *recorded} - {RESERVED})


def _spelled_as_nodes(table: PriceTable, machines: Sequence[RecordedMachine]) -> PriceTable:
    """Give each type the letter case of its nodes, since selectors and requirements compare labels exactly."""
    recorded = [machine.node.metadata.labels.get(INSTANCE_TYPE_LABEL, "") for machine in machines]
    spellings = {name.casefold(): name for name in recorded}
    respelled = []
    for name, rows in table.types.items():
        spelling = name if name in recorded else spellings.get(name.casefold(), provider_spelling(name))
        for row in rows.values():
            labels = dict(row["labels"]) | {INSTANCE_TYPE_LABEL: spelling}
            respelled.append(row | {"labels": list(labels.items())})
    return PriceTable(respelled)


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
