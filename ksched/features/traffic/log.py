"""The result table ``traffic``: requests by time, caller, called workload and distance of the pod that answered."""

from __future__ import annotations

from array import array
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa

from ksched.features.traffic.options import Call, TrafficOptions

NODE, ZONE, FAR, NOBODY = range(4)
REACHED = ("node", "zone", "far")
"""Values of column ``reached``; null if unanswered."""


class Answer(NamedTuple):
    """The outcome of a request: the distance of the answering pod (or NOBODY) and the number of connections."""

    reached: int
    tries: int


class TrafficLog:
    """Adds requests up by interval and by how they ended, for each call of ``calls`` (by its place there)."""

    def __init__(self, calls: Sequence[Call], options: TrafficOptions) -> None:
        self._calls = calls
        self._options = options
        self._open: list[tuple[int, dict[Answer, float]]] = [(-1, {}) for _ in calls]
        """Each call's open interval and its requests so far."""
        self._keys = array("q")
        """Four values per row: time in us, call, distance, tries."""
        self._requests = array("d")

    def add(self, call: int, begin: int, end: int, shares: Mapping[Answer, float]) -> None:
        """Record the shares of request outcomes from ``begin`` to ``end`` (ns)."""
        length = self._options.interval
        per_ns = self._calls[call].rate / 1e9
        while begin < end:
            interval = begin // length
            until = min(end, (interval + 1) * length)
            known, requests = self._open[call]
            if known != interval:
                self._close(call)
                requests = {}
                self._open[call] = interval, requests
            for answer, share in shares.items():
                requests[answer] = requests.get(answer, 0.0) + share * per_ns * (until - begin)
            begin = until

    def _close(self, call: int) -> None:
        interval, requests = self._open[call]
        for answer, count in sorted(requests.items()):
            self._keys.extend((interval * self._options.interval // 1000, call, *answer))
            self._requests.append(count)

    def to_arrow(self) -> pa.Table:
        """Build the table, once all requests have been added."""
        for call in range(len(self._calls)):
            self._close(call)
        keys = np.array(self._keys, dtype=np.int64).reshape(-1, 4).T
        order = np.lexsort((keys[3], keys[2], keys[1], keys[0]))
        t_us, call, reached, tries = keys[:, order]
        requests = np.array(self._requests)[order]
        latency = self._options.latency
        under_way = np.array([latency.node, latency.zone, latency.far, 0])[reached]
        work = np.array([one.work for one in self._calls], dtype=np.int64)[call]
        size = np.array([one.request + one.answer for one in self._calls], dtype=np.int64)[call]
        is_lost = reached == NOBODY
        waited = (tries - np.where(is_lost, 0, 1)) * self._options.timeout
        return pa.table(
            {
                "t_us": pa.array(t_us),
                "caller": _texts([one.caller for one in self._calls], call),
                "called": _texts([one.called for one in self._calls], call),
                "reached": _texts([*REACHED, None], reached),
                "tries": pa.array(tries),
                "requests": pa.array(requests),
                "latency_us": pa.array((waited + np.where(is_lost, 0, under_way + work)) // 1000),
                "bytes": pa.array(np.where(is_lost, 0.0, requests * size)),
            }
        )


def _texts(values: Sequence[str | None], codes: np.ndarray[Any, np.dtype[np.int64]]) -> pa.Array:
    return pa.array(values, pa.string()).dictionary_encode().take(pa.array(codes))
