"""What an admission plugin is, and what it knows of the cluster."""

from __future__ import annotations

from typing import Any, ClassVar, NamedTuple, Protocol

from ksched.cluster.apiserver import errors
from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.apiserver.names import Names
from ksched.cluster.apiserver.registry import resource_name
from ksched.cluster.clock import Clock
from ksched.objects.machinery.meta import KubeObject


class ObjectSource(Protocol):
    """The objects that plugins read: those of an API server, or of a set of manifests."""

    def find(self, resource_name: str, namespace: str | None, name: str) -> Any | None: ...
    def every(self, resource_name: str, namespace: str | None = None) -> list[Any]: ...


class Surroundings(NamedTuple):
    """What plugins know beside the object. ``is_strict``: see ``ApiServerConfig.admission``."""

    objects: ObjectSource
    clock: Clock
    names: Names
    toleration_seconds: int | None
    is_strict: bool


class Plugin:
    """One admission plugin. A subclass overrides what it has a part in."""

    resources: ClassVar[tuple[str, ...]] = ()
    """What it is asked about: ``pods``, ``ingresses.networking.k8s.io``. None stands for everything."""
    reads: ClassVar[tuple[str, ...]] = ()
    """Resources that decide what it makes of a pod's spec."""
    only_strict: ClassVar[bool] = False
    """It runs only where ``ApiServerConfig.admission`` is strict."""

    def __init__(self, around: Surroundings) -> None:
        self.around = around

    def create(self, obj: Any) -> Any:
        """The new object with what this plugin adds."""
        return obj

    def update(self, obj: Any, old: Any) -> Any:
        """The same for an object that is to replace ``old``."""
        return obj

    def check(self, obj: Any, old: Any | None) -> None:
        """Refuse an object that is valid in itself; ``old`` is None for a new one."""

    def delete(self, obj: Any) -> None:
        """Refuse the deletion of an object."""


def refused(obj: KubeObject, why: str) -> ApiError:
    """403: a plugin does not let the object in. One without a name yet goes by the beginning of it."""
    name = obj.metadata.name or obj.metadata.generate_name or "Unknown"
    return errors.forbidden(resource_name(type(obj)), name, why)
