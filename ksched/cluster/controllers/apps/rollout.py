"""The arithmetic of a Deployment's rollout (pkg/controller/deployment/util/deployment_util.go)."""

from __future__ import annotations

from collections.abc import Sequence

from ksched.objects.apis.apps import Deployment, ReplicaSet
from ksched.objects.core.pod import PodTemplateSpec
from ksched.objects.machinery.meta import ObjectMeta
from ksched.objects.wellknown import REVISION_ANNOTATION, TEMPLATE_HASH_LABEL

DESIRED_REPLICAS = "deployment.kubernetes.io/desired-replicas"
MAX_REPLICAS = "deployment.kubernetes.io/max-replicas"
REVISION_HISTORY = "deployment.kubernetes.io/revision-history"
_LONGEST_HISTORY = 2000
_NOT_COPIED = frozenset(
    {
        "kubectl.kubernetes.io/last-applied-configuration",
        "deprecated.deployment.rollback.to",
        REVISION_ANNOTATION,
        REVISION_HISTORY,
        DESIRED_REPLICAS,
        MAX_REPLICAS,
    }
)
"""Annotations of a Deployment that its ReplicaSets do not get."""


def same_template(left: PodTemplateSpec, right: PodTemplateSpec) -> bool:
    """Return whether two templates make the same pods, their hash labels apart."""
    if left.spec != right.spec:
        return False
    a, b = left.metadata, right.metadata
    return _without_hash(a) == _without_hash(b) and a.annotations == b.annotations and a.finalizers == b.finalizers


def _without_hash(meta: ObjectMeta) -> dict[str, str]:
    return {key: value for key, value in meta.labels.items() if key != TEMPLATE_HASH_LABEL}


def by_age(sets: Sequence[ReplicaSet]) -> list[ReplicaSet]:
    """Order sets by age, oldest first."""
    return sorted(sets, key=lambda s: (s.metadata.creation_timestamp or "", s.name))


def newest(deployment: Deployment, sets: Sequence[ReplicaSet]) -> ReplicaSet | None:
    """Return the set that has the deployment's template; the oldest, should there be several."""
    template = deployment.spec.template
    return next((s for s in by_age(sets) if same_template(s.spec.template, template)), None)


