"""Check a range of seeds: ``python -m tests.combinations 0:2000 -j 4``. Exits with 1 if any has a violation."""

from __future__ import annotations

import argparse
import multiprocessing
import sys
from collections import Counter
from contextlib import nullcontext
from functools import partial
from pathlib import Path

from .features import FEATURES
from .runner import check_seed


def seeds(text: str) -> range:
    first, _, stop = text.partition(":")
    return range(int(first), int(stop) if stop else int(first) + 1)


def features(text: str) -> list[str]:
    names = [name for name in text.split(",") if name]
    if unknown := [name for name in names if name not in FEATURES]:
        raise argparse.ArgumentTypeError(f"unknown feature {unknown[0]!r}; choose from {', '.join(FEATURES)}")
    return names


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.combinations", description=__doc__)
    parser.add_argument("seeds", type=seeds, nargs="+", help="a seed, or FIRST:STOP (STOP is excluded)")
    parser.add_argument("-j", "--jobs", type=int, default=1, help="number of processes")
    parser.add_argument("--features", type=features, metavar="A,B", help="use these instead of the drawn features")
    parser.add_argument("--direct", action="store_true", help="draw for the direct path, and only compare the paths")
    parser.add_argument("--shrink", action="store_true", help="remove the features that a violation does not need")
    parser.add_argument("--write", type=Path, metavar="DIR", help="keep the experiment and its results in DIR/SEED")
    options = parser.parse_args(arguments)
    chosen = [seed for span in options.seeds for seed in span]
    work = partial(
        check_seed, features=options.features, shrinks=options.shrink, root=options.write, direct=options.direct
    )
    refused, failed, by_invariant = 0, 0, Counter()
    with multiprocessing.get_context("spawn").Pool(options.jobs) if options.jobs > 1 else nullcontext() as pool:
        for scenario, outcome in (pool.imap if pool else map)(work, chosen):
            refused += outcome.refused
            failed += bool(outcome.violations)
            by_invariant.update(list(outcome.violations))
            if outcome.violations:
                print(f"{scenario.seed} --features={','.join(scenario.features)}")
            for invariant, message in outcome.violations.items():
                print(f"    {invariant}: {message}", flush=True)
    print(f"{len(chosen)} seeds, {refused} refused, {failed} with a violation")
    for invariant, count in by_invariant.most_common():
        print(f"{count:6} {invariant}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
