"""Jobs that a policy rejects: what the tables say, and that rejecting wins nothing."""

from __future__ import annotations

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.errors import KschedError
from ksched.report.analysis.judge import ACCEPTED, Shortfall, less_work
from ksched.report.analysis.limits import Tolerance
from ksched.report.analysis.work import Work

pytestmark = pytest.mark.slow

NODE = pd.DataFrame({"name": ["n0"], "cpu": 4, "mem_gb": 64})
ROUTES = [{}, {"full_model": True}]


def rejecting(name, at_s, stage="allocate"):
    """Return a policy that rejects the first row of a job from some time on."""

    class Rejecting:
        job_stage = stage

        def plan_jobs(self, plan, jobs, nodes):
            plan.wake_at(at_s)
            if plan.now_s >= at_s:
                plan.reject(np.flatnonzero(jobs.name == name)[:1], "unwanted")
            if stage == "allocate":
                plan.fill(plan.order, head_of_line=True)

    Rejecting.name = "Rejecting"
    return Rejecting


def replay(policy, columns, nodes=NODE, **keys):
    table = pd.DataFrame({"submit": 0, "cpu": 4, "mem_gb": 1} | columns)
    return ksched.evaluate({"mine": policy}, table, nodes=nodes, jobs=1, **keys)


def endings(result):
    jobs = result.table("jobs")
    return {job.job: (job.state, job.t_end_us / 1e6) for job in jobs.itertuples()}


@pytest.mark.parametrize("cluster", ROUTES)
@pytest.mark.parametrize("expand", ["pods", "workloads"])
def test_a_running_gang_ends_for_good_and_its_node_is_used_at_once(cluster, expand):
    columns = {"job": ["gang", "next"], "run": [100, 10], "pods": [2, 1], "gang_min": [2, 1], "cpu": [2, 4]}
    keys = {"cluster": cluster, "replay": {"expand": expand}, "on_preemption": "resume"}
    result = replay(rejecting("gang", 30), columns, **keys)

    assert endings(result) == {"gang": ("rejected", 30), "next": ("completed", 40)}
    gang = result.table("jobs").set_index("job").loc["gang"]
    assert gang["reason"] == "Ended by Rejecting: unwanted"
    assert (gang["useful_cpu_s"], gang["wasted_cpu_s"], gang["restarts"]) == (0, 2 * 2 * 30, 0)
    pods = result.table("pods").query("job == 'gang'")
    assert pods[["outcome", "reason", "wasted_s"]].values.tolist() == [["evicted", "JobRejected", 30]] * 2
    events = result.table("job_events").query("job == 'gang'")
    assert events[["t_us", "action"]].values.tolist() == [[0, "start"], [30_000_000, "reject"]]


@pytest.mark.parametrize("cluster", ROUTES)
def test_one_row_ends_all_tasks_of_its_job(cluster):
    columns = {"job": ["tasks", "next"], "run": [100, 10], "pods": [3, 1], "gang_min": 1}
    result = replay(rejecting("tasks", 150), columns, cluster=cluster)

    assert endings(result) == {"tasks": ("rejected", 150), "next": ("completed", 160)}
    tasks = result.table("replicas").query("job == 'tasks'")
    assert sorted(tasks[["state", "useful_s", "wasted_s"]].values.tolist()) == [
        ["completed", 100, 0],
        ["rejected", 0, 0],
        ["rejected", 0, 50],
    ]


@pytest.mark.parametrize("queue", ["fcfs", "easy", "ShortestJobFirst", "HEFT"])
def test_a_later_policy_skips_the_job_and_its_successors(queue):
    columns = {"job": ["a", "b", "after-b", "c"], "run": [100, 5, 5, 10], "after": ["", "", "b", ""]}
    columns["submit"] = [0, 1, 1, 2]
    plugins = {"fcfs": "Fifo", "easy": "Backfill"}
    result = replay([rejecting("b", 100, "admit"), plugins.get(queue, queue)], columns)
    assert endings(result) == {
        "a": ("completed", 100),
        "b": ("rejected", 100),
        "after-b": ("rejected", 100),
        "c": ("completed", 110),
    }


@pytest.mark.parametrize("cluster", ROUTES)
def test_successors_end_too_and_miss_deadlines_after_the_end_of_the_run(cluster):
    columns = {
        "job": ["kept", "first", "second", "third", "late"],
        "submit": [0, 0, 0, 0, 50],
        "run": 100,
        "after": ["", "", "kept,first", "second", "third"],
        "deadline": 10_000,
    }
    result = replay(rejecting("first", 20), columns, cluster=cluster)

    ended = {"first": 20, "second": 20, "third": 20, "late": 50}
    assert endings(result) == {"kept": ("completed", 100)} | {job: ("rejected", end) for job, end in ended.items()}
    reason = result.table("jobs").set_index("job")["reason"]["late"]
    assert reason == "Ended by Rejecting: unwanted (with its predecessor first)"
    assert result.summary(["deadline_misses", "rejected_jobs"]).values.tolist() == [[80, 80]]


@pytest.mark.parametrize(("at_s", "expected"), [(0, ("rejected", 0)), (30, ("completed", 100))])
def test_a_job_that_is_not_preemptible_is_rejected_only_while_it_waits(at_s, expected):
    result = replay(rejecting("a", at_s), {"job": ["a", "b"], "run": 100, "preemptible": 0})
    assert endings(result)["a"] == expected


