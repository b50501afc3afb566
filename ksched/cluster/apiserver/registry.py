"""The kinds the api-server serves, with the names it stores their objects under."""

from __future__ import annotations

from typing import Any

from ksched.cluster.apiserver.cacher import Cacher
from ksched.cluster.apiserver.errors import bad_request
from ksched.cluster.etcd.ops import Range
from ksched.cluster.etcd.server import Etcd
from ksched.objects.kinds import DECLARED
from ksched.objects.machinery.kind import Kind
from ksched.objects.machinery.meta import KubeObject


def resource_name(model: type[KubeObject]) -> str:
    """What errors call the objects of a kind: ``pods``, ``deployments.apps``."""
    group = model.API_VERSION.rpartition("/")[0]
    return f"{model.PLURAL}.{group}" if group else model.PLURAL


class Resource:
    """A kind as it is served.

    ``name``: see :func:`resource_name`; ``prefix`` is how the etcd keys of its objects begin.
    """

    __slots__ = ("_path", "kind", "name", "namespaced", "prefix")

    def __init__(self, kind: Kind[Any]) -> None:
        self.kind = kind
        self.namespaced = kind.model.NAMESPACED
        plural, group = kind.model.PLURAL, kind.model.API_VERSION.rpartition("/")[0]
        self.name = resource_name(kind.model)
        # Upstream keeps the group in the path of custom resources only; here no two kinds share one.
        self._path = f"/registry/{_DIRECTORIES.get(plural, plural) if kind.is_built_in else f'{group}/{plural}'}/"
        self.prefix = self._path.encode()

    def key(self, namespace: str | None, name: str) -> bytes:
        """The etcd key of one object."""
        return (f"{self._path}{namespace}/{name}" if self.namespaced else self._path + name).encode()


_DIRECTORIES = {"nodes": "minions", "services": "services/specs", "endpoints": "services/endpoints"}
"""Where upstream keeps kinds that once had another name."""


class Resources(dict[type[KubeObject], Resource]):
    """Resources by model. Raises ApiError 400 for a kind that is not served."""

    def __missing__(self, model: type[KubeObject]) -> Resource:
        served = ", ".join(resource.kind.name for resource in self.values())
        raise bad_request(f"{model.KIND} is not served; served kinds: {served}")


RESOURCES = Resources({kind.model: Resource(kind) for kind in DECLARED.values() if kind.stored})
"""Those that every api-server serves."""


# Objects by name, for the parts of the api-server that decide by them.
class Lookup:
    """What there is now, and nothing of what is not served.

    Resources go by their names in errors: ``pods``, ``storageclasses.storage.k8s.io``.
    """

    def __init__(self, etcd: Etcd) -> None:
        self._etcd = etcd
        self._served: dict[str, tuple[Resource, Cacher]] = {}

    def add(self, resource: Resource, cacher: Cacher) -> None:
        """One more resource is served."""
        self._served[resource.name] = resource, cacher

    def find(self, resource_name: str, namespace: str | None, name: str) -> Any | None:
        """One object. What was made a moment ago may not be in the watch cache yet: then etcd tells."""
        if resource_name not in self._served:
            return None
        resource, cacher = self._served[resource_name]
        key = resource.key(namespace, name)
        found = cacher.objects.get(key)
        if found is None:
            stored = self._etcd.store.range(Range(key)).kvs
            found = stored[0].value if stored else None
        return found

    def every(self, resource_name: str, namespace: str | None = None) -> list[Any]:
        """All objects, or those of one namespace, in order of name."""
        if resource_name not in self._served:
            return []
        objects = self._served[resource_name][1].objects
        found = [objects[key] for key in sorted(objects)]
        return found if namespace is None else [obj for obj in found if obj.metadata.namespace == namespace]
