"""A node that has lost power draws none and holds no load."""

from __future__ import annotations

import pandas as pd
import pytest

import ksched
from ksched.common.result_directory.migrations import added_columns
from ksched.report.data.occupancy import _crashes, node_intervals
from ksched.report.data.results import RunTables
from tests.released.archives import unpacked

JOBS = pd.DataFrame({"job": ["a", "b"], "submit": [0, 7200], "cpu": 8, "mem_gb": 1, "run": [3600, 100]})
NODES = pd.DataFrame({"name": ["n0", "n1"], "cpu": 8, "mem_gb": 64, "zone": ["x", "y"]})


def run(*schedule, horizon=None, **energy):
    keys = {
        "replay": {"horizon": horizon},
        "faults": {"schedule": list(schedule)},
        "energy": {"machines": {"*": [100, 300]}, **energy},
    }
    return ksched.evaluate({"first": "FirstFit"}, JOBS, nodes=NODES, jobs=1, progress=False, **keys)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("schedule", "down_s"),
    [
        ([{"at": "10m", "for": "1h", "node_crash": {"zone": "x"}}], 3600),
        ([{"at": at, "for": "1h", "node_crash": {"node": "n0"}} for at in ("10m", "20m")], 4200),
        ([{"at": "10m", "for": "10h", "node_crash": {"node": "n0"}}], 6700),
    ],
)
def test_energy_and_utilisation_leave_out_the_outage(schedule, down_s):
    result = run(*schedule, horizon="7300s", switch_off_empty=False)
    busy_s, end_s = 600 + 3600 + 100, 7300
    summary = result.summary(["energy", "allocation_mean"]).iloc[0]
    assert summary["energy"] == pytest.approx(((2 * end_s - down_s) * 100 + busy_s * 200) / 3.6e6, rel=1e-3)
    assert summary["allocation_mean.cpu"] == pytest.approx(100 * busy_s / (2 * end_s), rel=1e-3)
    stored = result.results.finished[0]
    recovered = added_columns("faults", (), len(schedule), lambda *asked: stored.arrow(*asked).to_pylist())
    assert recovered == {"nodes": [["n0"]] * len(schedule)}


@pytest.mark.slow
def test_an_unreachable_node_keeps_its_load():
    result = run({"at": "10m", "for": "1m", "partition": {"node": "n0"}})
    assert _crashes(RunTables(ksched.open_results(result.directory).finished[0])) is None


def test_a_crash_in_stored_results_is_an_outage():
    stored = ksched.open_results(unpacked("4043fc3") / "results").finished[0]
    down = pd.DataFrame(node_intervals(RunTables(stored))).query("down")
    assert (down["begin"].min(), down["end"].max(), down["pods"].sum()) == (1500e6, 2100e6, 0)
