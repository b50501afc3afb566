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
from ksched.report.statistics.intervals import (
    Method,
    mean_interval,
    t_interval,
)
from ksched.report.statistics.power import enough
from ksched.report.statistics.samples import Floats
from ksched.report.statistics.signed_ranks import typical_change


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
"""Jobs of a draw."""


class Coverage(NamedTuple):
    """Shares of experiments: those whose interval holds the true mean or the true typical change, and rejections."""

    student: float
    typical: float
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
def _draws(name: str, count: int, seed: int) -> dict[str, Floats]:
    """Simulate ``count`` draws, and return each one's mean wait by policy."""
    queue, rng = QUEUES[name], resampling_generator(f"{seed}/{name}")
    found: dict[str, list[float]] = {}
    for _ in range(count):
        load = queue.load * rng.lognormal(-(queue.load_sigma**2) / 2, queue.load_sigma)
        arrivals = np.cumsum(rng.exponential(1 / load, JOBS))
        sizes = rng.lognormal(-(queue.size_sigma**2) / 2, queue.size_sigma, JOBS)
        policies = {"FIFO": (sizes, arrivals), "SJF": (sizes, sizes), "faster": (0.9 * sizes, arrivals)}
        for policy, inputs in (policies | {one: (sizes, rng.random(JOBS)) for one in PAIRS["A/A"]}).items():
            found.setdefault(policy, []).append(float(waits(arrivals, *inputs).mean()))
    return {policy: np.array(means) for policy, means in found.items()}


def draw_coverage(queue: str, pair: str, n: int, *, rounds: int, seed: int) -> Coverage:
    """Measure the coverage of the change in mean wait over ``n`` independent draws."""
    x, y = (_draws(queue, 3 * rounds, seed)[policy] for policy in PAIRS[pair])
    chosen = resampling_generator(f"{seed}/{queue}/{n}").integers(0, len(x), (rounds, n))
    mean, typical = float((x - y).mean()), typical_change(x, y).estimate
    student = [t_interval(x[rows] - y[rows]) for rows in chosen]
    ranks = [(one.low, one.high) for one in (typical_change(x[rows], y[rows]) for rows in chosen)]

    def covered(intervals: Sequence[tuple[float, float]], value: float) -> float:
        return sum(low <= value <= high for low, high in intervals) / rounds

    significant = sum(low > 0 or high < 0 for low, high in ranks) / rounds
    return Coverage(covered(student, mean), covered(ranks, typical), significant)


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


DRAWS = (8, 16)


def wait_table(rounds: int = ROUNDS, seed: int = SEED) -> list[str]:
    """Format the coverage of the change in mean wait on simulated queues, as markdown."""
    lines = [_row("queue", "draws", *PAIRS, "A/A significant"), f"|---|{'---:|' * 5}"]
    for queue in QUEUES:
        for n in DRAWS:
            found = {pair: draw_coverage(queue, pair, n, rounds=rounds, seed=seed) for pair in PAIRS}
            cells = (f"{100 * one.typical:.0f} / {100 * one.student:.0f}" for one in found.values())
            lines.append(_row(queue, n, *cells, f"{found['A/A'].significant:.1%}"))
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
    sys.stdout.write("\nCoverage (%) for mean wait: the typical change / Student's t of the mean difference.\n\n")
    sys.stdout.write("\n".join(wait_table(options.rounds, options.seed)) + "\n")


def _positive(text: str) -> int:
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"must be a whole number from 1 on, not {text!r}")
    return int(text)


if __name__ == "__main__":
    main()
