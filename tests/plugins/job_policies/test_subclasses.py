"""Subclasses of the built-in job policies. A pod fills a node unless it says otherwise."""

from __future__ import annotations

from collections import Counter
from typing import ClassVar

import numpy as np
import pytest
from pydantic import Field

from ksched.errors import InputError
from ksched.framework import Status, load_configuration
from ksched.framework.configure.private_copy import without_isolation
from ksched.objects import PodDisruptionBudget, PriorityClass
from ksched.testing import Cluster, check_plugin, make_node, make_pod
from ksched_plugins.backfilling.backfill import Backfill
from ksched_plugins.queues.fifo import Fifo
from ksched_plugins.queues.job_order import JobOrder, OrderArgs
from ksched_plugins.queues.least_attained_service import LeastAttainedService
from ksched_plugins.shares.drf import DominantResourceFairness
from ksched_plugins.shares.fair_share import FairShare
from ksched_plugins.shares.kueue import Kueue
from tests.unit.experiments.small import S, columns, make_trace, run_one
from tests.unit.live.harness import in_loop, live

SECOND = 10**9
THREE = [(0, 1000), (100, 3000), (200, 2000), (300, 500)]
"""Submission and run time of a job that runs first and of three that wait."""
KIND = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}


def replay(folder, policy, jobs=THREE, cores=1):
    pods = [
        {"t_submit": submit * S, "run_us": run * S, "cpu_milli": 1e3 * sum(size or [1])} for submit, run, *size in jobs
    ]
    make_trace(folder, pods, [{"cpu_milli": 1e3 * cores}])
    options = {"mode": "timestamp", "expand": "pods", "estimates": "run-time", "decisions": "all"}
    return run_one(folder, options, policy=policy, cluster={"faults": {"checkpoints": [{"every": 0}]}})


def ends(output):
    """Return when each job ended, rounded to hide the back-off."""
    ended = sorted(pair for pair in columns(output, "pods", "workload", "t_finished_us") if pair[1])
    return [round(time / S, -2) for time in dict(ended).values()]


def ref(cls):
    return f"{cls.__module__}:{cls.__name__}"


class Weighted(JobOrder):
    name = "Weighted"

    class Args(OrderArgs):
        sign: int = Field(default=1)

    def __init__(self, args):
        super().__init__(args)
        self.sign = args.sign

    def rank(self, pod, ran_s):
        return self.sign * pod.estimated_run_s


def test_a_subclass_orders_jobs_by_its_rank(tmp_path):
    policy = {"filter": [ref(Weighted)], "args": {"Weighted": {"sign": -1, "headOfLine": True}}}
    assert ends(replay(tmp_path, policy)) == [1000, 4000, 6000, 6500]


class SortsPods:
    def queue_sort_key(self, pod, queued_at):
        return -queued_at


@pytest.mark.parametrize(
    ("base", "remedy"),
    [
        (Fifo, "rank"),
        (JobOrder, "rank"),
        (LeastAttainedService, "rank"),
        (DominantResourceFairness, "plan_jobs"),
        (FairShare, "plan_jobs"),
    ],
)
def test_a_sort_key_in_a_subclass_is_refused(base, remedy):
    with pytest.raises(InputError, match=f"Mine: queue_sort_key .*; override {remedy}"):
        type("Mine", (SortsPods, base), {"name": "Mine"})


def test_the_refusal_of_a_file_names_the_line_and_the_remedy(tmp_path):
    source = f"from {Fifo.__module__} import Fifo\nclass Mine(Fifo):\n def queue_sort_key(self, pod, at): return 0\n"
    (tmp_path / "mine.py").write_text(source)
    with pytest.raises(InputError, match=r"mine\.py:3.*override rank"):
        Cluster(1, plugins=[f"{tmp_path / 'mine.py'}:Mine"])


def test_a_job_policy_at_a_point_of_pods_is_refused():
    points = {"queueSort": {"enabled": [{"name": "Fifo"}], "disabled": [{"name": "*"}]}}
    with pytest.raises(InputError, match=r"(?s)does not implement queueSort.*it has jobs"):
        load_configuration(KIND | {"profiles": [{"plugins": points}]})


@pytest.mark.slow
def test_a_job_policy_may_replace_priority_sort(tmp_path):
    points = {"multiPoint": {"enabled": [{"name": "ShortestRemainingTime"}], "disabled": [{"name": "PrioritySort"}]}}
    assert ends(replay(tmp_path, {"plugins": points})) == [1500, 6500, 3500, 800]


def test_victims_are_listed_in_the_decisions(tmp_path):
    output = replay(tmp_path, {"filter": ["ShortestRemainingTime"]})
    rows = columns(output, "decisions", "t_us", "pod", "nominated_node", "victims")
    assert [row for row in rows if row[3]] == [(300 * S, "default/w3", "n0", ["default/w0"])]


class SeesQueue:
    name = "SeesQueue"
    seen: ClassVar[list] = []

    def reserve(self, cycle, pod, node_name):
        self.seen.append(sorted(zip([other.name for other in cycle.queue.pods], cycle.queue.waited_s, strict=True)))

    def unreserve(self, cycle, pod, node_name):
        pass


