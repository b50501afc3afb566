"""Regenerate the scores of the shipped policies: ``python -m ksched.benchmark [--suite N] [STAGE...]``."""

from __future__ import annotations

import argparse
import math
from statistics import geometric_mean

from ksched.benchmark.measurements import overall_score
from ksched.benchmark.run import run_scenarios
from ksched.benchmark.suite import DEFAULT, DEFAULT_SUITE, Suite, load_suite
from ksched.common.files import scratch_folder
from ksched.experiments.store import pretty_json


def write_scores(suite: Suite, jobs: int | None) -> None:
    """Score the shipped policies on one stage."""
    names = list(suite.shipped)
    if suite.stages[suite.version][suite.stage].leader_only:
        names = [DEFAULT, suite.leader()]
    policies = {scenario: {name: suite.shipped[name] for name in names} for scenario in suite.scored}
    measurements = run_scenarios(suite, policies, scratch_folder() / suite.stage, jobs=jobs)
    rows = {}
    for policy in names:
        row = {"score": overall_score(suite, measurements, policy)}
        row |= {name: measured.speedup(policy) for name, measured in measurements.items()}
        for tail in suite.tails:
            row[tail] = geometric_mean(measured.tails[tail].speedup(policy) for measured in measurements.values())
        rows[policy] = {name: None if math.isnan(value) else round(value, 3) for name, value in row.items()}
    content = {"version": suite.version, "policies": rows}
    if suite.has_bounds:
        ceilings = {name: measured.ceiling() for name, measured in measurements.items()}
        ceilings = {"score": geometric_mean(ceilings.values())} | ceilings
        content["ceilings"] = {name: round(value, 3) for name, value in ceilings.items()}
    suite.scores_file.write_bytes(pretty_json(content))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("-j", "--jobs", type=int, help="worker processes (default: one per CPU)")
    parser.add_argument("--suite", type=int, default=DEFAULT_SUITE, choices=[2, 3, 4], help="default: %(default)s")
    parser.add_argument("stages", nargs="*", help="default: all")
    given = parser.parse_args()
    for stage in given.stages or load_suite(given.suite).stages[given.suite]:
        write_scores(load_suite(given.suite, stage), given.jobs)
