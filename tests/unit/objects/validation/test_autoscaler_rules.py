"""What the api-server refuses in autoscalers, and what it fills in."""

import pytest

from ksched.objects.apis.autoscaling import HorizontalPodAutoscaler
from ksched.objects.kinds import default, violations
from ksched.objects.unsimulated import UNSIMULATED  # noqa: F401 - declares the kind

TARGET = {"kind": "Deployment", "name": "web", "apiVersion": "apps/v1"}


def autoscaler(**spec) -> HorizontalPodAutoscaler:
    body = {"metadata": {"name": "h"}, "spec": {"scaleTargetRef": TARGET, "maxReplicas": 3, **spec}}
    return default(HorizontalPodAutoscaler.model_validate(body))


def test_defaults():
    spec = autoscaler(behavior={"scaleDown": {"policies": [{"type": "Pods", "value": 1, "periodSeconds": 5}]}}).spec
    target = {"type": "Utilization", "averageUtilization": 80}
    assert spec.min_replicas == 1
    assert [metric.to_dict() for metric in spec.metrics] == [
        {"type": "Resource", "resource": {"name": "cpu", "target": target}}
    ]
    up, down = spec.behavior.scale_up, spec.behavior.scale_down
    assert (up.stabilization_window_seconds, up.select_policy, len(up.policies)) == (0, "Max", 2)
    assert (down.stabilization_window_seconds, down.select_policy, len(down.policies)) == (None, "Max", 1)


def metric(**target) -> dict:
    return {"metrics": [{"type": "Resource", "resource": {"name": "cpu", "target": target}}]}


RULES = [
    ({"maxReplicas": 0}, "spec.maxReplicas: Required value: must be set and greater than 0"),
    (
        {"minReplicas": 4},
        "spec.maxReplicas: Invalid value: 3: must be greater than or equal to `minReplicas`",
    ),
    ({"scaleTargetRef": {"kind": "Deployment"}}, "spec.scaleTargetRef.name: Required value"),
    (
        metric(type="Often", averageUtilization=1),
        'spec.metrics[0].resource.target.type: Invalid value: "Often": must be either Utilization, Value, or '
        "AverageValue",
    ),
    (
        {"behavior": {"scaleUp": {"policies": []}}},
        "spec.behavior.scaleUp.policies: Required value: must specify at least one Policy",
    ),
    (
        {"behavior": {"scaleUp": {"stabilizationWindowSeconds": 3601}}},
        "spec.behavior.scaleUp.stabilizationWindowSeconds: Invalid value: 3601: must be less than or equal to 3600",
    ),
]


@pytest.mark.parametrize(("spec", "message"), RULES)
def test_rules(spec, message):
    assert message in violations(autoscaler(**spec)).messages
