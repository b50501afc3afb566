"""The result table ``traffic``: the requests of each call, by interval and outcome."""

from __future__ import annotations

from array import array
from collections.abc import Mapping, Sequence
from typing import NamedTuple

import numpy as np
import pyarrow as pa

from ksched.features.traffic.options import Call, TrafficOptions
from ksched.tables.arrays import FloatArray, Int64Array
from ksched.tables.network import Site

NODE, ZONE, FAR, NOBODY = range(4)
REACHED = ("node", "zone", "far", None)
"""Values of column ``reached``."""
NOWHERE = Site("", "")


class CallResult(NamedTuple):
    """The outcome of a request: the distance of the answering pod (or NOBODY), the connections, and both sites."""

    reached: int
    tries: int
    source: Site = NOWHERE
    target: Site = NOWHERE


class TrafficLog:
    """Adds requests up by interval and by how they ended, for each call of ``calls`` (by its place there)."""

    def __init__(self, calls: Sequence[Call], options: TrafficOptions) -> None:
        self.lost = CallResult(NOBODY, options.retries + 1)
        self._calls = calls
        self._options = options
        self._distances = options.distances
        self._series: dict[tuple[int, CallResult], tuple[array[int], array[float]]] = {}
        """The intervals, and the requests in each."""

    def _answer_time(self, call: int, result: CallResult) -> int:
        if result.reached == NODE:
            return self._distances.node + self._calls[call].work
        return self._distances.between(result.source, result.target) + self._calls[call].work

    def is_in_time(self, call: int, result: CallResult) -> bool:
        """Return whether an answer arrives before its caller gives up. A timeout of zero sets no limit."""
        return not 0 < self._options.timeout < self._answer_time(call, result)

    def _of(self, call: int, result: CallResult) -> tuple[array[int], array[float]]:
        if (call, result) not in self._series:
            self._series[call, result] = array("q"), array("d")
        return self._series[call, result]

    def add(self, call: int, begin: int, end: int, shares: Mapping[CallResult, float]) -> None:
        """Record the shares of request outcomes from ``begin`` to ``end`` (ns)."""
        length = self._options.interval
        per_ns = self._calls[call].rate / 1e9
        for result, share in shares.items():
            intervals, requests = self._of(call, result)
            for interval in range(begin // length, -(-end // length)):
                if not intervals or intervals[-1] != interval:
                    intervals.append(interval)
                    requests.append(0.0)
                requests[-1] += share * per_ns * (min(end, (interval + 1) * length) - max(begin, interval * length))

    def add_all(self, call: int, result: CallResult, by_interval: FloatArray) -> None:
        """Record the requests with one outcome for the whole run."""
        intervals, requests = self._of(call, result)
        intervals.extend(np.flatnonzero(by_interval).tolist())
        requests.extend(by_interval[by_interval != 0].tolist())

    def to_arrow(self) -> pa.Table:
        """Build the table, once all requests have been added."""
        keys = sorted(self._series)
        intervals = np.concatenate([np.zeros(0, np.int64), *(self._series[key][0] for key in keys)])
        order = intervals.argsort(kind="stable")
        series = np.arange(len(keys)).repeat([len(self._series[key][0]) for key in keys])[order]
        requests = np.concatenate([np.zeros(0), *(self._series[key][1] for key in keys)])[order]
        calls = [self._calls[number] for number, _ in keys]
        results = [result for _, result in keys]
        sizes = np.array([call.request + call.answer for call in calls], np.int64)
        sizes[[result.reached == NOBODY for result in results]] = 0
        return pa.table(
            {
                "t_us": intervals[order] * self._options.interval // 1000,
                "caller": texts([call.caller for call in calls], series),
                "called": texts([call.called for call in calls], series),
                "reached": texts([REACHED[result.reached] for result in results], series),
                "tries": np.array([result.tries for result in results], np.int64)[series],
                "requests": requests,
                "latency_us": np.array([self._latency(*key) // 1000 for key in keys], np.int64)[series],
                "bytes": requests * sizes[series],
                "from_zone": texts([str(result.source) or None for result in results], series),
                "to_zone": texts([str(result.target) or None for result in results], series),
            }
        )

    def _latency(self, call: int, result: CallResult) -> int:
        if result.reached == NOBODY:
            return result.tries * self._options.timeout
        return (result.tries - 1) * self._options.timeout + self._answer_time(call, result)


def texts(values: Sequence[str | None], codes: Int64Array) -> pa.Array:
    """Build a dictionary column."""
    return pa.array(values, pa.string()).dictionary_encode().take(pa.array(codes))
