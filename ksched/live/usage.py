"""The usage of a real cluster's nodes, polled from the metrics API (metrics.k8s.io)."""

from __future__ import annotations

import asyncio
import sys
import time
from bisect import bisect_right
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

import numpy as np

from ksched.cluster.apiserver.errors import ApiError
from ksched.live.connection import Connection
from ksched.objects import CPU, MEMORY, Quantity
from ksched.objects.resources import amount
from ksched.tables import PodView
from ksched.tables.arrays import FloatArray, Int64Array, StrArray, deviation_of_known, mean_of_known, readonly
from ksched.units import MINUTE

PATH = "/apis/metrics.k8s.io/v1beta1/nodes"
POLL_S = 15.0
"""The resolution that metrics-server's manifests set."""
_TIMEOUT_S = 5.0
_WINDOW = 15 * MINUTE
_KEPT = _WINDOW + 5 * MINUTE
"""A plugin may ask for the window of an earlier time."""
_RESOURCES = (CPU, MEMORY)
_STATISTICS = {"mean": mean_of_known, "deviation": deviation_of_known}
_PROBLEMS = {
    403: "this account may not list nodes.metrics.k8s.io; grant it that permission",
    404: "the cluster does not serve metrics.k8s.io; install metrics-server",
}


class _Poll(NamedTuple):
    """One answer: ``values`` float64[resources, nodes + 1], and the column of each node. The last one is NaN."""

    time: int
    columns: dict[str, int]
    values: FloatArray


class LiveUsage:
    """Implements :class:`ksched.tables.node_table.Metrics`.

    While there is a ``problem``, all values are NaN. Only a read warns of that, since most policies need no usage.

    Attributes:
        origin: Time 0 of the scheduler, on the monotonic clock (ns). The polls outlast a scheduler that is rebuilt.
    """

    def __init__(self, warn: Callable[[str], object], problem: str = "the metrics API has not answered yet") -> None:
        self.origin = time.monotonic_ns()
        self._warn = warn
        self._problem = problem
        self._reported_problem = ""
        self._has_warned_of_pods = False
        self._polls: list[_Poll] = []
        self._names: StrArray | None = None
        self._aligned: dict[int, FloatArray] = {}
        """By its time, the values of a poll in the order of ``_names``."""
        self._statistics: dict[tuple[str, str, int], FloatArray] = {}

    async def keep_polling(self, connection: Connection) -> None:
        """Poll until cancelled. The metrics API has no watch."""
        while True:
            await asyncio.sleep(POLL_S)
            await self.poll(connection)

    async def poll(self, connection: Connection) -> None:
        """Ask for the usage of all nodes."""
        usage = {}
        try:
            async with asyncio.timeout(_TIMEOUT_S):
                usage = _read_nodes(await connection.request("GET", PATH))
            self._problem = "" if usage else "the metrics API reports no node"
        except ApiError as error:
            self._problem = _PROBLEMS.get(error.code, f"the metrics API is unavailable (status {error.code})")
        except TimeoutError:
            self._problem = f"the metrics API does not answer within {_TIMEOUT_S:g} s"
        if self._reported_problem and not self._problem:
            self._warn("nodes.usage has values again")
            self._reported_problem = ""

        now = time.monotonic_ns()
        columns = {name: column for column, name in enumerate(usage)}
        if self._polls and columns == self._polls[-1].columns:
            columns = self._polls[-1].columns  # saves memory
        self._polls.append(_Poll(now, columns, np.array([*usage.values(), [np.nan] * len(_RESOURCES)]).T))
        while self._polls[0].time < now - _KEPT:
            self._aligned.pop(self._polls.pop(0).time, None)
        self._statistics = {}

    @property
    def scraped_at(self) -> int:
        """The time of the last poll (ns). The one that precedes the scheduler counts as 0."""
        return max(self._polls[-1].time - self.origin, 0) if self._polls else 0

    def statistic(self, what: str, resource: str, names: StrArray, at: int | None = None) -> FloatArray:
        """Return the latest usage, or its mean or deviation over the polls of the window."""
        self._begin_read(names)
        last = len(self._polls) - 1 if at is None else self._latest_at(self.origin + at)
        if what == "latest" or last < 0:
            return self._values(resource, names, last)
        if (what, resource, last) not in self._statistics:
            first = self._latest_at(self._polls[last].time - _WINDOW) + 1
            window = np.column_stack([self._values(resource, names, number) for number in range(first, last + 1)])
            self._statistics[what, resource, last] = readonly(_STATISTICS[what](window))
        return self._statistics[what, resource, last]

    def samples(self, resource: str, names: StrArray, times: Int64Array) -> FloatArray:
        """Return the latest usage as known at each time."""
        return np.column_stack([self.statistic("latest", resource, names, at) for at in times.tolist()])

    def pod_samples(self, resource: str, pods: Sequence[PodView], times: Int64Array) -> FloatArray:
        """Return NaN: the metrics of pods are not polled."""
        if not self._has_warned_of_pods:
            self._warn("nodes.pod_usage_samples reads as NaN: only the usage of nodes is polled in a real cluster")
            self._has_warned_of_pods = True
        return np.full((len(pods), len(times)), np.nan)

    def _begin_read(self, names: StrArray) -> None:
        if self._problem != self._reported_problem:
            self._warn(f"nodes.usage reads as NaN everywhere: {self._problem}")
            self._reported_problem = self._problem
        if names is not self._names:
            self._names = names
            self._aligned = {}
            self._statistics = {}

    def _latest_at(self, monotonic_ns: int) -> int:
        """Return the number of the latest poll at a time; -1 if there is none."""
        return bisect_right(self._polls, monotonic_ns, key=lambda poll: poll.time) - 1

    def _values(self, resource: str, names: StrArray, number: int) -> FloatArray:
        if self._problem or number < 0:
            return np.full(len(names), np.nan)
        poll = self._polls[number]
        if poll.time not in self._aligned:
            self._aligned[poll.time] = readonly(poll.values[:, [poll.columns.get(name, -1) for name in names.tolist()]])
        return np.asarray(self._aligned[poll.time][_RESOURCES.index(resource)])


def _read_nodes(document: dict[str, Any]) -> dict[str, list[float]]:
    """Return the CPU and memory of each node in a NodeMetricsList, without the items that cannot be read."""
    items = document.get("items")
    if not isinstance(items, list):
        return {}
    usage = {}
    for item in items:
        with suppress(KeyError, TypeError, ValueError, OverflowError):
            name = sys.intern(item["metadata"]["name"])
            quantities = {resource: Quantity.parse(item["usage"][resource]) for resource in _RESOURCES}
            usage[name] = [float(amount(resource, quantity)) for resource, quantity in quantities.items()]
    return usage
