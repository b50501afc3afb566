"""The pods and the status of each DaemonSet by node, recomputed only for the nodes that an event concerns."""

from __future__ import annotations

import itertools
from collections.abc import Iterable

from ksched.cluster.controllers.apps.daemon_pods import age, is_updated, target
from ksched.cluster.controllers.common.context import Context
from ksched.cluster.controllers.common.pods import available_in, is_active, is_finished
from ksched.objects.apis.apps import DaemonSet
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.daemons import DaemonNodes
from ksched.objects.machinery.selectors import LabelSelectorMatcher

_COUNTERS = (
    "desired_number_scheduled",
    "current_number_scheduled",
    "number_misscheduled",
    "number_ready",
    "updated_number_scheduled",
    "number_available",
    "number_unavailable",
)


class Census:
    """One DaemonSet's pods on the informer's nodes. :meth:`refresh` brings the sets of nodes and ``counts`` up to date.

    Attributes:
        disputed: The UIDs of the pods that the DaemonSet has to adopt or release.
        wanted: The nodes that should have a pod.
        unsettled: The nodes on which a pod may have to be created or deleted, including nodes that are gone.
        outdated: The nodes with a pod of an old template that is not terminating.
        counts: The counters of the DaemonSet's status.
    """

    def __init__(self, context: Context, daemon_set: DaemonSet, pods: Iterable[Pod]) -> None:
        self.disputed: set[str | None] = set()
        self.wanted: set[str] = set()
        self.unsettled: set[str] = set()
        self.outdated: set[str] = set()
        self.counts = dict.fromkeys(_COUNTERS, 0)
        self._nodes = context.informer(Node)
        self._clock = context.clock
        self._set = daemon_set
        self._digest = ""
        self._selector = LabelSelectorMatcher(daemon_set.spec.selector)  # which is immutable
        self._pods: dict[str, dict[str | None, Pod]] = {}
        self._targets: dict[str | None, str] = {}
        self._ranks: dict[str | None, int] = {}
        self._next_rank = itertools.count()
        self._eligibility: dict[str, tuple[bool, bool]] = {}
        self._counted: dict[str, list[str]] = {}
        """The counters that include each node."""
        self._changed: set[str] = set()
        for pod in pods:
            self.put(pod)

    def put(self, pod: Pod) -> None:
        """Add or update a pod that the DaemonSet controls, or that has no controller."""
        meta = pod.metadata
        self.disputed.discard(meta.uid)
        is_selected = self._selector.matches(meta.labels)
        if meta.controller is None:
            if is_selected and meta.deletion_timestamp is None and pod.namespace == self._set.namespace:
                self.disputed.add(meta.uid)
            return
        if not is_selected:
            self.disputed.add(meta.uid)
        self._ranks.setdefault(meta.uid, next(self._next_rank))
        node = target(pod)
        if node != self._targets.get(meta.uid):
            self._vacate(meta.uid)
        if node is not None:
            self._targets[meta.uid] = node
            self._pods.setdefault(node, {})[meta.uid] = pod
            self._changed.add(node)

    def drop(self, pod: Pod) -> None:
        """Remove a pod."""
        uid = pod.metadata.uid
        self.disputed.discard(uid)
        self._ranks.pop(uid, None)
        self._vacate(uid)

    def _vacate(self, uid: str | None) -> None:
        node = self._targets.pop(uid, None)
        if node is not None:
            del self._pods[node][uid]
            self._changed.add(node)
            if not self._pods[node]:
                del self._pods[node]

    def node_changed(self, node: str) -> None:
        """Note that a node joined, left, or has other labels or taints."""
        self._eligibility.pop(node, None)
        self._changed.add(node)

    def is_bound_to(self, node: str) -> bool:
        """Return whether one of the pods is bound to a node."""
        return any(pod.spec.node_name for pod in self._pods.get(node, {}).values())

    def pods_on(self, node: str) -> list[Pod]:
        """List the pods for a node, without finished pods that are being deleted."""
        pods = self._pods.get(node, {}).values()
        return [pod for pod in pods if pod.metadata.deletion_timestamp is None or not is_finished(pod)]

    def by_node(self) -> dict[str, list[Pod]]:
        """Return the pods of all nodes that have or want one, in the order of the nodes' names."""
        names = self.wanted.union(filter(self.pods_on, self._pods))
        return {name: self.pods_on(name) for name in sorted(names)}

    def stranded(self) -> list[Pod]:
        """List the pods that wait for a node that is gone, in the order in which they were observed."""
        groups = [self.pods_on(name) for name in self.unsettled if self._nodes.get(None, name) is None]
        groups.sort(key=lambda pods: self._ranks[pods[0].metadata.uid])
        return [pod for pods in groups for pod in pods if not pod.spec.node_name]

    def eligibility(self, node: Node) -> tuple[bool, bool]:
        """Return whether a node should get a pod, and whether an existing pod may stay."""
        name = node.name
        if name not in self._eligibility:
            self._eligibility[name] = DaemonNodes(self._set.spec.template.spec).on(node)
        return self._eligibility[name]

    def refresh(self, daemon_set: DaemonSet, digest: str) -> None:
        """Recount the nodes that changed, or all of them if the DaemonSet did."""
        if (digest, *_settings(daemon_set)) != (self._digest, *_settings(self._set)):
            self._eligibility.clear()
            self._changed.update(self._pods, (name for _, name in self._nodes.store))
        self._set = daemon_set
        self._digest = digest
        changed = self._changed
        self._changed = set()
        for name in changed:
            self._recount(name)

    def _recount(self, name: str) -> None:
        for counter in self._counted.pop(name, ()):
            self.counts[counter] -= 1
        for names in (self.wanted, self.unsettled, self.outdated):
            names.discard(name)
        pods = self.pods_on(name)
        for pod in pods:
            if pod.metadata.deletion_timestamp is None and not is_updated(self._set, pod, self._digest):
                self.outdated.add(name)
        node = self._nodes.get(None, name)
        if node is None:
            if any(not pod.spec.node_name for pod in pods):
                self.unsettled.add(name)
            return
        is_wanted, may_stay = self.eligibility(node)
        keeps_its_pod = may_stay and len(pods) == 1 and is_active(pods[0])
        if (pods or is_wanted) and not keeps_its_pod:
            self.unsettled.add(name)
        if is_wanted:
            self.wanted.add(name)
            self._counted[name] = self._counters_of_wanted(name, pods)
        elif pods:
            self._counted[name] = ["number_misscheduled"]
        for counter in self._counted.get(name, ()):
            self.counts[counter] += 1

    def _counters_of_wanted(self, name: str, pods: list[Pod]) -> list[str]:
        """List the counters that include a node which should have a pod. Of several pods, the oldest counts."""
        if not pods:
            return ["desired_number_scheduled", "number_unavailable"]
        counters = ["desired_number_scheduled", "current_number_scheduled"]
        pod = min(pods, key=age)
        if is_updated(self._set, pod, self._digest):
            counters.append("updated_number_scheduled")
        wait = available_in(pod, self._set.spec.min_ready_seconds or 0, self._clock)
        if wait is not None:
            counters.append("number_ready")
        if wait:  # it becomes available without an event
            self._changed.add(name)
        counters.append("number_available" if wait == 0 else "number_unavailable")
        return counters


