"""Check on a finished run that no job began before its inputs existed. This reads only what was recorded."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

import pyarrow as pa

from ksched.common.accounting.audit import fail_audit
from ksched.traces.replaying.dependencies import TraceJobGraph

_ROUNDING_US = 1


class WorkStart(NamedTuple):
    """When a pod of a workload began its work on a node."""

    workload: str
    node: str
    time_us: int


def audit_inputs(
    pods: pa.Table, starts: Iterable[WorkStart], workload_ids: Mapping[str, int], graph: TraceJobGraph
) -> None:
    """Raise AccountingError if a pod got a node before its predecessors finished, or worked before their data arrived.

    A predecessor that was deleted ends with its deletion, which its pods may outlast. So only finished pods count.
    """
    ends_us: dict[int, int] = {}
    nodes: dict[int, set[str]] = {}
    bindings = []
    names = ("workload", "node", "t_scheduled_us", "t_stopped_us", "t_finished_us")
    for workload, node, scheduled_us, stopped_us, finished_us in zip(
        *(pods[name].to_pylist() for name in names), strict=True
    ):
        if workload not in workload_ids or scheduled_us is None:
            continue
        number = workload_ids[workload]
        if finished_us is not None:
            over_us = finished_us if stopped_us is None else min(stopped_us, finished_us)
            ends_us[number] = max(ends_us.get(number, 0), over_us)
        nodes.setdefault(number, set()).add(node)
        bindings.append(WorkStart(workload, node, scheduled_us))

    def require_inputs(start: WorkStart, *, with_transfers: bool) -> None:
        for source, transfer_us in graph.edges_into(workload_ids.get(start.workload, -1)):
            is_remote = with_transfers and start.node not in nodes.get(source, ())
            if source in ends_us and start.time_us + _ROUNDING_US < ends_us[source] + transfer_us * is_remote:
                fail_audit([f"job {start.workload} began on {start.node} before its input was there"])

    for binding in bindings:
        require_inputs(binding, with_transfers=False)
    for start in starts:
        require_inputs(start, with_transfers=True)
