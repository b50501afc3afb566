"""Admission plugins: what they add to objects and refuse, where admission is strict and where it is lenient."""

from __future__ import annotations

from typing import Any

import pytest

from ksched.cluster import Cluster
from ksched.objects.core.configuration import ServiceAccount
from ksched.objects.core.limits import ResourceQuota
from ksched.objects.core.namespace import Namespace
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.core.storage import PersistentVolumeClaim
from ksched.objects.manifests import parse
from tests.unit.cluster.apiserver.test_apiserver import bind, do, get
from tests.unit.cluster.harness import Answers, cluster, pod, pod_spec

STRICT = {"apiserver": {"admission": "strict"}, "controllers": {"enabled": False}}


def make(made: Cluster, kind: str, name: str | None, version: str = "v1", **fields: Any) -> Any:
    """(the new object or None, the error or None)."""
    meta = {"name": name} if name else {"generateName": "g-"}
    obj = MODELS[kind].model_validate({"metadata": meta | fields.pop("metadata", {}), **fields})
    return do(made, "create", obj).all[-1]


def _models() -> dict[str, Any]:
    from ksched.objects.kinds import KINDS
    from ksched.objects.unsimulated import UNSIMULATED

    return KINDS | {kind.name: kind.model for kind in UNSIMULATED}


MODELS = _models()


@pytest.fixture
def strict() -> Cluster:
    """An api-server as clients from outside find it, with an account that needs no token."""
    made = cluster(STRICT, scheduler=None, nodes=0)
    make(made, "ServiceAccount", "default", automountServiceAccountToken=False)
    return made


def new_pod(made: Cluster, name: str | None = "p", **fields: Any) -> Any:
    metadata = fields.pop("metadata", {})
    return make(made, "Pod", name, metadata=metadata, spec=pod_spec(**fields))


def container(name: str = "main", **amounts: dict[str, str]) -> dict[str, Any]:
    return {"name": name, "image": "work", "resources": amounts}


def test_every_cluster_has_its_namespaces_and_priority_classes(strict: Cluster) -> None:
    names = [namespace.name for namespace in do(strict, "list", Namespace).result.items]
    assert names == ["default", "kube-node-lease", "kube-public", "kube-system"]
    created, _ = new_pod(strict, priorityClassName="system-node-critical")
    assert created.spec.priority == 2_000_001_000


def test_a_lenient_cluster_asks_for_nothing_around_a_pod() -> None:
    made = cluster(scheduler=None, nodes=1)
    created = do(made, "create", pod("p", metadata={"namespace": "nowhere"}, priority=5)).result
    assert (created.spec.priority, created.spec.service_account_name) == (5, None)
    assert do(made, "get", Node, None, "n0").result.spec.taints == ()


def test_nothing_is_made_in_a_namespace_that_is_not_there_or_leaves(strict: Cluster) -> None:
    _, error = new_pod(strict, metadata={"namespace": "nowhere"})
    assert (error.code, error.message) == (404, 'namespaces "nowhere" not found')
    make(strict, "Namespace", "leaving")
    assert do(strict, "delete", Namespace, None, "leaving").result.status.phase == "Terminating"
    _, error = new_pod(strict, None, metadata={"namespace": "leaving"})
    why = "unable to create new content in namespace leaving because it is being terminated"
    assert (error.code, error.message) == (403, f'pods "g-" is forbidden: {why}')
    assert [cause["reason"] for cause in error.details["causes"]] == ["NamespaceTerminating"]
    assert do(strict, "evict", "leaving", "p").error.code == 403


def test_a_namespace_goes_with_its_finalizer(strict: Cluster) -> None:
    make(strict, "Namespace", "n")
    do(strict, "delete", Namespace, None, "n")
    emptied = lambda n: n.replaced(spec=n.spec.replaced(finalizers=()))  # noqa: E731
    assert do(strict, "patch", Namespace, None, "n", emptied).result.spec.finalizers == ("kubernetes",)
    do(strict, "patch", Namespace, None, "n", emptied, subresource="finalize")
    assert do(strict, "get", Namespace, None, "n").error.code == 404
    assert do(strict, "delete", Namespace, None, "default").error.code == 403


