"""A job that a filter has rejected is tried again in the order of its job policy."""

from random import Random

import numpy as np
import pytest

import ksched
from ksched.framework.jobs.planner import JobPlanner


class TwoAtOnce:
    """The limit of a node with two GPUs, if each job took one."""

    name = "TwoAtOnce"

    def filter(self, cycle, pod, nodes):
        return nodes.requested("pods") < 2


class OneAtOnce:
    name = "OneAtOnce"

    def filter(self, cycle, pod, nodes):
        return nodes.requested("pods") < 1


class OpensLate:
    name = "OpensLate"

    def filter(self, cycle, pod, nodes):
        return (nodes.requested("pods") < 1) & (cycle.now >= 200 * 10**9)


class LatestFirst:
    """Sees only the jobs that wait."""

    name = "LatestFirst"

    def plan_jobs(self, plan, jobs, nodes):
        for row in np.flatnonzero(plan.waiting)[::-1]:
            plan.start(row)


class OwnQueue:
    """Starts each job once, and then takes it for started."""

    name = "OwnQueue"

    def plan_jobs(self, plan, jobs, nodes):
        started = plan.memory("started")
        for row in np.flatnonzero(started == 0):
            started[row] = plan.start(row)


def evaluate(policy, jobs, node, **keys):
    nodes = [{"name": "n", "cpu": 8, **node}]
    return ksched.evaluate({"it": policy}, jobs, nodes=nodes, replay={"estimates": "run-time"}, progress=False, **keys)


def starts(result):
    pods = result.table("pods")
    return dict(zip(pods["job"], pods["t_scheduled_us"] // 10**6, strict=True))


def draw_jobs(seed, count=14):
    rng = Random(seed)
    submits = np.cumsum([rng.choice([0, 1, 7]) for _ in range(count)]).tolist()
    runs = rng.sample(range(20, 280), count)
    return [
        {"job": f"j{number}", "submit": submit, "run": run, "cpu": rng.choice([1, 2, 4, 7])}
        for number, (submit, run) in enumerate(zip(submits, runs, strict=True))
    ]


@pytest.mark.parametrize("full_model", [False, pytest.param(True, marks=pytest.mark.slow)])
@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.slow) for seed in (1, 2))])
@pytest.mark.parametrize("order", ["ShortestJobFirst", "Fifo", LatestFirst], ids=["sjf", "fifo", "own"])
def test_a_limit_set_by_a_filter_gives_the_schedule_of_the_same_limit_as_a_resource(order, seed, full_model):
    jobs = draw_jobs(seed)
    by_resource = evaluate([order], [job | {"gpus": 1} for job in jobs], {"gpus": 2})
    by_filter = evaluate([order, TwoAtOnce], jobs, {}, cluster={"full_model": full_model})
    assert starts(by_filter) == starts(by_resource)


def test_a_periodic_retry_serves_the_jobs_in_the_order_of_the_policy():
    jobs = [{"job": "long", "submit": 0, "run": 90, "cpu": 1}, {"job": "short", "submit": 100, "run": 10, "cpu": 1}]
    result = evaluate(["ShortestJobFirst", OpensLate], jobs, {})
    assert starts(result) == {"short": 330, "long": 340}
    events = result.table("job_events")
    assert list(zip(events["job"], events["action"], strict=True)) == [("long", "start"), ("short", "start")]


def test_the_queue_retries_the_jobs_of_a_policy_that_does_not_ask_again():
    jobs = [{"job": name, "submit": number, "run": 50, "cpu": 1} for number, name in enumerate("abc")]
    result = evaluate([OwnQueue, OneAtOnce], jobs, {})
    assert starts(result) == {"a": 0, "b": 50, "c": 100}
    assert "keeps_starts" not in result.results.finished[0].facts


def test_the_retries_of_one_instant_share_their_plans(monkeypatch):
    times = []
    plan = JobPlanner.plan
    monkeypatch.setattr(JobPlanner, "plan", lambda planner, now: times.append(now) or plan(planner, now))
    jobs = [{"job": f"j{number}", "submit": number, "run": 100 - number, "cpu": 0.1} for number in range(30)]
    assert starts(evaluate(["ShortestJobFirst", OneAtOnce], jobs, {}))["j29"] == 100
    assert 0 < times.count(100 * 10**9) <= 4
