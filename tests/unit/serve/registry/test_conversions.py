"""Objects of one kind in the versions that clients ask for."""

import json
from typing import Any

import pytest

from ksched.serve.discovery import ApiResource, built_in
from ksched.serve.registry.conversions import from_stored, to_stored

PREFIX = "autoscaling.alpha.kubernetes.io/"
CPU = {"type": "Resource", "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}}}
PODS = {
    "type": "Pods",
    "pods": {"metric": {"name": "m"}, "target": {"type": "AverageValue", "averageValue": "5"}},
}


def resource(api_version: str, kind: str) -> ApiResource:
    return next(found for found in built_in() if (found.api_version, found.kind) == (api_version, kind))


def test_an_event_has_other_names_in_its_own_group() -> None:
    events = resource("events.k8s.io/v1", "Event")
    stored = {"apiVersion": "v1", "message": "m", "source": {"component": "c"}, "involvedObject": {"name": "p"}}
    shown = from_stored(stored, events)
    assert shown == {
        "apiVersion": "events.k8s.io/v1",
        "note": "m",
        "deprecatedSource": {"component": "c"},
        "regarding": {"name": "p"},
    }
    assert to_stored(shown, events) == stored


@pytest.mark.parametrize("behavior", [None, {"scaleUp": {"selectPolicy": "Max"}}], ids=["plain", "with behaviour"])
def test_an_older_autoscaler_keeps_the_rest_in_annotations(behavior: dict[str, Any] | None) -> None:
    older = resource("autoscaling/v1", "HorizontalPodAutoscaler")
    spec = {"maxReplicas": 3, "metrics": [PODS, CPU]} | ({"behavior": behavior} if behavior else {})
    stored = {"apiVersion": "autoscaling/v2", "metadata": {"annotations": {"a": "b"}}, "spec": spec, "status": {}}
    shown = from_stored(stored, older)
    assert shown["spec"] == {"maxReplicas": 3, "targetCPUUtilizationPercentage": 50}
    annotations = shown["metadata"]["annotations"]
    assert json.loads(annotations[f"{PREFIX}metrics"]) == [
        {"type": "Pods", "pods": {"metricName": "m", "targetAverageValue": "5"}}
    ]
    assert (f"{PREFIX}behavior" in annotations) == bool(behavior)
    assert to_stored(shown, older) == stored


def test_annotations_that_cannot_be_read_say_nothing() -> None:
    older = resource("autoscaling/v1", "HorizontalPodAutoscaler")
    document = {"metadata": {"annotations": {f"{PREFIX}metrics": "{"}}, "spec": {"maxReplicas": 1}}
    assert to_stored(document, older)["spec"] == {"maxReplicas": 1, "metrics": []}


def test_other_kinds_are_stored_as_they_are() -> None:
    document = {"apiVersion": "v1", "kind": "Secret"}
    assert to_stored(document, resource("v1", "Secret")) is document
