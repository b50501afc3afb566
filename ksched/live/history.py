"""The usage history of a real cluster's services, as plugins read it.

One thread adds samples while the scheduler reads them. It replaces a service's series and never changes them, so
neither needs a lock.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from itertools import count
from typing import NamedTuple
from weakref import WeakKeyDictionary

import numpy as np

from ksched.live.services import service_of_pod
from ksched.objects import CPU, MEMORY
from ksched.tables import NodeTable, PodView
from ksched.tables.arrays import AnyArray, FloatArray, readonly
from ksched.tables.usage_history import STEP, Query, UsageSamples, query
from ksched.traces.kubernetes.measurements import WHOLE_POD
from ksched.traces.prometheus.pod_series import SeriesOwner

RESOURCES = (CPU, MEMORY)
_MAX_EXPIRED_STEPS = 36
NewSamples = Mapping[tuple[str, str], AnyArray]
"""By the names of a pod and its container, float32[resources, steps] with NaN where nothing was measured."""


class _Series(NamedTuple):
    """The samples of one container of the pod with this ``number``, from the step ``first`` since 1970."""

    number: int
    first: int
    values: AnyArray

    @property
    def end(self) -> int:
        return self.first + len(self.values[0])

    def trimmed(self, oldest: int) -> _Series:
        """Free the samples before a step, once they are worth a copy."""
        expired = oldest - self.first
        if expired <= _MAX_EXPIRED_STEPS:
            return self
        return _Series(self.number, oldest, self.values[:, expired:].copy())

    def within(self, steps: range) -> tuple[slice, AnyArray]:
        """Return the positions among some steps that it covers, and its values there."""
        begin = max(self.first, steps.start)
        values = self.values[:, begin - self.first : max(steps.stop - self.first, 0)]
        return slice(begin - steps.start, begin - steps.start + values.shape[1]), values


_Service = dict[tuple[str, str], _Series]


@dataclass
class _NodeSums:
    """The answer to one query about all nodes, and the state of the table that it holds for."""

    values: FloatArray
    structure: int
    pods_version: tuple[int, ...] | None = None


class LiveHistory:
    """Implements :class:`~ksched.tables.usage_history.History` over the last ``days``.

    Attributes:
        length: The number of steps that are kept.
        end: The step after the last one that has been read.
        clock_offset: What the clock of the samples is ahead of this machine's (ns).
        origin: Time 0 of the scheduler, on the clock of the samples (ns).
    """

    def __init__(self, days: float, warn: Callable[[str], object]) -> None:
        self.length = query(CPU, days).length
        self.end = 0
        self.clock_offset = 0
        self.origin = 0
        self._warn = warn
        self._has_warned = False
        self._services: dict[SeriesOwner, _Service] = {}
        self._numbers = count()
        self._version = 0
        self._read_version = (0, 0)
        self._combined: dict[tuple[SeriesOwner, str, str, int], AnyArray] = {}
        self._sums: WeakKeyDictionary[NodeTable, dict[Query, _NodeSums]] = WeakKeyDictionary()

    @property
    def services(self) -> int:
        """The number of services that have samples."""
        return len(self._services)

    def now(self) -> int:
        """Return the time since 1970 on the clock of the samples (ns)."""
        return time.time_ns() + self.clock_offset

    # -- writing --------------------------------------------------------------------------------------------

    def add(self, steps: range, samples: Mapping[SeriesOwner, NewSamples]) -> None:
        """Add the samples of the next steps, which may overlap the last ones, and drop those that are too old."""
        # Until this call returns, the scheduler still reads the step before the new first one.
        oldest = steps.stop - self.length - 1
        for service in self._services.keys() | samples.keys():
            earlier = self._services.get(service, {})
            series = {key: own.trimmed(oldest) for key, own in earlier.items() if own.end > oldest}
            numbers = {pod: own.number for (pod, _), own in series.items()}
            for (pod, container), values in samples.get(service, {}).items():
                if pod not in numbers:
                    numbers[pod] = next(self._numbers)
                added = _Series(numbers[pod], steps.start, values)
                series[pod, container] = _joined(series.get((pod, container)), added, oldest)
            if series:
                self._services[service] = series
            else:
                self._services.pop(service, None)
        self.end = steps.stop
        self._version += 1

    # -- reading --------------------------------------------------------------------------------------------

    def _steps(self, asked: Query) -> range:
        """Return the steps of a query, and forget the results for earlier ones."""
        if asked.length > self.length and not self._has_warned:
            self._has_warned = True
            self._warn(
                "the policy reads more days of usage than are kept, so the rest is unknown; raise --history-days"
            )
        # The newest step takes a moment to arrive. Only if it is a whole step late does it count as unknown.
        version = self._version
        present = max(self.end, self.now() // STEP - 1)
        if (version, present) != self._read_version:
            self._read_version = version, present
            self._combined.clear()
            self._sums.clear()
        return range(present - asked.length, present)

    def of_pod(self, asked: Query, pod: PodView, container: str | None) -> FloatArray:
        return self._total(asked, self._steps(asked), pod, container)

    def of_nodes(self, asked: Query, table: NodeTable) -> FloatArray:
        steps = self._steps(asked)
        known = self._sums.setdefault(table, {})
        sums = known.get(asked)
        if sums is None or sums.structure != table.structure:
            sums = known[asked] = _NodeSums(np.zeros((table.n, asked.length)), table.structure)
        changed = table.rows_with_other_pods(sums.pods_version)
        for row in range(table.n) if changed is None else changed:
            sums.values[row] = 0
            for placed in table.pods_on(table.node_names[row]):
                sums.values[row] += self._total(asked, steps, placed.pod, None)
        sums.pods_version = table.pods_version
        return readonly(sums.values[:])

    def samples(self, asked: Query, pod: PodView, container: str | None, after: int | None) -> UsageSamples:
        steps = self._steps(asked)
        if after is not None:
            steps = range(max(steps.start, (after + self.origin) // STEP + 1), steps.stop)
        service = service_of_pod(pod.pod)
        names = self._requests(service, asked, pod, container)
        keys = [np.zeros(0, np.int64)]
        amounts = [np.zeros(0)]
        for (_, name), series in self._services.get(service, {}).items():
            if name in names:
                positions, values = series.within(steps)
                own = values[RESOURCES.index(asked.resource)]
                measured = np.flatnonzero(~np.isnan(own))
                keys.append(series.number * asked.length + positions.start + measured)
                amounts.append(own[measured])
        distinct, places = np.unique(np.concatenate(keys), return_inverse=True)
        pods, offsets = np.divmod(distinct, asked.length)
        totals = np.bincount(places, np.concatenate(amounts)).astype(np.float64)
        return UsageSamples(pods, (steps.start + offsets) * STEP - self.origin, totals)

    def _requests(self, service: SeriesOwner, asked: Query, pod: PodView, container: str | None) -> dict[str, int]:
        """Return the containers whose series add up to what is asked, each with its request."""
        requests = {name: amounts.get(asked.resource, 0) for name, amounts in pod.container_requests.items()}
        is_whole_pod = container is None or len(requests) == 1
        if is_whole_pod and all(name == WHOLE_POD for _, name in self._services.get(service, ())):
            return {WHOLE_POD: sum(requests.values())}  # some runtimes report only a pod's total
        return requests if container is None else {container: requests[container]}

    def _total(self, asked: Query, steps: range, pod: PodView, container: str | None) -> FloatArray:
        service = service_of_pod(pod.pod)
        total = np.zeros(asked.length)
        for name, request in self._requests(service, asked, pod, container).items():
            values = self._of_replicas(service, name, asked.resource, steps).astype(np.float64)
            values[np.isnan(values)] = asked.fill(request)
            total += values
        return total

    def _of_replicas(self, service: SeriesOwner, container: str, resource: str, steps: range) -> AnyArray:
        """Return the mean CPU or the highest memory of a container over the pods of a service."""
        key = service, container, resource, len(steps)
        if key in self._combined:
            return self._combined[key]
        replicas = [series for (_, name), series in self._services.get(service, {}).items() if name == container]
        combined = np.zeros(len(steps))
        counts = np.zeros(len(steps))
        for series in replicas:
            positions, values = series.within(steps)
            own = values[RESOURCES.index(resource)]
            counts[positions] += ~np.isnan(own)
            if resource == MEMORY:
                combined[positions] = np.fmax(combined[positions], own)
            else:
                combined[positions] += np.fmax(own, 0)
        if resource == CPU:
            combined = np.rint(combined / np.maximum(counts, 1))
        combined[counts == 0] = np.nan
        if len(replicas) > 1:  # a single series is as quick to read again
            self._combined[key] = combined.astype(np.float32)
        return combined


def _joined(earlier: _Series | None, added: _Series, oldest: int) -> _Series:
    """Continue a series, from the step ``oldest`` at the earliest."""
    if earlier is None:
        return added
    steps = range(max(earlier.first, oldest), added.end)
    joined = np.full((len(RESOURCES), len(steps)), np.nan, np.float32)
    for part in (earlier, added):
        positions, values = part.within(steps)
        # A step that is read again may be missing, if the server has lost its data.
        np.copyto(joined[:, positions], values, where=~np.isnan(values))
    return _Series(added.number, steps.start, joined)
