"""Inject scheduled and random faults into a cluster and record them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from ksched.cluster.apiserver.cacher import ADDED, WatchEvent
from ksched.cluster.apiserver.selection import Selection
from ksched.cluster.cluster import Cluster
from ksched.cluster.priorities import FAIL
from ksched.common.randomness import keyed_generator
from ksched.features.faults.kinds import OfNodes, all_nodes
from ksched.features.faults.options import FaultsOptions, FaultSpec, Rate, Scheduled
from ksched.objects import Node

Begin = Callable[[Rate, list[str], int, str], object]
"""A callback that takes the rate, the failing parts, the duration (ns) and the target's name."""


class Rates:
    """The random faults of one rate: each part fails and is repaired independently.

    Failure times and durations are hashed from the seed, the part and its failure count, so they are identical under
    every policy.
    """

    def __init__(self, cluster: Cluster, number: int, rate: Rate, begin: Begin) -> None:
        self._cluster = cluster
        self._rate = rate
        self._name = f"{cluster.seed}/faults/rates/{number}"
        self._begin = begin
        self._chosen: dict[str, bool] = {}
        """Whether each node is in the share that may fail."""
        self._known: set[str] = set()
        """Failure domains: parts, or values of the label that nodes share."""
        fault = rate.fault
        if isinstance(fault, OfNodes):
            nodes, revision = all_nodes(cluster)
            chosen = set(fault.parts(cluster, self._name))
            self._chosen = {node.name: fault.share is None or node.name in chosen for node in nodes}
            for node in nodes:
                self._add(node)
            cluster.api.watch(Node, Selection(Node), revision, self._node_changed)
        else:
            for part in fault.parts(cluster, self._name):
                self._wait(part, 0)

    def _node_changed(self, event: WatchEvent) -> None:
        if event.type == ADDED:
            fault, name = self._rate.fault, event.object.name
            assert isinstance(fault, OfNodes)
            if name not in self._chosen:
                self._chosen[name] = fault.takes(name, self._cluster, self._name)
            self._add(event.object)

    def _add(self, node: Node) -> None:
        """Make a new node subject to failures."""
        group = self._group(node)
        if group is not None and group not in self._known:
            self._known.add(group)
            self._wait(group, 0)

    def _group(self, node: Node) -> str | None:
        """Return the node's failure domain (possibly itself), or None if it is not targeted."""
        fault = self._rate.fault
        assert isinstance(fault, OfNodes)
        if not fault.means(node) or not self._chosen.get(node.name):
            return None
        return node.name if self._rate.together is None else node.metadata.labels.get(self._rate.together)

    def _wait(self, part: str, count: int) -> None:
        rng = keyed_generator(self._name, part, count)
        kernel = self._cluster.kernel
        due = kernel.now + int(rng.standard_exponential() * self._rate.mtbf)
        kernel.call_background(due, self._fail, part, count, self._rate.repair.sample(rng), priority=FAIL)

    def _fail(self, part: str, count: int, lasts: int) -> None:
        fault, correlated = self._rate.fault, self._rate.together
        parts, called = [part], fault.target
        if isinstance(fault, OfNodes):
            parts = [node.name for node in all_nodes(self._cluster)[0] if self._group(node) == part]
            called = f"node {part}" if correlated is None else f"{correlated.rpartition('/')[2]} {part}"
        if parts and lasts:
            self._begin(self._rate, parts, lasts, called)
        self._cluster.kernel.call_background(
            self._cluster.kernel.now + lasts, self._wait, part, count + 1, priority=FAIL
        )


@dataclass(slots=True)
class FaultRecord:
    """An injected fault; ``end_ns`` is None while it is active."""

    begin_ns: int
    end_ns: int | None
    kind: str
    target: str
    nodes: Sequence[str] = ()


class Faults:
    """The faults of one run."""

    def __init__(self, cluster: Cluster, options: FaultsOptions) -> None:
        self.records: list[FaultRecord] = []
        self.missed = dict(enumerate(options.schedule))
        """Indices of scheduled faults that were not injected: not yet due, or without a target."""
        self.over_at = 0
        """End time (ns) of the active faults, excluding permanent ones."""
        self._cluster = cluster
        self._failed: Counter[tuple[str, str]] = Counter()
        """Number of active faults by kind and part."""
        kernel = cluster.kernel
        for number, entry in enumerate(options.schedule):
            kernel.call_at(max(entry.at, kernel.now), self._begin_scheduled, number, entry, priority=FAIL)
        for number, rate in enumerate(options.rates):
            Rates(cluster, number, rate, self._begin)

    def _begin_scheduled(self, number: int, entry: Scheduled) -> None:
        parts = entry.fault.parts(self._cluster, f"faults/{number}")
        if parts:
            del self.missed[number]
            self._begin(entry, parts, entry.lasts, entry.fault.target)

    def _begin(self, spec: FaultSpec, parts: list[str], lasts: int | None, target: str) -> None:
        kernel, fault = self._cluster.kernel, spec.fault
        is_of_nodes = isinstance(fault, OfNodes) and getattr(fault, "component", None) is None
        record = FaultRecord(kernel.now, None, spec.kind, target, parts if is_of_nodes else ())
        self.records.append(record)
        for part in parts:
            self._failed[spec.kind, part] += 1
            if self._failed[spec.kind, part] == 1:
                fault.begin(self._cluster, part)
            if lasts is None:
                fault.stay(self._cluster, part)
        if lasts is not None:
            self.over_at = max(self.over_at, kernel.now + lasts)
            kernel.call_later(lasts, self._end, spec, parts, record, priority=FAIL)

    def _end(self, spec: FaultSpec, parts: list[str], record: FaultRecord) -> None:
        record.end_ns = self._cluster.kernel.now
        for part in parts:
            self._failed[spec.kind, part] -= 1
            if not self._failed[spec.kind, part]:
                spec.fault.end(self._cluster, part)
