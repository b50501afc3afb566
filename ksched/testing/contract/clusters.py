"""Generators of small random clusters, pods and changes, biased towards edge cases.

Every generator draws from a :class:`Chooser`, so the same code serves :func:`ksched.testing.check_plugin` (seeded, no
further dependency) and hypothesis (``tests/strategies.py``), which can then shrink what it found.

The clusters cover edge cases: nodes without a label or without memory, cordoned and overcommitted ones, two pods of one
name in different namespaces, devices that are half taken, pods without any request.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol, TypeVar
from zlib import crc32

import numpy as np

from ksched.common.times import EPOCH
from ksched.objects import Node, Pod
from ksched.objects.gpu import device_annotations
from ksched.objects.wellknown import ESTIMATED_RUN, POWER_ANNOTATIONS, REQUESTED_RUN
from ksched.tables import NodeTable, PodView
from ksched.tables.arrays import FloatArray, Int64Array, StrArray
from ksched.tables.factories import make_node, make_pod, node_affinity, term


class SyntheticUsage:
    """Synthetic :class:`ksched.tables.node_table.Metrics`: arbitrary usage, missing for about one node in four."""

    scraped_at = 0

    def __init__(self, table: NodeTable) -> None:
        self._table = table

    def statistic(self, what: str, resource: str, names: StrArray, at: int | None = None) -> FloatArray:
        draws = np.array([crc32(f"{resource}/{name}".encode()) for name in names.tolist()], dtype=np.int64)
        capacity = self._table.allocatable[self._table.resource_row(resource), : len(names)]
        factor = {"latest": 1, "mean": 0.9, "deviation": 0.1}[what]
        return factor * np.where(draws % 4 == 0, np.nan, capacity * (draws % 1001) / 1000)

    def samples(self, resource: str, names: StrArray, times: Int64Array) -> FloatArray:
        return np.outer(self.statistic("latest", resource, names), np.ones(len(times)))

    def pod_samples(self, resource: str, pods: Sequence[PodView], times: Int64Array) -> FloatArray:
        return np.outer([pod.requests.get(resource, np.nan) / 2 for pod in pods], np.ones(len(times)))


T = TypeVar("T")

IMAGES = {"app:1": 40 << 20, "web:2": 300 << 20, "train:latest": 2500 << 20, "tiny:1": 1 << 20}
"""Image sizes in bytes. One size per name: a scheduler keeps the size the first node reports."""
TAINTS = ("dedicated=gpu:NoSchedule", "dedicated=web:NoExecute", "slow:PreferNoSchedule", "spot=yes:PreferNoSchedule")
TOLERATIONS = ("dedicated=gpu:NoSchedule", "dedicated", "slow:PreferNoSchedule", "spot=yes", "*")
LABELS = {
    "topology.kubernetes.io/zone": ("a", "b", "c"),
    "disktype": ("ssd", "hdd"),
    "generation": ("3", "007", "1.5"),
    "pool": ("", "x"),
}

KUBERNETES_LABELS = (
    "node.kubernetes.io/instance-type",
    "topology.kubernetes.io/region",
)
"""Labels most real nodes have and these clusters do not."""

PRICES = (0.38, 0.1, 1.25, 4.0)
"""The price of a node by the number of its labels, so that nodes of one size differ in it."""

TERMS: tuple[dict[str, Any], ...] = (
    term("disktype In ssd"),
    term("disktype NotIn ssd", "topology.kubernetes.io/zone Exists"),
    term("generation Gt 2"),
    term("pool DoesNotExist"),
    term(fields=["metadata.name In n1"]),
    {},
)


NAMESPACE_LABELS: dict[str, dict[str, str]] = {"default": {}, "team": {"kind": "team"}}


class Chooser(Protocol):
    """A source of random choices."""

    def integer(self, low: int, high: int) -> int:
        """Return an integer from ``low`` to ``high``, both included."""

    def pick(self, options: Sequence[T]) -> T:
        """Return one of ``options``."""
        return options[self.integer(0, len(options) - 1)]


class Seeded(Chooser):
    """Choices from a numpy Generator: the same seed gives the same clusters, in every process."""

    def __init__(self, seed: int) -> None:
        self._rng = np.random.Generator(np.random.PCG64(seed))

    def integer(self, low: int, high: int) -> int:
        return int(self._rng.integers(low, high + 1))


def subset(choose: Chooser, options: Sequence[T], most: int) -> list[T]:
    """Draw at most ``most`` distinct options, preserving their order."""
    wanted = choose.integer(0, most)
    chosen = {choose.integer(0, len(options) - 1) for _ in range(wanted)}
    return [option for position, option in enumerate(options) if position in chosen]


def stored_node(name: str, **fields: Any) -> Node:
    """Build a node with the creation time that every node of a run has."""
    built = make_node(name, **fields)
    return built.replaced(metadata=built.metadata.replaced(creation_timestamp=EPOCH))


def node(choose: Chooser, name: str, *, odd: bool = True) -> Node:
    """Draw a node of random size. ``odd`` allows missing resources and cordons, without it all nodes are usable."""
    labels = {key: choose.pick(LABELS[key]) for key in subset(choose, tuple(LABELS), 3)}
    resources: dict[str, str | int | float] = {}
    if choose.integer(0, 3) == 0:
        resources["example.com/fpga"] = choose.integer(0, 4)
    return stored_node(
        name,
        cpu=choose.pick((1, 4, "3500m", 16, None) if odd else (1, 4, "3500m", 16)),
        memory=choose.pick(("512Mi", "4Gi", "16G", "64Gi", None) if odd else ("512Mi", "4Gi", "16G", "64Gi")),
        pods=choose.pick((2, 110, None) if odd else (20, 110)),
        gpus=choose.pick((0, 0, 1, 4)),
        labels=labels,
        taints=subset(choose, TAINTS, 2),
        unschedulable=odd and choose.integer(0, 5) == 0,
        images={image: IMAGES[image] for image in subset(choose, tuple(IMAGES), 2)},
        resources={"ephemeral-storage": "20Gi", **resources},
        price=PRICES[len(labels)],
    )


def with_watts(plain: Node) -> Node:
    """Give a node watts, which vary with the number of its labels as its price does."""
    idle = 20 * len(plain.metadata.labels)
    watts = {POWER_ANNOTATIONS["idle_watts"]: str(idle), POWER_ANNOTATIONS["max_watts"]: str(3 * idle)}
    return plain.replaced(metadata=plain.metadata.replaced(annotations=plain.metadata.annotations | watts))


def with_run_time(plain: Pod, seconds: int) -> Pod:
    """Give a pod an estimated and a requested run time."""
    times = dict.fromkeys((ESTIMATED_RUN, REQUESTED_RUN), str(seconds))
    return plain.replaced(metadata=plain.metadata.replaced(annotations=plain.metadata.annotations | times))


def complete_node() -> Node:
    """Build a node with every label and resource that some node of these clusters, or nearly any real one, has."""
    labels = dict.fromkeys((*LABELS, *KUBERNETES_LABELS), "a")
    return stored_node(
        "all", gpus=1, price=1.0, labels=labels, resources={"ephemeral-storage": "20Gi", "example.com/fpga": 1}
    )


def pod(choose: Chooser, name: str) -> Pod:
    """Draw a pod that may use any field the shipped plugins read."""
    gpu = choose.pick((None, None, 200, 500, 1000, 2000))
    requests: dict[str, str | int | float] = {}
    if choose.integer(0, 4) == 0:
        requests["example.com/fpga"] = 1
    rules = None
    if choose.integer(0, 2) == 0:
        rules = node_affinity(
            *(choose.pick(TERMS) for _ in range(choose.integer(0, 2))),
            preferred=[(choose.integer(1, 100), choose.pick(TERMS)) for _ in range(choose.integer(1, 2))],
        )
    rules = {**(rules or {}), **pod_affinity(choose)}
    constraints = spread_constraints(choose)
    spread: dict[str, Any] = {"topologySpreadConstraints": constraints} if constraints else {}
    return make_pod(
        name,
        namespace=choose.pick(("default", "team")),
        cpu=choose.pick((None, "0", "100m", "250m", 1, 3)),
        memory=choose.pick((None, "0", "64Mi", "1Gi", "3Gi")),
        gpu_milli=gpu,
        requests=requests,
        labels={key: choose.pick(("x", "y")) for key in subset(choose, ("app", "tier"), 2)},
        tolerations=subset(choose, TOLERATIONS, 2),
        node_selector=choose.pick(({}, {}, {}, {"disktype": "ssd"}, {"pool": ""})),
        affinity=rules or None,
        host_ports=subset(choose, (80, 443), 1),
        images=(choose.pick(tuple(IMAGES)), *subset(choose, tuple(IMAGES), 1)),
        priority=choose.pick((None, 0, 100)),
        **spread,
    )


@dataclass
class World:
    """The state a table is built from: nodes and the pods on them, in insertion order."""

    nodes: dict[str, Node] = field(default_factory=dict)
    pods: dict[str, tuple[Pod, str]] = field(default_factory=dict)
    _names: int = 0

    def table(self, order: Sequence[str] | None = None) -> NodeTable:
        """Build a table of this state, with nodes in ``order`` (default: insertion order)."""
        table = NodeTable()
        table.metrics = SyntheticUsage(table)
        for namespace, labels in NAMESPACE_LABELS.items():
            table.namespaces.put(namespace, labels)
        for name in order if order is not None else self.nodes:
            table.add_node(self.nodes[name])
        for held, node_name in self.pods.values():
            table.add_pod(PodView(held), node_name)
        return table

    def change(self, choose: Chooser, *tables: NodeTable, odd: bool = True) -> str:
        """Apply a random event to this state and to ``tables``; return its kind."""
        kind = choose.pick(_EVENTS)
        if kind == "add node" or not self.nodes:
            kind = "add node"
            self._names += 1
            self._set_node(node(choose, f"n{self._names}", odd=odd), tables)
        elif kind == "update node":
            self._set_node(node(choose, choose.pick(list(self.nodes)), odd=odd), tables)
        elif kind == "remove node":
            name = choose.pick(list(self.nodes))
            del self.nodes[name]
            for table in tables:
                table.remove_node(name)
        elif kind == "add pod" or not self.pods:
            kind = "add pod"
            self._add_pod(choose, tables)
        else:
            uid = choose.pick(list(self.pods))
            del self.pods[uid]
            for table in tables:
                table.remove_pod(uid)
        return kind

    def _set_node(self, changed: Node, tables: Sequence[NodeTable]) -> None:
        self.nodes[changed.name] = changed
        for table in tables:
            table.add_node(changed)

    def _add_pod(self, choose: Chooser, tables: Sequence[NodeTable]) -> None:
        self._names += 1
        name = choose.pick(list(self.nodes))
        held = _with_devices(choose, pod(choose, f"p{self._names}"))
        self.pods[PodView(held).uid] = (held, name)
        for table in tables:
            table.add_pod(PodView(held), name)

    def usable(self) -> World:
        """Return a copy without the pods that overcommit their node."""
        kept = World(dict(self.nodes), {}, self._names)
        table = kept.table()
        for uid, (held, name) in self.pods.items():
            view = PodView(held)
            table.add_pod(view, name)
            row = table.index.get(name)
            if row is None or (table.requested[:, row] > table.allocatable[:, row]).any():
                table.remove_pod(uid)
            else:
                kept.pods[uid] = (held, name)
        return kept


_EVENTS = ("add node", "update node", "remove node", "add pod", "add pod", "add pod", "remove pod")


def _with_devices(choose: Chooser, held: Pod) -> Pod:
    """Name the devices a GPU pod holds, as a binding would: left open, the table's choice depends on history."""
    gpu = PodView(held).gpu
    if gpu is None:
        return held
    first = choose.integer(0, 3)
    devices = device_annotations(range(first, first + gpu.count))
    meta = held.metadata
    return held.replaced(metadata=meta.replaced(annotations={**meta.annotations, **devices}))