def test_a_rejection_that_rests_on_a_guessed_node_is_justified():
    """The scores would put the job of 2 CPUs on the large node. The plan, which rejects the last job, does not."""

    class NoQueue:
        name = "NoQueue"

        def plan_jobs(self, plan, jobs, nodes):
            for row in np.flatnonzero(plan.waiting):
                if not plan.start(row):
                    plan.reject(row)

    nodes = pd.DataFrame({"name": ["small", "large"], "cpu": [2, 8], "mem_gb": 64})
    result = replay(NoQueue, {"job": ["a", "b", "c"], "run": 10, "cpu": [2, 7, 2]}, nodes)
    assert endings(result) == {"a": ("completed", 10), "b": ("completed", 10), "c": ("rejected", 0)}


@pytest.mark.parametrize("job", ["runs", "waits"])
def test_life_and_explain_name_the_rejection(job):
    result = replay(rejecting(job, 30), {"job": ["runs", "waits"], "run": 100})
    said = f"Rejecting rejects job {job}: unwanted"
    life = result.life(job)
    assert not life.notes
    assert life.table[life.table["event"] == said]["t_us"].tolist() == [30_000_000]
    explanation = result.explain(job)
    assert f"at 30 s {said}" in explanation.notes
    assert ("was rejected for good" in explanation.answer) == (job == "waits")


def test_a_replay_without_times_refuses_the_policy():
    with pytest.raises(KschedError, match="only in the timed replay of a trace"):
        replay(rejecting("a", 0), {"job": ["a"], "run": 10}, replay={"mode": "snapshot"})


# -- verdicts -----------------------------------------------------------------------------------------------

STRICT = {"plugins": ["Fifo"], "args": {"Fifo": {"headOfLine": True}}}


@ksched.report.metric("longest_wait", title="Longest wait", unit="s", better="lower")
def longest_wait(run):
    return run.jobs["waited"].max()


def blocked_table(patient=0):
    """Return 20 jobs. In a strict queue, one of a second waits for hours, and makes the last 18 late.

    So many of those are ``patient``, and have no deadline that they could miss.
    """
    first = {"job": "long", "submit": 0, "run": 10_000 + patient, "cpu": 3, "deadline": 20_000}
    tiny = {"job": "tiny", "submit": 1, "run": 1, "cpu": 4, "deadline": 20_000}
    others = [
        {"job": f"j{number}", "submit": 2 + 100 * number, "run": 100, "cpu": 1, "deadline": 200 + 100 * number}
        for number in range(18)
    ]
    for job in others[:patient]:
        job["deadline"] = 20_000
    return pd.DataFrame([first, tiny, *others]).assign(mem_gb=1)


def test_rejecting_one_tiny_job_wins_only_if_the_user_allows_it(tmp_path):
    policies = {"strict": STRICT, "mine": rejecting("tiny", 0)}
    tables = [blocked_table(patient) for patient in range(8)]
    gains = ["job_wait_mean", "job_completion_mean", "deadline_misses", "longest_wait"]
    keys = {"nodes": NODE, "jobs": 1, "metrics": [longest_wait], "primary": gains, "output": tmp_path}

    refused = ksched.evaluate(policies, tables, **keys)
    verdicts = refused.comparison.frame.query("policy == 'mine'").set_index("metric")["verdict"]
    assert verdicts[gains].tolist() == ["incomparable"] * 4
    assert "better" not in set(verdicts)
    assert "95.0% vs 100.0% of the jobs not rejected" in str(refused.answer)
    assert "risk_limits.work_done" in str(refused.answer)

    allowed = ksched.evaluate(policies, tables, risk_limits={"work_done": "5%"}, **keys)
    verdicts = allowed.comparison.frame.query("policy == 'mine'").set_index("metric")["verdict"]
    assert verdicts[gains].tolist() == ["better"] * 4
    assert "Rejected jobs" in repr(allowed)


def test_an_objective_refuses_a_candidate_that_rejects_more_than_is_allowed():
    keys = {"nodes": NODE, "baseline": STRICT, "metric": "deadline_misses", "isolate": False}
    with ksched.Objective(blocked_table(), **keys) as objective:
        assert "jobs not rejected" in objective(rejecting("tiny", 0)).error
    with ksched.Objective(blocked_table(), risk_limits={"work_done": "5%"}, **keys) as objective:
        assert objective(rejecting("tiny", 0)).value == pytest.approx(5)


def test_an_agent_is_penalized_for_a_rejection_even_at_the_horizon():
    """Without the agent, the short job goes first, and the long one waits for 10 s. The agent starts the long one."""
    table = pd.DataFrame({"job": ["short", "long"], "submit": 0, "run": [10, 100], "cpu": 4, "mem_gb": 1})
    keys = {"policy": rejecting("short", 50, "admit"), "reward": "waiting", "replay": {"horizon": "80s"}}
    with ksched.gym.make(table, nodes=NODE, action="job", **keys) as env:
        env.reset(seed=1)
        _, reward, _, is_truncated, _ = env.step(env.unwrapped.job_names().index("long"))
    mean_wait_s = 50 / 2
    assert (is_truncated, reward) == (True, pytest.approx(-mean_wait_s - 10 * mean_wait_s))


def test_the_accidents_of_another_policy_excuse_no_rejection():
    own = Work(jobs=0.9, volume=0.99, lost=0.1, rejected=0.1)
    other = Work(jobs=0.8, volume=0.8, lost=0.2)
    for allowed in (0, 9):
        assert less_work(own, other, None, Tolerance(allowed)) == Shortfall(ACCEPTED, 0.9, 1.0)
    assert less_work(own, other, None, Tolerance(11)) is None
