"""Rules for HorizontalPodAutoscalers (pkg/apis/autoscaling/validation)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.values import check_required

if TYPE_CHECKING:
    from ksched.objects.apis.autoscaling import (
        CrossVersionObjectReference,
        HorizontalPodAutoscaler,
        MetricSource,
        MetricSpec,
        MetricTarget,
        ScalingRules,
    )

_LONGEST_PERIOD: Final = 1800
_LONGEST_WINDOW: Final = 3600
_SOURCES: Final = ("ContainerResource", "External", "Object", "Pods", "Resource")
_FIELDS: Final = ("object", "external", "pods", "resource", "containerResource")
"""The source fields of a metric, in upstream's order."""


def check_autoscaler(errors: FieldErrors, autoscaler: HorizontalPodAutoscaler, fewest: int = 1) -> None:
    """Validate the spec of an autoscaler. ``fewest`` is the lowest valid ``minReplicas``."""
    spec = autoscaler.spec
    least, most = spec.min_replicas, spec.max_replicas or 0
    errors.at_least("spec.minReplicas", least, fewest)
    errors.present("spec.maxReplicas", most, "must be set and greater than 0")
    errors.at_least("spec.maxReplicas", most or None, 1)
    if least is not None and most < least:
        errors.invalid("spec.maxReplicas", most, "must be greater than or equal to `minReplicas`")
    _check_reference(errors, "spec.scaleTargetRef", spec.scale_target_ref)
    for index, metric in enumerate(spec.metrics):
        _check_metric(errors, f"spec.metrics[{index}]", metric)
    if least == 0 and not any(metric.type in ("Object", "External") for metric in spec.metrics):
        problem = "must specify at least one Object or External metric to support scaling to zero replicas"
        errors.forbidden("spec.metrics", problem)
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
