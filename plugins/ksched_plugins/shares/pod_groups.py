"""Kueue's groups of plain pods, which hold the quota of a failed or deleted pod for its replacement.

Upstream: Finished and ReclaimablePods in pkg/controller/jobs/pod. There a user ends a group by deleting its Workload.
There is no such object here, so a group also ends when all its pods are deleted.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from ksched.objects import Pod
from ksched.objects.kueue_labels import pod_group_name
from ksched.objects.wellknown import FINISHED, SUCCEEDED, WORKLOAD_ANNOTATION

_RETRIABLE = "kueue.x-k8s.io/retriable-in-group"
_SERVING = "kueue.x-k8s.io/pod-group-serving"


def group_key(namespace: str, group: str) -> tuple[str, str]:
    """Return the namespace and name of a group's workload."""
    return namespace, f"group/{group}"


@dataclass
class _Group:
    """The uids of a group's pods, by state."""

    existing: set[str] = field(default_factory=set)
    active: set[str] = field(default_factory=set)
    needing_quota: set[str] = field(default_factory=set)
    is_retriable: bool = True


class PodGroups:
    """Follows the pods of groups, including the finished ones that a scheduler does not see."""

    def __init__(self) -> None:
        self._groups: dict[tuple[str, str], _Group] = {}

    def pod_changed(self, old: Pod | None, new: Pod | None) -> bool:
        """Apply a change, and return whether it may free quota."""
        pod = new or old
        assert pod is not None
        meta = pod.metadata
        name = pod_group_name(meta.labels, meta.annotations)
        if not name or WORKLOAD_ANNOTATION in meta.annotations:
            return False
        key = group_key(pod.namespace, name)
        group = self._groups.setdefault(key, _Group())
        uid = meta.uid or ""
        is_serving = meta.annotations.get(_SERVING) == "true"
        if meta.annotations.get(_RETRIABLE) == "false" and not is_serving:
            group.is_retriable = False
        _include(group.existing, uid, new is not None)
        _include(group.active, uid, new is not None and pod.status.phase not in FINISHED)
        _include(group.needing_quota, uid, is_serving or pod.status.phase != SUCCEEDED)
        if not group.existing:
            del self._groups[key]
        return uid not in group.active

    def holds_quota(self, key: tuple[str, str], uid: str) -> bool:
        """Return whether a workload is a group that keeps this pod's quota when the pod is gone."""
        group = self._groups.get(key)
        if group is None or uid not in group.needing_quota:
            return False
        return group.is_retriable or bool(group.active)


def _include(uids: set[str], uid: str, is_included: bool) -> None:
    if is_included:
        uids.add(uid)
    else:
        uids.discard(uid)
