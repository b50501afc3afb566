"""HorizontalPodAutoscalers (k8s.io/api/autoscaling/v2), validated as in pkg/apis/autoscaling/validation."""

from typing import Any, Final

from pydantic import Field

from ksched.objects.core.defaulting import filled, having
from ksched.objects.machinery.base import Int, KubeModel, Many, Str, Struct
from ksched.objects.machinery.kind import METADATA_CHANGE, RULES, Kind, without_status
from ksched.objects.machinery.meta import Condition, KubeObject, LabelSelector
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.values import check_required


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


def cpu_utilization(percent: int) -> MetricSpec:
    """Build the metric of autoscaling/v1: CPU usage as a percentage of requests."""
    target = MetricTarget(type="Utilization", average_utilization=percent)
    return MetricSpec(type="Resource", resource=MetricSource(name="cpu", target=target))


_PERCENT: Final = ScalingPolicy(type="Percent", value=100, period_seconds=15)
_UP: Final = (ScalingPolicy(type="Pods", value=4, period_seconds=15), _PERCENT)
_DOWN: Final = (_PERCENT,)

_LONGEST_PERIOD: Final = 1800
_LONGEST_WINDOW: Final = 3600
_SOURCES: Final = ("ContainerResource", "External", "Object", "Pods", "Resource")
_FIELDS: Final = ("object", "external", "pods", "resource", "containerResource")
"""The source fields of a metric, in upstream's order."""


def check_autoscaler(errors: FieldErrors, autoscaler: HorizontalPodAutoscaler) -> None:
    """Validate the spec of an autoscaler."""
    spec = autoscaler.spec
    least, most = spec.min_replicas, spec.max_replicas or 0
    errors.at_least("spec.minReplicas", least, 1)
    errors.present("spec.maxReplicas", most, "must be set and greater than 0")
    errors.at_least("spec.maxReplicas", most or None, 1)
    if least is not None and most < least:
        errors.invalid("spec.maxReplicas", most, "must be greater than or equal to `minReplicas`")
    _check_reference(errors, "spec.scaleTargetRef", spec.scale_target_ref)
    for index, metric in enumerate(spec.metrics):
        _check_metric(errors, f"spec.metrics[{index}]", metric)
    if spec.behavior is not None:
        _check_scaling(errors, "spec.behavior.scaleUp", spec.behavior.scale_up)
        _check_scaling(errors, "spec.behavior.scaleDown", spec.behavior.scale_down)


def check_autoscaler_status(errors: FieldErrors, new: HorizontalPodAutoscaler, old: HorizontalPodAutoscaler) -> None:
    """Validate the status of an autoscaler."""
    errors.at_least("status.currentReplicas", new.status.current_replicas, 0)
    errors.at_least("status.desiredReplicas", new.status.desired_replicas, 0)


def _check_reference(errors: FieldErrors, path: str, reference: CrossVersionObjectReference) -> None:
    for field, value in (("kind", reference.kind), ("name", reference.name)):
        check_required(errors, f"{path}.{field}", value, names.path_segment)
    version = reference.api_version or ""
    if version.count("/") > 1:
        errors.invalid(f"{path}.apiVersion", version, f"unexpected GroupVersion string: {version}")
    elif not version.partition("/")[1] or version.startswith("/"):
        errors.invalid(f"{path}.apiVersion", version, "apiVersion must specify API group")


def _check_metric(errors: FieldErrors, path: str, metric: MetricSpec) -> None:
    """Require exactly the source that ``type`` names."""
    kind = metric.type or ""
    errors.present(f"{path}.type", kind, "must specify a metric source type")
    errors.one_of(f"{path}.type", kind, _SOURCES)
    sources = (metric.object, metric.external, metric.pods, metric.resource, metric.container_resource)
    given = {field: source for field, source in zip(_FIELDS, sources, strict=True) if source is not None}
    if given:
        field, source = next(iter(given.items()))
        _check_source(errors, f"{path}.{field}", field, source)
        _check_values(errors, f"{path}.{field}.target", field, source.target)
    expected = kind[:1].lower() + kind[1:]
    if kind not in _SOURCES:
        errors.unsupported(f"{path}.type", kind, _SOURCES)
    elif expected not in given:
        errors.required(f"{path}.{expected}", "must populate information for the given metric source")
    if len(given) > 1:
        for field in given:
            if field != expected:
                errors.forbidden(f"{path}.{field}", "must populate the given metric source only")


