"""A manifest that is applied again changes its object as ``kubectl apply`` does."""

import json
import subprocess

import pytest
import yaml

from ksched.errors import InputError
from ksched.framework import default_configuration
from ksched.objects import Job, Pod
from ksched.play.applying import apply_step
from ksched.play.file import Step, read_play
from ksched.runs.builder import build_cluster
from ksched.runs.cluster_options import ClusterOptions
from ksched.serve.patch.strategic_merge import without_nulls
from ksched.testing import make_node
from ksched.units import SECOND

MAIN = "containers: [{name: a, image: 'app:1', resources: {requests: {cpu: 0.5}}}]"
REFUSED = "refused"


def manifest(version, kind, body):
    return f"{{apiVersion: {version}, kind: {kind}, metadata: {{name: NAME}}, {body}}}"


def workload(kind="Deployment", spec="", pod=MAIN):
    template = f"template: {{metadata: {{labels: {{app: NAME}}}}, spec: {{{pod}}}}}"
    return manifest("apps/v1", kind, f"spec: {{selector: {{matchLabels: {{app: NAME}}}}, {template}, {spec}}}")


def service(ports, more=""):
    return manifest("v1", "Service", f"spec: {{ports: [{ports}], {more}}}")


def environment(names):
    variables = ", ".join(f"{{name: {name}}}" for name in names)
    return workload(pod=f"containers: [{{name: a, image: app, env: [{variables}]}}]")


def with_metadata(text):
    return workload().replace("name: NAME", f"name: NAME, {text}")


POD = manifest("v1", "Pod", f"spec: {{{MAIN}, tolerations: [{{key: k, operator: Exists}}]}}")
JOB = manifest("batch/v1", "Job", f"spec: {{template: {{spec: {{restartPolicy: Never, {MAIN}}}}}}}")
CLAIM = "spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}"
PVC = manifest("v1", "PersistentVolumeClaim", CLAIM)
DATABASE = workload("StatefulSet", f"volumeClaimTemplates: [{{metadata: {{name: data}}, {CLAIM}}}]")
DNS = service("{name: u, port: 53, protocol: UDP}, {name: m, port: 90}, {name: t, port: 53, protocol: TCP}")
NODE_PORT = service("{port: 80}", "type: NodePort")
BUDGET = manifest("policy/v1", "PodDisruptionBudget", "spec: {minAvailable: 1, selector: {matchLabels: {x: z}}}")
VOLUME = workload(pod=MAIN + ", volumes: [{name: v}]")
UNCHANGED = {"pod": POD, "job": JOB, "claim": PVC, "database": DATABASE, "dns": DNS, "port": NODE_PORT}
CHANGES = {
    "image": (POD, POD.replace("app:1", "app:2"), "spec.containers.0.image", "app:2"),
    "requests": (POD, POD.replace("0.5", "2"), "", REFUSED),
    "template": (JOB, JOB.replace("app:1", "app:2"), "", REFUSED),
    "suspend": (JOB, JOB.replace("{template", "{suspend: true, template"), "spec.suspend", True),
    "replicas": (workload(spec="replicas: 3"), workload(), "spec.replicas", 1),
    "cleared": (workload(spec="replicas: 3"), workload(spec="replicas: null"), "spec.replicas", 1),
    "strategy": (workload(), workload(spec="strategy: {type: Recreate}"), "spec.strategy", {"type": "Recreate"}),
    "order": (
        environment("ABC"),
        environment("CDA"),
        "spec.template.spec.containers.0.env",
        [{"name": name} for name in "CDA"],
    ),
    "volume": (
        VOLUME,
        VOLUME.replace("name: v", "name: v, persistentVolumeClaim: {claimName: c}"),
        "spec.template.spec.volumes",
        [{"name": "v", "persistentVolumeClaim": {"claimName": "c"}}],
    ),
    "ports": (service("{port: 80}"), service("{port: 81}"), "spec.ports.0.targetPort", 81),
    "inside": (NODE_PORT, service("{port: 80}"), "spec.ports", [{"port": 80, "protocol": "TCP", "targetPort": 80}]),
    "selector": (BUDGET, BUDGET.replace("x: z", "w: z"), "spec.selector", {"matchLabels": {"w": "z"}}),
    "labels": (with_metadata("labels: {a: b}"), with_metadata("labels: {c: d}"), "metadata.labels", {"c": "d"}),
    "final": (with_metadata("finalizers: [a/b]"), with_metadata("finalizers: [a/c]"), "metadata.finalizers", ["a/c"]),
    "namespace": (with_metadata("namespace: default"), workload(), "metadata.namespace", "default"),
}
"""Two manifests, a field, and its value after both."""


