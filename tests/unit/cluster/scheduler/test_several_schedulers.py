"""Several schedulers that share the pods of one cluster, each with a cache of its own."""

from __future__ import annotations

from ksched.testing import Cluster, make_node, make_pod

TWO = {"scheduler": {"instances": 2}}


def pods(cluster: Cluster) -> dict[str, tuple[str | None, str | None]]:
    return {pod.name: (pod.status.phase, pod.status.reason) for pod in cluster.pods().values()}


def test_each_pod_is_decided_by_one_of_them() -> None:
    cluster = Cluster(nodes=3, options=TWO)
    decided = [[], []]
    for names, scheduler in zip(decided, cluster.schedulers, strict=True):
        scheduler.on_decision.append(lambda decision, names=names: names.append(decision.pod.name))
    cluster.apply([make_pod(f"p{number}", cpu="100m") for number in range(40)])
    cluster.run()
    assert all(len(names) > 5 for names in decided)
    assert sorted(decided[0] + decided[1]) == sorted(f"p{number}" for number in range(40))
    assert {phase for phase, _ in pods(cluster).values()} == {"Running"}


def test_the_node_refuses_the_second_of_two_that_took_the_same_room() -> None:
    lagging = TWO | {"apiserver": {"watch": "1s"}}
    cluster = Cluster(nodes=[make_node("n0", cpu=4)], options=lagging)
    cluster.run(cluster.kernel.now + 10**10)
    cluster.apply([make_pod(f"p{number}", cpu=1) for number in range(12)])
    cluster.run(cluster.kernel.now + 10**10)
    found = list(pods(cluster).values())
    assert found.count(("Running", None)) == 4
    assert ("Failed", "OutOfcpu") in found


def test_a_cache_that_knows_the_last_pod_meets_no_conflict() -> None:
    cluster = Cluster(nodes=[make_node("n0", cpu=4)], options=TWO)
    for number in range(12):
        cluster.apply([make_pod(f"p{number}", cpu=1)])
        cluster.run(cluster.kernel.now + 10**9)
    phases = [phase for phase, _ in pods(cluster).values()]
    assert (phases.count("Running"), phases.count("Pending")) == (4, 8)
