"""Which usage and requests a HorizontalPodAutoscaler counts."""

from __future__ import annotations

from contextlib import nullcontext

import pytest
import yaml

from ksched.cluster.controllers.apps.scaling import History, Tolerance, replicas_for
from ksched.errors import InputError
from ksched.objects import ManifestWarning
from ksched.objects.apis.autoscaling import HorizontalPodAutoscaler, ScalingBehavior
from ksched.sim import SECOND
from ksched.testing import Cluster, make_node, make_pod
from tests.unit.features.autoscaling.scenarios import played


def container(name, **fields):
    return {"name": name, "image": "c", "resources": {"requests": {"cpu": "100m", "memory": "100Mi"}}, **fields}


def metric(name="cpu", only=None):
    source = {"name": name, "target": {"type": "Utilization", "averageUtilization": 50}}
    if only is None:
        return {"type": "Resource", "resource": source}
    return {"type": "ContainerResource", "containerResource": source | {"container": only}}


def replicas(
    folder, usage, *metrics, autoscalers=1, span="20s", target="web", group="apps", load=None, more=None, **spec
):
    """The pods after the first decisions of an autoscaler, of which there were four.

    ``more`` has further keys for the "header", the "autoscaler" and the Deployment's "annotations".
    """
    more = {"header": {}, "autoscaler": {}, "annotations": {}} | (more or {})
    metadata = {"labels": {"app": "web"}, "annotations": {"ksched.dev/containers": usage}}
    template = {"metadata": metadata, "spec": {"containers": [container("c")], **spec}}
    web = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}}
    web["spec"] = {"replicas": 4, "selector": {"matchLabels": {"app": "web"}}, "template": template}
    web["metadata"]["annotations"] = more["annotations"] if load is None else {"ksched.dev/load-cpu": load}
    target = {"apiVersion": f"{group}/v1", "kind": "Deployment", "name": target}
    scaler = {"apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler"}
    scaler["spec"] = {"scaleTargetRef": target, "maxReplicas": 20, "metrics": list(metrics), **more["autoscaler"]}
    scalers = [scaler | {"metadata": {"name": f"h{number}"}} for number in range(autoscalers)]
    return sum(
        pod.ended_ns is None for pod in played(folder, {"for": span} | more["header"], web, *scalers).pods.values()
    )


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


@pytest.mark.slow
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
        ("{c: {cpu: 75m}}", {"group": "extensions"}, 'no matches for kind "Deployment" in group "extensions"'),
        ("{c: {cpu: 50m}}", {"load": "two"}, "Deployment web: ksched.dev/load-cpu is ignored: 'two' is not a quantity"),
    ],
)
def test_a_mistake_that_keeps_an_autoscaler_idle_gets_a_warning(tmp_path, usage, mistake, warning):
    with pytest.warns(ManifestWarning, match=warning):
        assert replicas(tmp_path, usage, metric(), **mistake) == 4


@pytest.mark.slow
@pytest.mark.parametrize(("version", "expected"), [("1.30", 4), ("1.34", 4), ("1.35", 5), ("1.37", 5)])
def test_a_tolerance_applies_from_1_35(tmp_path, version, expected):
    more = {"header": {"kubernetes": version}, "autoscaler": {"behavior": {"scaleUp": {"tolerance": "0.02"}}}}
    with pytest.warns(ManifestWarning, match='tolerance is dropped.*"1.35"') if expected == 4 else nullcontext():
        assert replicas(tmp_path, "{c: {cpu: 53m}}", metric(), more=more) == expected


@pytest.mark.parametrize(("version", "expected"), [("1.33", 6), ("1.34", 4)])
def test_pod_level_requests_count_from_1_34(tmp_path, version, expected):
    more, resources = {"header": {"kubernetes": version}}, {"requests": {"cpu": "150m"}}
    assert replicas(tmp_path, "{c: {cpu: 75m}}", metric(), more=more, resources=resources) == expected


def strict_cluster(version):
    return Cluster(1, options={"kubernetes": version, "apiserver": {"admission": "strict"}})


def scaler_of(**spec):
    spec = {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}, "maxReplicas": 9, **spec}
    return HorizontalPodAutoscaler.model_validate({"metadata": {"name": "h"}, "spec": spec})


def stored(cluster):
    return cluster.objects(HorizontalPodAutoscaler)["default/h"]


