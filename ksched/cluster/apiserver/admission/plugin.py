"""The admission plugin interface."""

from __future__ import annotations

from typing import Any, ClassVar, NamedTuple, Protocol

from ksched.cluster.apiserver import errors
from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.apiserver.registry import Names, resource_name
from ksched.cluster.clock import Clock
from ksched.objects.machinery.meta import KubeObject


class ObjectSource(Protocol):
    """The objects that plugins read: those of an API server, or of a set of manifests."""

    def find(self, resource_name: str, namespace: str | None, name: str) -> Any | None: ...
    def every(self, resource_name: str, namespace: str | None = None) -> list[Any]: ...


class AdmissionContext(NamedTuple):
    """The context of admission plugins. For ``is_strict``, see ``ApiServerConfig.admission``."""

    objects: ObjectSource
    clock: Clock
    names: Names
    toleration_seconds: int | None
    is_strict: bool


class Plugin:
    """Base class of admission plugins."""

    resources: ClassVar[tuple[str, ...]] = ()
    """Handled resources, such as ``pods``; empty means all."""
    reads: ClassVar[tuple[str, ...]] = ()
    """Resources on which the admission of a pod spec depends."""
    only_strict: ClassVar[bool] = False
    """It runs only where ``ApiServerConfig.admission`` is strict."""

    def __init__(self, context: AdmissionContext) -> None:
        self.context = context

    def create(self, obj: Any) -> Any:
        """Mutate a new object."""
        return obj

    def update(self, obj: Any, old: Any) -> Any:
        """Mutate an object that replaces ``old``."""
        return obj

    def check(self, obj: Any, old: Any | None) -> None:
        """Reject an otherwise valid object; ``old`` is None for a new one."""

    def delete(self, obj: Any) -> None:
        """Refuse the deletion of an object."""


def refused(obj: KubeObject, why: str) -> ApiError:
    """Build a 403 error, naming an unnamed object by its generateName."""
    name = obj.metadata.name or obj.metadata.generate_name or "Unknown"
    return errors.forbidden(resource_name(type(obj)), name, why)
