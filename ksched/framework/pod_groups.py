"""Pod group membership, and the group types passed to plugins.

Upstream: PodGroupManager and PodGroupState in pkg/scheduler/backend/cache, Placement and PodGroupAssignments in
k8s.io/kube-scheduler/framework.
"""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from ksched.objects import Pod
from ksched.tables import NodeView, PodView

PLACEMENT: Hashable = "placement"
"""Key in ``cycle.state`` of the names of the nodes on which a group is tried just now."""


class GroupName(NamedTuple):
    """A PodGroup; with a ``workload``, the group of that name inside it, and which replica of the group."""

    namespace: str
    name: str
    workload: str = ""
    replica: str = ""

    @classmethod
    def of(cls, pod: Pod | PodView) -> GroupName | None:
        """Return the group that the pod's spec names, None for a pod that is scheduled alone."""
        spec = pod.info.spec if isinstance(pod, PodView) else pod.spec  # a view may have to build its object
        group = spec.scheduling_group
        if group is not None and group.pod_group_name:
            return cls(pod.namespace, group.pod_group_name)
        reference = spec.workload_ref
        if reference is None:
            return None
        replica = reference.pod_group_replica_key or ""
        return cls(pod.namespace, reference.pod_group or "", reference.name or "", replica)


class GroupPods:
    """The pods of one group that have not ended."""

    __slots__ = ("nodes", "pods")

    def __init__(self) -> None:
        self.pods: dict[str, PodView] = {}
        """All of them by uid."""
        self.nodes: dict[str, str] = {}
        """The bound or reserved node of each pod, by uid."""

    def without_node(self) -> list[str]:
        """Return the uids of pods without a node."""
        return [uid for uid in self.pods if uid not in self.nodes]


class PodGroups:
    """The pods of every group. The scheduler reports pods; plugins report reservations."""

    def __init__(self) -> None:
        self._groups: dict[GroupName, GroupPods] = {}

    def pods_of(self, name: GroupName) -> GroupPods:
        """Return a group's pods, which must not be modified."""
        return self._groups.get(name) or GroupPods()

    def put(self, pod: Pod) -> None:
        """Add or update a pod."""
        name = GroupName.of(pod)
        if name is None:
            return
        group = self._groups.setdefault(name, GroupPods())
        view = PodView(pod)
        group.pods[view.uid] = view
        if pod.spec.node_name:
            group.nodes[view.uid] = pod.spec.node_name

    def remove(self, pod: Pod) -> None:
        """Remove a finished or deleted pod."""
        name = GroupName.of(pod)
        group = self._groups.get(name) if name is not None else None
        if name is None or group is None:
            return
        uid = PodView(pod).uid
        group.pods.pop(uid, None)
        group.nodes.pop(uid, None)
        if not group.pods:
            del self._groups[name]

    def reserved(self, pod: PodView, node_name: str) -> None:
        """Record a member's reserved node; "" clears the reservation."""
        name = GroupName.of(pod)
        group = self._groups.get(name) if name is not None else None
        if group is not None and node_name:
            group.nodes[pod.uid] = node_name
        elif group is not None:
            group.nodes.pop(pod.uid, None)


@dataclass(frozen=True, slots=True)
class PodGroupInfo:
    """The group being scheduled (upstream: PodGroupInfo): the ``pods`` that need a node, in the order they are tried.

    ``nodes`` are those of its other pods, by uid. ``needs_post_filter``: a PostFilter plugin acts on groups that lack
    free capacity whatever their priority, so their pods have to be tried.
    """

    name: GroupName
    pods: tuple[PodView, ...]
    nodes: Mapping[str, str]
    needs_post_filter: bool = False


class PlacementProgress(NamedTuple):
    """The numbers of a group's pods that have a node and that remain to be tried."""

    scheduled: int
    remaining: int


@dataclass(frozen=True, slots=True)
class PodGroupAssignments:
    """A way to place a group: ``placement`` is its name, ``nodes`` where it was tried, ``assignments`` uid -> node."""

    placement: str
    nodes: NodeView
    assignments: Mapping[str, str]
