"""On random manifests, ``explain`` counts the pods that ``play`` binds."""

import random
import re
from copy import deepcopy

import pytest
import yaml

import ksched
from ksched.objects import Node, Pod, PriorityClass, read_manifests
from ksched.objects.apis.apps import DaemonSet, Deployment, ReplicaSet, StatefulSet
from ksched.objects.core.limits import OF_ADMISSION, LimitRange, ResourceQuota
from ksched.play import player
from ksched.play.file import read_play
from ksched.traces.kubernetes.allowed_fields import allowed

HOST = "kubernetes.io/hostname"
SELECTOR = {"matchLabels": {"app": "web"}}
ROLLING = ("Deployment", "StatefulSet", "DaemonSet")


def manifest(kind, name, version="v1", **body):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **body}


def containers(cpu, image="app:1"):
    return [{"name": "main", "image": image, "resources": {"requests": {"cpu": cpu} if cpu else {}}}]


def node(name, cpu, **spec):
    status = {"allocatable": {"cpu": cpu, "memory": "64Gi", "pods": 110}}
    return manifest("Node", name, spec=spec, status=status) | {"metadata": {"name": name, "labels": {HOST: name}}}


def workload(kind, replicas, cpu=1, image="app:1", pod_spec=None, **spec):
    template = {
        "metadata": {"labels": {"app": "web"}},
        "spec": {"containers": containers(cpu, image), **(pod_spec or {})},
    }
    if kind == "Job":
        template["spec"]["restartPolicy"] = "Never"
        return manifest(kind, "web", "batch/v1", spec={"parallelism": replicas, "template": template, **spec})
    if kind != "DaemonSet" and replicas is not None:
        spec["replicas"] = replicas
    return manifest(kind, "web", "apps/v1", spec={"selector": SELECTOR, "template": template, **spec})


def random_cluster(draw):
    objects = [manifest("PriorityClass", "high", "scheduling.k8s.io/v1", value=10)]
    for number in range(draw.randint(2, 5)):
        objects.append(node(f"n{number}", draw.choice([2, 4, 8]), unschedulable=draw.random() < 0.1))
        if draw.random() < 0.5:
            objects.append(manifest("Pod", f"p{number}", spec={"nodeName": f"n{number}", "containers": containers(1)}))
    limit = {"type": "Container", "defaultRequest": {"cpu": draw.choice(["700m", "2"])}}
    objects.append(manifest("LimitRange", "defaults", spec={"limits": [limit]}))
    if draw.random() < 0.5:
        hard = {draw.choice(["pods", "requests.cpu"]): draw.randint(5, 12)}
        objects.append(manifest("ResourceQuota", "team", spec={"hard": hard}))
    return objects


def random_workload(draw):
    kind = draw.choice([*ROLLING, "Deployment", "Deployment", "StatefulSet", "ReplicaSet", "Job"])
    term = {"topologyKey": HOST, "labelSelector": SELECTOR}
    constraints = [
        {},
        {},
        {"priorityClassName": "high"},
        {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}},
        {"topologySpreadConstraints": [term | {"maxSkew": 2, "whenUnsatisfiable": "DoNotSchedule"}]},
    ]
    settings = {
        "Deployment": [
            {"minReadySeconds": 20},
            {"strategy": {"type": "Recreate"}},
            {"strategy": {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}},
            {"strategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 2}}},
        ],
        "StatefulSet": [{"podManagementPolicy": "Parallel"}, {"updateStrategy": {"rollingUpdate": {"partition": 1}}}],
    }
    spec = draw.choice([{}, *settings.get(kind, [])])
    cpu = draw.choice([None, "500m", 1, 2])
    return workload(kind, draw.randint(2, 12), cpu, pod_spec=draw.choice(constraints), **spec)


@pytest.fixture
def play(tmp_path, monkeypatch):
    """Return a function that plays documents, and returns the cluster at the end."""
    clusters = []
    monkeypatch.setattr(player, "HistoryRecorder", lambda cluster, record: clusters.append(cluster))

    def run(span, *documents):
        path = tmp_path / "scenario.yaml"
        path.write_text(yaml.safe_dump_all([{"for": span}, *documents]))
        file = read_play(path)
        player.play(file, file.cells[0])
        return clusters[-1]

    return run


def snapshot(cluster):
    kinds = (Node, Pod, PriorityClass, LimitRange, ResourceQuota, Deployment, ReplicaSet, StatefulSet, DaemonSet)
    return [allowed(obj.to_dict()) for kind in kinds for obj in cluster.objects(kind).values()]


def remarks(*documents, **options):
    objects = [obj for document in documents for obj in read_manifests(yaml.safe_dump(document), also=OF_ADMISSION)]
    return ksched.explain(objects, "web", **options).remarks


@pytest.mark.slow
@pytest.mark.sample(6)
@pytest.mark.filterwarnings("ignore::ksched.objects.ManifestWarning")
@pytest.mark.parametrize("seed", range(100))
def test_explain_counts_the_pods_that_play_binds(seed, play):
    draw = random.Random(seed)
    steps = given = random_cluster(draw)
    first = random_workload(draw)
    changed = deepcopy(first)
    changed["spec"]["template"]["spec"]["containers"] = containers(draw.choice([None, 1, "1500m", 3]), "app:2")
    if first["kind"] in ROLLING and draw.random() < 0.6:
        given = snapshot(play("5m", *steps, first))
        steps = [*steps, first, {"at": "5m"}]
    pods = play("3h", *steps, changed).pods().values()
    bound = [pod for pod in pods if pod.spec.node_name and pod.spec.containers[0].image == "app:2"]
    text = "\n".join(remarks(*given, changed))
    assert int(re.search(r"^0 of .* capacity for (?:the other )?(\d+)", text, re.M)[1]) == len(bound), text