def test_an_update_cannot_add_a_tolerance_before_1_35():
    cluster = strict_cluster("1.34")
    cluster.apply(scaler_of())
    cluster.apply(scaler_of(behavior={"scaleDown": {"tolerance": "0.5", "stabilizationWindowSeconds": 7}}))
    rules = stored(cluster).spec.behavior.scale_down
    assert ("tolerance" in rules.to_dict(), rules.stabilization_window_seconds) == (False, 7)


def test_zero_replicas_need_1_37_and_an_external_metric():
    external = {"metric": {"name": "jobs"}, "target": {"type": "Value", "value": "1"}}
    scaler = scaler_of(minReplicas=0, metrics=[{"type": "External", "external": external}])
    with pytest.raises(InputError, match=r"minReplicas.*greater than or equal to 1"):
        strict_cluster("1.36").apply(scaler)
    cluster = strict_cluster("1.37")
    cluster.apply(scaler)
    assert stored(cluster).spec.min_replicas == 0
    with pytest.raises(InputError, match="at least one Object or External metric"):
        cluster.apply(scaler_of(minReplicas=0))


@pytest.mark.parametrize(("version", "generation", "is_synced"), [("1.36", None, False), ("1.37", 2, True)])
def test_from_1_37_an_autoscaler_has_a_generation_and_is_synced_at_once(version, generation, is_synced):
    cluster = strict_cluster(version)
    cluster.apply(scaler_of())
    cluster.apply(scaler_of(maxReplicas=5))
    cluster.run(cluster.kernel.now + SECOND)
    assert (stored(cluster).metadata.generation, bool(stored(cluster).status.conditions)) == (generation, is_synced)


def sized(name, request, limit=None, resource="cpu"):
    return container(name, resources={"requests": {resource: request}, "limits": {resource: limit} if limit else {}})


@pytest.mark.parametrize(
    ("web", "proxy", "only", "expected"),
    [
        (("500m", "1"), ("100m", "100m"), None, 8),
        (("300m", None), ("300m", "300m"), None, 8),
        (("500m", None), ("100m", None), "proxy", 8),
    ],
)
def test_no_load_is_lost_in_a_small_container(tmp_path, web, proxy, only, expected):
    containers = [sized("web", *web), sized("proxy", *proxy)]
    assert replicas(tmp_path, "{}", metric(only=only), load="2400m", containers=containers) == expected


def test_load_beyond_one_limit_goes_to_the_other_containers(tmp_path):
    containers = [sized("web", "100m"), sized("proxy", "100m", "100m")]
    average = {"name": "cpu", "container": "web", "target": {"type": "AverageValue", "averageValue": "200m"}}
    only_web = {"type": "ContainerResource", "containerResource": average}
    assert replicas(tmp_path, "{}", only_web, load="1600m", containers=containers) == 6  # 300m each, not 200m


@pytest.mark.parametrize(
    ("resource", "limit", "load", "warning"),
    [("memory", "512Mi", "6Gi", "needs 12 replicas.*OOM-killed"), ("cpu", "100m", "3", "needs 30 replicas.*throttled")],
)
def test_a_load_beyond_all_limits_gets_a_warning(tmp_path, resource, limit, load, warning):
    more, containers = {"annotations": {f"ksched.dev/load-{resource}": load}}, [sized("c", limit, limit, resource)]
    with pytest.warns(ManifestWarning, match=warning):
        assert replicas(tmp_path, "{}", metric(resource), more=more, containers=containers) == 8


def test_a_policy_counts_from_the_size_at_the_start_of_its_period():
    policy = {"type": "Pods", "value": 2, "periodSeconds": 60}
    behavior, history = ScalingBehavior.model_validate({"scaleUp": {"policies": [policy]}}), History(0, 10)
    history.scaled(SECOND, 10, 4)
    assert history.verdict(2 * SECOND, 4, 20, (1, 20), behavior).replicas == 12


@pytest.mark.parametrize(
    ("direction", "percent", "before", "wanted", "limit"), [("Up", 10, 100, 200, 111), ("Down", 80, 10, 1, 1)]
)
def test_percent_policies_round_as_floating_point_does(direction, percent, before, wanted, limit):
    rules = {"stabilizationWindowSeconds": 0, "policies": [{"type": "Percent", "value": percent, "periodSeconds": 60}]}
    behavior = ScalingBehavior.model_validate({f"scale{direction}": rules})
    assert History(0, before).verdict(SECOND, before, wanted, (1, 200), behavior).replicas == limit


