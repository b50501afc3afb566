"""Measure the coverage of confidence intervals on simulated experiments with a known mean.

``python -m ksched.report.statistics.coverage`` prints how often the 95% intervals contain the truth: for known
distributions, at the end of a sequential run, and for waits in a simulated queue. The same seed prints the same tables.
"""

from __future__ import annotations

import argparse
import heapq
import math
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cache
from typing import NamedTuple

import numpy as np

from ksched.common.randomness import resampling_generator
from ksched.report.statistics import batch_means
from ksched.report.statistics.intervals import (
    Method,
    mean_interval,
    t_interval,
    widened_interval,
    widened_relative_interval,
)
from ksched.report.statistics.power import enough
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


@dataclass(frozen=True)
class Distribution:
    """A distribution of simulated differences: its sampler, true mean and standard deviation."""

    name: str
    draw: Callable[[np.random.Generator, tuple[int, int]], Floats]
    mean: float
    sd: float


DISTRIBUTIONS = (
    Distribution("normal", lambda rng, shape: rng.normal(0.0, 1.0, shape), 0.0, 1.0),
    Distribution(
        "skewed (lognormal, sigma 1)",
        lambda rng, shape: rng.lognormal(0.0, 1.0, shape),
        math.exp(0.5),
        math.sqrt((math.e - 1) * math.e),
    ),
    Distribution("heavy tails (t, 3 df)", lambda rng, shape: rng.standard_t(3, shape), 0.0, math.sqrt(3)),
)
SIZES = (5, 10, 30, 100)
METHODS: tuple[Method, ...] = ("t", "studentised", "BCa")
LEAST = (3, 5, 10, 20)
SEED = 1
ROUNDS = 1000
RESAMPLES = 999

STOP_AT = 40
"""The sequential rule targets the width that this many values would give if their spread were known."""
CAP = 400


def interval_coverage(
    distribution: Distribution, n: int, method: Method, *, rounds: int = ROUNDS, seed: int = SEED
) -> tuple[float, float]:
    """Return (share of 95 % intervals that contain the mean, median width in true standard deviations).

    The samples depend on seed, distribution and n alone: all methods see the same ones.
    """
    name = f"{seed}/{distribution.name}/{n}"
    samples = distribution.draw(resampling_generator(name), (rounds, n))
    bounds = np.array(
        [mean_interval(d, key=f"{name}/{i}", resamples=RESAMPLES, method=method)[:2] for i, d in enumerate(samples)]
    )
    covered = (bounds[:, 0] <= distribution.mean) & (distribution.mean <= bounds[:, 1])
    return float(covered.mean()), float(np.median(bounds[:, 1] - bounds[:, 0])) / distribution.sd


def stopping_coverage(
    distribution: Distribution, least: int, *, rounds: int = ROUNDS, seed: int = SEED
) -> tuple[float, float]:
    """Return (share of intervals at the stop that contain the mean, mean number of values at the stop)."""
    width = 2 * 1.96 * distribution.sd / math.sqrt(STOP_AT)
    sequences = distribution.draw(resampling_generator(f"{seed}/{distribution.name}/stop"), (rounds, CAP))
    covered, lengths = 0, 0
    for sequence in sequences:
        n = next(n for n in range(least, CAP + 1) if enough(sequence[:n], width, least=least, most=CAP))
        low, high = t_interval(sequence[:n])
        covered += low <= distribution.mean <= high
        lengths += n
    return covered / rounds, lengths / rounds


def interval_table(rounds: int = ROUNDS, seed: int = SEED) -> list[str]:
    """Format the lines of the first table, as markdown."""
    lines = [_row("differences", "n", *(f"{method} (width)" for method in METHODS)), "|---|---:|---:|---:|---:|"]
    for distribution in DISTRIBUTIONS:
        for n in SIZES:
            cells = (interval_coverage(distribution, n, method, rounds=rounds, seed=seed) for method in METHODS)
            lines.append(_row(distribution.name, n, *(f"{100 * share:.1f} % ({width:.2f})" for share, width in cells)))
    return lines


def stopping_table(rounds: int = ROUNDS, seed: int = SEED) -> list[str]:
    """Format the lines of the second table, as markdown."""
    lines = [_row("differences", "minimum n", "coverage", "mean n at the stop"), "|---|---:|---:|---:|"]
    for distribution in DISTRIBUTIONS:
        for least in LEAST:
            share, length = stopping_coverage(distribution, least, rounds=rounds, seed=seed)
            lines.append(_row(distribution.name, least, f"{100 * share:.1f} %", f"{length:.1f}"))
    return lines


REPLICATES = (("draws", 8), ("draws", 16), ("windows", 8))


def wait_table(rounds: int = ROUNDS, seed: int = SEED) -> list[str]:
    """Format the coverage of the difference in mean wait on simulated queues, as markdown."""
    lines = [_row("queue", "replicates", "with a CI", *PAIRS, "A/A significant"), f"|---|---|{'---:|' * 5}"]
    for queue in QUEUES:
        for kind, n in REPLICATES:
            measure = draw_coverage if kind == "draws" else window_coverage
            found = {pair: measure(queue, pair, n, rounds=rounds, seed=seed) for pair in PAIRS}
            cells = (
                "-" if math.isnan(one.student) else " / ".join(f"{100 * share:.0f}" for share in one[1:4])
                for one in found.values()
            )
            shown, false = found["SJF"].with_interval, found["A/A"].significant
            lines.append(_row(queue, f"{n} {kind}", f"{shown:.0%}", *cells, f"{false:.1%}"))
    return lines


def _row(*cells: object) -> str:
    return f"| {' | '.join(str(cell) for cell in cells)} |"


def main(arguments: Sequence[str] | None = None) -> None:
    """Print the tables."""
    parser = argparse.ArgumentParser(
        prog="python -m ksched.report.statistics.coverage",
        description="Measure how often 95 %% confidence intervals contain the true mean, on simulated data.",
    )
    parser.add_argument("--rounds", type=_positive, default=ROUNDS, help="simulated experiments per cell (%(default)s)")
    parser.add_argument("--seed", type=int, default=SEED, help="random seed (%(default)s)")
    options = parser.parse_args(arguments)
    noise = 100 * 1.96 * math.sqrt(0.95 * 0.05 / options.rounds)
    sys.stdout.write(
        f"Coverage of 95 % intervals of the mean, and their median width in true standard deviations.\n"
        f"{options.rounds} rounds per cell: an exact method lands within 95 ± {noise:.1f} %.\n\n"
    )
    for line in interval_table(options.rounds, options.seed):
        sys.stdout.write(f"{line}\n")
        sys.stdout.flush()
    sys.stdout.write(
        "\nThe same for the t interval at the stop of a sequential run, asked after every value from the minimum n\n"
        f"on, for the width that {STOP_AT} values would give if their spread were known.\n\n"
    )
    sys.stdout.write("\n".join(stopping_table(options.rounds, options.seed)) + "\n")
    sys.stdout.write("\nCoverage (%) of the difference in mean wait: Student's t / absolute / relative interval.\n\n")
    sys.stdout.write("\n".join(wait_table(-(-options.rounds // 2), options.seed)) + "\n")


def _positive(text: str) -> int:
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"must be a whole number from 1 on, not {text!r}")
    return int(text)


if __name__ == "__main__":
    main()
