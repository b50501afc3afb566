"""Kueue's configuration goes from a history into its trace, and every policy runs under it."""

from __future__ import annotations

import json
import math
from pathlib import Path

import pytest

import ksched
from ksched.errors import InputError
from ksched.experiments import load_experiment, make_plan
from ksched.experiments.study.flags import TraceStudy
from ksched.objects.kueue_labels import absences_of
from ksched.traces import write_trace
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.formats.kubectl import read_dump
from ksched.traces.kubernetes.cluster_record import ClusterRecord
from ksched.traces.kubernetes.dump_files import DumpFiles
from ksched.traces.kubernetes.queue_configuration import QueueUse
from ksched.traces.kubernetes.recorded import recorded_queues
from ksched.traces.replaying.replay import snapshot_pods
from tests.clusters.record_kueue import planned_jobs
from tests.clusters.test_allowed_fields import snapshot
from tests.clusters.test_dump_files import printed
from tests.unit.traces import test_history as audit

BEGIN = 1_800_000_000
ONE_BY_ONE = [0, 100, 200, 300]
IN_PAIRS = [0, 0, 100, 100]
AT_ONCE = [0, 0, 0, 0]


def kueue(kind, name, **spec):
    metadata = {"name": name, "namespace": "ml"}
    return {"apiVersion": "kueue.x-k8s.io/v1beta1", "kind": kind, "metadata": metadata, "spec": spec}


def quota(cpus, **limits):
    resources = [{"name": "cpu", "nominalQuota": cpus, **limits}]
    return {"resourceGroups": [{"flavors": [{"name": "any", "resources": resources}]}]}


def queue(cpus=1, **spec):
    return kueue("ClusterQueue", "team", **quota(cpus), **spec)


FLAVOR = kueue("ResourceFlavor", "any")
LOCAL = kueue("LocalQueue", "default", clusterQueue="team")


@pytest.fixture(autouse=True)
def in_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def history(*objects, queues=("default",) * 4, apart_s=0, later=()):
    """Import a recording with one pod in each of these queues, which runs for 100 s."""
    size = {"cpu": "8", "memory": "8Gi", "pods": "9"}
    node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n"}, "status": {"allocatable": size}}
    changes = [(0, "LISTED", obj) for obj in (node, *objects)]
    changes += later
    for number, name in enumerate(queues):
        labels = {"kueue.x-k8s.io/queue-name": name} if name else {}
        pod = {"kind": "Pod", "metadata": {"name": f"p{number}", "namespace": "ml", "labels": labels}}
        spec = {"containers": [{"name": "c", "resources": {"requests": {"cpu": "1", "memory": "1Gi"}}}]}
        changes.append((apart_s * number, "ADDED", pod | {"apiVersion": "v1", "spec": spec}))
        changes.append((100 * number, "MODIFIED", pod | {"spec": {"nodeName": "n"}}))
        changes.append((100 * number + 100, "MODIFIED", pod | {"status": {"phase": "Succeeded"}}))
    lines = [{"format": "ksched.dev/recording/v1", "type": "HEADER", "time": BEGIN, "jobs": True}]
    lines += [{"type": change, "time": BEGIN + time, "object": obj} for time, change, obj in changes]
    Path("recording.jsonl").write_text("".join(f"{json.dumps(line)}\n" for line in lines))
    return ksched.load_trace("recording", data="recording.jsonl")


def waits(trace, policy="default"):
    return sorted(ksched.start_trace(trace, policy=policy).finish()["jobs"]["wait_s"].round())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("policy", "expected"),
    [
        ("default", ONE_BY_ONE),
        ("Kueue", ONE_BY_ONE),
        ("fcfs+MostAllocated", ONE_BY_ONE),
        ({"args": {"Kueue": {"handoverSeconds": 2}}}, [0, 102, 204, 306]),
        ({"disable": ["Kueue"]}, AT_ONCE),
        ({"args": {"Kueue": {"nominalQuotas": {"team": {"cpu": 2}}}}}, IN_PAIRS),
        ({"args": {"Kueue": {"clusterQueues": {"team": quota(2)}}}}, IN_PAIRS),
    ],
)
def test_a_policy_runs_under_the_recorded_quota_unless_it_says_otherwise(policy, expected):
    trace = history(FLAVOR, LOCAL, queue())
    assert not trace.manifest.warnings
    assert waits(trace, policy) == expected


