"""``on_preemption`` sets what a stopped job keeps, whichever plugin stops it."""

from __future__ import annotations

import numpy as np
import pytest

from ksched.errors import InputError
from tests.unit.experiments.small import S, columns, make_trace, run_one

REPLAY = {"mode": "timestamp", "estimates": "run-time", "expand": "pods"}
LONG_THEN_URGENT = [{"run_us": 100 * S, "priority": 0}, {"t_submit": 50 * S, "run_us": 10 * S, "priority": 9}]
CHECKPOINTS = {"faults": {"checkpoints": [{"every": "20s", "restart": "3s"}]}}
OVERHEADS = {"job_overheads": {"start": "1s", "suspend": "5s"}}


class Mine:
    name = "Mine"

    def plan_jobs(self, plan, jobs, nodes):
        plan.fill(np.argsort(jobs.left_s, kind="stable"), preempt=True)


QUOTA = {"coveredResources": ["cpu"], "flavors": [{"name": "any", "resources": [{"name": "cpu", "nominalQuota": 1}]}]}
QUEUE = {"resourceGroups": [QUOTA], "preemption": {"withinClusterQueue": "LowerPriority"}}
POLICIES = {
    "DefaultPreemption": {},
    "shipped": {"plugins": ["ShortestRemainingTime"]},
    "own": {"plugins": [f"{__name__}:Mine"]},
    "Kueue": {"plugins": ["Kueue"], "args": {"Kueue": {"clusterQueues": {"all": QUEUE}, "localQueues": {"*": "all"}}}},
}


def ends(output):
    return [end and end / S for _, end in sorted(columns(output, "jobs", "job", "t_end_us"))]


@pytest.mark.sample(7)
@pytest.mark.parametrize(
    ("rule", "keys", "expected"),
    [
        ("resume", {}, [110, 60]),
        ("resume", CHECKPOINTS, [110, 60]),
        ("resume", OVERHEADS, [61 + 5 + 51, 61]),
        ("restart", {}, [160, 60]),
        ("restart", CHECKPOINTS, [60 + 3 + 60, 60]),
        ("restart", OVERHEADS, [61 + 1 + 100, 61]),
    ],
)
@pytest.mark.parametrize("policy", POLICIES)
@pytest.mark.slow
def test_the_rule_is_the_same_for_every_preemptor(tmp_path, policy, rule, keys, expected):
    make_trace(tmp_path, LONG_THEN_URGENT)
    assert ends(run_one(tmp_path, REPLAY, policy=POLICIES[policy], on_preemption=rule, **keys)) == expected


@pytest.mark.parametrize(("policy", "end"), [("DefaultPreemption", 50), ("shipped", 50), ("own", 110)])
@pytest.mark.slow
def test_without_the_key_the_policy_decides(tmp_path, policy, end):
    make_trace(tmp_path, LONG_THEN_URGENT)
    assert ends(run_one(tmp_path, REPLAY, policy=POLICIES[policy]))[0] == end


@pytest.mark.parametrize("expand", ["pods", "workloads"])
@pytest.mark.parametrize(("rule", "wasted"), [("resume", 0), ("restart", 100)])
@pytest.mark.slow
def test_the_rest_of_a_gang_shares_the_rule(tmp_path, expand, rule, wasted):
    gang = [{"workload_id": 0, "index": index, **LONG_THEN_URGENT[0]} for index in range(2)]
    make_trace(tmp_path, [*gang, LONG_THEN_URGENT[1]], [{}, {}], gangs=True)
    output = run_one(tmp_path, REPLAY | {"expand": expand}, on_preemption=rule)
    assert columns(output, "jobs", "state", "wasted_cpu_s")[0] == ("completed", wasted)


@pytest.mark.parametrize(("keys", "third"), [({}, 140), (CHECKPOINTS, 203)])
@pytest.mark.parametrize("policy", ["shipped", "own"])
@pytest.mark.slow
def test_lost_work_counts_as_remaining_time(tmp_path, policy, keys, third):
    """At 60 s the first job has 100 s left, or 63 s with its checkpoint, and the third 80 s."""
    make_trace(tmp_path, [{"t_submit": at * S, "run_us": run * S} for at, run in [(0, 100), (45, 15), (55, 80)]])
    assert ends(run_one(tmp_path, REPLAY, policy=POLICIES[policy], on_preemption="restart", **keys))[2] == third


def test_an_unknown_rule_is_refused_with_the_choices(tmp_path):
    make_trace(tmp_path, LONG_THEN_URGENT)
    with pytest.raises(InputError, match=r"(?s)on_preemption.*resume"):
        run_one(tmp_path, REPLAY, on_preemption="keep")
