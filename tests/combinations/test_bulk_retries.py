"""Bulk retries give the tables of one attempt after the other, on random experiments with a long queue.

``python -m tests.combinations.test_bulk_retries FIRST STOP`` checks a range of seeds.
"""

import os
import sys
import tempfile
from pathlib import Path
from random import Random
from unittest.mock import patch

import pytest

import ksched
from ksched import Framework
from ksched.cluster.scheduler import bulk_retries
from ksched.runs import drivers
from ksched.runs.recording import decision_log
from ksched.runs.recording.failure_log import FailureLog
from tests.unit.experiments.small import S, make_trace, run_one

from .features import FEATURES, draw_features, draw_scenario, refused_pair

PER_ATTEMPT = {"queue_order", "fairness", "backfill", "batches", "kueue", "reclaim", "topology"}
PER_ATTEMPT |= {"topology_policy"}
PER_ATTEMPT |= {"kueue_manifests", "kueue_flavors", "kueue_topology", "coscheduling_sort", "diktyo"}
"""Features and groups under which every attempt is made individually."""

HESITANT = """
class Hesitant:
    name = "Hesitant"
    calls = 0

    def filter(self, cycle, pod, nodes):
        self.calls += 1
        return (nodes.free("cpu") >= 3000) | (self.calls % 3 > 0)
"""
"""An undeclared filter with state, whose results show any call too many or too few."""


def backlogged(seed, features=None):
    """Draw a scenario and submit each of its jobs three times."""
    rng = Random(seed)
    stores_none = features is None and seed % 3 == 0
    if features is None:
        features = [name for name in draw_features(seed) if not {name, FEATURES[name].group} & PER_ATTEMPT]
        if seed % 2:  # many features rule out the direct path
            order = list(FEATURES)
            features = [name for name in features if order.index(name) < order.index("apiserver_latency")]
    scenario = draw_scenario(seed, features)
    scenario.rival = None
    FEATURES["backlog"].apply(scenario, rng)
    scenario.replay["decisions"] = "none" if stores_none else "counted"
    if not scenario.has("gang_scheduling") and rng.random() < 0.3:
        scenario.configure(kubernetes=rng.choice(["1.30", "1.32"]))
    if seed % 5 == 1:
        scenario.files["hesitant.py"] = HESITANT
        scenario.policy["filter"] = [*scenario.policy.get("filter", []), "hesitant.py:Hesitant"]
    return scenario


def compare(scenario, folder):
    """Require equal bytes with and without bulk retries; return the attempts made in bulk and the run."""
    experiment = scenario.write(folder)

    def run(name):
        sweep = ksched.run_experiment(experiment, folder / name, jobs=1, progress=False)
        assert not sweep.result.failed, sweep.result.failed
        return sweep.results.finished[0], {p.name: p.read_bytes() for p in (folder / name).glob("runs/*/*.parquet")}

    with patch.object(drivers, "SAMPLES", 20), patch.object(decision_log, "ROWS", 200):
        with patch.dict(os.environ, KSCHED_PLAIN="table-loop,bulk-retries"):
            _, expected = run("single")
        with (
            patch.dict(os.environ, KSCHED_PLAIN="table-loop"),  # which retries its pods itself
            patch.object(bulk_retries, "_BATCH", 7),
            patch.object(FailureLog, "record_repeats", autospec=True, side_effect=FailureLog.record_repeats) as batches,
        ):
            result, actual = run("bulk")
    differing = [name for name in expected if actual[name] != expected[name]]
    assert not differing, differing
    return sum(len(call.args[1]) for call in batches.call_args_list), result


@pytest.mark.parametrize(
    "features", [[], ["priorities", "gpus"], ["gangs", "coscheduling"], ["gangs", "gang_scheduling"]], ids=str
)
@pytest.mark.slow
def test_most_kinds_of_failure_are_made_in_bulk(features, tmp_path):
    in_bulk, run = compare(backlogged(5, features), tmp_path)
    assert in_bulk > run.table("events")["count"].sum() / 3


@pytest.mark.slow
def test_waiting_gangs_are_retried_in_bulk(tmp_path, monkeypatch):
    """Each of 100 completions retries 60 gangs that never fit."""
    monkeypatch.setenv("KSCHED_PLAIN", "table-loop")
    gangs = [{"workload_id": number, "index": index} for number in range(60) for index in range(2)]
    singles = [{"workload_id": 60 + number, "t_submit": 20 * S * (number + 1), "run_us": S} for number in range(100)]
    make_trace(tmp_path, gangs + singles, [{}], gangs=True)
    with patch.object(Framework, "schedule", autospec=True, side_effect=Framework.schedule) as schedule:
        output = run_one(tmp_path, {"mode": "timestamp", "expand": "pods", "unfit_jobs": "wait"})
    assert output.attempts > 6000
    assert schedule.call_count < 1500


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(24))
@pytest.mark.sample(4, release=8)
def test_bulk_retries_change_no_table(seed, tmp_path):
    scenario = backlogged(seed)
    assert not refused_pair(scenario.features)
    compare(scenario, tmp_path)


if __name__ == "__main__":
    total = 0
    for seed in range(*map(int, sys.argv[1:])):
        with tempfile.TemporaryDirectory() as scratch:
            try:
                total += compare(backlogged(seed), Path(scratch))[0]
            except AssertionError as error:
                print(seed, ",".join(backlogged(seed).features), error, flush=True)
    print(f"{total:,} attempts in bulk")
