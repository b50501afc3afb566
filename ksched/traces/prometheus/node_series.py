"""Collect what the series of kube-state-metrics say about each node: its size, and when it existed or had a taint.

The server returns only the steps at which a series appears or disappears, so an unchanged node costs nothing.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from ksched.objects.wellknown import NODE_POOL_LABEL, ZONE_LABEL
from ksched.traces.prometheus.coverage import Coverage
from ksched.traces.prometheus.names import Names
from ksched.traces.prometheus.pod_series import prefixed_labels
from ksched.traces.prometheus.queries import Labels, Queries, Span, own_label
from ksched.traces.replaying.nodes import CORDON_TAINT, NOT_READY_TAINT

ALLOCATABLE = "kube_node_status_allocatable"
TAINTS = "kube_node_spec_taint"
_NODE = "node,exported_node"
_ZONE_IN_PROVIDER_ID = re.compile(r"(?:aws://|gce://[^/]+)/([a-z0-9-]+)/")


class Taint(NamedTuple):
    """A taint. That of a cordon stands for ``spec.unschedulable``."""

    key: str
    value: str
    effect: str


class Period(NamedTuple):
    """The first and the last scrape that had a series."""

    first: float
    last: float


class _Signal(NamedTuple):
    """Series that say that a node exists or has a taint, while their value is positive."""

    metric: str
    only: str = ""
    by: str = _NODE
    taint: Taint | None = None

    def query(self, offset: str = "") -> str:
        """Write the query for those that hold in a step."""
        return f"(max by ({self.by}) (max_over_time({self.metric}{{{self.only}$selected}}[$window] {offset})) > 0)"


_SIGNALS = (
    _Signal("kube_node_info"),
    _Signal(ALLOCATABLE, 'resource="cpu",'),
    _Signal(TAINTS, by=f"{_NODE},key,value,effect"),
    _Signal("kube_node_spec_unschedulable", taint=Taint(CORDON_TAINT, "", "NoSchedule")),
    _Signal(
        "kube_node_status_condition",
        'condition="Ready",status!="true",',
        taint=Taint(NOT_READY_TAINT, "", "NoSchedule"),
    ),
)


@dataclass
class SeenNode:
    """A node in the series. The names in ``allocatable``, ``capacity`` and ``labels`` are still those of the metrics.

    Attributes:
        creations: When nodes of this name were created.
        known_labels: Those that other metrics give away, with their real names.
        absent_labels: Those that the series would have shown, with their real names.
        lives: When it existed.
    """

    allocatable: dict[str, float] = field(default_factory=dict)
    capacity: dict[str, float] = field(default_factory=dict)
    labels: dict[str, str] = field(default_factory=dict)
    known_labels: dict[str, str] = field(default_factory=dict)
    absent_labels: set[str] = field(default_factory=set)
    kubelet_version: str = ""
    creations: set[float] = field(default_factory=set)
    lives: list[Period] = field(default_factory=list)
    taints: defaultdict[Taint, list[Period]] = field(default_factory=lambda: defaultdict(list))

    def life_at(self, time: float) -> Period | None:
        """Return the last life that had begun at a time."""
        return max((life for life in self.lives if life.first <= time), default=None)

    def periods_of(self, keys: Collection[str]) -> list[Period]:
        """List the periods of the taints with these keys."""
        return [period for taint, periods in self.taints.items() if taint.key in keys for period in periods]


class NodeSeries:
    """The nodes of a cluster, read one piece of time after the other. ``metrics`` are those that had samples."""

    def __init__(self, queries: Queries, coverage: Coverage, names: Names) -> None:
        self.nodes: defaultdict[str, SeenNode] = defaultdict(SeenNode)
        self.metrics: set[str] = set()
        self._queries = queries
        self._coverage = coverage
        self._names = names
        self._edges: defaultdict[tuple[str, Taint | None, str], set[tuple[float, bool]]] = defaultdict(set)
        """By node, taint and metric, the times of the samples that begin a period (False) or end one (True)."""

    def read(self, span: Span) -> None:
        """Add a piece of time."""
        for metric, name in ((ALLOCATABLE, "allocatable"), ("kube_node_status_capacity", "capacity")):
            query = f"max by ({_NODE},resource) (max_over_time({metric}{{$selected}}[$range]))"
            for node, labels, value in self._rows(metric, query, span):
                amounts = getattr(node, name)
                amounts[labels["resource"]] = max(amounts.get(labels["resource"], 0), value)
        for extreme in ("min", "max"):  # a name may be used again
            query = f"{extreme} by ({_NODE}) ({extreme}_over_time(kube_node_created{{$selected}}[$range]))"
            for node, _, value in self._rows("kube_node_created", query, span):
                node.creations.add(value)
        self._read_labels(span)
        self._read_karpenter_labels(span)
        for signal in _SIGNALS:
            now = signal.query()
            before = signal.query("offset $step")
            for labels, points in self._queries.stepwise(f"{now} unless {before}", span):
                self._add_edges(signal, labels, (step for step, _ in points), is_end=False)
            for labels, points in self._queries.stepwise(f"{before} unless {now}", span):
                self._add_edges(signal, labels, (step - self._queries.step_s for step, _ in points), is_end=True)

    def finish(self) -> None:
        """Read what was there in the first and the last scrape, and set the periods of the nodes."""
        span = self._coverage.span
        for signal in _SIGNALS:
            for step, is_end in ((span.begin + self._queries.step_s, False), (span.end, True)):
                for labels, _ in self._queries.at(signal.query(), step):
                    self._add_edges(signal, labels, [step], is_end=is_end)
        for (name, taint, _), edges in self._edges.items():
            node = self.nodes[name]
            periods = node.lives if taint is None else node.taints[taint]
            periods += _periods(edges)
        for node in self.nodes.values():
            node.lives = self._joined(node.lives, node.creations)
            for taint, periods in node.taints.items():
                node.taints[taint] = self._joined(periods, set())

    def _rows(self, metric: str, query: str, span: Span) -> Iterator[tuple[SeenNode, Labels, float]]:
        for labels, value in sorted(self._queries.over(query, span), key=lambda row: sorted(row[0].items())):
            self.metrics.add(metric)
            yield self.nodes[own_label(labels, "node")], labels, value

    def _read_labels(self, span: Span) -> None:
        rows = self._rows("kube_node_labels", "max_over_time(kube_node_labels{$selected}[$range])", span)
        labelled = [(node, prefixed_labels(labels, "label_")) for node, labels, _ in rows]
        exported = {name for _, labels in labelled for name in labels}
        for node, own in labelled:
            if own:
                node.labels |= own
                node.absent_labels.update(map(self._names.original, exported - own.keys()))
        query = f"max by ({_NODE},role) (max_over_time(kube_node_role{{$selected}}[$range]))"
        for node, labels, _ in self._rows("kube_node_role", query, span):
            if role := labels.get("role"):
                node.known_labels[f"node-role.kubernetes.io/{role}"] = ""
        query = f"max by ({_NODE},kubelet_version,provider_id) (max_over_time(kube_node_info{{$selected}}[$range]))"
        for node, labels, _ in self._rows("kube_node_info", query, span):
            node.kubelet_version = labels.get("kubelet_version", "")
            if match := _ZONE_IN_PROVIDER_ID.match(labels.get("provider_id", "")):
                node.known_labels[ZONE_LABEL] = match[1]

    def _read_karpenter_labels(self, span: Span) -> None:
        """Karpenter exports the well-known labels of all nodes, including those that it does not manage."""
        keys = self._names.of_karpenter
        grouping = ",".join(f"{name},exported_{name}" for name in ("node_name", *keys))
        series = 'karpenter_nodes_allocatable{resource_type="cpu",$selected}'
        answer = self._queries.over(f"max by ({grouping}) (max_over_time({series}[$range]))", span)
        rows = sorted((labels for labels, _ in answer), key=lambda labels: sorted(labels.items()))
        has_pools = any(own_label(labels, "nodepool") for labels in rows)
        for labels in rows:
            node = self.nodes[own_label(labels, "node_name")]
            for name, key in keys.items():
                if value := own_label(labels, name):
                    node.known_labels[key] = self._queries.spelling.value(key, value)
            if has_pools and not own_label(labels, "nodepool"):
                node.absent_labels.add(NODE_POOL_LABEL)

    def _add_edges(self, signal: _Signal, labels: Labels, steps: Iterable[float], *, is_end: bool) -> None:
        self.metrics.add(signal.metric)
        taint = signal.taint
        if signal.metric == TAINTS:
            taint = Taint(labels.get("key", ""), labels.get("value", ""), labels.get("effect", ""))
        for step in steps:
            if step > self._coverage.span.begin:  # or it ended before the first scrape
                self._edges[own_label(labels, "node"), taint, signal.metric].add(
                    (self._coverage.scrape_in(step), is_end)
                )

    def _joined(self, periods: list[Period], creations: set[float]) -> list[Period]:
        """Join the periods that overlap, or that only missing scrapes divide."""
        joined: list[Period] = []
        for period in sorted(periods):
            if joined and self._continues(joined[-1], period, creations):
                joined[-1] = Period(joined[-1].first, max(joined[-1].last, period.last))
            else:
                joined.append(period)
        return joined

    def _continues(self, earlier: Period, later: Period, creations: set[float]) -> bool:
        if creations and max(creations) <= earlier.last:
            return True  # it is the same node, so only its exporter was absent
        if any(earlier.last < created <= later.first for created in creations):
            return False
        return not self._coverage.has_scrapes_between(earlier.last, later.first)


def _periods(edges: set[tuple[float, bool]]) -> list[Period]:
    """Pair the beginnings and the ends of a series, which alternate."""
    firsts = sorted(time for time, is_end in edges if not is_end)
    lasts = sorted(time for time, is_end in edges if is_end)
    return list(map(Period, firsts, lasts))
