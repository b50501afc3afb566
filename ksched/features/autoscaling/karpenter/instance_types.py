"""What is known of an instance type, and from where: the price table, a node of that type, or the other nodes."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from enum import StrEnum
from typing import Any, NamedTuple

import numpy as np

from ksched.features.autoscaling.karpenter.instance_labels import (
    LOCAL_DISK_LABELS,
    OF_ACCELERATORS,
    OF_GPUS,
    architecture_of,
    has_local_disk,
    is_without_devices,
)
from ksched.objects import Node
from ksched.objects.gpu import is_accelerator
from ksched.objects.wellknown import ARCH_LABEL, INSTANCE_TYPE_LABEL
from ksched.traces.price_table import PriceTable, Row

ALLOCATABLE = "allocatable resources"
ARCHITECTURE = "architecture"
DISK = "disk"
POD_LIMIT = "pod limit"
GPU_VENDOR = "GPU vendor"
_GPU_RESOURCE = "gpuResource"


class Source(StrEnum):
    """Where a property's value comes from. A type's name counts as given."""

    GIVEN = "given"
    RECORDED = "recorded"
    ASSUMED = "assumed"
    UNKNOWN = "unknown"


class _Fact(NamedTuple):
    value: Any
    source: Source


_UNKNOWN = _Fact(None, Source.UNKNOWN)


class RecordedMachine(NamedTuple):
    """The machine of a recorded group: its row of the trace's nodes, its template and its price."""

    row: Row
    node: Node
    price: float | None


class InstanceType(NamedTuple):
    """A ``row`` of a trace's nodes, the ``sources`` of its properties, and the prefixes of labels that it ``lacks``."""

    row: Row
    sources: Mapping[str, Source]
    lacks: tuple[str, ...]