def _check_source(errors: FieldErrors, path: str, field: str, source: MetricSource) -> None:
    """Validate what the source in ``field`` measures, and its target."""
    if field == "object" and source.described_object is not None:
        _check_reference(errors, f"{path}.describedObject", source.described_object)
    if field in ("resource", "containerResource"):
        errors.present(f"{path}.name", source.name, "must specify a resource name")
    else:
        name = source.metric.name if source.metric is not None else None
        check_required(errors, f"{path}.metric.name", name, names.path_segment, "must specify a metric name")
    if field == "containerResource":
        check_required(errors, f"{path}.container", source.container, names.dns_label, "must specify a container")
    _check_target(errors, f"{path}.target", source.target)


def _check_values(errors: FieldErrors, path: str, field: str, target: MetricTarget) -> None:
    """Require one of the target values that the source in ``field`` takes."""
    has_value, has_average = target.value is not None, target.average_value is not None
    has_utilization, average = target.average_utilization is not None, f"{path}.averageValue"
    if field == "object":
        errors.present(average, has_value or has_average, "must set either a target value or averageValue")
    elif field == "pods":
        errors.present(average, has_average, "must specify a positive target averageValue")
    elif field == "external":
        why = "must set either a target value for metric or a per-pod target"
        errors.present(average, has_value or has_average, why)
        if has_value and has_average:
            errors.forbidden(f"{path}.value", "may not set both a target value for metric and a per-pod target")
    elif not has_utilization and not has_average:
        errors.required(f"{path}.averageUtilization", "must set either a target raw value or a target utilization")
    elif has_utilization and has_average:
        errors.forbidden(average, "may not set both a target raw value and a target utilization")


def _check_target(errors: FieldErrors, path: str, target: MetricTarget) -> None:
    errors.present(f"{path}.type", target.type, "must specify a metric target type")
    if target.type not in ("Utilization", "Value", "AverageValue"):
        errors.invalid(f"{path}.type", target.type or "", "must be either Utilization, Value, or AverageValue")
    for field, amount in (("value", target.value), ("averageValue", target.average_value)):
        if amount is not None and amount.nano <= 0:
            errors.invalid(f"{path}.{field}", amount, "must be positive")
    if target.average_utilization is not None and target.average_utilization < 1:
        errors.invalid(f"{path}.averageUtilization", target.average_utilization, "must be greater than 0")


def _check_scaling(errors: FieldErrors, path: str, rules: ScalingRules | None) -> None:
    if rules is None:
        return
    window = rules.stabilization_window_seconds
    if window is not None and window < 0:
        errors.invalid(f"{path}.stabilizationWindowSeconds", window, "must be greater than or equal to zero")
    elif window is not None and window > _LONGEST_WINDOW:
        errors.invalid(f"{path}.stabilizationWindowSeconds", window, f"must be less than or equal to {_LONGEST_WINDOW}")
    errors.one_of(f"{path}.selectPolicy", rules.select_policy, ("Disabled", "Max", "Min"))
    errors.present(f"{path}.policies", rules.policies, "must specify at least one Policy")
    for index, policy in enumerate(rules.policies):
        at = f"{path}.policies[{index}]"
        errors.one_of(f"{at}.type", policy.type or "", ("Percent", "Pods"))
        for field, number in (("value", policy.value or 0), ("periodSeconds", policy.period_seconds or 0)):
            if number <= 0:
                errors.invalid(f"{at}.{field}", number, "must be greater than zero")
        if (policy.period_seconds or 0) > _LONGEST_PERIOD:
            errors.invalid(
                f"{at}.periodSeconds", policy.period_seconds, f"must be less than or equal to {_LONGEST_PERIOD}"
            )
    if rules.tolerance is not None and rules.tolerance.nano < 0:
        errors.invalid(f"{path}.tolerance", rules.tolerance, "must be greater than or equal to 0")


HORIZONTAL_POD_AUTOSCALER = Kind(
    HorizontalPodAutoscaler,
    defaults=_autoscaler_defaults,
    rules=check_autoscaler,
    update_order=(METADATA_CHANGE, RULES),
    status_rules=check_autoscaler_status,
    prepare=without_status,
    collected=True,
)