@pytest.mark.parametrize(("used", "expected"), [(0, 2), (40, 10), (150, 10)])
def test_pods_without_metrics_never_reverse_or_overdo_a_change(used, expected):
    def ratio(usage):
        return sum(usage.values()) / len(usage) / 50

    assert replicas_for(10, ratio, {"a": used, "b": used}, (), Tolerance(), {"crashing": 100}) == expected


def deployment(name, labels, usage):
    metadata = {"labels": labels, "annotations": {"ksched.dev/containers": usage}}
    template = {"metadata": metadata, "spec": {"containers": [container("c")]}}
    spec = {"replicas": 2, "selector": {"matchLabels": labels}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


def autoscaler(name, **spec):
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": name}
    spec = {"scaleTargetRef": target, "maxReplicas": 20, "metrics": [metric()], **spec}
    return {"apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": {"name": name}, "spec": spec}


def test_autoscalers_whose_targets_share_pods_are_ambiguous(tmp_path):
    usage = "{c: {cpu: 50m}}"
    both = deployment("web", {"app": "web"}, usage), deployment("canary", {"app": "web", "track": "canary"}, usage)
    with pytest.warns(ManifestWarning, match="controlled by multiple HPAs"):
        played(tmp_path, {"for": "40s"}, *both, autoscaler("web"), autoscaler("canary"))


def test_crashing_pods_count_as_fully_used_when_scaling_down(tmp_path):
    """Two idle pods alone would be scaled to one. With two pods that crash, utilization is at its target."""
    web = deployment("web", {"app": "web"}, "{c: {cpu: 1m}}")
    crashing = deployment("crashing", {"app": "web", "track": "crashing"}, "{c: {run: 1s, exit: 1}}")
    scaler = autoscaler("web", behavior={"scaleDown": {"stabilizationWindowSeconds": 0}})
    record = played(tmp_path, {"for": "20s"}, web, crashing, scaler)
    assert sum(pod.ended_ns is None for pod in record.pods.values()) == 4


@pytest.mark.parametrize(("usage", "load"), [("{c: {cpu: 3}}", None), ("{}", "12")])
@pytest.mark.parametrize("level", ["container", "pod"])
@pytest.mark.filterwarnings("ignore:.*the rest is throttled")
def test_a_cpu_limit_caps_usage(tmp_path, usage, load, level):
    resources = {"resources": {"requests": {"cpu": "100m"}, "limits": {"cpu": "100m"}}}
    spec = resources if level == "pod" else {"containers": [container("c", **resources)]}
    target = metric()
    target["resource"]["target"]["averageUtilization"] = 80
    assert replicas(tmp_path, usage, target, load=load, **spec) == 5


def test_pods_share_a_full_node_by_their_requests():
    cluster = Cluster([make_node("n", cpu=4)])
    for name, request, demand in [("a", 1, "30"), ("b", 2, "30"), ("c", 1, "100m")]:
        containers = [container("c", resources={"requests": {"cpu": request}})]
        behavior = {"ksched.dev/containers": f"{{c: {{cpu: {demand}}}}}"}
        cluster.apply(make_pod(name, containers=containers, annotations=behavior))
    cluster.run(5 * SECOND)
    # Under cgroup v2, 1 and 2 CPUs have the weights 39 and 79, which divide the other 3,900 millicores.
    assert [cluster.kubelets.usage(pod)["c"]["cpu"] for pod in cluster.pods().values()] == [1289, 2611, 100]


def test_a_strict_test_cluster_runs_an_autoscaler_of_v1():
    scaler = autoscaler("web", targetCPUUtilizationPercentage=50) | {"apiVersion": "autoscaling/v1"}
    del scaler["spec"]["metrics"]
    cluster = Cluster(options={"apiserver": {"admission": "strict"}})
    cluster.apply(yaml.safe_dump_all([deployment("web", {"app": "web"}, "{c: {cpu: 100m}}"), scaler]))
    cluster.run(20 * SECOND)
    assert len(cluster.pods()) == 4


@pytest.mark.parametrize(("first", "second", "expected"), [(None, None, 3), (2, None, 1), (None, 2, 2)])
def test_applying_again_keeps_replicas_that_no_manifest_sets(tmp_path, first, second, expected):
    def web(count):
        manifest = deployment("web", {"app": "web"}, "{c: {cpu: 50m}}")
        del manifest["spec"]["replicas"]
        manifest["spec"] |= {"replicas": count} if count else {}
        return manifest

    steps = web(first), autoscaler("web", minReplicas=3), {"at": "20s"}, web(second)
    record = played(tmp_path, {"for": "25s"}, *steps)
    assert sum(pod.ended_ns is None for pod in record.pods.values()) == expected
