"""Controllers of what surrounds workloads, in a cluster that keeps all of Kubernetes' rules."""

from __future__ import annotations

from typing import Any

import pytest

from ksched.objects.apis.apps import Deployment
from ksched.objects.apis.autoscaling import HorizontalPodAutoscaler
from ksched.objects.apis.policy import PodDisruptionBudget
from ksched.objects.core.configuration import ConfigMap, ServiceAccount
from ksched.objects.core.events import Event
from ksched.objects.core.limits import ResourceQuota
from ksched.objects.core.namespace import Namespace
from ksched.objects.core.networking import EndpointSlice
from ksched.objects.core.storage import PersistentVolumeClaim
from ksched.objects.machinery.meta import KubeObject
from ksched.objects.manifests import read_manifests
from ksched.testing import Cluster

SHOP = "{apiVersion: v1, kind: Namespace, metadata: {name: shop}}"
WEB = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop, annotations: {ksched.dev/load-cpu: "4"}}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: main, image: web, resources: {requests: {cpu: "1"}}}]
"""


def whole_cluster(*manifests: str, **options: Any) -> Cluster:
    cluster = Cluster(nodes=3, options={"apiserver": {"admission": "strict"}, **options})
    pass_seconds(cluster, 1)
    for manifest in (SHOP, *manifests):
        cluster.apply(read_manifests(manifest, also=(HorizontalPodAutoscaler, ResourceQuota)))
        pass_seconds(cluster, 1)
    return cluster


def pass_seconds(cluster: Cluster, count: int) -> None:
    cluster.run(cluster.kernel.now + count * 10**9)


def objects(cluster: Cluster, cls: type[KubeObject]) -> list[Any]:
    found: list[Any] = []
    cluster.client.list(cls, lambda result, error: found.extend(result.items), namespace="shop")
    cluster.run(cluster.kernel.now)
    return found


def test_a_namespace_gets_a_service_account_and_the_certificate_of_its_api_server() -> None:
    cluster = whole_cluster()
    assert [account.name for account in objects(cluster, ServiceAccount)] == ["default"]
    assert [config.name for config in objects(cluster, ConfigMap)] == ["kube-root-ca.crt"]
    cluster.client.delete(ServiceAccount, "shop", "default")
    pass_seconds(cluster, 1)
    assert [account.name for account in objects(cluster, ServiceAccount)] == ["default"]


def test_a_service_has_the_ready_pods_it_selects() -> None:
    service = """
    apiVersion: v1
    kind: Service
    metadata: {name: web, namespace: shop}
    spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
    """
    cluster = whole_cluster(WEB, service)
    (one,) = objects(cluster, EndpointSlice)
    pods = cluster.pods()
    assert {endpoint.addresses for endpoint in one.endpoints} == {(pod.status.pod_ip,) for pod in pods.values()}
    assert all(endpoint.conditions.ready for endpoint in one.endpoints)
    assert [port.port for port in one.ports] == [8080]


@pytest.mark.slow
def test_a_budget_counts_on_the_scale_of_who_owns_its_pods() -> None:
    budget = """
    apiVersion: policy/v1
    kind: PodDisruptionBudget
    metadata: {name: web, namespace: shop}
    spec: {maxUnavailable: 50%, selector: {matchLabels: {app: web}}}
    """
    cluster = whole_cluster(WEB, budget)
    (found,) = objects(cluster, PodDisruptionBudget)
    status = found.status
    assert (status.expected_pods, status.current_healthy, status.desired_healthy) == (2, 2, 1)
    assert status.disruptions_allowed == 1


def test_a_quota_says_what_is_used_and_forgets_what_is_gone() -> None:
    quota = """
    apiVersion: v1
    kind: ResourceQuota
    metadata: {name: all, namespace: shop}
    spec: {hard: {pods: "10", requests.cpu: "20"}}
    """
    cluster = whole_cluster(WEB, quota)
    assert used(cluster) == {"pods": "2", "requests.cpu": "2"}
    cluster.client.delete(Deployment, "shop", "web")
    pass_seconds(cluster, 60)
    assert used(cluster) == {"pods": "0", "requests.cpu": "0"}


def used(cluster: Cluster) -> dict[str, str]:
    (quota,) = objects(cluster, ResourceQuota)
    return {name: str(amount) for name, amount in quota.status.used.items()}


AUTOSCALER = """
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web, namespace: shop}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  minReplicas: 1
  maxReplicas: 9
  metrics: [{type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 80}}}]
