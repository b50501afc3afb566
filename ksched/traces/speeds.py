"""The speeds in a trace: a factor for each node, and a matrix of factors for kinds of pods and nodes.

A pod's ``run_us`` is its work, in time at speed 1. Its ``speed_row`` selects a row of the table ``speeds``, and a
node's label :data:`~ksched.objects.wellknown.SPEED_COLUMN_LABEL` an entry of that row.
"""

from __future__ import annotations

import numpy as np
import pyarrow as pa

from ksched.common.signals import SPEED, Signal, signals_of
from ksched.objects.wellknown import SPEED_COLUMN_LABEL
from ksched.traces.trace import Array, Trace, column, per_trace


def has_speeds(trace: Trace) -> bool:
    """Return whether the run times of a trace depend on the node."""
    has_column = trace.nodes["speed"].null_count < trace.nodes.num_rows
    return has_column or "speeds" in trace.manifest.rows or speed_signal(trace) is not None


@per_trace
def speed_signal(trace: Trace) -> Signal | None:
    """Return the factors on the speeds of a trace's nodes over time, if it has any."""
    return signals_of(trace.table("signals")).get(SPEED)


def has_derived_speeds(trace: Trace) -> bool:
    """Return whether the import chose the speed that counts as 1. No duration that a user gives refers to that."""
    return "speeds" in trace.manifest.rows or trace.manifest.reference_mips is not None


@per_trace
def stored_speeds(trace: Trace) -> Array | None:
    """Return the table ``speeds`` as float64[rows, columns], with 0 where a pod cannot run; None without one."""
    table = trace.table("speeds")
    if table is None:
        return None
    return np.asarray(table["speeds"].combine_chunks().flatten()).reshape(table.num_rows, -1)


def speed_columns(nodes: pa.Table) -> Array:
    """Return the column of :func:`stored_speeds` for each row of ``nodes``; -1 if it has none."""
    labels = (dict(pairs or ()) for pairs in nodes["labels"].to_pylist())
    return np.array([int(own.get(SPEED_COLUMN_LABEL, -1)) for own in labels], dtype=np.intp)


def speed_matrix(trace: Trace, pods: Array | slice = slice(None)) -> Array:
    """Return the speed of some rows of ``pods`` on each row of ``nodes``, float64[pods, nodes]; 0 if it cannot run."""
    rows = column(trace.pods, "speed_row", -1)[pods]
    speeds = np.tile(column(trace.nodes, "speed", 1.0), (len(rows), 1))
    stored = stored_speeds(trace)
    if stored is not None:
        speeds[rows >= 0] *= stored[rows[rows >= 0]][:, speed_columns(trace.nodes)]
    return speeds
