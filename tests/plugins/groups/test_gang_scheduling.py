"""PodGroups start whole or not at all: the scenarios of upstream's tests, and random clusters.

After test/integration/scheduler/podgroup and pkg/scheduler/framework/plugins/gangscheduling in kubernetes/kubernetes.
"""

from __future__ import annotations

import random
from collections.abc import Iterable
from typing import Any

import pytest

from ksched.objects import Pod, PodGroup, PodSchedulingGroup, Workload, WorkloadReference, parse
from ksched.objects.apis.pod_groups import gang_of
from ksched.sim import MINUTE, SECOND
from ksched.testing import Cluster, make_node, make_pod
from ksched_plugins.groups.gang_scheduling import GangScheduling
from ksched_plugins.groups.placement_bin_packing import PlacementBinPacking
from ksched_plugins.groups.pod_group_pods_count import PodGroupPodsCount
from ksched_plugins.groups.topology_placement import TopologyPlacementGenerator

WHOLE = ["1.36", "1.37"]
"""Versions that decide about a group as a whole."""


def cluster(nodes: Any = None, *, kubernetes: str = "1.36", plugins: Iterable[type] = (), **options: Any) -> Cluster:
    """One node with 4 cpu, as in upstream's tests."""
    made = [make_node("node", cpu=4)] if nodes is None else nodes
    return Cluster(made, plugins=[GangScheduling, *plugins], options={"kubernetes": kubernetes, **options})


def member(name: str, group: str = "pg", cpu: int = 1, **fields: Any) -> Pod:
    pod = make_pod(name, cpu=cpu, **fields)
    return pod.replaced(spec=pod.spec.replaced(scheduling_group=PodSchedulingGroup(pod_group_name=group)))


def members(*names: str, group: str = "pg", **fields: Any) -> list[Pod]:
    return [member(name, group, **fields) for name in names]


def basic(name: str) -> Any:
    spec = {"schedulingPolicy": {"basic": {}}}
    return parse(
        {"apiVersion": "scheduling.k8s.io/v1alpha2", "kind": "PodGroup", "metadata": {"name": name}, "spec": spec}
    )


def placed(made: Cluster) -> set[str]:
    return {pod.name for pod in made.pods().values() if pod.spec.node_name}


@pytest.mark.parametrize("kubernetes", WHOLE)
def test_a_gang_starts_once_there_are_enough_pods_and_says_so(kubernetes: str) -> None:
    made = cluster(kubernetes=kubernetes)
    made.apply([gang_of("pg", 3), *members("p1", "p2")])
    made.run(10 * MINUTE)
    assert placed(made) == set()
    assert [queued.pod.name for place, queued in made.scheduler.queue.waiting() if place == "gated"] == ["p1", "p2"]
    made.apply(member("p3"))
    made.run(made.kernel.now)
    assert placed(made) == {"p1", "p2", "p3"}
    made.until(f"PodGroup pg is {'PodGroupScheduled' if kubernetes == '1.36' else 'PodGroupInitiallyScheduled'}")
    made.apply(member("p4"))
    made.run(made.kernel.now)
    assert "p4" in placed(made)


@pytest.mark.parametrize("kubernetes", ["1.35", *WHOLE])
def test_a_gang_waits_for_its_group_then_for_room(kubernetes: str) -> None:
    made = cluster(kubernetes=kubernetes)
    made.apply([make_pod("blocker", cpu=2), *members("p1", "p2", "p3")])
    made.run(MINUTE)
    assert placed(made) == {"blocker"}
    made.apply(gang_of("pg", 3))
    made.run(10 * MINUTE)
    assert placed(made) == {"blocker"}
    made.client.delete(Pod, "default", "blocker")
    made.until(lambda made: placed(made) == {"p1", "p2", "p3"}, within="11m")


def test_the_group_says_why_it_waits() -> None:
    made = cluster()
    made.apply([gang_of("pg", 3), make_pod("blocker", cpu=2), *members("p1", "p2", "p3")])
    group = made.until("PodGroup pg is Unschedulable")
    assert group.status.conditions[0].message == "minCount (3) cannot be satisfied: 2 scheduled, 0 remaining"
    assert {pod.status.conditions[0].reason for pod in made.pods().values() if pod.name != "blocker"} == {
        "Unschedulable"
    }


@pytest.mark.parametrize("kubernetes", WHOLE)
@pytest.mark.parametrize("first", ["a", "b"])
def test_of_two_gangs_that_compete_the_first_to_be_complete_starts(kubernetes: str, first: str) -> None:
    second = "b" if first == "a" else "a"
    made = cluster(kubernetes=kubernetes)
    made.apply([gang_of("a", 3), gang_of("b", 3)])
    made.apply([member(f"{name}{i}", name) for i in range(3) for name in (first, second)])
    made.run(20 * MINUTE)
    assert placed(made) == {f"{first}{i}" for i in range(3)}
    assert made.scheduler.cache.table.pod_counts() == {"node": 3}


