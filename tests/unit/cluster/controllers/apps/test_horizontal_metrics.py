"""Which usage and requests a HorizontalPodAutoscaler counts."""

from __future__ import annotations

import pytest

from ksched.cluster.controllers.apps.scaling import History
from ksched.objects import ManifestWarning
from ksched.objects.apis.autoscaling import ScalingBehavior
from ksched.sim import SECOND
from tests.unit.features.autoscaling.scenarios import played


def container(name, **fields):
    return {"name": name, "image": "c", "resources": {"requests": {"cpu": "100m", "memory": "100Mi"}}, **fields}


def metric(name="cpu", only=None):
    source = {"name": name, "target": {"type": "Utilization", "averageUtilization": 50}}
    if only is None:
        return {"type": "Resource", "resource": source}
    return {"type": "ContainerResource", "containerResource": source | {"container": only}}


def replicas(folder, usage, *metrics, autoscalers=1, span="20s", target="web", load=None, **spec):
    """The pods after the first decisions of an autoscaler, of which there were four."""
    metadata = {"labels": {"app": "web"}, "annotations": {"ksched.dev/containers": usage}}
    template = {"metadata": metadata, "spec": {"containers": [container("c")], **spec}}
    web = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}}
    web["spec"] = {"replicas": 4, "selector": {"matchLabels": {"app": "web"}}, "template": template}
    web["metadata"]["annotations"] = {} if load is None else {"ksched.dev/load-cpu": load}
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": target}
    scaler = {"apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler"}
    scaler["spec"] = {"scaleTargetRef": target, "maxReplicas": 20, "metrics": list(metrics)}
    scalers = [scaler | {"metadata": {"name": f"h{number}"}} for number in range(autoscalers)]
    return sum(pod.ended_ns is None for pod in played(folder, {"for": span}, web, *scalers).pods.values())


SIDECAR = {"initContainers": [container("s", restartPolicy="Always")]}


@pytest.mark.parametrize(
    ("only", "spec", "expected"),
    [
        (None, SIDECAR, 6),
        ("c", SIDECAR, 4),
        ("s", SIDECAR, 8),
        (None, SIDECAR | {"resources": {"requests": {"cpu": "300m"}}}, 4),
    ],
)
def test_sidecars_single_containers_and_pod_level_requests(tmp_path, only, spec, expected):
    assert replicas(tmp_path, "{c: {cpu: 50m}, s: {cpu: 100m}}", metric(only=only), **spec) == expected


def test_the_metric_of_an_absent_container_is_unavailable(tmp_path):
    with pytest.warns(ManifestWarning, match="did not receive metrics"):
        assert replicas(tmp_path, "{c: {cpu: 75m}}", metric(only="absent")) == 4


@pytest.mark.parametrize(("cpu", "span", "expected"), [("10m", "7m", 4), ("75m", "20s", 6)])
def test_an_unavailable_metric_allows_only_scaling_up(tmp_path, cpu, span, expected):
    external = {"metric": {"name": "jobs"}, "target": {"type": "Value", "value": "1"}}
    with pytest.warns(ManifestWarning, match="never scales down"):
        found = replicas(
            tmp_path, f"{{c: {{cpu: {cpu}}}}}", metric(), {"type": "External", "external": external}, span=span
        )
    assert found == expected


@pytest.mark.filterwarnings("ignore:.*cannot scale.*needs ready pods")
@pytest.mark.parametrize(("name", "expected"), [("memory", 6), ("cpu", 4)])
def test_only_the_memory_of_pods_that_were_never_ready_counts(tmp_path, name, expected):
    spec = {"readinessGates": [{"conditionType": "example.com/never"}]}
    assert replicas(tmp_path, "{c: {cpu: 75m, memory: 75Mi}}", metric(name), **spec) == expected


def test_two_autoscalers_of_one_workload_do_nothing(tmp_path):
    with pytest.warns(ManifestWarning, match="controlled by multiple HPAs"):
        assert replicas(tmp_path, "{c: {cpu: 75m}}", metric(), autoscalers=2) == 4


@pytest.mark.parametrize(
    ("usage", "mistake", "warning"),
    [
        ("{}", {}, "h0 cannot scale: .*Deployment web needs .* a usage"),
        ("{c: {cpu: 75m}}", {"target": "wbe"}, 'h0 cannot scale: .*"wbe" not found; check its scaleTargetRef'),
        ("{c: {cpu: 50m}}", {"load": "two"}, "Deployment web: ksched.dev/load-cpu is ignored: 'two' is not a quantity"),
    ],
)
def test_a_mistake_that_keeps_an_autoscaler_idle_gets_a_warning(tmp_path, usage, mistake, warning):
    with pytest.warns(ManifestWarning, match=warning):
        assert replicas(tmp_path, usage, metric(), **mistake) == 4


def test_a_policy_counts_from_the_size_at_the_start_of_its_period():
    policy = {"type": "Pods", "value": 2, "periodSeconds": 60}
    behavior, history = ScalingBehavior.model_validate({"scaleUp": {"policies": [policy]}}), History(0, 10)
    history.scaled(SECOND, 10, 4)
    assert history.verdict(2 * SECOND, 4, 20, (1, 20), behavior).replicas == 12
