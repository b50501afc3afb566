"""Rules of upstream's kubelet for restarts, updates, termination and eviction, and warnings about missing ones."""

import json

import pyarrow as pa
import pytest

from ksched.cluster.kubelet.node.volumes import unbound_claim
from ksched.experiments.inspection.manifests.dump_format import import_dump
from ksched.objects import ManifestWarning, Pod
from ksched.objects.core.pod import EphemeralContainer
from ksched.objects.core.storage import PersistentVolumeClaim
from ksched.sim import SECOND
from ksched.testing import Cluster, make_node, make_pod
from ksched.traces import load_trace, write_trace
from ksched.traces.build import table_of
from ksched.traces.schema import TABLES
from ksched.traces.trace import Trace
from tests.unit.cluster.kubelet.node.test_limits_and_preemption import BEHAVIOR, container, critical, states
from tests.unit.cluster.kubelet.stories import Story
from tests.unit.experiments.small import make_trace, run_one
from tests.unit.features.autoscaling.scenarios import played

UNHEALTHY = "containers: [{name: c, livenessProbe: {exec: {command: [x]}}}], does: {c: {fails: {liveness: always}}}"


def times(story, reason):
    return [time for time, event in story.events if event == reason]


def kubelet_of(cluster):
    (kubelet,) = cluster.kubelets.by_node.values()
    return kubelet


def update(story, **changes):
    def change(pod):
        return pod.replaced(spec=pod.spec.replaced(**changes))

    story.cluster.client.patch(Pod, "default", "p", change)


def test_a_killed_container_waits_only_once_its_back_off_exceeds_its_run_time():
    story = Story(f"{{{UNHEALTHY}}}", until=230)
    assert times(story, "Started") == [0, 30, 60, 90, 120, 190]


def test_a_killed_container_restarts_on_failure_even_if_it_exits_with_zero():
    story = Story(f"{{restartPolicy: OnFailure, {UNHEALTHY}}}", until=40, options={"runtime": {"sigterm_exit_code": 0}})
    assert times(story, "Started") == [0, 30]


def test_a_new_image_restarts_the_container_under_any_policy():
    story = Story("{restartPolicy: Never, containers: [{name: c}]}", until=10)
    (old,) = kubelet_of(story.cluster).pods[0].spec.containers
    update(story, containers=(old.replaced(image="work:v2"),))
    story.run(100)
    (status,) = story.status()["containerStatuses"]
    assert (times(story, "Started"), status["image"], status["restartCount"]) == ([0, 10], "work:v2", 1)


@pytest.mark.parametrize("before", ["", "activeDeadlineSeconds: 90, "])
def test_a_deadline_can_be_added_or_shortened(before):
    story = Story(f"{{{before}containers: [{{name: c}}]}}", until=10)
    update(story, active_deadline_seconds=25)
    story.run(100)
    assert times(story, "DeadlineExceeded") == [25]


def test_readiness_is_probed_while_a_pod_terminates():
    probe = "readinessProbe: {exec: {command: [x]}, periodSeconds: 5, failureThreshold: 1}"
    story = Story(
        f"{{containers: [{{name: c, {probe}}}], does: {{c: {{stop: 20s, fails: {{readiness: 12s..}}}}}}}}", until=10
    )
    story.cluster.client.delete(Pod, "default", "p")
    story.run(100)
    assert (15, "Running", {"c": "started"}) in story.rows


def test_a_grace_period_of_zero_leaves_a_hook_one_second():
    hook = "lifecycle: {preStop: {exec: {command: [x]}}}"
    spec = f"terminationGracePeriodSeconds: 0, activeDeadlineSeconds: 10, containers: [{{name: c, {hook}}}]"
    assert Story(f"{{{spec}, does: {{c: {{pre_stop: 5s}}}}}}").rows[-1][:2] == (11, "Failed")


