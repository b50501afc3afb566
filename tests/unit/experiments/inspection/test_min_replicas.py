"""An autoscaler raises the replicas of its own target to its minimum, unless they are zero."""

import pytest

from ksched.experiments.inspection.manifests.dump_format import _with_min_replicas
from ksched.objects import Deployment
from ksched.objects.apis.autoscaling import HorizontalPodAutoscaler


def autoscaler(minimum, namespace):
    spec = {"scaleTargetRef": {"kind": "Deployment", "name": "web"}, "minReplicas": minimum, "maxReplicas": 9}
    return HorizontalPodAutoscaler.model_validate({"metadata": {"name": "h", "namespace": namespace}, "spec": spec})


@pytest.mark.parametrize(
    ("replicas", "namespace", "minimums", "scaled"),
    [
        (1, "shop", [(3, "shop"), (2, "shop")], 3),
        (1, "shop", [(3, "other")], 1),
        (1, None, [(3, "default")], 3),
        (1, "default", [(3, None)], 3),
        (0, "shop", [(3, "shop")], 0),
        (4, "shop", [(3, "shop")], 4),
    ],
)
def test_the_largest_minimum_of_the_namespace_applies(replicas, namespace, minimums, scaled):
    web = Deployment.model_validate(
        {"metadata": {"name": "web", "namespace": namespace}, "spec": {"replicas": replicas}}
    )
    assert _with_min_replicas([web, *(autoscaler(*one) for one in minimums)])[0].spec.replicas == scaled
