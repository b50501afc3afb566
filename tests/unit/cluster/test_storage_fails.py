"""While etcd fails nothing can be written: every component says again what it could not say."""

from __future__ import annotations

from typing import Any

from ksched.cluster.apiserver.selection import Selection
from ksched.objects.apis.apps import StatefulSet
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.sim.kernel import SECOND
from ksched.testing import Cluster, make_pod

from .workloads import workload

MEMBERS = (1, 2, 3)


def cluster(**options: Any) -> Cluster:
    made = Cluster(nodes=2, options={"etcd": {"members": 3}, **options})
    assert made.etcd.leader()
    return made


def stop(made: Cluster) -> None:
    for member in MEMBERS:
        made.etcd.crash(member)


def go_on(made: Cluster, seconds: int = 60) -> None:
    for member in MEMBERS:
        made.etcd.restart(member)
    pass_time(made, seconds)


def pass_time(made: Cluster, seconds: int) -> None:
    made.run(made.kernel.now + seconds * SECOND)


def objects(made: Cluster, cls: Any) -> dict[str, Any]:
    found: list[Any] = []
    made.api.list_cached(cls, Selection(cls), lambda result, error: found.extend(result.items))
    return {obj.name: obj for obj in found}


def ready(obj: Any) -> str:
    return next(condition.status for condition in obj.status.conditions if condition.type == "Ready")


def test_a_machine_that_fails_meanwhile_is_found_out() -> None:
    made = cluster()
    stop(made)
    made.kubelets.fail("n0")
    pass_time(made, 5)
    go_on(made, 70)
    assert {name: ready(node) for name, node in objects(made, Node).items() if node.status.conditions} == {
        "n0": "Unknown"
    }


def test_a_machine_that_fails_and_is_back_before_anybody_can_write_counts_as_well() -> None:
    made = cluster()
    stop(made)
    made.kubelets.fail("n0")
    made.kubelets.recover("n0")
    go_on(made, 100)
    assert ready(objects(made, Node)["n0"]) == "True"


def test_a_pod_that_ends_and_one_that_stops_meanwhile_are_seen_to() -> None:
    made = cluster(runtime={"stop_container": "3s"})
    made.processes.add("short", [2 * SECOND])
    made.apply(make_pod("short", annotations={"ksched.dev/workload": "short"}, restartPolicy="Never"))
    made.apply(make_pod("leaves", terminationGracePeriodSeconds=30))
    pass_time(made, 1)
    made.client.delete(Pod, "default", "leaves")
    made.run(made.kernel.now)
    stop(made)
    pass_time(made, 5)
    go_on(made)
    assert {name: pod.status.phase for name, pod in objects(made, Pod).items()} == {"short": "Succeeded"}


def test_pods_of_a_node_that_was_deleted_are_collected_although_a_look_at_it_fails() -> None:
    made = cluster()
    made.apply(make_pod("lost", nodeName="n0"))
    pass_time(made, 1)
    made.client.delete(Node, None, "n0")
    pass_time(made, 45)  # its pods are given up after 50 s
    stop(made)
    pass_time(made, 20)
    go_on(made, 100)
    assert objects(made, Pod) == {}


def test_a_pod_is_ready_again_that_was_said_not_to_be_while_its_machine_was_back_already() -> None:
    made = cluster()
    made.apply(make_pod("web"))
    pass_time(made, 1)

    def not_ready(pod: Pod) -> Pod:
        changed = [c.replaced(status="False") if c.type == "Ready" else c for c in pod.status.conditions]
        return pod.replaced(status=pod.status.replaced(conditions=tuple(changed)))

    made.client.patch(Pod, "default", "web", not_ready, subresource="status")
    pass_time(made, 1)
    assert ready(objects(made, Pod)["web"]) == "True"


def test_a_pod_that_is_over_does_not_run_again() -> None:
    made = cluster()
    made.apply(make_pod("done"))
    pass_time(made, 1)
    made.client.patch(
        Pod,
        "default",
        "done",
        lambda pod: pod.replaced(status=pod.status.replaced(phase="Failed")),
        subresource="status",
    )
    made.kubelets.fail(objects(made, Pod)["done"].spec.node_name)
    pass_time(made, 1)
    made.kubelets.recover("n0" if "n0" not in made.kubelets.by_node else "n1")
    pass_time(made, 30)
    assert objects(made, Pod)["done"].status.phase == "Failed"


def test_the_api_server_lists_again_when_it_has_missed_what_is_compacted() -> None:
    made = cluster(apiserver={"compaction_interval": "5s"})
    made.apply(workload("StatefulSet", "db", replicas=2))
    pass_time(made, 1)
    for handle in made.etcd._watches:
        handle.leave()  # the connections are gone, and come back too late
    made.client.create(make_pod("missed"))
    pass_time(made, 12)
    assert "missed" not in objects(made, Pod)
    made.etcd._connect_waiting()
    pass_time(made, 30)
    assert ready(objects(made, Pod)["missed"]) == "True"
    made.client.scale(StatefulSet, "default", "db", 3)
    pass_time(made, 10)
    assert set(objects(made, Pod)) == {"db-0", "db-1", "db-2", "missed"}


def test_a_pod_that_came_and_went_while_the_controllers_were_cut_off_is_made_again() -> None:
    made = cluster(apiserver={"watch": "100ms"}, controllers={"expectations_timeout": "1m"})
    made.apply(workload("ReplicaSet", "web", replicas=2))
    while len(objects(made, Pod)) < 2:
        made.kernel.step()
    made.run(made.kernel.now)  # the answers arrive, the watch events do not
    made.api.outages.cut("kube-controller-manager")
    made.client.delete(Pod, "default", next(iter(objects(made, Pod))))
    pass_time(made, 5)
    made.api.outages.mend("kube-controller-manager")
    pass_time(made, 30)
    assert len(objects(made, Pod)) == 1
    pass_time(made, 60)
    assert len(objects(made, Pod)) == 2
