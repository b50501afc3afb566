"""No verdict rests on an ignored preference, on one lucky failure, or on an outdated file."""

import os

import pandas as pd
import pytest

import ksched
from ksched.common.result_directory.migrations import implied_config
from ksched.errors import KschedError

pytestmark = pytest.mark.slow

QUIET = {"jobs": 1, "progress": False}
NODES = "nodes_in_use_mean"
JCT = "job_completion_mean"


class First:
    name = "First"

    def score(self, cycle, pod, nodes):
        return 100 * (nodes.names == "n0")


class FirstOrPreferred:
    name = "FirstOrPreferred"

    def score(self, cycle, pod, nodes):
        return 60 * (nodes.names == "n0") + 40 * (pod.prefers("disk", "ssd") & (nodes.label("disk") == "ssd"))


def with_preference(kind):
    """All jobs fit on n0, which has a soft taint or lacks the label that they prefer."""
    jobs = pd.DataFrame({"submit_s": range(0, 80, 10), "run_s": 200, "cpu": 1, "mem_gb": 1})
    nodes = pd.DataFrame({"name": ["n0", "n1", "n2"], "cpu": 8, "mem_gb": 16})
    if kind == "taint":
        return ksched.traces.from_jobs(jobs, nodes.assign(taints=["spare=yes:PreferNoSchedule", "", ""]))
    return ksched.traces.from_jobs(
        jobs.assign(prefers="disk=ssd"), nodes.assign(labels=["disk=hdd", "disk=ssd", "disk=ssd"])
    )


@pytest.mark.parametrize(
    ("kind", "policy", "studies", "may_win"),
    [
        ("taint", First, [], False),
        ("affinity", First, [], False),
        ("taint", First, ["preferences"], True),
        ("affinity", FirstOrPreferred, [], False),  # it reads the preference, and places as First does
    ],
)
def test_a_score_cannot_win_by_ignoring_a_preference(kind, policy, studies, may_win):
    policies = {"default": {}, "mine": policy}
    result = ksched.evaluate(policies, with_preference(kind), primary=[NODES], studies=studies, **QUIET)
    difference = result.answer.findings[0].result
    assert difference.value == pytest.approx(270 / 3600)  # one node, until the last job ends
    assert difference.other_value > 1.5 * difference.value
    assert difference.is_comparable == may_win
    assert ("sets that limit" in " ".join(str(result.answer).split())) != may_win


def test_an_objective_rejects_a_win_by_ignoring_a_preference():
    with ksched.Objective(with_preference("taint"), metric=NODES, baseline="default", isolate=False) as objective:
        assert "risk_limits.untolerated_taints" in objective("FirstFit").error
        assert objective("MostAllocated").error is None


@pytest.mark.parametrize(("target", "has_verdict"), [({"node": "n0"}, False), ({"share": 1}, True)])
def test_the_failure_of_one_node_gives_no_verdict(tmp_path, target, has_verdict):
    """Either failure hits all jobs on n0, which is also the slowest node."""
    tables = []
    for number in range(6):
        tables.append(tmp_path / f"jobs{number}.csv")
        pd.DataFrame({"submit_s": [0, 1], "run_s": 900 + number, "cpu": 1}).to_csv(tables[-1], index=False)
    nodes = pd.DataFrame({"name": ["n0", "n1"], "cpu": [2, 64], "speed": [1, 4]})
    faults = {"schedule": [{"at": "1m", "for": "10s", "node_crash": target}]}
    policies = {"first": First, "mine": "WorstFit"}
    result = ksched.evaluate(policies, tables, nodes=nodes, faults=faults, primary=[JCT], **QUIET)
    difference = result.answer.findings[0].result
    assert difference.value < difference.other_value
    assert (difference.verdict == "better") == has_verdict
    assert ("the same nodes fail in every run" in " ".join(str(result.answer).split())) != has_verdict


def test_a_run_fails_if_a_file_changes_after_it_was_read(tmp_path):
    path = tmp_path / "node.txt"
    path.write_text("n1")

    class Chosen:
        name = "Chosen"

        def filter(self, cycle, pod, nodes):
            name = path.read_text()
            os.truncate(path, 0)  # like an editor's write, this is not seen as the plugin's own
            return nodes.names != name

    with pytest.raises(KschedError, match=r"(?s)node\.txt.*changed after.*new process"):
        ksched.evaluate({"mine": Chosen}, with_preference("taint"), **QUIET)


def test_a_sweep_of_the_only_scores_weight_is_refused(tmp_path, cli):
    pd.DataFrame({"submit_s": [0, 1], "run_s": 9, "cpu": 1}).to_csv(tmp_path / "jobs.csv", index=False)
    command = ["compare", str(tmp_path / "jobs.csv"), "--arg", "weight=1,5", "--dry-run", "-o", str(tmp_path / "out")]
    refused = cli(*command, "--policy", "BestFit")
    assert refused.code == 2
    assert "--policy default+BestFit" in " ".join(refused.err.split())
    assert cli(*command, "--policy", "default+BestFit").code == 0


@pytest.mark.parametrize("forecast", [None, {"error": 0}])
def test_a_stored_delay_without_a_forecast_keeps_its_solar_day(forecast):
    policy = {"profiles": [{"pluginConfig": [{"name": "CarbonDelay", "args": {"intensity": None}}]}]}
    config = {"policy": policy, "cluster": {}, "replay": {"mode": "timestamp"}}
    implied = implied_config({"ksched": {"version": "0.16.0"}, "config": config, "forecast": forecast})
    intensity = implied["policy"]["profiles"][0]["pluginConfig"][0]["args"]["intensity"]
    assert intensity == (None if forecast else [200 if 9 <= hour < 16 else 400 for hour in range(24)])
