"""Find the empty nodes that fit each pod, with the predicates that the scheduler's filter plugins use."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import numpy as np

from ksched.objects import Node, PodSpec, Taint
from ksched.objects.core.tolerations import find_untolerated
from ksched.objects.gpu import MODEL_LABEL
from ksched.objects.resources import allocatable_amounts, pod_requests, shown
from ksched.objects.wellknown import HOSTNAME_LABEL
from ksched.traces.replaying.nodes import node_names, node_of_row
from ksched.traces.replaying.specs import cluster_nodes, shapes_of
from ksched.traces.trace import Array, Trace, per_trace

BLOCKING_EFFECTS = ("NoSchedule", "NoExecute")
_CORDON = Taint(key="node.kubernetes.io/unschedulable", effect="NoSchedule")


class EmptyCluster:
    """The kinds of nodes in an empty cluster, for S pod shapes, K kinds and R resources.

    ``kinds`` has one node of each, and ``kind`` int[nodes] each node's kind. ``room`` int64[K, R] is their capacity of
    ``resources``, ``asked`` int64[S, R] the requests, and ``takes`` bool[S, K] whether a shape fits a kind.
    """

    def __init__(self, trace: Trace, nodes: Sequence[Node] | None = None) -> None:
        self.shapes = shapes_of(trace)
        specs = self.shapes.templates()
        self.kinds, self.kind = _kinds(cluster_nodes(trace) if nodes is None else nodes, _named_nodes(specs))
        self.count = np.bincount(self.kind, minlength=len(self.kinds))
        asked = [{**pod_requests(spec), "pods": 1} for spec in specs]
        free = [allocatable_amounts(node.status) for node in self.kinds]
        self.resources = sorted({name for amounts in asked for name in amounts})
        self.asked = np.ones((len(self.shapes), len(self.resources)), dtype=np.int64)
        for position, resource in enumerate(self.resources):
            if resource != "pods":
                self.asked[:, position] = self.shapes.requests(resource)
        self.room = _table(free, self.resources)
        self.takes = (self.asked[:, None] <= self.room).all(axis=2) & self._admitted(specs)[self.shapes.template]

    def _admitted(self, specs: Sequence[PodSpec]) -> Array:
        """Return bool[specs, K]: whether labels and taints admit each spec."""
        rows: dict[str, list[bool]] = {}
        result = np.zeros((len(specs), len(self.kinds)), dtype=bool)
        for shape, spec in enumerate(specs):
            wanted = repr((spec.node_selector, spec.affinity, spec.tolerations)) if _choosy(spec) else ""
            if wanted not in rows:
                rows[wanted] = [is_tolerated(spec, node) and spec.selects(node) for node in self.kinds]
            result[shape] = rows[wanted]
        return result


@per_trace
def empty_cluster(trace: Trace) -> EmptyCluster:
    """Return the cached node kinds of a trace."""
    return EmptyCluster(trace)


@per_trace
def usable_nodes(trace: Trace) -> Array:
    """Mark the rows of ``nodes`` that some pod fits, whenever they are in the cluster."""
    nodes = [node_of_row(trace, row, node_names(row)[0]) for row in trace.nodes.to_pylist()]
    cluster = EmptyCluster(trace, nodes)
    return np.asarray(cluster.takes.any(axis=0))[cluster.kind]


def _named_nodes(specs: Sequence[PodSpec]) -> set[str]:
    """Collect the node names that pods select or avoid, as DaemonSet pods do."""
    names = {spec.node_selector.get(HOSTNAME_LABEL, "") for spec in specs}
    for required in filter(None, (spec.required_nodes for spec in specs)):
        for term in required.node_selector_terms:
            names.update(value for need in (*term.match_fields, *term.match_expressions) for value in need.values)
    return names


def _kinds(nodes: Sequence[Node], named: set[str]) -> tuple[list[Node], Array]:
    """Return one node per kind, and each node's kind. A ``named`` node is a kind of its own."""
    kinds: dict[str, int] = {}
    kind = np.zeros(len(nodes), dtype=np.int64)
    first: list[Node] = []
    for i, node in enumerate(nodes):
        labels = {k: v for k, v in node.metadata.labels.items() if k != HOSTNAME_LABEL or node.name in named}
        taints = [taint.to_dict() for taint in node.spec.taints]
        key = repr((sorted(labels.items()), allocatable_amounts(node.status), taints, bool(node.spec.unschedulable)))
        kind[i] = kinds.setdefault(key, len(kinds))
        if kind[i] == len(first):
            first.append(node)
    return first, kind


def _table(amounts: Sequence[dict[str, int]], resources: Sequence[str]) -> Array:
    return np.array([[row.get(name, 0) for name in resources] for row in amounts], dtype=np.int64).reshape(
        len(amounts), len(resources)
    )


def _choosy(spec: PodSpec) -> bool:
    return bool(spec.node_selector or spec.affinity or spec.tolerations)


def obstacle(spec: PodSpec, nodes: Sequence[Node]) -> str:
    """Explain why the pod fits none of the nodes."""
    asked = pod_requests(spec)
    for name, value in asked.items():
        most = max((allocatable_amounts(node.status).get(name, 0) for node in nodes), default=0)
        if value > most:
            return f"requests {name} {shown(name, value)}, no node has more than {shown(name, most)}"
    amounts = ", ".join(f"{name} {shown(name, value)}" for name, value in asked.items() if value)
    wanted = wanted_labels(spec)
    selected = [node for node in nodes if spec.selects(node)]
    if not selected:
        there = sorted({node.metadata.labels[MODEL_LABEL] for node in nodes if MODEL_LABEL in node.metadata.labels})
        terms = spec.required_nodes.node_selector_terms if spec.required_nodes else ()
        wants_model = any(need.key == MODEL_LABEL for term in terms for need in term.match_expressions)
        known = f" (available models: {', '.join(there)})" if wants_model and there else ""
        return f"needs {wanted}, which no node has{known}"
    if not any(_has_room(spec, node) for node in selected):
        return f"requests {amounts}, which no node{f' with {wanted}' if wanted else ''} has together"
    if any(is_tolerated(spec, node) and _has_room(spec, node) for node in selected):
        return "is rejected by another filter, such as topology spread; see `ksched explain` after a run"
    return "does not tolerate the taints of the nodes that are large enough"


def _has_room(spec: PodSpec, node: Node) -> bool:
    free = allocatable_amounts(node.status)
    return all(value <= free.get(name, 0) for name, value in {**pod_requests(spec), "pods": 1}.items())


def is_tolerated(spec: PodSpec, node: Node) -> bool:
    """Return whether a pod tolerates a node's taints, and its cordon."""
    taints = (*node.spec.taints, _CORDON) if node.spec.unschedulable else node.spec.taints
    return find_untolerated(taints, spec.tolerations, BLOCKING_EFFECTS) is None


def wanted_labels(spec: PodSpec) -> str:
    """Describe the node labels that a spec requires; "" for none."""
    return " or ".join(_alternatives(spec))


def _alternatives(spec: PodSpec) -> Iterator[str]:
    selected = [f"label {key}={value}" for key, value in spec.node_selector.items()]
    required = spec.required_nodes
    for term in required.node_selector_terms if required else ():
        parts = selected + [f"name {need.operator} {', '.join(need.values)}" for need in term.match_fields]
        for need in term.match_expressions:
            if need.key == MODEL_LABEL:
                parts.append("GPU model " + " or ".join(need.values))
            else:
                parts.append(f"label {need.key} {need.operator} {', '.join(need.values)}".rstrip())
        yield " and ".join(parts)
    if required is None and selected:
        yield " and ".join(selected)
