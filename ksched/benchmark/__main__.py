"""Regenerate the scores of the shipped policies: ``python -m ksched.benchmark [-j PROCESSES]``."""

from __future__ import annotations

import argparse
import math

from ksched.benchmark.run import run_scenarios
from ksched.benchmark.scorecard import overall_score
from ksched.benchmark.suite import SCORES_FILE, load_suite
from ksched.experiments.inline import scratch_folder
from ksched.experiments.store import pretty_json


def write_scores(jobs: int | None) -> None:
    """Run every policy of suite.yaml on the generated scenarios, and write scores.json."""
    suite = load_suite()
    measurements = run_scenarios(dict.fromkeys(suite.scored, suite.shipped), scratch_folder(), jobs=jobs)
    rows = {}
    for policy in suite.shipped:
        row = {"score": overall_score(measurements, policy)}
        row |= {name: measured.speedup(policy) for name, measured in measurements.items()}
        rows[policy] = {name: None if math.isnan(value) else round(value, 3) for name, value in row.items()}
    SCORES_FILE.write_bytes(pretty_json({"version": suite.version, "policies": rows}))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("-j", "--jobs", type=int, help="worker processes (default: one per CPU)")
    write_scores(parser.parse_args().jobs)