def test_a_pod_runs_as_an_account_of_its_namespace(strict: Cluster) -> None:
    created, _ = new_pod(strict)
    assert (created.spec.service_account_name, created.spec.volumes) == ("default", ())
    _, error = new_pod(strict, "q", serviceAccountName="nobody")
    why = 'error looking up service account default/nobody: serviceaccount "nobody" not found'
    assert error.message == f'pods "q" is forbidden: {why}'


def test_the_token_of_an_account_is_mounted_where_nothing_else_is(strict: Cluster) -> None:
    make(strict, "ServiceAccount", "known", imagePullSecrets=[{"name": "registry"}])
    own = {"name": "own", "image": "x", "volumeMounts": [{"name": "v", "mountPath": MOUNT}]}
    volumes = [{"name": "v", "emptyDir": {}}]
    created, _ = new_pod(strict, serviceAccountName="known", containers=[container(), own], volumes=volumes)
    first, second = created.spec.containers
    assert [mount.mount_path for mount in first.volume_mounts] == [MOUNT]
    assert [mount.name for mount in second.volume_mounts] == ["v"]
    assert created.spec.volumes[-1].name == first.volume_mounts[0].name
    assert [secret.name for secret in created.spec.image_pull_secrets] == ["registry"]


MOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"


def test_pods_of_one_template_stay_alike_until_their_account_changes(strict: Cluster) -> None:
    template = pod("a")
    named = lambda name: template.replaced(metadata=template.metadata.replaced(name=name))  # noqa: E731
    first, second = (do(strict, "create", named(name)).result for name in "ab")
    assert first.spec is second.spec
    do(strict, "delete", ServiceAccount, "default", "default")
    assert do(strict, "create", named("c")).error.code == 403


def test_a_new_node_waits_for_the_node_controller(strict: Cluster) -> None:
    created, _ = make(strict, "Node", "n")
    assert [(taint.key, taint.effect) for taint in created.spec.taints] == [
        ("node.kubernetes.io/not-ready", "NoSchedule")
    ]


@pytest.mark.parametrize(
    ("fields", "why"),
    [
        ({"priorityClassName": "none"}, "no PriorityClass with name none was found"),
        (
            {"priority": 5},
            "the integer value of priority (5) must not be provided in pod spec; priority admission controller "
            "computed 0 from the given PriorityClass name",
        ),
        (
            {"preemptionPolicy": "Never"},
            "the string value of PreemptionPolicy (Never) must not be provided in pod spec; priority admission "
            "controller computed PreemptLowerPriority from the given PriorityClass name",
        ),
        ({"runtimeClassName": "none"}, 'pod rejected: RuntimeClass "none" not found'),
        (
            {"overhead": {"cpu": "1"}},
            "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead",
        ),
    ],
)
def test_what_a_pod_may_not_say(strict: Cluster, fields: dict[str, Any], why: str) -> None:
    _, error = new_pod(strict, **fields)
    assert (error.code, error.message) == (403, f'pods "p" is forbidden: {why}')


def test_only_one_priority_class_is_the_default(strict: Cluster) -> None:
    make(strict, "PriorityClass", "a", value=3, globalDefault=True)
    assert new_pod(strict)[0].spec.priority_class_name == "a"
    _, error = make(strict, "PriorityClass", "b", value=4, globalDefault=True)
    assert "PriorityClass a is already marked as default. Only one default can exist" in error.message


def test_a_runtime_class_decides_where_its_pods_run_and_what_they_take(strict: Cluster) -> None:
    tolerations = [{"key": "vm", "operator": "Exists"}]
    scheduling = {"nodeSelector": {"vm": "yes"}, "tolerations": tolerations}
    make(strict, "RuntimeClass", "vm", handler="vm", overhead={"podFixed": {"cpu": "100m"}}, scheduling=scheduling)
    created, _ = new_pod(strict, runtimeClassName="vm", nodeSelector={"disk": "ssd"})
    assert (str(created.spec.overhead["cpu"]), created.spec.node_selector) == ("100m", {"disk": "ssd", "vm": "yes"})
    assert "vm" in [toleration.key for toleration in created.spec.tolerations]
    _, error = new_pod(strict, "q", runtimeClassName="vm", nodeSelector={"vm": "no"})
    assert "conflict: runtimeClass.scheduling.nodeSelector[vm] = yes; pod.spec.nodeSelector[vm] = no" in error.message