def world(choose: Chooser, *, most_nodes: int = 6, most_pods: int = 12, odd: bool = True) -> World:
    """Draw a cluster of up to ``most_nodes`` nodes and ``most_pods`` pods (one node at least)."""
    result = World()
    for _ in range(choose.integer(1, most_nodes)):
        result._names += 1
        result._set_node(node(choose, f"n{result._names}", odd=odd), ())
    for _ in range(choose.integer(0, most_pods)):
        result._add_pod(choose, ())
    return result


TOPOLOGY_KEYS = ("kubernetes.io/hostname", "topology.kubernetes.io/zone", "pool")
SELECTORS: tuple[dict[str, Any] | None, ...] = (
    {"matchLabels": {"app": "x"}},
    {"matchLabels": {"app": "y", "tier": "x"}},
    {"matchExpressions": [{"key": "tier", "operator": "Exists"}]},
    {"matchExpressions": [{"key": "app", "operator": "NotIn", "values": ["x"]}]},
    {},
    None,
)
NAMESPACES: tuple[dict[str, Any], ...] = (
    {},
    {},
    {"namespaces": ["team"]},
    {"namespaceSelector": {}},
    {"namespaceSelector": {"matchLabels": {"kind": "team"}}, "namespaces": ["default"]},
)


def pod_affinity(choose: Chooser, *, rare: bool = True) -> dict[str, Any]:
    """Draw ``podAffinity`` and ``podAntiAffinity`` of an affinity; if ``rare``, usually neither."""
    rules: dict[str, Any] = {}
    for side in ("podAffinity", "podAntiAffinity"):
        if choose.integer(0, 4 if rare else 1) > 0:
            continue
        required = [_affinity_term(choose) for _ in range(choose.integer(0, 2))]
        preferred = [
            {"weight": choose.integer(1, 100), "podAffinityTerm": _affinity_term(choose)}
            for _ in range(choose.integer(0, 2))
        ]
        rules[side] = {
            "requiredDuringSchedulingIgnoredDuringExecution": required,
            "preferredDuringSchedulingIgnoredDuringExecution": preferred,
        }
    return rules


