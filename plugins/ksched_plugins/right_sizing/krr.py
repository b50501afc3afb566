"""KRR: the simple strategy of Robusta's Kubernetes Resource Recommender (strategies/simple.py, core/runner.py)."""

from __future__ import annotations

import math
from collections.abc import Iterator
from itertools import pairwise

import numpy as np
from pydantic import Field

from ksched.objects import CPU, MEMORY
from ksched.tables import PodView, UsageSamples
from ksched.tables.arrays import FloatArray
from ksched.tables.usage_history import MAX_DAYS, STEP
from ksched.units import SECOND
from ksched_plugins.plugin_args import PluginArgs

_MIB = 1 << 20
_POINTS_PER_SAMPLE = STEP // (75 * SECOND)


class KRRArgs(PluginArgs):
    """The arguments of KRR, which are named after its flags."""

    cpu_percentile: float = Field(95, gt=0, le=100, description="the percentile of each pod's CPU usage")
    memory_buffer_percentage: float = Field(15, ge=0, description="margin above peak memory usage, in percent")
    history_duration: float = Field(336, gt=0, le=24 * MAX_DAYS, description="the hours of history")
    points_required: int = Field(100, ge=1, description="with fewer points of 75 s over all pods, requests stay")
    cpu_min: int = Field(10, ge=0, description="the smallest request, in millicores")
    mem_min: int = Field(100, ge=0, description="the smallest request, in MiB")


class KRR:
    """Request the highest 95th percentile of CPU among a workload's pods, and their peak of memory plus 15%.

    KRR also recommends limits, which stay as they are here. A history from Prometheus has its points of 75 s.
    Elsewhere, they are estimated from the mean and the peak of every five minutes.

    Source: Robusta KRR, `krr simple`
    Measured: experiments/usage
    """

    name = "KRR"
    Args = KRRArgs

    def __init__(self, args: KRRArgs) -> None:
        self._args = args

    def set_requests(self, pod: PodView) -> dict[str, dict[str, float]]:
        """Size each container by itself."""
        return {name: {CPU: self._cpu(pod, name), MEMORY: self._memory(pod, name)} for name in pod.container_requests}

    def _samples(self, pod: PodView, resource: str, container: str) -> UsageSamples | None:
        samples = pod.usage_by_pod(resource, container, days=self._args.history_duration / 24)
        return samples if len(samples.value) * _POINTS_PER_SAMPLE >= self._args.points_required else None

    def _cpu(self, pod: PodView, container: str) -> float:
        samples = self._samples(pod, CPU, container)
        if samples is None:
            return math.nan
        highest = float(self._args.cpu_min)
        for values in _points_by_pod(samples):
            # Prometheus interpolates between ranks, as np.percentile does at ten times the cost.
            values.sort()
            rank, fraction = divmod(self._args.cpu_percentile / 100 * (len(values) - 1), 1)
            below = values.item(int(rank))
            above = values.item(math.ceil(rank + fraction))
            highest = max(highest, below + fraction * (above - below))
        return highest

    def _memory(self, pod: PodView, container: str) -> float:
        samples = self._samples(pod, MEMORY, container)
        if samples is None:
            return math.nan
        wanted = float(samples.value.max()) * (1 + self._args.memory_buffer_percentage / 100)
        return max(math.ceil(wanted / _MIB), self._args.mem_min) * _MIB


def _points_by_pod(samples: UsageSamples) -> Iterator[FloatArray]:
    rates = samples.cpu_rates
    changes = np.flatnonzero(np.diff(samples.pod)) + 1
    for first, end in pairwise([0, *changes.tolist(), len(samples.pod)]):
        pod = samples.pod.item(first)
        if pod in rates:
            yield rates[pod]
        else:
            yield _estimated_points(samples.value[first:end], samples.peak[first:end])


def _estimated_points(means: FloatArray, peaks: FloatArray) -> FloatArray:
    """Let each sample stay at its peak for as long as its mean allows, and at a quiet level otherwise."""
    if (peaks == means).all():
        return means
    # What a peak of one point leaves to the others. A shorter peak would seem to leave less than there was.
    rests = (_POINTS_PER_SAMPLE * means - peaks) / (_POINTS_PER_SAMPLE - 1)
    quiet = np.clip(np.median(rests), 0, means.min())
    heights = peaks - quiet
    remaining = _POINTS_PER_SAMPLE * (means - quiet) - np.outer(np.arange(_POINTS_PER_SAMPLE), heights)
    return np.ravel(quiet + remaining.clip(0, heights))
