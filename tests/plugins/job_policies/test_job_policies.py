"""The job level and its policies, on schedules small enough to compute by hand."""

from __future__ import annotations

from random import Random, random
from unittest.mock import patch

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.errors import InputError, PluginError
from ksched.experiments.inspection.reopen import equals, find_pod, find_run
from ksched.experiments.inspection.stored import stored_life
from ksched.framework.jobs.planner import JobPlanner
from ksched.testing import PluginContractError, check_plugin
from ksched_plugins.job_policies.max_min_fairness import max_min_shares
from ksched_plugins.plugin_args import PluginArgs
from ksched_plugins.queues.fifo import Fifo
from ksched_plugins.queues.job_order import JobOrder
from ksched_plugins.queues.least_attained_service import LeastAttainedService
from ksched_plugins.queues.shortest_job_first import ShortestJobFirst
from tests.unit.experiments.small import S, columns, experiment_file, make_trace, run_one

SHIPPED = "ksched_plugins.job_policies"
FAIR = f"{SHIPPED}.max_min_fairness:MaxMinFairness"
ELASTIC = f"{SHIPPED}.marginal_gain:MarginalGain"
RACKS = f"{SHIPPED}.rack_consolidation:RackConsolidation"


def run(folder, plugin, jobs, nodes=({},), *, args=None, expand="pods", deps=None, pod=None, least=None, **keys):
    """Replay jobs given as (submission, run time, pods). By default a pod fills a node."""
    pods = [
        {"workload_id": number, "index": index, "t_submit": int(submit * S), "run_us": int(length * S), **(pod or {})}
        for number, (submit, length, size) in enumerate(jobs)
        for index in range(size)
    ]
    make_trace(folder, pods, nodes, gangs=True, deps=deps or {}, gang_min=least)
    name = plugin if isinstance(plugin, str) else f"{__name__}:{plugin.__name__}"
    keys.setdefault("policy", {"plugins": [name], "args": {name.rpartition(":")[2]: args} if args else {}})
    return run_one(folder, {"mode": "timestamp", "estimates": "run-time", "expand": expand}, **keys)


def ends(output):
    return [end and end / S for _, end in sorted(columns(output, "jobs", "job", "t_end_us"))]


class Newest:
    name = "Newest"

    def plan_jobs(self, plan, jobs, nodes):
        return jobs.id == jobs.id.max()


@pytest.mark.parametrize("expand", ["pods", "workloads"])
@pytest.mark.slow
def test_a_suspended_job_keeps_its_work_and_pays_the_overheads(tmp_path, expand):
    overheads = {"start": "1s", "suspend": "5s"}
    output = run(tmp_path, Newest, [(0, 100, 1), (30, 2, 1)], expand=expand, job_overheads=overheads)
    assert ends(output) == [109, 33]
    assert columns(output, "jobs", "wait_s", "useful_cpu_s", "wasted_cpu_s") == [(3, 100, 6), (0, 2, 1)]


@pytest.mark.slow
def test_the_remaining_time_includes_overheads_but_not_as_progress(tmp_path):
    """At 105 s the first job has 5 s of its restart and 80 s of work left, so the one of 20 s preempts it."""
    jobs = [(0, 100, 1), (20, 10, 1), (105, 20, 1)]
    output = run(tmp_path, "ShortestRemainingTime", jobs, job_overheads={"suspend": "80s"})
    assert ends(output) == [125 + 80 + 80, 30, 125]


@pytest.mark.slow
def test_waiting_jobs_cost_no_attempts_and_keep_their_order(tmp_path):
    output = run(tmp_path, "ShortestJobFirst", [(0, 100, 1), (1, 0.5, 1), (2, 50, 1), (100.2, 1000, 1)])
    assert ends(output) == [100, 100.5, 150.5, 1150.5]
    assert columns(output, "pods", "attempts") == [(1,)] * 4


class Pinned:
    name = "Pinned"

    def plan_jobs(self, plan, jobs, nodes):
        for row in np.flatnonzero(plan.waiting):
            plan.run(row, nodes=["n1"])


