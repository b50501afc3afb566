"""A snapshot of a Kubernetes cluster whose pools can be resized: their nodes, in the order in which they are kept."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import NamedTuple

import numpy as np

from ksched.objects import KubeObject, Node, PodSpec, allocatable_amounts
from ksched.objects.core.tolerations import NO_EXECUTE, NO_SCHEDULE, find_untolerated
from ksched.objects.resources import CPU, MEMORY, PODS
from ksched.runs.source import expected_pods
from ksched.sizing.claims import Claims, RecordedDevices
from ksched.tables import PodView, SpecInfo
from ksched.traces import Trace
from ksched.traces.edit.jobs import random_ranks
from ksched.traces.edit.scaling import free_name
from ksched.traces.kubernetes.recorded import (
    as_recorded,
    daemon_pods,
    daemons,
    origins_of,
    recorded_objects,
    workload_titles,
)
from ksched.traces.nodes import cluster_nodes, node_objects, published_objects, there_at_start
from ksched.traces.pools import NodePools, Row, is_control_plane
from ksched.traces.replay import snapshot_pods
from ksched.traces.trace import column, workload_rows

Sizes = tuple[int, ...]
"""A number of nodes for each pool."""


class Replica(NamedTuple):
    """A pod that needs a node: its ``workload`` in words, its present ``node``, and the pools that could run it."""

    pod: PodView
    workload: str
    node: str | None
    pools: tuple[int, ...]
    claims: Claims = ()
    """Its device claims, with their recorded allocations."""
    devices: Mapping[str, int] = {}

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
        is_fixed: Whether it keeps its size, as the control plane does.
        order: The nodes that it has at each size are the first of these.
        usable: How many of its present nodes are in that order.
        free: The most that any of its nodes offers of each resource, beside its DaemonSet pods.
    """

    name: str
    nodes: list[Node]
    new_nodes: dict[str, Row]
    is_fixed: bool
    order: list[Node] = field(default_factory=list)
    usable: int = 0
    free: Counter[str] = field(default_factory=Counter)


