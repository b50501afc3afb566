"""Search over order, preemption and placement on benchmark suite 3, and test the winner once on its held-out stage.

python experiments/search/search.py [--candidates 12] [-j PROCESSES] [-o DIR]
"""

from __future__ import annotations

import argparse
from pathlib import Path
from typing import Any

import numpy as np

from ksched.benchmark import Scorecard, run_benchmark
from ksched.report import paired_difference

PLUGIN = f"{Path(__file__).with_name('policy.py')}:Searched"
RIVAL = ["ShortestRemainingTime", "BestFit"]
"""The shipped policy with the best score on the main stage."""
SPACE: dict[str, list[Any]] = {
    "size_exponent": [0.3, 0.6, 0.9],
    "wide_discount": [0.7, 0.9, 0.95],
    "overrun": [0.1, 0.3, 0.7],
    "margin": [1.0, 1.4, 2.0],
    "movable_s": [2000, 5000, 20_000],
    "placement": ["BestFit", "BestFit", "FirstFit", "AlignedEndTimes"],
}
FINALISTS = 3
MEAN = "job_completion_mean"
P99 = "job_completion_p99"


def draw_candidates(count: int) -> list[dict[str, Any]]:
    """Draw a Latin hypercube: the entries of each list in ``SPACE`` occur equally often."""
    random = np.random.default_rng(1)
    columns = [random.permutation(np.resize(values, count)).tolist() for values in SPACE.values()]
    return [dict(zip(SPACE, row, strict=True)) for row in zip(*columns, strict=True)]


def policy_of(candidate: dict[str, Any]) -> dict[str, Any]:
    """Convert a candidate to the short form of a policy."""
    arguments = dict(candidate)
    placement = arguments.pop("placement")
    return {"plugins": [PLUGIN], "score": {placement: 1}, "args": {"Searched": arguments}}


def logs(card: Scorecard, metric: str) -> np.ndarray:
    """Return the logarithm of a metric on each workload of a stage."""
    scenarios = [measured if metric == MEAN else measured.tails[metric] for measured in card.measurements.values()]
    return np.concatenate([measured.logs(card.policy) for measured in scenarios])


def change(card: Scorecard, rival: Scorecard, metric: str) -> float:
    """Return the relative change of a metric from the rival's, as a geometric mean over the workloads."""
    return float(np.expm1(np.mean(logs(card, metric) - logs(rival, metric))))


def ranked(candidates: list[dict[str, Any]], stage: str, **options: Any) -> list[dict[str, Any]]:
    """Sort candidates by mean JCT on a stage. Those that do less work or have a worse p99 than the rival come last."""
    rival = run_benchmark(RIVAL, stage=stage, **options)
    keys = []
    for candidate in candidates:
        card = run_benchmark(policy_of(candidate), stage=stage, **options)
        mean = change(card, rival, MEAN)
        p99 = change(card, rival, P99)
        print(f"{stage}: mean {mean:+.1%}, p99 {p99:+.1%}: {candidate}", flush=True)
        keys.append((np.isnan(card.score), p99 > 0, mean))
    return [candidates[index] for index in sorted(range(len(keys)), key=keys.__getitem__)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--candidates", type=int, default=12)
    parser.add_argument("-j", "--jobs", type=int, metavar="PROCESSES")
    parser.add_argument("-o", "--output", type=Path, default=Path("results/search"), metavar="DIR")
    given = parser.parse_args()
    options = {"suite": 3, "output": given.output, "jobs": given.jobs, "progress": False}
    finalists = ranked(draw_candidates(given.candidates), "quick", **options)[:FINALISTS]
    winner = ranked(finalists, "main", **options)[0]

    rival = run_benchmark(RIVAL, stage="held-out", **options)
    card = run_benchmark(policy_of(winner), name="Searched", stage="held-out", **options)
    print(f"\nwinner: {winner}\n\n{card}\n\nChange from {'+'.join(RIVAL)}, with 95% confidence intervals:")
    for metric in (MEAN, P99, "job_wait_max"):
        difference = paired_difference(logs(card, metric), logs(rival, metric), interval="t")
        low, high = np.expm1([difference.low, difference.high])
        print(f"  {metric}: {change(card, rival, metric):+.1%} [{low:+.1%}, {high:+.1%}]")


if __name__ == "__main__":
    main()
