"""``compare``, ``explain`` and ``play`` admit the same pods from the same manifests."""

import json
import random
import warnings
from collections import Counter

import pytest
import yaml
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.experiments.study.loading import is_experiment_file
from ksched.play.file import read_play
from ksched.play.player import play
from tests.unit.traces.test_unapplied_manifests import manifest, workload

pytestmark = pytest.mark.slow
QUEUE = "kueue.x-k8s.io/queue-name"
KUEUE = "kueue.x-k8s.io/v1beta1"
STATUS = {"allocatable": {"cpu": "64", "memory": "64Gi", "pods": "110"}}


def labelled(obj, labels):
    obj["metadata"]["labels"] = labels
    return obj


NODES = [labelled(manifest("v1", "Node", pool, status=STATUS), {"pool": pool}) for pool in ("spot", "fixed")]


def bare(name, cpu):
    return manifest("v1", "Pod", name, spec=workload("Job", name, cpu)["spec"]["template"]["spec"])


def queued_job(name, cpu, **spec):
    return labelled(workload("Job", name, cpu, **spec), {QUEUE: "lab"})


def limit_range(default, maximum=8000):
    limits = {"type": "Container", "default": {"cpu": f"{default}m"}, "max": {"cpu": f"{maximum}m"}}
    return manifest("v1", "LimitRange", "sizes", spec={"limits": [limits]})


def quota(cpu):
    return manifest("v1", "ResourceQuota", "budget", spec={"hard": {"requests.cpu": f"{cpu}m"}})


def queues(quotas, **spec):
    flavors = [{"name": pool, "resources": [{"name": "cpu", "nominalQuota": cpu}]} for pool, cpu in quotas.items()]
    spec |= {"namespaceSelector": {}, "resourceGroups": [{"coveredResources": ["cpu"], "flavors": flavors}]}
    return [
        *(manifest(KUEUE, "ResourceFlavor", pool, spec={"nodeLabels": {"pool": pool}}) for pool in quotas),
        manifest(KUEUE, "ClusterQueue", "all", spec=spec),
        manifest(KUEUE, "LocalQueue", "lab", spec={"clusterQueue": "all"}),
        manifest(KUEUE, "WorkloadPriorityClass", "urgent", value=100),
    ]


def write(folder, *files):
    paths = [folder / f"{number}.yaml" for number in range(len(files))]
    for path, objects in zip(paths, files, strict=True):
        path.write_text(yaml.safe_dump_all(objects))
    return paths


def played(paths):
    """Count the pods that run at the end, by workload and request."""
    scenario = read_play(*paths)
    with warnings.catch_warnings(action="ignore"):
        pods = play(scenario, scenario.cells[0]).pods.values()
    return Counter((pod.workload, pod.requests.get("cpu", 0)) for pod in pods if pod.node and pod.ended_ns is None)


def imported(folder):
    """Count the pods that ``compare`` replays, by workload and request."""
    try:
        pods = ksched.load_trace(folder).pods
    except InputError as error:
        if "holds no Pods" not in error.message:
            raise
        return Counter()
    names = [name.partition("-")[0] for name in pods["name"].to_pylist()]
    return Counter(zip(names, pods["cpu_milli"].fill_null(0).to_pylist(), strict=True))


def explained(paths, name):
    files = [word for path in paths for word in ("-f", str(path))]
    return json.loads(CliRunner().invoke(app, ["explain", *files, "--pod", name, "-o", "json"]).stdout)


def random_manifests(rng):
    objects = []
    if rng.random() < 0.6:
        objects.append(limit_range(rng.choice([500, 1500]), rng.choice([2000, 8000])))
    has_quota = rng.random() < 0.5
    if has_quota:
        objects.append(quota(rng.choice([2000, 5000, 9000])))
    has_kueue = rng.random() < 0.6
    if has_kueue:
        preemption = {"withinClusterQueue": rng.choice(["Never", "LowerPriority"])}
        strategy = rng.choice(["BestEffortFIFO", "StrictFIFO"])
        quotas = {"spot": rng.randint(1, 5), "fixed": rng.randint(0, 3)}
        objects += queues(quotas, preemption=preemption, queueingStrategy=strategy)
    # Controllers race for a ResourceQuota, also in a real cluster, so there is only one beside it.
    kinds = ["Pod"] * rng.randint(0, 4)
    kinds += rng.choices(["Job", "Job", "Deployment", "ReplicaSet", "StatefulSet"], k=1 if has_quota else 4)
    for number, kind in enumerate(kinds):
        name = f"w{number}"
        cpu = rng.choice([0, 1000, 2000, 3000])
        if kind == "Pod":
            obj = bare(name, cpu)
        elif kind == "Job":
            obj = workload(kind, name, cpu, parallelism=rng.randint(1, 3), suspend=rng.random() < 0.5)
        else:
            obj = workload(kind, name, cpu, replicas=rng.randint(1, 3))
        if has_kueue and rng.random() < 0.8:
            labelled(obj, {QUEUE: rng.choices(["lab", "absent"], [9, 1])[0]})
            if rng.random() < 0.3:
                obj["metadata"]["labels"]["kueue.x-k8s.io/priority-class"] = "urgent"
        objects.append(obj)
    objects += NODES
    rng.shuffle(objects)
    return objects


@pytest.mark.parametrize("seed", range(20))
def test_random_manifests_get_the_same_pods(tmp_path, seed):
    objects = random_manifests(random.Random(seed))
    paths = write(tmp_path, objects[::2], objects[1::2])
    assert imported(tmp_path) == played(paths)


