"""Find the jobs that the cluster could not run even if it were empty, on the nodes that it has or may get.

A job that could run is never among them.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Hashable, Iterator, Sequence
from itertools import islice
from typing import NamedTuple

import numpy as np

from ksched.framework.jobs.packing import GangPods, Packing, pack
from ksched.objects import PODS, Node, Pod, PodSpec
from ksched.objects.gpu import GPU_MILLI
from ksched.objects.resources import allocatable_amounts, pod_requests
from ksched.runs.builder import AssembledCluster
from ksched.runs.replay_options import claims_gpus
from ksched.runs.source import Source
from ksched.tables import WHOLE, PodView, SpecInfo, compile_spec
from ksched.traces import Trace
from ksched.traces.check.empty_nodes import is_tolerated
from ksched.traces.replaying.pod_metadata import node_limits
from ksched.traces.replaying.replay import Demands
from ksched.traces.replaying.specs import shapes_of
from ksched.traces.trace import Array, column


class Members(NamedTuple):
    """So many ``pods`` of a job that ask for the same amounts, and have the node constraints of ``info``."""

    info: SpecInfo
    asked: tuple[int, ...]
    pods: int


class _Size(NamedTuple):
    """The nodes with the same ``room``, and the number of such machines that could be added, with any labels."""

    room: Array
    nodes: dict[int, Node]
    """By a number, since a name may return."""
    on_offer: int


def _ignored_resources(cluster: AssembledCluster) -> set[str]:
    """Collect the extended resources that the scheduler is told to ignore, such as those of an extender."""
    examples = {name: spec for spec in shapes_of(cluster.setup.trace()).templates() for name in pod_requests(spec)}
    ignored = set()
    for framework in cluster.scheduler.frameworks.values():
        fit = framework.deciding.resource_filter
        for name, spec in examples.items():
            if fit and "/" in name and name not in fit.call("required_resources", PodView(Pod(spec=spec))):
                ignored.add(name)
    return ignored


class PossibleNodes:
    """All nodes that a run has or may get, by their size."""

    def __init__(self, trace: Trace, source: Source, cluster: AssembledCluster) -> None:
        setup = cluster.setup
        assert setup.replay is not None and setup.scheduler is not None
        filters = [{entry.plugin.name for entry in profile.points["filter"]} for profile in setup.scheduler.profiles]
        self._keeps_taints = all("TaintToleration" in names for names in filters)
        self._trace = trace
        self._shapes = shapes_of(trace)
        self._specs = self._shapes.templates()
        requested = {name for spec in self._specs for name in pod_requests(spec)}
        self._resources = [*sorted(requested - _ignored_resources(cluster)), PODS]
        self._known: dict[Hashable, str | None] = {}

        by_room: defaultdict[tuple[int, ...], dict[int, Node]] = defaultdict(dict)
        self._versions: defaultdict[str, list[tuple[int, int, dict[int, Node]]]] = defaultdict(list)
        """By name, the time from which each version of a node holds, its number, and the nodes of its size."""
        for number, (since_ns, node) in enumerate(_nodes_by_time(source, cluster)):
            peers = by_room[self._room(node)]
            peers[number] = node
            self._versions[node.name].append((since_ns, number, peers))
        offered: Counter[tuple[int, ...]] = Counter()
        for node, count in (offer for feature in cluster.features for offer in feature.nodes_on_offer()):
            offered[self._room(node)] += count
        rooms = sorted({*by_room, *offered}, reverse=True)
        self._sizes = [_Size(np.array(room), by_room[room], offered[room]) for room in rooms]

    def remove(self, name: str, now: int) -> bool:
        """Forget a node that has been deleted, unless it returns later. Return whether it was counted."""
        removed = [peers.pop(number, None) for since_ns, number, peers in self._versions[name] if since_ns <= now]
        if any(removed):
            self._known.clear()
        return any(removed)

    def _room(self, node: Node) -> tuple[int, ...]:
        amounts = allocatable_amounts(node.status)
        return tuple(amounts.get(name, 0) for name in self._resources)

    def reasons(self, demands: Demands) -> dict[int, str]:
        """Give the reason for each arrival that is rejected, by its position. A gang is rejected whole."""
        slots = np.ones(len(self._shapes), dtype=np.int64)
        asked = np.column_stack([*map(self._shapes.requests, self._resources[:-1]), slots])

        def members(at: int) -> Members:
            shape = demands.shape.item(at)
            info = compile_spec(self._specs[self._shapes.template.item(shape)])
            return Members(info, tuple(asked[shape].tolist()), demands.size.item(at))

        quorums = column(self._trace.workloads, "gang_min")
        limits = node_limits(self._trace)
        is_gang = quorums[demands.workload] > 1
        jobs: defaultdict[Hashable, list[int]] = defaultdict(list)
        for at in np.flatnonzero(
            (is_gang | self._fit_no_node(asked)[demands.shape]) & demands.may_be_rejected
        ).tolist():
            jobs[demands.workload.item(at) if is_gang[at] else (at,)].append(at)
        reasons: dict[int, str] = {}
        for parts in jobs.values():
            workload = demands.workload.item(parts[0])
            if reason := self.reason(tuple(map(members, parts)), quorums.item(workload), limits.item(workload)):
                reasons |= dict.fromkeys(parts, reason)
        return reasons

    def _fit_no_node(self, asked: Array) -> Array:
        """Mark the shapes for which no node has both the resources and suitable labels and taints."""
        is_unfit = np.ones(len(self._shapes), dtype=np.bool_)
        for size in self._sizes:
            open_shapes = np.flatnonzero(is_unfit)
            if not len(open_shapes):
                break
            fitting = open_shapes[(asked[open_shapes] <= size.room).all(axis=1)]
            templates = self._shapes.template[fitting]
            admitted = [one for one in np.unique(templates).tolist() if self._count(size, self._specs[one], 1)]
            is_unfit[fitting[np.isin(templates, admitted)]] = False
        return is_unfit

    def members(self, info: SpecInfo, pods: int) -> Members:
        """Describe so many pods of a spec."""
        return Members(info, (*(info.requests.get(name, 0) for name in self._resources[:-1]), 1), pods)

    def reason(self, members: tuple[Members, ...], quorum: int, node_limit: int) -> str | None:
        """Return why a job cannot run, given how many of its pods may share a node; None if it may."""
        key = members, quorum, node_limit
        if key not in self._known:
            reason = next(filter(None, map(self._obstacle, members)), None)
            if reason is None and quorum > 1 and self._packing(members, quorum, node_limit).is_impossible:
                reason = "the gang exceeds the empty cluster"
            self._known[key] = reason
        return self._known[key]

    def _count(self, size: _Size, spec: PodSpec, enough: int) -> int:
        """Count the nodes of a size that admit a spec, until there are ``enough``."""
        admitting = (node for node in size.nodes.values() if self._admits(node, spec))
        return size.on_offer + sum(1 for _ in islice(admitting, enough))

    def _admits(self, node: Node, spec: PodSpec) -> bool:
        return spec.selects(node) and (not self._keeps_taints or is_tolerated(spec, node))

    def _packing(self, members: Sequence[Members], quorum: int, node_limit: int) -> Packing:
        requests = np.array([one.asked for one in members])
        counts = np.array([one.pods for one in members])
        quorum = min(quorum, counts.sum())
        specs = [one.info.spec for one in members]
        nodes = [(size.room, admitted) for size in self._sizes for admitted in self._admissions(size, specs, quorum)]
        free, is_admitted = (np.array(part).T for part in zip(*nodes, strict=True))
        gpus = np.zeros((len(members), 2), dtype=np.int64)
        if GPU_MILLI in self._resources:
            resource = self._resources.index(GPU_MILLI)
            milli = requests[:, resource]
            gpus = np.column_stack([np.minimum(milli, WHOLE), -(-milli // WHOLE)])
            devices = free[resource] // WHOLE
            free = np.vstack([free, WHOLE * (np.arange(devices.max())[:, None] < devices)])
        limits = np.full(len(nodes), node_limit or quorum)
        return pack(GangPods(requests, gpus, counts, is_admitted * quorum), quorum, free, limits)

    def _admissions(self, size: _Size, specs: list[PodSpec], enough: int) -> Iterator[list[bool]]:
        """Yield whether each spec is admitted, for the nodes of a size, until each spec has ``enough``."""
        yield from [[True] * len(specs)] * min(size.on_offer, enough)
        found = np.zeros(len(specs), dtype=np.int64)
        for node in size.nodes.values():
            admitted = [self._admits(node, spec) for spec in specs]
            yield admitted
            found += admitted
            if found.min() >= enough:
                return

    def _obstacle(self, members: Members) -> str | None:
        """Name what keeps a pod from most of the nodes that it may use, in the scheduler's words; None if one fits."""
        spec = members.info.spec
        asked = np.array(members.asked)
        if any((asked <= size.room).all() and self._count(size, spec, 1) for size in self._sizes):
            return None
        lacking = np.zeros(len(self._resources), dtype=np.int64)
        for size in self._sizes:
            lacking += (asked > size.room) * self._count(size, spec, len(size.nodes))
        if lacking.any():
            resource = self._resources[lacking.argmax()]
            return "Too many pods" if resource == PODS else f"Insufficient {resource}"
        nodes = [node for size in self._sizes for node in size.nodes.values()]
        if not nodes:
            return "no node"
        if any(map(spec.selects, nodes)):
            return "node(s) had untolerated taint(s)"
        return "node(s) didn't match Pod's node affinity/selector"


def _nodes_by_time(source: Source, cluster: AssembledCluster) -> Iterator[tuple[int, Node]]:
    """Yield each version of the trace's nodes, with the time from which it holds (ns)."""
    assert cluster.setup.replay is not None
    if claims_gpus(cluster.setup.replay):  # the source's nodes have their GPUs as devices
        joins = {obj.name: change.time_ns for change in source.node_changes for obj in change.objects}
        yield from ((joins.get(node.name, 0), node) for node in cluster.setup.nodes())
        return
    yield from ((0, node) for node in source.nodes())
    for change in source.node_changes:
        if change.action in ("join", "change"):  # the others repeat a version, which would count as a further node
            yield from ((change.time_ns, obj) for obj in change.objects if isinstance(obj, Node))