@pytest.mark.slow
def test_a_policy_may_name_nodes(tmp_path):
    output = run(tmp_path, Pinned, [(0, 9, 1), (1, 9, 1)], [{"cpu_milli": 2e3}] * 3)
    assert columns(output, "pods", "node") == [("n1",)] * 2


@pytest.mark.parametrize(("nodes", "size", "words"), [(1, 1, "w0.*'n1'"), (2, 1, "w1.*cpu"), (2, 2, "w0.*size 1")])
@pytest.mark.slow
def test_an_impossible_plan_names_the_job_and_the_reason(tmp_path, nodes, size, words):
    with pytest.raises(PluginError, match=words):
        run(tmp_path, Pinned, [(0, 9, size), (1, 9, size)], [{}] * nodes)


class TooFewNodes:
    name = "TooFewNodes"

    def plan_jobs(self, plan, jobs, nodes):
        for row in np.flatnonzero(jobs.pods == 3):
            plan.run(row, 3, nodes=[0, 1])


@pytest.mark.slow
def test_a_plan_needs_a_node_for_each_pod(tmp_path):
    with pytest.raises(PluginError, match="2 nodes are given for 3 pods"):
        run(tmp_path, TooFewNodes, [(0, 9, 3)], [{}] * 3)


@pytest.mark.parametrize(("score", "used"), [("BestFit", 1), ("WorstFit", 2)])
@pytest.mark.slow
def test_scores_place_the_admitted_pods(tmp_path, score, used):
    policy = {"plugins": ["Fifo"], "score": {score: 1}}
    output = run(tmp_path, "", [(0, 9, 1)] * 2, [{"cpu_milli": 2e3}] * 2, policy=policy)
    assert len(set(columns(output, "pods", "node"))) == used


class Longest(JobOrder):
    name = "Longest"

    def rank(self, pod, ran_s):
        return (-pod.estimated_run_s, pod.job)


@pytest.mark.slow
def test_a_rank_may_be_a_tuple(tmp_path):
    policy = {"plugins": {"jobs": {"enabled": [{"name": f"{__name__}:Longest"}]}}}
    assert ends(run(tmp_path, "", [(0, 1, 1), (0, 3, 1), (0, 2, 1)], policy=policy)) == [6, 3, 5]


@pytest.mark.slow
def test_easy_uses_an_idle_node_that_the_reservation_does_not_need(tmp_path):
    assert ends(run(tmp_path, "Backfill", [(0, 100, 3), (1, 10, 3), (2, 500, 1)], [{}] * 4)) == [100, 110, 502]


@pytest.mark.slow
def test_an_elastic_job_shrinks_for_another_and_grows_again(tmp_path):
    """Speed 1.5 until 100, speed 1 until 200, and then the remaining 150 s of work and two restarts at 1.5."""
    keys = {"run_time": {"scaling": {2: 1.5}}, "job_overheads": {"resize": "3s"}}
    output = run(tmp_path, ELASTIC, [(0, 400, 1), (50, 60, 1)], [{}] * 2, args={"roundSeconds": 100}, **keys)
    assert ends(output) == [304, 160]
    assert [size for action, size in columns(output, "job_events", "action", "size") if action == "resize"] == [1, 2]
    assert columns(output, "jobs", "useful_cpu_s", "wait_s") == [(400, 0), (60, 50)]


