"""A snapshot of a Kubernetes cluster whose pools can be resized: their nodes, in the order in which they are kept."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Container, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import NamedTuple

import numpy as np

from ksched.features.freed_nodes.reasons import CONTROL_PLANE, Reason
from ksched.features.freed_nodes.replacements import replacements_of
from ksched.features.freed_nodes.staying import StayRules
from ksched.objects import Job, KubeObject, Node, Pod, allocatable_amounts
from ksched.objects.gpu import GPU_RESOURCES
from ksched.objects.resources import CPU, MEMORY, PODS
from ksched.objects.wellknown import HOSTNAME_LABEL, ZONE_LABEL
from ksched.runs.source import expected_pods
from ksched.sizing.pools.budgets import Budgets
from ksched.sizing.pools.claims import DEVICES, Claims, RecordedDevices
from ksched.sizing.pools.platforms import Platforms, admits
from ksched.tables import PodView, SpecInfo
from ksched.traces import Trace
from ksched.traces.edit.jobs import random_ranks
from ksched.traces.edit.scaling import free_name
from ksched.traces.kubernetes.recorded import (
    as_recorded,
    daemon_pods,
    daemons,
    origins_of,
    recorded_nodes,
    recorded_objects,
    workload_titles,
)
from ksched.traces.pools import NodePools, Row, is_cordoned, lasting_taints, pool_label
from ksched.traces.replaying.nodes import cluster_nodes, node_objects, published_objects, there_at_start
from ksched.traces.replaying.replay import snapshot_pods
from ksched.traces.trace import column, workload_rows

Sizes = tuple[int, ...]
"""A number of nodes for each pool."""
BUDGET = "budget"
IMMOVABLE = "immovable"
"""Reasons to stay that no option overrides, since the drain would not finish or a pod would find no node."""


class Replica(NamedTuple):
    """A pod that needs a node: its ``workload`` in words, its present ``node``, and the pools that could run it."""

    pod: PodView
    workload: str
    node: str | None
    pools: tuple[int, ...]
    claims: Claims = ()
    """Its device claims, with their recorded allocations."""
    devices: Mapping[str, int] = {}
    replacement: PodView | None = None
    """The pod that its controller would create, under the same name, if that differs."""

    def replaced(self) -> Replica:
        """Return the replica as it returns after an eviction, or after the loss of its node."""
        if self.replacement is None:
            return self
        return self._replace(pod=self.replacement, replacement=None)

    @property
    def is_of_job(self) -> bool:
        """Whether its controller is a Job, so that it ends by itself."""
        owner = self.pod.pod.metadata.controller
        return owner is not None and owner.kind == Job.KIND

    @property
    def requests(self) -> dict[str, int]:
        """Its requests, including its pod slot and its claimed devices."""
        return {**self.pod.requests, **self.devices, PODS: 1}


@dataclass(eq=False)
class Pool:
    """One pool.

    Attributes:
        nodes: The nodes that it has now.
        new_nodes: By zone, the row of a node that is added there.
        is_fixed: Whether it must not grow, like a control plane beside workers.
        order: The nodes that it has at each size are the first of these.
        usable: How many of its present nodes are in that order.
        free: The most that any of its nodes offers of each resource, beside its DaemonSet pods.
    """

    name: str
    nodes: list[Node]
    new_nodes: dict[str, Row]
    is_fixed: bool = False
    order: list[Node] = field(default_factory=list)
    usable: int = 0
    free: Counter[str] = field(default_factory=Counter)

    @property
    def is_retired(self) -> bool:
        """Whether all its nodes are cordoned or unready, as during a migration to another pool."""
        return all(map(is_cordoned, self.nodes))

    @property
    def has_devices(self) -> bool:
        """Whether its nodes have GPUs or other devices."""
        return any(name in GPU_RESOURCES or name.startswith(DEVICES) for name in +self.free)


class SizedCluster:
    """The pools, replicas and other objects of a snapshot. ``keep`` and ``release`` are those of :class:`StayRules`.

    Attributes:
        reasons: Why each node stays that the current search may not remove.
        settled: The uids of the replicas that stay on their node if it is kept; with ``drain``, all.
        replacements: What the controllers do after an eviction.
    """

    def __init__(
        self, trace: Trace, *, drain: bool, max_pods: int, keep: Collection[str] = (), release: Collection[str] = ()
    ) -> None:
        self.drain = drain
        self.expected = expected_pods(trace)
        self.objects: list[KubeObject] = [*recorded_objects(trace), *published_objects(trace)]
        self._devices = RecordedDevices(self.objects)
        self.zone_of: dict[str, str] = {}
        self.daemon_pods: dict[str, list[PodView]] = {}
        self.unfit_daemons: dict[str, str] = {}
        """By DaemonSet, a node that it selects and does not fit."""
        self.trace = trace
        self._max_pods = max_pods
        self._daemons = daemons(trace)
        self._tied: set[str] = set()
        self._cordoned: set[str] = set()
        self._names = set(trace.nodes["name"].to_pylist())
        self._new_nodes: defaultdict[tuple[str, str], list[Node]] = defaultdict(list)
        """By pool and zone. All searches use the same ones, so that no name depends on an earlier search."""
        self._admitting: dict[str, list[int]] = {}
        self._eligible: dict[SpecInfo, set[int]] = {}
        self.pools = self._pools()
        self.present = {node.name: node for pool in self.pools for node in pool.nodes}
        self.pool_of = {node.name: pool.name for pool in self.pools for node in pool.nodes}
        self.platforms = Platforms([pool.nodes for pool in self.pools])
        self.replacements = replacements_of(trace)
        pods = snapshot_pods(trace)
        self.rules = StayRules(trace, list(self.present.values()), self.pool_of, pods, keep, release)
        self.replicas = self._replicas(pods)
        self.residents: dict[str, list[Replica]] = {name: [] for name in self.present}
        for replica in self.replicas:
            if replica.node is not None:
                self.residents[replica.node].append(replica)
        placed = {replica.pod.uid for replica in self.replicas if replica.node is not None}
        self.budgets = Budgets(self.objects if drain else (), [replica.pod for replica in self.replicas], placed)
        self._domain_keys = sorted(_domain_keys(map(Replica.replaced, self.replicas)) - {HOSTNAME_LABEL, ZONE_LABEL})
        self.reset()
        self._fix_control_plane()

    def reset(self) -> None:
        """Forget what the search for another policy has decided."""
        used = {number for replica in self.replicas for number in replica.pools}
        idle = [node.name for number, pool in enumerate(self.pools) if number not in used for node in pool.nodes]
        self.reasons = self.rules.reasons(idle)
        staying = self.rules.staying_pods()
        self.settled = {replica.pod.uid for replica in self.replicas if self.drain or replica.pod.key in staying}
        for replica in self.replicas:
            if replica.node is not None and (refusal := self.budgets.refusals.get(replica.pod.uid)):
                self.reasons.setdefault(replica.node, Reason(BUDGET, refusal))
        self.order_nodes(())

    def _fix_control_plane(self) -> None:
        """Let the control plane grow only if it is all that the cluster has, and takes any pod."""
        servers = {name for name, reason in self.reasons.items() if reason.rule == CONTROL_PLANE}
        for pool in self.pools:
            is_set_aside = len(servers) < len(self.present) or bool(lasting_taints(pool.nodes[0]))
            pool.is_fixed = is_set_aside and all(node.name in servers for node in pool.nodes)

    def is_pinned(self, replica: Replica) -> bool:
        """Return whether a replica stays on its node in every trial."""
        return replica.pod.uid in self.settled and replica.node in self.reasons

    def breaks_rules(self, replica: Replica) -> bool:
        """Return whether a replica may remain on a node that the scheduler would not give it."""
        return replica.pod.uid in self.settled and replica.pod.key in self.rules.rejected

    def _pools(self) -> list[Pool]:
        trace, found = self.trace, NodePools(self.trace.tables())
        rows = np.repeat(np.arange(len(found.pool)), column(trace.nodes, "count") * there_at_start(trace))
        nodes = cluster_nodes(trace, max_pods=self._max_pods)
        self._add_daemon_pods(nodes)
        members: dict[int, dict[str, list[int]]] = {}
        for position, (node, row) in enumerate(zip(nodes, rows.tolist(), strict=True)):
            members.setdefault(found.pool.item(row), {}).setdefault(found.zones[row], []).append(position)
            self.zone_of[node.name] = found.zones[row]
            self._tied |= {node.name} if found.is_tied[row] else set()
            self._cordoned |= {node.name} if found.is_cordoned[row] else set()
        pools = []
        for number, zones in members.items():
            own = [nodes[position] for position in sorted(chain.from_iterable(zones.values()))]
            pool = Pool(found.names[number], own, {z: found.new_node(rows[at]) for z, at in zones.items()})
            for node in own:
                pool.free |= self.free(node)
            pools.append(pool)
        return pools

    def _add_daemon_pods(self, nodes: Sequence[Node]) -> None:
        self.daemon_pods |= {node.name: [] for node in nodes}
        for daemon, node, pod in daemon_pods(self._daemons, nodes):
            if pod is None:
                self.unfit_daemons.setdefault(daemon.daemon_set.key, node.name)
            else:
                self.daemon_pods[node.name].append(PodView(as_recorded(self.trace, daemon.row, pod)))

    def free(self, node: Node) -> Counter[str]:
        """Return what a node offers beside its DaemonSet pods."""
        free = Counter(allocatable_amounts(node.status))
        free.update(self._devices.offered[node.name])
        for pod in self.daemon_pods[node.name]:
            free.subtract({**pod.requests, PODS: 1})
        return free

    def _replicas(self, pods: Sequence[tuple[int, Pod]]) -> list[Replica]:
        trace = self.trace
        titles = workload_titles(trace)
        workloads = workload_rows(trace)
        nodes = recorded_nodes(trace)
        pool_of = {node.name: number for number, pool in enumerate(self.pools) for node in pool.nodes}
        staying = self.rules.staying_pods()
        replicas = []
        for row, pod in pods:
            title = titles[workloads[row]]
            node = self.present.get(nodes[row] or "")
            claims: Claims = ()
            if pod.spec.resource_claims:
                pod, claims = self._devices.claims_for(pod, origins_of(trace).metadata(row).get("allocations", {}))
            devices = self._devices.requested(claims)
            view = PodView(self.platforms.confined(pod, node, title))
            pools = self._eligible_pools(view, devices)
            replacement = None
            if created := self.replacements.pods.get(pod.key):
                replacement = PodView(self.platforms.confined(created.replaced(status=pod.status), node, title))
                pools = pools | self._eligible_pools(replacement, devices)
            if node is not None and (self.drain or pod.key in staying):
                pools = pools | {pool_of[node.name]}
            name = None if node is None else node.name
            replicas.append(Replica(view, title, name, tuple(sorted(pools)), claims, devices, replacement))
        return replicas

    def _eligible_pools(self, pod: PodView, devices: Mapping[str, int]) -> set[int]:
        if pod.info not in self._eligible:
            key = repr((pod.spec.node_selector, pod.spec.required_nodes, pod.tolerations))
            if key not in self._admitting:
                self._admitting[key] = [at for at, pool in enumerate(self.pools) if admits(pool.nodes, pod.spec)]
            asked = Counter({**pod.requests, **devices, PODS: 1})
            self._eligible[pod.info] = {at for at in self._admitting[key] if asked <= self.pools[at].free}
        return self._eligible[pod.info]

    def shuffled(self, replicas: Sequence[Replica], seed: int) -> list[Replica]:
        """Let the workloads arrive in a random order. Those on nodes that pods name keep their lead."""
        names = list(dict.fromkeys(replica.workload for replica in replicas))
        ranks = dict(zip(names, random_ranks(len(names), seed).tolist(), strict=True))
        return sorted(replicas, key=lambda one: -1 if one.node in self._tied else ranks[one.workload])

    def order_nodes(self, preferred: Iterable[str]) -> None:
        """Order each pool's nodes: those that stay, then these and those that pods name, then each zone in turn.

        A cordoned node is left out unless it has to stay.
        """
        load, zone_load = defaultdict[str, float](float), defaultdict[str, float](float)
        for replica in self.replicas:
            if replica.node is not None and replica.pools:
                free = self.pools[replica.pools[0]].free
                share = max(replica.requests.get(name, 0) / max(free[name], 1) for name in (CPU, MEMORY, PODS))
                load[replica.node] += share * (replica.pod.uid in self.settled)
                if replica.pod.info.volumes or replica.pod.spec.required_nodes or replica.pod.spec.node_selector:
                    zone_load[self.zone_of[replica.node]] += share
        rank = dict.fromkeys({*self._tied, *preferred} - self._cordoned, 1) | dict.fromkeys(self.reasons, 0)
        for pool in self.pools:
            zones = sorted(pool.new_nodes, key=lambda zone: (-zone_load[zone], zone))
            pool.new_nodes = {zone: pool.new_nodes[zone] for zone in zones}
            fullest = sorted((node.name for node in pool.nodes), key=lambda name: (rank.get(name, 2), -load[name]))
            first = [name for name in fullest if name in rank]
            others = [name for name in fullest if name not in rank and name not in self._cordoned]
            others = in_turn(others, self._domain, first)
            others.sort(key=lambda name: zones.index(self.zone_of[name]))
            pool.order = [self.present[name] for name in first + in_turn(others, self.zone_of.__getitem__, first)]
            pool.usable = len(pool.order)

    def _domain(self, name: str) -> Hashable:
        """Return a node's rack, or whatever else pods have to spread over."""
        return tuple(self.present[name].metadata.labels.get(key) for key in self._domain_keys)

    def choose(self, names: Container[str]) -> Sizes:
        """Put these nodes first in their pools, and return the sizes that select them."""
        for pool in self.pools:
            ordered = {node.name for node in pool.order}  # it lacks cordoned nodes
            pool.order += [node for node in pool.nodes if node.name in names and node.name not in ordered]
            pool.order.sort(key=lambda node: node.name not in names)
        return tuple(sum(node.name in names for node in pool.order) for pool in self.pools)

    def families(self, group: Iterable[int]) -> list[list[int]]:
        """Group the pools that share their zones: the instance types of one pool, or equal pools of one zone each."""
        by_label: defaultdict[Hashable, list[int]] = defaultdict(list)
        by_size: defaultdict[Hashable, list[int]] = defaultdict(list)
        for number in group:
            pool = self.pools[number]
            purpose = (repr(lasting_taints(pool.nodes[0])), pool.has_devices)
            by_label[pool_label(pool.nodes[0].metadata.labels), purpose].append(number)
            if len(pool.new_nodes) == 1 and not pool.is_fixed:
                by_size[allocatable_amounts(pool.nodes[0].status)[CPU], purpose].append(number)
        families = [family for family in by_label.values() if len(family) > 1]
        taken = set(chain.from_iterable(families))
        families += [[number for number in family if number not in taken] for family in by_size.values()]
        return [family for family in families if len(family) > 1]

    def leaving(self, kept: Sequence[Node]) -> list[str]:
        """List the nodes that go without a new one in their pool, those first that are best to keep after all."""
        names = {node.name for node in kept}
        leaving = []
        for pool in sorted(self.pools, key=lambda pool: pool.has_devices):
            if not any(node.name in names and node.name not in self.present for node in pool.order):
                gone = (node.name for node in pool.nodes if node.name not in names)
                leaving += sorted(gone, key=lambda name: -len(self.residents[name]))
        return leaving

    def removal_order(self, kept: Iterable[Node]) -> list[Node]:
        """List the nodes that go, the emptiest first: an empty one that is still listed blocks a hard spread."""
        names = self.present.keys() - {node.name for node in kept}
        return [self.present[name] for name in sorted(names, key=lambda name: (len(self.residents[name]), name))]

    def nodes(self, sizes: Sizes) -> list[Node]:
        """List the nodes that the pools have at these sizes. New ones go to the zones that have the fewest."""
        for pool, size in zip(self.pools, sizes, strict=True):
            if size > len(pool.order):
                self.extend(pool, size)
        kept = {node.name: node for pool, size in zip(self.pools, sizes, strict=True) for node in pool.order[:size]}
        present = [kept[name] for name in self.zone_of if name in kept and name in self.present]
        return present + [kept[name] for name in sorted(kept.keys() - self.present.keys())]

    def extend(self, pool: Pool, size: int) -> None:
        """Append new nodes to a pool's order until it has this size."""
        counts = Counter(self.zone_of[node.name] for node in pool.order)
        added = Counter(self.zone_of[node.name] for node in pool.order if node.name not in self.present)
        while size > len(pool.order):
            zone = min(pool.new_nodes, key=counts.__getitem__)
            created = self._new_nodes[pool.name, zone]
            if added[zone] == len(created):
                created.append(self._new_node(pool.new_nodes[zone], zone))
                self.pool_of[created[-1].name] = pool.name
            pool.order.append(created[added[zone]])
            counts[zone] += 1
            added[zone] += 1

    def _new_node(self, row: Mapping[str, object], zone: str) -> Node:
        name = free_name(str(row["name"]), "more", self._names)
        node, *beside = node_objects(self.trace, row, name, max_pods=self._max_pods)
        assert isinstance(node, Node)
        self.objects += beside
        self._devices.add_slices(beside)
        self.zone_of[name] = zone
        self._add_daemon_pods([node])
        return node


def in_turn(names: Sequence[str], domain_of: Callable[[str], Hashable], earlier: Iterable[str]) -> list[str]:
    """Order nodes so that each comes from the domain that has the fewest so far, counting ``earlier`` ones."""
    counts = Counter(map(domain_of, earlier))
    turns = {}
    for name in names:
        counts[domain_of(name)] += 1
        turns[name] = counts[domain_of(name)]
    return sorted(names, key=turns.__getitem__)


def _domain_keys(replicas: Iterable[Replica]) -> set[str]:
    """Collect the topology keys of required anti-affinity and of spread constraints."""
    keys = set()
    for spec in {id(replica.pod.spec): replica.pod.spec for replica in replicas}.values():
        keys |= {rule.topology_key or "" for rule in spec.topology_spread_constraints}
        if spec.affinity and (rules := spec.affinity.pod_anti_affinity):
            keys |= {term.topology_key or "" for term in rules.required_during_scheduling_ignored_during_execution}
    return keys