class Model:
    def __init__(self, folder):
        options = ClusterOptions.model_validate({"apiserver": {"admission": "strict"}})
        self.cluster = build_cluster(options, default_configuration(), [make_node("n0")], seed=1)
        self.path = folder / "manifest.yaml"
        self.last_applied = {}

    def apply(self, text):
        self.path.write_text(yaml.safe_dump(yaml.safe_load(text.replace("NAME", "web"))))
        (obj,) = read_play(self.path).steps[-1].apply
        try:
            apply_step(self.cluster, Step(0, apply=(obj,)), self.last_applied)
            self.cluster.run(self.cluster.kernel.now + 60 * SECOND)
        except InputError:
            return REFUSED
        return without_nulls(self.cluster.objects(type(obj))[obj.key].to_dict())


@pytest.fixture
def model(tmp_path):
    return Model(tmp_path)


def value_at(document, path):
    for step in filter(None, path.split(".")):
        document = document[int(step) if step.isdigit() else step]
    return document


@pytest.mark.parametrize("name", UNCHANGED)
def test_the_same_manifest_changes_nothing(name, model):
    first = model.apply(UNCHANGED[name])
    second = model.apply(UNCHANGED[name])
    assert (second["metadata"], second["spec"]) == (first["metadata"], first["spec"])


@pytest.mark.parametrize("name", CHANGES)
def test_a_changed_manifest_is_merged(name, model):
    first, second, path, expected = CHANGES[name]
    assert model.apply(first) != REFUSED
    assert value_at(model.apply(second), path) == expected


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
def test_an_unchanged_workload_keeps_its_pods(kind, model):
    model.apply(workload(kind))
    pods = model.cluster.pods()
    model.apply(workload(kind))
    assert pods and model.cluster.pods() == pods


def test_an_object_that_is_gone_is_created_again(model):
    first = model.apply(POD)
    model.cluster.client.delete(Pod, "default", "web")
    model.cluster.run(200 * SECOND)
    assert model.apply(POD)["metadata"]["uid"] != first["metadata"]["uid"]


def test_a_deleted_job_takes_its_pods_along(model):
    model.apply(JOB)
    assert model.cluster.pods()
    apply_step(model.cluster, Step(0, delete=((Job, "default/web"),)), {})
    model.cluster.run(200 * SECOND)
    assert not model.cluster.pods()


def test_an_object_that_was_never_applied_keeps_its_other_fields(model):
    node = model.apply("{apiVersion: v1, kind: Node, metadata: {name: n0}, spec: {unschedulable: true}}")
    assert node["spec"]["unschedulable"] and node["status"]["allocatable"]


@pytest.mark.slow
@pytest.mark.needs("kubectl")
def test_kubectl_and_a_real_api_server_do_the_same(control_plane, tmp_path):
    def apply(texts):
        items = [yaml.safe_load(text.replace("NAME", name)) for name, text in texts.items()]
        kubectl = ["kubectl", f"--kubeconfig={control_plane.kubeconfig}", f"--cache-dir={tmp_path}"]
        listing = {"input": yaml.safe_dump_all(items), "text": True, "capture_output": True}
        accepted = subprocess.run([*kubectl, "apply", "-f", "-"], **listing).stdout
        stored = json.loads(subprocess.run([*kubectl, "get", "-f", "-", "-o", "json"], check=True, **listing).stdout)
        objects = {item["metadata"]["name"]: item for item in stored["items"]}
        return {name: item if f"/{name} " in accepted else REFUSED for name, item in objects.items()}

    first = apply(UNCHANGED | {name: case[0] for name, case in CHANGES.items()})
    second = apply(UNCHANGED | {name: case[1] for name, case in CHANGES.items()})
    for name in UNCHANGED:
        assert second[name]["spec"] == first[name]["spec"], name
    for name, (_, _, path, expected) in CHANGES.items():
        assert value_at(second[name], path) == expected, name
