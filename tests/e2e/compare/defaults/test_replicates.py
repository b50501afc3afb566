"""The replicates that a comparison chooses suit its primary metrics, and are enough for a verdict on them."""

import json

import pandas as pd
import pytest
from scipy import stats

import ksched
from ksched.experiments.study.loading import load_experiment

pytestmark = pytest.mark.slow

NODE = [{"name": "a", "cpu": 1, "mem_gb": 8}]
QUICK = {"defaults": "auto", "rivals": [], "jobs": 1, "progress": False}
PERIOD_S = 10_000


def bursts(urgent_bursts):
    """Submit six bursts of three jobs in each period. In some, the last job is late unless it passes the second."""
    rows = []
    for period, urgent in enumerate(urgent_bursts):
        for burst in range(6):
            start = period * PERIOD_S + burst * 1000
            due_in = 250 if burst < urgent else 900
            rows += [(start, start + 500), (start + 1, start + 500), (start + 2, start + due_in)]
    rows.append((len(urgent_bursts) * PERIOD_S - 1, 1e6))
    return pd.DataFrame(rows, columns=["submit", "deadline"]).assign(run=100, cpu=1, mem_gb=1)


def planned_replicates(folder, jobs, nodes=NODE, **keys):
    """Return the replicates that an experiment file gets. Only its first replays are made."""
    jobs.to_csv(folder / "jobs.csv", index=False)
    pd.DataFrame(nodes).to_csv(folder / "nodes.csv", index=False)
    keys = {"name": "study", "defaults": "auto", "rivals": [], "axes": {"policy": ["fcfs", "edf"]}, **keys}
    keys["trace"] = {"jobs": "jobs.csv", "nodes": "nodes.csv", **keys.get("trace", {})}
    (folder / "study.yaml").write_text(json.dumps(keys))
    experiment = load_experiment(folder / "study.yaml")
    return experiment.document.data["trace"].get("replicates") or len(experiment.axis_values["seed"])


def test_missed_deadlines_are_tested_on_the_periods_of_one_replay():
    urgent = [1, 2, 3, 4, 5, 6, 1, 2, 3, 4, 5, 0]
    comparison = ksched.evaluate(["fcfs", "edf"], bursts(urgent), nodes=NODE, baseline="fcfs", **QUICK).comparison
    row = comparison.row("edf", comparison.workloads[0], "deadline_misses")
    assert len({run.run_id for run in comparison.results.finished}) == 2
    assert (row["value"], row["baseline"]) == (0, pytest.approx(100 * sum(urgent) / 217))
    assert (row["verdict"], row["n_better"], row["n_tied"]) == ("better", 11, 1)
    assert row["p_typical"] == pytest.approx(stats.binomtest(11, 11).pvalue)


def test_deadlines_that_few_periods_miss_get_draws(tmp_path):
    assert planned_replicates(tmp_path, bursts([3] * 5 + [0] * 7)) == {"draws": 12}


@pytest.mark.parametrize(
    "keys",
    [
        {"nodes": [{**NODE[0], "speed": 1}, {**NODE[0], "name": "b", "speed": 0.1}]},
        {"faults": {"schedule": [{"at": "2h", "for": "10m", "node_crash": {"share": 1}}]}},
    ],
    ids=["speeds", "failures"],
)
def test_deadlines_that_depend_on_more_than_waits_get_draws(tmp_path, keys):
    assert planned_replicates(tmp_path, bursts([3] * 12), **keys) == {"draws": 12}


# n replicates give no p below 2 / 2**n, and Holm's correction multiplies that by the number of tests.
@pytest.mark.parametrize(
    ("primary", "seeds"),
    [(["idle_final.cpu"], 6), (["idle_final.cpu", "scheduled_pods"], 7), (["idle_final", "scheduled_pods"], 8)],
)
def test_a_filled_cluster_gets_seeds_for_each_part_of_each_metric(tmp_path, primary, seeds):
    keys = {"axes": {"policy": ["default", "BestFit"]}, "trace": {"replay": {"mode": "inflate"}}, "primary": primary}
    assert planned_replicates(tmp_path, bursts([0]), [{**NODE[0], "cpu": 4}], **keys) == seeds


@pytest.mark.parametrize(("parts", "seeds"), [(12, 9), (13, 10)])
def test_a_first_replay_counts_the_parts_that_a_metric_does_not_declare(tmp_path, parts, seeds):
    (tmp_path / "mine.py").write_text(
        "from ksched.report import metric\n"
        "@metric('mine', title='Mine', unit='s', better='lower')\n"
        f"def mine(run): return {{f'part{{number}}': 1.0 for number in range({parts})}}\n"
    )
    assert planned_replicates(tmp_path, bursts([0]), primary=["mine.py:mine"]) == seeds


def test_separate_periods_grow_with_the_number_of_tests(tmp_path):
    primary = ["nodes_in_use_mean", "capacity_in_use", "packing_density"]
    assert planned_replicates(tmp_path, bursts([0] * 4), primary=primary) == {"separate_periods": 9}


@pytest.mark.parametrize(
    ("second", "replicates"),
    [("tardiness_mean", {"draws": 12}), ("makespan", {"periods": 12})],
    ids=["tested", "untested"],
)
def test_six_periods_with_misses_suffice_for_only_one_test(tmp_path, second, replicates):
    assert planned_replicates(tmp_path, bursts([3, 0] * 6), primary=["deadline_misses", second]) == replicates
