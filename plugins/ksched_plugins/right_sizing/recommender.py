"""The Vertical Pod Autoscaler's recommender for one container of a workload (pkg/recommender/model, logic, util)."""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple

import numpy as np

from ksched.objects import CPU, MEMORY
from ksched.tables import UsageSamples
from ksched.tables.arrays import FloatArray, Int64Array
from ksched.tables.usage_history import STEP, OomKill
from ksched.units import HOUR, MINUTE

_DAY = 24 * HOUR
_SAMPLES_PER_DAY = _DAY // STEP
_GROWTH = 1.05
_BUCKETS = 176
"""They reach 1,000 cores, or a terabyte."""
_POLLS = range(0, STEP, MINUTE)
"""The recommender polls every minute, so it meets each sample several times."""
_FIRST_WIDTHS = {CPU: 0.01, MEMORY: 1e7}
_UNITS = {CPU: 1000, MEMORY: 1}
_POD_FLOORS = {CPU: 25, MEMORY: 250 << 20}
_MAX_LOOPED = 8
"""The updater brings one sample of each pod at a time, and a loop is faster than arrays for so few."""
_OOM_FACTOR = 1.2
_OOM_STEP = 100 << 20
_EDGES = {
    resource: np.array([width * (_GROWTH**bucket - 1) / (_GROWTH - 1) for bucket in range(_BUCKETS)])
    for resource, width in _FIRST_WIDTHS.items()
}


@lru_cache(maxsize=16)
def _amounts(resource: str, margin: float) -> list[float]:
    """List what a percentile in each bucket gives: the start of the next bucket, if there is one, plus a margin."""
    edges = _EDGES[resource]
    starts = np.floor(np.append(edges[1:], edges[-1]) * _UNITS[resource])
    return [start + math.floor(start * margin) for start in starts.tolist()]


class Recommendation(NamedTuple):
    """A request, and the range in which a running pod is left alone."""

    lower: float
    target: float
    upper: float


