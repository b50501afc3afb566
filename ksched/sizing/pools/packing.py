"""Schedule the replicas of a snapshot on some nodes with a policy's plugins, and again after a node or zone is lost."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np

from ksched.framework import Framework, TieBreak
from ksched.framework.cache import node_table
from ksched.framework.configure.private_copy import PrivateCopy, active_copy
from ksched.framework.configure.profile import Profile
from ksched.framework.cycle import Cycle
from ksched.framework.decide.invoke import ignoring_division_by_zero
from ksched.framework.decide.verdicts import Rejection
from ksched.framework.listers import Listers
from ksched.objects import Namespace, Node, Quantity, Taint
from ksched.objects.core.namespace import NAMESPACE_NAME_LABEL
from ksched.objects.core.tolerations import NO_SCHEDULE, find_untolerated
from ksched.objects.resources import PODS
from ksched.objects.wellknown import DEFAULT_SCHEDULER, UNREACHABLE_TAINT
from ksched.sizing.pools.claims import ClaimLedger
from ksched.sizing.pools.cluster import Replica, SizedCluster
from ksched.tables import NodeView, PodSelector, PodView
from ksched.tables.affinity_terms import terms_of
from ksched.tables.arrays import IntArray
from ksched.traces.replaying.nodes import CORDON_TAINT

_UNREACHABLE = Taint(key=UNREACHABLE_TAINT, effect=NO_SCHEDULE)
_UNSCHEDULABLE = Taint(key=CORDON_TAINT, effect=NO_SCHEDULE)


class Pending(NamedTuple):
    """A replica without a node, the reasons, and the node or zone whose ``loss`` it follows, if any."""

    replica: Replica
    rejections: tuple[Rejection, ...]
    loss: str | None = None
    blocked_drain: bool = False
    """Whether its budget refused further evictions while it had no node."""
    at_risk: bool = False
    """Whether it found a node in this trial, but might not with another tie-break or order of evictions."""


def needs_queue(profiles: Sequence[Profile]) -> str | None:
    """Name a plugin that decides about jobs or batches, which only a replay can run."""
    points = (profile.points.get(point, ()) for profile in profiles for point in ("jobs", "place"))
    return next((enabled.plugin.name for point in points for enabled in point), None)


class Packing:
    """The placement of some replicas on some nodes. It equals that of a replay in mode snapshot, without preemption.

    Settled replicas stay where they are. In a drain, the other nodes are cordoned, the pods of ``waves`` move, and the
    nodes are emptied and deleted one by one. ``pending`` are the replicas that found no node. A pod that names none of
    the ``profiles`` gets the default one. With ``settled_only``, there are no other nodes and nothing is scheduled.
    """

    def __init__(
        self,
        cluster: SizedCluster,
        profiles: Sequence[Profile],
        nodes: Sequence[Node],
        replicas: Sequence[Replica],
        seed: int,
        tie_break: TieBreak = TieBreak.RANDOM,
        *,
        waves: Sequence[Sequence[Replica]] = (),
        settled_only: bool = False,
    ) -> None:
        self._cluster, self._nodes = cluster, nodes
        self._copy = active_copy() or PrivateCopy()
        self.table = table = node_table(profiles[0].features)
        leaving = cluster.removal_order(nodes) if cluster.drain and not settled_only else []
        for node in (*nodes, *map(cordoned, leaving)):
            table.add_node(node)
            for pod in cluster.daemon_pods[node.name]:
                table.add_pod(pod, node.name)
        for namespace in (obj for obj in cluster.objects if isinstance(obj, Namespace)):
            table.namespaces.put(namespace.name, {**namespace.metadata.labels, NAMESPACE_NAME_LABEL: namespace.name})
        self.objects = objects = Listers(obj for obj in cluster.objects if not isinstance(obj, Namespace))
        self._frameworks: dict[str, Framework] = {}
        order = None
        for profile in profiles:
            framework = Framework(
                uncached(profile), table, seed=seed, tie_break=tie_break, objects=objects, order=order
            )
            framework.explains = False
            framework.expect(cluster.expected)
            order = framework.order  # as in kube-scheduler, profiles share the position of the search
            self._frameworks[profile.scheduler_name] = framework
        self._default = self._frameworks[DEFAULT_SCHEDULER]
        self._replicas = {replica.pod.uid: replica for replica in replicas}
        self._reserved: dict[str, Cycle] = {}
        claims = [(replica.pod, replica.claims) for replica in replicas if replica.claims]
        self._claims = ClaimLedger(objects, self._framework_of, claims)
        for replica in replicas:
            if replica.pod.uid in cluster.settled and replica.node in table.index:
                table.add_pod(replica.pod, replica.node)
                self._claims.hold(replica.claims)
        self.pending: list[Pending] = []
        if settled_only:
            return
        self.pending = self._place([replica for replica in replicas if table.node_of(replica.pod.uid) is None])
        if leaving:
            stranded = [pending for wave in waves for pending in self._move([replica.pod.uid for replica in wave])]
            stranded += [pending for node in leaving for pending in self._drain(node.name)]
            self.pending = stranded + self._place([pending.replica for pending in self.pending])

    def _framework_of(self, pod: PodView) -> Framework:
        return self._frameworks.get(pod.scheduler_name, self._default)

    def _drain(self, node: str) -> list[Pending]:
        """Move a node's replicas, and delete it."""
        table = self.table
        pending = self._move([placed.pod.uid for placed in table.pods_on(node) if placed.pod.uid in self._replicas])
        for placed in table.pods_on(node):
            table.remove_pod(placed.pod.uid)
        table.remove_node(node)
        if any(one.blocked_drain for one in pending):
            return pending
        return self._place([one.replica for one in pending])

    def _move(self, left: Sequence[str]) -> list[Pending]:
        """Evict the replicas with these uids within their budgets, and place the replacements."""
        pending: list[Pending] = []
        while evictable := self._cluster.budgets.evictable(left, (one.replica.pod.uid for one in pending)):
            evicted = [self._evict(uid) for uid in left if uid in evictable]
            left = [uid for uid in left if uid not in evictable]
            pending = self._place([*(one.replica for one in pending), *evicted])
        # A real drain would hang here if any are left. The trial goes on, to see how much else is missing.
        for uid in left:
            self._evict(uid)
        return [one._replace(blocked_drain=bool(left)) for one in pending]

    def _evict(self, uid: str) -> Replica:
        """Remove a replica from its node, and return its replacement."""
        replica = self._replicas[uid]
        self.table.remove_pod(uid)
        self._claims.release(replica.pod)
        return replica.replaced()

    def placement(self) -> dict[str, str]:
        """Return the node of each pod that has one, including those of DaemonSets, by "namespace/name"."""
        return {placed.pod.key: node for node, placed in self.table.pods()}

    def placed_replicas(self) -> list[Replica]:
        """Return the replicas that have a node, each with that node, its pod there and its devices."""
        replicas = []
        for node, placed in self.table.pods():
            if replica := self._replicas.get(placed.pod.uid):
                claims = self._claims.current(placed.pod)
                replicas.append(replica._replace(pod=placed.pod, node=node, claims=claims))
        return replicas

    @ignoring_division_by_zero
    def feasible_rows(self, pod: PodView) -> IntArray:
        """Return the rows of the nodes that pass the filters of a pod's profile."""
        with self._copy.resumed():
            framework = self._framework_of(pod)
            evaluation = framework.evaluation(pod, framework.new_cycle(pod))
            outcome = evaluation.pre_filter()
            if outcome.status is not None:
                return np.zeros(0, dtype=np.intp)
            rows = evaluation.filter().feasible_rows()
        if outcome.node_names is None:
            return rows
        return rows[np.isin(NodeView(self.table).names[rows], list(outcome.node_names))]

    def anchors(self) -> set[str]:
        """Name nodes whose pods others have to be near: one for each pod affinity, and those of shared claims."""
        nodes = NodeView(self.table)
        replicas = self._replicas.values()
        anchors = set()
        for term in {term for replica in replicas for term in terms_of(replica.replaced().pod).required}:
            namespaces = term.selected_namespaces(self.table.namespaces)
            counts = nodes.pods_matching(PodSelector([term.matcher], namespaces, terminating=True))
            if counts.any():
                anchors.add(str(nodes.names[counts.argmax()]))
        users = Counter(claim.key for replica in replicas for claim in replica.claims)
        return anchors | {
            one.node for one in replicas if one.node and any(users[claim.key] > 1 for claim in one.claims)
        }

    @ignoring_division_by_zero
    def _place(self, replicas: Sequence[Replica]) -> list[Pending]:
        """Schedule replicas in the queue's order, and retry those that fail for as long as others succeed."""
        waiting, attempt = sorted(replicas, key=lambda one: self._default.queue_sort_key(one.pod, 0)), 0
        while True:
            attempt += 1
            pending = [failed for replica in waiting if (failed := self._attempt(replica, attempt)) is not None]
            if len(pending) in (0, len(waiting)):
                return pending
            waiting = [one.replica for one in pending]

    def _attempt(self, replica: Replica, attempt: int) -> Pending | None:
        pod = replica.pod
        framework = self._framework_of(pod)
        if (status := framework.pre_enqueue(pod)) is None:
            cycle = framework.new_cycle(pod, attempt=attempt)
            decision = framework.schedule(pod, cycle)
            if decision.node is None:
                return Pending(replica, decision.rejections)
            if (status := framework.reserve(cycle, pod, decision.node)) is None:
                pod.unassume()  # other packings place the same view
                self.table.add_pod(pod, decision.node, cycle.devices)
                self._reserved[pod.uid] = cycle
                self._claims.commit(cycle, pod, decision.node)
                return None
        return Pending(replica, tuple(Rejection(status.plugin, reason, 1, False) for reason in status.reasons))

    def losses(self, domain: str) -> Iterator[Pending]:
        """Yield the replicas that find no other node when each ``node`` or ``zone`` in turn is lost."""
        groups: dict[str, list[Node]] = {}
        for node in self._nodes:
            groups.setdefault(node.name if domain == "node" else self._cluster.zone_of[node.name], []).append(node)
        groups.pop("", None)
        for name, nodes in groups.items():
            loss = f"zone {name}" if domain == "zone" else name
            with self._copy.resumed():
                stranded = self._without(nodes, are_deleted=domain == "zone")
            yield from (one._replace(loss=loss) for one in stranded)

    def _without(self, nodes: Sequence[Node], *, are_deleted: bool) -> list[Pending]:
        """Move the replicas of some nodes elsewhere, and restore everything."""
        table = self.table
        held = [(node.name, placed) for node in nodes for placed in table.pods_on(node.name)]
        displaced = [
            self._replicas[placed.pod.uid].replaced() for _, placed in held if placed.pod.uid in self._replicas
        ]
        if not displaced:
            return []
        for _, placed in held:
            table.remove_pod(placed.pod.uid)
        for node in nodes:
            if are_deleted:
                table.remove_node(node.name)
            else:
                table.update_node(_closed(node, _UNREACHABLE))
        released = [self._claims.release(replica.pod) for replica in displaced]
        pending = self._place(displaced)
        for pod in (replica.pod for replica in displaced):
            if (other := table.node_of(pod.uid)) is not None:
                self._framework_of(pod).unreserve(self._reserved[pod.uid], pod, other)
                table.remove_pod(pod.uid)
                self._claims.release(pod)
        for claims in released:
            self._claims.hold(claims)
        for node in nodes:
            table.add_node(node)
        for name, placed in held:
            table.add_pod(placed.pod, name, placed.devices)
        return pending


def uncached(profile: Profile) -> Profile:
    """Switch off the cache for a user's plugins: only a replay checks their node_local as it goes."""
    own = {plugin.name for plugin in profile.plugins() if not plugin.record.is_shipped}
    return replace(profile, uncached=profile.uncached | own)


def tolerates_cordon(replica: Replica) -> bool:
    """Return whether the scheduler may put a replica on a cordoned node."""
    return find_untolerated([_UNSCHEDULABLE], replica.replaced().pod.tolerations, (NO_SCHEDULE,)) is None


def cordoned(node: Node) -> Node:
    """Return a node as it is during its drain. It takes no pod, not even one that tolerates the cordon."""
    closed = _closed(node, _UNSCHEDULABLE)
    return closed.replaced(spec=closed.spec.replaced(unschedulable=True))


def _closed(node: Node, taint: Taint) -> Node:
    """Return a node that is still listed, so that it counts for spreading, and of no use."""
    status = node.status.replaced(allocatable={**node.status.allocatable, PODS: Quantity(0)})
    return node.replaced(spec=node.spec.replaced(taints=(*node.spec.taints, taint)), status=status)
