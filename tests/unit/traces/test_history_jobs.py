"""The jobs of a history: their arrivals, queues, gangs and attempts."""

import json
from itertools import chain

import pytest

import ksched
from ksched.errors import InputError
from ksched.traces.schema import EndState, WorkloadKind
from tests.unit.traces.test_history import REPLICA, ZERO, event, node, on, pod, stamp, started, text_of

KUEUE = "kueue.x-k8s.io/v1beta2"
QUEUED = {"kueue.x-k8s.io/queue-name": "team"}
TEMPLATE = {"spec": pod("", 0)["spec"]}


def made(api_version, kind, name, created, spec=None, owner=None, labels=None):
    meta = {"name": name, "namespace": "ml", "uid": f"{kind}/{name}@{created}", "creationTimestamp": stamp(created)}
    meta |= {"labels": labels or {}, "ownerReferences": [reference(owner)] if owner else []}
    return {"apiVersion": api_version, "kind": kind, "metadata": meta, "spec": spec or {}}


def reference(owner):
    identity = {key: owner["metadata"][key] for key in ("name", "uid")}
    return {"apiVersion": owner["apiVersion"], "kind": owner["kind"], **identity, "controller": True}


def job(name, created, labels=None, owner=None, **spec):
    return made(
        "batch/v1", "Job", name, created, {"suspend": bool(labels), "template": TEMPLATE, **spec}, owner, labels
    )


def workload(owner, created, *counts, **spec):
    pod_sets = [{"name": f"set{i}", "count": count, "template": TEMPLATE} for i, count in enumerate(counts)]
    return made(KUEUE, "Workload", f"w{created}", created, {"queueName": "team", "podSets": pod_sets, **spec}, owner)


def worker(name, created, owner, meta=None, **spec):
    manifest = pod(name, created, owner=reference(owner), **{"restartPolicy": "Never", **spec})
    manifest["metadata"] |= meta or {}
    return manifest


def suspend(time, manifest, suspended):
    return event(time, "update", {**manifest, "spec": {**manifest["spec"], "suspend": suspended}})


def condition(time, manifest, kind, reason=""):
    status = {"conditions": [{"type": kind, "status": "True", "reason": reason}]}
    return event(time, "update", {**manifest, "status": status}, "status")


def ran(start, end, manifest, phase="Succeeded"):
    return [*started(start, manifest), event(end, "patch", on("a", manifest, phase, end), "status")]


def stopped(start, end, manifest, reason=None):
    marks = [condition(end, manifest, "DisruptionTarget", reason)] if reason else []
    return [*started(start, manifest), *marks, event(end, "delete", manifest)]


@pytest.fixture
def convert(tmp_path):
    def read(*events):
        events = [event(0, "create", node("a")), *events, event(5000, "update", node("a"))]
        (tmp_path / "audit.log").write_text(text_of(events))
        trace = ksched.load_trace("audit-log", data=tmp_path / "audit.log")
        ksched.traces.write_trace(trace, tmp_path / "trace")
        return ksched.load_trace(tmp_path / "trace")

    return read


def jobs_of(trace):
    """List the name, arrival, queue, pods and quorum of each job."""
    offset = trace.manifest.epoch_unix_us / 1e6 - ZERO
    return [
        (row["name"], row["t_submit"] / 1e6 + offset, row["queue"], row["n_pods"], row["gang_min"])
        for row in trace.workloads.to_pylist()
    ]


def attempts_of(trace):
    rows = sorted(trace.pods.to_pylist(), key=lambda row: (row["workload_id"], row["index"], row["attempt"]))
    return [(row["index"], row["attempt"], row["run_us"] and row["run_us"] / 1e6, row["end_state"]) for row in rows]


def warned(trace):
    """Return the names in each warning, but for the one that these logs lack Kueue's configuration."""
    return {warning.kind: warning.names for warning in trace.manifest.warnings if warning.kind != "missing-kind"}


def replay(trace, cpu=None, **options):
    if cpu is not None:
        flavor = {"name": "default", "resources": [{"name": "cpu", "nominalQuota": cpu}]}
        queue = {"resourceGroups": [{"coveredResources": ["cpu"], "flavors": [flavor]}]}
        options["policy"] = {"plugins": ["Kueue"], "args": {"Kueue": {"clusterQueues": {"team": queue}}}}
    return ksched.start_trace(trace, **options).finish()["jobs"]