def test_a_reboot_does_not_initialize_a_pod_that_cannot_restart():
    story = Story(
        "{restartPolicy: Never, initContainers: [{name: i}], containers: [{name: c}], does: {i: {run: 5s}}}", 10
    )
    (node,) = story.cluster.kubelets.by_node
    story.cluster.kubelets.fail(node)
    story.cluster.kubelets.recover(node)
    story.run(100)
    assert story.rows[-1][:2] == (10, "Failed")


def test_victims_of_a_critical_pod_stop_one_after_the_other():
    cluster = Cluster(1)
    slow = {"annotations": {BEHAVIOR: "{c: {stop: 20s}}"}, "containers": [container(requests={"cpu": 2})]}
    cluster.apply([make_pod("a", **slow), make_pod("b", **slow)])
    states(cluster)
    cluster.apply(critical("agent", 4))
    cluster.until("agent is Running")
    assert cluster.kernel.now == 70 * SECOND


def test_cpu_is_checked_before_ephemeral_storage_and_memory():
    cluster = Cluster([make_node("n")])
    requests = {"ephemeral-storage": "1Pi", "memory": "1Pi", "cpu": 1000}
    cluster.apply(make_pod("p", node_name="n", containers=[container(requests=requests)]))
    assert states(cluster) == {"p": "OutOfcpu"}


def test_a_memory_limit_of_zero_is_no_limit():
    cluster = Cluster(1)
    pod = {"annotations": {BEHAVIOR: "{c: {memory: 1Gi}}"}, "containers": [container(limits={"memory": 0})]}
    cluster.apply(make_pod("p", restartPolicy="Never", **pod))
    assert states(cluster) == {"p": "Running"}


def test_disk_pressure_evicts_the_crashed_pod_that_causes_it():
    cluster = Cluster(1)
    kubelet = kubelet_of(cluster)
    usage = f"{{c: {{run: 1s, exit: 1, disk: {kubelet.runtime.image_fs_info().capacity // 2}}}}}"
    crashing = make_pod("crashing", annotations={BEHAVIOR: usage}, containers=[container()], restartPolicy="Always")
    cluster.apply([make_pod("innocent"), crashing])
    assert states(cluster) == {"innocent": "Running", "crashing": "Evicted"}


def test_an_evicted_pod_frees_its_disk():
    cluster = Cluster(1)
    limited = container(limits={"ephemeral-storage": "1Gi"}, requests={"ephemeral-storage": 0})
    cluster.apply(make_pod("p", annotations={BEHAVIOR: "{c: {disk: 5Gi}}"}, containers=[limited]))
    assert states(cluster) == {"p": "Evicted"}
    assert kubelet_of(cluster).runtime.image_fs_info().used == 0


SIZE_LIMIT = {"volumes": [{"name": "v", "emptyDir": {"sizeLimit": "1Gi"}}]}
RULE = {"action": "RestartAllContainers", "exitCodes": {"operator": "In", "values": [1]}}


@pytest.mark.parametrize(
    ("spec", "warning"),
    [
        (SIZE_LIMIT, "emptyDir.sizeLimit"),
        ({"os": {"name": "windows"}}, "spec.os"),
        ({"securityContext": {"sysctls": [{"name": "net.core.somaxconn", "value": "1"}]}}, "sysctls"),
        ({"resources": {"limits": {"memory": "1Gi"}}, "containers": [container("a"), container("b")]}, "their sum"),
        ({"securityContext": {"appArmorProfile": {"type": "Localhost", "localhostProfile": "x"}}}, "appArmor"),
        ({"securityContext": {"runAsNonRoot": True, "runAsUser": 0}}, "runAsNonRoot"),
        ({"volumes": [{"name": "v", "secret": {"secretName": "s"}}]}, "Secret s is missing"),
        ({"containers": [container() | {"envFrom": [{"configMapRef": {"name": "m"}}]}]}, "ConfigMap m is missing"),
        ({"containers": [container() | {"resources": {"limits": {"ephemeral-storage": "1Gi"}}}]}, "stay Pending"),
        ({"containers": [container() | {"restartPolicy": "Never", "restartPolicyRules": [RULE]}]}, "RestartAll"),
    ],
)
def test_a_scenario_warns_of_an_ignored_field(tmp_path, spec, warning):
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": {"containers": [container()], **spec}}
    with pytest.warns(ManifestWarning, match=warning):
        played(tmp_path, {"for": "5s"}, pod)


