"""Evolve a scoring function on training draws, then compare it with shipped policies on other workloads.

python experiments/search/search.py [--generations 8] [-o DIR]
"""

from __future__ import annotations

import argparse
import os
from pathlib import Path

import numpy as np

import ksched

SHAPES = [(1, 8, 3), (4, 16, 3), (2, 24, 2), (8, 8, 2), (12, 24, 1), (4, 56, 2), (8, 112, 1)]
"""Cores, GiB and frequency."""
WORKLOAD = {
    "generate": {
        "pods": 200,
        "load": {"memory": 1.1},
        "pools": [
            {"name": "small", "count": 6, "cpu": 16, "memory_gib": 64},
            {"name": "large", "count": 3, "cpu": 32, "memory_gib": 128},
        ],
        "classes": [
            {
                "name": "batch",
                "weight": 1,
                "median_s": 600,
                "sigma": 0.9,
                "longest_s": 3600,
                "shapes": [{"cpu": cpu, "memory_gib": memory, "weight": weight} for cpu, memory, weight in SHAPES],
            }
        ],
    }
}
KTH = {"name": "swf:KTH-SP2-1996-2.1-cln@20", "edit": {"to": "56d"}, "replicates": {"windows": 8}}
TRAINING_DRAWS, HELD_OUT_DRAWS, POPULATION, PARENTS = 6, 16, 12, 3
SHIPPED = ("BestFit", "FirstFit", "Tetris", "AlphaEvolve")
METRIC = "job_wait_mean"
TERMS = ("cpu", "memory", "abs(cpu - memory)", "cpu * memory", "size", "cpu * size", "memory * size")
SOURCE = """import numpy as np

from ksched.framework import BestOnlyNormalizer


class Searched:
    name = "Searched"
    node_local = True
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        cpu, memory = (
            (nodes.free(name) - pod.request(name)) / np.maximum(nodes.allocatable(name), 1)
            for name in ("cpu", "memory")
        )
        size = nodes.allocatable("cpu") / 32_000
        return {formula}
"""


def source(weights: np.ndarray) -> str:
    """Return a plugin that weights the shares of a node left after the placement, and the node's size."""
    return SOURCE.format(formula=" ".join(f"{w:+.2f} * {term}" for w, term in zip(weights, TERMS, strict=True)))


def evolve(objective: ksched.Objective, generations: int) -> tuple[float, str]:
    """Return the best value and source that mutating the best candidates so far has found."""
    random, ranked = np.random.default_rng(1), []
    population = random.normal(size=(POPULATION, len(TERMS)))
    for generation in range(generations):
        outcomes = objective.map(map(source, population))
        ranked += [(outcome.value, weights) for outcome, weights in zip(outcomes, population, strict=True)]
        ranked = sorted(ranked, key=lambda pair: pair[0])[:PARENTS]
        print(f"generation {generation + 1}: {ranked[0][0]:.1f} s", flush=True)
        parents = np.array([weights for _, weights in ranked])
        population = parents.repeat(POPULATION // PARENTS, axis=0) + random.normal(0, 0.5, population.shape)
    return ranked[0][0], source(ranked[0][1])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--generations", type=int, default=8)
    parser.add_argument("-o", "--output", type=Path, default=Path("results/search"), metavar="DIR")
    options = parser.parse_args()
    draws = {"draws": TRAINING_DRAWS + HELD_OUT_DRAWS}
    with ksched.Objective(WORKLOAD, replicates=draws, holdout=HELD_OUT_DRAWS, metric=METRIC) as objective:
        value, winner = evolve(objective, options.generations)
        shipped = dict(zip(SHIPPED, (outcome.value for outcome in objective.map(SHIPPED)), strict=True))
        held_out = objective.held_out.seeds
    options.output.mkdir(parents=True, exist_ok=True)
    (options.output / "searched.py").write_text(winner, encoding="utf-8")
    print(winner, f"training: searched {value:.1f} s", *(f"{name} {wait:.1f} s" for name, wait in shipped.items()))

    # The first policy is the baseline: the shipped one that was best in training.
    policies = {name: name for name in [*sorted(shipped, key=shipped.get), "default"]}
    policies["searched"] = f"{options.output}/searched.py:Searched"
    keys = {"primary": [METRIC], "replay": {"decisions": "none"}, "progress": False}
    print(ksched.evaluate(policies, WORKLOAD, replicates=draws, seed=held_out, output=options.output / "draws", **keys))
    if "KSCHED_DATA" in os.environ:
        print(ksched.evaluate(policies, KTH, output=options.output / "kth", **keys))
    else:
        print("Skipped the KTH log: set KSCHED_DATA to the folder of the public traces.")


if __name__ == "__main__":
    main()
