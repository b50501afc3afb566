"""What a real scheduler does to limit the harm of its preemptions and moves."""

import asyncio
import re
from collections import Counter

import pytest

from ksched.live import preemption_guard
from ksched.objects import parse
from ksched.testing import make_node, make_pod
from tests.live_cluster import workload
from tests.unit.live.harness import in_loop, live, until
from tests.unit.live.test_scheduler import with_plugin

pytestmark = pytest.mark.slow


def count(lines, text):
    return sum(text in line for line in lines)


async def add_priority_class(here):
    priority = {"metadata": {"name": "high"}, "value": 9}
    await here.connection.request("POST", "/apis/scheduling.k8s.io/v1/priorityclasses", body=priority)


@in_loop
async def test_pending_replicas_share_a_pause_after_which_one_tries_again(monkeypatch):
    monkeypatch.setattr(preemption_guard, "_FIRST_PAUSE_S", 3)
    async with live(cpu="1") as here:
        await add_priority_class(here)
        # Its pods need no scheduler, so each replacement is on the node before the victim has left.
        web = workload("ReplicaSet", "web", 1, {"nodeName": "n0"})
        container = web["spec"]["template"]["spec"]["containers"][0]
        container["resources"]["requests"]["cpu"] = "100m"
        container["lifecycle"] = {"preStop": {"sleep": {"seconds": 1}}}
        await here.create(parse(web))
        await here.schedule()
        await until(lambda: ready_nodes(here), "web runs")
        await here.create(parse(workload("ReplicaSet", "urgent", 2, {"priorityClassName": "high"})))
        await until(lambda: count(here.lines, "preemption: paused") >= 2, here.lines)
        assert count(here.lines, "is preempted") == 2
        assert "taken 2 times, last on n0 by default/web" in here.warnings[0]
        await until(lambda: count(here.lines, "is preempted") == 3, here.lines)


async def spread(here, replicas, kind="ReplicaSet", **spec):
    """Run workloads with the default profile, which spreads their pods."""
    await here.schedule()
    for name, pods in replicas.items():
        await here.create(parse(workload(kind, name, pods, **spec)))
    await until(lambda: len(ready_nodes(here)) == sum(replicas.values()), "all pods are ready")


def ready_nodes(here):
    nodes = []
    for pod in here.running.current.pods.list():
        conditions = {condition.type: condition.status for condition in pod.status.conditions}
        if conditions.get("Ready") == "True" and not pod.metadata.deletion_timestamp:
            nodes.append(pod.spec.node_name)
    return nodes


async def consolidate(here, interval_s, budget=1000):
    await here.schedule(configuration=with_plugin("Consolidate", {"budget": budget, "intervalSeconds": interval_s}))


@pytest.mark.parametrize(("nodes", "replicas", "evictions"), [(6, 6, 3), (5, 5, 2), (2, 6, 3), (3, 3, 1)])
@in_loop
async def test_a_round_leaves_half_of_the_replicas_ready(nodes, replicas, evictions):
    async with live(nodes, cpu="8") as here:
        await spread(here, {"web": replicas})
        await consolidate(here, 10**7)
        await until(lambda: count(here.lines, "->") == replicas + evictions, here.lines)
        assert count(here.lines, "is evicted") == evictions
        assert bool(count(here.warnings, "half of the replicas")) == (nodes > 2)


@in_loop
async def test_no_pod_moves_to_a_node_that_is_emptied_later():
    async with live(7, cpu="8") as here:
        await spread(here, {"web": 6, "db": 4, "mail": 4})
        await consolidate(here, 1)
        await until(lambda: len(ready_nodes(here)) == 14 and len(set(ready_nodes(here))) == 2, here.lines)
        moves = re.findall(r"evicted from (\w+) by Consolidate: moves to (\w+)", "\n".join(here.lines))
        assert len(moves) == 10
        assert {destination for _, destination in moves} == set(ready_nodes(here))


@in_loop
async def test_replicas_on_one_node_leave_in_turns_for_a_node_that_must_stay():
    async with live(cpu="8") as here:
        await spread(here, {"web": 4})
        await here.create(make_node("pinned", cpu=8))
        await here.create(make_pod("bare", cpu=1, node_name="pinned"))
        await consolidate(here, 1)
        ready = []
        await until(lambda: ready.append(ready_nodes(here)) or Counter(ready[-1]) == {"pinned": 5}, here.lines)
        assert min(map(len, ready)) >= 1 + 2
        assert count(here.lines, "is evicted") == 4


@in_loop
async def test_the_scores_choose_among_all_nodes_that_must_stay():
    async with live(cpu="8") as here:
        await spread(here, {"web": 1})
        for name, bare_pods in {"busy": 3, "quiet": 1}.items():
            await here.create(make_node(name, cpu=8))
            for number in range(bare_pods):
                await here.create(make_pod(f"{name}-{number}", cpu=1, node_name=name))
        await consolidate(here, 10**7)
        await until(lambda: count(here.lines, "is evicted"), here.lines)
        # The default profile spreads, although the busy node leads the ranking.
        assert re.findall(r"moves to (\w+)", "\n".join(here.lines)) == ["quiet"]


@pytest.mark.parametrize(
    ("kind", "spec", "budget", "evictions"),
    [
        ("Deployment", {}, 1000, 2),
        ("Deployment", {}, 25, 1),
        ("Job", {"backoffLimit": 9}, 1000, 3),  # its pods serve nobody
    ],
)
@in_loop
async def test_the_kind_of_workload_and_the_budget_limit_a_round(kind, spec, budget, evictions):
    async with live(4, cpu="8") as here:
        await spread(here, {"web": 4}, kind, **spec)
        await consolidate(here, 10**7, budget)
        await until(lambda: count(here.lines, "is evicted") >= evictions, here.lines)
        await asyncio.sleep(0.2)  # a Job replaces its pods only after a long back-off
        assert count(here.lines, "is evicted") == evictions
