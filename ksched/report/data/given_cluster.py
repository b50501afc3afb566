"""Separate the cluster that an experiment gives from the nodes and taints that its autoscaler adds in a run."""

from __future__ import annotations

import numpy as np
import pandas as pd

from ksched.common.accounting.arrays import Bools, Floats
from ksched.common.limits import NODES
from ksched.question import autoscaling_of
from ksched.report.data.column_arrays import columns_of
from ksched.report.data.occupancy import REQUEST, mean_capacity, node_capacity, presence
from ksched.report.data.results import RunTables, is_among, once_a_run

_SOFT_TAINT = ":PreferNoSchedule"


def is_bought(run: RunTables) -> Bools:
    """Find the rows of ``nodes`` that belong to a node group."""
    costs = run.optional("node_costs")
    if costs is None:
        return np.zeros(len(columns_of(run, "nodes")), dtype=np.bool_)
    return is_among(run.nodes["node"], costs["node"])


def largest_cluster(run: RunTables) -> tuple[int, dict[str, float]]:
    """Return the number of nodes and their mean capacity, with every node group at its limit.

    The capacity is empty if no node of some group joined, since only its nodes show their size.
    """
    is_fixed = ~is_bought(run)
    limits = _group_limits(run)
    count = len(set(columns_of(run, "nodes")["node"][is_fixed])) + sum(limits.values())
    costs = run.optional("node_costs")
    if costs is None:
        return count, mean_capacity(run)

    present = presence(run) * is_fixed
    totals = {resource: float(node_capacity(run.nodes, resource) @ present) for resource in REQUEST}
    for group, limit in limits.items():
        members = run.nodes[is_among(run.nodes["node"], costs["node"][costs["group"] == group])]
        if not len(members):
            return count, {}
        for resource in totals:
            totals[resource] += limit * float(node_capacity(members, resource).max())
    return count, {resource: total for resource, total in totals.items() if total > 0}


def node_sizes(run: RunTables) -> frozenset[tuple[int, int, int]]:
    """Return the CPU, memory and GPUs of the nodes that :func:`largest_cluster` counts, or else of all."""
    nodes = columns_of(run, "nodes")
    sizes = np.column_stack([nodes.ints(name) for name in ("cpu_milli", "memory_b", "gpu_count")])
    if (costs := run.optional("node_costs")) is not None:
        is_given = ~is_among(nodes["node"], costs["node"][_is_from_price_table(run, costs["group"])])
        if is_given.any():
            sizes = sizes[is_given]
    return frozenset(map(tuple, sizes.tolist()))


def _is_from_price_table(run: RunTables, groups: pd.Series[str]) -> pd.Series[bool]:
    """Mark the groups that a NodePool has added. They begin without nodes, so all of theirs are outcomes."""
    recorded = run.optional("recorded_groups")
    if recorded is None:
        return groups.isin(())
    return ~groups.isin([*recorded["group"], *autoscaling_of(run.run.config).get("groups", ())])


def _group_limits(run: RunTables) -> dict[str, int]:
    """Map each group that can have nodes to their largest number, or to the first if it has no limit."""
    costs = run.optional("node_costs")
    if costs is None:
        return {}
    options = autoscaling_of(run.run.config)
    costs = costs[~_is_from_price_table(run, costs["group"])]
    limits = {str(group): int(size) for group, size in costs["group"].value_counts().items()}
    if options.get("scaler") or options.get("recorded"):
        limits |= {name: group["max"] for name, group in options.get("groups", {}).items() if group.get("max")}
    recorded = run.optional("recorded_groups")
    if recorded is not None:
        sizes = recorded["max"].where(recorded["max"] < NODES.maximum, recorded["start"])
        limits |= dict(zip(recorded["group"].tolist(), sizes.tolist(), strict=True))
    return {name: limit for name, limit in limits.items() if limit}


def untolerated_counts(run: RunTables) -> Floats:
    """Return the column ``untolerated_taints`` of ``pods``.

    Releases 0.8 and 0.9 also counted the autoscaler's mark on an unneeded node. A group's node has all its other
    taints when it joins.
    """
    counts = columns_of(run, "pods").floats("untolerated_taints")
    if not is_bought(run).any():
        return counts
    bought = run.nodes[is_bought(run)]
    given = dict(zip(bought["node"], _soft_taints(bought), strict=True))
    most = run.pods["node"].astype(object).map(given).to_numpy(dtype="float64")
    return np.where(counts > most, most, counts)


@once_a_run
def has_only_autoscaler_taints(replay: RunTables) -> bool:
    """Return whether a run has node groups, and shows no PreferNoSchedule taint but their autoscaler's mark."""
    if "node_costs" not in replay.run.counts or "untolerated_taints" not in columns_of(replay, "pods"):
        return False
    return not _soft_taints(replay.nodes).any() and not (untolerated_counts(replay) > 0).any()


def _soft_taints(nodes: pd.DataFrame) -> pd.Series[int]:
    return nodes["taints"].astype(str).str.count(_SOFT_TAINT)
