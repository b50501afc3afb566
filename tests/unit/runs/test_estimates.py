"""Policies are told an estimate of the run time, as wrong as the experiment says, and never the truth by accident."""

from __future__ import annotations

from math import inf
from random import Random
from typing import Any

import numpy as np
import pytest

import ksched
from ksched.errors import PluginError
from ksched.framework.configure.private_copy import without_isolation
from ksched.framework.cycle import NodeLocalPod
from ksched.objects import Deployment, Job, Pod
from ksched.runs.estimates import RunTimeHistory
from ksched.runs.replay_options import ReplayOptions, make_replay
from ksched.tables import PodView
from ksched.traces import write_trace
from ksched.traces.schema import WorkloadKind
from ksched.units import SECOND
from ksched_plugins.backfilling.backfill import Backfill
from ksched_plugins.queues.fifo import Fifo
from ksched_plugins.queues.shortest_job_first import ShortestJobFirst
from ksched_plugins.queues.shortest_remaining_time import ShortestRemainingTime
from tests.unit.experiments.small import columns, make_trace, run_one
from tests.unit.messages import Mentions
from tests.unit.traces.factories import S, trace


def _estimated(made: Any, estimates: Any, seed: int = 1, expand: str = "pods") -> list[float | None]:
    options = ReplayOptions.model_validate({"mode": "timestamp", "expand": expand, "estimates": estimates})
    told = []
    for arrival in make_replay(made, options.resolved("timestamp", where=""), seed):
        for obj in arrival.objects:
            if isinstance(obj, Job | Deployment):
                obj = Pod(metadata=obj.spec.template.metadata, spec=obj.spec.template.spec)
            told.append(PodView(obj).estimated_run_s)
    return told


RUNS = trace([{}], [{"run_us": (i % 7 + 1) * 100 * S} for i in range(700)])
TRUE = np.array([(i % 7 + 1) * 100 for i in range(700)])


@pytest.mark.parametrize("expand", ["workloads", "pods"])
def test_without_an_error_the_estimate_is_the_run_time(expand: str) -> None:
    assert _estimated(RUNS, {}, expand=expand) == TRUE.tolist()
    assert set(_estimated(RUNS, None, expand=expand)) == {None}


def test_errors_are_as_large_as_the_options_say() -> None:
    even = np.array(_estimated(RUNS, {"error": 0.2, "factor": 3})) / TRUE / 3
    assert 0.8 < even.min() < 0.81 and 1.19 < even.max() < 1.2 and abs(even.mean() - 1) < 0.01
    off = np.log(np.array(_estimated(RUNS, {"spread": 2})) / TRUE) / np.log(2)
    assert abs(off.mean()) < 0.1 and abs(off.std() - 1) < 0.1
    assert abs((abs(off) < 1).mean() - 0.683) < 0.05


@pytest.mark.slow
def test_an_error_follows_from_seed_and_workload_alone() -> None:
    half = trace([{}], [{"workload_id": i, "run_us": 100 * S} for i in range(0, 700, 2)],
                 [{"workload_id": i} for i in range(0, 700, 2)])  # fmt: skip
    every = np.array(_estimated(RUNS, {"spread": 2}, seed=5)) / TRUE
    assert np.array(_estimated(half, {"spread": 2}, seed=5)) / 100 == pytest.approx(every[::2], rel=1e-6)
    assert _estimated(RUNS, {"spread": 2}, seed=6) != _estimated(RUNS, {"spread": 2}, seed=5)


def test_what_users_asked_for_may_be_the_estimate() -> None:
    made = trace([{}], [{}, {}], [{"requested_runtime_us": 3600 * S}, {}])
    assert _estimated(made, "requested") == [3600, None]


def _seen(folder, jobs, cpus, expand="pods", base=Fifo, **keys):
    """Replay jobs of one CPU (user, app, submission, run time); return all that the policy saw, and the jobs' ends."""
    folder.mkdir()
    pods = [{"t_submit": at * S, "run_us": run * S, "cpu_milli": 1000.0} for _, _, at, run in jobs]
    told = [{"user": user, "app": app, "t_submit": at * S} for user, app, at, _ in jobs]
    write_trace(trace([{"cpu_milli": 1000.0 * cpus}], pods, told), folder / "trace")
    SEEN.clear()
    replay = {"mode": "timestamp", "expand": expand, "estimates": keys.pop("estimates", "history")}
    with without_isolation():
        output = run_one(folder, replay, policy={"plugins": [f"{__name__}:Observer", base.name]}, **keys)
    return list(SEEN), [end / S for (end,) in columns(output, "jobs", "t_end_us")]


SEEN = []


class Observer:
    """Notes every column of the job table and every pod, whenever the policies are called."""

    name = "Observer"
    job_stage = "admit"
    reads_completed_jobs = True

    def plan_jobs(self, plan, jobs, nodes):
        values = {name: getattr(jobs, name) for name in dir(jobs) if not name.startswith("_")}
        values["completed_run_s"] = jobs.completed.run_s
        seen = {name: value.tolist() for name, value in values.items() if isinstance(value, np.ndarray)}
        pods = [repr(jobs.pod(row).pod) for row in range(len(jobs))]
        SEEN.append({"now_s": plan.now_s, "objects": pods, "free": nodes.free("cpu").tolist(), **seen})


def _first_estimates(seen):
    found = {}
    for call in seen:
        found = dict(zip(call["id"], call["estimate_s"], strict=True)) | found
    return [found[number] for number in sorted(found)]