def test_a_limit_range_fills_in_and_says_so(strict: Cluster) -> None:
    item = {"type": "Container", "default": {"cpu": "2"}, "defaultRequest": {"cpu": "1", "memory": "1Gi"}}
    make(strict, "LimitRange", "l", spec={"limits": [item]})
    created, _ = new_pod(strict, containers=[container(requests={"memory": "2Gi"})])
    resources = created.spec.containers[0].resources.to_dict()
    assert resources == {"requests": {"memory": "2Gi", "cpu": "1"}, "limits": {"cpu": "2"}}
    assert created.metadata.annotations == {
        "kubernetes.io/limit-ranger": "LimitRanger plugin set: cpu request for container main; cpu limit for container "
        "main"
    }


@pytest.mark.parametrize(
    ("bounds", "amounts", "why"),
    [
        ({"min": {"cpu": "2"}}, {"requests": {"cpu": "1"}}, "minimum cpu usage per Pod is 2, but request is 1"),
        ({"min": {"cpu": "2"}}, {}, "minimum cpu usage per Pod is 2.  No request is specified"),
        ({"max": {"cpu": "2"}}, {"limits": {"cpu": "3"}}, "maximum cpu usage per Pod is 2, but limit is 3"),
        ({"max": {"cpu": "2"}}, {"requests": {"cpu": "1"}}, "maximum cpu usage per Pod is 2.  No limit is specified"),
        (
            {"maxLimitRequestRatio": {"cpu": "2"}},
            {"requests": {"cpu": "1"}, "limits": {"cpu": "3"}},
            "cpu max limit to request ratio per Pod is 2, but provided ratio is 3.000000",
        ),
    ],
)
def test_a_limit_range_bounds_pods(strict: Cluster, bounds: Any, amounts: Any, why: str) -> None:
    make(strict, "LimitRange", "l", spec={"limits": [{"type": "Pod", **bounds}]})
    _, error = new_pod(strict, containers=[container(**amounts)])
    assert error.message == f'pods "p" is forbidden: {why}'


def claim(made: Cluster, name: str, **spec: Any) -> Any:
    wanted = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}} | spec
    return make(made, "PersistentVolumeClaim", name, spec=wanted)