def queued_job(name, created, admitted, pods=2):
    manifest = job(name, created, QUEUED, parallelism=pods)
    workers = [ran(admitted + i / 8, admitted + 100, worker(f"{name}-{i}", admitted, manifest)) for i in range(pods)]
    return [event(created, "create", manifest), suspend(admitted, manifest, False), *chain(*workers)]


@pytest.mark.slow
def test_a_queued_job_arrives_whole_when_it_is_created(convert):
    trace = convert(*queued_job("x", 10, 10), *queued_job("y", 20, 110), *queued_job("x", 900, 900))
    assert jobs_of(trace) == [("ml/x", 10, "team", 2, 2), ("ml/y", 20, "team", 2, 2), ("ml/x #2", 900, "team", 2, 2)]
    assert replay(trace, cpu=3)["wait_s"].tolist() == pytest.approx([0, 90, 0], abs=0.2)
    assert warned(trace) == {}


@pytest.mark.slow
@pytest.mark.parametrize("version", ["1.35", "1.36"])
def test_the_native_group_of_a_gang_is_in_its_namespace(convert, version):
    trace = convert(*queued_job("x", 10, 10))
    assert replay(trace, cluster={"kubernetes": version}, policy={"plugins": ["GangScheduling"]})["state"].tolist() == [
        "completed"
    ]


@pytest.mark.slow
def test_workers_that_ran_one_after_another_are_no_gang(convert):
    sweep = job("sweep", 10, QUEUED, parallelism=2)
    first, second = (worker(name, 10, sweep, cpu="3") for name in "ab")
    trace = convert(event(10, "create", sweep), *ran(10, 50, first), event(10, "create", second), *ran(50, 90, second))
    assert jobs_of(trace) == [("ml/sweep", 10, "team", 2, 1)]
    assert replay(trace, cpu=6)["jct_s"].tolist() == [80]


@pytest.mark.slow
def test_a_job_that_was_never_admitted_is_counted_and_named(convert):
    cancelled = job("cancelled", 30, QUEUED, parallelism=4)
    ray = made("ray.io/v1", "RayJob", "ray", 40)
    trace = convert(
        *queued_job("x", 10, 10),
        event(30, "create", cancelled),
        event(30, "create", workload(cancelled, 30, 4)),
        event(40, "create", workload(ray, 40, 1, 3)),
        event(50, "create", made("scheduling.volcano.sh/v1beta1", "PodGroup", "empty", 50, {"minMember": 2})),
        event(600, "delete", cancelled),
    )
    assert jobs_of(trace)[1:] == [("ml/cancelled", 30, "team", 4, 4), ("ml/ray", 40, "team", 4, 4)]
    assert warned(trace) == {"never-admitted": ("ml/cancelled", "ml/ray"), "no-pods": ("ml/empty",)}
    assert replay(trace, cpu=3)["state"].tolist() == ["completed", "never_started", "never_started"]


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["JobSet", "TrainJob"])
def test_the_jobs_under_one_workload_are_one_job(convert, kind):
    job_set = made("jobset.x-k8s.io/v1alpha2", "JobSet", "train", 10)
    top = job_set if kind == "JobSet" else made("trainer.kubeflow.org/v1alpha1", kind, "train", 10)
    events = [event(10, "create", workload(top, 10, 1, 1))]
    for name, cpu in ("leader", "1"), ("worker", "2"):
        child = job(f"train-{name}", 11, owner=job_set, suspend=True)
        events += [event(11, "create", child), *ran(300, 400, worker(name, 300, child, cpu=cpu))]
    trace = convert(*events)
    assert jobs_of(trace) == [("ml/train", 10, "team", 2, 2)]
    assert replay(trace, cpu=3)["jct_s"].tolist() == [100]
    assert replay(trace, cpu=2)["state"].tolist() == ["never_started"]


