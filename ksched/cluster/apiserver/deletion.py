"""How an object is deleted: at once, after a grace period, or when its finalizers are gone.

Upstream: apiserver pkg/registry/rest/delete.go (BeforeDelete) and pkg/registry/generic/registry/store.go.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from ksched.cluster.apiserver.errors import bad_request, conflict
from ksched.cluster.clock import Clock
from ksched.objects.core.namespace import NAMESPACE, Namespace
from ksched.objects.machinery.kind import Kind
from ksched.objects.machinery.meta import ObjectMeta
from ksched.sim.kernel import SECOND

BACKGROUND = "Background"
FOREGROUND = "Foreground"
ORPHAN = "Orphan"
TERMINATING = "Terminating"
"""The phase of a namespace that is being deleted."""
PROPAGATION_FINALIZERS = {FOREGROUND: "foregroundDeletion", ORPHAN: "orphan"}


class DeleteOptions(NamedTuple):
    """The options of a deletion.

    ``uid`` and ``resource_version`` are preconditions, and ``grace_seconds`` overrides the pod's grace period.
    ``propagation`` is Background (dependents are deleted afterwards), Foreground (before) or Orphan; with None, the
    object's finalizers and its kind decide.
    """

    uid: str | None = None
    grace_seconds: int | None = None
    propagation: str | None = None
    resource_version: str | None = None


def check_delete_preconditions(kind: Kind[Any], current: Any, options: DeleteOptions) -> None:
    """Raise ApiError 409 if the object does not meet the preconditions."""
    meta = current.metadata
    if options.uid is not None and options.uid != meta.uid:
        why = f"the UID in the precondition ({options.uid}) does not match the UID in record ({meta.uid}). "
        raise conflict(kind.qualified_name, current.name, why + "The object might have been deleted and then recreated")
    version = options.resource_version
    if version is not None and version != meta.resource_version:
        why = (
            f"the ResourceVersion in the precondition ({version}) does not match the ResourceVersion in record "
            f"({meta.resource_version}). The object might have been modified"
        )
        raise conflict(kind.qualified_name, current.name, why)


class Remove(NamedTuple):
    """The result of a change that removes the object from the store; ``last`` is its final state."""

    last: Any


def begin_deletion(kind: Kind[Any], current: Any, options: DeleteOptions, clock: Clock) -> Any:
    """Mark the object for deletion. Return it unchanged if it is already marked, or ``Remove`` if nothing delays it."""
    meta = current.metadata
    if isinstance(current, Namespace) and current.spec.finalizers:
        return _terminating(current, options, clock)
    changes: dict[str, Any] = {}
    if kind.grace_seconds is not None:
        if meta.deletion_timestamp is None:
            changes = _marks(meta, kind.grace_seconds(current, options.grace_seconds), clock)
        elif meta.deletion_grace_period_seconds:
            changes = _shortened(meta, options.grace_seconds, clock)
            if not changes:
                return current
    finalizers = _with_propagation(kind, meta.finalizers, options.propagation)
    if finalizers != meta.finalizers:
        changes["finalizers"] = finalizers
    if not finalizers and "deletion_timestamp" not in changes:
        return Remove(current.replaced(metadata=meta.replaced(**changes)) if changes else current)
    if meta.deletion_timestamp is None and "deletion_timestamp" not in changes:
        changes |= _marks(meta, 0, clock)
    return current.replaced(metadata=meta.replaced(**changes)) if changes else current


def _terminating(namespace: Namespace, options: DeleteOptions, clock: Clock) -> Namespace:
    """Mark a namespace as terminating. It stays until its controller has emptied it and removed the finalizer."""
    meta = namespace.metadata
    if meta.deletion_timestamp is not None:
        return namespace
    finalizers = _with_propagation(NAMESPACE, meta.finalizers, options.propagation)
    return namespace.replaced(
        metadata=meta.replaced(deletion_timestamp=clock.timestamp(), finalizers=finalizers),
        status=namespace.status.replaced(phase=TERMINATING),
    )


def ready_to_remove(obj: Any) -> bool:
    """Return whether the object is being deleted and has neither a grace period nor a finalizer left."""
    meta = obj.metadata
    return (
        meta.deletion_timestamp is not None
        and not meta.deletion_grace_period_seconds
        and not meta.finalizers
        and not (isinstance(obj, Namespace) and obj.spec.finalizers)
    )


def _marks(meta: ObjectMeta, grace: int, clock: Clock) -> dict[str, Any]:
    deadline = clock.timestamp() if grace == 0 else clock.format(clock.kernel.now // SECOND + grace)
    marks: dict[str, Any] = {"deletion_timestamp": deadline, "deletion_grace_period_seconds": grace}
    if meta.generation:
        marks["generation"] = (
            meta.generation + 1
        )  # the generation tells controllers that the object is now being deleted
    return marks


def _shortened(meta: ObjectMeta, grace: int | None, clock: Clock) -> dict[str, Any]:
    """Shorten the grace period of a deletion in progress; it cannot be extended."""
    assert meta.deletion_timestamp is not None
    pending = meta.deletion_grace_period_seconds or 0
    if grace is None or grace >= pending:
        return {}
    deadline = clock.parse(meta.deletion_timestamp) // SECOND - pending + grace
    return {"deletion_timestamp": clock.format(deadline), "deletion_grace_period_seconds": grace}


def _with_propagation(kind: Kind[Any], finalizers: tuple[str, ...], propagation: str | None) -> tuple[str, ...]:
    """Return the finalizers that implement the propagation policy (shouldOrphanDependents in registry/store.go)."""
    if propagation not in (None, BACKGROUND, FOREGROUND, ORPHAN):
        raise bad_request(f"propagationPolicy must be Background, Foreground or Orphan, not {propagation!r}")
    if propagation is None:
        if not kind.orphans_dependents or any(f in PROPAGATION_FINALIZERS.values() for f in finalizers):
            return finalizers
        propagation = ORPHAN
    wanted = PROPAGATION_FINALIZERS.get(propagation)
    if not finalizers and wanted is None:
        return finalizers
    kept = tuple(f for f in finalizers if f not in PROPAGATION_FINALIZERS.values() or f == wanted)
    return kept if wanted is None or wanted in kept else (*kept, wanted)
