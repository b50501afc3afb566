"""Turn a job's GPU memory into a request: a share of one GPU, and a least size of the GPUs that it may use."""

from __future__ import annotations

from collections.abc import Mapping

import numpy as np
import pyarrow as pa

from ksched.common.csv_files import column_key
from ksched.common.open_questions import followed_by
from ksched.errors import InputError
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.jobs.node_list import node_amounts
from ksched.traces.jobs.read_steps import MatchedNodes
from ksched.traces.jobs.row_kinds import ignored_columns
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.rows import Array, matches
from ksched.traces.table_reader.cells import amounts, has_units
from ksched.traces.table_reader.usual_columns import Taken, assign, is_alias, way_to_ignore
from ksched.traces.table_reader.vocabulary import MEANINGS, NODE_MEANINGS, Meaning

_MIB = 2**20
_MAX_TOO_LARGE = 0.1
"""The share of the requests that may exceed every GPU without speaking against an assumed unit."""
_TOTAL = "ksched.dev/gpu-memory-mib"
"""The memory of all GPUs of a node. Where GPUs differ, a share of the largest is too little on the others."""


def find_gpu_memory(table: InputTable, taken: dict[str, Taken], nodes: MatchedNodes) -> None:
    """Read a job column as GPU memory, if the nodes have that too. Updates the columns ``taken`` of both."""
    asked = None if "gpu_memory" in table.columns else _candidate(table, taken)
    if asked is None or "gpu" not in nodes.taken:
        return
    if "gpu_memory" not in {*nodes.taken, *nodes.table.columns} and (size := _candidate(nodes.table, nodes.taken)):
        nodes.taken["gpu_memory"] = _as_gpu_memory(nodes.table, size, NODE_MEANINGS["gpu_memory"])
    if _gpus_of_nodes(nodes)[0].any():
        taken["gpu_memory"] = _as_gpu_memory(table, asked, MEANINGS["gpu_memory"])


def _as_gpu_memory(table: InputTable, column: str, meaning: Meaning) -> Taken:
    units = {name: unit for name, unit in table.units.items() if name == meaning.name}
    return assign(table.rows, [meaning], {meaning.name: column}, units)[meaning.name]


def _candidate(table: InputTable, taken: Mapping[str, Taken]) -> str | None:
    rows = table.rows
    for key in ignored_columns(table, taken):
        is_named = key not in rows.conflicting and is_alias(rows.names[key], MEANINGS["gpu_memory"])
        if is_named and matches(rows.text(key), r"^[\d.,]*[1-9]").any():
            return rows.names[key]
    return None


def request_gpu_memory(jobs: JobRows, nodes: MatchedNodes | None) -> None:
    """Raise the ``jobs``' shares of a GPU to their memory, and add the resources that keep them off smaller GPUs.

    Raises:
        InputError: The nodes do not state the memory of their GPUs, or contradict an assumed unit.
    """
    column = jobs.taken["gpu_memory"].column
    sizes, gpus = _gpus_of_nodes(nodes)
    if nodes is None or not sizes.any():
        hint = "give the node table the columns gpu and gpu_memory, or leave out --column gpu_memory"
        raise InputError(f"column {column}: no node has GPUs of a known memory", where=jobs.rows.where, hint=hint)
    is_bare = jobs.taken["gpu_memory"].unit is None and not has_units(jobs.rows, column)
    asked, jobs.taken["gpu_memory"] = amounts(jobs.rows, jobs.taken["gpu_memory"])
    jobs.rows.refuse(asked < 0, column, "is negative")
    jobs.changed((asked > 0) & (jobs.gpu == 0), f"{column} of jobs with 0 GPUs: left out")
    asked = np.where(jobs.gpu == 0, 0, np.nan_to_num(asked))
    if is_bare:
        _check_assumed_unit(jobs, asked[asked > 0] > sizes.max())

    # Rounding up keeps the shares of one GPU within its memory.
    milli = np.minimum(np.ceil((1000 * asked / sizes.max()).round(6)), 1000).astype(np.int64)
    jobs.gpu_milli = np.maximum(jobs.gpu_milli, milli)
    jobs.gpus = np.maximum(jobs.gpus, asked > 0)
    jobs.gpu = jobs.gpus * jobs.gpu_milli / 1000
    jobs.rows.note(column, "a job takes at least the share of a GPU with this memory; --column gpu_memory= ignores it")

    requests = np.ceil(asked / _MIB) * jobs.gpus
    capacities = np.floor(sizes / _MIB) * gpus
    distinct = np.unique(sizes[sizes > 0])
    if len(distinct) > 1:
        add_resource(jobs, requests, nodes.table, capacities, _TOTAL)
    for size in distinct[distinct < asked.max()]:
        name = f"ksched.dev/gpu-memory-above-{size / _MIB:.0f}mib"
        add_resource(jobs, requests * (asked > size), nodes.table, capacities * (sizes > size), name)


def _check_assumed_unit(jobs: JobRows, is_too_large: Array) -> None:
    """Refuse bare numbers if many exceed every GPU. They may be in another unit, or percentages."""
    if is_too_large.sum() <= _MAX_TOO_LARGE * len(is_too_large):
        return
    taken = jobs.taken["gpu_memory"]
    text = f"column {taken.column} has no unit, and as {taken.unit}, {is_too_large.sum():,} jobs would fit no GPU"
    hint = followed_by(taken.unit_hint("MiB", "GiB"), f"; {way_to_ignore(taken)}")
    raise InputError(text, where=jobs.rows.where, hint=hint)


def _gpus_of_nodes(nodes: MatchedNodes | None) -> tuple[Array, Array]:
    """Return the memory of one GPU and the number of GPUs for each row of the nodes; 0 where either is unknown."""
    if nodes is None or not {"gpu", "gpu_memory"} <= nodes.taken.keys():
        return np.zeros(1), np.zeros(1)
    sizes = node_amounts(nodes.table.rows, dict(nodes.taken), strict=True)
    gpus = np.nan_to_num(sizes["gpu"])
    return np.nan_to_num(sizes["gpu_memory"]) * (gpus > 0), gpus


def add_resource(jobs: JobRows, requests: Array, nodes: InputTable, capacities: Array, name: str) -> None:
    """Give the pods of each job row, and each node, an amount of an extended resource."""
    jobs.rows = jobs.rows.with_columns({name: pa.array(requests)})
    nodes.rows = nodes.rows.with_columns({name: pa.array(capacities)})
    nodes.counted.add(column_key(name))
