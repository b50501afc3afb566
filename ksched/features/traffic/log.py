"""The result tables ``traffic`` and ``zone_traffic``: the requests, by interval and outcome."""

from __future__ import annotations

from array import array
from collections.abc import Callable, Mapping, Sequence
from itertools import starmap
from typing import Any, NamedTuple, TypeVar

import numpy as np
import pyarrow as pa

from ksched.features.traffic.options import Call, TrafficOptions
from ksched.tables.arrays import FloatArray, Int64Array
from ksched.tables.network import Site

NODE, ZONE, FAR, NOBODY = range(4)
REACHED = ("node", "zone", "far", None)
"""Values of column ``reached``."""
NOWHERE = Site("", "")
_LONGEST_NS = 2**61
"""No caller waits longer, whatever its timeout."""
_Key = TypeVar("_Key", bound=tuple[Any, ...])


class CallResult(NamedTuple):
    """The outcome of a request: the distance of the answering pod (or NOBODY), the connections, both sites, and
    the speed of that pod."""

    reached: int
    tries: int
    source: Site = NOWHERE
    target: Site = NOWHERE
    speed: float = 1.0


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
        work = round(self._calls[call].work / result.speed)
        if result.reached == NODE:
            return self._distances.on_node(result.source) + work
        return self._distances.between(result.source, result.target) + work

    def is_in_time(self, call: int, result: CallResult) -> bool:
        """Return whether an answer arrives before its caller gives up. A timeout of zero sets no limit."""
        if not result.speed:  # a stalled pod never answers
            return False
        return self._answer_time(call, result) <= (self._options.timeout or _LONGEST_NS)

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

    def add_all(self, call: int, result: CallResult, intervals: Int64Array, requests: FloatArray) -> None:
        """Record the requests with one outcome in some intervals."""
        own_intervals, own_requests = self._of(call, result)
        own_intervals.extend(intervals.tolist())
        own_requests.extend(requests.tolist())

    def tables(self) -> dict[str, pa.Table]:
        """Build the tables, once all requests have been added."""
        return {"traffic": self._by_call(), "zone_traffic": self._by_zones()}

    def _by_call(self) -> pa.Table:
        def outcome(call: int, result: CallResult) -> tuple[int, ...]:
            return call, result.reached, result.tries, self._latency(call, result)

        keys, codes, times_us, requests = self._sums(outcome)
        numbers, reached, tries, latency = np.array(keys, np.int64).reshape(-1, 4).T
        calls = [self._calls[number] for number in numbers]
        sizes = np.array([call.request + call.answer for call in calls], np.int64)
        sizes[reached == NOBODY] = 0
        return pa.table(
            {
                "t_us": times_us,
                "caller": texts([call.caller for call in calls], codes),
                "called": texts([call.called for call in calls], codes),
                "reached": texts([REACHED[distance] for distance in reached], codes),
                "tries": tries[codes],
                "requests": requests,
                "latency_us": latency[codes] // 1000,
                "bytes": requests * sizes[codes],
            }
        )

    def _by_zones(self) -> pa.Table:
        def route(call: int, result: CallResult) -> CallResult:
            return CallResult(result.reached, 0, result.source.area, result.target.area)

        keys, codes, times_us, requests = self._sums(route)
        return pa.table(
            {
                "t_us": times_us,
                "from_zone": texts([result.source.name or None for result in keys], codes),
                "to_zone": texts([result.target.name or None for result in keys], codes),
                "reached": texts([REACHED[result.reached] for result in keys], codes),
                "requests": requests,
            }
        )

    def _sums(self, key_of: Callable[[int, CallResult], _Key]) -> tuple[list[_Key], Int64Array, Int64Array, FloatArray]:
        """Sum the requests by interval and key. Return the keys, and each sum's key number, time (us) and value."""
        series = sorted(self._series)
        own_keys = list(starmap(key_of, series))
        codes = {key: code for code, key in enumerate(sorted(set(own_keys)))}
        lengths = [len(self._series[one][0]) for one in series]
        intervals = np.concatenate([np.zeros(0, np.int64), *(self._series[one][0] for one in series)])
        requests = np.concatenate([np.zeros(0), *(self._series[one][1] for one in series)])
        own_codes = np.array([codes[key] for key in own_keys], np.int64).repeat(lengths)
        cells, rows = np.unique(intervals * len(codes) + own_codes, return_inverse=True)
        times_us = cells // len(codes) * self._options.interval // 1000
        return list(codes), cells % len(codes), times_us, np.bincount(rows, requests).astype(np.float64)

    def _latency(self, call: int, result: CallResult) -> int:
        if result.reached == NOBODY:
            return result.tries * self._options.timeout
        return (result.tries - 1) * self._options.timeout + self._answer_time(call, result)


def texts(values: Sequence[str | None], codes: Int64Array) -> pa.Array:
    """Build a dictionary column."""
    return pa.array(values, pa.string()).dictionary_encode().take(pa.array(codes))
