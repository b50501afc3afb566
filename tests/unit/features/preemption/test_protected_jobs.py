"""No policy preempts a job that is not preemptible."""

from __future__ import annotations

import pandas as pd
import pytest

import ksched
from ksched.framework import PostFilterResult
from ksched.traces import from_jobs

NODES = [{"name": "rig", "count": 2, "cpu": 4}]


def jobs(**columns):
    rows = {"job": ["keep", "spare", "rush"], "submit": [0, 0, 100], "run": [1000, 900, 200], "cpu": 4}
    return pd.DataFrame(rows | {"preemptible": [0, 1, 0]} | columns)


class ShortestRun:
    """Wants only the shortest jobs to run."""

    name = "ShortestRun"

    def plan_jobs(self, plan, jobs, nodes):
        return jobs.estimate_s.argsort().argsort() < len(nodes)


class Hopping:
    """Wants the oldest job on the other node, once the last job has come."""

    name = "Hopping"

    def plan_jobs(self, plan, jobs, nodes):
        if plan.now_s == 100 and jobs.running[0]:
            plan.suspend(range(1, len(jobs)))
            plan.start(0, among=[node != jobs.nodes(0)[0] for node in range(2)])
        plan.fill(plan.order)


class FirstVictim:
    name = "FirstVictim"

    def post_filter(self, cycle, pod, helper):
        victims = [placed.pod for row in range(2) for placed in helper.pods_on(row) if placed.pod.job == "keep"]
        if not victims:
            return PostFilterResult(ksched.framework.Status.unschedulable("keep has ended"))
        return PostFilterResult(nominated_node=victims[0].node_name, victims=tuple(victims))


def outcome(policies, table, **options):
    trace = from_jobs(table, NODES)
    result = ksched.evaluate(policies, trace, replay={"estimates": "run-time"}, jobs=1, **options)
    return result.table("jobs").set_index(["policy", "job"])


@pytest.mark.slow
@pytest.mark.parametrize("cluster", [{}, {"full_model": True}])
def test_a_higher_priority_preempts_another_job_instead(cluster):
    found = outcome({"default": {}, "fcfs": "fcfs"}, jobs(priority=[1, 2, 5]), cluster=cluster)
    for policy in ("default", "fcfs"):
        assert found.loc[policy, "preemptions"].to_dict() == {"keep": 0, "spare": 1, "rush": 0}


@pytest.mark.slow
@pytest.mark.parametrize("cluster", [{}, {"full_model": True}])
def test_no_policy_stops_a_protected_job(cluster):
    policies = {"sizes": ShortestRun, "hopping": Hopping, "victim": FirstVictim, "srtf": "ShortestRemainingTime"}
    found = outcome(policies, jobs(), cluster=cluster | {"on_preemption": "resume"})
    keep = found.xs("keep", level="job")
    assert keep["preemptions"].tolist() == [0] * len(policies)
    assert keep["jct_s"].tolist() == pytest.approx([1000] * len(policies), abs=5)
    assert found.loc[("srtf", "spare"), "preemptions"] == 1


@pytest.mark.parametrize(
    ("cells", "read"),
    [(["1.0", "0.0", None], [True, False, None]), (["Y", "Spot", "on-demand"], [True, True, False])],
)
def test_only_a_clear_no_protects(cells, read):
    assert from_jobs(jobs(preemptible=cells), NODES).workloads["preemptible"].to_pylist() == read


def test_a_word_that_is_neither_yes_nor_no_is_refused():
    table = jobs(preemptible=["maybe", "no", "Y"])
    with pytest.raises(ksched.errors.InputError, match=r"(?s)'maybe' is neither.*--column preemptible="):
        from_jobs(table, NODES)
    assert not any(from_jobs(table, NODES, columns={"preemptible": ""}).workloads["preemptible"].to_pylist())
