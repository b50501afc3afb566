"""A job that a policy stops loses exactly its overheads, unless the control plane is said to take time."""

import numpy as np
import pytest

import ksched

pytestmark = pytest.mark.slow

OVERHEADS = {"start": "0s", "suspend": "3s", "migrate": "5s", "resize": "7s"}
NODES = [{"name": "n0", "cpu": 4}, {"name": "n1", "cpu": 4}]
ROUTES = {
    "direct": {},
    "full": {"cluster": {"full_model": True}},
    "bare": {"replay": {"expand": "pods"}},
}


class Once:
    """Starts every job, and acts on them at 40 s."""

    has_acted = False

    def plan_jobs(self, plan, jobs, nodes):
        if plan.now_s < 40:
            plan.wake_at(40)
        elif not self.has_acted:
            self.has_acted = True
            self.act(plan, jobs)
            return
        plan.fill(plan.order)


class Move(Once):
    name = "Move"

    def act(self, plan, jobs):
        plan.move(jobs.on_node(0), among=np.array([False, True]))


class Suspend(Once):
    name = "Suspend"

    def act(self, plan, jobs):
        plan.suspend(jobs.running)


class Grow(Once):
    name = "Grow"

    def act(self, plan, jobs):
        plan.start(0, 4)


def jct_by_policy(policies, pods=2, nodes=NODES, cpu=1, **keys):
    job = {"job": "a", "submit_s": 0, "run_s": 100, "cpu": cpu, "pods": pods, "gang_min": pods}
    keys = {"on_preemption": "resume", "job_overheads": OVERHEADS} | keys
    named = {policy.name: ["FirstFit", policy] for policy in policies}
    jobs = ksched.evaluate(named, [job], nodes=nodes, jobs=1, progress=False, **keys).table("jobs")
    return dict(zip(jobs["policy"], jobs["jct_s"], strict=True))


@pytest.mark.parametrize("route", ROUTES)
def test_a_move_a_resumption_and_a_resize_take_their_overheads(route):
    jct = jct_by_policy([Move, Suspend, Grow], run_time={"scaling": {2: 2}}, **ROUTES[route])
    assert jct == pytest.approx({"Move": 100 + 5, "Suspend": 100 + 3, "Grow": 40 + (7 + 60) / 2})


@pytest.mark.parametrize("route", ROUTES)
def test_a_restart_loses_only_the_work(route):
    jct = jct_by_policy([Move, Suspend], on_preemption="restart", **ROUTES[route])
    assert jct == pytest.approx({"Move": 140, "Suspend": 140})


@pytest.mark.parametrize("full_model", [False, True])
@pytest.mark.parametrize("batch_s", [0, 1, 4])
def test_a_stated_batch_period_delays_the_new_pods(batch_s, full_model):
    cluster = {"controllers": {"job_sync_batch": f"{batch_s}s"}, "full_model": full_model}
    assert jct_by_policy([Move], cluster=cluster) == pytest.approx({"Move": 105 + batch_s})


def test_the_realistic_preset_has_upstreams_batch_period():
    assert jct_by_policy([Move], cluster={"preset": "realistic"}) == pytest.approx({"Move": 106}, abs=0.3)


def test_a_gang_that_needs_two_syncs_resumes_at_once():
    nodes = [{"name": f"n{number}", "cpu": 100} for number in range(6)]
    # Its first start waits a batch period for the pods beyond 500, as in Kubernetes.
    assert jct_by_policy([Suspend], pods=501, nodes=nodes) == pytest.approx({"Suspend": 1 + 100 + 3})


class OnePerNode:
    name = "OnePerNode"

    def filter(self, cycle, pod, nodes):
        return nodes.replicas(pod) == 0


def jct_beside_a_filter(gangs, cores, route):
    jobs = [
        {"job": name, "submit_s": submit, "run_s": run, "cpu": cpu, "pods": pods, "gang_min": pods}
        for name, submit, run, cpu, pods in gangs
    ]
    nodes = [{"name": f"n{number}", "cpu": cpu} for number, cpu in enumerate(cores)]
    keys = ROUTES[route] | {"on_preemption": "resume", "job_overheads": OVERHEADS}
    keys["replay"] = keys.get("replay", {}) | {"estimates": "run-time"}
    policy = {"srtf": [OnePerNode, "ShortestRemainingTime"]}
    table = ksched.evaluate(policy, jobs, nodes=nodes, jobs=1, progress=False, **keys).table("jobs")
    return table["jct_s"].tolist()


@pytest.mark.parametrize("route", ROUTES)
def test_a_preemptor_takes_the_nodes_to_which_its_victim_was_to_move(route):
    gangs = [("a", 0, 50, 2, 2), ("b", 10, 50, 3, 3), ("c", 20, 20, 2, 2)]
    assert jct_beside_a_filter(gangs, [4, 6, 8], route) == [50, 50 + 20 + 3, 20]


@pytest.mark.parametrize("route", ROUTES)
def test_a_gang_that_a_filter_rejects_does_not_preempt_without_end(route):
    # The plan sees room for both pods of c on the victim's node, but c needs the other one too.
    gangs = [("a", 0, 30, 6, 1), ("b", 0, 100, 4, 1), ("c", 10, 50, 2, 2)]
    a, b, c = jct_beside_a_filter(gangs, [6, 4], route)
    assert (a, b) == (30, 100 + 3)
    assert c <= b - 10 + 50