def test_bare_pods_get_defaults_and_quota_in_the_order_of_the_files(tmp_path):
    pods = [bare("z", 0), bare("huge", 5000), bare("x", 2000), bare("a", 3000), bare("b", 1000)]
    paths = write(tmp_path, pods, [limit_range(3000, 4000), quota(6000), *NODES])
    expected = {("z", 3000): 1, ("x", 2000): 1, ("b", 1000): 1}
    assert imported(tmp_path) == played(paths) == expected
    assert [name for name in ("z", "huge", "x", "a", "b") if explained(paths, name)["refused"]] == ["huge", "a"]
    (warning,) = ksched.load_trace(tmp_path).manifest.warnings
    assert warning.names == ("Pod default/huge", "Pod default/a")


def test_a_bare_pod_is_admitted_to_a_new_namespace(tmp_path):
    pod = bare("a", 100)
    pod["metadata"]["namespace"] = "team"
    paths = write(tmp_path, [*NODES, manifest("v1", "Namespace", "team"), pod])
    assert imported(tmp_path) == played(paths) == {("a", 100): 1}


@pytest.mark.parametrize("start", ["", "# web\n---\n"])
def test_manifests_in_flow_style_are_no_experiment_file(tmp_path, start):
    path = tmp_path / "all.yaml"
    path.write_text(start + yaml.safe_dump_all([*NODES, bare("a", 100)], default_flow_style=True))
    assert not is_experiment_file(path)
    assert imported(path) == {("a", 100): 1}
    path.write_text(start + yaml.safe_dump({"axes": {"manifests": NODES}}, default_flow_style=True))
    assert is_experiment_file(path)


def test_suspended_jobs_get_the_quota_and_nodes_of_their_flavors(tmp_path):
    jobs = [queued_job(name, 2000, suspend=True) for name in "cbad"]
    paths = write(tmp_path, [*NODES, *jobs], queues({"spot": 2, "fixed": 5}))
    assert imported(tmp_path) == played(paths) == {(name, 2000): 1 for name in "cba"}
    result = ksched.evaluate("MostAllocated", tmp_path, jobs=1, progress=False)
    assert Counter(result.results.finished[0].table("pods")["node"]) == {"spot": 1, "fixed": 2}
    assert [explained(paths, name)["node"] for name in "cbad"] == ["spot", "fixed", "fixed", None]
    assert "too little free quota" in explained(paths, "d")["message"]


def test_queues_that_are_not_modelled_are_left_out_with_a_warning(tmp_path):
    write(tmp_path, [*NODES, queued_job("a", 2000), *queues({"spot": 1}, admissionChecks=["provision"])])
    assert imported(tmp_path) == {("a", 2000): 1}
    assert "Kueue's quotas are left out" in ksched.load_trace(tmp_path).manifest.warnings[0].text


def test_a_suspended_job_without_queues_is_named(tmp_path):
    write(tmp_path, [*NODES, queued_job("a", 2000, suspend=True)])
    with pytest.raises(InputError, match="Job default/a is suspended"):
        ksched.load_trace(tmp_path)


def test_each_file_of_a_scenario_has_its_own_times(tmp_path):
    late = [{"nodes": 1}, {"at": "2m"}, bare("c", 100)]
    paths = write(tmp_path, [{"at": "1m"}, bare("b", 100)], late, [bare("a", 100)])
    scenario = read_play(*paths)
    record = play(scenario, scenario.cells[0])
    assert len(record.nodes) == 1
    assert {pod.workload: pod.created_ns // 10**9 for pod in record.pods.values()} == {"a": 0, "b": 60, "c": 120}
    with pytest.raises(InputError, match="described already"):
        read_play(*write(tmp_path, late, late))


@pytest.mark.parametrize(("binding", "started_s"), [("WaitForFirstConsumer", None), ("Immediate", 60)])
def test_a_pod_with_a_node_waits_for_its_claim(tmp_path, binding, started_s):
    pod = bare("db", 100)
    pod["spec"] |= {"nodeName": "n0", "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
    spec = {"storageClassName": "disk", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    disk = manifest("storage.k8s.io/v1", "StorageClass", "disk", provisioner="csi.example", volumeBindingMode=binding)
    claim = manifest("v1", "PersistentVolumeClaim", "data", spec=spec)
    scenario = read_play(*write(tmp_path, [disk, pod, {"at": "1m"}, claim]))
    with warnings.catch_warnings(record=True, action="always") as caught:
        (record,) = play(scenario, scenario.cells[0]).pods.values()
    assert record.started_ns == (started_s and started_s * 10**9)
    assert any("its claim data" in str(warning.message) for warning in caught) == (started_s is None)


def test_a_job_retries_a_refused_pod_at_least_every_minute(tmp_path):
    # Retries follow 1, 2, 4, ..., 32 s and then 60 s: at 63 s, 123 s, and so on until 603 s.
    steps = [{"for": "20m"}, quota(100), workload("Job", "train", 1000), {"at": "10m"}, quota(1000)]
    scenario = read_play(*write(tmp_path, steps))
    with warnings.catch_warnings(action="ignore"):
        (pod,) = play(scenario, scenario.cells[0]).pods.values()
    assert pod.created_ns == 603 * 10**9


@pytest.mark.parametrize(("between", "cpu"), [([], 300), ([{"at": "0s"}], 0)])
def test_a_warning_says_that_a_later_rule_applies_to_a_pod(tmp_path, between, cpu):
    pod = manifest("v1", "Pod", "early", spec={"containers": [{"name": "main", "image": "app"}]})
    scenario = read_play(*write(tmp_path, [pod, *between, limit_range(300)]))
    with warnings.catch_warnings(record=True, action="always") as caught:
        (record,) = play(scenario, scenario.cells[0]).pods.values()
    assert record.requests.get("cpu", 0) == cpu
    assert any("applied before Pod default/early" in str(warning.message) for warning in caught) == bool(cpu)
