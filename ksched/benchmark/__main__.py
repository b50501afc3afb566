"""Regenerate the scores of the shipped policies: ``python -m ksched.benchmark [STAGE...] [-j PROCESSES]``."""

from __future__ import annotations

import argparse
import math

from ksched.benchmark.run import run_scenarios
from ksched.benchmark.scorecard import overall_score
from ksched.benchmark.suite import DEFAULT, Suite, load_suite
from ksched.experiments.inline import scratch_folder
from ksched.experiments.store import pretty_json


def write_scores(suite: Suite, jobs: int | None) -> None:
    """Score every policy of suite.yaml on the first stage, or only its leader on a later one."""
    names = suite.shipped if suite.stage == suite.first_stage.stage else (DEFAULT, suite.leader())
    policies = {scenario: {name: suite.shipped[name] for name in names} for scenario in suite.scored}
    measurements = run_scenarios(suite, policies, scratch_folder() / suite.stage, jobs=jobs)
    rows = {}
    for policy in names:
        row = {"score": overall_score(suite, measurements, policy)}
        row |= {name: measured.speedup(policy) for name, measured in measurements.items()}
        rows[policy] = {name: None if math.isnan(value) else round(value, 3) for name, value in row.items()}
    suite.scores_file.write_bytes(pretty_json({"version": suite.version, "policies": rows}))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("-j", "--jobs", type=int, help="worker processes (default: one per CPU)")
    latest = load_suite()
    parser.add_argument("stages", nargs="*", default=list(latest.stages[latest.version]), help="default: all")
    given = parser.parse_args()
    for stage in given.stages:
        write_scores(load_suite(stage=stage), given.jobs)
