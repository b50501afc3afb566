"""Diagnose a pod's unbound and conflicting volume claims."""

from __future__ import annotations

from collections.abc import Iterator

from ksched.errors import nearest
from ksched.inspection.manifests.objects import Manifests
from ksched.objects import Pod
from ksched.objects.core.storage import CSIStorageCapacity, PersistentVolume, PersistentVolumeClaim, StorageClass
from ksched.objects.core.volume_claims import (
    AVAILABLE,
    NO_PROVISIONER,
    WAIT_FOR_FIRST_CONSUMER,
    capacity,
    class_of,
    is_bound_to,
    requested,
)
from ksched.tables import PodView
from ksched.tables.volumes import claim_name

_ONCE, _ONCE_POD = "ReadWriteOnce", "ReadWriteOncePod"
_EXCLUSIVE = ((_ONCE,), (_ONCE_POD,))
_LISTED = 3


def claims_of(given: Manifests, pod: PodView) -> Iterator[PersistentVolumeClaim]:
    """Yield the pod's claims that are there."""
    for volume in pod.info.volumes:
        claim = given.get(PersistentVolumeClaim, f"{pod.namespace}/{claim_name(volume, pod.name)}")
        if claim is not None:
            yield claim


def waits_for_scheduler(given: Manifests, claim: PersistentVolumeClaim) -> bool:
    """Return whether the claim gets its volume once the scheduler has chosen a node."""
    named = given.get(StorageClass, class_of(claim))
    return not claim.spec.volume_name and named is not None and named.volume_binding_mode == WAIT_FOR_FIRST_CONSUMER


def find_claim_warnings(given: Manifests, pod: PodView, node: str | None, *, bound: bool) -> Iterator[str]:
    """Yield warnings about a pod's claims on its ``bound`` or chosen node (None if it has neither)."""
    known = [claim.name for claim in given.every(PersistentVolumeClaim) if claim.namespace == pod.namespace]
    for volume in pod.info.volumes:
        name = claim_name(volume, pod.name)
        if volume.persistent_volume_claim is not None and name and name not in known and known:
            close = nearest(name, known)
            yield f"there is no claim {name} in namespace {pod.namespace}" + (
                f"; did you mean {close}?" if close else ""
            )
    for claim in claims_of(given, pod):
        if not claim.spec.volume_name and not bound:
            yield from _unbound(given, claim, node)
    yield from _in_use(given, pod, node)


def _unbound(given: Manifests, claim: PersistentVolumeClaim, node: str | None) -> Iterator[str]:
    name = class_of(claim)
    found = given.get(StorageClass, name)
    if waits_for_scheduler(given, claim):
        if node is not None:
            yield f"claim {claim.name} is Pending until the pod has a node (WaitForFirstConsumer), as expected"
        elif found is not None:
            against = ", ".join(filter(None, (*_cannot_make(given, claim, found), _unfit(given, claim))))
            if against:
                yield f"claim {claim.name}: {against}"
        return
    if not name:
        why = "names no StorageClass, and none is the default"
    elif found is None:
        if not given.every(StorageClass):
            return
        close = nearest(name, [known.name for known in given.every(StorageClass)])
        why = f"names StorageClass {name}, which does not exist" + (f" (did you mean {close}?)" if close else "")
    elif found.provisioner == NO_PROVISIONER:
        why = f"needs a PersistentVolume of class {name}, which has no dynamic provisioning"
    else:
        yield (
            f"claim {claim.name} has no volume yet: {found.provisioner} provisions it (StorageClass {name}, "
            f"Immediate); if that takes long, kubectl describe pvc {claim.name} shows why"
        )
        return
    unfit = _unfit(given, claim)
    yield f"claim {claim.name} {why}" + (f"; {unfit}" if unfit else "")


def _cannot_make(given: Manifests, claim: PersistentVolumeClaim, found: StorageClass) -> Iterator[str]:
    """Describe where topology or capacity prevents provisioning."""
    places = [r for term in found.allowed_topologies for r in term.match_label_expressions]
    if places:
        where = " or ".join(f"{place.key} in ({', '.join(place.values)})" for place in places)
        yield f"StorageClass {found.name} provisions volumes only where {where}"
    pools = [pool.capacity for pool in given.every(CSIStorageCapacity) if pool.storage_class_name == found.name]
    largest = max((capacity for capacity in pools if capacity is not None), key=lambda one: one.nano, default=None)
    if largest is not None and largest < requested(claim):
        wanted = requested(claim)
        yield f"{found.provisioner} has at most {largest} of the {wanted} free in one place (CSIStorageCapacity)"


def _unfit(given: Manifests, claim: PersistentVolumeClaim) -> str:
    """Describe why the closest volumes do not match the claim."""
    volumes = given.every(PersistentVolume)
    volumes = [volume for volume in volumes if class_of(volume) == class_of(claim)] or volumes
    against = [f"volume {volume.name} {why}" for volume in volumes if (why := _against(volume, claim))]
    more = f" (and {len(against) - _LISTED} more)" if len(against) > _LISTED else ""
    return ", ".join(against[:_LISTED]) + more


def _against(volume: PersistentVolume, claim: PersistentVolumeClaim) -> str:
    ref = volume.spec.claim_ref
    if class_of(volume) != class_of(claim):
        return f"is of class {class_of(volume) or 'none'}"
    if ref is not None and not is_bound_to(volume, claim):
        return f"belongs to claim {ref.namespace}/{ref.name}"
    if capacity(volume) < requested(claim):
        return f"has {capacity(volume)} of the {requested(claim)} requested"
    modes = sorted(set(claim.spec.access_modes) - set(volume.spec.access_modes))
    if modes:
        return f"is not {', '.join(modes)}"
    return f"is {volume.status.phase}" if volume.status.phase != AVAILABLE else ""


def _in_use(given: Manifests, pod: PodView, node: str | None) -> Iterator[str]:
    """Report single-node and single-pod claims that another pod uses."""
    exclusive = {c.name: c.spec.access_modes for c in claims_of(given, pod) if c.spec.access_modes in _EXCLUSIVE}
    for other in given.every(Pod) if exclusive else ():
        if other.key == pod.key or other.namespace != pod.namespace or not other.spec.node_name:
            continue
        used = {claim_name(volume, other.name) for volume in other.spec.volumes}
        for name in (name for name in exclusive if name in used):
            where = f"claim {name} is {exclusive[name][0]}, and {other.key} uses it on {other.spec.node_name}"
            if exclusive[name] == (_ONCE_POD,):
                yield f"{where}: the pod waits until that one ends"
            elif node not in (None, other.spec.node_name):
                yield (
                    f"{where}: the scheduler does not check this, but the volume cannot be attached to {node} before "
                    "that pod ends, and this one stays in ContainerCreating (Multi-Attach error); a Deployment with "
                    "one such volume needs strategy Recreate"
                )