class SizedCluster:
    """The pools, replicas and other objects of a snapshot. With ``drain``, replicas stay on the nodes that are kept."""

    def __init__(self, trace: Trace, *, drain: bool, max_pods: int) -> None:
        self.drain = drain
        self.expected = expected_pods(trace)
        self.objects: list[KubeObject] = [*recorded_objects(trace), *published_objects(trace)]
        self._devices = RecordedDevices(self.objects)
        self.zone_of: dict[str, str] = {}
        self.daemon_pods: dict[str, list[PodView]] = {}
        self.unfit_daemons: dict[str, str] = {}
        """By DaemonSet, a node that it selects and does not fit."""
        self._trace, self._max_pods, self._daemons = trace, max_pods, daemons(trace)
        self._tied: set[str] = set()
        self._cordoned: set[str] = set()
        self._names = set(trace.nodes["name"].to_pylist())
        self.pools = self._pools()
        self.replicas = self._replicas()
        self.keep_first((), ())

    def _pools(self) -> list[Pool]:
        trace, found = self._trace, NodePools(self._trace.tables())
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
            is_fixed = is_control_plane(found.rows[rows[next(iter(zones.values()))[0]]])
            pool = Pool(found.names[number], own, {z: found.new_node(rows[at]) for z, at in zones.items()}, is_fixed)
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
                self.daemon_pods[node.name].append(PodView(as_recorded(self._trace, daemon.row, pod)))

    def free(self, node: Node) -> Counter[str]:
        """Return what a node offers beside its DaemonSet pods."""
        free = Counter(allocatable_amounts(node.status))
        free.update(self._devices.offered[node.name])
        for pod in self.daemon_pods[node.name]:
            free.subtract({**pod.requests, PODS: 1})
        return free

    def _replicas(self) -> list[Replica]:
        trace = self._trace
        titles, workloads, placed = workload_titles(trace), workload_rows(trace), trace.pods["node_id"].to_pylist()
        names = dict(zip(trace.nodes["node_id"].to_pylist(), trace.nodes["name"].to_pylist(), strict=True))
        pool_of = {node.name: number for number, pool in enumerate(self.pools) for node in pool.nodes}
        eligible: dict[SpecInfo, tuple[int, ...]] = {}
        admitted: dict[str, list[int]] = {}
        replicas = []
        for row, pod in snapshot_pods(trace):
            claims: Claims = ()
            if pod.spec.resource_claims:
                pod, claims = self._devices.claims_for(pod, origins_of(trace).metadata(row).get("allocations", {}))
            devices = self._devices.requested(claims)
            view, node = PodView(pod), names.get(placed[row])
            if view.info not in eligible:
                if (key := repr((view.spec.node_selector, view.spec.required_nodes, view.tolerations))) not in admitted:
                    admitted[key] = [at for at, pool in enumerate(self.pools) if _admits(pool, view.spec)]
                asked = Counter({**view.requests, **devices, PODS: 1})
                eligible[view.info] = tuple(at for at in admitted[key] if asked <= self.pools[at].free)
            pools, node = eligible[view.info], node if node in pool_of else None
            if self.drain and node is not None:
                pools = tuple(sorted({*pools, pool_of[node]}))
            replicas.append(Replica(view, titles[workloads[row]], node, pools, claims, devices))
        return replicas

    def shuffled(self, replicas: Sequence[Replica], seed: int) -> list[Replica]:
        """Let the workloads arrive in a random order. Those on nodes that pods name keep their lead."""
        names = list(dict.fromkeys(replica.workload for replica in replicas))
        ranks = dict(zip(names, random_ranks(len(names), seed).tolist(), strict=True))
        return sorted(replicas, key=lambda one: -1 if one.node in self._tied else ranks[one.workload])

    def keep_first(self, required: Iterable[str], preferred: Iterable[str]) -> None:
        """Order each pool's nodes: these and those that pods name, then one of each zone in turn, the fullest first."""
        load, zone_load = defaultdict[str, float](float), defaultdict[str, float](float)
        for replica in self.replicas:
            if replica.node is not None and replica.pools:
                free = self.pools[replica.pools[0]].free
                share = max(replica.requests.get(name, 0) / max(free[name], 1) for name in (CPU, MEMORY, PODS))
                load[replica.node] += share
                if replica.pod.info.volumes or replica.pod.spec.required_nodes or replica.pod.spec.node_selector:
                    zone_load[self.zone_of[replica.node]] += share
        rank = dict.fromkeys([*self._tied, *preferred], 1) | dict.fromkeys(required, 0)
        for pool in self.pools:
            pool.new_nodes = dict(sorted(pool.new_nodes.items(), key=lambda item: -zone_load[item[0]]))
            fullest = sorted(pool.nodes, key=lambda node: (rank.get(node.name, 2), -load[node.name] * self.drain))
            first = [node for node in fullest if node.name in rank or pool.is_fixed]
            others = [node for node in fullest if node.name not in rank and not pool.is_fixed]
            pool.order = self._balanced(first, [node for node in others if node.name not in self._cordoned], pool)
            pool.order += [node for node in others if node.name in self._cordoned and self.drain]
            pool.usable = len(pool.order)

    def _balanced(self, first: list[Node], others: Sequence[Node], pool: Pool) -> list[Node]:
        """Append the other nodes, each time from the zone that has the fewest so far."""
        turns, places = Counter(self.zone_of[node.name] for node in first), {}
        for node in others:
            zone = self.zone_of[node.name]
            turns[zone] += 1
            places[node.name] = turns[zone], list(pool.new_nodes).index(zone)
        return first + sorted(others, key=lambda node: places[node.name])

    def nodes(self, sizes: Sizes) -> list[Node]:
        """List the nodes that the pools have at these sizes. New ones go to the zones that have the fewest."""
        for pool, size in zip(self.pools, sizes, strict=True):
            counts = Counter(self.zone_of[node.name] for node in pool.order) if size > len(pool.order) else Counter()
            while size > len(pool.order):
                zone = min(pool.new_nodes, key=counts.__getitem__)
                counts[zone] += 1
                pool.order.append(self._new_node(pool.new_nodes[zone], zone))
        kept = {node.name: node for pool, size in zip(self.pools, sizes, strict=True) for node in pool.order[:size]}
        return [kept[name] for name in self.zone_of if name in kept]

    def _new_node(self, row: Mapping[str, object], zone: str) -> Node:
        name = free_name(str(row["name"]), "more", self._names)
        node, *beside = node_objects(self._trace, row, name, max_pods=self._max_pods)
        assert isinstance(node, Node)
        self.objects += beside
        self._devices.add_slices(beside)
        self.zone_of[name] = zone
        self._add_daemon_pods([node])
        return node


def _admits(pool: Pool, spec: PodSpec) -> bool:
    """Return whether a pool's labels and taints allow a pod on any of its nodes, apart from their state."""
    taints = [taint for taint in pool.nodes[0].spec.taints if all(taint in node.spec.taints for node in pool.nodes)]
    lasting = [taint for taint in taints if not (taint.key or "").startswith("node.kubernetes.io/")]
    is_tolerated = find_untolerated(lasting, spec.tolerations, (NO_SCHEDULE, NO_EXECUTE)) is None
    return is_tolerated and any(map(spec.selects, pool.nodes))
