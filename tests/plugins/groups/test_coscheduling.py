"""Gangs start together or not at all, and no two wait for each other."""

from __future__ import annotations

from collections import defaultdict
from typing import Any

import pytest

from ksched.sim import SECOND
from ksched.testing import Cluster, make_node, make_pod
from ksched_plugins.groups.coscheduling import Coscheduling
from tests.unit.experiments.small import S, columns, make_trace, run_one


def starts(output: Any) -> dict[str, set[float | None]]:
    """When the pods of each workload got their nodes, in s."""
    found = defaultdict(set)
    for workload, time in columns(output, "pods", "workload", "t_scheduled_us"):
        found[workload.partition("-")[0]].add(None if time is None else time / S)
    return dict(found)


def gang(workload: int, size: int, **pod: Any) -> list[dict[str, Any]]:
    return [{"workload_id": workload, "index": i, **pod} for i in range(size)]


@pytest.mark.parametrize("expand", ["workloads", "pods"])
@pytest.mark.slow
def test_a_gang_starts_when_there_is_room_for_all_of_it(tmp_path, expand):
    busy = [{"workload_id": i, "run_us": 1000 * S} for i in range(12)]
    make_trace(tmp_path, [*busy, *gang(12, 8, t_submit=10 * S, run_us=100 * S)], [{"cpu_milli": 8e3}] * 2, gangs=True)
    output = run_one(tmp_path, {"mode": "timestamp", "expand": expand})
    assert starts(output)["w12"] == {1000}
    assert not output.warnings


@pytest.mark.parametrize("kubernetes", ["1.30", "1.36"])
@pytest.mark.parametrize("expand", ["workloads", "pods"])
@pytest.mark.slow
def test_two_gangs_that_do_not_fit_together_run_one_after_the_other(tmp_path, expand, kubernetes):
    both = [pod for pair in zip(gang(0, 8), gang(1, 8), strict=True) for pod in pair]
    make_trace(tmp_path, both, [{"cpu_milli": 1e3}] * 12, gangs=True)
    output = run_one(tmp_path, {"mode": "timestamp", "expand": expand}, cluster={"kubernetes": kubernetes})
    first, second = starts(output).values()
    assert first == {0}
    assert len(second) == 1
    assert 10 <= second.pop() <= 20


def test_gangs_whose_room_is_an_illusion_do_not_wake_each_other_for_ever():
    """Free memory and cpu are enough, but a host port lets only one pod on each of two nodes."""
    cluster = Cluster(2, plugins=[Coscheduling])
    cluster.apply([member(name, i, 3, port=port) for i in range(3) for name, port in (("a", 80), ("b", 80))])
    cluster.run(3600 * SECOND)
    assert {pod.spec.node_name for pod in cluster.pods().values()} == {None}
    assert len(cluster.decisions) < 200


def member(name: str, index: int, least: int, *, port: int | None = None, **fields: Any) -> Any:
    """A pod of a gang."""
    annotations = {"ksched.dev/gang": name, "ksched.dev/gang-min": str(least)}
    ports = {"host_ports": [port]} if port else {}
    return make_pod(f"{name}-{index}", cpu=1, annotations=annotations, **ports, **fields)


def test_a_gang_of_higher_priority_has_as_many_pods_evicted_as_it_needs():
    cluster = Cluster([make_node(f"n{i}", cpu=1) for i in range(4)], plugins=[Coscheduling])
    cluster.apply([make_pod(f"low-{i}", cpu=1, priority=0) for i in range(4)])
    cluster.run(SECOND)
    spec = make_pod(cpu=1, priority=10).spec
    first, *others = [member("a", i, 3).replaced(spec=spec) for i in range(3)]
    cluster.apply(first)
    cluster.run(5 * SECOND)
    assert sum("/low-" in name for name in cluster.pods()) == 4
    cluster.apply(others)
    cluster.run(10 * SECOND)
    assert sum(pod.spec.node_name is not None for name, pod in cluster.pods().items() if "/a-" in name) == 3
    assert sum("/low-" in name for name in cluster.pods()) == 1


def test_pods_beyond_the_least_follow_when_they_fit():
    cluster = Cluster(1, plugins=[Coscheduling])
    cluster.apply([member("a", i, 3) for i in range(6)])
    cluster.run(0)
    placed = [pod.spec.node_name for pod in cluster.pods().values()]
    assert placed.count("n0") == 4


@pytest.mark.slow
def test_a_gang_waits_for_its_last_pod_and_holds_nothing_meanwhile(tmp_path):
    make_trace(tmp_path, [*gang(0, 2), {"workload_id": 0, "index": 2, "t_submit": 30 * S}, {"workload_id": 1}],
               [{"cpu_milli": 3e3}], gangs=True)  # fmt: skip
    assert starts(run_one(tmp_path, {"mode": "timestamp"})) == {"w0": {30}, "w1": {0}}


@pytest.mark.parametrize(
    ("policy", "whole", "warned"),
    [({"disable": ["Coscheduling"]}, False, True), ({"filter": ["Coscheduling"]}, True, False)],
)
@pytest.mark.slow
def test_a_policy_may_say_itself_what_becomes_of_gangs(tmp_path, policy, whole, warned):
    make_trace(tmp_path, gang(0, 2) + gang(1, 2), [{"cpu_milli": 3e3}], gangs=True)
    output = run_one(tmp_path, {"mode": "timestamp"}, policy=policy)
    assert all(len(times) == 1 for times in starts(output).values()) == whole
    assert any("start one by one" in warning for warning in output.warnings) == warned


def test_members_that_an_earlier_scheduler_bound_count_toward_the_quorum():
    cluster = Cluster(1, plugins=[Coscheduling])
    cluster.apply([member("a", 0, 3, node_name="n0"), member("a", 1, 3, node_name="n0"), member("a", 2, 3)])
    cluster.run(20 * SECOND)
    assert cluster.pods()["default/a-2"].spec.node_name == "n0"
