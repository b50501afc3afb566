"""The Deployment controller: moves pods from one ReplicaSet to another (pkg/controller/deployment)."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from ksched.cluster.apiserver.errors import ApiError, modified
from ksched.cluster.controllers.apps import deployment_status as statuses
from ksched.cluster.controllers.apps import rollout
from ksched.cluster.controllers.apps.revisions import template_hash
from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.events import WARNING
from ksched.cluster.controllers.common.owned import Owned
from ksched.cluster.controllers.common.pods import controller_reference, is_finished
from ksched.cluster.controllers.common.status import same_status
from ksched.cluster.controllers.common.workqueue import Steps, call, checked, if_found
from ksched.objects.apis.apps import Deployment, DeploymentStatus, ReplicaSet, ReplicaSetSpec
from ksched.objects.core.pod import Pod
from ksched.objects.machinery.meta import Condition, LabelSelector, ObjectMeta, condition_of
from ksched.objects.wellknown import REVISION_ANNOTATION, TEMPLATE_HASH_LABEL
from ksched.sim.kernel import SECOND

_LONGEST_NAME = 253


@dataclass(slots=True)
class _Sync:
    """One sync's own copy of the Deployment, and its ReplicaSets.

    The copy keeps its resourceVersion: the second status that one sync writes is refused as outdated, and the next
    sync writes it. ``sets`` are the old ones with the newest at the end, if there is one.
    """

    deployment: Deployment
    newest: ReplicaSet | None = None
    old: list[ReplicaSet] = field(default_factory=list)

    @property
    def sets(self) -> list[ReplicaSet]:
        return [*self.old, self.newest] if self.newest is not None else self.old

    def note(self, condition: Condition | None = None, revision: str | None = None) -> bool:
        """Update the copy and return whether it changed."""
        before = self.deployment
        annotations = before.metadata.annotations
        if revision is not None and annotations.get(REVISION_ANNOTATION) != revision:
            meta = before.metadata.replaced(annotations=annotations | {REVISION_ANNOTATION: revision})
            self.deployment = self.deployment.replaced(metadata=meta)
        if condition is not None:
            conditions = statuses.noted(before.status.conditions, condition)
            self.deployment = self.deployment.replaced(status=before.status.replaced(conditions=conditions))
        return self.deployment is not before


class DeploymentController(Controller):
    """Keys are ``namespace/name`` of Deployments."""

    COMPONENT = "deployment-controller"

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._deployments = context.informer(Deployment)
        self._replica_sets = context.informer(ReplicaSet)
        self._sets = Owned(context, ReplicaSet, Deployment, self.queue.add)
        self._pods = context.dependents(Pod)
        self._deployments.follow(self._enqueue, self._enqueue)
        context.informer(Pod).add_handler(on_delete=self._pod_deleted)

    # -- events -----------------------------------------------------------------------------------------------

    def _pod_deleted(self, pod: Pod) -> None:
        # Only Recreate watches individual pods: it waits for the last old one to be gone.
        reference = pod.metadata.controller
        if reference is None or reference.kind != ReplicaSet.KIND:
            return
        replica_set = self._replica_sets.get(pod.namespace, reference.name or "")
        deployment = self._sets.owner_of(replica_set) if replica_set is not None else None
        if deployment is not None and not rollout.rolls(deployment):
            self._enqueue(deployment)

    # -- sync -------------------------------------------------------------------------------------------------

    def sync(self, key: str) -> Steps:
        """Take one Deployment's rollout a step further."""
        deployment = self._deployments.find(key)
        if deployment is None or deployment.spec.selector in (None, LabelSelector()):
            return
        sync = _Sync(deployment)
        sets: list[ReplicaSet] = yield from self._sets.claim(deployment)
        if deployment.metadata.deletion_timestamp is not None:
            yield from self._find_sets(sync, sets)
            yield from self._write_status(sync, statuses.counted(self._clock, sync.deployment, sync.newest, sync.sets))
            return
        yield from self._note_pause(sync)
        updated = yield from self._find_sets(sync, sets)
        if updated and not deployment.spec.paused:
            # Upstream looks for the sets a second time in the same sync, and updates the same outdated one again.
            raise modified("replicasets.apps", updated.name)
        if deployment.spec.paused or _is_scaled(sync):
            yield from self._scale(sync)
            if deployment.spec.paused:
                yield from self._clean_up(sync)
            yield from self._write_status(sync, statuses.counted(self._clock, sync.deployment, sync.newest, sync.sets))
        elif rollout.rolls(deployment):
            yield from self._roll(sync)
        else:
            yield from self._recreate(sync)

    def _note_pause(self, sync: _Sync) -> Any:
        """Record pause and resume, so that paused time does not count toward the progress deadline."""
        deployment = sync.deployment
        known = condition_of(deployment.status.conditions, statuses.PROGRESSING)
        if not statuses.has_deadline(deployment) or (known is not None and known.reason == statuses.TIMED_OUT):
            return
        was_paused = known is not None and known.reason == statuses.PAUSED
        if bool(deployment.spec.paused) == was_paused:
            return
        details = (
            (statuses.RESUMED, "Deployment is resumed") if was_paused else (statuses.PAUSED, "Deployment is paused")
        )
        sync.note(statuses.condition(self._clock, statuses.PROGRESSING, "Unknown", *details))
        yield from checked(self._client.update_status, sync.deployment)

    def _roll(self, sync: _Sync) -> Any:
        """Advance a rolling update: scale up the newest set, or else scale down the old ones."""
        yield from self._make_newest(sync)
        deployment, newest = sync.deployment, sync.newest
        assert newest is not None
        size, wanted = newest.spec.replicas or 0, deployment.spec.replicas or 0
        target = wanted if size >= wanted else rollout.new_set_size(deployment, sync.sets, size)
        if target != size:
            yield from self._resize(deployment, newest, target)
        else:
            shrunk = yield from self._shrink_old(sync, newest)
            if not shrunk and statuses.is_complete(deployment, deployment.status):
                yield from self._clean_up(sync)
        yield from self._report_rollout(sync)

    def _shrink_old(self, sync: _Sync, newest: ReplicaSet) -> Any:
        """Scale down old sets as availability allows, unhealthy pods first. Return whether any shrank."""
        deployment = sync.deployment
        old = rollout.by_age([s for s in sync.old if s.spec.replicas])
        _, unavailable = rollout.surge_and_unavailable(deployment)
        minimum = (deployment.spec.replicas or 0) - unavailable
        newest_unavailable = (newest.spec.replicas or 0) - (newest.status.available_replicas or 0)
        most = rollout.total(sync.sets) - minimum - newest_unavailable
        if not old or most <= 0:
            return False
        removed = 0
        try:
            for index, replica_set in enumerate(old):
                size = replica_set.spec.replicas or 0
                unhealthy = min(most - removed, size - (replica_set.status.available_replicas or 0))
                if unhealthy < 0 and most > removed:
                    return False  # its status is of a time when it was larger
                if unhealthy > 0:
                    old[index] = yield from self._resize(deployment, replica_set, size - unhealthy)
                    removed += unhealthy
            spare = rollout.available([*old, newest]) - minimum
            for replica_set in old:
                size = replica_set.spec.replicas or 0
                taken = min(size, spare)
                if taken > 0:
                    yield from self._resize(deployment, replica_set, size - taken)
                    spare -= taken
                    removed += taken
        except ApiError:
            return False  # the next sync resumes here
        return removed > 0

    def _recreate(self, sync: _Sync) -> Any:
        """Delete all old pods before creating new ones."""
        active = [s for s in sync.old if s.spec.replicas]
        for replica_set in active:
            yield from self._resize(sync.deployment, replica_set, 0)
        if not active and not self._old_pods_run(sync):
            yield from self._make_newest(sync)
            assert sync.newest is not None
            wanted = sync.deployment.spec.replicas or 0
            if (sync.newest.spec.replicas or 0) != wanted:
                yield from self._resize(sync.deployment, sync.newest, wanted)
            if statuses.is_complete(sync.deployment, sync.deployment.status):
                yield from self._clean_up(sync)
        yield from self._report_rollout(sync)

    def _old_pods_run(self, sync: _Sync) -> bool:
        if rollout.actual(sync.old) > 0:
            return True
        return any(not is_finished(pod) for s in sync.old for pod in self._pods.of(s.metadata.uid or ""))

    def _scale(self, sync: _Sync) -> Any:
        """Apply a changed replica count to the active sets, proportionally."""
        deployment, wanted = sync.deployment, sync.deployment.spec.replicas or 0
        active = [s for s in sync.sets if s.spec.replicas]
        if len(active) <= 1:
            latest = rollout.by_age(sync.old)[-1:] if sync.newest is None else [sync.newest]
            for replica_set in active or latest:
                if (replica_set.spec.replicas or 0) != wanted:
                    yield from self._resize(deployment, replica_set, wanted)
        elif rollout.is_saturated(deployment, sync.newest):
            for replica_set in sync.old:
                if replica_set.spec.replicas:
                    yield from self._resize(deployment, replica_set, 0)
        elif rollout.rolls(deployment):
            for replica_set, size in rollout.proportions(deployment, active):
                yield from self._resize(deployment, replica_set, size)

    # -- ReplicaSets ------------------------------------------------------------------------------------------

    def _find_sets(self, sync: _Sync, sets: list[ReplicaSet]) -> Any:
        """Identify the newest set and sync its annotations and the Deployment's. Return it if it was updated."""
        newest = rollout.newest(sync.deployment, sets)
        sync.old = [s for s in rollout.by_age(sets) if newest is None or s.metadata.uid != newest.metadata.uid]
        if newest is None:
            return None
        deployment, known = sync.deployment, newest.metadata.annotations
        number = max(map(rollout.revision, sync.old), default=0) + 1
        annotations = rollout.new_set_annotations(deployment, known, number)
        min_ready = deployment.spec.min_ready_seconds or 0
        if annotations != known or (newest.spec.min_ready_seconds or 0) != min_ready:
            wanted = newest.replaced(
                metadata=newest.metadata.replaced(annotations=annotations),
                spec=newest.spec.replaced(min_ready_seconds=min_ready),
            )
            sync.newest = yield from checked(self._client.update, wanted)
            return sync.newest
        sync.newest = newest
        found = None
        if statuses.has_deadline(deployment) and not condition_of(deployment.status.conditions, statuses.PROGRESSING):
            message = f'Found new replica set "{newest.name}"'
            found = statuses.condition(self._clock, statuses.PROGRESSING, "True", "FoundNewReplicaSet", message)
        if sync.note(found, known.get(REVISION_ANNOTATION, "")):
            yield from checked(self._client.update_status, sync.deployment)
        return None

    def _make_newest(self, sync: _Sync) -> Any:
        """Create the ReplicaSet of the Deployment's template, unless there is one."""
        if sync.newest is not None:
            return
        wanted = new_replica_set(sync.deployment, sync.old)
        created, error = yield call(self._client.create, wanted)
        progressing = None
        if error is not None and error.is_already_exists:
            sync.newest = yield from self._resolve_collision(sync, wanted, error)
        elif error is not None:
            yield from self._report_failure(sync, wanted, error)
            raise error
        else:
            sync.newest = created
            self._report_size(sync.deployment, created, 0)
            if statuses.has_deadline(sync.deployment):
                why = ("NewReplicaSetCreated", f'Created new replica set "{created.name}"')
                progressing = statuses.condition(self._clock, statuses.PROGRESSING, "True", *why)
        if sync.note(progressing, wanted.metadata.annotations[REVISION_ANNOTATION]):
            yield from checked(self._client.update_status, sync.deployment)

    def _resolve_collision(self, sync: _Sync, wanted: ReplicaSet, error: ApiError) -> Any:
        """Return the existing set of this name if it matches; otherwise retry with another name."""
        existing = self._replica_sets.get(wanted.namespace, wanted.name)
        if existing is None:
            raise error
        owner, deployment = existing.metadata.controller, sync.deployment
        is_ours = owner is not None and owner.uid == deployment.metadata.uid
        if is_ours and rollout.same_template(existing.spec.template, deployment.spec.template):
            return existing
        # Another template has the same hash: counting the collision changes the hash of the next try.
        status = deployment.status
        collisions = (status.collision_count or 0) + 1
        sync.deployment = deployment.replaced(status=status.replaced(collision_count=collisions))
        yield call(self._client.update_status, sync.deployment)
        raise error

    def _report_size(self, deployment: Deployment, replica_set: ReplicaSet, before: int) -> None:
        size = replica_set.spec.replicas or 0
        if size != before:
            way = "up" if size > before else "down"
            message = f"Scaled {way} replica set {replica_set.name} from {before} to {size}"
            self._record(deployment, "ScalingReplicaSet", message)

    def _report_failure(self, sync: _Sync, wanted: ReplicaSet, error: ApiError) -> Any:
        message = f'Failed to create new replica set "{wanted.name}": {error.message}'
        self._record(sync.deployment, "ReplicaSetCreateError", message, WARNING)
        if statuses.has_deadline(sync.deployment):
            sync.note(statuses.condition(self._clock, statuses.PROGRESSING, "False", "ReplicaSetCreateError", message))
            yield call(self._client.update_status, sync.deployment)

    def _resize(self, deployment: Deployment, replica_set: ReplicaSet, size: int) -> Any:
        """Scale a ReplicaSet and annotate it with the Deployment's size."""
        annotations = replica_set.metadata.annotations | rollout.size_annotations(deployment)
        if size == (replica_set.spec.replicas or 0) and annotations == replica_set.metadata.annotations:
            return replica_set
        wanted = replica_set.replaced(
            metadata=replica_set.metadata.replaced(annotations=annotations),
            spec=replica_set.spec.replaced(replicas=size),
        )
        resized = yield from checked(self._client.update, wanted)
        self._report_size(deployment, resized, replica_set.spec.replicas or 0)
        return resized

    def _clean_up(self, sync: _Sync) -> Any:
        """Delete the oldest empty ReplicaSets beyond the history limit."""
        limit = sync.deployment.spec.revision_history_limit
        old = [s for s in sync.old if s.metadata.deletion_timestamp is None]
        surplus = len(old) - (10 if limit is None else limit)
        for replica_set in sorted(old, key=rollout.revision)[: max(surplus, 0)]:
            meta, status = replica_set.metadata, replica_set.status
            if (
                replica_set.spec.replicas
                or status.replicas
                or (meta.generation or 0) > (status.observed_generation or 0)
            ):
                continue
            yield from if_found(self._client.delete, ReplicaSet, replica_set.namespace, replica_set.name)

    # -- status -----------------------------------------------------------------------------------------------

    def _report_rollout(self, sync: _Sync) -> Any:
        status = statuses.of_rollout(self._clock, sync.deployment, sync.newest, sync.sets)
        if same_status(status, sync.deployment.status):
            self._requeue(sync.deployment, status)
        else:
            yield from self._write_status(sync, status)

    def _requeue(self, deployment: Deployment, status: DeploymentStatus) -> None:
        """Requeue the Deployment at its progress deadline."""
        progress = condition_of(deployment.status.conditions, statuses.PROGRESSING)
        if not statuses.has_deadline(deployment) or progress is None or progress.reason == statuses.TIMED_OUT:
            return
        if not statuses.is_complete(deployment, status):
            left = statuses.time_left(self._clock, deployment, progress)
            if left < SECOND:
                self.queue.add_rate_limited(deployment.key)
            else:
                self.queue.add_after(deployment.key, left + SECOND)

    def _write_status(self, sync: _Sync, status: DeploymentStatus) -> Any:
        if not same_status(status, sync.deployment.status):
            sync.deployment = sync.deployment.replaced(status=status)
            yield from checked(self._client.update_status, sync.deployment)


