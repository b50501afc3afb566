"""Keep exact fits exact: requests that divide a node evenly must still fill it once they are whole numbers."""

from __future__ import annotations

import numpy as np
import pyarrow as pa

from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.replaying.nodes import DEFAULT_MAX_PODS, whole_millicores
from ksched.traces.trace import Array, column, with_column

_CORE = 1000
_GIB = 2**30
_CPU_SCALES = (1, 10, 100)


def round_bytes(jobs: JobRows, nodes: pa.Table) -> None:
    """Round memory and disk requests down, where the nearest byte would keep the last pod off a node."""
    for name in ("memory", "disk"):
        if f"{name}_b" not in nodes.column_names:
            continue
        requests, sizes = getattr(jobs, name), np.unique(column(nodes, f"{name}_b"))
        rounded_up = np.unique(requests[np.rint(requests) > requests + 1e-3])
        are_shares = sizes.max(initial=0) <= _GIB  # of one machine, so any mixture may add up to it
        if len(rounded_up) and (are_shares or any(_divide_evenly(size, rounded_up) for size in sizes)):
            setattr(jobs, name, np.floor(requests + 1e-3))


def _divide_evenly(size: float, requests: Array) -> bool:
    copies = size / requests
    return bool((np.isclose(copies, np.rint(copies), rtol=1e-9) & (copies <= DEFAULT_MAX_PODS)).any())


def cpu_scale(jobs: JobRows, nodes: pa.Table) -> int:
    """Return the factor that shares of a machine need, so that whole millicores let no further pod fit."""
    largest = column(nodes, "cpu_milli").max(initial=0)
    requests = np.unique(jobs.cpu[jobs.cpu > 0])
    if largest > _CORE:
        return 1
    exact = np.floor(largest / requests + 1e-6)
    for scale in _CPU_SCALES:
        if (largest * scale // whole_millicores(requests * scale) == exact).all():
            return scale
    return _CPU_SCALES[-1]


def scale_cpu(jobs: JobRows, nodes: pa.Table, scale: int) -> pa.Table:
    """Multiply the jobs' CPU, and return the nodes with theirs multiplied."""
    jobs.cpu = jobs.cpu * scale
    if "cpu_limit" in jobs.measures:
        jobs.measures["cpu_limit"] = jobs.measures["cpu_limit"] * scale
    if "cpu" in jobs.total:
        jobs.total["cpu"] = jobs.total["cpu"] * scale
    jobs.changes[f"CPU of jobs and nodes multiplied by {scale}: whole millicores are too coarse for these shares"] = 1
    return with_column(nodes, "cpu_milli", column(nodes, "cpu_milli") * scale)
