"""Policies that place several pods at once: plans that nodes have room for, and as many pods as possible."""

from __future__ import annotations

from itertools import product

import pytest

from ksched.objects import Pod, PodSchedulingGroup
from ksched.objects.apis.pod_groups import gang_of
from ksched.sim import SECOND
from ksched.tables import NodeView, PodView
from ksched.tables.factories import make_table
from ksched.testing import Cluster, check_plugin, make_node, make_pod
from ksched.testing.contract.clusters import Seeded
from ksched.testing.contract.probe import planned, waiting
from ksched_plugins.backfilling.backfill import Backfill
from ksched_plugins.batches.assignment import BatchAssignment, BatchAssignmentArgs
from ksched_plugins.batches.best_fit_decreasing import BestFitDecreasing, BestFitDecreasingArgs
from ksched_plugins.groups.gang_scheduling import GangScheduling

BOTH = {
    "assignment": lambda: BatchAssignment(BatchAssignmentArgs()),
    "greedy": lambda: BestFitDecreasing(BestFitDecreasingArgs()),
}


def drawn(seed, *, gpus):
    """A small cluster and pods that do not all fit."""
    choose = Seeded(seed)
    nodes = [
        make_node(
            f"n{i}", cpu=choose.integer(1, 8), memory=f"{choose.integer(1, 8)}Gi", gpus=choose.integer(0, 2) * gpus
        )
        for i in range(choose.integer(1, 3))
    ]
    pods = []
    for i in range(choose.integer(2, 6)):
        milli = choose.pick([None, 300, 500, 600, 1000, 2000]) if gpus else None
        amounts = {"cpu": choose.integer(1, 5), "memory": f"{choose.integer(1, 4)}Gi", "gpu_milli": milli}
        pods.append(PodView(make_pod(f"p{i}", **amounts)))
    return make_table(nodes), pods


def fits_together(table, pods, rows):
    """Whether some order of devices lets all pods run where the plan has them."""
    if all(row < 0 for row in rows):
        return True
    for on_node in range(table.n):
        mine = [pod for pod, row in zip(pods, rows, strict=True) if row == on_node]
        nodes = NodeView(table, [on_node])
        for resource in ("cpu", "memory", "pods"):
            if sum(1 if resource == "pods" else pod.request(resource) for pod in mine) > nodes.free(resource)[0]:
                return False
        count = int(nodes.devices.count[0])
        whole = sum(pod.gpu.count for pod in mine if pod.gpu and pod.gpu.milli == 1000)
        shares = [pod.gpu.milli for pod in mine if pod.gpu and pod.gpu.milli < 1000]
        if whole > count or not any(
            all(sum(m for m, at in zip(shares, devices, strict=True) if at == d) <= 1000 for d in range(count - whole))
            for devices in product(range(count - whole), repeat=len(shares))
        ):
            return False
    return True


@pytest.mark.parametrize("gpus", [0, 1])
@pytest.mark.slow
def test_no_plan_places_more_pods_than_the_assignment(gpus):
    greedy_was_worse = 0
    for seed in range(40):
        table, pods = drawn(seed, gpus=gpus)
        found = {name: planned(make(), table, waiting(table, pods)) for name, make in BOTH.items()}
        assert all(fits_together(table, pods, rows) for rows in found.values())
        most = max(
            sum(row >= 0 for row in rows)
            for rows in product(range(-1, table.n), repeat=len(pods))
            if fits_together(table, pods, rows)
        )
        number = {name: sum(row >= 0 for row in rows) for name, rows in found.items()}
        assert number["assignment"] == most, seed
        greedy_was_worse += number["greedy"] < most
    assert greedy_was_worse > 1


@pytest.mark.parametrize("make", BOTH.values(), ids=BOTH)
def test_pods_of_higher_priority_come_first(make):
    table = make_table([make_node("a", cpu=4)])
    pods = [
        PodView(make_pod(f"p{i}", cpu=cpu, priority=priority))
        for i, (cpu, priority) in enumerate([(2, 0), (2, 0), (3, 1)])
    ]
    assert planned(make(), table, waiting(table, pods)) == [-1, -1, 0]


@pytest.mark.parametrize("plugin", [BatchAssignment, BestFitDecreasing])
@pytest.mark.slow
def test_they_keep_the_contract(plugin):
    check_plugin(plugin)


@pytest.mark.parametrize("plugin", [BatchAssignment, BestFitDecreasing, Backfill])
def test_pod_groups_are_planned_and_start_whole(plugin):
    cluster = Cluster([make_node("a", cpu=4), make_node("b", cpu=2)], plugins=[GangScheduling, plugin])
    names = {"first": 4, "second": 4}
    for group, size in names.items():
        member = PodSchedulingGroup(pod_group_name=group)
        pods = [make_pod(f"{group}-{i}", cpu=1) for i in range(size)]
        grouped = [pod.replaced(spec=pod.spec.replaced(scheduling_group=member)) for pod in pods]
        cluster.apply([gang_of(group, size), *grouped])
    cluster.apply(make_pod("alone", cpu=1 if plugin is Backfill else 2))  # under Backfill the scores spread pods
    cluster.run(30 * SECOND)
    placed = [pod.name.partition("-")[0] for pod in cluster.pods().values() if pod.spec.node_name]
    assert sorted(placed) == ["alone", *["first"] * 4]
    for pod in list(cluster.pods().values()):
        if pod.name.startswith("first"):
            cluster.client.delete(Pod, "default", pod.name)
    cluster.run(90 * SECOND)
    placed = [pod.name.partition("-")[0] for pod in cluster.pods().values() if pod.spec.node_name]
    assert sorted(placed) == ["alone", *["second"] * 4]
    assert len(cluster.decisions) < 100