def test_two_gangs_that_each_hold_half_in_v1_35_give_all_back_after_five_minutes() -> None:
    made = cluster(kubernetes="1.35")
    made.apply([workload("a", 3), workload("b", 3)])
    made.apply([of_workload(f"{name}{i}", name) for i in range(3) for name in ("a", "b")])
    made.run(MINUTE)
    assert placed(made) in ({"a0", "a1", "a2"}, set())
    made.run(30 * MINUTE)
    assert len(placed(made)) == 3
    assert len({name[0] for name in placed(made)}) == 1


def workload(name: str, least: int) -> Any:
    group = {"name": "workers", "policy": {"gang": {"minCount": least}}}
    body = {"metadata": {"name": name}, "spec": {"podGroups": [group]}}
    return parse({"apiVersion": "scheduling.k8s.io/v1alpha1", "kind": "Workload", **body})


def of_workload(name: str, of: str, replica: str | None = None) -> Pod:
    pod = make_pod(name, cpu=1)
    reference = WorkloadReference(name=of, pod_group="workers", pod_group_replica_key=replica)
    return pod.replaced(spec=pod.spec.replaced(workload_ref=reference))


def test_each_replica_of_a_group_in_a_workload_is_a_gang_of_its_own() -> None:
    made = cluster(kubernetes="1.35")
    made.apply(
        [workload("w", 2), of_workload("a0", "w", "a"), of_workload("b0", "w", "b"), of_workload("a1", "w", "a")]
    )
    made.run(MINUTE)
    assert placed(made) == {"a0", "a1"}


def test_pods_beyond_the_least_start_with_the_others_if_they_fit_and_follow_if_not() -> None:
    made = cluster()
    made.apply([make_pod("blocker", cpu=1), *members("p1", "p2", "p3", "p4")])
    made.run(SECOND)
    made.apply(gang_of("pg", 3))
    made.run(MINUTE)
    assert len(placed(made)) == 4
    made.client.delete(Pod, "default", "blocker")
    made.until(lambda made: len(placed(made)) == 4 and "blocker" not in placed(made))


def test_pods_of_a_basic_group_start_one_by_one() -> None:
    made = cluster()
    made.apply([make_pod("blocker", cpu=2), *members("p1", "p2", "p3")])
    made.run(SECOND)
    assert placed(made) == {"blocker"}
    made.apply(basic("pg"))
    made.run(MINUTE)
    assert len(placed(made)) == 3


def test_a_gang_asks_for_fewer_pods_and_starts() -> None:
    made = cluster()
    made.apply([gang_of("pg", 5), *members("p1", "p2", "p3")])
    made.run(MINUTE)
    made.apply(gang_of("pg", 3))
    made.run(2 * MINUTE)
    assert placed(made) == {"p1", "p2", "p3"}


@pytest.mark.parametrize("low", [4, 3])
def test_a_gang_of_higher_priority_evicts_only_if_it_can_start_then(low: int) -> None:
    made = cluster()
    made.apply([make_pod(f"low{i}", cpu=1, priority=0) for i in range(low)])
    made.apply([make_pod(f"top{i}", cpu=1, priority=100) for i in range(4 - low)])
    made.run(SECOND)
    made.apply([gang_of("pg", 4), *members("p1", "p2", "p3", "p4", priority=10)])
    made.run(5 * MINUTE)
    assert placed(made) == ({"p1", "p2", "p3", "p4"} if low == 4 else {"low0", "low1", "low2", "top0"})


def test_of_pods_that_are_alike_only_the_first_without_a_node_is_looked_at(monkeypatch: pytest.MonkeyPatch) -> None:
    made = cluster()
    spec = member("p").spec
    made.apply(gang_of("pg", 2))
    looked: list[str] = []
    framework = made.scheduler.frameworks["default-scheduler"]
    schedule = framework.schedule

    def noted(pod: Any, *args: Any, **options: Any) -> Any:
        looked.append(pod.name)
        return schedule(pod, *args, **options)

    monkeypatch.setattr(framework, "schedule", noted)
    made.submit(member("p0").replaced(spec=spec))
    made.submit(member("p1").replaced(spec=spec))
    for i in range(2, 9):
        made.submit(member(f"p{i}").replaced(spec=spec))
    made.run(0)
    assert len(placed(made)) == 4
    reasons = {pod.status.conditions[0].message for pod in made.pods().values() if not pod.spec.node_name}
    assert len(reasons) == 1
    assert len(looked) < 2 * 9


