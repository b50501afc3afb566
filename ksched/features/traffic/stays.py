"""When pods ran on their nodes, and when kube-proxy's rules listed them."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from ksched.cluster.proxy.config import ProxyConfig, next_sync
from ksched.tables.arrays import BoolArray, FloatArray, Int64Array


class Stays(NamedTuple):
    """When some pods were ``created``, and from when until when (us) each ran on its ``node``; -1 if on none."""

    node: Int64Array
    created: Int64Array
    begin: Int64Array
    end: Int64Array

    def take(self, rows: Int64Array | BoolArray) -> Stays:
        """Select some of them."""
        return Stays(*(values[rows] for values in self))

    def running(self, times: Int64Array, nodes: Int64Array) -> FloatArray:
        """Count those that run on each of some sorted nodes, at each of some sorted times."""
        own = self.take(self.node >= 0)
        return _counts(own.begin, own.end, nodes.searchsorted(own.node), times, len(nodes))

    def existing(self, times: Int64Array) -> FloatArray:
        """Count those that run or wait."""
        return _counts(self.created, self.end, np.zeros_like(self.node), times, 1)[:, 0]


def _counts(begins: Int64Array, ends: Int64Array, columns: Int64Array, times: Int64Array, width: int) -> FloatArray:
    size = (len(times) + 1) * width
    changes = np.bincount(times.searchsorted(begins) * width + columns, minlength=size)
    changes -= np.bincount(times.searchsorted(ends) * width + columns, minlength=size)
    return changes.reshape(len(times) + 1, width)[:-1].cumsum(axis=0, dtype=np.float64)


def as_synced(stays: Stays, rows: Int64Array) -> Stays:
    """Move each begin and end of the pods in ``rows``, which are all endpoints, to kube-proxy's next sync."""
    rows = rows[stays.node[rows] >= 0]
    # At one instant, pods end before others start.
    times = np.concatenate([stays.end[rows], stays.begin[rows]])
    config = ProxyConfig()
    sync = 0  # the Services cause the first
    for change in np.argsort(times, kind="stable").tolist():
        now = 1000 * times.item(change)
        if sync <= now:
            sync = next_sync(config, sync, now)
        times[change] = sync // 1000
    synced = stays._replace(begin=stays.begin.copy(), end=stays.end.copy())
    synced.end[rows] = times[: len(rows)]
    synced.begin[rows] = times[len(rows) :]
    return synced