@pytest.mark.slow
def test_ray_pods_run_for_as_long_as_they_did(convert):
    admitted = workload(made("ray.io/v1", "RayJob", "ray", 10), 10, 1, 1)
    cluster = made("ray.io/v1", "RayCluster", "ray-raycluster-x7k2p", 1000)
    pods = [stopped(1000, 2000, worker(name, 1000, cluster, restartPolicy="Always")) for name in ("head", "worker")]
    trace = convert(event(10, "create", admitted), *chain(*pods), condition(1999, admitted, "Finished", "Succeeded"))
    assert jobs_of(trace) == [("ml/ray", 10, "team", 2, 2)]
    assert attempts_of(trace) == [(0, 0, 1000, EndState.FINISH), (1, 0, 1000, EndState.FINISH)]
    assert replay(trace)["jct_s"].tolist() == [1000]


@pytest.mark.slow
def test_a_group_of_a_leader_worker_set_is_one_service(convert):
    events = [event(10, "create", workload(None, 10, 1, 1))]
    for name in ("serve", "serve-0"):
        meta = {"labels": {"kueue.x-k8s.io/pod-group-name": "w10", "set": name}}
        owner = made("apps/v1", "StatefulSet", name, 10)
        events += stopped(20, 900, worker(f"{name}-0", 20, owner, meta, restartPolicy="Always"))
    trace = convert(*events)
    assert jobs_of(trace) == [("ml/w10", 10, "team", 2, 2)]
    assert trace.workloads["kind"].to_pylist() == [WorkloadKind.SERVICE]
    assert replay(trace, cpu=2)["state"].tolist() == ["deleted"]
    assert replay(trace, cpu=1)["state"].tolist() == ["never_started"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("group", "meta"),
    [
        ("scheduling.volcano.sh", {"annotations": {"scheduling.k8s.io/group-name": "g"}}),
        ("scheduling.x-k8s.io", {"labels": {"scheduling.x-k8s.io/pod-group": "g"}}),
        ("scheduling.run.ai", {}),
    ],
)
def test_a_pod_group_gives_the_gang_and_the_queue(convert, group, meta):
    owner = made("kubeflow.org/v1", "PyTorchJob", "torch", 10)
    pod_group = made(f"{group}/v1", "PodGroup", "g", 10, {"minMember": 2, "queue": "research"}, owner)
    pods = [ran(600, 700, worker(name, 600, owner, meta)) for name in "abc"]
    trace = convert(event(10, "create", pod_group), *chain(*pods))
    assert jobs_of(trace) == [("ml/torch", 10, "research", 3, 2)]
    assert set(trace.pods["t_submit"].to_pylist()) == {0}
    assert warned(trace) == {}


@pytest.mark.slow
def test_a_workload_keeps_its_priority_without_its_class(convert):
    priority = {"priority": 9, "priorityClassRef": {"kind": "WorkloadPriorityClass", "name": "high"}}
    urgent = event(30, "create", workload(job("z", 30), 30, 2, **priority))
    trace = convert(*queued_job("x", 10, 10), *queued_job("y", 20, 210), *queued_job("z", 30, 110), urgent)
    assert replay(trace, cpu=2)["wait_s"].tolist() == pytest.approx([0, 190, 80], abs=0.3)


@pytest.mark.slow
def test_a_pod_does_not_keep_the_flavor_that_it_got(convert):
    flavor = made(KUEUE, "ResourceFlavor", "spot", 1, {"nodeLabels": {"pool": "spot"}})
    train = job("train", 10, QUEUED)
    assigned = worker("p", 20, train, nodeSelector={"pool": "spot", "from": "webhook"})
    trace = convert(event(1, "create", flavor), event(10, "create", train), *ran(20, 30, assigned))
    assert json.loads(trace.table("templates")["spec"][0].as_py())["nodeSelector"] == {"from": "webhook"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("reason", "first"),
    [
        ("PreemptionByScheduler", (0, 0, 50, EndState.EVICT)),
        (None, (0, 0, 50, EndState.EVICT)),
        ("DeletionByTaintManager", (0, 0, None, EndState.NODE_FAIL)),
    ],
)
def test_a_replacement_is_no_new_work(convert, reason, first):
    train = job("train", 10)
    trace = convert(*stopped(10, 60, worker("a", 10, train), reason), *ran(70, 170, worker("b", 70, train)))
    assert attempts_of(trace) == [first, (0, 1, 100, EndState.FINISH)]
    assert replay(trace)["jct_s"].tolist() == [100]


