"""Rules for binding claims to volumes, shared by the scheduler and the PV controller.

Upstream: staging/src/k8s.io/component-helpers/storage/volume (helpers.go, pv_helpers.go, v1.30).
"""

from __future__ import annotations

from ksched.objects.core.storage import PersistentVolume, PersistentVolumeClaim
from ksched.objects.machinery.meta import ObjectReference
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.machinery.selectors import LabelSelectorMatcher

BIND_COMPLETED = "pv.kubernetes.io/bind-completed"
"""Annotation of a claim: the PV controller has finished binding it."""
BOUND_BY_CONTROLLER = "pv.kubernetes.io/bound-by-controller"
"""Annotation of a volume or claim: a controller chose the binding, so it may be undone."""
PROVISIONED_BY = "pv.kubernetes.io/provisioned-by"
"""Annotation of a volume: the provisioner that created it."""
SELECTED_NODE = "volume.kubernetes.io/selected-node"
"""Annotation of a claim: the node that the scheduler chose for provisioning."""
STORAGE_PROVISIONER = "volume.kubernetes.io/storage-provisioner"
"""Annotation of a claim: the provisioner that must create its volume."""
BETA_STORAGE_PROVISIONER = "volume.beta.kubernetes.io/storage-provisioner"
BETA_CLASS = "volume.beta.kubernetes.io/storage-class"

IMMEDIATE, WAIT_FOR_FIRST_CONSUMER = "Immediate", "WaitForFirstConsumer"
NO_PROVISIONER = "kubernetes.io/no-provisioner"
STORAGE = "storage"
AVAILABLE = "Available"

_NOTHING = Quantity.of(0)
_FILESYSTEM = "Filesystem"


def class_of(obj: PersistentVolumeClaim | PersistentVolume) -> str:
    """Return the name of the storage class of a claim or volume, "" for none; the beta annotation takes precedence."""
    annotation = obj.metadata.annotations.get(BETA_CLASS)
    return annotation if annotation is not None else obj.spec.storage_class_name or ""


def fully_bound(claim: PersistentVolumeClaim) -> bool:
    """Return whether the claim has its volume and the PV controller is done with it."""
    return bool(claim.spec.volume_name) and BIND_COMPLETED in claim.metadata.annotations


def is_bound_to(volume: PersistentVolume, claim: PersistentVolumeClaim) -> bool:
    """Return whether the volume is reserved for the claim, by name and any UID (IsVolumeBoundToClaim)."""
    ref = volume.spec.claim_ref
    if ref is None or (ref.namespace, ref.name) != (claim.namespace, claim.name):
        return False
    return not ref.uid or ref.uid == claim.metadata.uid


def requested(claim: PersistentVolumeClaim) -> Quantity:
    """Return the requested size of a claim."""
    resources = claim.spec.resources
    return resources.requests.get(STORAGE, _NOTHING) if resources is not None else _NOTHING


def capacity(volume: PersistentVolume) -> Quantity:
    """Return the size of a volume."""
    return volume.spec.capacity.get(STORAGE, _NOTHING)


def suits(volume: PersistentVolume, claim: PersistentVolumeClaim) -> bool:
    """Return whether a volume has the claim's size, volume mode and attributes class, and is not being deleted."""
    modes = [mode or _FILESYSTEM for mode in (claim.spec.volume_mode, volume.spec.volume_mode)]
    attributes = [spec.volume_attributes_class_name or "" for spec in (claim.spec, volume.spec)]
    return (
        modes[0] == modes[1]
        and attributes[0] == attributes[1]
        and capacity(volume) >= requested(claim)
        and volume.metadata.deletion_timestamp is None
    )


def may_be_taken(volume: PersistentVolume, claim: PersistentVolumeClaim) -> bool:
    """Return whether an unreserved volume is available and matches the claim's class, modes and selector."""
    if volume.spec.claim_ref is not None or volume.status.phase != AVAILABLE or class_of(volume) != class_of(claim):
        return False
    if not set(claim.spec.access_modes) <= set(volume.spec.access_modes):
        return False
    selector = claim.spec.selector
    return selector is None or LabelSelectorMatcher(selector).matches(volume.metadata.labels)


def bound_to(volume: PersistentVolume, claim: PersistentVolumeClaim) -> PersistentVolume:
    """Return ``volume`` bound to ``claim``, or the same object if it already is (GetBindVolumeToClaim)."""
    ref, meta = volume.spec.claim_ref, claim.metadata
    if ref is not None and (ref.namespace, ref.name, ref.uid) == (meta.namespace, meta.name, meta.uid):
        return volume
    wanted = ObjectReference(
        kind=claim.KIND,
        api_version=claim.API_VERSION,
        namespace=meta.namespace,
        name=meta.name,
        uid=meta.uid,
        resource_version=meta.resource_version,
    )
    bound = volume.replaced(spec=volume.spec.replaced(claim_ref=wanted))
    if ref is not None:
        return bound
    annotations = volume.metadata.annotations | {BOUND_BY_CONTROLLER: "yes"}
    return bound.replaced(metadata=volume.metadata.replaced(annotations=annotations))
