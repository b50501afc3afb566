"""Check a range of seeds: ``python -m tests.combinations.queues 0:1000``. Exits with 1 if any has a violation."""

import argparse
import sys
from collections import Counter
from itertools import chain

from tests.combinations.__main__ import seeds
from tests.combinations.runner import BudgetExceeded

from .runner import check
from .scenarios import draw_scenario


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.combinations.queues", description=__doc__)
    parser.add_argument("seeds", type=seeds, nargs="+", help="a seed, or FIRST:STOP (STOP is excluded)")
    parser.add_argument("--one-path", action="store_true", help="leave out the full model")
    options = parser.parse_args()
    counts = Counter()
    for seed in chain(*options.seeds):
        scenario = draw_scenario(seed)
        try:
            violations = check(scenario, both_paths=not options.one_path)
        except (Exception, BudgetExceeded) as error:
            violations = {"crash": repr(error)}
        counts.update(list(violations))
        for invariant, message in violations.items():
            print(f"{seed} {','.join(scenario.features)}: {invariant}: {message}", flush=True)
    print(f"{sum(map(len, options.seeds))} seeds, violations: {dict(counts)}")
    return int(bool(counts))


if __name__ == "__main__":
    sys.exit(main())
