"""StatefulSets: names, order, partitions, claims and revisions."""

from __future__ import annotations

from typing import Any

import pytest

from ksched.objects import ObjectMeta, Pod
from ksched.objects.apis.apps import ControllerRevision, StatefulSet
from ksched.objects.core.storage import PersistentVolumeClaim, StorageClass
from tests.unit.cluster.harness import SECOND, History, cluster
from tests.unit.cluster.workloads import change_image, change_spec, listed, moves, names, workload


def stateful_set(replicas: int, **spec: Any) -> Any:
    return workload("StatefulSet", "s", serviceName="svc", replicas=replicas, **spec)


def test_pods_come_one_after_the_other_and_go_from_the_last() -> None:
    made = cluster()
    history = History(made)
    made.client.create(stateful_set(3))
    made.run(10 * SECOND)
    assert moves(history) == [("create", "s-0"), ("create", "s-1"), ("create", "s-2")]
    (known,) = listed(made, StatefulSet)
    assert (known.status.replicas, known.status.ready_replicas, known.status.current_replicas) == (3, 3, 3)
    change_spec(made, known, replicas=1)
    made.run(100 * SECOND)
    assert moves(history)[3:] == [("delete", "s-2"), ("delete", "s-1")]
    assert names(made, Pod) == ["s-0"]


def test_a_pod_has_its_name_for_a_host_and_knows_its_index_and_revision() -> None:
    made = cluster()
    made.client.create(stateful_set(1))
    made.run(10 * SECOND)
    (pod,) = listed(made, Pod)
    assert (pod.spec.hostname, pod.spec.subdomain) == ("s-0", "svc")
    assert pod.metadata.labels["apps.kubernetes.io/pod-index"] == "0"
    # The name is the one that kube-controller-manager gives the revision of this template.
    assert pod.metadata.labels["controller-revision-hash"] == "s-799d6f9586"
    assert names(made, ControllerRevision) == ["s-799d6f9586"]


def test_an_update_replaces_pods_down_to_the_partition() -> None:
    made = cluster()
    rolling = {"type": "RollingUpdate", "rollingUpdate": {"partition": 1}}
    made.client.create(stateful_set(3, updateStrategy=rolling))
    made.run(10 * SECOND)
    history = History(made)
    change_image(made, listed(made, StatefulSet)[0], "app:2")
    made.run(200 * SECOND)
    assert [move for move in moves(history) if move[0] == "delete"] == [("delete", "s-2"), ("delete", "s-1")]
    assert [pod.spec.containers[0].image for pod in listed(made, Pod)] == ["reg.example/app:1", "app:2", "app:2"]
    (known,) = listed(made, StatefulSet)
    assert (known.status.current_replicas, known.status.updated_replicas) == (1, 2)


def test_going_back_to_a_template_uses_its_revision_again() -> None:
    made = cluster()
    made.client.create(stateful_set(1))
    made.run(10 * SECOND)
    for image in ("app:2", "reg.example/app:1"):
        change_image(made, listed(made, StatefulSet)[0], image)
        made.run(made.kernel.now + 100 * SECOND)
    numbers = {revision.name: revision.revision for revision in listed(made, ControllerRevision)}
    assert len(numbers) == 2
    assert numbers["s-799d6f9586"] == 3


@pytest.mark.parametrize(
    ("when_scaled", "when_deleted", "after_scaling", "after_deletion"),
    [
        ("Retain", "Retain", ["data-s-0", "data-s-1"], ["data-s-0", "data-s-1"]),
        ("Delete", "Retain", ["data-s-0"], ["data-s-0"]),
        ("Retain", "Delete", ["data-s-0", "data-s-1"], []),
        ("Delete", "Delete", ["data-s-0"], []),
    ],
)
def test_claims_go_as_the_retention_policy_says(
    when_scaled: str, when_deleted: str, after_scaling: list[str], after_deletion: list[str]
) -> None:
    made = cluster()
    made.client.create(StorageClass(metadata=ObjectMeta(name="disk"), provisioner="csi.example"))
    claim = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
        "storageClassName": "disk",
    }
    policy = {"whenScaled": when_scaled, "whenDeleted": when_deleted}
    templates = [{"metadata": {"name": "data"}, "spec": claim}]
    made.client.create(stateful_set(2, volumeClaimTemplates=templates, persistentVolumeClaimRetentionPolicy=policy))
    made.run(10 * SECOND)
    assert names(made, PersistentVolumeClaim) == ["data-s-0", "data-s-1"]
    (known,) = listed(made, StatefulSet)
    change_spec(made, known, replicas=1)
    made.run(100 * SECOND)
    assert names(made, PersistentVolumeClaim) == after_scaling
    made.client.delete(StatefulSet, known.namespace, known.name, propagation="Background")
    made.run(200 * SECOND)
    assert names(made, PersistentVolumeClaim) == after_deletion


def test_a_parallel_set_waits_for_no_pod() -> None:
    made = cluster(scheduler=None)
    history = History(made)
    made.client.create(stateful_set(4, podManagementPolicy="Parallel"))
    made.run(0)
    assert [name for _, name in moves(history)] == ["s-0", "s-1", "s-2", "s-3"]
