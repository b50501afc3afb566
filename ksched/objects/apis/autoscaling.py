"""HorizontalPodAutoscalers (k8s.io/api/autoscaling/v2)."""

from typing import Any, Final

from pydantic import Field

from ksched.objects.core.defaulting import filled, having
from ksched.objects.machinery.base import Int, KubeModel, Many, Str, Struct
from ksched.objects.machinery.kind import METADATA_CHANGE, RULES, Kind, without_status
from ksched.objects.machinery.meta import Condition, KubeObject, LabelSelector
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.validation.autoscalers import check_autoscaler, check_autoscaler_status


class CrossVersionObjectReference(KubeModel):
    """An object of the same namespace."""

    kind: Str | None = None
    name: Str | None = None
    api_version: Str | None = None


class MetricIdentifier(KubeModel):
    """A metric by name, and by the labels of its series."""

    name: Str | None = None
    selector: LabelSelector | None = None


class MetricTarget(KubeModel):
    """The target of a metric; ``type`` selects one of the three values."""

    type: Str | None = None
    value: Quantity | None = None
    average_value: Quantity | None = None
    average_utilization: Int | None = None


class MetricSource(KubeModel):
    """A metric and its target, in one of the forms of :class:`MetricSpec`: upstream has a type for each."""

    name: Str | None = None
    container: Str | None = None
    described_object: CrossVersionObjectReference | None = None
    metric: MetricIdentifier | None = None
    target: Struct[MetricTarget] = Field(default_factory=MetricTarget)


class MetricSpec(KubeModel):
    """A metric to scale by; ``type`` selects the source."""

    type: Str | None = None
    object: MetricSource | None = None
    pods: MetricSource | None = None
    resource: MetricSource | None = None
    container_resource: MetricSource | None = None
    external: MetricSource | None = None


class ScalingPolicy(KubeModel):
    """At most ``value`` pods, or percent of them, in ``period_seconds``."""

    type: Str | None = None
    value: Int | None = None
    period_seconds: Int | None = None


class ScalingRules(KubeModel):
    """Limits on the scaling rate in one direction."""

    stabilization_window_seconds: Int | None = None
    select_policy: Str | None = None
    policies: Many[ScalingPolicy] = ()
    tolerance: Quantity | None = None


class ScalingBehavior(KubeModel):
    """The scale-up and scale-down rules."""

    scale_up: ScalingRules | None = None
    scale_down: ScalingRules | None = None


class HorizontalPodAutoscalerSpec(KubeModel):
    """The scale target, replica bounds and metrics."""

    scale_target_ref: Struct[CrossVersionObjectReference] = Field(default_factory=CrossVersionObjectReference)
    min_replicas: Int | None = None
    max_replicas: Int | None = None
    metrics: Many[MetricSpec] = ()
    behavior: ScalingBehavior | None = None


class HorizontalPodAutoscalerStatus(KubeModel):
    """The measured metrics and the resulting replica count."""

    observed_generation: Int | None = None
    last_scale_time: Str | None = None
    current_replicas: Int | None = None
    desired_replicas: Int | None = None
    current_metrics: Any = None
    conditions: Many[Condition] = ()


class HorizontalPodAutoscaler(KubeObject):
    """An autoscaler that sets a workload's replica count from metrics."""

    API_VERSION = "autoscaling/v2"
    OLDER_VERSIONS = ("autoscaling/v1",)
    SHORT_NAMES = ("hpa",)

    spec: Struct[HorizontalPodAutoscalerSpec] = Field(default_factory=HorizontalPodAutoscalerSpec)
    status: Struct[HorizontalPodAutoscalerStatus] = Field(default_factory=HorizontalPodAutoscalerStatus)


_CPU_UTILIZATION: Final = 80
"""The target where no metric is given, in percent."""


def _autoscaler_defaults(autoscaler: HorizontalPodAutoscaler) -> HorizontalPodAutoscaler:
    spec = filled(autoscaler.spec, min_replicas=1, metrics=(cpu_utilization(_CPU_UTILIZATION),))
    behavior = spec.behavior
    if behavior is not None:
        up, down = behavior.scale_up or ScalingRules(), behavior.scale_down or ScalingRules()
        behavior = having(
            behavior,
            scale_up=_rules_defaults(filled(up, stabilization_window_seconds=0), _UP),
            scale_down=_rules_defaults(down, _DOWN),
        )
    return having(autoscaler, spec=having(spec, behavior=behavior))


def _rules_defaults(rules: ScalingRules, policies: tuple[ScalingPolicy, ...]) -> ScalingRules:
    """Default the scaling rules. An explicitly empty policy list is left for validation to reject."""
    rules = filled(rules, select_policy="Max")
    return rules if "policies" in rules.model_fields_set else rules.replaced(policies=policies)


def without_tolerance(autoscaler: HorizontalPodAutoscaler) -> HorizontalPodAutoscaler:
    """Drop the tolerances of the scaling rules; return the same object if it has none."""
    behavior = autoscaler.spec.behavior
    if behavior is None:
        return autoscaler
    up, down = _without_tolerance(behavior.scale_up), _without_tolerance(behavior.scale_down)
    return having(autoscaler, spec=having(autoscaler.spec, behavior=having(behavior, scale_up=up, scale_down=down)))


def _without_tolerance(rules: ScalingRules | None) -> ScalingRules | None:
    if rules is None or rules.tolerance is None:
        return rules
    return ScalingRules.model_validate({key: value for key, value in rules.to_dict().items() if key != "tolerance"})


def cpu_utilization(percent: int) -> MetricSpec:
    """Build the metric of autoscaling/v1: CPU usage as a percentage of requests."""
    target = MetricTarget(type="Utilization", average_utilization=percent)
    return MetricSpec(type="Resource", resource=MetricSource(name="cpu", target=target))


_PERCENT: Final = ScalingPolicy(type="Percent", value=100, period_seconds=15)
_UP: Final = (ScalingPolicy(type="Pods", value=4, period_seconds=15), _PERCENT)
_DOWN: Final = (_PERCENT,)

HORIZONTAL_POD_AUTOSCALER = Kind(
    HorizontalPodAutoscaler,
    defaults=_autoscaler_defaults,
    rules=check_autoscaler,
    update_order=(METADATA_CHANGE, RULES),
    status_rules=check_autoscaler_status,
    prepare=without_status,
    collected=True,
)