@pytest.mark.slow
def test_a_short_last_attempt_is_reported(convert):
    train = job("train", 10)
    trace = convert(*stopped(10, 600, worker("a", 10, train)), *ran(700, 750, worker("b", 700, train)))
    assert warned(trace) == {"resumed-jobs": ("ml/train",)}


@pytest.mark.slow
def test_a_job_that_lost_its_admission_still_waits(convert):
    train = job("train", 10, QUEUED)
    admission = [event(10, "create", train), suspend(10, train, False), suspend(60, train, True)]
    trace = convert(*admission, *stopped(10, 61, worker("a", 10, train)))
    assert attempts_of(trace) == [(0, 0, 51, EndState.EVICT), (0, 1, None, EndState.PENDING)]


@pytest.mark.slow
def test_a_preempted_pod_that_nobody_replaced_does_not_run_again(convert):
    low = stopped(10, 130, pod("low", 10, "4", priority=0), "PreemptionByScheduler")
    trace = convert(*low, *ran(100, 200, pod("high", 100, "4", priority=9)))
    jobs = replay(trace, cluster={"on_preemption": None})
    assert jobs[["state", "restarts"]].values.tolist() == [["killed", 0], ["completed", 0]]


@pytest.mark.slow
def test_an_evicted_replica_lives_on_in_its_replacement(convert):
    evicted = stopped(10, 60, pod("a", 10, owner=REPLICA), "EvictionByEvictionAPI")
    trace = convert(*evicted, *started(60, pod("b", 60, owner=REPLICA)), *ran(500, 600, pod("late", 500)))
    assert jobs_of(trace)[0] == ("ml/web", 10, None, 1, 1)
    assert replay(trace)["state"].tolist() == ["still_running", "completed"]


@pytest.mark.slow
def test_later_completions_and_retries_keep_the_parallelism(convert):
    sweep = job("sweep", 10, parallelism=2, completions=3)
    lives = [(10, 50, "Succeeded"), (10, 80, "Failed"), (50, 150, "Succeeded"), (90, 120, "Succeeded")]
    pods = [ran(start, end, worker(f"p{end}", start, sweep), phase) for start, end, phase in lives]
    trace = convert(event(10, "create", sweep), *chain(*pods))
    assert attempts_of(trace) == [(0, 0, 140, EndState.FINISH), (1, 0, 100, EndState.FINISH)]


@pytest.mark.slow
def test_the_steps_of_a_workflow_arrive_when_they_did(convert):
    flow = made("argoproj.io/v1alpha1", "Workflow", "flow", 10)
    trace = convert(*stopped(10, 50, worker("a", 10, flow)), *ran(300, 400, worker("b", 300, flow)))
    assert trace.pods["t_submit"].to_pylist() == [0, 290e6]
    assert jobs_of(trace) == [("ml/flow", 10, None, 2, 1)]


@pytest.mark.parametrize("count", ["two", -3, float("inf")])
def test_a_malformed_workload_is_named(convert, count):
    with pytest.raises(InputError, match=r"audit.log:2: .*Workload ml/w10 is malformed"):
        convert(event(10, "create", workload(None, 10, count)))


@pytest.mark.slow
@pytest.mark.parametrize(("field", "has_response"), [("labels", True), ("annotations", True), ("annotations", False)])
def test_a_group_may_be_named_after_its_pods_were_created(convert, field, has_response):
    events = [event(10, "create", workload(None, 10, 1, 1))]
    for name in ("serve", "serve-0"):
        plain = worker(f"{name}-0", 20, made("apps/v1", "StatefulSet", name, 10), restartPolicy="Always")
        patch = {"metadata": {field: {"kueue.x-k8s.io/pod-group-name": "w10"}}}
        patched = plain | {"metadata": plain["metadata"] | patch["metadata"]}
        events += [*started(20, plain), event(21, "patch", patched, request=None if has_response else patch)]
    assert jobs_of(convert(*events)) == [("ml/w10", 10, "team", 2, 2)]
