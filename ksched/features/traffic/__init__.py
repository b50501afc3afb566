"""Requests between workloads, through Services.

``members.py`` matches the calls to a trace, and plugins read them through ``ksched/tables/network.py``.
``weights.py`` chooses their unit, and ``topology.py`` locates the ends that are outside the cluster.
``matrices.py`` computes the traffic from the pods' ``stays.py``. Under faults or delays, ``flows.py`` follows
each kube-proxy instead. Both write ``log.py``, and ``speeds.py`` says how fast the callees are.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ksched.question import Workload

TABLES = ("traffic", "zone_traffic", "locality", "recorded_traffic", "recorded_locality")


def question(workload: Workload) -> tuple[str, ...]:
    """Ask about latency if distances were given, and otherwise about the traffic that leaves a zone or a node."""
    options = [cluster.get("traffic") or {} for cluster in workload.clusters]
    if not all(own.get("calls") for own in options):
        return ()
    if any(own.get("round_trips") or own.get("latency") for own in options):
        return ("call_latency",)
    if workload.traits.own_metric == "colocated_traffic":
        return ()
    return ("traffic_leaving_zone",) if workload.traits.has_zones else ("traffic_leaving_node",)
