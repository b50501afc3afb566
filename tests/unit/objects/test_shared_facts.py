"""Facts about objects that several packages rely on."""

import pytest

from ksched.objects import Job, ObjectMeta, Pod
from ksched.objects.host_ports import HostPort, ports_conflict
from ksched.objects.kueue_labels import asks_for_topology
from ksched.objects.wellknown import GANG
from ksched.play.addons import as_gang
from ksched.traces.kubernetes.chosen_annotations import written_annotations


def job(annotations=None, status=None, **spec):
    template = {"metadata": {"annotations": annotations or {}}, "spec": {"containers": [{"name": "main"}]}}
    return Job.model_validate(
        {"metadata": {"name": "j"}, "spec": {**spec, "template": template}, "status": status or {}}
    )


@pytest.mark.parametrize(
    ("given", "wanted"),
    [
        ({}, 1),  # upstream: SetDefaults_Job
        ({"completions": 5}, 1),
        ({"parallelism": 0}, 0),
        ({"parallelism": 3}, 3),
        ({"parallelism": 3, "completions": 5, "status": {"succeeded": 3}}, 2),
    ],
)
def test_a_job_wants_its_parallelism_up_to_the_remaining_completions(given, wanted):
    assert job(**given).wanted_pods == wanted


@pytest.mark.parametrize(
    ("key", "asks"),
    [
        ("required-topology", True),
        ("preferred-topology", True),
        ("unconstrained-topology", True),
        ("slice-required-topology", True),
        ("slice-required-topology-constraints", True),
        ("slice-size", True),
        ("group-name", False),
    ],
)
def test_only_a_request_for_a_topology_makes_a_job_a_gang(key, asks):
    """The keys are those of upstream's IsExplicitlyRequestingTAS."""
    annotations = {f"kueue.x-k8s.io/podset-{key}": "rack"}
    assert asks_for_topology({}, annotations) is asks
    assert (GANG in as_gang(job(annotations, parallelism=2), 0).spec.template.metadata.annotations) is asks


@pytest.mark.parametrize(
    "field", [{"uid": "1f0c"}, {"resource_version": "7"}, {"creation_timestamp": "2026-03-01T00:00:00Z"}]
)
def test_annotations_of_a_pod_from_a_cluster_are_not_taken_for_the_users(field):
    written = ObjectMeta(name="web", annotations={"example.com/token": "secret"})
    assert written_annotations([Pod(metadata=written)]) == ["example.com/token"]
    assert written_annotations([Pod(metadata=written.replaced(**field))]) == []


@pytest.mark.parametrize(
    ("other", "conflicts"),
    [
        (HostPort("10.0.0.1", "TCP", 80), True),
        (HostPort("0.0.0.0", "TCP", 80), True),
        (HostPort("10.0.0.2", "TCP", 80), False),
        (HostPort("0.0.0.0", "UDP", 80), False),
    ],
)
def test_host_ports_conflict_on_a_shared_address(other, conflicts):
    own = HostPort("10.0.0.1", "TCP", 80)
    assert ports_conflict(own, other) is ports_conflict(other, own) is conflicts
