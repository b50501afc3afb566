"""Kinds that admission uses to default or reject pods: LimitRange, ResourceQuota and RuntimeClass.

Simulated clusters have no such objects. Explanations read them where they are given. The rules are those of
pkg/apis/core/validation and pkg/apis/node/validation.
"""

from collections.abc import Collection, Mapping
from typing import Final

from pydantic import Field

from ksched.objects.core.defaulting import each, having, rounded
from ksched.objects.core.pod import Toleration
from ksched.objects.machinery.base import KubeModel, Many, ResourceList, Str, StrMap, Struct
from ksched.objects.machinery.kind import CHANGE, METADATA, METADATA_CHANGE, RULES, Kind, without_status
from ksched.objects.machinery.meta import KubeObject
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


class LimitRangeItem(KubeModel):
    """Bounds and defaults for a type of thing: Container, Pod, PersistentVolumeClaim."""

    type: Str | None = None
    max: ResourceList = Field(default_factory=dict)
    min: ResourceList = Field(default_factory=dict)
    default: ResourceList = Field(default_factory=dict)
    default_request: ResourceList = Field(default_factory=dict)
    max_limit_request_ratio: ResourceList = Field(default_factory=dict)


class LimitRangeSpec(KubeModel):
    """The items of a range."""

    limits: Many[LimitRangeItem] = ()


class LimitRange(KubeObject):
    """Bounds and defaults for the pods of a namespace."""

    API_VERSION = "v1"
    SHORT_NAMES = ("limits",)

    spec: Struct[LimitRangeSpec] = Field(default_factory=LimitRangeSpec)


def _range_defaults(limit_range: LimitRange) -> LimitRange:
    spec = limit_range.spec
    return having(limit_range, spec=having(spec, limits=each(spec.limits, _item_defaults)))


def _item_defaults(item: LimitRangeItem) -> LimitRangeItem:
    """Derive missing container defaults from the other values."""
    amounts = {name: rounded(getattr(item, name)) for name in _AMOUNTS}
    if item.type == "Container":
        amounts["default"] = _extended(amounts["default"], amounts["max"])
        for others in (amounts["default"], amounts["min"]):
            amounts["default_request"] = _extended(amounts["default_request"], others)
    return having(item, **amounts)


_AMOUNTS: Final = ("max", "min", "default", "default_request", "max_limit_request_ratio")


def _extended(resources: dict[str, Quantity], others: dict[str, Quantity]) -> dict[str, Quantity]:
    """Return ``resources`` with those of ``others`` that it lacks; the same dict when it lacks none."""
    return resources if others.keys() <= resources.keys() else others | resources


def _named(limit_range: LimitRange) -> LimitRange:
    """Name an unnamed LimitRange after its UID. No other kind may omit its name."""
    meta = limit_range.metadata
    return limit_range if meta.name else limit_range.replaced(metadata=meta.replaced(name=meta.uid))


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


LIMIT_RANGE = Kind(
    LimitRange,
    defaults=_range_defaults,
    prepare=_named,
    rules=check_limit_range,
    update_order=(METADATA, RULES),
    collected=True,
)


class ScopeRequirement(KubeModel):
    """A condition on the objects that count; operators are those of labels."""

    scope_name: Str | None = None
    operator: Str | None = None
    values: Many[Str] = ()


class ScopeSelector(KubeModel):
    """All requirements must hold."""

    match_expressions: Many[ScopeRequirement] = ()


class ResourceQuotaSpec(KubeModel):
    """The ``hard`` limits on the total usage of a namespace."""

    hard: ResourceList = Field(default_factory=dict)
    scopes: Many[Str] = ()
    scope_selector: ScopeSelector | None = None


class ResourceQuotaStatus(KubeModel):
    """The current usage of the namespace."""

    hard: ResourceList = Field(default_factory=dict)
    used: ResourceList = Field(default_factory=dict)


class ResourceQuota(KubeObject):
    """A limit on the resource usage of a namespace."""

    API_VERSION = "v1"
    SHORT_NAMES = ("quota",)

    spec: Struct[ResourceQuotaSpec] = Field(default_factory=ResourceQuotaSpec)
    status: Struct[ResourceQuotaStatus] = Field(default_factory=ResourceQuotaStatus)


def _quota_defaults(quota: ResourceQuota) -> ResourceQuota:
    return having(quota, spec=having(quota.spec, hard=rounded(quota.spec.hard)))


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


RESOURCE_QUOTA = Kind(
    ResourceQuota,
    defaults=_quota_defaults,
    rules=check_quota,
    update_rules=check_quota_update,
    update_order=(METADATA_CHANGE, RULES, CHANGE),
    status_rules=check_quota_status,
    prepare=without_status,
    collected=True,
)


class Overhead(KubeModel):
    """The resources that a pod consumes in addition to its containers."""

    pod_fixed: ResourceList = Field(default_factory=dict)


class RuntimeClassScheduling(KubeModel):
    """Node constraints for the pods of a RuntimeClass."""

    node_selector: StrMap = Field(default_factory=dict)
    tolerations: Many[Toleration] = ()


class RuntimeClass(KubeObject):
    """A container runtime configuration."""

    API_VERSION = "node.k8s.io/v1"
    NAMESPACED = False

    handler: Str | None = None
    overhead: Overhead | None = None
    scheduling: RuntimeClassScheduling | None = None


def check_runtime_class(errors: FieldErrors, runtime_class: RuntimeClass) -> None:
    """Validate the handler and the scheduling constraints."""
    check_required(errors, "handler", runtime_class.handler, names.dns_label)
    if runtime_class.scheduling is not None:
        check_labels(errors, "scheduling.nodeSelector", runtime_class.scheduling.node_selector)
        check_tolerations(errors, "scheduling.tolerations", runtime_class.scheduling.tolerations)


RUNTIME_CLASS = Kind(
    RuntimeClass,
    strict_finalizers=False,
    rules=check_runtime_class,
    immutable=("handler",),
    update_order=(METADATA_CHANGE, CHANGE),
    unconditional=False,
    collected=True,
)

OF_ADMISSION: Final[tuple[type[KubeObject], ...]] = (LimitRange, ResourceQuota, RuntimeClass)