def resolve(value: int | str | None, total: int, *, up: bool, default: int | str) -> int:
    """Resolve an integer or a percentage of ``total``, rounding ``up`` or down."""
    value = default if value is None else value
    if isinstance(value, int):
        return value
    percent = int(value.removesuffix("%"))
    return -(-percent * total // 100) if up else percent * total // 100


def rolls(deployment: Deployment) -> bool:
    """Return whether the strategy is RollingUpdate."""
    strategy = deployment.spec.strategy
    return strategy is None or strategy.type != "Recreate"


def surge_and_unavailable(deployment: Deployment) -> tuple[int, int]:
    """Return (maxSurge, maxUnavailable) in pods; never both zero while a rolling update has pods to replace."""
    if not rolls(deployment):
        return 0, 0
    replicas = deployment.spec.replicas or 0
    update = deployment.spec.strategy.rolling_update if deployment.spec.strategy is not None else None
    surge = resolve(update.max_surge if update else None, replicas, up=True, default="25%")
    unavailable = resolve(update.max_unavailable if update else None, replicas, up=False, default="25%")
    if surge == 0 and unavailable == 0:
        unavailable = 1
    return surge, min(unavailable, replicas)


def total(sets: Sequence[ReplicaSet]) -> int:
    """Return the sum of ``spec.replicas``."""
    return sum(replica_set.spec.replicas or 0 for replica_set in sets)


def actual(sets: Sequence[ReplicaSet]) -> int:
    """Return the sum of ``status.replicas``."""
    return sum(replica_set.status.replicas or 0 for replica_set in sets)


def available(sets: Sequence[ReplicaSet]) -> int:
    """Return the sum of ``status.availableReplicas``."""
    return sum(replica_set.status.available_replicas or 0 for replica_set in sets)


def terminating(sets: Sequence[ReplicaSet]) -> int | None:
    """Sum ``status.terminatingReplicas``; return None if a synced set does not report it."""
    reported = [s.status.terminating_replicas for s in sets if s.status.observed_generation]
    return None if None in reported else sum(number or 0 for number in reported)


def new_set_size(deployment: Deployment, sets: Sequence[ReplicaSet], current: int) -> int:
    """Return how many pods the newest ReplicaSet may have, being at ``current``."""
    wanted = deployment.spec.replicas or 0
    if not rolls(deployment):
        return wanted
    surge, _ = surge_and_unavailable(deployment)
    headroom = wanted + surge - total(sets)
    return current if headroom <= 0 else current + min(headroom, wanted - current)


def is_saturated(deployment: Deployment, newest_set: ReplicaSet | None) -> bool:
    """Return whether the newest ReplicaSet has the desired replica count, and all are available."""
    wanted = deployment.spec.replicas or 0
    return (
        newest_set is not None
        and (newest_set.spec.replicas or 0) == wanted
        and newest_set.metadata.annotations.get(DESIRED_REPLICAS) == str(wanted)
        and (newest_set.status.available_replicas or 0) == wanted
    )


def proportions(deployment: Deployment, sets: Sequence[ReplicaSet]) -> list[tuple[ReplicaSet, int]]:
    """Return the new size of each set when a deployment is scaled during a rollout, in update order.

    Each grows or shrinks by its share, larger ones first; of equal ones the newer grows and the older shrinks first.
    The rounding remainder goes to the first.
    """
    surge, _ = surge_and_unavailable(deployment)
    wanted = deployment.spec.replicas or 0
    allowed = wanted + surge if wanted > 0 else 0
    to_add = allowed - total(sets)
    ordered = sorted(by_age(sets)[:: -1 if to_add > 0 else 1], key=lambda s: -(s.spec.replicas or 0))
    sizes = []
    added = 0
    for replica_set in ordered:
        left = to_add - added
        share = _share(deployment, replica_set, allowed) if left else 0
        share = min(share, left) if to_add > 0 else max(share, left)
        sizes.append((replica_set.spec.replicas or 0) + share)
        added += share
    if sizes:
        sizes[0] = max(sizes[0] + to_add - added, 0)
    return list(zip(ordered, sizes, strict=True))


def _share(deployment: Deployment, replica_set: ReplicaSet, allowed: int) -> int:
    """Return a set's size change under proportional scaling."""
    size = replica_set.spec.replicas or 0
    if not deployment.spec.replicas:
        return -size
    before = _number(replica_set.metadata.annotations.get(MAX_REPLICAS)) or deployment.status.replicas or 0
    # Half a pod counts as one.
    return (2 * size * allowed + before) // (2 * before) - size if before else 0


def _number(text: str | None) -> int | None:
    return int(text) if text is not None and text.isdecimal() else None


def revision(replica_set: ReplicaSet) -> int:
    """Return the revision number, or 0."""
    return _number(replica_set.metadata.annotations.get(REVISION_ANNOTATION)) or 0


def desired_replicas(replica_set: ReplicaSet) -> int | None:
    """Return the Deployment's replica count when the set was last scaled."""
    return _number(replica_set.metadata.annotations.get(DESIRED_REPLICAS))


def size_annotations(deployment: Deployment) -> dict[str, str]:
    """Return the annotations that record the Deployment's size on a ReplicaSet."""
    surge, _ = surge_and_unavailable(deployment)
    replicas = deployment.spec.replicas or 0
    return {DESIRED_REPLICAS: str(replicas), MAX_REPLICAS: str(replicas + surge)}


def new_set_annotations(deployment: Deployment, known: dict[str, str], number: int) -> dict[str, str]:
    """Update the newest set's ``known`` annotations for revision ``number``."""
    copied = {key: value for key, value in deployment.metadata.annotations.items() if key not in _NOT_COPIED}
    annotations = known | copied
    old = known.get(REVISION_ANNOTATION)
    if old is not None and not old.isdecimal():
        return annotations
    if int(old or 0) < number:
        annotations[REVISION_ANNOTATION] = str(number)
        if old is not None:  # the deployment rolled back to this template
            kept = [*history.split(","), old] if (history := known.get(REVISION_HISTORY)) else [old]
            while len(",".join(kept)) > _LONGEST_HISTORY:
                del kept[0]
            annotations[REVISION_HISTORY] = ",".join(kept)
    return annotations
