"""Trace functions of ksched 0.1.0 that ksched itself no longer uses."""

from __future__ import annotations

from ksched.errors import InputError
from ksched.traces.replaying.replay import Expand, OrderFunction, Replay, inflate, snapshot, timestamp
from ksched.traces.trace import Trace, column


def replay(
    trace: Trace,
    mode: str | None = None,
    *,
    expand: Expand = "workloads",
    seed: int = 0,
    ratio: float = 1.3,
    resource: str = "gpu",
    order: OrderFunction | None = None,
) -> Replay:
    """Return the trace's arrivals in ``mode``, by default the one that its manifest recommends."""
    match mode or trace.manifest.replay_mode:
        case "timestamp":
            return timestamp(trace, expand=expand)
        case "inflate":
            return inflate(trace, seed=seed, ratio=ratio, resource=resource, order=order)
        case "snapshot":
            return snapshot(trace)
    raise InputError(f"unknown replay mode {mode!r}", hint="known: timestamp, inflate, snapshot")


def initial_nodes(trace: Trace) -> int:
    """Count the nodes that exist at time 0."""
    return int(column(trace.nodes, "count")[column(trace.nodes, "t_add") <= 0].sum())
