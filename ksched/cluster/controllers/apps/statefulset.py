"""The StatefulSet controller: ordered pods with stable identities (pkg/controller/statefulset)."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from ksched.cluster.apiserver.errors import ApiError, modified
from ksched.cluster.controllers.apps.revisions import Revisions, compact_json, data_hash, data_of, template_of
from ksched.cluster.controllers.apps.rollout import resolve
from ksched.cluster.controllers.apps.stateful_pods import (
    COMPONENT,
    Claims,
    corrected,
    is_below_partition,
    is_member,
    new_pod,
    ordinal,
    ordinals,
    revision,
)
from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.events import WARNING
from ksched.cluster.controllers.common.owned import Owned, Written
from ksched.cluster.controllers.common.pods import available_in, is_finished, ready_since
from ksched.cluster.controllers.common.status import same_status
from ksched.cluster.controllers.common.workqueue import Steps, call, in_batches, part, pause
from ksched.objects.apis.apps import ControllerRevision, StatefulSet, StatefulSetStatus
from ksched.objects.core.pod import Pod
from ksched.objects.core.storage import PersistentVolumeClaim
from ksched.objects.wellknown import PENDING, RECORDED, RUNNING
from ksched.sim.kernel import MILLISECOND

_HASH_LABEL = "controller.kubernetes.io/hash"
_LONGEST_PREFIX = 223
_PARALLEL = "Parallel"
_TRIES, _BETWEEN_TRIES = 5, 10 * MILLISECOND


@dataclass(slots=True)
class _Sync:
    """A StatefulSet and its pods: ``replicas`` in order, including uncreated ones, and ``surplus`` in reverse.

    ``first_missing`` is the first pod that is not available, which may block all others; ``replaced`` counts the pods
    that were deleted to be recreated from another template.
    """

    set: StatefulSet
    current: ControllerRevision
    update: ControllerRevision
    replicas: list[Pod] = field(default_factory=list)
    surplus: list[Pod] = field(default_factory=list)
    first_missing: Pod | None = None
    replaced: int = 0

    @property
    def is_parallel(self) -> bool:
        return self.set.spec.pod_management_policy == _PARALLEL


class StatefulSetController(Controller):
    """Keys are ``namespace/name`` of StatefulSets."""

    COMPONENT = COMPONENT

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._sets = context.informer(StatefulSet)
        self._pods = Owned(context, Pod, StatefulSet, self.queue.add)
        self._revisions = Revisions(context, StatefulSet)
        self._written = Written(context, (Pod, PersistentVolumeClaim, StatefulSet))
        self._claims = Claims(context, self._written)
        self._sets.follow(self._enqueue, self._enqueue)

    # -- sync -------------------------------------------------------------------------------------------------

    def sync(self, key: str) -> Steps:
        """Take one StatefulSet a step further."""
        if not self._written.is_shown(key):
            raise modified("statefulsets.apps", key)
        stateful_set = self._sets.find(key)
        if stateful_set is None or RECORDED in stateful_set.metadata.annotations:
            self._written.forget(key)
            return
        history = yield from self._revisions.of(stateful_set)
        pods = yield from self._pods.claim(stateful_set, lambda pod: is_member(stateful_set, pod))
        update, collisions = yield from self._update_revision(stateful_set, history)
        current = next((r for r in history if r.name == stateful_set.status.current_revision), update)
        sync = _Sync(stateful_set, current, update)
        self._sort(sync, pods)
        failure = None
        if stateful_set.metadata.deletion_timestamp is None:
            try:
                yield from self._manage(sync)
            except ApiError as error:
                failure = error
        status = self._status(sync, pods, collisions)
        try:
            yield from self._write_status(sync, status)
        finally:
            limit = stateful_set.spec.revision_history_limit
            in_use = {current.name, update.name, *map(revision, pods)}
            unused = [old for old in history if old.name not in in_use]
            yield from self._revisions.delete(unused[: max(len(unused) - (10 if limit is None else limit), 0)])
        if failure is not None:
            raise failure
        self._requeue(stateful_set, status, pods)

    def _requeue(self, stateful_set: StatefulSet, status: StatefulSetStatus, pods: Sequence[Pod]) -> None:
        """Requeue the set for when the next ready pod becomes available."""
        if status.ready_replicas != status.available_replicas:
            waits = [self._available_in(stateful_set, pod) for pod in pods]
            self.queue.add_after(stateful_set.key, min((wait for wait in waits if wait), default=0))

    def _update_revision(self, stateful_set: StatefulSet, history: list[ControllerRevision]) -> Any:
        """Return the update revision and the collision count."""
        data = data_of(stateful_set.spec.template)
        number = (history[-1].revision or 0) + 1 if history else 1
        collisions = stateful_set.status.collision_count or 0
        same = [known for known in history if known.data == data]
        if same:
            if same[-1] is history[-1]:
                return same[-1], collisions
            renumbered = yield from self._revisions.renumber(same[-1], number)
            return renumbered, collisions
        while True:
            digest = data_hash(compact_json(data), collisions)
            name = f"{stateful_set.name[:_LONGEST_PREFIX]}-{digest}"
            created, error = yield from self._revisions.create(stateful_set, name, {_HASH_LABEL: digest}, number)
            if error is not None and error.is_already_exists:
                created, error = yield call(self._client.get, ControllerRevision, stateful_set.namespace, name)
                if error is None and created.data != data:
                    collisions += 1
                    continue
            if error is not None:
                raise error
            return created, collisions

    # -- pods -------------------------------------------------------------------------------------------------

    def _sort(self, sync: _Sync, pods: Sequence[Pod]) -> None:
        """Separate desired from surplus pods, and build the missing ones."""
        wanted = ordinals(sync.set)
        known = {ordinal(pod): pod for pod in pods}
        for number in wanted:
            sync.replicas.append(known.get(number) or self._new_pod(sync, number))
            if number not in known and not sync.is_parallel:
                break  # an ordered sync ends at the first pod that it has to create
        surplus = sorted((number for number in known if number >= 0 and number not in wanted), reverse=True)
        sync.surplus = [known[number] for number in surplus]
        in_order = (*sync.replicas, *reversed(sync.surplus))
        sync.first_missing = next((pod for pod in in_order if self._is_missing(sync.set, pod)), None)

    def _new_pod(self, sync: _Sync, number: int) -> Pod:
        """Return a pod of the old template below the partition, else of the new one."""
        source = sync.current if is_below_partition(sync.set, number) else sync.update
        template = sync.set.spec.template if source is sync.update else template_of(source)
        return new_pod(sync.set, template, source.name, number)

    def _manage(self, sync: _Sync) -> Any:
        """Create, delete, then replace pods, one at a time unless parallel. Each step returns whether to stop."""
        steps: tuple[tuple[list[Pod], Callable[[_Sync, Pod], Any]], ...] = (
            (sync.replicas, self._establish),
            (sync.surplus, lambda sync, pod: self._claims.fix_owners(sync.set, pod)),
            (sync.surplus, self._remove),
        )
        for pods, step in steps:
            if sync.is_parallel:
                answers = yield from in_batches([part(step(sync, pod)) for pod in pods])
                failures = [error for _, error in answers if error is not None]
                if failures:
                    raise failures[0]
                continue
            for pod in pods:
                if (yield from step(sync, pod)):
                    return
        strategy = sync.set.spec.update_strategy
        if strategy is None or strategy.type != "OnDelete":
            yield from self._replace_outdated(sync)

    def _establish(self, sync: _Sync, pod: Pod) -> Any:
        """Ensure that a desired pod exists, runs and has the set's identity."""
        owner = sync.set
        if is_finished(pod):
            if pod.metadata.deletion_timestamp is None:
                yield from self._delete(owner, pod)
            return True
        if pod.status.phase is None:
            if self._claims.are_outdated(owner, pod):
                return True
            yield from self._create(owner, pod)
            if not sync.is_parallel:
                return True
        if pod.status.phase == PENDING:
            yield from self._claims.create_missing(owner, pod)
            yield from self._claims.fix_owners(owner, pod)
        if not sync.is_parallel and (not _is_running(pod) or self._is_missing(owner, pod)):
            return True
        if corrected(owner, pod) is not pod or not self._claims.follow_policy(owner, pod):
            yield from self._correct(owner, pod)
        return False

    def _create(self, owner: StatefulSet, pod: Pod) -> Any:
        yield from self._claims.create_missing(owner, pod)
        created, error = yield call(self._client.create, pod)
        if error is not None and error.is_already_exists:
            raise error
        self._report("Create", owner, pod, error)
        if created is not None:
            self._written.note(owner.key, created)
        yield from self._claims.fix_owners(owner, pod)
        if error is not None:
            raise error

    def _correct(self, owner: StatefulSet, pod: Pod) -> Any:
        wanted = corrected(owner, pod)
        if wanted.spec is not pod.spec:
            yield from self._claims.create_missing(owner, pod)
        yield from self._claims.fix_owners(owner, pod)
        updated, error = yield call(self._client.update, wanted)
        self._report("Update", owner, pod, error)
        if error is not None:
            raise error
        self._written.note(owner.key, updated)

    def _remove(self, sync: _Sync, pod: Pod) -> Any:
        """Delete a surplus pod; a healthy one only while no other is missing."""
        if pod.metadata.deletion_timestamp is not None:
            return not sync.is_parallel
        is_well = _is_running(pod) and self._available_in(sync.set, pod) == 0
        if not is_well and not sync.is_parallel and pod is not sync.first_missing:
            return True
        yield from self._delete(sync.set, pod)
        return True

    def _replace_outdated(self, sync: _Sync) -> Any:
        """Delete pods of another template, from the last on, as far as maxUnavailable lets them be missing.

        Only the feature gate MaxUnavailableStatefulSet sets that field. With it, a parallel set first deletes the
        pods that are already unavailable.
        """
        owner, wanted = sync.set, sync.update.name
        rolling = owner.spec.update_strategy.rolling_update if owner.spec.update_strategy is not None else None
        partition = (rolling.partition or 0) if rolling is not None else 0
        most = rolling.max_unavailable if rolling is not None else None
        if most is None:
            yield from self._replace_last(sync, sync.replicas[partition:])
            return
        budget = max(resolve(most, len(sync.replicas), up=False, default=1), 1)
        missing = [pod for pod in sync.replicas if self._is_missing(owner, pod)]
        budget -= len(missing)
        outdated = [
            pod
            for pod in reversed(sync.replicas[partition:])
            if revision(pod) != wanted and pod.metadata.deletion_timestamp is None
        ]
        gone = [pod for pod in outdated if sync.is_parallel and pod in missing]
        for pod in gone + [pod for pod in outdated if pod not in gone][: max(budget, 0)]:
            yield from self._delete(owner, pod)
            sync.replaced += 1

    def _replace_last(self, sync: _Sync, pods: Sequence[Pod]) -> Any:
        """Delete the last outdated pod once those after it are available, whatever the state of those before it."""
        for pod in reversed(pods):
            if revision(pod) != sync.update.name and pod.metadata.deletion_timestamp is None:
                yield from self._delete(sync.set, pod)
                sync.replaced += 1
                return
            if self._is_missing(sync.set, pod):
                return

    def _delete(self, owner: StatefulSet, pod: Pod) -> Any:
        _, error = yield call(self._client.delete, Pod, pod.namespace, pod.name)
        error = None if error is not None and error.is_not_found else error
        self._report("Delete", owner, pod, error)
        if error is not None:
            raise error

    def _report(self, verb: str, owner: StatefulSet, pod: Pod, error: ApiError | None) -> None:
        action = f"{verb} Pod {pod.name} in StatefulSet {owner.name}"
        if error is None:
            self._record(owner, f"Successful{verb}", f"{action} successful")
        else:
            self._record(owner, f"Failed{verb}", f"{action} failed error: {error.message}", WARNING)

    def _available_in(self, owner: StatefulSet, pod: Pod) -> int | None:
        return available_in(pod, owner.spec.min_ready_seconds or 0, self._clock)

    def _is_missing(self, owner: StatefulSet, pod: Pod) -> bool:
        return pod.metadata.deletion_timestamp is not None or self._available_in(owner, pod) != 0

    # -- status -----------------------------------------------------------------------------------------------

    def _status(self, sync: _Sync, pods: Sequence[Pod], collisions: int) -> StatefulSetStatus:
        owner, current, update = sync.set, sync.current.name, sync.update.name
        staying = [revision(pod) for pod in pods if pod.metadata.deletion_timestamp is None]
        ready = [pod for pod in pods if _is_running(pod)]
        status = owner.status.replaced(
            observed_generation=owner.metadata.generation,
            replicas=len(pods),
            ready_replicas=len(ready),
            available_replicas=sum(self._available_in(owner, pod) == 0 for pod in ready),
            current_replicas=staying.count(current) - sync.replaced,
            updated_replicas=staying.count(update),
            current_revision=current,
            update_revision=update,
            collision_count=collisions,
        )
        if status.updated_replicas == status.ready_replicas == status.replicas == owner.spec.replicas:
            return status.replaced(current_replicas=status.updated_replicas, current_revision=update)
        return status

    def _write_status(self, sync: _Sync, status: StatefulSetStatus) -> Any:
        """Write a changed status, retrying on conflict with the informer's copy."""
        owner = sync.set
        if same_status(status, sync.set.status):
            return
        for attempt in range(_TRIES):
            if attempt:
                yield pause(self._kernel, _BETWEEN_TRIES)
                owner = self._sets.get(sync.set.namespace, sync.set.name) or owner
            written, error = yield call(self._client.update_status, owner.replaced(status=status))
            if error is None:
                self._written.note(owner.key, written)
                return
            if not error.is_conflict:
                break
        raise error


def _is_running(pod: Pod) -> bool:
    """Return whether the pod runs and is ready."""
    return pod.status.phase == RUNNING and ready_since(pod) is not None
