"""Controller ownership: lookup, adoption, release and expectations.

The rules are upstream's, common to its controllers: addPod, updatePod, deletePod and slowStartBatch in
pkg/controller/replicaset/replica_set.go, and pkg/controller/controller_ref_manager.go.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from ksched.cluster.apiserver.errors import ApiError, Then
from ksched.cluster.controllers.common.context import Context
from ksched.cluster.controllers.common.events import WARNING
from ksched.cluster.controllers.common.pods import controller_reference, referred
from ksched.cluster.controllers.common.status import keep_owners, patch_field
from ksched.cluster.controllers.common.workqueue import ApiReply, call, in_batches, unless_gone
from ksched.objects.machinery.meta import KubeObject
from ksched.objects.machinery.selectors import LabelSelectorMatcher, matcher_of
from ksched.sim.kernel import Kernel


@dataclass(slots=True)
class _Expected:
    since: int
    creations: int = 0
    deletions: set[str] = field(default_factory=set)


class Expectations:
    """Creations (counted) and deletions (by UID) that the informer has yet to show, per owner key.

    Syncing earlier would create or delete too many pods (ControllerExpectations in controller_utils.go).
    """

    def __init__(self, kernel: Kernel, timeout: int) -> None:
        self._kernel = kernel
        self._timeout = timeout
        self._expected: dict[str, _Expected] = {}

    def expect_creations(self, key: str, count: int) -> None:
        """Expect ``count`` pod creations."""
        self._of(key).creations += count

    def expect_deletions(self, key: str, uids: list[str]) -> None:
        """Expect the deletion of these pods."""
        self._of(key).deletions.update(uids)

    def creation_observed(self, key: str, count: int = 1) -> None:
        """Record observed or failed creations."""
        expected = self._expected.get(key)
        if expected is not None:
            expected.creations = max(expected.creations - count, 0)

    def deletion_observed(self, key: str, uid: str) -> None:
        """Record an observed or failed deletion."""
        expected = self._expected.get(key)
        if expected is not None:
            expected.deletions.discard(uid)

    def satisfied(self, key: str) -> bool:
        """Return whether the informer shows all of the owner's creations and deletions, or they have expired."""
        expected = self._expected.get(key)
        if expected is None or (expected.creations == 0 and not expected.deletions):
            return True
        return self._kernel.now - expected.since > self._timeout

    def waits(self) -> dict[str, int]:
        """Return the ns until the expectations expire, by key."""
        unsatisfied = {key: expected.since for key, expected in self._expected.items() if not self.satisfied(key)}
        return {key: since + self._timeout - self._kernel.now for key, since in unsatisfied.items()}

    def forget(self, key: str) -> None:
        """Drop a deleted owner's expectations."""
        self._expected.pop(key, None)

    def _of(self, key: str) -> _Expected:
        expected = self._expected.get(key)
        if expected is None or self.satisfied(key):
            expected = self._expected[key] = _Expected(self._kernel.now)
        return expected


class Written:
    """Each owner's last write per kind, to detect stale informers (pkg/controller/util/consistency)."""

    def __init__(self, context: Context, kinds: tuple[type[KubeObject], ...]) -> None:
        self._shown = {cls.KIND: 0 for cls in kinds}
        self._informers = {cls.KIND: context.informer(cls) for cls in kinds}
        self._written: dict[str, dict[str, int]] = {}
        for cls in kinds:
            context.informer(cls).follow(self._show, self._show)

    def _show(self, obj: KubeObject) -> None:
        # List results are not ordered by revision.
        self._shown[obj.KIND] = max(self._shown[obj.KIND], int(obj.metadata.resource_version or 0))

    def note(self, key: str, obj: KubeObject) -> None:
        """Record ``obj`` as the result of a write for ``key``."""
        self._written.setdefault(key, {})[obj.KIND] = int(obj.metadata.resource_version or 0)

    def is_shown(self, key: str) -> bool:
        """Return whether the informers have caught up with the writes for ``key``."""
        return all(
            max(self._shown[kind], self._informers[kind].listed) >= version
            for kind, version in self._written.get(key, {}).items()
        )

    def forget(self, key: str) -> None:
        """Drop a deleted owner's writes."""
        self._written.pop(key, None)


