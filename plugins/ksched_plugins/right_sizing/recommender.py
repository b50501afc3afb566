"""The Vertical Pod Autoscaler's recommender for one container of a workload (pkg/recommender/model, logic, util)."""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np

from ksched.objects import CPU, MEMORY
from ksched.tables import UsageSamples
from ksched.tables.arrays import FloatArray, Int64Array
from ksched.tables.usage_history import STEP, OomKill
from ksched.units import HOUR, MINUTE

_DAY = 24 * HOUR
_GROWTH = 1.05
_BUCKETS = 176
"""They reach 1,000 cores, or a terabyte."""
_POLLS = np.arange(0, STEP, MINUTE)
"""The recommender polls every minute, so it meets each sample several times."""
_FIRST_WIDTHS = {CPU: 0.01, MEMORY: 1e7}
_UNITS = {CPU: 1000, MEMORY: 1}
_POD_FLOORS = {CPU: 25, MEMORY: 250 << 20}
_OOM_FACTOR = 1.2
_OOM_STEP = 100 << 20
_EDGES = {
    resource: np.array([width * (_GROWTH**bucket - 1) / (_GROWTH - 1) for bucket in range(_BUCKETS)])
    for resource, width in _FIRST_WIDTHS.items()
}


class Recommendation(NamedTuple):
    """A request, and the range in which a running pod is left alone."""

    lower: float
    target: float
    upper: float


class _Histogram:
    """Weights that halve every day."""

    def __init__(self, resource: str) -> None:
        self.weights = np.zeros(_BUCKETS)
        self._resource = resource
        self._day: int | None = None
        """The day whose beginning has weight 1. It follows the samples, so that weights stay finite."""

    def weigh(self, times: Int64Array, amounts: FloatArray) -> FloatArray:
        """Return the weights that some samples would add. This may rescale ``weights``."""
        if len(times):
            day = int(times.max()) // _DAY
            if self._day is not None:
                day = max(day, self._day)
                self.weights *= 2.0 ** (self._day - day)
            self._day = day
        buckets = _EDGES[self._resource].searchsorted(amounts / _UNITS[self._resource], "right") - 1
        return np.bincount(buckets, np.exp2(times / _DAY - (self._day or 0)), _BUCKETS).astype(np.float64)

    def add(self, times: Int64Array, amounts: FloatArray) -> None:
        """Add samples."""
        added = self.weigh(times, amounts)
        self.weights += added


@dataclass(slots=True)
class _Day:
    """A pod's latest 24 hours: their ``end``, their ``peak``, and the last real sample that raised it."""

    end: int
    peak: float = 0
    real_peak: float = 0


class Recommender:
    """Takes the samples of a container's pods as they arrive.

    Attributes:
        latest: The time of the last sample of each resource.
    """

    def __init__(self) -> None:
        self.latest: dict[str, int] = {}
        self._histograms = {CPU: _Histogram(CPU), MEMORY: _Histogram(MEMORY)}
        self._days: dict[int, _Day] = {}
        self._first = math.inf
        self._polls = 0

    def add(self, resource: str, samples: UsageSamples) -> None:
        """Add samples that follow all earlier ones."""
        if not len(samples.time):
            return
        self.latest[resource] = int(samples.time.max())
        if resource == CPU:
            # The further polls of each sample would scale all weights alike.
            self._histograms[CPU].add(samples.time, samples.value)
            self._first = min(self._first, int(samples.time.min()))
            self._polls += len(samples.time) * len(_POLLS)
            return
        for pod in np.unique(samples.pod).tolist():
            is_own = samples.pod == pod
            kills = [kill for kill in samples.oom_kills if kill.pod == pod]
            self._add_memory(pod, samples.time[is_own], samples.value[is_own], kills)

    def _add_memory(self, pod: int, times: Int64Array, values: FloatArray, kills: list[OomKill]) -> None:
        begin = 0
        for kill in kills:
            end = int(times.searchsorted(kill.time, "right"))
            self._add_peaks(pod, times[begin:end], values[begin:end])
            begin = end
            # Upstream reads the peak before it begins a new day.
            used = max(kill.request, self._days[pod].real_peak if pod in self._days else 0)
            day = self._day_of(pod, kill.time)
            day.peak = max(day.peak, used + _OOM_STEP, int(used * _OOM_FACTOR))
        self._add_peaks(pod, times[begin:], values[begin:])

    def _add_peaks(self, pod: int, times: Int64Array, values: FloatArray) -> None:
        begin = 0
        while begin < len(times):
            day = self._day_of(pod, times.item(begin))
            end = int(times.searchsorted(day.end))
            highest = float(values[begin:end].max())
            if highest > day.peak:
                day.peak = day.real_peak = highest
            begin = end

    def _day_of(self, pod: int, time: int) -> _Day:
        day = self._days.setdefault(pod, _Day(time + _DAY))
        if time >= day.end:
            self._histograms[MEMORY].add(np.array([day.end]), np.array([day.peak]))
            self._days[pod] = _Day(time - (time - day.end) % _DAY + _DAY)
        return self._days[pod]

    def _weights(self, resource: str) -> FloatArray:
        histogram = self._histograms[resource]
        if resource == CPU:
            return histogram.weights
        days = self._days.values()
        unfinished = histogram.weigh(np.array([day.end for day in days]), np.array([day.peak for day in days]))
        return histogram.weights + unfinished

    def recommend(
        self, resource: str, containers: int, percentile: float = 0.9, margin: float = 0.15
    ) -> Recommendation:
        """Recommend the request of one of a pod's ``containers``. There must have been a sample of the resource."""
        totals = self._weights(resource).cumsum()
        buckets = totals.searchsorted(totals[-1] * np.array([0.5, percentile, 0.95]))
        edges = _EDGES[resource][np.minimum(buckets + 1, _BUCKETS - 1)]
        amounts = np.floor(edges * _UNITS[resource])
        lower, target, upper = (amounts + np.floor(amounts * margin)).tolist()
        if self._polls:
            span = self.latest[CPU] + _POLLS.item(-1) - self._first
            confidence = min(span / _DAY, self._polls * MINUTE / _DAY)
            lower = int(lower * (1 + 0.001 / confidence) ** -2)
            upper = int(upper * (1 + 1 / confidence))
        else:
            lower = 0
            upper = math.inf
        floor = _POD_FLOORS[resource] // containers
        return Recommendation(max(lower, floor), max(target, floor), max(upper, floor))
