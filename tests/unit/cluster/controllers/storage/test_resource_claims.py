"""Device claims in a whole cluster: made from templates, allocated, shared, and given back with the pod."""

from __future__ import annotations

from typing import Any

import pytest

from ksched.cluster.scheduler.api_port import PluginApi
from ksched.framework import load_configuration
from ksched.objects import Pod, parse
from ksched.objects.apis.devices import CLAIM_FINALIZER, DeviceAllocationResult, ResourceClaim
from ksched.tables import PodView
from ksched.testing import Cluster
from ksched.units import MILLISECOND, SECOND
from ksched_plugins.kubernetes.claim_reservations import Reservations

DEVICES = """
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: gpu}
spec:
  selectors: [{cel: {expression: "device.driver == 'gpu.example.com'"}}]
  extendedResourceName: example.com/gpu
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: one-gpu, namespace: default}
spec:
  metadata: {labels: {made: here}}
  spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu}}]}}
---
apiVersion: resource.k8s.io/v1beta2
kind: ResourceClaim
metadata: {name: shared, namespace: default}
spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu}}]}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: n1-gpus}
spec:
  driver: gpu.example.com
  nodeName: n1
  pool: {name: n1, generation: 1, resourceSliceCount: 1}
  devices: [{name: gpu-0}]
"""


def pod(name: str, *, template: str | None = None, claim: str | None = None, gpus: int = 0) -> Any:
    """A pod that claims a device: by template, by name, or as an extended resource."""
    amounts = {"example.com/gpu": str(gpus)} if gpus else {}
    sources = {"resourceClaimTemplateName": template, "resourceClaimName": claim}
    source = {key: value for key, value in sources.items() if value}
    spec = {
        "restartPolicy": "Never",
        "containers": [{"name": "c", "image": "i", "resources": {"requests": amounts, "limits": amounts}}],
        "resourceClaims": [{"name": "gpu", **source}] if source else [],
    }
    return parse({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "default"}, "spec": spec})


@pytest.fixture(params=[{}, {"request": "3ms", "response": "4ms", "watch": "9ms"}], ids=["instant", "latency"])
def cluster(request: pytest.FixtureRequest) -> Cluster:
    profile = load_configuration({}, kubernetes="1.36")
    made = Cluster(nodes=2, profile=profile, options={"apiserver": request.param})
    made.apply(DEVICES)
    return made


def claims(cluster: Cluster) -> dict[str, ResourceClaim]:
    return cluster.objects(ResourceClaim)


@pytest.mark.slow
def test_a_claim_is_made_for_a_pod_and_goes_with_it(cluster: Cluster) -> None:
    cluster.apply(pod("first", template="one-gpu"))
    cluster.apply(pod("second", template="one-gpu"))
    first = cluster.until("first is Running")
    assert first.spec.node_name == "n1"
    name = first.status.resource_claim_statuses[0].resource_claim_name
    assert name.startswith("first-gpu-")
    claim = claims(cluster)[f"default/{name}"]
    assert claim.metadata.labels == {"made": "here"}
    assert claim.metadata.annotations == {"resource.kubernetes.io/pod-claim-name": "gpu"}
    assert [consumer.name for consumer in claim.status.reserved_for] == ["first"]
    assert claim.status.allocation.devices.results[0].device == "gpu-0"

    cluster.until("second is Unschedulable")
    assert cluster.decisions[-1].message() == (
        "0/2 nodes are available: 2 cannot allocate all claims. still not schedulable, "
        "preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling."
    )
    cluster.client.delete(Pod, "default", "first")
    assert cluster.until("second is Running").spec.node_name == "n1"
    assert f"default/{name}" not in claims(cluster)


def test_pods_share_a_claim_which_is_free_when_the_last_is_gone(cluster: Cluster) -> None:
    for name in ("first", "second"):
        cluster.apply(pod(name, claim="shared"))
    for name in ("first", "second"):
        assert cluster.until(f"{name} is Running").spec.node_name == "n1"
    assert len(claims(cluster)["default/shared"].status.reserved_for) == 2
    cluster.client.delete(Pod, "default", "first")
    cluster.until(lambda c: len(claims(c)["default/shared"].status.reserved_for) == 1)
    assert claims(cluster)["default/shared"].status.allocation is not None
    cluster.client.delete(Pod, "default", "second")
    cluster.until(lambda c: claims(c)["default/shared"].status.allocation is None)


