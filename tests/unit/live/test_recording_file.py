"""Which changes of submissions and pods get a line in a recording, and what the line holds."""

from __future__ import annotations

import json
from contextlib import closing

import pytest

from ksched.live.recording_file import RecordingFile

META = {"name": "a", "namespace": "ml", "uid": "1", "creationTimestamp": "2026-03-01T00:00:00Z", "labels": {"a": "b"}}
TEMPLATE = {"spec": {"containers": [{"name": "main"}]}}


def manifest(api_version, kind, spec, **status):
    return {"apiVersion": api_version, "kind": kind, "metadata": META, "spec": spec, "status": status}


def job(**status):
    return manifest("batch/v1", "Job", {"parallelism": 2, "template": TEMPLATE}, **status)


@pytest.fixture
def path(tmp_path):
    return tmp_path / "recording.jsonl"


def written(path, *manifests):
    """Continue the file for each object in turn, and return the objects of all lines."""
    for state in manifests:
        with closing(RecordingFile(path, None)) as file:
            file.change("LISTED", state, 0)
    return [json.loads(line)["object"] for line in path.read_text().splitlines()[1:]]


def test_a_job_has_its_template_once_and_no_line_for_its_counters(path):
    done = [{"type": "Complete", "status": "True"}]
    states = job(succeeded=1), job(succeeded=2, active=1), job(succeeded=3, conditions=done)
    assert written(path, *states) == [job(succeeded=1), job(conditions=done) | {"spec": {"parallelism": 2}}]


def test_a_workload_has_no_line_for_a_new_message(path):
    def workload(**condition):
        spec = {"queueName": "q", "podSets": [{"name": "main", "count": 2, "template": TEMPLATE}]}
        return manifest("kueue.x-k8s.io/v1beta2", "Workload", spec, conditions=[{"type": "Admitted", **condition}])

    first, second = written(path, workload(message="1 more"), workload(message="2 more"), workload(status="True"))
    assert first == workload()
    assert second["spec"]["podSets"] == [{"name": "main", "count": 2}]


def test_pod_groups_of_two_api_groups_are_apart_and_vanish_with_their_metadata(path):
    versions = "scheduling.volcano.sh/v1beta1", "scheduling.run.ai/v2alpha2"
    groups = [manifest(version, "PodGroup", {"minMember": 2, "queue": "q"}, phase="Pending") for version in versions]
    assert written(path, *groups, *groups) == groups
    with closing(RecordingFile(path, None)) as file:
        file.keep_only("PodGroup.scheduling.run.ai", (), 0)
    assert written(path)[2:] == [{"apiVersion": versions[1], "kind": "PodGroup", "metadata": META}]


def test_a_pod_gets_a_line_when_it_is_disrupted(path):
    conditions = [{"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"}]
    pod = manifest("v1", "Pod", TEMPLATE["spec"])
    _, second = written(path, pod, pod | {"status": {"conditions": conditions}})
    assert second["status"] == {"conditions": conditions}


@pytest.mark.parametrize("field", ["labels", "annotations"])
def test_a_pod_gets_a_line_when_its_group_is_named(path, field):
    group = {"kueue.x-k8s.io/pod-group-name": "g", "kueue.x-k8s.io/prebuilt-workload-name": "g"}
    pod = manifest("v1", "Pod", TEMPLATE["spec"])
    named = pod | {"metadata": META | {field: group | META["labels"]}}
    _, second = written(path, pod, named, named)
    assert second["metadata"][field] == group


@pytest.mark.parametrize("change", [{"labels": {"a": "c"}}, {"annotations": {"karpenter.sh/do-not-disrupt": "true"}}])
@pytest.mark.parametrize("kind", ["Pod", "Node"])
def test_an_object_is_written_whole_when_its_labels_or_protections_change(path, kind, change):
    first = manifest("v1", kind, {})
    changed = first | {"metadata": META | change}
    lines = written(path, first, changed, changed, first)
    assert [line["metadata"] for line in lines] == [META, META | change, META]
    assert all("apiVersion" in line for line in lines)


def test_the_jobs_of_an_earlier_release_are_listed_and_written_again(path):
    header = {"format": "ksched.dev/recording/v1", "type": "HEADER", "time": 1}
    old = {"apiVersion": "batch/v1", "kind": "Job", "metadata": META}
    line = {"type": "ADDED", "time": 2, "object": old, "versions": {"Job": "5"}}
    path.write_text(f"{json.dumps(header)}\n{json.dumps(line)}\n")
    with closing(RecordingFile(path, None)) as file:
        assert "Job.batch" not in file.versions
    assert written(path, job()) == [old, job()]
