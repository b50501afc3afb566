"""A pod's job and gang, from each source."""

import pytest

from ksched.objects import Pod
from ksched.tables import PodView

OWNED = {"ownerReferences": [{"apiVersion": "batch/v1", "kind": "Job", "name": "x", "uid": "1", "controller": True}]}
PART = {"ksched.dev/workload": "w-part-1"}


@pytest.mark.parametrize(
    ("metadata", "spec", "job", "gang"),
    [
        ({}, {}, "pod/x", None),
        (OWNED, {}, "job/x", None),
        (OWNED | {"annotations": {"ksched.dev/workload": "w"}}, {}, "w", None),
        ({"annotations": PART | {"ksched.dev/job": "w"}}, {}, "w", None),
        ({"annotations": PART | {"ksched.dev/gang": "w"}}, {"workloadRef": {"name": "w", "podGroup": "g"}}, "w", "w"),
        (OWNED, {"schedulingGroup": {"podGroupName": "g"}}, "g", "g"),
        (OWNED, {"workloadRef": {"name": "w", "podGroup": "g", "podGroupReplicaKey": "2"}}, "w/g/2", "w/g/2"),
        (OWNED | {"labels": {"scheduling.x-k8s.io/pod-group": "g"}}, {}, "g", "g"),
    ],
)
def test_the_most_specific_source_names_the_job(metadata, spec, job, gang):
    pod = PodView(Pod.model_validate({"metadata": {"name": "x", **metadata}, "spec": spec}))
    assert (pod.job, pod.gang) == (job, gang)