class InstanceTypes:
    """The types of some recorded machines and of a price table.

    Attributes:
        recorded: A machine of each type that the trace has.
        listed: A row of each type whose size the table gives.
    """

    def __init__(self, machines: Sequence[RecordedMachine], table: PriceTable) -> None:
        self.recorded: dict[str, RecordedMachine] = {}
        for machine in machines:
            self.recorded.setdefault(machine.node.metadata.labels.get(INSTANCE_TYPE_LABEL, ""), machine)
        self._machines = machines
        needs_memory = any(machine.row["memory_b"] for machine in machines)
        self.listed: dict[str, Row] = {}
        for name, rows in table.types.items():
            if sized := [row for row in rows.values() if row["cpu_milli"] and (row["memory_b"] or not needs_memory)]:
                self.listed[name] = sized[0]
        details = [json.loads(machine.row["details"] or "{}") for machine in machines]
        self._gpu_resources = [own[_GPU_RESOURCE] for own in details if _GPU_RESOURCE in own]
        self._shared_details = _shared_entries(details)

    def describe(self, name: str) -> InstanceType:
        """Gather the properties of a recorded or listed type. An unknown resource is left out, so no pod gets it."""
        if name in self.recorded:
            row = self.recorded[name].row
            sources = dict.fromkeys((ALLOCATABLE, ARCHITECTURE, DISK, POD_LIMIT, GPU_VENDOR), Source.RECORDED)
            return InstanceType(row, sources, self._lacking_labels(name, row))
        listed = self.listed[name]
        facts = {
            ALLOCATABLE: self._allocatable(listed),
            ARCHITECTURE: self._architecture(name),
            DISK: self._disk(name),
            POD_LIMIT: self._pod_limit(listed),
            GPU_VENDOR: self._gpu_resource(listed),
        }
        row = listed | facts[ALLOCATABLE].value | {"disk_b": facts[DISK].value, "max_pods": facts[POD_LIMIT].value}
        details = dict(self._shared_details)
        if facts[GPU_VENDOR].value:
            details[_GPU_RESOURCE] = facts[GPU_VENDOR].value
        if facts[GPU_VENDOR] is _UNKNOWN:
            row["gpu_count"] = 0
        row["details"] = json.dumps(details)
        sources = {topic: fact.source for topic, fact in facts.items()}
        return InstanceType(row, sources, self._lacking_labels(name, listed))

    def _allocatable(self, listed: Row) -> _Fact:
        amounts = {}
        for column in ("cpu_milli", "memory_b"):
            if listed[column]:
                amounts[column] = max(round(listed[column] - self._kept_from_pods(column, listed[column])), 0)
        return _Fact(amounts, Source.ASSUMED)

    def _kept_from_pods(self, column: str, nominal: float) -> float:
        """Interpolate what recorded nodes reserve. Above the largest, it grows as it does among them."""
        reserved: dict[float, float] = {}
        for name, machine in self.recorded.items():
            if (size := self.listed.get(name, {}).get(column)) and machine.row[column]:
                reserved[size] = max(reserved.get(size, 0), size - machine.row[column])
        if not reserved:
            return 0.0
        sizes, amounts = zip(*sorted(reserved.items()), strict=True)
        amount = float(np.interp(nominal, sizes, amounts))
        if len(sizes) > 1 and nominal > sizes[-1]:
            slope = (amounts[-1] - amounts[0]) / (sizes[-1] - sizes[0])
            amount += max(slope, 0) * (nominal - sizes[-1])
        return amount

    def _architecture(self, name: str) -> _Fact:
        if given := dict(self.listed[name]["labels"]).get(ARCH_LABEL) or architecture_of(name):
            return _Fact(given, Source.GIVEN)
        return _shared(machine.node.metadata.labels.get(ARCH_LABEL) for machine in self._machines)

    def _disk(self, name: str) -> _Fact:
        """Assume the storage that all recorded types have whose built-in disks are no larger: their root volume."""
        listed = self.listed[name]
        if listed["disk_b"] is not None:
            return _Fact(listed["disk_b"], Source.GIVEN)
        built_in_b = listed.get("local_disk_b") or 0
        alike = [machine for other, machine in self.recorded.items() if self._built_in_b(other) <= built_in_b]
        least_b = min((machine.row["disk_b"] or 0 for machine in alike), default=0)
        return _Fact(least_b, Source.ASSUMED) if least_b else _UNKNOWN

    def _built_in_b(self, name: str) -> float:
        """Return the size of a recorded type's own disks; infinity if it has some of an unknown size."""
        size_b = self.listed.get(name, {}).get("local_disk_b")
        if size_b is not None:
            return float(size_b)
        labels = self.recorded[name].node.metadata.labels
        return np.inf if has_local_disk(name) or any(key in labels for key in LOCAL_DISK_LABELS) else 0

    def _pod_limit(self, listed: Row) -> _Fact:
        """Assume the limit of all recorded types. If it grows with their size, that of the next smaller one holds."""
        if listed["max_pods"] is not None:
            return _Fact(listed["max_pods"], Source.GIVEN)
        rows = [machine.row for machine in self._machines]
        if (shared := _shared(row["max_pods"] for row in rows)) is not _UNKNOWN:
            return shared
        smaller = [row["cpu_milli"] for row in rows if row["max_pods"] and row["cpu_milli"] <= listed["cpu_milli"]]
        if not smaller:
            return _UNKNOWN
        next_smaller = max(smaller)
        limits = [row["max_pods"] for row in rows if row["max_pods"] and row["cpu_milli"] >= next_smaller]
        return _Fact(min(limits), Source.ASSUMED)

    def _gpu_resource(self, listed: Row) -> _Fact:
        if listed.get("gpu_resource") or not listed["gpu_count"]:
            return _Fact(listed.get("gpu_resource"), Source.GIVEN)
        return _shared(self._gpu_resources or [None])

    def _lacking_labels(self, name: str, row: Row) -> tuple[str, ...]:
        """List the prefixes of the labels of hardware that a type is known not to have."""
        accelerators = [entry["qty"] for entry in row["extended"] or () if is_accelerator(entry["name"])]
        is_complete = name in self.recorded or is_without_devices(name)
        lacking: list[str] = []
        if not row["gpu_count"] and (is_complete or row["gpu_count"] == 0):
            lacking += OF_GPUS
        if not any(accelerators) and (is_complete or accelerators):
            lacking += OF_ACCELERATORS
        size_b = self.listed.get(name, {}).get("local_disk_b")
        if size_b == 0 or (size_b is None and has_local_disk(name) is False):
            lacking += LOCAL_DISK_LABELS
        return tuple(lacking)


def _shared(values: Iterable[Any]) -> _Fact:
    distinct = set(values)
    return _Fact(distinct.pop(), Source.ASSUMED) if len(distinct) == 1 else _UNKNOWN


def _shared_entries(mappings: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    first = next(iter(mappings), {})
    return {key: value for key, value in first.items() if all(other.get(key) == value for other in mappings)}
