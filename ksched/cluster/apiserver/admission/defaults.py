"""Admission plugins that add default classes, tolerations, taints and finalizers."""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache
from typing import Any, Final

from ksched.cluster.apiserver.admission.plugin import Plugin
from ksched.objects.core.node import Node, Taint
from ksched.objects.core.pod import Pod, Toleration
from ksched.objects.core.storage import PersistentVolumeClaim, StorageClass
from ksched.objects.core.volume_claims import BETA_CLASS
from ksched.objects.wellknown import UNREACHABLE_TAINT

_MARKS: Final = ("storageclass.kubernetes.io/is-default-class", "storageclass.beta.kubernetes.io/is-default-class")


class DefaultStorageClass(Plugin):
    """Assigns the default class to a claim without one. An empty class name is kept."""

    resources = ("persistentvolumeclaims",)

    def create(self, claim: PersistentVolumeClaim) -> PersistentVolumeClaim:
        return with_default_class(claim, self.context.objects.every("storageclasses.storage.k8s.io"))


def with_default_class(claim: PersistentVolumeClaim, classes: Iterable[StorageClass]) -> PersistentVolumeClaim:
    """Assign the default StorageClass to a claim that names none."""
    if claim.spec.storage_class_name is not None or BETA_CLASS in claim.metadata.annotations:
        return claim
    chosen = default_storage_class(classes)
    return claim if chosen is None else claim.replaced(spec=claim.spec.replaced(storage_class_name=chosen.name))


def default_storage_class(classes: Iterable[StorageClass]) -> StorageClass | None:
    """Return the class of claims that name none."""
    return default_of(classes, *_MARKS)


def default_of(classes: Iterable[Any], *marks: str) -> Any | None:
    """Return the newest class with an annotation that marks the default; of equally old ones the first by name."""
    marked = [found for found in classes if any(found.metadata.annotations.get(mark) == "true" for mark in marks)]
    marked.sort(key=lambda found: found.name)
    return max(marked, key=lambda found: found.metadata.creation_timestamp or "", default=None)


_MARK: Final = "ingressclass.kubernetes.io/is-default-class"
_CLASS_AS_ANNOTATION: Final = "kubernetes.io/ingress.class"


class DefaultIngressClass(Plugin):
    """Assigns the default class to an Ingress without one. Ingress specs are untyped."""

    resources = ("ingresses.networking.k8s.io",)

    def create(self, ingress: Any) -> Any:
        spec = ingress.spec or {}
        if spec.get("ingressClassName") is not None or _CLASS_AS_ANNOTATION in ingress.metadata.annotations:
            return ingress
        chosen = default_of(self.context.objects.every("ingressclasses.networking.k8s.io"), _MARK)
        return ingress if chosen is None else ingress.replaced(spec={**spec, "ingressClassName": chosen.name})


_TAINTS: Final = ("node.kubernetes.io/not-ready", UNREACHABLE_TAINT)


class DefaultTolerationSeconds(Plugin):
    """Adds time-limited not-ready and unreachable tolerations, unless the pod has its own."""

    resources = ("pods",)

    def create(self, pod: Pod) -> Pod:
        seconds, spec = self.context.toleration_seconds, pod.spec
        if seconds is None:
            return pod
        added = tuple(
            _toleration(taint, seconds)
            for taint in _TAINTS
            if not any(_covers(toleration, taint) for toleration in spec.tolerations)
        )
        return pod.replaced(spec=spec.replaced(tolerations=spec.tolerations + added)) if added else pod

    def update(self, pod: Pod, old: Pod) -> Pod:
        return pod if pod.spec is old.spec else self.create(pod)


@cache
def _toleration(taint: str, seconds: int) -> Toleration:
    return Toleration(key=taint, operator="Exists", effect="NoExecute", toleration_seconds=seconds)


def _covers(toleration: Toleration, taint: str) -> bool:
    return toleration.key in (taint, None, "") and toleration.effect in ("NoExecute", None, "")


_NOT_READY: Final = Taint(key="node.kubernetes.io/not-ready", effect="NoSchedule")


class TaintNodesByCondition(Plugin):
    """Taints a new node as not ready, until the node lifecycle controller removes the taint."""

    resources = ("nodes",)
    only_strict = True

    def create(self, node: Node) -> Node:
        taints = node.spec.taints
        if any((taint.key, taint.effect) == (_NOT_READY.key, _NOT_READY.effect) for taint in taints):
            return node
        return node.replaced(spec=node.spec.replaced(taints=(*taints, _NOT_READY)))


_FINALIZERS: Final = {
    "PersistentVolumeClaim": "kubernetes.io/pvc-protection",
    "PersistentVolume": "kubernetes.io/pv-protection",
    "VolumeAttributesClass": "kubernetes.io/vac-protection",
}


class StorageObjectInUseProtection(Plugin):
    """Adds a protection finalizer, which a controller removes once a deleted object is unused."""

    resources = ("persistentvolumeclaims", "persistentvolumes", "volumeattributesclasses.storage.k8s.io")
    only_strict = True

    def create(self, obj: Any) -> Any:
        finalizer, meta = _FINALIZERS[type(obj).KIND], obj.metadata
        if finalizer in meta.finalizers:
            return obj
        return obj.replaced(metadata=meta.replaced(finalizers=(*meta.finalizers, finalizer)))