def _is_scaled(sync: _Sync) -> bool:
    """Return whether ``spec.replicas`` changed since the active sets were last scaled."""
    wanted = sync.deployment.spec.replicas or 0
    sized_for = (rollout.desired_replicas(s) for s in sync.sets if s.spec.replicas)
    return any(size is not None and size != wanted for size in sized_for)


def new_replica_set(deployment: Deployment, old: list[ReplicaSet]) -> ReplicaSet:
    """Build the ReplicaSet of the current template, given those of earlier templates."""
    template = deployment.spec.template
    name_hash = template_hash(template, deployment.status.collision_count)
    labels = template.metadata.labels | {TEMPLATE_HASH_LABEL: name_hash}
    selector = deployment.spec.selector or LabelSelector()
    matched = selector.match_labels | {TEMPLATE_HASH_LABEL: name_hash}
    spec = ReplicaSetSpec(
        replicas=rollout.new_set_size(deployment, old, 0),
        min_ready_seconds=deployment.spec.min_ready_seconds or 0,
        selector=selector.replaced(match_labels=matched),
        template=template.replaced(metadata=template.metadata.replaced(labels=labels)),
    )
    number = max(map(rollout.revision, old), default=0) + 1
    annotations = rollout.new_set_annotations(deployment, {}, number) | rollout.size_annotations(deployment)
    meta = ObjectMeta(
        name=f"{deployment.name[: _LONGEST_NAME - 1 - len(name_hash)]}-{name_hash}",
        namespace=deployment.namespace,
        labels=labels,
        annotations=annotations,
        owner_references=(controller_reference(deployment),),
    )
    return ReplicaSet(metadata=meta, spec=spec)
