"""Pods as controllers see them: phases, readiness, order of deletion, creation from a template."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from functools import cache, cmp_to_key
from typing import Any

from ksched.cluster.apiserver.informer import Informer
from ksched.cluster.clock import Clock
from ksched.objects.core.pod import Pod, PodTemplateSpec
from ksched.objects.machinery.meta import KubeObject, ObjectMeta, OwnerReference
from ksched.objects.wellknown import DELETION_COST, FINISHED, PENDING, RUNNING
from ksched.sim.kernel import SECOND


def is_finished(pod: Pod) -> bool:
    """Return whether the pod is in a terminal phase."""
    return pod.status.phase in FINISHED


def is_active(pod: Pod) -> bool:
    """Return whether the pod is neither finished nor being deleted."""
    return not is_finished(pod) and pod.metadata.deletion_timestamp is None


def is_terminating(pod: Pod) -> bool:
    """Return whether the pod is being deleted and has not finished."""
    return pod.metadata.deletion_timestamp is not None and not is_finished(pod)


def ready_since(pod: Pod) -> str | None:
    """Return when the pod became ready; None while it is not."""
    for condition in pod.status.conditions:
        if condition.type == "Ready":
            return (condition.last_transition_time or "") if condition.status == "True" else None
    return None


def available_in(pod: Pod, min_ready_seconds: int, clock: Clock) -> int | None:
    """Return the ns until the pod has been ready for ``min_ready_seconds``, or None if it is unready."""
    since = ready_since(pod)
    if since is None:
        return None
    if min_ready_seconds == 0:
        return 0
    return max(clock.parse(since) + min_ready_seconds * SECOND - clock.kernel.now, 0)


def controller_reference(owner: KubeObject) -> OwnerReference:
    """Return the reference that makes ``owner`` the controller of an object."""
    return OwnerReference(
        api_version=owner.API_VERSION,
        kind=owner.KIND,
        name=owner.name,
        uid=owner.metadata.uid,
        controller=True,
        block_owner_deletion=True,
    )


def referred(informer: Informer[Any], namespace: str, reference: OwnerReference) -> Any:
    """Return the object that a reference names; None if it is gone, even if another has its name now."""
    found = informer.get(namespace, reference.name or "")
    return found if found is not None and found.metadata.uid == reference.uid else None


@cache
def _empty_pod() -> Pod:
    """Return a pod to copy. It is no constant, since the first pod builds a large schema."""
    return Pod(metadata=ObjectMeta())


def pod_from_template(
    template: PodTemplateSpec, owner: KubeObject, owner_reference: OwnerReference, **metadata: Any
) -> Pod:
    """Return a pod of ``template`` controlled by ``owner``; the spec is the template's own object, shared by all."""
    fields: dict[str, Any] = {
        "namespace": owner.namespace,
        "generate_name": f"{owner.name}-",
        "labels": template.metadata.labels,
        "annotations": template.metadata.annotations,
        "finalizers": template.metadata.finalizers,
        "owner_references": (owner_reference,),
    }
    fields |= metadata
    pod = _empty_pod()
    return pod.replaced(metadata=pod.metadata.replaced(**fields), spec=template.spec)