class _Histogram:
    """Weights that halve every day."""

    def __init__(self, resource: str) -> None:
        self.weights = np.zeros(_BUCKETS)
        self._ends = _EDGES[resource][1:]
        self._unit = float(_UNITS[resource])
        self._day: int | None = None
        """The day whose beginning has weight 1. It follows the samples, so that weights stay finite."""

    def _follow(self, time: int) -> int:
        day = time // _DAY
        if self._day is None:
            self._day = day
        elif day > self._day:
            self.weights *= 2.0 ** (self._day - day)
            self._day = day
        return self._day

    def weigh(self, times: Int64Array, amounts: FloatArray, latest: int) -> FloatArray:
        """Return the weights that some samples up to the time ``latest`` would add. This may rescale ``weights``."""
        day = self._follow(latest)
        buckets = self._ends.searchsorted(amounts / self._unit, "right")
        return np.asarray(np.bincount(buckets, np.exp2(times / _DAY - day), _BUCKETS), np.float64)

    def add(self, times: Int64Array, amounts: FloatArray, latest: int) -> None:
        """Add samples."""
        if len(times) > _MAX_LOOPED:
            added = self.weigh(times, amounts, latest)
            self.weights += added
            return
        day = self._follow(latest)
        weights = self.weights.data
        ends = self._ends.data
        for time, amount in zip(times.tolist(), amounts.tolist(), strict=True):
            weights[bisect_right(ends, amount / self._unit)] += 2.0 ** (time / _DAY - day)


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
        self._totals: dict[str, FloatArray] = {}
        """The cumulative weights of each resource's buckets."""
        self._first = math.inf
        self._polls = 0

    def add(self, resource: str, samples: UsageSamples) -> None:
        """Add samples that follow all earlier ones."""
        count = len(samples.time)
        if not count:
            return
        latest = self.latest[resource] = samples.time.item(samples.time.argmax())
        if resource == CPU:
            histogram = self._histograms[CPU]
            # The further polls of each sample would scale all weights alike.
            histogram.add(samples.time, samples.value, latest)
            self._totals[CPU] = np.add.accumulate(histogram.weights)
            if not self._polls:
                self._first = int(samples.time.min())
            self._polls += count * len(_POLLS)
        elif self._add_peaks(samples):
            self._totals[MEMORY] = np.add.accumulate(self._memory_weights())

    def _add_peaks(self, samples: UsageSamples) -> bool:
        """Raise the pods' daily peaks, and return whether any has changed."""
        if len(samples.time) > _SAMPLES_PER_DAY and not samples.oom_kills:
            samples = self._daily_peaks(samples)
        pods = samples.pod.tolist()
        times = samples.time.tolist()
        events: Iterable[tuple[int, int, float | OomKill]] = zip(pods, times, samples.value.tolist(), strict=True)
        if samples.oom_kills:
            sampled = set(pods)
            kills = [(kill.pod, kill.time, kill) for kill in samples.oom_kills if kill.pod in sampled]
            events = sorted([*events, *kills], key=lambda event: event[:2])
        has_changed = False
        for pod, time, value in events:
            if isinstance(value, OomKill):
                self._add_kill(value)
                has_changed = True
                continue
            day = self._days.get(pod)
            if day is None or time >= day.end:
                day = self._day_of(pod, time)
                has_changed = True
            if value > day.peak:
                day.peak = day.real_peak = value
                has_changed = True
        return has_changed

    def _daily_peaks(self, samples: UsageSamples) -> UsageSamples:
        """Replace the samples of each pod's day by their peak, at the time of the first."""
        pods, firsts, numbers = np.unique(samples.pod, return_index=True, return_inverse=True)
        origins = samples.time[firsts]
        for number, pod in enumerate(pods.tolist()):
            if pod in self._days:
                origins[number] = self._days[pod].end
        days = (samples.time - origins[numbers]) // _DAY
        starts = np.union1d(firsts, np.flatnonzero(np.diff(days)) + 1)
        return UsageSamples(samples.pod[starts], samples.time[starts], np.maximum.reduceat(samples.value, starts))

    def _add_kill(self, kill: OomKill) -> None:
        # Upstream reads the peak before it begins a new day.
        used = max(kill.request, self._days[kill.pod].real_peak if kill.pod in self._days else 0)
        day = self._day_of(kill.pod, kill.time)
        day.peak = max(day.peak, used + _OOM_STEP, int(used * _OOM_FACTOR))

    def _day_of(self, pod: int, time: int) -> _Day:
        day = self._days.setdefault(pod, _Day(time + _DAY))
        if time >= day.end:
            self._histograms[MEMORY].add(np.array([day.end]), np.array([day.peak]), day.end)
            self._days[pod] = _Day(time - (time - day.end) % _DAY + _DAY)
        return self._days[pod]

    def _memory_weights(self) -> FloatArray:
        histogram = self._histograms[MEMORY]
        ends = [day.end for day in self._days.values()]
        peaks = [day.peak for day in self._days.values()]
        unfinished = histogram.weigh(np.array(ends), np.array(peaks), max(ends))
        return histogram.weights + unfinished

    def recommend(
        self, resource: str, containers: int, percentile: float = 0.9, margin: float = 0.15
    ) -> Recommendation:
        """Recommend the request of one of a pod's ``containers``. There must have been a sample of the resource."""
        totals = self._totals[resource].data
        total = totals[-1]
        amounts = _amounts(resource, margin)
        lower = amounts[bisect_left(totals, total * 0.5)]
        target = amounts[bisect_left(totals, total * percentile)]
        upper = amounts[bisect_left(totals, total * 0.95)]
        if self._polls:
            span = self.latest[CPU] + _POLLS[-1] - self._first
            confidence = min(span, self._polls * MINUTE) / _DAY
            lower = int(lower * (1 + 0.001 / confidence) ** -2)
            upper = int(upper * (1 + 1 / confidence))
        else:
            lower = 0
            upper = math.inf
        floor = _POD_FLOORS[resource] // containers
        if floor <= lower <= target:
            return Recommendation(lower, target, upper)
        return Recommendation(max(lower, floor), max(target, floor), max(upper, floor))
