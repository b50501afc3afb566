"""Manifests may ask for GPUs in annotations."""

import json

import pytest

from ksched.objects import ManifestWarning, read_manifests
from ksched.objects.gpu import GpuRequest, allowed_models, gpu_request


def template(count, milli, **requests):
    given = {"count": count, "milli": milli, "card-model": "T4|A10"}
    annotations = {f"alibabacloud.com/gpu-{key}": str(value) for key, value in given.items()}
    container = {"name": "c", "resources": {"requests": requests}}
    return {"metadata": {"name": "p", "annotations": annotations}, "spec": {"containers": [container]}}


def spec_of(kind, body):
    return read_manifests(json.dumps({"kind": kind, **body}))[0].spec


@pytest.mark.parametrize("asked", [(4, 1000), (1, 250)])
def test_a_pod_or_template_requests_what_its_annotations_say(asked):
    cron = spec_of("CronJob", {"spec": {"jobTemplate": {"spec": {"template": template(*asked)}}}})
    for spec in (spec_of("Pod", template(*asked)), cron.job_template.spec.template.spec):
        assert gpu_request(spec) == GpuRequest(*asked)
        assert allowed_models(spec) == ("T4", "A10")


def test_a_request_in_the_spec_wins():
    assert gpu_request(spec_of("Pod", template(4, 1000, **{"nvidia.com/gpu": 1}))) == GpuRequest(1, 1000)


@pytest.mark.parametrize("asked", [(2, 500), ("many", 1000), (-1, 1000)])
def test_other_amounts_are_named(asked):
    with pytest.warns(ManifestWarning, match="not read as a GPU request"):
        assert gpu_request(spec_of("Pod", template(*asked))) is None