"""


def test_a_load_that_is_no_quantity_gives_an_autoscaler_no_metric() -> None:
    cluster = whole_cluster(WEB.replace('load-cpu: "4"', 'load-cpu: "much"'), AUTOSCALER)
    pass_seconds(cluster, 60)
    (found,) = objects(cluster, HorizontalPodAutoscaler)
    (active,) = (condition for condition in found.status.conditions if condition.type == "ScalingActive")
    assert (active.status, active.reason) == ("False", "FailedGetResourceMetric")


@pytest.mark.slow
def test_an_autoscaler_follows_the_load_and_waits_before_it_takes_pods_away() -> None:
    cluster = whole_cluster(WEB, AUTOSCALER)
    pass_seconds(cluster, 120)
    assert len(cluster.pods()) == 5
    cluster.client.patch(
        Deployment,
        "shop",
        "web",
        lambda web: web.replaced(
            metadata=web.metadata.replaced(annotations={**web.metadata.annotations, "ksched.dev/load-cpu": "1"})
        ),
    )
    pass_seconds(cluster, 200)
    assert len(cluster.pods()) == 5
    pass_seconds(cluster, 200)
    assert len(cluster.pods()) == 2
    (found,) = objects(cluster, HorizontalPodAutoscaler)
    assert found.status.desired_replicas == 2


def test_a_namespace_that_is_deleted_is_emptied_first() -> None:
    cluster = whole_cluster(WEB)
    cluster.client.delete(Namespace, None, "shop")
    pass_seconds(cluster, 60)
    assert not cluster.pods()
    for cls in (Deployment, ServiceAccount, ConfigMap):
        assert objects(cluster, cls) == []


def test_a_claim_names_its_provisioner_and_says_every_15_s_why_it_waits() -> None:
    storage_class = (
        "{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: fast}, provisioner: csi.example}"
    )
    claim = """
    apiVersion: v1
    kind: PersistentVolumeClaim
    metadata: {name: %s, namespace: shop}
    spec: {accessModes: [ReadWriteOnce], storageClassName: %s, resources: {requests: {storage: 1Gi}}}
    """
    cluster = whole_cluster(storage_class, claim % ("a", "fast"), claim % ("b", "missing"))
    made, waiting = objects(cluster, PersistentVolumeClaim)
    assert made.status.phase == "Bound"
    assert made.metadata.annotations["volume.kubernetes.io/storage-provisioner"] == "csi.example"
    assert waiting.status.phase == "Pending"
    pass_seconds(cluster, 30)
    (event,) = [event for event in objects(cluster, Event) if event.involved_object.name == "b"]
    assert (event.reason, event.count) == ("ProvisioningFailed", 3)


@pytest.mark.parametrize(
    ("annotations", "options", "percent"),
    [('ksched.dev/containers: "{main: {cpu: 1}}"', {}, 200), ("", {"usage": {}}, 100)],
)
def test_an_autoscaler_sees_the_usage_that_kubelets_measure(annotations: str, options: Any, percent: int) -> None:
    web = WEB.replace('ksched.dev/load-cpu: "4"', "").replace('cpu: "1"', "cpu: 500m")
    web = web.replace("{labels:", f"{{annotations: {{{annotations}}}, labels:")
    cluster = whole_cluster(web, AUTOSCALER, **options)
    pass_seconds(cluster, 200)
    (found,) = objects(cluster, HorizontalPodAutoscaler)
    assert found.status.current_metrics[0]["resource"]["current"]["averageUtilization"] == percent
    assert len(cluster.pods()) == found.spec.max_replicas


def test_selectors_follow_their_own_changes_and_those_of_pods() -> None:
    def budget(name: str, selector: str) -> str:
        kind = "apiVersion: policy/v1, kind: PodDisruptionBudget"
        return (
            f"{{{kind}, metadata: {{name: {name}, namespace: shop}}, spec: {{minAvailable: 0, selector: {selector}}}}}"
        )

    def selected() -> tuple[dict[str, int], list[list[str]]]:
        """Count the pods of each budget, and name the budgets that an eviction of each pod would ask."""
        pass_seconds(cluster, 1)
        counts = {one.name: one.status.current_healthy or 0 for one in objects(cluster, PodDisruptionBudget)}
        asked = (cluster.api.lookup.selecting("poddisruptionbudgets.policy", pod) for pod in cluster.pods().values())
        return counts, sorted(sorted(one.name for one in budgets) for budgets in asked)

    without_anchor = "{matchExpressions: [{key: tier, operator: Exists}]}"
    # Of several budgets, a change of a pod updates only the first.
    cluster = whole_cluster(WEB, budget("tiers", without_anchor), budget("web", "{matchLabels: {app: web}}"))
    pod, *others = cluster.pods().values()
    assert selected() == ({"tiers": 0, "web": 1 + len(others)}, [["web"]] * (1 + len(others)))

    labels = {**pod.metadata.labels, "tier": "a"}
    cluster.client.update(pod.replaced(metadata=pod.metadata.replaced(labels=labels)))
    assert selected() == ({"tiers": 1, "web": 1 + len(others)}, [["tiers", "web"]] + [["web"]] * len(others))

    (web,) = (one for one in objects(cluster, PodDisruptionBudget) if one.name == "web")
    selector = web.spec.selector.replaced(match_labels={"tier": "a"})
    cluster.client.update(web.replaced(spec=web.spec.replaced(selector=selector)))
    assert selected() == ({"tiers": 1, "web": 1}, [[]] * len(others) + [["tiers", "web"]])