class Dependents:
    """Objects of one kind by the uid of their controller, kept up to date by an informer.

    ``of(uid)`` are the controlled ones, ``orphans(namespace)`` those without a controller.
    """

    def __init__(self, informer: Informer[Any]) -> None:
        self._by_owner: dict[str, dict[str, Any]] = {}
        self._orphans: dict[str, dict[str, Any]] = {}
        informer.add_handler(self._put, self._update, self._drop)

    def of(self, owner_uid: str) -> list[Any]:
        """Return the objects that an owner controls, in order of observation."""
        return list(self._by_owner.get(owner_uid, {}).values())

    def orphans(self, namespace: str) -> list[Any]:
        """Return the objects without a controller in this namespace."""
        return list(self._orphans.get(namespace, {}).values())

    def _group(self, obj: Any) -> tuple[dict[str, dict[str, Any]], str]:
        owner = obj.metadata.controller
        return (self._orphans, obj.namespace) if owner is None else (self._by_owner, owner.uid or "")

    def _put(self, obj: Any) -> None:
        groups, name = self._group(obj)
        groups.setdefault(name, {})[obj.metadata.uid] = obj

    def _update(self, old: Any, new: Any) -> None:
        if old.metadata.owner_references is not new.metadata.owner_references:
            self._drop(old)
        self._put(new)

    def _drop(self, obj: Any) -> None:
        groups, name = self._group(obj)
        group = groups.get(name)
        if group is not None:
            group.pop(obj.metadata.uid, None)
            if not group:
                del groups[name]


_PHASES = {PENDING: 0, "Unknown": 1, RUNNING: 2}


def deletion_order(pods: Sequence[Pod], clock: Clock, related: Iterable[Pod] | None = None) -> list[Pod]:
    """Rank pods for ReplicaSet scale-down (ActivePodsWithRanks in controller_utils.go).

    Order: unassigned, pending, unready, lower deletion cost, colocated with more ``related`` pods (default: these),
    ready more recently, more restarts, newer. Times are compared on a logarithmic scale, with ties broken by UID.
    """
    now = clock.kernel.now
    neighbours = Counter(pod.spec.node_name or "" for pod in (pods if related is None else related) if is_active(pod))

    def later(left: str, right: str) -> int:
        if not (left and right):  # an unset time counts as the latest
            return 1 if left else -1
        return _magnitude(now - clock.parse(left)) - _magnitude(now - clock.parse(right))

    def rank(pod: Pod) -> tuple[object, ...]:
        return _state(pod), _deletion_cost(pod), -neighbours[pod.spec.node_name or ""]

    def compare(left: Pod, right: Pod) -> int:
        if by_rank := _compared(rank(left), rank(right)):
            return by_rank
        since, other = ready_since(left) or "", ready_since(right) or ""
        if since != other:
            return later(since, other) or _by_uid(left, right)
        by_restarts = _restarts(right) - _restarts(left)
        if by_restarts:
            return by_restarts
        creation, other = left.metadata.creation_timestamp or "", right.metadata.creation_timestamp or ""
        return (later(creation, other) if creation != other else 0) or _by_uid(left, right)

    return sorted(pods, key=cmp_to_key(compare))


def removal_order(pods: Iterable[Pod]) -> list[Pod]:
    """Rank a Job's pods for deletion: by state, then newest first (ActivePods in controller_utils.go)."""

    youngest = sorted(pods, key=_ages, reverse=True)
    return sorted(youngest, key=_state)


def _ages(pod: Pod) -> tuple[str, int, str]:
    return ready_since(pod) or "", _restarts(pod), pod.metadata.creation_timestamp or ""


def _state(pod: Pod) -> tuple[bool, int, bool]:
    """Rank a pod by its startup progress."""
    return bool(pod.spec.node_name), _PHASES.get(pod.status.phase or "", 1), ready_since(pod) is not None


def _compared(left: Any, right: Any) -> int:
    return int(left > right) - int(left < right)


def _by_uid(left: Pod, right: Pod) -> int:
    return _compared(left.metadata.uid or "", right.metadata.uid or "")


def _magnitude(age: int) -> int:
    """Return the logarithm of an age in nanoseconds to the base 2, rounded down; -1 for none."""
    return age.bit_length() - 1 if age > 0 else -1


def _restarts(pod: Pod) -> int:
    return max((status.restart_count or 0 for status in pod.status.container_statuses), default=0)


def _deletion_cost(pod: Pod) -> int:
    text = pod.metadata.annotations.get(DELETION_COST, "")
    try:
        return int(text)
    except ValueError:
        return 0
