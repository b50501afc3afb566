"""VolumeRestrictions: disks and claims that only one pod may use at a time.

Upstream: pkg/scheduler/framework/plugins/volumerestrictions/volume_restrictions.go (v1.30).
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import dataclass, replace

import numpy as np

from ksched.framework import DEFAULT_FEATURES, Action, ClusterEvent, Cycle, EventToRegister, Features, Status
from ksched.framework.events import NODE, PERSISTENT_VOLUME_CLAIM, POD
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray
from ksched.tables.volumes import CLAIM, EBS, GCE_PD, ISCSI, RBD, VolumeColumns, VolumeUse
from ksched_plugins.kubernetes.claims import get_claim, not_found, pod_claims, uses_claim

DISK_REASON = "node(s) had no available disk"
ONCE_POD = "ReadWriteOncePod"
_EXCLUSIVE = (EBS, GCE_PD, ISCSI, RBD)
_STATE = "VolumeRestrictions"


@dataclass(slots=True)
class _State:
    """``claims``: names of the pod's ReadWriteOncePod claims; ``conflicts``: how often placed pods refer to them."""

    claims: frozenset[str]
    conflicts: int

    def clone(self) -> _State:
        return replace(self)

    def count(self, other: PodView, sign: int) -> None:
        # Like upstream, compare names only: a claim of the same name in another namespace counts too.
        names = (claim.name for claim in pod_claims(other) if not claim.ephemeral)
        self.conflicts += sign * sum(name in self.claims for name in names)


class VolumeRestrictions:
    """Rejects nodes where a disk of the pod is in use, and all nodes while its ReadWriteOncePod claim is."""

    name = "VolumeRestrictions"

    def __init__(self, features: Features = DEFAULT_FEATURES) -> None:
        self._once_pod_reason = features.texts.read_write_once_pod

    def skips(self, point: str, pod: PodView) -> bool:
        """Skip pods without claims or disks."""
        return not pod.info.volumes

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry when a pod releases its volumes, or a node or claim is added."""
        return [
            EventToRegister(ClusterEvent(POD, Action.DELETE)),
            EventToRegister(ClusterEvent(NODE, Action.ADD)),
            EventToRegister(ClusterEvent(PERSISTENT_VOLUME_CLAIM, Action.ADD | Action.UPDATE), uses_claim),
        ]

    def pre_filter(self, cycle: Cycle, pod: PodView) -> Status | None:
        """Reject the pod if a claim is missing; skip it if it has no disks or conflicts."""
        if not pod.info.volumes:
            return Status.skip()
        once: set[str] = set()
        for name, ephemeral in pod_claims(pod):
            if ephemeral:
                continue
            claim = get_claim(cycle.objects, pod, name)
            if claim is None:
                return Status.unschedulable(not_found("persistentvolumeclaim", name), resolvable=False)
            if ONCE_POD in claim.spec.access_modes:
                once.add(name)
        volumes = cycle.cluster.volumes
        conflicts = sum(bool(volumes.users(CLAIM, (pod.namespace, name))) for name in sorted(once))
        if not conflicts and not any(use.source in _EXCLUSIVE for use in pod.volume_uses):
            return Status.skip()
        cycle.state[_STATE] = _State(frozenset(once), conflicts)
        return None

    def add_pod(self, cycle: Cycle, pod: PodView, other: PodView, node_name: str) -> Status | None:
        """Count a simulated pod's uses of the same claims."""
        cycle.state[_STATE].count(other, 1)
        return None

    def remove_pod(self, cycle: Cycle, pod: PodView, other: PodView, node_name: str) -> Status | None:
        """Discount a removed pod's uses of the same claims."""
        cycle.state[_STATE].count(other, -1)
        return None

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> dict[str, BoolArray]:
        """Report disk conflicts before claim conflicts; both are resolvable by preemption."""
        taken = _conflicts(pod.volume_uses, nodes)
        result = {DISK_REASON: taken}
        if cycle.state[_STATE].conflicts > 0:
            result[self._once_pod_reason] = ~taken
        return result

    def remedy(self, cycle: Cycle, pod: PodView, node: NodeView) -> list[str]:
        """Report the disks and claims that another pod must release."""
        remedies = [
            f"pods on the node must release the {use.source} disk {use.identity}"
            for use in pod.volume_uses
            if _conflicts([use], node)[0]
        ]
        claims = sorted(cycle.state[_STATE].claims) if cycle.state[_STATE].conflicts > 0 else ()
        return remedies + [f"the pod that uses the {ONCE_POD} claim {name} must end" for name in claims]


def _conflicts(uses: Sequence[VolumeUse], nodes: NodeView) -> BoolArray:
    """Return the nodes where a pod uses a disk in a way that conflicts with ``uses``, bool[n]."""
    volumes: VolumeColumns = nodes.volumes
    held = {
        row
        for use in uses
        if use.source in _EXCLUSIVE
        for detail, rows in volumes.users(use.source, use.identity).items()
        if not _shareable(use.source, use.detail, detail)
        for row in rows
    }
    if not held:
        return np.zeros(len(nodes), dtype=np.bool_)
    return np.isin(nodes.rows, np.fromiter(held, dtype=np.intp, count=len(held)))


def _shareable(source: str, ours: Hashable, theirs: Hashable) -> bool:
    """Return whether two pods may use one disk: only for reading, EBS not at all, RBD also with other monitors."""
    if source == EBS:
        return False
    if source == RBD:
        assert isinstance(ours, tuple) and isinstance(theirs, tuple)
        apart = set(ours[0]).isdisjoint(theirs[0])
        return apart or bool(ours[1] and theirs[1])
    return bool(ours and theirs)