def test_a_claim_gets_the_newest_default_class_and_stays_while_it_is_used(strict: Cluster) -> None:
    assert claim(strict, "early")[0].spec.storage_class_name is None
    marked = {"annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
    for name in ("old", "new"):
        make(strict, "StorageClass", name, provisioner="example.com/disks", metadata=marked)
        strict.run(strict.kernel.now + 10**10)
    created, _ = claim(strict, "c")
    assert created.spec.storage_class_name == "new"
    assert created.metadata.finalizers == ("kubernetes.io/pvc-protection",)
    assert claim(strict, "none", storageClassName="")[0].spec.storage_class_name == ""


def test_a_claim_grows_only_where_its_class_allows_it(strict: Cluster) -> None:
    make(strict, "StorageClass", "fixed", provisioner="example.com/disks")
    make(strict, "StorageClass", "elastic", provisioner="example.com/disks", allowVolumeExpansion=True)

    def grown(obj: Any) -> Any:
        larger = obj.to_dict()["spec"] | {"resources": {"requests": {"storage": "2Gi"}}}
        return obj.replaced(spec=type(obj.spec).model_validate(larger))

    bound = lambda c: c.replaced(status=c.status.replaced(phase="Bound"))  # noqa: E731
    for name in ("fixed", "elastic"):
        claim(strict, name, storageClassName=name, volumeName="v")
        do(strict, "patch", PersistentVolumeClaim, "default", name, bound, subresource="status")
    error = do(strict, "patch", PersistentVolumeClaim, "default", "fixed", grown).error
    assert (error.code, "only dynamically provisioned pvc can be resized" in error.message) == (403, True)
    do(strict, "patch", PersistentVolumeClaim, "default", "elastic", grown).result  # noqa: B018


def quota(made: Cluster, hard: dict[str, str], **spec: Any) -> None:
    make(made, "ResourceQuota", "q", spec={"hard": hard} | spec)
    known = {"hard": hard, "used": dict.fromkeys(hard, "0")}
    counted = lambda q: q.replaced(status=type(q.status).model_validate(known))  # noqa: E731
    do(made, "patch", ResourceQuota, "default", "q", counted, subresource="status")


def used(made: Cluster) -> dict[str, str]:
    found = do(made, "get", ResourceQuota, "default", "q").result.status.used
    return {name: str(amount) for name, amount in found.items()}


def test_a_quota_is_charged_before_an_object_is_made(strict: Cluster) -> None:
    quota(strict, {"pods": "2", "requests.cpu": "1500m"})
    new_pod(strict, "a")
    assert used(strict) == {"pods": "1", "requests.cpu": "1"}
    _, error = new_pod(strict, "b")
    why = "exceeded quota: q, requested: requests.cpu=1, used: requests.cpu=1, limited: requests.cpu=1500m"
    assert (error.code, error.message) == (403, f'pods "b" is forbidden: {why}')
    _, error = new_pod(strict, "c", containers=[container()])
    assert error.message == 'pods "c" is forbidden: failed quota: q: must specify requests.cpu for: main'
    do(strict, "delete", Pod, "default", "a")
    assert used(strict) == {"pods": "1", "requests.cpu": "1"}


def test_a_quota_counts_only_what_is_in_its_scope(strict: Cluster) -> None:
    quota(strict, {"pods": "5"}, scopes=["BestEffort"])
    new_pod(strict, "a")
    new_pod(strict, "b", containers=[container()])
    assert used(strict) == {"pods": "1"}
    new_pod(strict, "c", containers=[container(requests={"ephemeral-storage": "1Gi"})])
    new_pod(strict, "d", containers=[container()], resources={"requests": {"cpu": "1"}})
    assert used(strict) == {"pods": "2"}


@pytest.mark.parametrize(
    ("amounts", "qos"),
    [
        ({"limits": {"cpu": "1", "memory": "1Gi"}}, "Guaranteed"),
        ({"requests": {"cpu": "1"}, "limits": {"cpu": "1"}}, "Burstable"),
        ({"requests": {"cpu": "0"}}, "BestEffort"),
    ],
)
def test_the_amounts_of_a_pod_decide_its_qos_class(strict: Cluster, amounts: dict[str, Any], qos: str) -> None:
    requests = amounts.get("requests", amounts.get("limits"))
    created, _ = new_pod(strict, containers=[container()], resources={**amounts, "requests": requests})
    assert created.status.qos_class == qos


def test_a_quota_without_status_enforces_nothing(strict: Cluster) -> None:
    make(strict, "ResourceQuota", "q", spec={"hard": {"pods": "0"}})
    assert new_pod(strict)[1] is None


def test_a_service_is_charged_for_what_an_update_adds(strict: Cluster) -> None:
    quota(strict, {"services.nodeports": "1"})
    make(strict, "Service", "s", spec={"ports": [{"port": 80}]})
    service = do(strict, "get", MODELS["Service"], "default", "s").result
    opened = service.replaced(spec=service.spec.replaced(type="NodePort"))
    do(strict, "update", opened).result  # noqa: B018
    assert used(strict) == {"services.nodeports": "1"}


def test_a_pod_carries_the_zone_of_its_node(strict: Cluster) -> None:
    make(strict, "Node", "n", metadata={"labels": {"topology.kubernetes.io/zone": "z", "disk": "ssd"}})
    new_pod(strict, metadata={"labels": {"app": "a"}})
    bind(strict, node="n")
    assert get(strict).metadata.labels == {"app": "a", "topology.kubernetes.io/zone": "z"}


def test_a_job_orphans_its_pods_unless_told_otherwise(strict: Cluster) -> None:
    job = {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "j"},
        "spec": {"template": {"spec": pod_spec()}},
    }
    model = type(do(strict, "create", parse(job)).result)
    assert do(strict, "delete", model, "default", "j").result.metadata.finalizers == ("orphan",)
    do(strict, "delete", model, "default", "j", propagation="Background")
    assert do(strict, "get", model, "default", "j").error.code == 404


@pytest.mark.parametrize("seed", range(6))
def test_a_priority_class_can_be_used_as_soon_as_its_creation_is_confirmed(seed: int) -> None:
    made = cluster({"etcd": {"network": {"kind": "uniform", "high": "40ms"}}}, scheduler=None, nodes=0, seed=seed)
    made.run(10**9)
    answers = Answers()
    high = MODELS["PriorityClass"].model_validate({"metadata": {"name": "high"}, "value": 7})
    made.client.create(high, lambda *_: made.client.create(pod("p", priorityClassName="high"), answers))
    made.run(2 * 10**9)
    assert answers.result.spec.priority == 7
