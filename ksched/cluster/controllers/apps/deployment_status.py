"""Compute a Deployment's status (pkg/controller/deployment/sync.go and progress.go)."""

from __future__ import annotations

from collections.abc import Sequence

from ksched.cluster.clock import Clock
from ksched.cluster.controllers.apps import rollout
from ksched.cluster.controllers.common.status import without
from ksched.objects.apis.apps import Deployment, DeploymentStatus, ReplicaSet
from ksched.objects.machinery.meta import Condition, condition_of, with_condition
from ksched.sim.kernel import SECOND

AVAILABLE = "Available"
PROGRESSING = "Progressing"
REPLICA_FAILURE = "ReplicaFailure"
COMPLETE = "NewReplicaSetAvailable"
TIMED_OUT = "ProgressDeadlineExceeded"
PAUSED = "DeploymentPaused"
RESUMED = "DeploymentResumed"
_NO_DEADLINE = 2**31 - 1

Conditions = tuple[Condition, ...]


def has_deadline(deployment: Deployment) -> bool:
    """Return whether a rollout that makes no progress is reported."""
    return deployment.spec.progress_deadline_seconds not in (None, _NO_DEADLINE)


def condition(clock: Clock, kind: str, status: str, reason: str, message: str) -> Condition:
    """Build a condition that transitions now."""
    now = clock.timestamp()
    return Condition(
        type=kind, status=status, reason=reason, message=message, last_update_time=now, last_transition_time=now
    )


def noted(conditions: Conditions, new: Condition) -> Conditions:
    """Set ``new`` unless a condition with its status and reason exists."""
    known = condition_of(conditions, new.type or "")
    if known is not None and known.status == new.status:
        if known.reason == new.reason:
            return conditions
        new = new.replaced(last_transition_time=known.last_transition_time)
    return with_condition(conditions, new)


def counted(
    clock: Clock, deployment: Deployment, newest: ReplicaSet | None, sets: Sequence[ReplicaSet]
) -> DeploymentStatus:
    """Compute the replica counts and the Available condition from ``sets``."""
    available = rollout.available(sets)
    _, unavailable = rollout.surge_and_unavailable(deployment)
    if available >= (deployment.spec.replicas or 0) - unavailable:
        details = ("True", "MinimumReplicasAvailable", "Deployment has minimum availability.")
    else:
        details = ("False", "MinimumReplicasUnavailable", "Deployment does not have minimum availability.")
    return deployment.status.replaced(
        observed_generation=deployment.metadata.generation,
        replicas=rollout.actual(sets),
        updated_replicas=rollout.actual([newest] if newest is not None else []),
        ready_replicas=sum(s.status.ready_replicas or 0 for s in sets),
        available_replicas=available,
        unavailable_replicas=max(rollout.total(sets) - available, 0),
        terminating_replicas=rollout.terminating(sets),
        conditions=noted(deployment.status.conditions, condition(clock, AVAILABLE, *details)),
    )


def of_rollout(
    clock: Clock, deployment: Deployment, newest: ReplicaSet | None, sets: Sequence[ReplicaSet]
) -> DeploymentStatus:
    """Compute the status during a rollout, including progress and replica failures."""
    status = counted(clock, deployment, newest, sets)
    conditions = status.conditions
    if has_deadline(deployment):
        conditions = _progress(clock, deployment, newest, status)
    else:
        conditions = without(conditions, PROGRESSING)
    failure = _replica_failure(newest, sets)
    conditions = without(conditions, REPLICA_FAILURE) if failure is None else noted(conditions, failure)
    return status.replaced(conditions=conditions)


def _progress(clock: Clock, deployment: Deployment, newest: ReplicaSet | None, status: DeploymentStatus) -> Conditions:
    current = condition_of(deployment.status.conditions, PROGRESSING)
    is_over = (status.replicas or 0) == (status.updated_replicas or 0)
    if is_over and current is not None and current.reason == COMPLETE:
        return status.conditions
    subject = f'ReplicaSet "{newest.name}"' if newest is not None else f'Deployment "{deployment.name}"'
    if is_complete(deployment, status):
        done = condition(clock, PROGRESSING, "True", COMPLETE, f"{subject} has successfully progressed.")
        return noted(status.conditions, done)
    if _has_progressed(deployment.status, status):
        new = condition(clock, PROGRESSING, "True", "ReplicaSetUpdated", f"{subject} is progressing.")
        if current is not None and current.status == "True":
            new = new.replaced(last_transition_time=current.last_transition_time)
        # The time of the last progress changes although the reason stays.
        return with_condition(status.conditions, new)
    if _has_timed_out(clock, deployment, status):
        late = condition(clock, PROGRESSING, "False", TIMED_OUT, f"{subject} has timed out progressing.")
        return noted(status.conditions, late)
    return status.conditions


def is_complete(deployment: Deployment, status: DeploymentStatus) -> bool:
    """Return whether all wanted pods are new and available, and no old one is left."""
    wanted = deployment.spec.replicas or 0
    counts = (status.updated_replicas, status.replicas, status.available_replicas)
    observed = (status.observed_generation or 0) >= (deployment.metadata.generation or 0)
    return observed and all((count or 0) == wanted for count in counts)


def _has_progressed(old: DeploymentStatus, new: DeploymentStatus) -> bool:
    """Return whether there are more new pods, fewer old ones, or more ready or available ones."""

    def outdated(status: DeploymentStatus) -> int:
        return (status.replicas or 0) - (status.updated_replicas or 0)

    return (
        (new.updated_replicas or 0) > (old.updated_replicas or 0)
        or outdated(new) < outdated(old)
        or (new.ready_replicas or 0) > (old.ready_replicas or 0)
        or (new.available_replicas or 0) > (old.available_replicas or 0)
    )


def _has_timed_out(clock: Clock, deployment: Deployment, status: DeploymentStatus) -> bool:
    known = condition_of(status.conditions, PROGRESSING)
    if known is None or known.reason == COMPLETE:
        return False
    return known.reason == TIMED_OUT or time_left(clock, deployment, known) < 0


def time_left(clock: Clock, deployment: Deployment, progress: Condition) -> int:
    """Return the ns until the progress deadline."""
    since = clock.parse(progress.last_update_time or clock.timestamp())
    return since + (deployment.spec.progress_deadline_seconds or 0) * SECOND - clock.kernel.now


def _replica_failure(newest: ReplicaSet | None, sets: Sequence[ReplicaSet]) -> Condition | None:
    """Return the failure of a ReplicaSet, of the newest if it has one, as a condition of the Deployment."""
    for replica_set in (*([newest] if newest is not None else []), *sets):
        failed = condition_of(replica_set.status.conditions, REPLICA_FAILURE)
        if failed is not None:
            return failed.replaced(last_update_time=failed.last_transition_time)
    return None
