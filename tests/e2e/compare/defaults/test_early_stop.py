"""A comparison stops after its first replays if these show that the policy can get no verdict."""

import pandas as pd
import pytest

import ksched

pytestmark = pytest.mark.slow

NODE = [{"name": "a", "cpu": 1, "mem_gb": 8}]
SRTF = "shortest-remaining-time"
# The short job arrives while the long one runs. The last job has a priority, so ksched lets stopped jobs restart.
JOBS = pd.DataFrame({"submit": [0, 100, 5000], "run": [1000, 50, 10], "priority": [0, 0, 10], "cpu": 1, "mem_gb": 1})


def compare(policies, jobs=JOBS, nodes=NODE, **keys):
    return ksched.evaluate(policies, jobs, nodes=nodes, defaults="auto", jobs=1, **{"progress": False} | keys)


def replayed(evaluation):
    """Count the stored runs of each policy."""
    runs = {run.run_id: run.axes["policy"] for run in evaluation.results.finished}
    return pd.Series(runs).value_counts().to_dict()


def test_unpriced_suspensions_cost_one_replay_of_each_policy(tmp_path, capsys):
    evaluation = compare(SRTF, output=tmp_path / "out", progress=True)
    assert replayed(evaluation) == {"default": 1, SRTF: 1}
    assert len(list((tmp_path / "out" / "runs").iterdir())) == 2
    comparison = evaluation.comparison
    row = comparison.row(SRTF, comparison.workloads[0], "job_completion_mean")
    assert row["verdict"] == "incomparable"
    assert row["baseline"] == pytest.approx((1000 + 950 + 10) / 3, abs=1)
    assert "on_preemption" in capsys.readouterr().err
    assert "on_preemption" in str(comparison.answer)


def test_a_long_trace_keeps_its_own_replay():
    days = pd.concat([JOBS.assign(submit=JOBS["submit"] + 10_000 * step) for step in range(20)], ignore_index=True)
    evaluation = compare(SRTF, days)
    assert replayed(evaluation) == {"default": 1, SRTF: 1}
    assert {run.counts["jobs"] for run in evaluation.results.finished} == {60}


def test_the_key_restores_the_replicates():
    assert replayed(compare(SRTF, on_preemption="resume", rivals=[])) == {"default": 9, SRTF: 9}


def test_the_users_seeds_and_rivals_stay():
    assert replayed(compare(SRTF, seed=[3, 4])) == {"default": 2, SRTF: 2}
    assert replayed(compare(SRTF, rivals=["BestFit"])) == {"default": 1, SRTF: 1, "BestFit": 1}


def test_a_policy_that_can_get_a_verdict_keeps_the_replicates():
    assert replayed(compare(["default", SRTF, "BestFit"], rivals=[])) == {"default": 9, SRTF: 9, "BestFit": 9}


@pytest.mark.parametrize(("metric", "seeds"), [("job_wait_mean", 1), ("cost_in_use", 9)], ids=["ahead", "behind"])
def test_a_policy_that_broke_a_rule_is_tested_only_if_it_may_lose(metric, seeds):
    jobs = pd.DataFrame({"submit": [0, 1], "run": 100, "cpu": 1, "mem_gb": 1})
    nodes = pd.DataFrame({"name": ["a", "b"], "cpu": 1, "mem_gb": 8, "price": [1, 10]})
    nodes["taints"] = ["", "reserved=yes:NoSchedule"]
    policies = {"default": {}, "careless": {"disable": ["TaintToleration"]}}
    evaluation = compare(policies, jobs, nodes, primary=[metric], rivals=[])
    assert replayed(evaluation) == {"default": seeds, "careless": seeds}
    comparison = evaluation.comparison
    assert comparison.shortfalls("careless", comparison.workloads[0])["default"].rule == "constraints"
