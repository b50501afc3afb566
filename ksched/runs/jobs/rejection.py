"""Find the jobs that the cluster could not run even if it were empty. They are rejected when they are submitted.

Every test is a necessary condition, so a job that could run is never rejected.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from itertools import islice
from typing import NamedTuple

import numpy as np

from ksched.common.accounting.states import REJECTED
from ksched.framework.jobs.packing import pack
from ksched.objects import PODS, Node, Pod, PodSpec
from ksched.objects.gpu import GPU_MILLI, MILLI_PER_GPU
from ksched.objects.resources import allocatable_amounts, pod_requests
from ksched.runs.builder import AssembledCluster
from ksched.runs.replay_options import claims_gpus
from ksched.runs.source import Source
from ksched.tables import PodView
from ksched.traces import Trace
from ksched.traces.check.empty_nodes import is_tolerated
from ksched.traces.replaying.pod_metadata import node_limits
from ksched.traces.replaying.replay import Demands
from ksched.traces.replaying.specs import shapes_of
from ksched.traces.trace import Array, column


class _Size(NamedTuple):
    """The nodes with the same ``room``, and the number of such machines that could be added, with any labels."""

    room: Array
    nodes: list[Node]
    on_offer: int


def without_rejected(source: Source, cluster: AssembledCluster) -> Source:
    """Move the arrivals that can never run from a timed replay to ``Source.rejected``."""
    setup = cluster.setup
    replay = source.replay
    assert replay is not None and setup.replay is not None and setup.scheduler is not None
    if setup.replay.get("unfit_jobs") == "wait":
        return source
    if setup.scheduler.sets_requests:  # the requests that count are not yet known
        return source
    demands = replay.demands()
    if demands is None:
        return source

    if claims_gpus(setup.replay):  # the source's nodes have their GPUs as devices
        nodes = list(setup.nodes())
    else:
        nodes = source.nodes()
        nodes += [obj for change in source.node_changes for obj in change.objects if isinstance(obj, Node)]
    on_offer = [offer for feature in cluster.features for offer in feature.nodes_on_offer()]
    filters = [{entry.plugin.name for entry in profile.points["filter"]} for profile in setup.scheduler.profiles]
    keeps_taints = all("TaintToleration" in names for names in filters)
    reasons = _EmptyCluster(demands.trace, nodes, on_offer, _ignored_resources(cluster), keeps_taints).reasons(demands)
    if not reasons:
        return source
    rejected = tuple((replay.part(slice(at, at + 1))[0], f"{REJECTED}: {reasons[at]}") for at in sorted(reasons))
    return source._replace(replay=replay.without(reasons), rejected=rejected)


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


class _EmptyCluster:
    """All nodes that a run may have at some time, by their size."""

    def __init__(
        self,
        trace: Trace,
        nodes: Iterable[Node],
        on_offer: Iterable[tuple[Node, int]],
        ignored: set[str],
        keeps_taints: bool,
    ) -> None:
        self._keeps_taints = keeps_taints
        self._trace = trace
        self._shapes = shapes_of(trace)
        self._specs = self._shapes.templates()
        requested = sorted({name for spec in self._specs for name in pod_requests(spec)} - ignored)
        self._resources = [*requested, PODS]
        slots = np.ones(len(self._shapes), dtype=np.int64)
        self._asked = np.column_stack([*map(self._shapes.requests, requested), slots])
        """By shape and resource."""

        by_room: defaultdict[tuple[int, ...], list[Node]] = defaultdict(list)
        for node in nodes:
            by_room[self._room(node)].append(node)
        offered: Counter[tuple[int, ...]] = Counter()
        for node, count in on_offer:
            offered[self._room(node)] += count
        rooms = sorted({*by_room, *offered}, reverse=True)
        self._sizes = [_Size(np.array(room), by_room[room], offered[room]) for room in rooms]

    def _room(self, node: Node) -> tuple[int, ...]:
        amounts = allocatable_amounts(node.status)
        return tuple(amounts.get(name, 0) for name in self._resources)

    def reasons(self, demands: Demands) -> dict[int, str]:
        """Give the reason for each arrival that is rejected, by its position. A gang is rejected whole."""
        is_unfit = self._fit_no_node()[demands.shape] & demands.may_be_rejected
        by_shape = {shape: self._obstacle(shape) for shape in np.unique(demands.shape[is_unfit]).tolist()}
        reasons = {at: by_shape[demands.shape.item(at)] for at in np.flatnonzero(is_unfit).tolist()}

        quorums = column(self._trace.workloads, "gang_min")
        limits = node_limits(self._trace)
        gangs: defaultdict[int, list[int]] = defaultdict(list)
        for at in np.flatnonzero((quorums[demands.workload] > 1) & demands.may_be_rejected).tolist():
            gangs[demands.workload.item(at)].append(at)
        holds = cache(self._holds_gang)
        for workload, parts in gangs.items():
            reason = next((reasons[at] for at in parts if at in reasons), "")
            members = tuple((demands.shape.item(at), demands.size.item(at)) for at in parts)
            if not reason and not holds(members, quorums.item(workload), limits.item(workload)):
                reason = "the gang exceeds the empty cluster"
            if reason:
                reasons |= dict.fromkeys(parts, reason)
        return reasons

    def _fit_no_node(self) -> Array:
        """Mark the shapes for which no node has both the resources and suitable labels and taints."""
        is_unfit = np.ones(len(self._shapes), dtype=np.bool_)
        for size in self._sizes:
            open_shapes = np.flatnonzero(is_unfit)
            if not len(open_shapes):
                break
            fitting = open_shapes[(self._asked[open_shapes] <= size.room).all(axis=1)]
            templates = self._shapes.template[fitting]
            admitted = [number for number in np.unique(templates).tolist() if self._count(size, number, 1)]
            is_unfit[fitting[np.isin(templates, admitted)]] = False
        return is_unfit

    def _count(self, size: _Size, template: int, enough: int) -> int:
        """Count the nodes of a size that admit a template, until there are ``enough``."""
        admitting = (node for node in size.nodes if self._admits(node, self._specs[template]))
        return size.on_offer + sum(1 for _ in islice(admitting, enough))

    def _admits(self, node: Node, spec: PodSpec) -> bool:
        return spec.selects(node) and (not self._keeps_taints or is_tolerated(spec, node))

    def _holds_gang(self, members: Sequence[tuple[int, int]], quorum: int, node_limit: int) -> bool:
        """Test a gang, given the shape and number of its pods, and how many of them may share a node."""
        pods = sum(count for _, count in members)
        quorum = min(quorum, pods)
        node_limit = node_limit or pods
        placeable = 0
        for shape, count in members:
            template = self._shapes.template.item(shape)
            places = 0
            for size in self._sizes:
                if places < count and (each := min(_times(self._asked[shape], size.room), node_limit)):
                    places += each * self._count(size, template, count)
            placeable += min(places, count)
        if placeable < quorum or self._lacks_devices(members, quorum):
            return False
        return len(members) == 1 or self._holds_together(members, quorum, node_limit)

    def _lacks_devices(self, members: Sequence[tuple[int, int]], quorum: int) -> bool:
        """Test whether there are too few GPUs for the smallest shares of a quorum, since no share spans two."""
        if GPU_MILLI not in self._resources:
            return False
        resource = self._resources.index(GPU_MILLI)
        shapes, pods = np.array(members).T
        shares = np.sort(self._asked[shapes, resource].repeat(pods))[:quorum]
        total = sum(size.room.item(resource) * (len(size.nodes) + size.on_offer) for size in self._sizes)
        devices = total // MILLI_PER_GPU
        for share in np.unique(shares[(shares > 0) & (shares < MILLI_PER_GPU)]).tolist():
            if np.count_nonzero(shares >= share) > devices * (MILLI_PER_GPU // share):
                return True
        return False

    def _holds_together(self, members: Sequence[tuple[int, int]], quorum: int, node_limit: int) -> bool:
        """Test that a quorum of unequal pods has places, although they compete for them."""
        shapes, pods = np.array(members).T
        requests = self._asked[shapes]
        specs = [self._specs[template] for template in self._shapes.template[shapes].tolist()]
        largest = requests.max(axis=0)
        places = 0
        rooms = []
        counts = []
        for size in self._sizes:
            fitting = np.array([_times(asked, size.room) for asked in requests])
            for admitted in self._admissions(size, specs, quorum):
                # Where each pod could have the place of the largest, there is no need to search.
                places += all(admitted) * min(_times(largest, size.room), node_limit)
                if places >= quorum:
                    return True
                rooms.append(size.room)
                counts.append(fitting * admitted)
        limits = np.full(len(rooms), node_limit)
        return not pack(requests, pods, quorum, np.array(rooms).T, np.array(counts).T, limits).is_impossible

    def _admissions(self, size: _Size, specs: list[PodSpec], enough: int) -> Iterator[list[bool]]:
        """Yield whether each spec is admitted, for the nodes of a size, until each spec has ``enough``."""
        yield from [[True] * len(specs)] * min(size.on_offer, enough)
        found = np.zeros(len(specs), dtype=np.int64)
        for node in size.nodes:
            admitted = [self._admits(node, spec) for spec in specs]
            yield admitted
            found += admitted
            if found.min() >= enough:
                return

    def _obstacle(self, shape: int) -> str:
        """Name what keeps a pod from most of the nodes that it may use, in the scheduler's words."""
        template = self._shapes.template.item(shape)
        lacking = np.zeros(len(self._resources), dtype=np.int64)
        for size in self._sizes:
            lacking += (self._asked[shape] > size.room) * self._count(size, template, len(size.nodes))
        if lacking.any():
            resource = self._resources[lacking.argmax()]
            return "Too many pods" if resource == PODS else f"Insufficient {resource}"
        nodes = [node for size in self._sizes for node in size.nodes]
        if not nodes:
            return "no node"
        if any(map(self._specs[template].selects, nodes)):
            return "node(s) had untolerated taint(s)"
        return "node(s) didn't match Pod's node affinity/selector"


def _times(asked: Array, room: Array) -> int:
    """Return how many pods with these requests fit an empty node. Each asks at least for a slot."""
    is_asked = asked > 0
    return int((room[is_asked] // asked[is_asked]).min())
