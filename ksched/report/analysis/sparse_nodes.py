"""Attribute the time that nodes are in use but nearly empty to the pods that keep them."""

from __future__ import annotations

import numpy as np
import pandas as pd

from ksched.common.accounting.arrays import Floats
from ksched.report.data.measured_time import measured_time
from ksched.report.data.nodes_in_use import busy_intervals, workload_stays
from ksched.report.data.occupancy import REQUEST, node_capacity
from ksched.report.data.results import RunTables
from ksched.units import US_PER_HOUR

NEARLY_EMPTY = 0.25
"""A node is nearly empty if less than this share of each of its resources is requested."""
SIZES = {"up to 1/32 of a node": 1 / 32, "1/32 to 1/8 of a node": 1 / 8, "over 1/8 of a node": np.inf}
LIFETIMES_S = {"up to 1 min": 60, "1 min to 1 h": 3600, "1 h to 1 day": 86_400, "over 1 day": np.inf}


def sparse_node_time(run: RunTables) -> pd.DataFrame:
    """Split the hours in which nodes are in use but nearly empty by the size and the lifetime of their pods.

    The pods on such a node share its time equally.

    Returns:
        The columns ``by`` ("size" or "lifetime"), ``group`` and ``hours``. It is empty if only an instant counts.
    """
    time = measured_time(run)
    replay = run.replay
    busy = pd.DataFrame(busy_intervals(replay))
    if time.is_instant or not len(busy):
        return pd.DataFrame(columns=["by", "group", "hours"])
    is_sparse = _dominant_shares(replay, busy["row"].to_numpy(), {name: busy[name] for name in REQUEST}) < NEARLY_EMPTY
    times = time.within(busy["begin"].to_numpy(), busy["end"].to_numpy())
    charged = np.concatenate([[0.0], np.cumsum(is_sparse * times / busy["workload_pods"].to_numpy())])

    # A node's intervals are adjacent and in order, and every pod begins and ends with one.
    stays = workload_stays(replay)
    names = pd.Index(replay.nodes["node"].unique())
    busy_nodes = names.get_indexer(pd.Index(replay.nodes["node"]))[busy["row"].to_numpy()]
    pod_nodes = names.get_indexer(pd.Index(stays["node"]))
    _, ranks = np.unique(np.concatenate([busy["begin"], stays["begin"], stays["end"]]), return_inverse=True)
    keys = np.concatenate([busy_nodes, pod_nodes, pod_nodes]) * (ranks.max() + 1) + ranks
    busy_keys, begin_keys, end_keys = np.split(keys, [len(busy), len(busy) + len(stays)])
    node_time = charged[np.searchsorted(busy_keys, end_keys)] - charged[np.searchsorted(busy_keys, begin_keys)]
    hours = node_time / US_PER_HOUR

    first_rows = np.unique(names.get_indexer(pd.Index(replay.nodes["node"])), return_index=True)[1]
    sizes = _dominant_shares(replay, first_rows[pod_nodes], {name: stays[column] for name, column in REQUEST.items()})
    lifetimes_s = (stays["end"] - stays["begin"]).to_numpy() / 1e6
    rows = []
    for by, bounds, values in (("size", SIZES, sizes), ("lifetime", LIFETIMES_S, lifetimes_s)):
        totals = np.bincount(np.searchsorted(list(bounds.values()), values), hours, minlength=len(bounds))
        rows += [(by, group, total) for group, total in zip(bounds, totals.tolist(), strict=True)]
    return pd.DataFrame(rows, columns=["by", "group", "hours"])


def _dominant_shares(run: RunTables, rows: np.ndarray, amounts: dict[str, pd.Series[int]]) -> Floats:
    """Return the largest share that some amounts take of the nodes in ``rows``."""
    shares = np.zeros(len(rows))
    for resource, amount in amounts.items():
        capacity = node_capacity(run.nodes, resource)[rows]
        shares = np.maximum(shares, np.where(capacity > 0, amount.to_numpy() / np.maximum(capacity, 1), 0.0))
    return shares
