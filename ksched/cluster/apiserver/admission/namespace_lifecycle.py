"""NamespaceLifecycle: objects are only created in a namespace that exists and is not being deleted."""

from __future__ import annotations

from typing import Any, Final

from ksched.cluster.apiserver import errors
from ksched.cluster.apiserver.admission.plugin import Plugin, refused
from ksched.cluster.apiserver.deletion import TERMINATING
from ksched.objects.core.namespace import Namespace
from ksched.objects.machinery.meta import KubeObject

_IMMORTAL: Final = ("default", "kube-system", "kube-public")


class NamespaceLifecycle(Plugin):
    """Asked about every object, for its answer does not follow from a pod's spec."""

    only_strict = True

    def create(self, obj: Any) -> Any:
        if not type(obj).NAMESPACED:
            return obj
        namespace = self._namespace(obj)
        if namespace.status.phase == TERMINATING:
            why = f"unable to create new content in namespace {namespace.name} because it is being terminated"
            error = refused(obj, why)
            cause = {
                "reason": "NamespaceTerminating",
                "message": f"namespace {namespace.name} is being terminated",
                "field": "metadata.namespace",
            }
            error.details = (error.details or {}) | {"causes": [cause]}
            raise error
        return obj

    def update(self, obj: Any, old: Any) -> Any:
        if type(obj).NAMESPACED:
            self._namespace(obj)
        return obj

    def delete(self, obj: Any) -> None:
        if isinstance(obj, Namespace) and obj.name in _IMMORTAL:
            raise refused(obj, "this namespace may not be deleted")

    def _namespace(self, obj: KubeObject) -> Namespace:
        found: Namespace | None = self.context.objects.find("namespaces", None, obj.namespace)
        if found is None:
            raise errors.not_found("namespaces", obj.namespace)
        return found
