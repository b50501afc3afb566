"""The bound of slowdown follows the workload, has a key, and is named with the metric."""

from pathlib import Path

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.common.slowdown_bound import bound_of, suitable_bound_s
from ksched.errors import InputError
from ksched.experiments import load_experiment

NODES = [{"name": "n", "cpu": 1, "mem_gb": 8}]
METRIC = "slowdown_mean"


def table(unit_s):
    """Three jobs that wait for one core. They run for 4, 2 and 0.5 units, and end after 4, 6 and 6.5."""
    return pd.DataFrame({"submit_s": 0, "run_s": np.array([4, 2, 0.5]) * unit_s, "cpu": 1, "mem_gb": 1})


def slowdown(bound):
    """Return the mean for a bound in units."""
    return np.mean(np.maximum(np.array([4, 6, 6.5]) / np.maximum([4, 2, 0.5], bound), 1))


def evaluate(workload, **keys):
    return ksched.evaluate(["fcfs"], workload, nodes=NODES, primary=[METRIC], jobs=1, progress=False, **keys)


def values(result):
    rows = result.comparison.per_run
    return rows[(rows["metric"] == METRIC) & (rows["policy"] == "fcfs")]["value"].tolist()


@pytest.mark.parametrize(("median_s", "bound_s"), [(847, 10), (10, 10), (9.9, 1), (1, 1), (0.13, 0.1), (1e-3, 1e-3)])
def test_the_bound_is_a_power_of_ten_up_to_the_median_and_at_most_10_s(median_s, bound_s):
    assert suitable_bound_s(median_s) == pytest.approx(bound_s)


@pytest.mark.slow
@pytest.mark.parametrize(("unit_s", "bound", "text"), [(0.1, 1, "100 ms"), (10, 1, "10 s"), (100, 0.1, "10 s")])
def test_the_summary_names_the_bound_of_its_values(unit_s, bound, text):
    result = evaluate(table(unit_s))
    assert values(result) == pytest.approx([slowdown(bound)])
    assert f"slowdown with a {text} bound" in " ".join(str(result).split())


@pytest.mark.slow
def test_the_key_changes_the_values_and_repeats_no_run(tmp_path):
    runs = []
    for keys, bound in (({}, 1), ({"slowdown_bound": "300ms"}, 3), ({"slowdown_bound": "10s"}, 100)):
        assert values(evaluate(table(0.1), output=tmp_path, **keys)) == pytest.approx([slowdown(bound)])
        runs.append({path: path.stat().st_mtime_ns for path in tmp_path.glob("runs/*/pods.parquet")})
    assert runs[0] and runs[0] == runs[1] == runs[2]


@pytest.mark.slow
@pytest.mark.parametrize(("keys", "bound"), [({}, 1), ({"slowdown_bound": "300ms"}, 3), ({"defaults": "fixed"}, 100)])
def test_an_objective_and_the_gym_have_the_same_bound(keys, bound):
    keys = keys | {"replay": {"order": "given"}}
    with ksched.Objective(table(0.1), nodes=NODES, metric=METRIC, **keys) as objective:
        assert objective("fcfs").value == pytest.approx(slowdown(bound))
    env = pytest.importorskip("ksched.gym").make(table(0.1), nodes=NODES, policy="fcfs", reward=METRIC, **keys)
    env.reset(seed=1)
    rewards = [env.step(0)[1] for _ in range(3)]
    assert sum(rewards) == pytest.approx(-slowdown(bound))


def stored_keys(folder, text):
    for name, unit_s in {"short": 0.1, "shorter": 0.01, "long": 100}.items():
        table(unit_s).to_csv(folder / f"{name}.csv", index=False)
    pd.DataFrame(NODES).to_csv(folder / "nodes.csv", index=False)
    Path(folder / "e.yaml").write_text(f"name: e\nprimary: [{METRIC}]\n{text}")
    return load_experiment(folder / "e.yaml").document.data


@pytest.mark.slow
def test_each_workload_has_its_own_bound_and_its_tables_share_it(tmp_path):
    traces = "{batch: {jobs: long.csv, nodes: nodes.csv}, calls: {jobs: [shorter.csv, short.csv], nodes: nodes.csv}}"
    keys = stored_keys(tmp_path, f"axes: {{trace: {traces}, seed: [1, 2]}}")
    bounds = {name: bound_of(keys, {"policy": "default", "trace": name}) for name in ("batch", "calls")}
    assert bounds == {"batch": 10, "calls": 0.01}
    assert {entry["slowdown_bound"] for entry in keys["only_for"]} == {"10ms"}


@pytest.mark.parametrize(("written", "problem"), [("1", "no unit"), ("0s", "above 0"), ("soon", "not a duration")])
def test_an_invalid_bound_is_refused_with_its_line(tmp_path, written, problem):
    with pytest.raises(InputError, match=f"e.yaml:3.*{problem}"):
        stored_keys(tmp_path, f"slowdown_bound: {written}\ntrace: {{jobs: short.csv, nodes: nodes.csv}}")


@pytest.mark.data
@pytest.mark.slow
@pytest.mark.parametrize("trace", ["swf:KTH-SP2-1996-2.1-cln", "swf:NASA-iPSC-1993-3.1-cln", "philly-busy"])
def test_a_batch_log_keeps_the_usual_bound(tmp_path, trace):
    assert bound_of(stored_keys(tmp_path, f"trace: {{name: '{trace}'}}"), {}) == 10