TREE = kueue("Cohort", "inner", parent="root"), kueue("Cohort", "other", parentName="root", **quota(1, lendingLimit=0))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("objects", "kind", "name", "expected"),
    [
        ([], "missing-kind", "ml/default", AT_ONCE),
        ([FLAVOR, queue()], "missing-kind", "ml/default", AT_ONCE),
        ([LOCAL, queue(), kueue("ClusterQueue", "empty")], "missing-kind", "any", ONE_BY_ONE),
        ([FLAVOR, LOCAL, queue(), queue(2, stopPolicy="Hold")], "changed-quota", "ClusterQueue team", IN_PAIRS),
        ([FLAVOR, LOCAL, queue(admissionChecks=["a"])], "unmodelled-queueing", "ClusterQueue team", ONE_BY_ONE),
        ([FLAVOR, LOCAL, queue(cohort="inner"), *TREE], "unmodelled-queueing", "Cohort inner", IN_PAIRS),
    ],
)
def test_what_is_missing_or_not_modelled_warns_and_blocks_no_job(objects, kind, name, expected):
    trace = history(*objects)
    assert [(warning.kind, warning.names[0]) for warning in trace.manifest.warnings] == [(kind, name)]
    assert waits(trace) == expected


@pytest.mark.slow
def test_jobs_without_a_known_queue_need_no_quota():
    assert waits(history(FLAVOR, LOCAL, queue(), queues=("default", "default", "gone", None))) == [0, 0, 0, 100]


@pytest.mark.slow
def test_compare_gives_all_policies_the_queues_of_an_edited_and_resampled_trace():
    fair = queue() | {"status": {"fairSharing": {"weightedShare": 0}}}
    trace = history(FLAVOR, LOCAL, fair, queues=["default"] * 20, apart_s=10)
    write_trace(trace, Path("history"))
    printed("traces", "edit", "history", "--nodes", "2", "-o", "edited")
    Path("mine.yaml").write_text("{apiVersion: kubescheduler.config.k8s.io/v1, kind: KubeSchedulerConfiguration}")
    study = TraceStudy(("mine.yaml",), loads=(2,), draws=1, quotas=("team/any:cpu=3",))
    changes = {}
    for run in make_plan(load_experiment("edited", study=study)).runs:
        args = run.spec.scheduler.load().profiles[0].args["Kueue"]
        assert (args["manifests"], args["fairSharing"]) == (recorded_queues(trace), {})
        changes |= {cell["policy"]: args.get("nominalQuotas") for cell in run.cells}
    assert changes == {"default": None, "mine": None, "best-fit": None, "team-any-cpu-3": {"team/any": {"cpu": "3"}}}


@pytest.mark.slow
def test_a_wrong_quota_is_refused_with_the_choices():
    write_trace(history(FLAVOR, LOCAL, queue()), Path("history"))
    errors = {
        "team=2": "QUEUE:RESOURCE=AMOUNT",
        "tema:cpu=2": "known: team",
        "team:gpu=2": "team/any:cpu=1",
        "team:cpu=-1": "negative",
        "team:cpu=many": "many",
        "team:cpu=1,team:cpu=2": "twice",
    }
    for text, message in errors.items():
        with pytest.raises(InputError, match=message):
            load_experiment("history", study=TraceStudy(quotas=(text,)))


@pytest.mark.slow
def test_the_baseline_agrees_with_a_recording_of_kueue():
    trace = ksched.load_trace("recording", data=Path(__file__).parents[2] / "traces/kueue-recording.jsonl.gz")
    assert not trace.manifest.warnings
    tables = ksched.start_trace(trace).finish()
    simulated, recorded = tables["jobs"], tables["recorded"]
    assert list(simulated["replicas"]) == [job["spec"]["parallelism"] for _, job in planned_jobs()]
    assert (simulated["state"] == "completed").sum() == recorded["completed"].sum() == 66
    assert simulated["restarts"].sum() == recorded["restarts"].sum() == 14
    assert simulated["wait_s"].mean() == pytest.approx(recorded["wait_s"].mean(), rel=0.1)


def test_a_snapshot_supplies_the_queues(monkeypatch):
    record = ClusterRecord()
    read_dump(DumpFiles([snapshot([FLAVOR, LOCAL, queue()], Path("cluster.json"), monkeypatch)]), record)
    objects = record.objects.kueue.replayable(QueueUse({"ml/default": True}), record.warn)
    assert objects == recorded_queues(history(FLAVOR, LOCAL, queue()))
    assert [flavor["metadata"]["name"] for flavor in record.objects.every("ResourceFlavor")] == ["any"]
    assert not record.warnings


@pytest.mark.slow
def test_a_stateful_set_waits_as_a_whole_and_keeps_its_quota_as_under_a_real_kueue():
    """The recording is described in record_kueue_stateful_set.py."""
    trace = ksched.load_trace("recording", data=Path(__file__).with_name("kueue-stateful-set.jsonl.gz"))
    assert not trace.manifest.warnings
    assert trace.workloads["gang_min"].to_pylist() == [2, 3, 2]
    pods = trace.pods.to_pandas()
    assert pods[pods["attempt"] > 0]["name"].tolist() == ["serve-1"]
    real_s = pods.groupby("workload_id")["t_start"].min() / 1e6
    jobs = ksched.start_trace(trace).finish()["jobs"]
    replayed_s = jobs["t_start_us"] / 1e6
    assert jobs["state"].tolist() == ["completed", "deleted", "completed"]
    assert jobs["restarts"][1] > 0
    # The real Kueue took five seconds for its first admission, which also delayed the StatefulSet.
    assert replayed_s[1] == pytest.approx(real_s[1] - real_s[0], abs=3)
    assert replayed_s[2] == pytest.approx(real_s[2], abs=3)


