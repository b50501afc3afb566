"""What a policy is told about a running job is what its execution does."""

import random

import numpy as np
import pandas as pd
import pytest

import ksched

pytestmark = pytest.mark.slow
BOTH_ROUTES = pytest.mark.parametrize("full_model", [False, True])


class Crowded:
    """Each neighbour costs as much as the pod itself, and each node has a delay."""

    def speed(self, pod, node, neighbours):
        return 1 / (1 + len(neighbours))

    def added_seconds(self, pod, node):
        return node.column("delay")


class Spread:
    def job_speed(self, pods, nodes):
        return 1 / len({node.name for node in nodes})


class Watcher:
    """Starts jobs in order, and records what it is told of the running ones, also every 7 seconds."""

    name = "Watcher"

    def plan_jobs(self, plan, jobs, nodes):
        for row in np.flatnonzero(jobs.running):
            own_s = jobs.run_times(row)[jobs.nodes(row)].max()
            plan.record(about=jobs.name[row], left_s=jobs.left_s[row], end_s=jobs.end_s[row], own_s=own_s)
        self.decide(plan, jobs)
        if len(jobs):
            plan.wake_at(plan.now_s // 7 * 7 + 7)

    def decide(self, plan, jobs):
        plan.fill(plan.order)


class Swapper(Watcher):
    name = "Swapper"

    def decide(self, plan, jobs):
        plan.fill(np.argsort(jobs.left_s, kind="stable"), preempt=plan.new_round(21))


def evaluate(policy, jobs, nodes, replay=None, **cluster):
    return ksched.evaluate(
        {"mine": policy}, pd.DataFrame(jobs), nodes=pd.DataFrame(nodes), cluster=cluster, replay=replay, jobs=1
    )


def told(result, job, time_s):
    values = result.table("plugin_values")
    return values[(values["about"] == job) & (values["t_us"] == time_s * 1e6)].iloc[-1]


@BOTH_ROUTES
def test_neighbours_and_delays_show_at_once(full_model):
    jobs = {"job": ["a", "b"], "submit": [0, 28], "run": [100, 14], "cpu": 1}
    run_time = {"model": f"{__name__}:Crowded"}
    result = evaluate(Watcher, jobs, {"cpu": [2], "delay": [14]}, run_time=run_time, full_model=full_model)
    # a waits until 14 s, and has done 14 s by 28 s. It then has half its speed until b ends, at 28 + 14 + 2 * 14 s.
    expected = {7: (100, 114), 21: (93, 114), 42: (79, 200), 70: (65, 135)}
    for time_s, (left_s, end_s) in expected.items():
        assert told(result, "a", time_s)[["left_s", "end_s", "own_s"]].tolist() == [left_s, end_s, end_s - time_s]
    assert result.table("jobs")["jct_s"].tolist() == [135, 42]


def test_no_work_is_counted_while_an_image_is_pulled():
    jobs = {"job": ["a"], "submit": [0], "run": [100], "cpu": 1, "image": "large"}
    result = evaluate(Watcher, jobs, {"cpu": [2]}, runtime={"pull_image": "30s"})
    assert [told(result, "a", time_s)["left_s"] for time_s in (7, 28, 35)] == [100, 100, 95]
    assert told(result, "a", 35)["end_s"] == result.table("jobs")["jct_s"].item() == 130


def test_the_time_left_starts_from_the_estimate():
    jobs = {"job": ["a", "b"], "submit": 0, "run": 20, "time_limit": 500, "cpu": 1}
    result = evaluate(Watcher, jobs, {"cpu": [2], "delay": [0]}, run_time={"model": f"{__name__}:Crowded"})
    assert told(result, "a", 14)[["left_s", "end_s"]].tolist() == [493, 1000]


class WatchesWaiting(Watcher):
    def decide(self, plan, jobs):
        for row in np.flatnonzero(~jobs.running):
            plan.record(waiting_left_s=jobs.left_s[row])
        super().decide(plan, jobs)


def test_a_job_that_waits_after_a_crash_keeps_its_checkpoint():
    jobs = {"job": ["a"], "submit": [0], "run": [60], "cpu": 1}
    crash = {"at": "25s", "for": "6s", "node_crash": {"node": "n"}}
    faults = {"schedule": [crash], "checkpoints": [{"every": "10s"}]}
    result = evaluate(WatchesWaiting, jobs, {"name": ["n"], "cpu": [1]}, faults=faults)
    assert result.table("plugin_values")["waiting_left_s"].dropna().unique().tolist() == [60, 40]


def test_an_elastic_job_progresses_like_all_its_pods():
    jobs = {"job": ["a"], "submit": [0], "run": [56], "cpu": 1, "replicas": 4, "gang_min": 2}
    result = evaluate(Watcher, jobs, {"cpu": [2, 2], "speed": [1, 0.5]}, run_time={"scaling": {0.5: 0.6, 2: 1.5}})
    # The fast pods end at 56 s. The slow ones have done half, and get twice their speed from the pods that take over.
    assert told(result, "a", 28)["left_s"] == 56 - 28 * 0.75
    assert told(result, "a", 63)["end_s"] == result.table("jobs")["jct_s"].item() == 84


class LooksAtRunningPods:
    name = "LooksAtRunningPods"

    def score(self, cycle, pod, nodes):
        cycle.record(about=pod.job, left_s=cycle.running.estimated_left_s.max(initial=-1))
        return nodes.requested("cpu")


@BOTH_ROUTES
def test_a_score_sees_the_present_speed_of_running_pods(full_model):
    jobs = {"job": ["a", "b", "c", "d"], "submit": [0, 0, 10, 20], "run": [100, 10, 0.5, 1], "cpu": [1, 1, 3, 1]}
    nodes = {"cpu": [2, 3, 3], "delay": [0, 0, 0], "first": [1, 0, 0]}

    class Packs(LooksAtRunningPods):
        def score(self, cycle, pod, nodes):
            return super().score(cycle, pod, nodes) + nodes.column("first")

    result = evaluate(Packs, jobs, nodes, run_time={"model": f"{__name__}:Crowded"}, full_model=full_model)
    # At 10 s, a has 95 s of work left at half speed. At 20 s, b has just ended, and left it 90 s at full speed.
    assert [told(result, job, time_s)["left_s"] for job, time_s in (("c", 10), ("d", 20))] == [190, 90]


RUN_TIMES = [
    {"model": f"{__name__}:Crowded"},
    {"model": f"{__name__}:Crowded", "gangs": "lockstep"},
    {"model": f"{__name__}:Spread"},
    {"neighbours": {"resource": "cpu", "slowdown": 0.5}},
    None,
]


def random_jobs(rng):
    rows = []
    for number in range(10):
        submit = rng.randrange(60)
        run = rng.randrange(5, 60)
        size = rng.choice([1, 1, 2, 3])
        shared = {"job": f"j{number}", "submit": submit, "run": run, "gang_min": size}
        rows += [shared | {"cpu": rng.randint(1, 3)} for _ in range(size)]
    return pd.DataFrame(rows)


@pytest.mark.parametrize("seed", range(40))
@pytest.mark.sample(10)
def test_an_expected_end_comes_true_unless_something_changes_later(seed):
    rng = random.Random(seed)
    nodes = {"cpu": [4, 4, 6], "speed": [1, 2, 0.5], "delay": [0, 3, 11]}
    cluster = {
        "run_time": RUN_TIMES[seed % 5],
        "full_model": seed % 3 == 0,
        "on_preemption": rng.choice(["resume", "restart"]),
    }
    if cluster["on_preemption"] == "resume":
        cluster["job_overheads"] = {"suspend": "4s"}
    result = evaluate(rng.choice([Watcher, Swapper]), random_jobs(rng), nodes, **cluster)
    pods = result.table("pods").dropna(subset="t_running_us")
    values = result.table("plugin_values").dropna(subset="about").drop_duplicates(["about", "t_us"], keep="last")
    checked = 0
    for value in values.itertuples():
        own = pods[
            (pods["job"] == value.about) & (pods["t_end_us"] > value.t_us) & (pods["t_running_us"] <= value.t_us)
        ]
        end_us = own["t_end_us"].max()
        if own.empty or (own["outcome"] != "scheduled").any():
            continue
        # Only a pod that starts or ends beside one of the job's can change its speed.
        beside = pods[pods["node"].isin(own["node"])]
        if cluster["run_time"] is not None:
            starts = beside["t_running_us"].between(value.t_us, end_us, inclusive="left")
            ends = beside["t_end_us"].between(value.t_us, end_us, inclusive="neither")
            if starts.any() or ends.any():
                continue
        assert value.end_s == pytest.approx(end_us / 1e6, abs=1e-5), value
        checked += 1
    assert checked >= 5