@pytest.mark.slow
def test_decisions_of_a_group_take_time_for_each_pod() -> None:
    made = cluster(scheduler={"decision": "1s"})
    made.apply([gang_of("pg", 3), *members("p1", "p2", "p3")])
    made.run(2 * SECOND)
    assert placed(made) == set()
    made.run(3 * SECOND)
    assert placed(made) == {"p1", "p2", "p3"}


# -- topology -------------------------------------------------------------------------------------------------

RACKS = {"node1": "r1", "node2": "r1", "node3": "r2", "node4": "r2", "node5": "r2", "node6": "r3"}
TOPOLOGY = (TopologyPlacementGenerator, PodGroupPodsCount, PlacementBinPacking)


def racks(made: Cluster, **of: str) -> set[str | None]:
    return {(RACKS | of).get(pod.spec.node_name or "") for pod in made.pods().values() if pod.name.startswith("p")}


def test_a_gang_with_a_topology_key_runs_in_the_rack_that_it_fills_most() -> None:
    made = cluster([make_node(name, cpu=2, labels={"rack": rack}) for name, rack in RACKS.items()], plugins=TOPOLOGY)
    made.apply([gang_of("pg", 3, topology=["rack"]), *members("p1", "p2", "p3")])
    made.run(0)
    assert racks(made) == {"r1"}


def test_a_gang_that_fits_in_no_rack_stays_pending_though_the_cluster_has_room() -> None:
    made = cluster([make_node(name, cpu=2, labels={"rack": rack}) for name, rack in RACKS.items()], plugins=TOPOLOGY)
    made.apply([gang_of("pg", 4, topology=["rack"]), *members("p1", "p2", "p3", "p4", cpu=2)])
    made.run(MINUTE)
    assert racks(made) == {None}
    group = made.until("PodGroup pg is Unschedulable")
    assert group.status.conditions[0].message.startswith("0/3 placements are available")


def test_a_later_pod_joins_its_gang_in_the_same_rack() -> None:
    made = cluster([make_node(name, cpu=2, labels={"rack": rack}) for name, rack in RACKS.items()], plugins=TOPOLOGY)
    made.apply([gang_of("pg", 2, topology=["rack"]), *members("p1", "p2", cpu=2)])
    made.run(SECOND)
    assert racks(made) == {"r1"}
    made.apply(member("p3"))
    made.run(MINUTE)
    assert made.pods()["default/p3"].spec.node_name is None


# -- random clusters ------------------------------------------------------------------------------------------


@pytest.mark.sample(4)
@pytest.mark.parametrize("seed", range(12))
@pytest.mark.slow
def test_no_gang_starts_in_part_and_nothing_stays_reserved(seed: int) -> None:
    draw = random.Random(seed)
    version = draw.choice(["1.35", *WHOLE])
    nodes = [make_node(f"n{i}", cpu=draw.randint(2, 6)) for i in range(draw.randint(1, 4))]
    made = cluster(nodes, kubernetes=version, **({} if seed % 3 else {"scheduler": {"decision": "100ms"}}))
    room = sum(int(str(node.status.allocatable["cpu"])) for node in nodes)
    sizes = {f"g{i}": draw.randint(1, room) for i in range(draw.randint(2, 5))}
    least = {name: draw.randint(1, size) for name, size in sizes.items()}
    todo: list[Any] = [gang_of(name, least[name]) for name in sizes]
    todo += [member(f"{name}-{i}", name) for name, size in sizes.items() for i in range(size)]
    draw.shuffle(todo)
    for obj in todo:
        made.apply(obj)
        made.run(made.kernel.now + draw.randint(0, 3) * SECOND)
    waiting = set(sizes)
    for _ in range(60):
        made.run(made.kernel.now + 6 * MINUTE)
        started = {name: sum(pod.startswith(f"{name}-") for pod in placed(made)) for name in waiting}
        assert all(number == 0 or number >= least[name] for name, number in started.items())
        done = [name for name, number in started.items() if number]
        for name in done:  # its work is done: the others need the room
            for i in range(sizes[name]):
                made.client.delete(Pod, "default", f"{name}-{i}")
        waiting -= set(done)
        if not waiting:
            break
    assert not waiting, "every gang fits into the empty cluster"
    made.run(made.kernel.now + MINUTE)
    assert sum(made.scheduler.cache.table.pod_counts().values()) == 0
    assert not made.scheduler.waiting_pods()
    assert not made.scheduler.objects.pod_groups.pods_of(("default", "g0", "", "")).nodes


def test_a_group_is_an_object_like_others() -> None:
    assert {PodGroup.PLURAL, Workload.PLURAL} == {"podgroups", "workloads"}
