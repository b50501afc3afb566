"""Simulate a random workload in the full model, write its history, import it, and replay it."""

import json
from datetime import UTC, datetime
from pathlib import Path
from random import Random
from types import SimpleNamespace
from unittest.mock import patch

import pandas as pd
import pytest

import ksched
from ksched.cluster.apiserver.selection import Selection
from ksched.common.times import EPOCH
from ksched.experiments.inspection.specs import spec_of_fragments
from ksched.live import recording_file
from ksched.objects import Job, Node, Pod
from ksched.objects.job_identity import POD_GROUP_LABEL
from ksched.objects.kueue_labels import QUEUE_NAME
from ksched.objects.wellknown import GANG, GANG_MIN
from ksched.report.analysis.recorded import restarts_after_binding
from ksched.runs.simulation import Simulation
from ksched.traces import from_jobs, write_trace
from ksched.traces.kubernetes.queueing_kinds import GroupKind

pytestmark = pytest.mark.slow
BEGIN = datetime.fromisoformat(EPOCH).timestamp()
SHAPES = [{"cpu": 1, "mem_gb": 2, "gpu": 0}, {"cpu": 4, "mem_gb": 8, "gpu": 0}, {"cpu": 3, "mem_gb": 4, "gpu": 2}]
QUEUES = ("research", "production")
VERBS = {"ADDED": "create", "MODIFIED": "update", "DELETED": "delete"}
TABLES = ("jobs", "replicas", "pods", "recorded")


def random_jobs(draw, has_queues):
    """Draw a table with a row per pod. The pods of a job differ in their run times, and those of a gang in shape."""
    rows = []
    submit = 0
    for number in range(draw.randint(10, 20)):
        size = draw.choice([1, 1, 2, 3, 4])
        is_gang = size > 1 and (has_queues or draw.random() < 0.6)  # Kueue admits the pods of a job together
        job = {"job": f"j{number}", "submit": submit, "gang_min": size if is_gang else 1}
        job["priority"] = draw.choice([0, 0, 100, 1000])
        if has_queues:
            job["queue"] = draw.choice(QUEUES)
            job["labels"] = f"{QUEUE_NAME}={job['queue']}"
        shapes = [draw.choice(SHAPES)] * size
        if is_gang:
            shapes[0] = draw.choice(SHAPES)
        run = draw.randint(20, 600)
        rows += [{**job, **shape, "task": n, "run": run + draw.choice([0, 0, 7.5])} for n, shape in enumerate(shapes)]
        submit += draw.choice([0, 0.25, 30, 70, 150])
    return pd.DataFrame(rows)


def kueue():
    quota = {"cpu": 10, "memory": "64Gi", "nvidia.com/gpu": 6}
    flavor = {"name": "default", "resources": [{"name": name, "nominalQuota": size} for name, size in quota.items()]}
    queue = {
        "cohort": "all",
        "preemption": {"withinClusterQueue": "LowerPriority", "reclaimWithinCohort": "Any"},
        "resourceGroups": [{"coveredResources": list(quota), "flavors": [flavor]}],
    }
    return {"plugins": ["Kueue"], "args": {"Kueue": {"clusterQueues": dict.fromkeys(QUEUES, queue)}}}


def simulate(trace, folder, policy, cluster, kinds=()):
    """Return a run's tables, and the api-server's changes of some kinds as (Unix time, type, manifest)."""
    write_trace(trace, folder)
    fragments = {"trace": {"path": str(folder)}, "policy": policy, "cluster": cluster}
    simulation = Simulation(spec_of_fragments(fragments, 1, Path("round-trip"), None), lambda done, total: None)
    api = simulation.cluster.api
    changes = []

    def note(change, obj):
        changes.append((BEGIN + simulation.cluster.kernel.now / 1e9, change, obj.to_dict()))

    for kind in kinds:
        api.list_cached(kind, Selection(kind), lambda listed, error: [note("ADDED", obj) for obj in listed.items])
        api.observe(kind, lambda event: note(event.type, event.object))
    with simulation.copy.resumed():
        simulation.run()
    tables = simulation.output().tables
    return {name: tables[name].to_pandas() for name in TABLES if name in tables}, changes