def test_an_allocated_claim_is_protected_until_its_pod_is_gone(cluster: Cluster) -> None:
    cluster.apply(pod("first", claim="shared"))
    cluster.until("first is Running")
    assert claims(cluster)["default/shared"].metadata.finalizers == (CLAIM_FINALIZER,)
    cluster.client.delete(ResourceClaim, "default", "shared")
    cluster.until(lambda c: claims(c)["default/shared"].metadata.deletion_timestamp is not None)
    cluster.client.delete(Pod, "default", "first")
    cluster.until(lambda c: not claims(c))


@pytest.mark.slow
def test_a_claim_that_gets_its_finalizer_keeps_its_device_from_others(cluster: Cluster) -> None:
    cluster.apply(DEVICES.split("---")[2].replace("name: shared", "name: other"))
    cluster.apply(pod("first", claim="shared"))
    for number in range(30):  # one attempt each millisecond, while the first pod's writes are in flight
        cluster.run(cluster.kernel.now + MILLISECOND)
        cluster.apply(pod(f"late-{number}", claim="other"))
    cluster.until("first is Running")
    assert claims(cluster)["default/other"].status.allocation is None


def test_a_pod_does_not_join_a_claim_that_was_allocated_again_elsewhere(cluster: Cluster) -> None:
    cluster.apply(pod("first", claim="shared"))
    cluster.until("first is Running")
    stale = claims(cluster)["default/shared"]
    (result,) = stale.status.allocation.devices.results
    moved = stale.status.allocation.replaced(devices=DeviceAllocationResult(results=(result.replaced(pool="n0"),)))
    stale = stale.replaced(status=stale.status.replaced(allocation=moved))
    reservations, api = Reservations(PodView(pod("second")), [stale], None), PluginApi(cluster.client, None)
    reservations.write(api)
    cluster.run(cluster.kernel.now + SECOND)
    assert "got allocated elsewhere in the meantime" in reservations.write(api).reasons[0]
    assert [consumer.name for consumer in claims(cluster)["default/shared"].status.reserved_for] == ["first"]


def test_an_extended_resource_is_claimed_by_the_scheduler(cluster: Cluster) -> None:
    cluster.apply(pod("first", gpus=1))
    first = cluster.until("first is Running")
    status = first.status.extended_resource_claim_status
    assert first.spec.node_name == "n1"
    assert status["resourceClaimName"].startswith("first-extended-resources-")
    assert status["requestMappings"] == [
        {"containerName": "c", "resourceName": "example.com/gpu", "requestName": "container-0-request-0"}
    ]
    cluster.apply(pod("second", template="one-gpu"))
    cluster.until("second is Unschedulable")
    cluster.client.delete(Pod, "default", "first")
    cluster.until("second is Running")


def test_a_selector_that_fails_ends_the_attempt_which_is_repeated(cluster: Cluster) -> None:
    selector = """{cel: {expression: "device.attributes['gpu.example.com'].model == 'a100'"}}"""
    broken = DEVICES.split("---")[2].replace("name: shared", "name: broken")
    cluster.apply(broken.replace("deviceClassName: gpu", f"deviceClassName: gpu, selectors: [{selector}]"))
    cluster.apply(pod("first", claim="broken"))
    cluster.until(lambda c: len(c.decisions) == 3)
    assert {decision.message() for decision in cluster.decisions} == {
        'running "DynamicResources" filter plugin: claim default/broken: selector #0: '
        "CEL runtime error: no such key: model"
    }
    condition = cluster.objects(Pod)["default/first"].status.conditions[0]
    assert (condition.reason, condition.message) == ("SchedulerError", cluster.decisions[0].message())


def test_a_pod_waits_for_its_template(cluster: Cluster) -> None:
    cluster.apply(pod("early", template="later"))
    cluster.run(cluster.kernel.now)
    assert not cluster.decisions
    cluster.apply(DEVICES.split("---")[1].replace("name: one-gpu", "name: later"))
    cluster.until("early is Running")
