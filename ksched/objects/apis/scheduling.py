"""PriorityClass (k8s.io/api/scheduling/v1) and Lease (k8s.io/api/coordination/v1)."""

from collections.abc import Iterable
from typing import Final

from pydantic import Field

from ksched.objects.core.defaulting import filled
from ksched.objects.core.pod import Pod
from ksched.objects.machinery.base import Bool, Int, KubeModel, Str, Struct
from ksched.objects.machinery.kind import CHANGE, METADATA_CHANGE, RULES, Kind
from ksched.objects.machinery.meta import KubeObject, ObjectMeta
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.values import check


class PriorityClass(KubeObject):
    """A named priority."""

    API_VERSION = "scheduling.k8s.io/v1"
    SHORT_NAMES = ("pc",)
    NAMESPACED = False

    value: Int | None = None
    global_default: Bool | None = None
    description: Str | None = None
    preemption_policy: Str | None = None


MAX_USER_PRIORITY: Final = 1_000_000_000


def _class_defaults(priority_class: PriorityClass) -> PriorityClass:
    return filled(priority_class, preemption_policy="PreemptLowerPriority")


def _class_rules(errors: FieldErrors, priority_class: PriorityClass) -> None:
    """Validate a PriorityClass. Values above one billion and ``system-`` names are reserved."""
    value = priority_class.value or 0
    errors.within("value", value, -(2**31), 2**31 - 1)
    if priority_class.name.startswith("system-"):
        _check_system_class(errors, priority_class)
    elif value > MAX_USER_PRIORITY:
        errors.forbidden("value", f"maximum allowed value of a user defined priority is {MAX_USER_PRIORITY}")
    errors.one_of("preemptionPolicy", priority_class.preemption_policy, ("PreemptLowerPriority", "Never"))


def _check_system_class(errors: FieldErrors, priority_class: PriorityClass) -> None:
    name, wanted = priority_class.name, SYSTEM_CLASSES.get(priority_class.name)
    if wanted is None:
        why = f"{name} is not a known system priority class"
    elif priority_class.value != wanted:
        why = f"value of {name} PriorityClass must be {wanted}"
    elif priority_class.global_default:
        why = f"globalDefault of {name} PriorityClass must be false"
    else:
        return
    reserved = "priority class names with 'system-' prefix are reserved for system use only"
    errors.forbidden("metadata.name", f"{reserved}. error: {why}")


def _class_update_rules(errors: FieldErrors, new: PriorityClass, old: PriorityClass) -> None:
    if (new.value or 0) != (old.value or 0):
        errors.forbidden("value", "may not be changed in an update.")
    errors.unchanged("preemptionPolicy", new.preemption_policy, old.preemption_policy)


PRIORITY_CLASS = Kind(
    PriorityClass,
    defaults=_class_defaults,
    rules=_class_rules,
    update_rules=_class_update_rules,
    update_order=(METADATA_CHANGE, CHANGE),
    generation=("value",),
)

SYSTEM_CLASSES: Final = {"system-cluster-critical": 2_000_000_000, "system-node-critical": 2_000_001_000}
"""Priorities of the classes that every cluster has (pkg/apis/scheduling/v1/helpers.go)."""


def priority_class(name: str | None, classes: Iterable[PriorityClass]) -> PriorityClass | None:
    """Return the class that gives a pod its priority: the one it names, else the global default with the lowest value.

    None where there is no such class (upstream: plugin/pkg/admission/priority).
    """
    if name in SYSTEM_CLASSES:
        return PriorityClass(metadata=ObjectMeta(name=name), value=SYSTEM_CLASSES[name])
    if name:
        return next((found for found in classes if found.name == name), None)
    return min((found for found in classes if found.global_default), key=lambda c: c.value or 0, default=None)


def with_priority(pod: Pod, classes: Iterable[PriorityClass]) -> Pod:
    """Give a pod without a priority that of its class, if the class is among ``classes`` or built in."""
    wanted = priority_class(pod.spec.priority_class_name, classes) if pod.spec.priority is None else None
    if wanted is None:
        return pod
    policy = pod.spec.preemption_policy or wanted.preemption_policy
    return pod.replaced(spec=pod.spec.replaced(priority=wanted.value or 0, preemption_policy=policy))


class LeaseSpec(KubeModel):
    """The holder of a lease, and until when."""

    holder_identity: Str | None = None
    lease_duration_seconds: Int | None = None
    acquire_time: Str | None = None
    renew_time: Str | None = None
    lease_transitions: Int | None = None
    preferred_holder: Str | None = None
    strategy: Str | None = None


class Lease(KubeObject):
    """A heartbeat (of nodes) or a lock (of leaders)."""

    API_VERSION = "coordination.k8s.io/v1"

    spec: Struct[LeaseSpec] = Field(default_factory=LeaseSpec)


def _lease_rules(errors: FieldErrors, lease: Lease) -> None:
    spec = lease.spec
    if spec.lease_duration_seconds is not None and spec.lease_duration_seconds <= 0:
        errors.invalid("spec.leaseDurationSeconds", spec.lease_duration_seconds, "must be greater than 0")
    errors.at_least("spec.leaseTransitions", spec.lease_transitions, 0)
    if spec.strategy is not None and "/" not in spec.strategy:
        errors.one_of("spec.strategy.strategy", spec.strategy, ("OldestEmulationVersion",))
    elif spec.strategy is not None:
        check(errors, "spec.strategy.strategy", spec.strategy, names.qualified_name)
    if spec.preferred_holder and not spec.strategy:
        errors.forbidden("spec.preferredHolder", "may only be specified if `strategy` is defined")


LEASE = Kind(
    Lease,
    strict_finalizers=False,
    rules=_lease_rules,
    update_order=(METADATA_CHANGE, RULES),
    unconditional=False,
)
