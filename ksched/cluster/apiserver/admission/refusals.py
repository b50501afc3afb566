"""The admission plugins that only refuse requests."""

from __future__ import annotations

from typing import Any, Final

from ksched.cluster.apiserver import errors
from ksched.cluster.apiserver.admission.plugin import Plugin, refused
from ksched.cluster.apiserver.deletion import TERMINATING
from ksched.errors import InputError
from ksched.objects.core.namespace import Namespace
from ksched.objects.core.storage import PersistentVolumeClaim, StorageClass
from ksched.objects.core.volume_claims import requested
from ksched.objects.machinery.meta import KubeObject
from ksched.objects.manifests import check_replicas

_IMMORTAL: Final = ("default", "kube-system", "kube-public")


class NamespaceLifecycle(Plugin):
    """Rejects objects in a namespace that does not exist or is being deleted.

    It runs for every object, because its result cannot be cached by pod spec.
    """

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


_CLASSES = "storageclasses.storage.k8s.io"


class PersistentVolumeClaimResize(Plugin):
    """Allows a claim to grow only if it is bound and its class allows expansion."""

    resources = ("persistentvolumeclaims",)

    def check(self, claim: PersistentVolumeClaim, old: PersistentVolumeClaim | None) -> None:
        if old is None or requested(claim) <= requested(old):
            return
        if old.status.phase != "Bound":
            raise refused(claim, "Only bound persistent volume claims can be expanded")
        chosen: StorageClass | None = None
        if claim.spec.storage_class_name:
            chosen = self.context.objects.find(_CLASSES, None, claim.spec.storage_class_name)
        if chosen is None or not chosen.allow_volume_expansion:
            why = "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must"
            raise refused(claim, f"{why} support resize")


class ReplicaLimit(Plugin):
    """ksched's own plugin: it applies the input limit on replicas to the clients of a running cluster.

    kube-apiserver would accept such a workload, but its pods would exhaust the memory of the process.
    """

    resources = (
        "replicationcontrollers",
        *(f"{name}.apps" for name in ("deployments", "replicasets", "statefulsets")),
        *(f"{name}.batch" for name in ("jobs", "cronjobs")),
    )
    only_strict = True

    def check(self, obj: Any, old: Any | None) -> None:
        try:
            check_replicas([obj], None)
        except InputError as error:
            raise refused(obj, f"{error.message} that ksched simulates") from None
