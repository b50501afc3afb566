"""Rules for LimitRange, ResourceQuota and RuntimeClass (pkg/apis/core/validation, pkg/apis/node/validation)."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING, Final

from ksched.objects.machinery.quantity import Quantity
from ksched.objects.resources import CPU, MEMORY, PODS
from ksched.objects.validation import names
from ksched.objects.validation.affinity import check_tolerations
from ksched.objects.validation.field_errors import IMMUTABLE, FieldErrors
from ksched.objects.validation.metadata import check_labels
from ksched.objects.validation.quantities import (
    CONTAINER_RESOURCES,
    COUNTED,
    check_amount,
    check_container_resource_name,
    check_resource_name,
    overcommit_allowed,
)
from ksched.objects.validation.values import check, check_required

if TYPE_CHECKING:
    from ksched.objects.core.limits import (
        LimitRange,
        LimitRangeItem,
        ResourceQuota,
        ResourceQuotaSpec,
        RuntimeClass,
        ScopeRequirement,
    )

LIMIT_AMOUNTS: Final = ("max", "min", "default", "default_request", "max_limit_request_ratio")
_LIMIT_TYPES: Final = ("Container", "Pod", "PersistentVolumeClaim")


def check_limit_range(errors: FieldErrors, limit_range: LimitRange) -> None:
    """Validate the items of a range, one for each type."""
    seen: set[str] = set()
    for index, item in enumerate(limit_range.spec.limits):
        path, kind = f"spec.limits[{index}]", item.type or ""
        if check(errors, f"{path}.type", kind, names.qualified_name) and "/" not in kind and kind not in _LIMIT_TYPES:
            errors.invalid(f"{path}.type", kind, "must be a standard limit type or fully qualified")
        errors.unique(f"{path}.type", kind, seen)
        _check_item(errors, path, item)


def _check_item(errors: FieldErrors, path: str, item: LimitRangeItem) -> None:
    given = {"max": item.max, "min": item.min, "default": item.default, "defaultRequest": item.default_request}
    for field, amounts in list(given.items()):
        if item.type == "Pod" and field.startswith("default"):
            if amounts:
                errors.forbidden(f"{path}.{field}", "may not be specified when `type` is 'Pod'")
            given[field] = {}
        else:
            _check_names(errors, f"{path}.{field}", item, amounts)
    if item.type == "PersistentVolumeClaim" and "storage" not in {*item.min, *item.max}:
        why = "either minimum or maximum storage value is required, but neither was provided"
        errors.required(f"{path}.limits", why)
    ratios = item.max_limit_request_ratio
    _check_names(errors, f"{path}.maxLimitRequestRatio", item, ratios)
    for name in dict.fromkeys(name for amounts in (*given.values(), ratios) for name in amounts):
        bounds = {field: amounts[name] for field, amounts in given.items() if name in amounts}
        _check_order(errors, path, name, bounds)
        if name in ratios:
            _check_ratio(errors, f"{path}.maxLimitRequestRatio[{name}]", ratios[name], bounds)


_REQUEST: Final = "defaultRequest"
_ORDER: Final = (
    ("min", "max", "min", "min", "min value {} is greater than max value {}"),
    ("min", _REQUEST, _REQUEST, _REQUEST, "min value {} is greater than default request value {}"),
    (_REQUEST, "max", _REQUEST, _REQUEST, "default request value {} is greater than max value {}"),
    (_REQUEST, "default", _REQUEST, _REQUEST, "default request value {} is greater than default limit value {}"),
    ("min", "default", "default", "min", "min value {} is greater than default value {}"),
    ("default", "max", "default", "max", "default value {} is greater than max value {}"),
)
"""(lower bound, upper bound, field of the error, value shown, message)."""


def _check_order(errors: FieldErrors, path: str, resource: str, bounds: Mapping[str, Quantity]) -> None:
    for low, high, field, shown, words in _ORDER:
        if low in bounds and high in bounds and bounds[low] > bounds[high]:
            errors.invalid(f"{path}.{field}[{resource}]", bounds[shown], words.format(bounds[low], bounds[high]))
    request, limit = bounds.get("defaultRequest"), bounds.get("default")
    if not overcommit_allowed(resource) and request is not None and limit is not None and request != limit:
        why = f"default value {limit} must equal to defaultRequest value {request} in {resource}"
        errors.invalid(f"{path}.defaultRequest[{resource}]", request, why)


def _check_names(errors: FieldErrors, path: str, item: LimitRangeItem, amounts: Mapping[str, Quantity]) -> None:
    name_rule = check_container_resource_name if item.type in ("Pod", "Container") else check_resource_name
    for name in amounts:
        name_rule(errors, f"{path}[{name}]", name)


def _check_ratio(errors: FieldErrors, path: str, ratio: Quantity, bounds: Mapping[str, Quantity]) -> None:
    """Validate the maximum ratio of limit to request."""
    if ratio.nano < 10**9:
        errors.invalid(path, ratio, f"ratio {ratio} is less than 1")
    if "min" in bounds and "max" in bounds and bounds["min"].nano:
        most = bounds["max"].nano / bounds["min"].nano
        if ratio.nano / 10**9 > most:
            errors.invalid(path, ratio, f"ratio {ratio} is greater than max/min = {most:f}")


_QUOTAS: Final = COUNTED | {
    *CONTAINER_RESOURCES,
    "requests.storage",
    *(f"{part}.{name}" for part in ("requests", "limits") for name in CONTAINER_RESOURCES),
}
"""Names without a domain that a quota can limit."""
_HUGE_PAGES: Final = ("hugepages-", "requests.hugepages-")

_OF_PODS: Final = {PODS} | {f"{part}{name}" for part in ("", "requests.", "limits.") for name in (CPU, MEMORY)}
_SCOPES: Final[dict[str, Collection[str]]] = {
    "Terminating": _OF_PODS,
    "NotTerminating": _OF_PODS,
    "BestEffort": {PODS},
    "NotBestEffort": _OF_PODS,
    "PriorityClass": _OF_PODS,
    "CrossNamespacePodAffinity": _OF_PODS,
    "VolumeAttributesClass": {"persistentvolumeclaims", "requests.storage"},
}
"""The scopes of a quota, and what it can limit within them."""
_OPPOSITES: Final = ({"BestEffort", "NotBestEffort"}, {"Terminating", "NotTerminating"})
_ONLY_EXIST: Final = frozenset(_SCOPES) - {"PriorityClass", "VolumeAttributesClass"}


def check_quota(errors: FieldErrors, quota: ResourceQuota) -> None:
    """Validate the spec of a quota."""
    spec = quota.spec
    _check_amounts(errors, "spec.hard", spec.hard)
    _check_scopes(errors, spec)
    _check_scope_selector(errors, spec)


def check_quota_update(errors: FieldErrors, new: ResourceQuota, old: ResourceQuota) -> None:
    """Forbid changes to a quota's scopes."""
    if set(new.spec.scopes) != set(old.spec.scopes):
        errors.invalid("spec.scopes", new.spec.scopes, IMMUTABLE)


