"""Fault injection: nodes, networks, the api-server and etcd fail at given times or rates.

Where to change what:

- To add a kind of fault: ``kinds.py``, and its key in ``options.py``.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from ksched.question import Workload

TABLES = ("faults", "losses")


def question(workload: Workload) -> tuple[str, ...]:
    """Where nodes fail, judge services by their outages, and batch jobs by their completion time."""
    has_failures = any(node_failures(cluster, key) for cluster in workload.clusters for key in ("schedule", "rates"))
    if not has_failures:
        return ()
    if workload.traits.has_services:
        return ("service_outage",)
    if not workload.traits.has_run_times:
        return ()
    return ("job_completion_mean",)


def repeats_failures(cluster: Mapping[str, Any]) -> bool:
    """Return whether every seed loses the same part of the nodes. A failure of all nodes leaves nothing to luck."""
    scheduled = node_failures(cluster, "schedule")
    if node_failures(cluster, "rates"):
        return False
    if any((target.get("share") or 1) < 1 and not target.get("node") for target in scheduled):
        return False
    return any(target.get(key) for target in scheduled for key in ("node", "zone", "labels"))


def node_failures(cluster: Mapping[str, Any], key: str) -> list[Mapping[str, Any]]:
    """List the targets of those faults under ``schedule`` or ``rates`` that take nodes out of service."""
    entries = (cluster.get("faults") or {}).get(key) or ()
    targets = [entry.get(kind) for entry in entries for kind in ("node_crash", "kubelet_stall", "partition")]
    return [target for target in targets if target and not target.get("component")]
