"""Shared code of the randomized tests: violations, per-seed outcomes and the multi-seed runner."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass, field

import typer

from ksched.cluster.etcd.raft import InvariantViolated


class Violation(Exception):
    """A violated invariant, named by ``check``."""

    def __init__(self, check: str, text: str) -> None:
        self.check = check
        self.text = text
        super().__init__(check, text)


@dataclass
class SeedResult:
    """The result of one seed: its ``violation`` (if any), statistics and a digest of the history."""

    seed: int
    violation: Violation | None = None
    counts: Counter[str] = field(default_factory=Counter)
    digest: str = ""


Run = Callable[[int], SeedResult]


def violation_of(history: Callable[[], object]) -> Violation | None:
    """Run ``history`` and return its violation, if any."""
    try:
        history()
    except Violation as violation:
        return violation
    except InvariantViolated as violated:
        return Violation("own assertions", str(violated))
    return None


def outcomes(run: Run, seeds: range, jobs: int) -> Iterator[SeedResult]:
    """Yield the outcomes of all seeds, in their order, for any number of processes."""
    if jobs == 1:
        yield from map(run, seeds)
        return
    with ProcessPoolExecutor(jobs) as pool:
        yield from pool.map(run, seeds, chunksize=20)


def parse_seeds(text: str) -> range:
    """Parse ``A:B`` (B excluded) or a single seed ``A``."""
    first, colon, last = text.partition(":")
    try:
        return range(int(first), int(last) if colon else int(first) + 1)
    except ValueError:
        raise typer.BadParameter(f"{text!r} is neither a seed (17) nor a range of seeds (0:10000)") from None


def run_and_report(run: Run, seeds: str, jobs: int, module: str) -> None:
    """Run the seeds and print a summary; exit 1 on a violation. ``module`` appears in the rerun command."""
    start_time, total, failed, ran = time.perf_counter(), Counter[str](), 0, 0
    for outcome in outcomes(run, parse_seeds(seeds), jobs):
        ran += 1
        total += outcome.counts
        if outcome.violation is not None:
            failed += 1
            typer.echo(f"seed {outcome.seed}: {outcome.violation.check}: {outcome.violation.text}")
            typer.echo(f"  python -m {module} --seeds {outcome.seed}")
    typer.echo(f"{ran} seeds in {time.perf_counter() - start_time:.0f} s, {failed} with a violation")
    typer.echo("checked: " + ", ".join(f"{number} {label}" for label, number in total.items()))
    if failed:
        raise typer.Exit(1)