def _settings(daemon_set: DaemonSet) -> tuple[object, ...]:
    return daemon_set.spec, daemon_set.metadata.annotations


class Censuses:
    """Passes the informers' events to the census of each DaemonSet."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._dependents = context.dependents(Pod)
        self._nodes = context.informer(Node)
        self._by_uid: dict[str | None, Census] = {}
        self._node_ranks: dict[str, int] = {}
        self._next_rank = itertools.count()
        context.informer(Pod).add_handler(self._pod_added, self._pod_updated, self._pod_deleted)
        context.informer(DaemonSet).add_handler(on_delete=self._forget)

    def of(self, daemon_set: DaemonSet) -> Census:
        """Return a DaemonSet's census, which begins on first use."""
        uid = daemon_set.metadata.uid
        if uid not in self._by_uid:
            pods = self._dependents.of(uid or "") + self._dependents.orphans(daemon_set.namespace)
            self._by_uid[uid] = Census(self._context, daemon_set, pods)
        return self._by_uid[uid]

    def nodes_named(self, names: Iterable[str]) -> list[Node]:
        """Look up those of some nodes that exist, in the informer's order."""
        ranks = self._node_ranks
        existing = [name for name in names if name in ranks]
        return [self._nodes.store["", name] for name in sorted(existing, key=ranks.__getitem__)]

    def node_changed(self, node: Node) -> None:
        """Note that a node joined, left, or has other labels or taints."""
        name = node.name
        if self._nodes.get(None, name) is None:
            del self._node_ranks[name]
        else:
            self._node_ranks.setdefault(name, next(self._next_rank))
        for census in self._by_uid.values():
            census.node_changed(name)

    def _forget(self, daemon_set: DaemonSet) -> None:
        self._by_uid.pop(daemon_set.metadata.uid, None)

    def _concerned(self, pod: Pod) -> Iterable[Census]:
        owner = pod.metadata.controller
        if owner is None:
            return self._by_uid.values()
        if owner.uid in self._by_uid:
            return [self._by_uid[owner.uid]]
        return ()

    def _pod_added(self, pod: Pod) -> None:
        for census in self._concerned(pod):
            census.put(pod)

    def _pod_updated(self, old: Pod, new: Pod) -> None:
        if old.metadata.owner_references is not new.metadata.owner_references:
            self._pod_deleted(old)
        self._pod_added(new)

    def _pod_deleted(self, pod: Pod) -> None:
        for census in self._concerned(pod):
            census.drop(pod)
