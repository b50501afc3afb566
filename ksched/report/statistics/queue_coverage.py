"""Measure the coverage of a report's intervals on draws and windows of a simulated single-server queue."""

from __future__ import annotations

import heapq
import math
from functools import cache
from typing import NamedTuple

import numpy as np

from ksched.common.randomness import resampling_generator
from ksched.report.statistics import batch_means
from ksched.report.statistics.heavy_tails import widened_interval, widened_relative_interval
from ksched.report.statistics.intervals import t_interval
from ksched.report.statistics.samples import Floats


class Queue(NamedTuple):
    """Poisson arrivals and lognormal sizes with mean 1. ``load_sigma`` varies the load between draws."""

    load: float
    size_sigma: float
    load_sigma: float = 0.0


QUEUES = {
    "75% load, sigma 1": Queue(0.75, 1.0),
    "70% load, sigma 1.8": Queue(0.7, 1.8),
    "50% load, sigma 1.5": Queue(0.5, 1.5),
    "load varies, sigma 1": Queue(0.7, 1.0, 0.4),
    "110% load, sigma 1": Queue(1.1, 1.0),
}
PAIRS = {"SJF": ("SJF", "FIFO"), "10% faster": ("faster", "FIFO"), "A/A": ("random", "random again")}
"""Name -> the policy and its baseline."""
JOBS = 150
"""Jobs of a draw or window."""


class Coverage(NamedTuple):
    """Shares of experiments: those with an interval, those of them whose interval holds the truth, and rejections."""

    with_interval: float
    student: float
    absolute: float
    relative: float
    significant: float


def waits(arrivals: Floats, sizes: Floats, ranks: Floats) -> Floats:
    """Simulate a server that starts the waiting job of lowest rank and never preempts."""
    times, work, keys = arrivals.tolist(), sizes.tolist(), ranks.tolist()
    waited, now, following = [0.0] * len(times), 0.0, 0
    queue: list[tuple[float, int]] = []
    for _ in times:
        if not queue:
            now = max(now, times[following])
        while following < len(times) and times[following] <= now:
            heapq.heappush(queue, (keys[following], following))
            following += 1
        job = heapq.heappop(queue)[1]
        waited[job] = now - times[job]
        now += work[job]
    return np.array(waited)


@cache
def _traces(name: str, windows: int, jobs: int, count: int, seed: int) -> dict[str, tuple[Floats, Floats]]:
    """Simulate ``count`` traces. Return, by policy, each window's mean wait and each trace's number of batches."""
    queue, rng, total = QUEUES[name], resampling_generator(f"{seed}/{name}/{windows}/{jobs}"), windows * jobs
    found: dict[str, list[tuple[Floats, int]]] = {}
    for _ in range(count):
        load = queue.load * rng.lognormal(-(queue.load_sigma**2) / 2, queue.load_sigma, windows)
        arrivals = np.cumsum(rng.exponential(1 / np.repeat(load, jobs)))
        sizes = rng.lognormal(-(queue.size_sigma**2) / 2, queue.size_sigma, total)
        policies = {"FIFO": (sizes, arrivals), "SJF": (sizes, sizes), "faster": (0.9 * sizes, arrivals)}
        for policy, inputs in (policies | {one: (sizes, rng.random(total)) for one in PAIRS["A/A"]}).items():
            waited = waits(arrivals, *inputs)
            batches = batch_means.batching(batch_means.backlog(arrivals, waited), np.arange(0.0, total, jobs)).count
            found.setdefault(policy, []).append((waited.reshape(windows, jobs).mean(axis=1), batches))
    return {policy: (np.array([m for m, _ in rows]), np.array([b for _, b in rows])) for policy, rows in found.items()}


def draw_coverage(queue: str, pair: str, n: int, *, rounds: int, seed: int) -> Coverage:
    """Measure the coverage of the difference in mean wait over ``n`` independent draws."""
    x, y = (_traces(queue, 1, JOBS, 3 * rounds, seed)[policy][0][:, 0] for policy in PAIRS[pair])
    chosen = resampling_generator(f"{seed}/{queue}/{n}").integers(0, len(x), (rounds, n))
    return _coverage([(x[rows], y[rows]) for rows in chosen], rounds, y if pair == "A/A" else x, y)


def window_coverage(queue: str, pair: str, n: int, *, jobs: int = JOBS, rounds: int, seed: int) -> Coverage:
    """Measure the same over ``n`` windows of one trace. The truth is the mean over all traces of this length."""
    (x, own), (y, other) = (_traces(queue, n, jobs, rounds, seed)[policy] for policy in PAIRS[pair])
    samples = [
        (batch_means.merged(x[row], int(count)), batch_means.merged(y[row], int(count)))
        for row, count in enumerate(np.minimum(own, other))
        if count
    ]
    return _coverage(samples, rounds, y if pair == "A/A" else x, y, batches=True)


def _coverage(
    samples: list[tuple[Floats, Floats]], rounds: int, policy: Floats, baseline: Floats, *, batches: bool = False
) -> Coverage:
    if not samples:
        return Coverage(0.0, math.nan, math.nan, math.nan, 0.0)
    truth = float(policy.mean() - baseline.mean())
    student = np.array([t_interval(x - y) for x, y in samples])
    absolute = np.array([widened_interval(x, y, batches=batches) for x, y in samples])
    relative = np.array([widened_relative_interval(x, y, batches=batches) for x, y in samples])

    def covered(bounds: Floats, value: float) -> float:
        shown = bounds[~np.isnan(bounds[:, 0])]
        return float(((shown[:, 0] <= value) & (value <= shown[:, 1])).mean()) if len(shown) else math.nan

    return Coverage(
        len(samples) / rounds,
        covered(student, truth),
        covered(absolute, truth),
        covered(relative, 100 * truth / float(baseline.mean())),
        (1 - covered(absolute, 0.0)) * len(samples) / rounds,
    )
