"""Read what the rows of a price list say about their machines. None means unknown, and 0 that a machine has none."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.csv_files import column_key
from ksched.objects.gpu import WHOLE_GPU_RESOURCES
from ksched.objects.wellknown import ARCH_LABEL, INSTANCE_TYPE_LABEL
from ksched.traces.jobs.node_list import node_table
from ksched.traces.jobs.placement import renamed
from ksched.traces.jobs.price_list.columns import WHOLE, Columns, is_written_as, only
from ksched.traces.jobs.prices import NUMBER
from ksched.traces.price_table import PricedNode, Row
from ksched.traces.replaying.nodes import valid_label
from ksched.traces.rows import Array, TableRows, matches, translated
from ksched.traces.schema import PRICES
from ksched.traces.table_reader.cells import Clock
from ksched.traces.table_reader.usual_columns import Taken
from ksched.traces.table_reader.vocabulary import (
    ARCHITECTURES,
    UNITS,
)
from ksched.traces.validate import conform

_NO_DISK = r"ebs[- ]?only|remote( storage)? only|no|none|false"
_DISKS = re.compile(
    rf"(?:(?P<count>\d+) ?[x*\u00d7] ?)?(?P<size>{NUMBER}) ?(?P<unit>[mgt]i?b?)?( ?(nvme|ssd|hdd))*( [(+].*)?"
)
_RESOURCE_OF_MODEL = {
    "nvidia|tesla": "nvidia.com/gpu",
    r"\bamd\b|radeon|instinct": "amd.com/gpu",
    "inferentia|trainium": "aws.amazon.com/neuron",
    "gaudi": "habana.ai/gaudi",
    r"\btpu": "google.com/tpu",
}
_HOST_NETWORK_PODS = 2
"""EKS allows for two pods that need no address."""


def read_machines(rows: TableRows, columns: Columns, price: Taken, nodes: Sequence[PricedNode]) -> list[Row]:
    """Return a row of the table ``prices`` for each readable row, with its labels as a mapping."""
    taken = columns.machine | {"price": price}
    # A node table would take every other qualified header for a resource.
    headers = {column_key(one.column): one.column for one in taken.values()}
    table = conform(node_table(replace(rows, names=headers), taken, Clock(), 0), PRICES, rows.where)
    filled = [name for name in table.column_names if pc.count(table[name]).as_py()]
    machines: list[Row] = table.select(filled).drop_columns(["node_id", "name", "count"]).to_pylist()

    labels = {key: renamed(rows, key, valid_label).to_pylist() for key in columns.labels}
    facts = {}
    further = columns.further
    if "arch" in further:
        labels[ARCH_LABEL] = _architectures(rows, further["arch"].column)
    if "built_in_disk" in further:
        facts["local_disk_b"] = _local_disks(rows, further["built_in_disk"])
    if "supply" in further:
        facts["supply"] = _optional(rows.numbers(further["supply"].column))
    for number, machine in enumerate(machines):
        stated = {key: cells[number] for key, cells in labels.items() if cells[number]}
        machine["labels"] = dict(machine["labels"]) | stated
        machine.update({name: cells[number] for name, cells in facts.items()})
    _add_devices(machines, rows, columns)
    if "addresses" in further and "interfaces" in further:
        _add_pod_limits(machines, rows, columns, nodes)
    return machines


def _optional(values: Array) -> list[int | None]:
    return [None if np.isnan(value) else round(value) for value in values.tolist()]


def _note_unknown(rows: TableRows, column: str, is_understood: Array) -> None:
    is_unknown = matches(rows.text(column), ".") & ~is_understood
    if is_unknown.any():
        example = rows.written(int(is_unknown.argmax()), column)
        rows.note(column, f"cells such as {example!r} are not understood, and count as unknown")


def _architectures(rows: TableRows, column: str) -> list[str | None]:
    values = translated(rows.text(column), _architecture, pa.utf8())
    _note_unknown(rows, column, np.asarray(values.is_valid()))
    return list(values.to_pylist())


def _architecture(cell: str) -> str | None:
    """Translate an architecture, or a list such as ``i386, x86_64``."""
    named = {ARCHITECTURES[word] for word in re.findall(r"[\w-]+", cell.casefold()) if word in ARCHITECTURES}
    return named.pop() if len(named) == 1 else None


def _local_disks(rows: TableRows, taken: Taken) -> list[int | None]:
    """Read the total size (bytes) from cells such as ``2 x 900 NVMe SSD`` or ``1800 GB (2 * 900 GB SSD)``."""
    column = taken.column
    distinct, codes = rows.parse(column, lambda cell: _disk_bytes(cell, taken.unit or "gb"))
    sizes = np.array([*distinct, np.nan])[codes]
    if rows.is_text(column):  # as written, since "none" is no missing value here
        sizes[matches(rows.columns[column_key(column)], f"(?i)^({_NO_DISK})$")] = 0
    _note_unknown(rows, column, ~np.isnan(sizes))
    return _optional(sizes)


def _disk_bytes(cell: str, usual_unit: str) -> float:
    parts = _DISKS.fullmatch(" ".join(cell.casefold().split()))
    if parts is None:
        return np.nan
    unit = parts["unit"] or usual_unit
    number = parts["size"]
    if not unit.startswith("t"):  # only terabytes have three decimals
        number = re.sub(r"[.,](?=\d{3}(?!\d))", "", number)
    number = number.replace(",", ".")
    if number.count(".") > 1:
        return np.nan
    factor = UNITS["memory"][unit]
    if "i" not in unit:  # disks are sold in powers of 1000
        factor = 1000 ** round(np.log2(factor) / 10)
    size = int(parts["count"] or 1) * float(number) * factor
    return size if size < np.iinfo(np.int64).max else np.nan


def _add_devices(machines: Sequence[Row], rows: TableRows, columns: Columns) -> None:
    """Set the GPUs and the extended resources. An empty cell means none, unless its row gives no size at all."""
    counts = {name: _optional(rows.numbers(name)) for name in columns.resources}
    gpus = columns.machine.get("gpu")
    has_count = matches(rows.text(gpus.column), ".") if gpus else np.zeros(len(rows), dtype=np.bool_)
    for number, machine in enumerate(machines):
        is_sized = bool(machine["cpu_milli"])
        devices = {name: cells[number] or 0 for name, cells in counts.items() if is_sized or cells[number] is not None}
        if gpus and (is_sized or has_count[number]):
            resource = _counted_resource(gpus.column, machine.get("gpu_model") or "")
            devices[resource] = devices.get(resource) or machine["gpu_count"]
            devices.setdefault("", 0)
        of_gpus: dict[str, int] = {name: devices.pop(name) for name in (*WHOLE_GPU_RESOURCES, "") if name in devices}
        vendor = next((name for name, amount in of_gpus.items() if amount), "")
        machine["gpu_count"] = of_gpus.get(vendor, 0) if of_gpus else None
        machine["gpu_resource"] = vendor or None
        machine["extended"] = [{"name": name, "qty": amount} for name, amount in devices.items()] or None
        if not machine["gpu_count"]:
            machine.update(gpu_model=None, gpu_mem_b=None)


def _counted_resource(header: str, model: str) -> str:
    """Name what a column of GPUs counts, since lists put other accelerators there too; "" for GPUs of any vendor."""
    if header.casefold() in WHOLE_GPU_RESOURCES:
        return header.casefold()
    for pattern, resource in _RESOURCE_OF_MODEL.items():
        if re.search(pattern, model, re.IGNORECASE):
            return resource
    return ""


def _add_pod_limits(machines: Sequence[Row], rows: TableRows, columns: Columns, nodes: Sequence[PricedNode]) -> None:
    """Derive EKS's limit, by which a pod takes an address and each interface keeps one, unless a node disproves it."""
    column = columns.further["addresses"].column
    spare = _understood_counts(rows, column) - _understood_counts(rows, columns.further["interfaces"].column)
    limits = _optional(np.where(spare > 0, spare + _HOST_NETWORK_PODS, np.nan))
    types = [machine["labels"][INSTANCE_TYPE_LABEL].casefold() for machine in machines]
    by_type = dict(zip(types, limits, strict=True))
    comparable = [node for node in nodes if node.row["max_pods"] and by_type.get(node.instance_type.casefold())]
    if comparable and all(node.row["max_pods"] > by_type[node.instance_type.casefold()] for node in comparable):
        rows.note(column, "gives no pod limit, since the nodes take more pods than their types have addresses")
        return
    rows.note(column, "read as the pod limit of EKS: addresses - interfaces + 2")
    for machine, limit in zip(machines, limits, strict=True):
        if machine.get("max_pods") is None:
            machine["max_pods"] = limit


def _understood_counts(rows: TableRows, column: str) -> Array:
    is_count = is_written_as(rows, column, WHOLE)
    _note_unknown(rows, column, is_count)
    return only(rows, column, is_count).numbers(column)
