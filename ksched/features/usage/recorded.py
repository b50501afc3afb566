"""Read the measured usage of a trace's pods into arrays."""

from __future__ import annotations

from typing import Final, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.objects import CPU, MEMORY
from ksched.tables.arrays import Int64Array
from ksched.traces.trace import Trace, column, per_trace, valid, workload_rows
from ksched.traces.usage_windows import MEANS, OF_REQUEST, PEAKS, is_pod_usage, pod_rows

_COLUMNS: Final = {CPU: "cpu_mean", MEMORY: "mem_mean"}


class Recorded(NamedTuple):
    """The series of one resource, in millicores or bytes.

    Attributes:
        keys: With ``values``, the arrays of a ``SeriesTable``.
        of_pods: For each row of ``pods``: the first and last window of its replica's series, the peak, and the start
            on the trace's clock (us). All are -1 if it has none.
    """

    keys: Int64Array
    values: Int64Array
    of_pods: Int64Array


@per_trace
def recorded_series(trace: Trace) -> dict[str, Recorded]:
    """Return the series of the resources that were measured. The attempts of a replica share one."""
    usage = trace.table("usage")
    if usage is None:
        return {}
    owners = pod_rows(usage, trace.pods)
    unit = column(usage, "unit")
    is_of_pod = (owners >= 0) & is_pod_usage(usage)
    replicas = _replica_numbers(trace)
    series = {}
    sorted_for = layout = None
    for resource, mean in _COLUMNS.items():
        amounts = usage.select([mean])
        if usage[mean].null_count:
            amounts = pa.table({mean: pc.coalesce(usage[mean], usage[PEAKS[mean]])})
        is_known = is_of_pod & valid(amounts, mean) & np.isfinite(column(amounts, mean))
        if not is_known.any():
            continue
        if layout is None or sorted_for is None or not np.array_equal(is_known, sorted_for):
            layout = _lay_out(is_known.nonzero()[0], replicas[owners], column(usage, "t0"))
            sorted_for = is_known
        values = column(amounts, mean)
        if unit.any():
            values = values * np.where(unit == OF_REQUEST, column(trace.pods, MEANS[mean])[owners], 1)
        values = np.rint(values[layout.rows]).clip(0).astype(np.int64)
        of_replicas = np.full((len(replicas), 4), -1)
        peaks = np.maximum.reduceat(values, layout.first)
        of_replicas[layout.replicas] = np.column_stack([layout.first, layout.last, peaks, layout.starts])
        series[resource] = Recorded(layout.keys, values, of_replicas[replicas])
    return series


def _replica_numbers(trace: Trace) -> Int64Array:
    """Number the replicas, in the smallest type: NumPy sorts short integers in linear time."""
    index = column(trace.pods, "index").astype(np.int64)
    _, numbers = np.unique(workload_rows(trace) * (index.max(initial=0) + 1) + index, return_inverse=True)
    return numbers.astype(np.min_scalar_type(len(numbers)))


class _Layout(NamedTuple):
    """The ``rows`` of the table ``usage`` in the order of the ``keys``, and further columns for each series."""

    rows: Int64Array
    keys: Int64Array
    replicas: Int64Array
    first: Int64Array
    last: Int64Array
    starts: Int64Array


def _lay_out(rows: Int64Array, replicas: Int64Array, times: Int64Array) -> _Layout:
    rows = rows[replicas[rows].argsort(kind="stable")]
    owners = replicas[rows]
    keys = times[rows]
    is_same = owners[1:] == owners[:-1]
    if (is_same & (keys[1:] < keys[:-1])).any():
        rows = rows[np.lexsort((keys, owners))]
        keys = times[rows]
    first = np.append(0, np.flatnonzero(~is_same) + 1)
    last = np.append(first[1:], len(rows)) - 1
    starts = keys[first]
    spans = keys[last] - starts + 1
    keys += (spans.cumsum() - spans - starts).repeat(last - first + 1)
    return _Layout(rows, keys, owners[first], first, last, starts)
