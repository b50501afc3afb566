"""How often a limit on risks bars a policy that differs from the baseline only in a coin.

python tests/benchmarks/false_bars.py WORKLOAD [COINS]

Each coin breaks the ties of the default profile in another way. A comparison takes two of them at random in each draw.
"""

import sys
import zlib
from collections import Counter
from itertools import permutations

import numpy as np

import ksched
from ksched.report import RunTables
from ksched.report.analysis.judge import breaches
from ksched.report.analysis.limits import risk_limits_of
from ksched.report.analysis.measures import PolicyRecord, measure

DRAWS = 8
COMPARISONS = 400


class Coin:
    name = "Coin"

    def __init__(self, salt=0):
        self.salt = salt

    def score(self, cycle, pod, nodes):
        rng = np.random.default_rng([self.salt, zlib.crc32(pod.name.encode())])
        return rng.integers(2, size=nodes.total_nodes)[nodes.rows]


def main(workload, coins=3):
    policies = {f"coin{salt}": {"plugins": [Coin(salt)]} for salt in range(int(coins))}
    keys = {"replay": {"expand": "pods", "decisions": "none"}, "replicates": {"draws": DRAWS}}
    by_draw = {}
    for run in ksched.evaluate(policies, workload, defaults="fixed", jobs=1, progress=False, **keys).results.finished:
        limits = risk_limits_of(run)
        by_draw.setdefault(run.seed, []).append(measure(RunTables(run), limits))
    pairs = [list(permutations(runs, 2)) for runs in by_draw.values()]
    rng = np.random.default_rng(0)
    bars = Counter()
    for _ in range(COMPARISONS):
        sides = zip(*(own[rng.integers(len(own))] for own in pairs), strict=True)
        own, other = (PolicyRecord({str(draw): run for draw, run in enumerate(side)}) for side in sides)
        bar = next(breaches(own, other, None, limits), None)
        bars[bar.metric if bar else "none"] += 1
    print(f"{workload}: bars in {COMPARISONS} comparisons: {dict(bars)}")


if __name__ == "__main__":
    main(*sys.argv[1:])
