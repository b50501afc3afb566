"""Delete objects whose owners no longer exist (pkg/controller/garbagecollector).

Foreground deletion waits for dependents; orphan deletion first removes their owner references. A full control plane
collects all kinds, other clusters only workload kinds.
"""

from __future__ import annotations

from typing import Any

from ksched.cluster.apiserver.deletion import BACKGROUND, FOREGROUND, ORPHAN, PROPAGATION_FINALIZERS
from ksched.cluster.apiserver.registry import RESOURCES
from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.status import keep_owners, without_finalizer
from ksched.cluster.controllers.common.workqueue import GONE, Steps, call, if_found, unless_gone
from ksched.objects.core.pod import Pod
from ksched.objects.machinery.meta import KubeObject, OwnerReference
from ksched.objects.unmodelled import group_of

_FOREGROUND = PROPAGATION_FINALIZERS[FOREGROUND]
_ORPHAN = PROPAGATION_FINALIZERS[ORPHAN]


class GarbageCollector(Controller):
    """Keys are (model, namespace, name, uid) of dependents and owners to check."""

    def __init__(self, context: Context) -> None:
        super().__init__(context, context.config.garbage_collector_workers)
        self._models: dict[tuple[str, str], type[KubeObject]] = {}  # by group and kind
        self._known: dict[str, Any] = {}  # possible owners, by uid
        self._dependents: dict[str, dict[str, Any]] = {}  # by owner uid
        if context.is_full_control_plane:
            context.kernel.call_later(0, self._watch_everything)
        else:
            for resource in RESOURCES.values():
                if resource.kind.collected:
                    self._watch(resource.kind.model)

    def _watch_everything(self) -> None:
        for kind in self._context.kinds():
            if kind.name != "Event":
                self._watch(kind.model)

    def _watch(self, model: type[KubeObject]) -> None:
        self._models[group_of(model.API_VERSION), model.KIND] = model
        self._context.informer(model).add_handler(self._added, self._updated, self._deleted)

    # -- the graph --------------------------------------------------------------------------------------------

    def _added(self, obj: Any) -> None:
        meta = obj.metadata
        if not isinstance(obj, Pod):
            self._known[meta.uid] = obj
        for reference in meta.owner_references:
            self._dependents.setdefault(reference.uid or "", {})[meta.uid] = obj
            if reference.uid not in self._known:
                self.queue.add(_key(obj))  # its owner may already be deleted
        if meta.finalizers:
            self._check_deletion(obj)

    def _updated(self, old: Any, new: Any) -> None:
        meta = new.metadata
        if not isinstance(new, Pod):
            self._known[meta.uid] = new
        if old.metadata.owner_references is not meta.owner_references:
            self._unlink(old)
        for reference in meta.owner_references:
            self._dependents.setdefault(reference.uid or "", {})[meta.uid] = new
        if meta.finalizers:
            self._check_deletion(new)

    def _deleted(self, obj: Any) -> None:
        meta = obj.metadata
        self._known.pop(meta.uid, None)
        self._unlink(obj)
        for dependent in self._dependents.pop(meta.uid, {}).values():
            self.queue.add(_key(dependent))
        for reference in meta.owner_references:
            owner = self._known.get(reference.uid)
            if owner is not None and _FOREGROUND in owner.metadata.finalizers:
                self.queue.add(_key(owner))  # it may have waited for this one

    def _unlink(self, obj: Any) -> None:
        for reference in obj.metadata.owner_references:
            group = self._dependents.get(reference.uid or "")
            if group is not None:
                group.pop(obj.metadata.uid, None)
                if not group:
                    del self._dependents[reference.uid or ""]

    def _check_deletion(self, obj: Any) -> None:
        meta = obj.metadata
        if meta.deletion_timestamp is not None and (_FOREGROUND in meta.finalizers or _ORPHAN in meta.finalizers):
            self.queue.add(_key(obj))

    # -- sync -------------------------------------------------------------------------------------------------

    def sync(self, key: tuple[type[KubeObject], str, str, str]) -> Steps:
        """Orphan or delete a terminating object's dependents, or delete an object without remaining owners."""
        model, namespace, name, uid = key
        current = yield from if_found(self._client.get, model, namespace, name)
        if current is None or current.metadata.uid != uid:
            return
        meta = current.metadata
        if meta.deletion_timestamp is not None:
            if _ORPHAN in meta.finalizers:
                yield from self._orphan_dependents(current)
            elif _FOREGROUND in meta.finalizers:
                yield from self._delete_dependents(current)
            return
        if meta.owner_references:
            yield from self._delete_if_ownerless(current)

    def _delete_if_ownerless(self, obj: Any) -> Any:
        meta = obj.metadata
        solid: list[OwnerReference] = []
        waiting: list[OwnerReference] = []
        for reference in meta.owner_references:
            model = self._models.get((group_of(reference.api_version), reference.kind or ""))
            if model is None:
                solid.append(reference)  # owners of a kind that is not watched are taken to exist
                continue
            owner = yield from self._owner(model, obj.namespace, reference)
            if owner is None:
                continue
            terminating = owner.metadata.deletion_timestamp is not None and _FOREGROUND in owner.metadata.finalizers
            (waiting if terminating else solid).append(reference)
        if solid:
            if len(solid) < len(meta.owner_references):
                kept = {reference.uid for reference in solid}
                yield from unless_gone(keep_owners(self._client, obj, lambda r: r.uid in kept))
            return
        # With a foreground owner waiting, dependents of its dependents are deleted first too.
        has_dependents = bool(self._dependents.get(meta.uid))
        if waiting and has_dependents:
            propagation = FOREGROUND
        elif _ORPHAN in meta.finalizers:
            propagation = ORPHAN
        elif _FOREGROUND in meta.finalizers:
            propagation = FOREGROUND
        else:
            propagation = BACKGROUND
        yield from unless_gone(
            call(self._client.delete, type(obj), obj.namespace, obj.name, uid=meta.uid, propagation=propagation)
        )

    def _owner(self, model: type[KubeObject], namespace: str, reference: OwnerReference) -> Any:
        """Fetch the owner from the api-server; return None if it was deleted."""
        owner = yield from if_found(self._client.get, model, namespace, reference.name or "")
        return owner if owner is not None and owner.metadata.uid == reference.uid else None

    def _delete_dependents(self, owner: Any) -> Any:
        dependents = list(self._dependents.get(owner.metadata.uid, {}).values())
        blocking = [
            d
            for d in dependents
            if any(r.uid == owner.metadata.uid and r.block_owner_deletion for r in d.metadata.owner_references)
        ]
        if not blocking:
            yield from unless_gone(without_finalizer(self._client, owner, _FOREGROUND))
        for dependent in dependents:
            if dependent.metadata.deletion_timestamp is None:
                self.queue.add(_key(dependent))

    def _orphan_dependents(self, owner: Any) -> Any:
        uid = owner.metadata.uid
        dependents = list(self._dependents.get(uid, {}).values())
        answers = yield [keep_owners(self._client, d, lambda r: r.uid != uid) for d in dependents]
        for _, error in answers:
            if error is not None and error.code not in GONE:
                raise error
        yield from unless_gone(without_finalizer(self._client, owner, _ORPHAN))


def _key(obj: Any) -> tuple[type[KubeObject], str, str, str]:
    return type(obj), obj.namespace, obj.name, obj.metadata.uid or ""