class Sized:
    """Runs the oldest job at the size for each period of 50 s."""

    name = "Sized"

    class Args(PluginArgs):
        sizes: list[int]

    def __init__(self, args):
        self._sizes = args.sizes

    def plan_jobs(self, plan, jobs, nodes):
        assert (jobs.min_size[0], jobs.pods[0], jobs.max_size[0]) == (2, 4, 8)
        plan.new_round(50)
        plan.run(0, self._sizes[min(int(plan.now_s // 50), len(self._sizes) - 1)])


@pytest.mark.sample(4)
@pytest.mark.slow
@pytest.mark.parametrize("full_model", [False, True])
@pytest.mark.parametrize(
    ("sizes", "end", "pod_seconds"),
    [([2], 200, 400), ([3], 150, 450), ([8], 80, 640), ([8, 2], 125, 550), ([2, 3, 4], 150, 450), ([2, 8], 110, 580)],
)
def test_an_elastic_job_runs_at_any_size_in_its_range(tmp_path, sizes, end, pod_seconds, full_model):
    """The job has 120 s of work at four pods. Its speed is 0.6 at two pods, 0.8 at three and 1.5 at eight."""
    keys = {"run_time": {"scaling": {0.5: 0.6, 2: 1.5}}, "cluster": {"full_model": full_model}}
    output = run(tmp_path, Sized, [(0, 120, 4)], [{}] * 8, args={"sizes": sizes}, least=2, **keys)
    assert ends(output) == [pytest.approx(end)]
    assert columns(output, "jobs", "useful_cpu_s", "wasted_cpu_s") == [(pytest.approx(480), 0)]
    held = [stop - start for start, stop in columns(output, "pods", "t_scheduled_us", "t_end_us") if start is not None]
    assert sum(held) / S == pytest.approx(pod_seconds)
    assert any("take turns" in text for text in output.warnings) == (min(sizes) < 4)


@pytest.mark.slow
def test_marginal_gain_runs_two_jobs_at_their_minimum(tmp_path):
    output = run(tmp_path, ELASTIC, [(0, 120, 4)] * 2, [{}] * 4, least=2, run_time={"scaling": {0.5: 0.6}})
    assert ends(output) == [pytest.approx(200)] * 2


@pytest.mark.slow
def test_a_spread_gang_is_slow_until_it_migrates(tmp_path):
    keys = {"run_time": {"span": {"rack": 0.5}}, "job_overheads": {"migrate": "7s"}}
    output = run(tmp_path, RACKS, [(0, 100, 2), (0, 1000, 2)], [{"rack": rack} for rack in "aaab"], **keys)
    assert ends(output) == [100, 100 + 7 + 950]


@pytest.mark.slow
def test_the_head_of_the_longest_chain_goes_first(tmp_path):
    plugin, jobs = f"{SHIPPED}.critical_path_first:CriticalPathFirst", [(0, length, 1) for length in (20, 20, 5, 5, 30)]
    assert ends(run(tmp_path, plugin, jobs, [{}] * 2, deps={3: [2], 4: [3]})) == [20, 40, 5, 10, 40]


@pytest.mark.parametrize(("delay", "end"), [(9000, 7800), (5000, 600)])
@pytest.mark.slow
def test_a_job_waits_for_clean_power_within_its_limit(tmp_path, delay, end):
    args = {"intensity": [300, 500, 100], "maxDelaySeconds": delay}
    assert ends(run(tmp_path, f"{SHIPPED}.carbon_delay:CarbonDelay", [(0, 600, 1)], args=args)) == [end]


@pytest.mark.slow
def test_max_min_shares_favour_the_job_that_gains_most_from_the_fast_model():
    shares = max_min_shares(np.array([[4.0, 1], [3, 1], [2, 1]]), np.ones(3), np.ones(2))
    assert shares == pytest.approx(np.array([[5, 0], [5, 1], [1, 10]]) / 11, abs=1e-3)


@pytest.mark.slow
def test_two_jobs_take_turns_on_one_gpu(tmp_path):
    gpu = {"gpu_count": 1, "gpu_milli": 1000}
    assert ends(run(tmp_path, FAIR, [(0, 400, 1)] * 2, [{"gpu_count": 1}], pod=gpu)) == [760, 800]


@pytest.mark.slow
def test_a_victim_is_stopped_for_its_device_although_the_total_would_do(tmp_path):
    shares = [{"t_submit": submit * S, "run_us": length * S} for submit, length in ((0, 100), (0, 200), (10, 5))]
    pods = [pod | {"gpu_count": 1, "gpu_milli": 600, "cpu_milli": 100.0} for pod in shares]
    make_trace(tmp_path, pods, [{"gpu_count": 2}])
    keys = {"policy": {"plugins": ["GpuShare", "ShortestRemainingTime"]}, "job_overheads": {"suspend": 0}}
    assert ends(run_one(tmp_path, {"mode": "timestamp", "estimates": "run-time"}, **keys)) == [100, 205, 15]


@pytest.mark.slow
def test_an_unknown_owner_is_reported(tmp_path):
    warning, missing = run(tmp_path, "DominantResourceFairness", [(0, 1, 1)], args={"weights": {"nobody": 2}}).warnings
    assert "no queue, tenant or user" in missing
    assert "nobody" in warning


@pytest.mark.parametrize(
    ("plugin", "keys", "word"),
    [
        (RACKS, {}, "rack"),
        ("Fifo", {"run_time": {"span": {"rak": 0.5}}}, "rak"),
        ("Fifo", {"run_time": {"scaling": {"bert": {2: 2}}}}, "bert"),
        ("", {"policy": {"plugins": ["Fifo", FAIR]}}, "Fifo and MaxMin"),
    ],
)
def test_what_cannot_work_is_refused(tmp_path, plugin, keys, word):
    with pytest.raises(InputError, match=word):
        run(tmp_path, plugin, [(0, 1, 1)], **keys)


class Restless:
    name = "Restless"

    def plan_jobs(self, plan, jobs, nodes):
        plan.fill(np.argsort(jobs.running), preempt=True)


@pytest.mark.slow
def test_endless_swapping_stops_the_run(tmp_path):
    with pytest.raises(PluginError, match="Restless"):
        run(tmp_path, Restless, [(0, 9, 1), (1, 9, 1)])


class Lottery:
    name = "Lottery"

    def plan_jobs(self, plan, jobs, nodes):
        plan.fill(np.flatnonzero([random() < 0.3 for _ in jobs.id]))


@pytest.mark.slow
@pytest.mark.parametrize("plugin", [Pinned, Lottery])
def test_the_contract_check_finds_impossible_and_random_plans(plugin):
    with pytest.raises(PluginContractError, match="job_plans"):
        check_plugin(plugin)


@pytest.mark.slow
def test_explain_and_life_name_the_job_policy(tmp_path):
    make_trace(tmp_path, [{}, {}, {"cpu_milli": 2e3}])
    results = tmp_path / "results"
    trace = {"path": "trace", "replay": {"mode": "timestamp", "unfit_jobs": "wait", "decisions": "counted"}}
    ksched.run_experiment(experiment_file(tmp_path, policy={"plugins": ["Fifo"]}, trace=trace), results, jobs=1)
    _, late, never = ksched.open_results(results).table("pods")["pod"]
    assert "Insufficient cpu" in ksched.explain_run(results, never).answer
    explanation = ksched.explain_run(results, late)
    assert (explanation.decision.node, sum("Fifo" in note for note in explanation.notes)) == ("n0", 2)
    assert str(ksched.life(results, late)).count("Fifo") == 2
    run = find_run(results, None)
    stored = stored_life(run, run.rows("pods", equals("pod", find_pod(run, late)[0])))
    assert [who for _, who, _ in stored[:4]] == ["api-server", "job policy", "job policy", "scheduler"]


@pytest.mark.slow
def test_explain_life_and_diff_follow_a_preemption(tmp_path):
    make_trace(tmp_path, [{"run_us": 100 * S}, {"t_submit": 5 * S}, {"t_submit": 6 * S, "run_us": 200 * S}])
    policies = {"fifo": {"plugins": ["Fifo"]}, "srtf": {"plugins": ["ShortestRemainingTime"]}}
    keys = {"axes": {"policy": policies}, "job_overheads": {"suspend": 0}}
    keys["trace"] = {"path": "trace", "replay": {"mode": "timestamp", "estimates": "run-time", "expand": "pods"}}
    results = tmp_path / "results"
    fifo, srtf = ksched.run_experiment(experiment_file(tmp_path, **keys), results, jobs=1).results.finished
    assert "preempts default/w0" in str(ksched.life(results, "w1", policy="srtf"))
    explained = [ksched.explain_run(results, "w1", attempt=attempt, policy="srtf").decision for attempt in (1, 2)]
    assert [(each.node, each.victims) for each in explained] == [(None, ("default/w0",)), ("n0", ())]
    assert ksched.open_run(results, policy="srtf").step().node == "n0"
    assert "w1" in str(ksched.diff(*(results / "runs" / each.run_id for each in (fifo, srtf))))


class AlwaysPlanning(Fifo):
    name = "Fifo"


@pytest.mark.slow
@pytest.mark.parametrize("full_model", [False, True])
def test_arrivals_behind_a_blocked_queue_need_no_plan_and_give_the_same_tables(tmp_path, full_model):
    rng = Random(1)
    jobs = [(rng.randrange(150), rng.randint(1, 40), rng.randint(1, 3)) for _ in range(30)]
    outputs, plans = [], []
    for name in ("Fifo", f"{__name__}:AlwaysPlanning"):
        (folder := tmp_path / str(len(outputs))).mkdir()
        policy = {"plugins": [name], "args": {"Fifo": {"headOfLine": True}}}
        with patch.object(JobPlanner, "call_policies", autospec=True, side_effect=JobPlanner.call_policies) as plan:
            outputs.append(run(folder, "", jobs, [{}] * 4, policy=policy, cluster={"full_model": full_model}))
        plans.append(plan.call_count)
    assert outputs[0].tables == outputs[1].tables
    assert plans[0] < plans[1] - 15


class AsksShortest(ShortestJobFirst):
    name = "ShortestJobFirst"


class AsksAttained(LeastAttainedService):
    name = "LeastAttainedService"


@pytest.mark.sample(3)
@pytest.mark.slow
@pytest.mark.parametrize("preempt", [False, True])
@pytest.mark.parametrize(
    ("subclass", "args"),
    [(AsksShortest, {}), (AsksShortest, {"by": "service"}), (AsksAttained, {"thresholds": [50, 200]})],
)
def test_shipped_policies_rank_as_their_subclasses_do_without_calling_rank(tmp_path, subclass, args, preempt):
    rng, shipped = Random(2), subclass.__base__
    jobs = [(rng.randrange(150), rng.randint(1, 40), rng.randint(1, 3)) for _ in range(30)]
    outputs, calls = [], []
    for name in (subclass.name, f"{__name__}:{subclass.__name__}"):
        (folder := tmp_path / str(len(outputs))).mkdir()
        policy = {"plugins": [name], "args": {subclass.name: args | {"preempt": preempt}}}
        with patch.object(shipped, "rank", autospec=True, side_effect=shipped.rank) as rank:
            outputs.append(run(folder, "", jobs, [{}] * 4, policy=policy, on_preemption="resume"))
        calls.append(rank.call_count)
    assert outputs[0].tables == outputs[1].tables
    assert calls[0] == 0
    assert calls[1] >= len(jobs)


@pytest.mark.slow
def test_no_plan_is_made_for_jobs_that_only_fragmentation_keeps_waiting():
    """Each node keeps 3 of its 8 cores free for a while, so that the totals suffice for 4 and no node does."""
    jobs = [{"job": f"first{number}", "submit": 0, "run": 1000, "cpu": 5} for number in range(2)]
    jobs += [{"job": f"later{number}", "submit": 1 + number, "run": 10, "cpu": 4} for number in range(4)]
    with patch.object(JobPlanner, "call_policies", autospec=True, side_effect=JobPlanner.call_policies) as plan:
        nodes = pd.DataFrame({"name": ["a", "b"], "cpu": 8})
        result = ksched.evaluate(["Fifo"], pd.DataFrame(jobs), nodes=nodes, jobs=1, progress=False)
    assert sorted(result.table("jobs").wait_s) == [0, 0, 996, 997, 998, 999]
    assert {call.args[1] // 10**9 for call in plan.call_args_list} == {0, 1000}
