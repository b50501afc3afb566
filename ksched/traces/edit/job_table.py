"""The job columns available to filter expressions, with one entry per workload."""

from __future__ import annotations

from typing import Any

import numpy as np
import pyarrow as pa

from ksched.traces.edit.tables import Array, Tables, row_of_workload
from ksched.traces.schema import EndState, WorkloadKind
from ksched.traces.trace import column, valid


def job_table(tables: Tables) -> dict[str, Any]:
    """Build the columns: float64 numbers (NaN if unknown), strings (None if unknown) or sets of strings.

    ``state`` falls back to that of the job's last pods. ``cpu`` (cores), ``memory`` (bytes) and ``gpus`` are sums over
    its pods. ``run`` is the longest pod's run time in seconds, or its time until its end if only that is known.
    """
    pods, workloads = tables["pods"], tables["workloads"]
    row, n = row_of_workload(tables), workloads.num_rows
    each = np.zeros(pods.num_rows)
    each[np.unique(np.stack([row, column(pods, "index")]), axis=1, return_index=True)[1]] = 1  # attempts count once
    amounts = {
        "cpu": column(pods, "cpu_milli") / 1000,
        "memory": column(pods, "memory_b").astype(np.float64),
        "gpus": column(pods, "gpu_count") * (column(pods, "gpu_milli") / 1000),
    }
    run = np.full(n, np.nan)
    ran, ended = valid(pods, "run_us"), valid(pods, "t_end")
    started = np.where(valid(pods, "t_start"), column(pods, "t_start"), column(pods, "t_submit"))
    lasted = np.where(ran, column(pods, "run_us"), np.maximum(column(pods, "t_end") - started, 0)) / 1e6
    np.fmax.at(run, row[ran | ended], lasted[ran | ended])
    result: dict[str, Any] = {
        name: texts_of(workloads.column(name)) for name in ("user", "queue", "app", "name", "tenant")
    }
    result |= {name: np.bincount(row, weights=values * each, minlength=n) for name, values in amounts.items()}
    result["pods"] = column(workloads, "n_pods").astype(np.float64)
    result["run"] = run
    result["submit"] = column(workloads, "t_submit") / 1e6
    result["priority"] = np.where(valid(workloads, "priority"), column(workloads, "priority"), np.nan)
    result["kind"] = _names(column(workloads, "kind"), WorkloadKind)
    result["state"] = _states(tables, row)
    models = np.full(n, None, dtype=object)
    listed = pods.column("gpu_models").combine_chunks()
    for at in np.flatnonzero(listed.is_valid().to_numpy(zero_copy_only=False)).tolist():
        models[row[at]] = frozenset(listed[at].as_py()) | (models[row[at]] or frozenset())
    result["model"] = models
    return result


def _states(tables: Tables, row: Array) -> Array:
    pods, workloads = tables["pods"], tables["workloads"]
    state = np.where(valid(workloads, "final_state"), column(workloads, "final_state"), 255)
    known = valid(pods, "end_state")
    last = state.copy()
    last[row[known]] = column(pods, "end_state")[known]
    return _names(np.where(state == 255, last, state), EndState)


def _names(codes: Array, values: type[EndState] | type[WorkloadKind]) -> Array:
    names = np.full(256, None, dtype=object)
    for value in values:
        names[value] = value.name.lower()
    return np.asarray(names[codes])


def texts_of(values: pa.ChunkedArray) -> Array:
    """Convert a text column to an object array, as filter expressions take it."""
    texts = np.empty(len(values), dtype=object)
    texts[:] = values.cast(pa.utf8()).to_pylist()
    return texts
