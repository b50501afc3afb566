"""Namespaces (k8s.io/api/core/v1)."""

from operator import attrgetter
from typing import Final

from pydantic import Field

from ksched.objects.core.defaulting import filled, having
from ksched.objects.machinery.base import KubeModel, Many, Str, Struct
from ksched.objects.machinery.kind import METADATA, METADATA_CHANGE, RULES, STATUS, Kind
from ksched.objects.machinery.meta import Condition, KubeObject
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.metadata import STANDARD_FINALIZERS, WITHOUT_DOMAIN
from ksched.objects.validation.values import check

NAMESPACE_NAME_LABEL: Final = "kubernetes.io/metadata.name"
_FINALIZER: Final = "kubernetes"


class NamespaceSpec(KubeModel):
    """Finalizers that hold up deletion."""

    finalizers: Many[Str] = ()


class NamespaceStatus(KubeModel):
    """Active or Terminating."""

    phase: Str | None = None
    conditions: Many[Condition] = ()


class Namespace(KubeObject):
    """A scope for names. ``namespaceSelector`` matches its labels."""

    API_VERSION = "v1"
    SHORT_NAMES = ("ns",)
    NAMESPACED = False

    spec: Struct[NamespaceSpec] = Field(default_factory=NamespaceSpec)
    status: Struct[NamespaceStatus] = Field(default_factory=NamespaceStatus)


def _namespace_defaults(namespace: Namespace) -> Namespace:
    meta = namespace.metadata
    if meta.name and meta.labels.get(NAMESPACE_NAME_LABEL) != meta.name:
        namespace = namespace.replaced(metadata=meta.replaced(labels={**meta.labels, NAMESPACE_NAME_LABEL: meta.name}))
    return having(namespace, status=filled(namespace.status, phase="Active"))


def _new_namespace(namespace: Namespace) -> Namespace:
    """Add the finalizer that blocks deletion until the namespace is empty."""
    finalizers = namespace.spec.finalizers
    if _FINALIZER not in finalizers:
        finalizers = (*finalizers, _FINALIZER)
    spec = namespace.spec.replaced(finalizers=finalizers)
    return namespace.replaced(spec=spec, status=NamespaceStatus(phase="Active"))


def _keep_finalizers(new: Namespace, old: Namespace) -> Namespace:
    """Keep the old finalizers, which change only through their subresource."""
    return having(new, spec=having(new.spec, finalizers=old.spec.finalizers))


def _namespace_rules(errors: FieldErrors, namespace: Namespace) -> None:
    for finalizer in namespace.spec.finalizers:
        check(errors, "spec.finalizers", finalizer, names.qualified_name)
        if "/" not in finalizer and finalizer not in STANDARD_FINALIZERS:
            errors.invalid("spec.finalizers", finalizer, WITHOUT_DOMAIN)


def _namespace_status_rules(errors: FieldErrors, new: Namespace, old: Namespace) -> None:
    is_leaving = new.metadata.deletion_timestamp is not None
    wanted, state = ("Terminating", "not empty") if is_leaving else ("Active", "empty")
    if new.status.phase != wanted:
        why = f"may only be '{wanted}' if `deletionTimestamp` is {state}"
        errors.invalid("status.Phase", new.status.phase or "", why)


NAMESPACE = Kind(
    Namespace,
    defaults=_namespace_defaults,
    name_rule=names.dns_label,
    rules=_namespace_rules,
    update_order=(METADATA, RULES, METADATA_CHANGE),
    status_rules=_namespace_status_rules,
    prepare=_new_namespace,
    prepare_update=_keep_finalizers,
    subresources=(STATUS, "finalize"),
    fields={"status.phase": attrgetter("status.phase")},
)