def spread_constraints(choose: Chooser, *, rare: bool = True) -> list[dict[str, Any]]:
    """Draw ``topologySpreadConstraints``, where ``rare`` most often none.

    Never two of one key and kind, which the api-server refuses.
    """
    if rare and choose.integer(0, 3) > 0:
        return []
    constraints: dict[tuple[str, str], dict[str, Any]] = {}
    for _ in range(choose.integer(1, 3)):
        key = choose.pick(TOPOLOGY_KEYS)
        action = choose.pick(("DoNotSchedule", "ScheduleAnyway"))
        constraint = {
            "maxSkew": choose.integer(1, 3),
            "topologyKey": key,
            "whenUnsatisfiable": action,
            "labelSelector": choose.pick(SELECTORS[:-1]),
            "matchLabelKeys": choose.pick(((), ("tier",), ("absent",))),
        }
        if action == "DoNotSchedule":
            constraint["minDomains"] = choose.integer(1, 4)
        if choose.integer(0, 1):
            constraint["nodeAffinityPolicy"] = choose.pick(("Honor", "Ignore"))
            constraint["nodeTaintsPolicy"] = choose.pick(("Honor", "Ignore"))
        constraints[key, action] = constraint
    return list(constraints.values())


def _affinity_term(choose: Chooser) -> dict[str, Any]:
    term = {"topologyKey": choose.pick(TOPOLOGY_KEYS), **choose.pick(NAMESPACES)}
    selector = choose.pick(SELECTORS)
    return term if selector is None else {**term, "labelSelector": selector}
