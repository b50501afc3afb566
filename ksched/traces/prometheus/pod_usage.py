"""Give each pod its samples of usage, and turn them into one series for each of its containers.

The containers of a pod share their windows, which are cut to the time for which it held its node.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Mapping, Sequence

import numpy as np

from ksched.traces.kubernetes.measurements import WHOLE_POD, WINDOW_S, Windows
from ksched.traces.prometheus.evictions import Life
from ksched.traces.prometheus.pod_series import SeenPod
from ksched.traces.prometheus.usage_series import RATE_COLUMNS, Samples, UsageSeries
from ksched.traces.trace import Array
from ksched.traces.usage_windows import inside_gaps, rounded_down

_COLUMNS = ("cpu_mean", "mem_mean", "mem_max", *RATE_COLUMNS)
_FIRST_RATE = _COLUMNS.index(RATE_COLUMNS[0])
_PEAK = _COLUMNS.index("mem_max")


def take_samples(usage: UsageSeries, lives: Sequence[tuple[SeenPod, Life]]) -> dict[str, list[Samples]]:
    """Move the samples out of ``usage``, and return them by uid. The pods are in the order of their creation."""
    namesakes: defaultdict[tuple[str, str], dict[str, float]] = defaultdict(dict)
    for pod, life in lives:
        if life.bound is not None and (pod.namespace, pod.name) in usage.samples:
            namesakes[pod.namespace, pod.name][pod.uid] = life.bound
    by_uid: defaultdict[str, list[Samples]] = defaultdict(list)
    for name, starts in namesakes.items():
        uids = list(starts)
        handovers = np.array(list(starts.values())[1:]) / WINDOW_S
        for samples in usage.samples.pop(name):
            if samples.uid:
                by_uid[samples.uid].append(samples)
                continue
            # A window that two pods share goes to the earlier one, since the later has only begun to use memory.
            owners = np.searchsorted(handovers, samples.windows, side="right")
            for owner in np.unique(owners):
                is_own = owners == owner
                own = samples._replace(windows=samples.windows[is_own], values=samples.values[is_own])
                by_uid[uids[owner]].append(own)
    return by_uid


def container_windows(samples: Sequence[Samples], containers: Sequence[str], begin: float, end: float) -> list[Windows]:
    """Build the series of those of a pod's lasting ``containers`` that have samples while it ran."""
    by_container = _by_container(samples, containers)
    if not by_container or end <= begin:
        return []
    # The pod's times are estimates, so the window before and the window after may have its samples too.
    numbers = np.arange(int(begin // WINDOW_S) - 1, math.ceil(end / WINDOW_S) + 1)
    grids = {name: _merged(own, numbers) for name, own in by_container.items()}
    sampled = {name: ~np.isnan(grid[:_FIRST_RATE]).all(axis=0) for name, grid in grids.items()}
    is_sampled = np.logical_or.reduce(list(sampled.values()))
    is_kept = _with_neighbours(is_sampled)
    is_kept[[0, -1]] = False
    begins = np.maximum(numbers[is_kept] * float(WINDOW_S), begin)
    ends = np.minimum((numbers[is_kept] + 1) * float(WINDOW_S), end)

    series = []
    for name, grid in grids.items():
        if not sampled[name].any():
            continue
        is_stopped = is_sampled & ~_with_neighbours(np.asarray(sampled[name]))
        is_known = ~np.isnan(grid[:_FIRST_RATE, is_kept])
        for values in grid[:_FIRST_RATE]:
            _fill(values, is_stopped)
        peaks = grid[_PEAK]
        peaks[1] = np.fmax(peaks[0], peaks[1])
        peaks[-2] = np.fmax(peaks[-2], peaks[-1])
        amounts = grid[:_FIRST_RATE, is_kept]
        for values, is_own in zip(amounts, is_known, strict=True):
            values[inside_gaps(is_own, np.arange(len(values)) == 0, values)] = np.nan
        windows = Windows(name, begins, ends, *amounts)
        rates = grid[_FIRST_RATE:, is_kept]
        cpu_max = np.maximum(np.fmax.reduce(rates), windows.cpu_mean)
        series.append(windows._replace(cpu_max=cpu_max, cpu_rates=rates.T))
    return series


def cpu_and_peak_memory(samples: Sequence[Samples], numbers: Array) -> dict[str, Array]:
    """Return the mean CPU and highest memory of each container in some successive windows, float32[2, windows]."""
    containers = sorted({own.container for own in samples})
    return {name: _merged(own, numbers)[[0, _PEAK]] for name, own in _by_container(samples, containers).items()}


def _by_container(samples: Sequence[Samples], containers: Sequence[str]) -> Mapping[str, Sequence[Samples]]:
    """Choose the samples of the containers, or else the totals of the pod."""
    by_name: defaultdict[str, list[Samples]] = defaultdict(list)
    for own in samples:
        by_name[own.container].append(own)
    totals = by_name.pop(WHOLE_POD, [])
    if by_name:
        return {name: by_name[name] for name in containers if name in by_name}
    # A single scrape, which gives no rate, may only have come before the containers started.
    if not any(own.column == "cpu_mean" for own in totals):
        return {}
    if len(containers) == 1:
        return {containers[0]: totals}
    return {WHOLE_POD: totals}


def _merged(samples: Sequence[Samples], numbers: Array) -> Array:
    """Return the largest value among a container's cgroups, float32[columns, windows]."""
    by_uid = np.full((len(_COLUMNS), len(numbers)), np.nan, dtype=np.float32)
    by_name = by_uid.copy()
    for own in samples:
        is_within = (numbers[0] <= own.windows) & (own.windows <= numbers[-1])
        positions = own.windows[is_within] - numbers[0]
        grid = by_uid if own.uid else by_name
        values = grid[_COLUMNS.index(own.column)]
        values[positions] = np.fmax(values[positions], own.values[is_within])
    # These are two measurements of the same, and the larger of their means would be too large on average.
    merged = np.where(np.isnan(by_uid), by_name, by_uid)
    merged[_PEAK] = np.fmax(by_uid[_PEAK], by_name[_PEAK])
    return merged


def _with_neighbours(mask: Array) -> Array:
    wider = mask.copy()
    wider[1:] |= mask[:-1]
    wider[:-1] |= mask[1:]
    return wider


def _fill(values: Array, is_stopped: Array) -> None:
    """Replace each unknown value by the last known one, or else by the first. A stopped container uses nothing."""
    if np.isnan(values).all():
        return
    values[is_stopped] = 0
    is_known = ~np.isnan(values)
    latest = np.maximum(np.cumsum(is_known) - 1, 0)
    values[:] = values[is_known][latest]


def raise_peak(windows: Windows, limit: float, since: float, until: float) -> None:
    """Let a container that was killed between two times reach its limit, which scrapes rarely catch."""
    candidates = np.flatnonzero((windows.ends > since) & (windows.begins < until) & ~np.isnan(windows.mem_max))
    if len(candidates):
        latest_first = candidates[::-1]
        highest = latest_first[windows.mem_max[latest_first].argmax()]
        windows.mem_max[highest] = np.maximum(windows.mem_max[highest], rounded_down(np.array(limit)))