class Owned:
    """Objects of the kind ``cls`` that belong to objects of the kind ``owner``, which select them by ``spec.selector``.

    ``changed(key)`` is called with the key of each owner that an event concerns; ``written`` records creations. Methods
    that return ``Any`` are steps of a sync, to be ``yield from``-ed.
    """

    def __init__(
        self,
        context: Context,
        cls: type[KubeObject],
        owner: type[KubeObject],
        changed: Callable[[str], object],
        written: Written | None = None,
    ) -> None:
        self._client = context.client
        self._cls = cls
        self._owner = owner
        self._owners = context.informer(owner)
        self._objects = context.dependents(cls)
        self._changed = changed
        self._written = written
        self._events = context.events
        self._component = f"{owner.KIND.lower().removesuffix('controller')}-controller"
        self.expectations = Expectations(context.kernel, context.config.expectations_timeout)
        self._kernel = context.kernel
        # The scheduler's notes on a pending pod give these owners nothing to do. The idle syncs are modelled only
        # where the control plane itself is studied; the direct path does not store the notes.
        load = context.client.api.load
        is_studied = context.is_full_control_plane or (load is not None and load.is_studied)
        self._ignores_scheduler = owner.KIND in ("Job", "ReplicaSet") and not is_studied
        context.informer(cls).add_handler(self._added, self._updated, self._deleted)
        context.informer(cls).on_relist.append(self._relisted)

    def of(self, owner: KubeObject) -> list[Any]:
        """Return the objects that ``owner`` controls, in order of observation."""
        return self._objects.of(owner.metadata.uid or "")

    def owner_of(self, obj: KubeObject) -> Any:
        """Return the object's controller of this kind, or None if it is absent or was replaced."""
        reference = obj.metadata.controller if obj.metadata.owner_references else None
        if reference is None or reference.kind != self._owner.KIND:
            return None
        return referred(self._owners, obj.namespace, reference)

    # -- events -----------------------------------------------------------------------------------------------

    def owner_deleted(self, owner: KubeObject) -> None:
        """Drop an owner's expectations at once, since another of its name may follow before the next sync."""
        self.expectations.forget(owner.key)
        self._changed(owner.key)

    def _added(self, obj: KubeObject) -> None:
        if obj.metadata.deletion_timestamp is not None:
            self._deleted(obj)
            return
        owner = self.owner_of(obj)
        if owner is not None:
            self.expectations.creation_observed(owner.key)
            self._changed(owner.key)
        elif obj.metadata.controller is None:
            self._wake_adopters(obj)

    def _updated(self, old: KubeObject, new: KubeObject) -> None:
        before, after = old.metadata, new.metadata
        if after.deletion_timestamp is not None:
            self._deleted(new)
            return
        if self._ignores_scheduler and _is_scheduler_note(old, new):
            return
        handed_over = before.owner_references is not after.owner_references
        if handed_over:
            former = self.owner_of(old)
            if former is not None:
                self._changed(former.key)
        owner = self.owner_of(new)
        if owner is not None:
            self._changed(owner.key)
        elif (handed_over or before.labels is not after.labels) and after.controller is None:
            self._wake_adopters(new)

    def _deleted(self, obj: KubeObject) -> None:
        """Record a deletion as soon as it starts."""
        owner = self.owner_of(obj)
        if owner is not None:
            self.expectations.deletion_observed(owner.key, obj.metadata.uid or "")
            self._changed(owner.key)

    def _relisted(self) -> None:
        """Requeue owners when their expectations expire, since a relist can hide events."""
        for key, wait in self.expectations.waits().items():
            self._kernel.call_later(wait + 1, self._changed, key)

    def _wake_adopters(self, orphan: KubeObject) -> None:
        if orphan.metadata.labels:
            for owner in self._owners.store.values():
                if owner.namespace == orphan.namespace and _selector(owner).matches(orphan.metadata.labels):
                    self._changed(owner.key)

    # -- adoption ---------------------------------------------------------------------------------------------

    def claim(self, owner: KubeObject, only: Callable[[Any], bool] = lambda obj: True) -> Any:
        """Adopt and release objects that satisfy ``only``, and return those that ``owner`` controls."""
        selector, meta = _selector(owner), owner.metadata
        deleting = meta.deletion_timestamp is not None
        owned = []
        for obj in filter(only, self.of(owner)):
            if selector.matches(obj.metadata.labels):
                owned.append(obj)
            elif not deleting:
                yield from unless_gone(keep_owners(self._client, obj, lambda reference: reference.uid != meta.uid))
        if deleting:
            return owned
        for obj in filter(only, self._objects.orphans(owner.namespace)):
            if obj.metadata.deletion_timestamp is not None or not selector.matches(obj.metadata.labels):
                continue
            # The informer may be behind: the owner must still be there, and the same, before it adopts.
            current, error = yield call(self._client.get, self._owner, owner.namespace, owner.name)
            if error is not None or current.metadata.uid != meta.uid or current.metadata.deletion_timestamp:
                break
            adoption = patch_field(
                self._client, obj, "metadata", "owner_references", lambda refs: (*refs, controller_reference(owner))
            )
            if (adopted := (yield from unless_gone(adoption))) is not None:
                owned.append(adopted)
        return owned

    # -- creating and deleting --------------------------------------------------------------------------------

    def create(self, key: str, objects: Sequence[KubeObject]) -> Any:
        """Create objects until one fails; return the number created and the first error."""
        self.expectations.expect_creations(key, len(objects))
        answers = yield from in_batches([partial(self._create_one, key, obj) for obj in objects])
        errors = [error for _, error in answers if error is not None]
        created = len(answers) - len(errors)
        if self._written is not None:
            for obj, _ in answers:
                if obj is not None:
                    self._written.note(key, obj)
        self.expectations.creation_observed(key, len(objects) - created)
        return created, errors[0] if errors else None

    def _create_one(self, key: str, obj: KubeObject, then: Then) -> None:
        def created(result: Any, error: ApiError | None) -> None:
            self._report(key, "Create", "Error creating" if error else f"Created pod: {result.name}", error)
            then(result, error)

        self._client.create(obj, created if self._events.enabled else then)

    def delete(self, key: str, objects: Sequence[KubeObject]) -> Any:
        """Delete objects; return those deleted or terminating, and the first error other than 404."""
        self.expectations.expect_deletions(key, [obj.metadata.uid or "" for obj in objects])
        answers = yield [call(self._client.delete, self._cls, obj.namespace, obj.name) for obj in objects]
        self.report_deletions(key, objects, answers)
        gone, failure = [], None
        for obj, (_, error) in zip(objects, answers, strict=True):
            if error is not None:
                self.expectations.deletion_observed(key, obj.metadata.uid or "")
            if error is None or error.is_not_found:
                gone.append(obj)
            else:
                failure = failure or error
        return gone, failure

    def report_deletions(self, key: str, objects: Sequence[KubeObject], answers: Sequence[ApiReply]) -> None:
        """Record events for successful and failed pod deletions."""
        if self._events.enabled:
            for obj, (_, error) in zip(objects, answers, strict=True):
                if error is None or not error.is_not_found:
                    self._report(key, "Delete", "Error deleting" if error else f"Deleted pod: {obj.name}", error)

    def _report(self, key: str, verb: str, message: str, error: ApiError | None) -> None:
        owner = self._owners.find(key)
        if owner is None:
            return
        if error is None:
            self._events.record(self._component, owner, f"Successful{verb}", message)
        else:
            self._events.record(self._component, owner, f"Failed{verb}", f"{message}: {error.message}", WARNING)


def _is_scheduler_note(old: Any, new: Any) -> bool:
    """Return whether an update wrote a condition or a nomination to a pod that stays pending."""
    return not new.spec.node_name and old.status is not new.status and old.status.phase == new.status.phase


def _selector(owner: Any) -> LabelSelectorMatcher:
    return matcher_of(owner.spec.selector)