def test_the_os_label_and_a_misspelt_container_get_warnings():
    cluster = Cluster([make_node("n")])
    cluster.apply(make_pod("p", labels={"kubernetes.io/os": "windows"}, annotations={BEHAVIOR: "{zz: {run: 5s}}"}))
    states(cluster)
    label, name = cluster.kubelets.warnings
    assert "pod label kubernetes.io/os" in label
    assert "'zz' is ignored" in name


@pytest.mark.slow
def test_an_import_and_its_run_warn_of_lost_fields(tmp_path):
    spec = {"containers": [container()], "activeDeadlineSeconds": 5, "resources": {"limits": {"cpu": 1}}, **SIZE_LIMIT}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": spec}
    (tmp_path / "cluster.json").write_text(json.dumps([make_node("n").to_dict(), pod]))
    trace = import_dump([tmp_path / "cluster.json"], "cluster")
    write_trace(trace, tmp_path / "trace")
    warnings = run_one(tmp_path, {"mode": "snapshot"}).warnings
    for field in ("activeDeadlineSeconds", "sizeLimit"):
        assert any(field in note for note in trace.manifest.notes)
        assert any(field in warning for warning in warnings)


@pytest.mark.slow
def test_a_run_warns_once_of_an_ignored_field(tmp_path):
    trace = load_trace(make_trace(tmp_path / "plain", [{}, {}]))
    tables = trace.tables()
    tables["pods"] = trace.pods.drop_columns("spec_ref").append_column("spec_ref", pa.array([0, 0], pa.int32()))
    tables["templates"] = table_of(TABLES["templates"], {"spec_ref": [0], "spec": [json.dumps(SIZE_LIMIT)]})
    write_trace(Trace.from_tables(trace.manifest, tables, "small"), tmp_path / "trace")
    warnings = run_one(tmp_path, {"mode": "timestamp"}).warnings
    assert sum("emptyDir.sizeLimit" in warning for warning in warnings) == 1


def test_an_ignored_restart_action_and_an_ephemeral_container_get_warnings():
    def debug(pod):
        return pod.replaced(spec=pod.spec.replaced(ephemeral_containers=(EphemeralContainer(name="d", image="d"),)))

    cluster = Cluster([make_node("n")])
    restarting = container() | {"restartPolicy": "Never", "restartPolicyRules": [RULE]}
    cluster.apply(make_pod("p", node_name="n", containers=[restarting]))
    states(cluster)
    cluster.client.patch(Pod, "default", "p", debug, subresource="ephemeralcontainers")
    states(cluster)
    action, ephemeral = cluster.kubelets.warnings
    assert "RestartAllContainers" in action
    assert "ephemeral" in ephemeral


@pytest.mark.parametrize(
    ("phase", "annotations", "awaited"),
    [
        ("Bound", {}, None),
        ("Pending", {"pv.kubernetes.io/bind-completed": "yes"}, None),
        ("Pending", {}, "data"),
        ("Lost", {"pv.kubernetes.io/bind-completed": "yes"}, "data"),
    ],
)
def test_a_claim_is_bound_if_its_phase_or_its_annotation_says_so(phase, annotations, awaited):
    metadata = {"name": "data", "namespace": "default", "annotations": annotations}
    claim = {"metadata": metadata, "spec": {"volumeName": "disk"}, "status": {"phase": phase}}
    spec = {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]}
    pod = Pod.model_validate({"metadata": {"name": "p", "namespace": "default"}, "spec": spec})
    api = Cluster().api
    api.restore(PersistentVolumeClaim.model_validate(claim))
    assert unbound_claim(api, pod) == awaited
