"""The declarations of kinds under the feature gates of a Kubernetes version."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Any

from ksched.framework.kubernetes.version import Features
from ksched.objects.apis.autoscaling import HorizontalPodAutoscaler, without_tolerance
from ksched.objects.machinery.kind import Kind, without_status
from ksched.objects.validation.autoscalers import check_autoscaler


def gated(kind: Kind[Any], features: Features) -> Kind[Any]:
    """Return a kind as an api-server with these features treats it; the same object if no gate concerns it."""
    if kind.model is not HorizontalPodAutoscaler:
        return kind
    if not features.hpa_configurable_tolerance:
        kind = replace(
            kind,
            prepare=lambda new: without_tolerance(without_status(new)),
            prepare_update=lambda new, old: without_tolerance(new),
        )
    if features.hpa_scale_to_zero:
        kind = replace(kind, rules=partial(check_autoscaler, fewest=0))
    return replace(kind, generation=("spec",)) if features.hpa_generation else kind
