"""Metadata shared by all kinds (k8s.io/apimachinery pkg/apis/meta/v1, parts of k8s.io/api/core/v1)."""

from collections.abc import Iterable
from typing import Any, ClassVar, Self

from pydantic import Field

from ksched.objects.machinery.base import Bool, Int, KubeModel, Many, Str, StrMap, Struct


class OwnerReference(KubeModel):
    """A reference to an owner. The owner with ``controller`` set manages the object."""

    api_version: Str | None = None
    kind: Str | None = None
    name: Str | None = None
    uid: Str | None = None
    controller: Bool | None = None
    block_owner_deletion: Bool | None = None


class ObjectMeta(KubeModel):
    """``metadata`` of every object. Times are RFC 3339 text as in the manifest."""

    name: Str | None = None
    generate_name: Str | None = None
    namespace: Str | None = None
    uid: Str | None = None
    resource_version: Str | None = None
    generation: Int | None = None
    creation_timestamp: Str | None = None
    deletion_timestamp: Str | None = None
    deletion_grace_period_seconds: Int | None = None
    labels: StrMap = Field(default_factory=dict)
    annotations: StrMap = Field(default_factory=dict)
    owner_references: Many[OwnerReference] = ()
    finalizers: Many[Str] = ()
    self_link: Str | None = None
    managed_fields: Any = None

    @property
    def is_exported(self) -> bool:
        """Whether the object comes from a cluster: it has a field that only an api-server sets."""
        return bool(self.uid or self.resource_version or self.creation_timestamp)

    @property
    def controller(self) -> OwnerReference | None:
        """The owner reference of the managing controller, if any."""
        for reference in self.owner_references:
            if reference.controller:
                return reference
        return None


class KubeObject(KubeModel):
    """A top-level object: it has a kind, an apiVersion and metadata.

    Class variables are its names: ``KIND``, ``API_VERSION`` (``group/version``), ``PLURAL`` (in api paths),
    ``SHORT_NAMES`` (kubectl's), and whether it is ``NAMESPACED``. ``OLDER_VERSIONS`` of the same form are read as well.
    Unless a class with an ``API_VERSION`` states them, its ``KIND`` is its own name and its ``PLURAL`` the regular one.
    What is done with objects of a kind is declared beside its model, by a :class:`~ksched.objects.machinery.kind.Kind`.
    """

    KIND: ClassVar[str] = ""
    API_VERSION: ClassVar[str] = ""
    OLDER_VERSIONS: ClassVar[tuple[str, ...]] = ()
    PLURAL: ClassVar[str] = ""
    SHORT_NAMES: ClassVar[tuple[str, ...]] = ()
    NAMESPACED: ClassVar[bool] = True

    api_version: Str = ""
    kind: Str = ""
    metadata: Struct[ObjectMeta] = Field(default_factory=ObjectMeta)

    @classmethod
    def __pydantic_init_subclass__(cls, **kwargs: Any) -> None:
        if cls.API_VERSION:
            cls.KIND = cls.KIND or cls.__name__
            cls.PLURAL = cls.PLURAL or _plural(cls.KIND.lower())
        cls.model_fields["api_version"].default = cls.API_VERSION
        cls.model_fields["kind"].default = cls.KIND

    @property
    def name(self) -> str:
        """``metadata.name``, "" when there is none."""
        return self.metadata.name or ""

    @property
    def namespace(self) -> str:
        """``metadata.namespace``; "" when there is none (cluster-scoped, or not defaulted yet)."""
        return self.metadata.namespace or ""

    @property
    def key(self) -> str:
        """``namespace/name``, or the name alone for cluster-scoped kinds."""
        meta = self.metadata
        name = meta.name or ""
        return f"{meta.namespace or 'default'}/{name}" if self.NAMESPACED else name

    def at_revision(self, revision: int) -> Self:
        """Return a copy whose resourceVersion is ``revision``."""
        return self.replaced(metadata=self.metadata.replaced(resource_version=str(revision)))

    def to_dict(self) -> dict[str, Any]:
        """Return :meth:`KubeModel.to_dict` with apiVersion and kind first."""
        return {"apiVersion": self.API_VERSION, "kind": self.KIND, **super().to_dict()}


def _plural(noun: str) -> str:
    return f"{noun[:-1]}ies" if noun.endswith("y") else f"{noun}es" if noun.endswith("s") else f"{noun}s"


class LabelSelectorRequirement(KubeModel):
    """One of ``matchExpressions``: operator In, NotIn, Exists or DoesNotExist."""

    key: Str | None = None
    operator: Str | None = None
    values: Many[Str] = ()


class LabelSelector(KubeModel):
    """All of ``match_labels`` and ``match_expressions`` must hold. Empty matches everything."""

    match_labels: StrMap = Field(default_factory=dict)
    match_expressions: Many[LabelSelectorRequirement] = ()


class Condition(KubeModel):
    """A condition of any kind's status (the union of the fields the kinds use)."""

    type: Str | None = None
    status: Str | None = None
    observed_generation: Int | None = None
    last_probe_time: Str | None = None
    last_heartbeat_time: Str | None = None
    last_update_time: Str | None = None
    last_transition_time: Str | None = None
    reason: Str | None = None
    message: Str | None = None


def condition_of(conditions: Iterable[Condition], kind: str) -> Condition | None:
    """Return the condition of type ``kind``, if there is one."""
    return next((condition for condition in conditions if condition.type == kind), None)


def set_condition(conditions: Iterable[Condition], new: Condition, now: str) -> tuple[Condition, ...]:
    """Replace or append a condition (UpdatePodCondition). The transition time changes only with the status."""
    before = tuple(conditions)
    old = condition_of(before, new.type or "")
    since = old.last_transition_time if old is not None and old.status == new.status else now
    new = new.replaced(last_transition_time=since)
    if old is None:
        return (*before, new)
    return tuple(new if condition is old else condition for condition in before)


def with_condition(conditions: Iterable[Condition], new: Condition) -> tuple[Condition, ...]:
    """Append ``new`` to ``conditions``, removing any condition of the same type."""
    return (*(condition for condition in conditions if condition.type != new.type), new)


class ObjectReference(KubeModel):
    """A reference to another object."""

    api_version: Str | None = None
    kind: Str | None = None
    namespace: Str | None = None
    name: Str | None = None
    uid: Str | None = None
    resource_version: Str | None = None
    field_path: Str | None = None


class LocalObjectReference(KubeModel):
    """A reference by name within one namespace."""

    name: Str | None = None