@pytest.mark.slow
def test_waiting_jobs_are_in_the_queue_that_plugins_see(tmp_path):
    SeesQueue.seen.clear()
    with without_isolation():
        replay(tmp_path, {"filter": ["Fifo", ref(SeesQueue)]})
    assert SeesQueue.seen == [[], [("w2", 800), ("w3", 700)], [("w3", 3700)], []]


class Vetoes(Backfill):
    name = "Vetoes"
    plan_jobs = Backfill.plan_jobs

    def place(self, cycle, pods, nodes):
        return np.where(pods.estimated_run_s == 100, -1, 0)


def test_place_in_a_subclass_of_backfill_is_refused_unless_it_keeps_the_plan():
    with pytest.raises(InputError, match="override plan_jobs"):
        type("Mine", (Backfill,), {"name": "Mine", "place": Vetoes.place})


@pytest.mark.slow
def test_a_subclass_of_backfill_places_the_planned_jobs(tmp_path):
    jobs = [(0, 1000), (100, 500, 2), (200, 2000), (300, 200), (5000, 100)]
    assert ends(replay(tmp_path, {"place": ref(Vetoes)}, jobs, cores=2)) == [1000, 1500, 3500, 500]


class FewestStarts(JobOrder):
    name = "FewestStarts"
    order_changes = True

    def __init__(self, args):
        super().__init__(args)
        self.starts = Counter()

    def rank(self, pod, ran_s):
        return self.starts[pod.user]

    def reserve(self, cycle, pod, node_name):
        self.starts[pod.user] += 1

    def unreserve(self, cycle, pod, node_name):
        self.starts[pod.user] -= 1


class RejectsA(Kueue):
    name = "RejectsA"

    def pre_filter(self, cycle, pod):
        return Status.unschedulable("no", resolvable=False) if pod.user == "a" else None


def configuration(plugin, args):
    points = {"multiPoint": {"enabled": [{"name": ref(plugin)}]}}
    return KIND | {"profiles": [{"plugins": points, "pluginConfig": [{"name": plugin.name, "args": args}]}]}


def cluster_with(plugin, nodes, args):
    return Cluster(nodes, profile=configuration(plugin, args))


_QUOTA = {"resourceGroups": [{"flavors": [{"resources": [{"name": "cpu", "nominalQuota": 4}]}]}]}


@pytest.mark.parametrize(
    ("plugin", "args", "expected"),
    [
        (FewestStarts, {}, {"a": 3, "b": 3}),
        (RejectsA, {"quotaCheckStrategy": "IgnoreUndeclared", "clusterQueues": {"a": _QUOTA, "b": _QUOTA}}, {"b": 4}),
    ],
)
def test_a_subclass_that_compares_users(plugin, args, expected):
    cluster = cluster_with(plugin, make_node("n", cpu=6), args)
    cluster.apply([make_pod(f"{user}{i}", labels={"ksched.dev/user": user}, cpu=1) for user in "ab" for i in range(6)])
    cluster.run(10 * SECOND)
    assert Counter(pod.name[0] for pod in cluster.pods().values() if pod.spec.node_name) == expected


@pytest.mark.parametrize("preempt", [False, True])
@pytest.mark.parametrize("protected", ["x", "y"])
def test_preemption_by_priority_spares_a_pod_with_a_disruption_budget(protected, preempt):
    cluster = cluster_with(Fifo, [make_node(name, cpu=1) for name in "mn"], {"preempt": preempt})
    spec = {"minAvailable": 1, "selector": {"matchLabels": {"app": protected}}}
    cluster.apply(PodDisruptionBudget.model_validate({"metadata": {"name": "b", "namespace": "default"}, "spec": spec}))
    cluster.apply(PriorityClass.model_validate({"metadata": {"name": "high"}, "value": 9}))
    cluster.apply([make_pod(name, labels={"app": name}, cpu=1) for name in "xy"])
    cluster.run(10 * SECOND)
    urgent = make_pod("urgent", cpu=1)
    cluster.apply(urgent.replaced(spec=urgent.spec.replaced(priority_class_name="high", priority=None)))
    cluster.run(100 * SECOND)
    assert {pod.name for pod in cluster.pods().values() if pod.spec.node_name} == {protected, "urgent"}


class Narrowest(JobOrder):
    name = "Narrowest"

    def rank(self, pod, ran_s):
        return pod.request("cpu")


@pytest.mark.slow
@in_loop
async def test_a_subclass_orders_and_preempts_in_the_live_scheduler():
    async with live(cpu="4") as here:
        for name, cpu in (("wide", 4), ("medium", 3)):
            await here.create(make_pod(name, cpu=cpu))
        await here.schedule(configuration=load_configuration(configuration(Narrowest, {"preempt": True})))
        await here.says("default/medium -> n0")
        await here.create(make_pod("narrow", cpu=2))
        await here.says("default/medium is preempted on n0 by default/narrow")
        await here.says("default/narrow -> n0")
        assert "nodeName" not in (await here.pod("wide"))["spec"]


@pytest.mark.slow
def test_a_subclass_passes_the_contract_checks():
    check_plugin(FewestStarts)
