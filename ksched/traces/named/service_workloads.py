"""Build the named workloads of services with measured usage or traffic."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np
import pyarrow as pa

from ksched.errors import InputError
from ksched.traces.build import US_PER_S, table_of
from ksched.traces.edit.jobs import chosen
from ksched.traces.edit.requests import scaled_requests
from ksched.traces.edit.rollouts import with_rolling_updates, with_rollouts
from ksched.traces.edit.tables import window
from ksched.traces.named.named_workloads import (
    DAY_S,
    ServiceWorkload,
    TrafficWorkload,
    unusable_source,
    workload_manifest,
)
from ksched.traces.schema import NODES
from ksched.traces.trace import Trace


def build_services(workload: ServiceWorkload, read_source: Callable[[], Trace]) -> Trace:
    """Build a workload from a trace with one pod per service. Raise InputError if that lacks its period."""
    source = read_source()
    tables = source.tables()
    manifest = source.manifest
    where = source.where
    del source  # each step copies the usage, and can now free the copy before it
    try:
        tables = chosen(tables, workload.where).tables
        pa.default_memory_pool().release_unused()
        tables = window(tables, manifest, f"{workload.first_day}d", None).tables
        pa.default_memory_pool().release_unused()
    except InputError as error:
        raise unusable_source(workload, where, error) from None
    tables["nodes"] = _nodes(workload)
    if workload.overcommitment != 1:
        tables = scaled_requests(tables, dict.fromkeys(("cpu", "memory"), 1 / workload.overcommitment)).tables
    tables = with_rollouts(tables)

    epoch_us = manifest.epoch_unix_us
    changed = {
        "edits": (f"where {workload.where}", f"from {workload.first_day}d", f"invented: {workload.invented()}"),
        "epoch_unix_us": None if epoch_us is None else epoch_us + workload.first_day * DAY_S * US_PER_S,
    }
    manifest = workload_manifest(workload, manifest.model_copy(update=changed), tables)
    return Trace.from_tables(manifest, tables, workload.name)


def build_with_traffic(workload: TrafficWorkload, source: Trace) -> Trace:
    """Build a workload from a cluster whose pods never change."""
    tables = with_rolling_updates(source.tables())
    manifest = source.manifest.model_copy(update={"edits": (f"invented: {workload.invented()}",), "content_hash": None})
    return Trace.from_tables(workload_manifest(workload, manifest, tables), tables, workload.name)


def _nodes(workload: ServiceWorkload) -> pa.Table:
    count = workload.node_count
    values = {"cpu_milli": workload.CORES * 1000, "memory_b": workload.MEMORY_GIB << 30, "gpu_count": 0, "count": 1}
    columns = {name: np.full(count, value) for name, value in values.items()}
    names = [f"node-{number:03}" for number in range(count)]
    return table_of(NODES, {"node_id": np.arange(count), "name": names, **columns})
