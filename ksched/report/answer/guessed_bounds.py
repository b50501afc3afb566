"""Find the guessed bounds of node groups that kept a node or delayed a pod, and so may decide an answer."""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np

from ksched.report.answer.record import GuessedBound
from ksched.report.data.given_cluster import is_bought
from ksched.report.data.results import RunTables
from ksched.report.data.weighed_nodes import described_nodes

_REACTION_US = 60_000_000
"""An autoscaler takes a few scans to act, so a shorter wait shows no limit."""


def binding_bounds(replays: Iterable[RunTables]) -> tuple[GuessedBound, ...]:
    """List each guessed bound that had an effect in some replay."""
    bounds: set[GuessedBound] = set()
    for replay in replays:
        groups = replay.optional("recorded_groups")
        if groups is None or "kept_nodes" not in groups:  # earlier releases did not store which bounds were guessed
            continue
        for row in groups.to_dict("records"):
            if row["kept_nodes"]:
                bounds.add(GuessedBound(row["group"], "min", row["min"]))
            maximum = GuessedBound(row["group"], "max", row["max"])
            if row["is_max_guessed"] and maximum not in bounds and _delayed_a_pod(replay, row["group"], row["max"]):
                bounds.add(maximum)
    return tuple(sorted(bounds))


def _delayed_a_pod(replay: RunTables, group: str, most: int) -> bool:
    """Return whether a pod that suits a group waited while all of the group's nodes had joined."""
    nodes = described_nodes(replay)
    nodes = nodes[is_bought(replay) & (nodes["pool"] == group)]
    if len(nodes) < most:
        return False
    end_us = replay.run.t_end_us
    times = np.concatenate([nodes["t_add_us"].fillna(0), nodes["t_remove_us"].fillna(end_us)]).astype(np.int64)
    order = np.argsort(times, kind="stable")
    is_full = np.cumsum(np.repeat([1, -1], len(nodes))[order]) >= most
    times = times[order]
    full_us = np.concatenate([[0], np.cumsum(np.diff(times) * is_full[:-1])])

    pods = replay.pods
    # Of a pod that never got a node, only the requests tell whether it suits the group.
    is_small = (pods["cpu_milli"] <= nodes["cpu_milli"].max()) & (pods["memory_b"] <= nodes["memory_b"].max())
    is_small &= pods["gpu_milli"] <= 1000 * nodes["gpu_count"].max()
    pods = pods[pods["node"].isin(nodes["node"]) | (pods["node"].isna() & is_small)]
    begins = pods["t_create_us"].to_numpy(np.int64)
    ends = pods["t_scheduled_us"].fillna(pods["t_end_us"]).fillna(end_us).to_numpy(np.int64)
    return bool((np.interp(ends, times, full_us) - np.interp(begins, times, full_us) > _REACTION_US).any())