def with_pod_groups(changes):
    """Remove ksched's annotations, which would tell the import each pod's job, and express gangs as PodGroups."""
    groups = set()
    for time, change, original in changes:
        manifest = json.loads(json.dumps(original))
        meta = manifest.get("spec", {}).get("template", manifest)["metadata"]
        annotations = meta.get("annotations", {})
        if gang := annotations.get(GANG):
            meta.setdefault("labels", {})[POD_GROUP_LABEL] = gang
        if gang and gang not in groups:
            groups.add(gang)
            own = {key: manifest["metadata"][key] for key in ("namespace", "creationTimestamp", "resourceVersion")}
            group = {"metadata": {**own, "name": gang, "uid": gang}, "spec": {"minMember": int(annotations[GANG_MIN])}}
            yield time, "ADDED", {"apiVersion": "scheduling.x-k8s.io/v1alpha1", "kind": "PodGroup", **group}
        meta["annotations"] = {key: text for key, text in annotations.items() if not key.startswith("ksched.dev/")}
        yield time, change, manifest


def write_recording(changes, path):
    now = BEGIN
    with patch.object(recording_file, "time", SimpleNamespace(time=lambda: now)):
        file = recording_file.RecordingFile(path, None)
        for now, change, manifest in changes:
            file.change(change, manifest, now)
        file.mark()
        file.close()


def write_audit_log(changes, path):
    lines = []
    for time, change, manifest in changes:
        kind = GroupKind.of(manifest)
        names = {key: manifest["metadata"].get(key) for key in ("namespace", "name")}
        event = {
            "stage": "ResponseComplete",
            "verb": VERBS[change],
            "objectRef": {"apiGroup": kind.group, "resource": kind.plural, **names},
            "responseObject": manifest,
            "requestReceivedTimestamp": datetime.fromtimestamp(time, UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ"),
        }
        lines.append(json.dumps(event) + "\n")
    path.write_text("".join(lines))


def rows_of(table, *columns):
    """List some columns by the job's original name, to which an import adds its namespace."""
    names = table["job"].str.extract(r"(j\d+)")[0]
    values = table[list(columns)].round(3).astype(object).where(table.notna(), None)
    return sorted(zip(names, *(values[name] for name in columns), strict=True))


def submissions(trace):
    return rows_of(trace.workloads.to_pandas().rename(columns={"name": "job"}), "t_submit", "gang_min", "queue")


@pytest.mark.sample(1, release=4)
@pytest.mark.parametrize("seed", range(100))
def test_a_history_replays_what_was_submitted(seed, tmp_path):
    draw = Random(seed)
    has_queues = seed % 2 == 1
    policy = kueue() if has_queues else {}
    nodes = [{"name": f"n{number}", "cpu": 8, "mem_gb": 32, "gpu": 4} for number in range(draw.randint(3, 4))]
    trace = from_jobs(random_jobs(draw, has_queues), nodes)
    cluster = {}
    if seed % 4 >= 2:
        crash = {"at": f"{draw.randint(50, 500)}s", "node_crash": {"node": "n0"}}
        cluster["faults"] = {"schedule": [crash | draw.choice([{}, {"for": "10m"}])]}
    original, changes = simulate(trace, tmp_path / "original", policy, cluster, (Node, Job, Pod))
    assert set(original["jobs"]["state"]) == {"completed"}
    restarts = restarts_after_binding(original["pods"])
    original["jobs"]["restarts"] = [restarts.get(job, 0) for job in original["jobs"]["job"]]
    if draw.random() < 0.75:
        changes = list(with_pod_groups(changes))

    for name, write in (("recording", write_recording), ("audit-log", write_audit_log)):
        write(changes, tmp_path / f"{name}.jsonl")
        imported = ksched.load_trace(name, data=tmp_path / f"{name}.jsonl")
        assert submissions(imported) == submissions(trace), name
        replay, _ = simulate(imported, tmp_path / name, policy, {})
        work = ("t_submit_us", "nominal_s", "cpu_milli", "memory_b", "gpu_milli", "state")
        assert rows_of(replay["replicas"], *work) == rows_of(original["replicas"], *work), name
        assert rows_of(replay["jobs"], "replicas") == rows_of(original["jobs"], "replicas"), name
        # The record is measured as a run is.
        for column in ("jct_s", "restarts", "wait_s"):
            assert rows_of(replay["recorded"], column) == rows_of(original["jobs"], column), (name, column)
