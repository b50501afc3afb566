"""The twelve matrices of Braun et al., through the command: the baselines, their rival, and the lower bound."""

import os
from pathlib import Path

import numpy as np
import pandas as pd
import pytest

import ksched

FOLDER = Path(os.environ.get("KSCHED_DATA", "."), "studies", "machines")
MATRICES = [f"u_{kind}_{spread}" for kind in "cis" for spread in ("hihi", "hilo", "lohi", "lolo")]
BASELINES = ["mct", "min-min", "max-min", "sufferage"]

pytestmark = [pytest.mark.data, pytest.mark.slow]


def compared(cli, matrix, policies):
    """Return the makespan of each policy, the stored lower bound, and the expected figures."""
    path = FOLDER / f"{matrix}.csv"
    times = pd.read_csv(path)
    times[["job"]].assign(submit=0, cpu=1).to_csv("jobs.csv", index=False)
    pd.DataFrame({"name": times.columns[1:], "cpu": 1}).to_csv("nodes.csv", index=False)
    words = [word for policy in policies for word in ("--policy", policy)]
    words += ["--baseline", policies[0], "--rival", "none", "--metric", "makespan", "--draws", "0"]
    done = cli("compare", "jobs.csv", "--nodes", "nodes.csv", "--run-times", str(path), *words, *QUICK, "-o", matrix)
    assert done.code == 0, done.err
    runs = ksched.open_results(matrix).finished
    makespans = {run.axes["policy"]: run.table("jobs")["t_end_us"].max() / 1e6 for run in runs}
    expected = pd.read_csv(FOLDER / "expected.csv", index_col=0).loc[matrix]
    assert runs[0].facts["least_makespan_s"] == pytest.approx(expected["lower_bound"], abs=0.1)
    assert "The lower bound of makespan" in " ".join(done.out.split())
    return makespans, expected


QUICK = ("-j", "1", "--no-figures")


@pytest.mark.sample(1)
@pytest.mark.parametrize("matrix", MATRICES)
def test_the_baselines_give_the_expected_makespans(cli, matrix):
    makespans, expected = compared(cli, matrix, [*BASELINES, "lp-rounding"])
    for policy in BASELINES:
        assert makespans[policy] == pytest.approx(expected[policy.replace("-", "_")], abs=0.06)
    assert makespans["lp-rounding"] <= 1.025 * expected["best_published"]


@pytest.mark.release(sampled_by="test_the_baselines_give_the_expected_makespans")
def test_lp_rounding_is_within_one_percent_of_the_best_published_makespans(cli):
    outcomes = [compared(cli, matrix, ["mct", "lp-rounding"]) for matrix in MATRICES]
    assert np.mean([makespans["lp-rounding"] / expected["best_published"] for makespans, expected in outcomes]) <= 1.01