@pytest.mark.parametrize("full_model", [False, True])
@pytest.mark.parametrize("expand", ["workloads", "pods"])
@pytest.mark.slow
def test_history_is_the_mean_of_the_most_similar_completed_jobs(tmp_path, expand, full_model) -> None:
    jobs = [
        ("ann", "a", 0, 100),
        ("ann", "a", 10, 300),  # nothing has ended
        ("ann", "a", 150, 50),  # the first has
        ("ann", "a", 310, 50),  # the first three have, one at this instant
        ("bob", "a", 310, 50),  # so they have for another user of the app
        ("ann", "b", 310, 50),  # and for another app of the user
        ("cat", "c", 1000, 50),  # nothing alike: all six
    ]
    seen, _ = _seen(tmp_path / "run", jobs, 8, expand, cluster={"full_model": full_model})
    assert _first_estimates(seen) == [inf, inf, 100, 150, 150, 150, 100]


@pytest.mark.slow
def test_history_follows_the_simulated_queue(tmp_path) -> None:
    jobs = [("zoe", "z", 0, 1000), ("ann", "a", 1, 50), ("ann", "a", 100, 70), ("ann", "a", 1060, 9)]
    assert _first_estimates(_seen(tmp_path / "run", jobs, 1)[0]) == [inf, inf, inf, 50]


def test_history_learns_from_a_job_once_all_its_replicas_have_completed() -> None:
    made = trace([{}], [{"workload_id": 0, "index": 0}, {"workload_id": 0, "index": 1}], [{}])
    history = RunTimeHistory(made)
    history.completed(0, 30 * SECOND)
    assert history.estimate(0) is None
    history.completed(0, 20 * SECOND)
    assert history.estimate(0) == 30


def _sees_the_future(folder, seed, estimates):
    """Prolong a random job, and tell whether the policy saw a difference before that job's former end."""
    rng = Random(seed)
    jobs = [(rng.choice("uv"), rng.choice("ab"), at, rng.randint(5, 90)) for at in sorted(rng.sample(range(300), 16))]
    keys = {"expand": rng.choice(["pods", "workloads"]), "base": rng.choice([Fifo, Backfill, ShortestRemainingTime])}
    keys |= {"estimates": estimates, "on_preemption": "resume", "cluster": {"full_model": rng.random() < 0.3}}
    before, ends = _seen(folder / "before", jobs, 2, **keys)
    changed = rng.randrange(len(jobs))
    jobs[changed] = (*jobs[changed][:3], jobs[changed][3] + rng.randint(1, 5000))
    after, _ = _seen(folder / "after", jobs, 2, **keys)
    so_far = [[call for call in seen if call["now_s"] < ends[changed]] for seen in (before, after)]
    assert so_far[0]
    return so_far[0] != so_far[1]


@pytest.mark.sample(3)
@pytest.mark.slow
@pytest.mark.parametrize("estimates", [None, "history", {"source": "history", "spread": 2}], ids=str)
@pytest.mark.parametrize("seed", range(3))
def test_the_run_time_of_an_unfinished_job_changes_nothing_that_a_policy_sees(tmp_path, seed, estimates) -> None:
    assert not _sees_the_future(tmp_path, seed, estimates)


@pytest.mark.slow
def test_estimates_from_the_run_time_reveal_it(tmp_path) -> None:
    assert _sees_the_future(tmp_path, 0, {"spread": 2})


def test_a_service_has_no_estimate() -> None:
    made = trace([{}], [{"t_end": 90 * S}], [{"kind": WorkloadKind.SERVICE.value}])
    assert _estimated(made, {}, expand="workloads") == [None]


def test_a_node_local_plugin_may_not_read_an_estimate() -> None:
    pod = PodView(Pod.model_validate({"metadata": {"name": "a"}, "spec": {"containers": [{"name": "c"}]}}))
    with pytest.raises(PluginError, match="estimated_run_s"):
        _ = NodeLocalPod(pod, "Mine", pod.labels).estimated_run_s


@pytest.mark.slow
def test_a_run_warns_where_a_policy_wants_estimates_and_the_replay_gives_none(tmp_path) -> None:
    make_trace(tmp_path, [{}, {"t_submit": 1 * S}])
    policy = {"filter": ["ShortestJobFirst"]}
    (warning,) = run_one(tmp_path, {"mode": "timestamp"}, policy=policy).warnings
    assert warning == Mentions("ShortestJobFirst", "run time", "replay", "estimates")
    assert run_one(tmp_path, {"mode": "timestamp", "estimates": "run-time"}, policy=policy).warnings == ()


class RanksEachPod(ShortestJobFirst):
    name = "RanksEachPod"

    def rank(self, pod, ran_s):
        return super().rank(pod, ran_s)


@pytest.mark.parametrize("policy", ["ShortestJobFirst", "ShortestRemainingTime", RanksEachPod])
def test_without_estimates_shortest_first_uses_the_requested_times(policy):
    jobs = [{"submit": at, "run": run, "time_limit": run, "cpu": 4, "mem_gb": 1} for at, run in enumerate([10, 90, 20])]
    nodes = [{"name": "n", "cpu": 4, "mem_gb": 8}]
    result = ksched.evaluate({"p": policy}, jobs, nodes=nodes, jobs=1, progress=False)
    assert result.summary(["job_wait_mean"]).iloc[0, 0] == pytest.approx((0 + 29 + 8) / 3)


@pytest.mark.parametrize(("missing", "estimates"), [({"missing": "longest"}, [20, 30, 30]), ({}, [20, 30, None])])
def test_a_job_without_a_limit_gets_the_longest_only_on_request(missing, estimates) -> None:
    made = ksched.traces.from_jobs({"submit_s": [0, 1, 2], "run_s": 5, "cores": 1, "time_limit_s": [20, 30, None]})
    assert _estimated(made, {"source": "requested", **missing}) == estimates
