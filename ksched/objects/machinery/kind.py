"""The declaration of a kind: what the cluster does with its objects, in one place, beside the model."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cache
from operator import attrgetter
from typing import Any, Final, Generic, TypeVar

from ksched.objects.machinery.base import camel
from ksched.objects.machinery.meta import KubeObject
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors

K = TypeVar("K", bound=KubeObject)

FieldGetter = Callable[[Any], str | None]
"""The value of a selectable field; None stands for ""."""

STATUS = "status"
SCALE = "scale"

# The stages of update validation.
METADATA: Final = "metadata"
METADATA_CHANGE: Final = "metadata change"
RULES: Final = "rules"
CHANGE: Final = "change"


@dataclass(frozen=True, eq=False)
class Kind(Generic[K]):
    """One kind of object.

    Its names (kind, apiVersion, plural and short names, whether it is namespaced) are class variables of ``model``;
    everything else that api-server, controllers and scheduler have to know is here. Upstream has it in
    pkg/apis/<group>/v1 (defaults.go, conversion.go), pkg/apis/<group>/validation and pkg/registry/<group>/<kind>.
    """

    model: type[K]
    defaults: Callable[[K], K] | None = None
    """The defaulter. It must be idempotent and return the same object when nothing is missing."""
    name_rule: Callable[[str], names.Problems | None] = names.dns_subdomain
    """Returns the problems of a name, or None if it is valid."""
    strict_finalizers: bool = True
    """Whether a finalizer without a domain must be one of Kubernetes' own."""
    rules: Callable[[FieldErrors, K], None] | None = None
    """Validates a defaulted object, except for its metadata."""
    immutable: tuple[str, ...] = ()
    """Attributes (``spec.selector``) that no update may change."""
    update_rules: Callable[[FieldErrors, K, K], None] | None = None
    """Validates an update, given the new and the old object."""
    update_order: tuple[str, ...] = (METADATA, RULES, METADATA_CHANGE, CHANGE)
    """The validation stages of an update, in order (ValidateUpdate)."""
    status_rules: Callable[[FieldErrors, K, K], None] | None = None
    """Validates a status update."""

    stored: bool = True
    """False: the object is a request, not something to be read back."""
    is_built_in: bool = True
    """False for the kind of a CustomResourceDefinition."""
    prepare: Callable[[K], K] | None = None
    """Applied to a new object once it has its metadata and defaults (PrepareForCreate)."""
    prepare_update: Callable[[K, K], K] | None = None
    """Applied to the new object of an update, given the old one as well (PrepareForUpdate)."""
    unconditional: bool = True
    """Whether an update may leave the resourceVersion out (AllowUnconditionalUpdate)."""
    subresources: tuple[str, ...] = (STATUS,)
    """A kind whose model has no ``status`` has none."""
    generation: tuple[str, ...] = ()
    """Attributes whose change raises ``metadata.generation``; a kind without any has no generation."""
    orphans_dependents: bool = False
    """Whether deletion orphans dependents by default."""
    grace_seconds: Callable[[K, int | None], int] | None = None
    """Computes the grace period from the requested one. None means immediate deletion."""
    fields: Mapping[str, FieldGetter] = field(default_factory=dict)
    """Selectable fields besides ``metadata.name`` and ``metadata.namespace``."""
    index_field: str | None = None
    """One of ``fields`` by which the watch cache finds objects and watches instead of testing each."""

    collected: bool = False
    """The garbage collector deletes objects of this kind with their owners, and those they own with them."""
    scheduler_event: str | None = None
    """The kind is kept in the scheduler's listers (``cycle.objects``).

    "": plugins look objects up, but a change helps no waiting pod. Else the first part of upstream's labels for the
    events that may: "Pv" in PvAdd, PvUpdate, PvDelete. None: the scheduler does not watch it, or not in this way.
    """
    watched_on_demand: bool = False
    """The scheduler keeps the kind only where a plugin waits for its events."""

    def __post_init__(self) -> None:
        if STATUS not in self.model.model_fields:
            object.__setattr__(self, "subresources", ())

    @property
    def name(self) -> str:
        """The kind's name: ``Deployment``."""
        return self.model.KIND

    @property
    def qualified_name(self) -> str:
        """The name with its group: ``Deployment.apps``."""
        group = self.model.API_VERSION.rpartition("/")[0]
        return f"{self.name}.{group}" if group else self.name

    @property
    def event_resource(self) -> str:
        """Its name in cluster events. A custom resource's has the group, since it may share another kind's name."""
        return self.name if self.is_built_in else self.qualified_name

    def changed(self, attributes: tuple[str, ...], old: K, new: K) -> dict[str, Any]:
        """Return the new values of those ``attributes`` in which two objects differ, by their JSON paths."""
        return {
            ".".join(map(camel, attribute.split("."))): attrgetter(attribute)(new)
            for attribute in attributes
            if attrgetter(attribute)(old) != attrgetter(attribute)(new)
        }


def without_status(obj: K) -> K:
    """Clear the status of a new object, since only its controller may set it."""
    return obj.replaced(status=_empty_status(type(obj)))


@cache
def _empty_status(model: Any) -> Any:
    return model().status