def check_quota_status(errors: FieldErrors, new: ResourceQuota, old: ResourceQuota) -> None:
    """Validate the status of a quota."""
    _check_amounts(errors, "status.hard", new.status.hard)
    _check_amounts(errors, "status.used", new.status.used)


def _check_amounts(errors: FieldErrors, path: str, amounts: Mapping[str, Quantity]) -> None:
    for name, quantity in amounts.items():
        at = f"{path}[{name}]"
        check_resource_name(errors, at, name)
        if "/" not in name and name not in _QUOTAS and not name.startswith(_HUGE_PAGES):
            errors.invalid(at, name, "must be a standard resource for quota")
        check_amount(errors, at, name, quantity)


def _check_scopes(errors: FieldErrors, spec: ResourceQuotaSpec) -> None:
    for scope in spec.scopes:
        if scope not in _SCOPES:
            errors.invalid("spec.scopes", spec.scopes, "unsupported scope")
        for _ in _outside(scope, spec):
            errors.invalid("spec.scopes", spec.scopes, "unsupported scope applied to resource")
    _check_opposites(errors, "spec.scopes", spec, spec.scopes)


def _outside(scope: str, spec: ResourceQuotaSpec) -> list[str]:
    """Return the quota's resources that the scope does not support."""
    limited = _SCOPES.get(scope)
    standard = [name for name in spec.hard if name in _QUOTAS or name.startswith(_HUGE_PAGES)]
    return [] if limited is None else [name for name in standard if name not in limited]


def _check_opposites(errors: FieldErrors, path: str, spec: ResourceQuotaSpec, scopes: Collection[str]) -> None:
    for pair in _OPPOSITES:
        if pair <= set(scopes):
            errors.invalid(path, spec.scopes, "conflicting scopes")


_WITHOUT_VALUES: Final = (
    "ResourceQuotaScopeTerminating, ResourceQuotaScopeNotTerminating, ResourceQuotaScopeBestEffort, "
    "ResourceQuotaScopeNotBestEffort or ResourceQuotaScopeCrossNamespacePodAffinity"
)


def _internal(rules: tuple[ScopeRequirement, ...]) -> dict[str, object]:
    """Convert a scope selector to the internal form that messages show."""
    shown = [{"ScopeName": r.scope_name, "Operator": r.operator, "Values": r.values or None} for r in rules]
    return {"MatchExpressions": shown}


def _check_scope_selector(errors: FieldErrors, spec: ResourceQuotaSpec) -> None:
    if spec.scope_selector is None:
        return
    path = "spec.scopeSelector.matchExpressions"
    rules = spec.scope_selector.match_expressions
    for rule in rules:
        scope, operator = rule.scope_name or "", rule.operator or ""
        if scope not in _SCOPES:
            errors.invalid(f"{path}.scopeName", scope, "unsupported scope")
        for _ in _outside(scope, spec):
            errors.invalid(path, _internal(rules), "unsupported scope applied to resource")
        if scope in _ONLY_EXIST and operator != "Exists":
            errors.invalid(f"{path}.operator", operator, f"must be 'Exists' when scope is any of {_WITHOUT_VALUES}")
        if operator in ("In", "NotIn"):
            if not rule.values:
                why = "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector"
                errors.required(f"{path}.values", why)
        elif operator not in ("Exists", "DoesNotExist"):
            errors.invalid(f"{path}.operator", operator, "not a valid selector operator")
        elif rule.values:
            why = "must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector"
            errors.invalid(f"{path}.values", rule.values, why)
    _check_opposites(errors, path, spec, [rule.scope_name or "" for rule in rules])


def check_runtime_class(errors: FieldErrors, runtime_class: RuntimeClass) -> None:
    """Validate the handler and the scheduling constraints."""
    check_required(errors, "handler", runtime_class.handler, names.dns_label)
    if runtime_class.scheduling is not None:
        check_labels(errors, "scheduling.nodeSelector", runtime_class.scheduling.node_selector)
        check_tolerations(errors, "scheduling.tolerations", runtime_class.scheduling.tolerations)
