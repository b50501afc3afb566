"""Cut a time window from a trace."""

from __future__ import annotations

from contextlib import suppress

import numpy as np
import pyarrow as pa

from ksched.common.times import parse_duration
from ksched.errors import InputError
from ksched.traces.edit.tables import (
    POD_TIMES,
    WORKLOAD_TIMES,
    Change,
    Tables,
    keep_nodes,
    keep_pods,
    moved,
    with_column,
)
from ksched.traces.schema import Manifest, Quality
from ksched.traces.trace import Array, column, valid, workload_rows

FIRST = "first"
ENDLESS = 2**62


def window(tables: Tables, manifest: Manifest, begin: str | None, end: str | None) -> Change:
    """Keep pods that are active at ``begin`` or submitted before ``end``, and shift ``begin`` to 0.

    Running pods resume at 0 with their remaining run time; pending pods are submitted at 0.
    """
    if manifest.time_quality == "none":
        raise InputError("the trace has no times, so it has no windows")
    pods = tables["pods"]
    submit = column(pods, "t_submit")
    start_us = int(submit.min()) if begin == FIRST else time_of(begin or "0", manifest)
    end_us = ENDLESS if end is None else time_of(end, manifest)
    if end_us <= start_us:
        raise InputError("the window ends before it begins")
    started = np.where(valid(pods, "t_start"), column(pods, "t_start"), submit)
    run, has_run = column(pods, "run_us"), valid(pods, "run_us")
    over = np.where(has_run, started + run, ENDLESS)
    over = np.where(valid(pods, "t_end"), column(pods, "t_end"), over)
    keep = (submit < end_us) & ((submit >= start_us) | (over > start_us))
    if not keep.any():
        hint = f"pods are submitted from {submit.min() / 3.6e9:.4g}h to {submit.max() / 3.6e9:.4g}h"
        raise InputError("no pod runs or arrives in this window", hint=hint)
    running = keep & (started < start_us)
    left = np.where(running, np.minimum(run, over - start_us), run)
    pods = with_column(pods, "run_us", pa.array(left, mask=~has_run))
    pods = with_column(pods, "censor_left", column(pods, "censor_left").astype(bool) | running)
    clipped = np.where(running, column(pods, "quality") | Quality.CLIPPED.value, column(pods, "quality"))
    pods = with_column(pods, "quality", clipped)
    result = keep_pods({**tables, "pods": moved(pods, POD_TIMES, -start_us)}, keep)
    result["workloads"] = _submitted_with_pods(result, moved(result["workloads"], WORKLOAD_TIMES, -start_us))
    said = f"{int(keep.sum()):,} of {len(keep):,} pods, {int(running.sum()):,} of them running at its beginning"
    return Change(_machines(result, start_us, end_us), said, start_us)


def _submitted_with_pods(tables: Tables, workloads: pa.Table) -> pa.Table:
    first: Array = np.full(workloads.num_rows, ENDLESS, dtype=np.int64)
    np.minimum.at(first, workload_rows(tables), column(tables["pods"], "t_submit"))
    return with_column(workloads, "t_submit", np.minimum(first, np.maximum(column(workloads, "t_submit"), 0)))


def _machines(tables: Tables, begin: int, end: int) -> Tables:
    """Keep the nodes that exist in the window, with earlier events applied at its start."""
    nodes = tables["nodes"]
    gone = valid(nodes, "t_remove") & (column(nodes, "t_remove") <= begin)
    nodes = nodes.filter(pa.array(~gone & (column(nodes, "t_add") < end)))
    joined = column(nodes, "t_add") - begin
    nodes = with_column(nodes, "t_add", pa.array(joined, mask=joined <= 0))
    nodes = moved(nodes, ("t_remove",), -begin)
    result = keep_nodes(tables, nodes)
    for name, times in (("node_events", ("t",)), ("pod_events", ("t",)), ("usage", ("t0", "t1"))):
        if name in result:
            table = result[name]
            seen = column(table, times[0]) < end
            if name != "node_events":
                seen &= column(table, times[-1]) >= begin
            result[name] = moved(table.filter(pa.array(seen)), times, -begin)
    return result


def time_of(text: str, manifest: Manifest) -> int:
    """Convert an offset (``2h``, ``1d12h``, ``90``) or a date to microseconds on the trace's clock."""
    with suppress(ValueError):
        return round(parse_duration(text, bare_seconds=True), -3) // 1000
    import pandas as pd  # here, because every run imports this module and few name a date

    try:
        date = pd.Timestamp(text)
    except ValueError:
        raise InputError(f"{text!r} is not a valid time", hint="write 2h, 1d12h, 90 (seconds) or a date") from None
    if manifest.epoch_unix_us is None:
        raise InputError(
            f"{text!r} is a date, but the trace has no start date", hint="write the time since its start: 2h"
        )
    if date.tzinfo is None:
        date = date.tz_localize(manifest.tz or "UTC")
    return int(date.value // 1000 - manifest.epoch_unix_us)