LENDER = kueue("ClusterQueue", "lender", **quota(1), cohort="all")


def lending(lender, *changes):
    return history(FLAVOR, LOCAL, queue(cohort="all"), later=[(time, change, lender) for time, change in changes])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("lender", "changes", "expected"),
    [
        (LENDER, [(0, "LISTED"), (0, "DELETED")], ONE_BY_ONE),
        (LENDER, [(900, "ADDED")], ONE_BY_ONE),
        (LENDER, [(0, "LISTED"), (50, "DELETED"), (170, "LISTED")], [0, 0, 100, 170]),
        (kueue("Cohort", "all", **quota(1)), [(30, "ADDED"), (50, "DELETED")], [0, 30, 130, 230]),
        (kueue("Cohort", "inner", **quota(1), parent="all"), [(30, "ADDED")], [0, 30, 100, 130]),
    ],
)
def test_a_queue_lends_only_while_it_exists(lender, changes, expected):
    trace = lending(lender, *changes)
    assert trace.manifest.warnings[0].names[0] == f"{lender['kind']} {lender['metadata']['name']}"
    assert waits(trace) == expected


@pytest.mark.slow
@pytest.mark.parametrize(("changing", "lasting"), [(queue(), LOCAL), (LOCAL, queue())])
@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ([(30, "ADDED")], [30, 130, 230, 330]),
        ([(0, "LISTED"), (50, "DELETED"), (170, "ADDED")], [0, 170, 270, 370]),
        ([(0, "LISTED"), (150, "DELETED")], [0, 100]),
    ],
)
def test_a_queue_admits_only_while_it_exists(changing, lasting, changes, expected):
    trace = history(FLAVOR, lasting, later=[(time, change, changing) for time, change in changes])
    jobs = ksched.start_trace(trace).finish()["jobs"]
    assert sorted(jobs[jobs["state"] == "completed"]["wait_s"].round()) == expected


@pytest.mark.slow
@pytest.mark.parametrize("edits", [{"draw": 1}, {"load": 2}])
def test_other_arrival_times_strand_no_job_outside_the_lifetime_of_its_queue(edits):
    trace = history(FLAVOR, LOCAL, queue(), apart_s=10, later=[(1, "DELETED", queue())])
    drawn = edit_trace(trace, TraceEdits.model_validate(edits))
    states = ksched.start_trace(drawn).finish()["jobs"]["state"]
    assert len(states) > 1
    assert set(states) == {"completed"}


@pytest.mark.slow
def test_a_lifetime_moves_with_the_arrivals():
    trace = history(FLAVOR, LOCAL, queue(cohort="all"), apart_s=10, later=[(60, "ADDED", LENDER)])
    for edits, created_s in (({"load": 2}, 30), ({"from": "5s"}, 55)):
        lender = recorded_queues(edit_trace(trace, TraceEdits.model_validate(edits)))[0]
        assert absences_of(lender["metadata"]["annotations"]) == [-math.inf, created_s]


@pytest.mark.slow
def test_an_audited_queue_exists_until_its_finalizer_is_removed():
    deleted = LENDER["metadata"] | {"deletionTimestamp": audit.stamp(50)}
    pod = audit.pod("p", 10)
    pod["metadata"]["labels"] = {"kueue.x-k8s.io/queue-name": "default"}
    events = [audit.event(0, "create", obj) for obj in (audit.node("a"), FLAVOR, LOCAL, queue(), LENDER)]
    events += audit.started(10, pod)
    events.append(audit.event(50, "delete", LENDER | {"metadata": deleted | {"finalizers": ["in-use"]}}))
    events.append(audit.event(80, "update", LENDER | {"metadata": deleted}))
    Path("audit.log").write_text(audit.text_of(events))
    lender = recorded_queues(ksched.load_trace("audit-log", data="audit.log"))[0]
    assert absences_of(lender["metadata"]["annotations"]) == [70]


@pytest.mark.slow
def test_a_dump_keeps_a_group_name_that_is_an_annotation():
    group = {"kueue.x-k8s.io/pod-group-name": "g"}
    pods = [audit.pod(name, 0) for name in "ab"]
    for pod in pods:
        pod["metadata"] |= {"labels": {"kueue.x-k8s.io/queue-name": "team"}, "annotations": group}
    Path("cluster.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": [audit.node("n"), *pods]}))
    trace = ksched.load_trace("kubectl", data="cluster.json")
    assert [pod.metadata.annotations.items() >= group.items() for _, pod in snapshot_pods(trace)] == [True, True]
