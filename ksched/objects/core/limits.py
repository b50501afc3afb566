"""Kinds that admission uses to default or reject pods: LimitRange, ResourceQuota and RuntimeClass.

Simulated clusters have no such objects. Explanations read them where they are given.
"""

from typing import Final

from pydantic import Field

from ksched.objects.core.defaulting import each, having, rounded
from ksched.objects.core.pod import Toleration
from ksched.objects.machinery.base import KubeModel, Many, ResourceList, Str, StrMap, Struct
from ksched.objects.machinery.kind import CHANGE, METADATA, METADATA_CHANGE, RULES, Kind, without_status
from ksched.objects.machinery.meta import KubeObject
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.validation.limits import (
    LIMIT_AMOUNTS,
    check_limit_range,
    check_quota,
    check_quota_status,
    check_quota_update,
    check_runtime_class,
)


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
    amounts = {name: rounded(getattr(item, name)) for name in LIMIT_AMOUNTS}
    if item.type == "Container":
        amounts["default"] = _extended(amounts["default"], amounts["max"])
        for others in (amounts["default"], amounts["min"]):
            amounts["default_request"] = _extended(amounts["default_request"], others)
    return having(item, **amounts)


def _extended(resources: dict[str, Quantity], others: dict[str, Quantity]) -> dict[str, Quantity]:
    """Return ``resources`` with those of ``others`` that it lacks; the same dict when it lacks none."""
    return resources if others.keys() <= resources.keys() else others | resources


def _named(limit_range: LimitRange) -> LimitRange:
    """Name an unnamed LimitRange after its UID. No other kind may omit its name."""
    meta = limit_range.metadata
    return limit_range if meta.name else limit_range.replaced(metadata=meta.replaced(name=meta.uid))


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
