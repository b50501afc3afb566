"""NodeTable: the scheduler's view of the cluster as a struct of arrays.

One row per node, in the order nodes were added; one column per resource, label key and so on. Pods are added to and
removed from rows in O(resources of the pod). Readers use :class:`~ksched.tables.node_view.NodeView` and learn from the
change logs which rows to reread.

Everything that is stored by row is a :class:`~ksched.tables.column.NodeTableColumn` in one list, which drives
updates, growth, removal and forks. To add a column for plugins, see :class:`~ksched.tables.node_view.NodeField`.

Pods of a node that is not (or no longer) in the table are remembered and counted as soon as it is added, as
kube-scheduler's cache does when a pod is seen before its node.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import repeat
from typing import NamedTuple, Protocol, TypeVar

import numpy as np
import numpy.typing as npt

from ksched.objects import CPU, MEMORY, GpuRequest, Node, Pod
from ksched.objects.daemons import belongs_to_node
from ksched.objects.gpu import GPU_INDEX_ANNOTATION
from ksched.tables.affinity_terms import Namespaces
from ksched.tables.arrays import AnyArray, BoolArray, FloatArray, Int64Array, IntArray, RowViews, StrArray, readonly
from ksched.tables.changes import ChangeLog, NodeRows
from ksched.tables.column import NodeTableColumn
from ksched.tables.devices import ClaimableGpus, DeviceColumns
from ksched.tables.fork import Fork
from ksched.tables.memo import Memo
from ksched.tables.node_columns import (
    Domains,
    FieldColumn,
    ImageColumns,
    Interner,
    LabelColumns,
    TaintColumn,
    domains_of,
)
from ksched.tables.own_columns import node_cells
from ksched.tables.pod_counts import CountColumn, PodCounts, PodSelector, SelectorColumn
from ksched.tables.pod_view import PodView, SpecInfo
from ksched.tables.ports import PortColumns
from ksched.tables.replica_counts import ReplicaCounts
from ksched.tables.resource_columns import NONZERO_ROWS, ResourceColumns, packed
from ksched.tables.run_times import RunTimes, shown_run_times
from ksched.tables.volumes import VolumeColumns
from ksched.units import MILLIWATTS

NODE = 1
"""Column group: fields of the Node object (labels, taints, allocatable, ...)."""
USAGE = 2
"""Column group: usage by the node's pods (requested, ports, devices, ...)."""
IMAGES = 4
"""Column group: images, which depend on other nodes too (how many nodes have an image)."""
ELSEWHERE = 8
"""Flag, not a column group: other nodes were read, which a node-local plugin must not do."""
COUNTED = 16
"""Flag, not a column group: counts of pods by selector were read. :meth:`NodeTable.shift` does not update those."""
RESOURCES = 32
"""Flag for what was read: allocatable and requested amounts, which ``NodeTable.states`` identifies."""
DEVICE_STATE = 64
"""Flag for what was read: what follows from a node's :class:`~ksched.tables.devices.DeviceState`."""
SPECIFIC = 128
"""Flag for what was read: anything else that distinguishes nodes, such as labels, ports or row numbers."""
GROUPS = (NODE, USAGE, IMAGES)
ALL_GROUPS = NODE | USAGE | IMAGES

_C = TypeVar("_C", bound=NodeTableColumn)
_INITIAL_CAPACITY = 16
_new_tuple = tuple.__new__
"""Builds a named tuple without a call of Python code."""


class PlacedPod(NamedTuple):
    """A pod on a node, with the GPU devices it holds there."""

    pod: PodView
    devices: tuple[int, ...]


@dataclass(slots=True)
class _Contribution:
    """What each pod with one spec adds to its node."""

    held: list[int]
    """Its part of the first rows of the table's ``held``."""
    amounts: Sequence[tuple[int, int]]
    """The same as (row, amount), without zeros."""
    step: int
    """The same as a difference of resource states."""
    priority: int
    columns: list[NodeTableColumn]
    """The other columns that track it. Most pods concern none, and so pay nothing for them."""
    array: Int64Array | None = None
    """``held``, once it has been needed in this form."""


class Served(Protocol):
    """Extended resources that devices serve on nodes without them in allocatable."""

    @property
    def classes(self) -> Mapping[str, object]:
        """The device class that backs each resource."""

    def refresh(self) -> None:
        """Synchronize with drivers and claims before a pod is evaluated."""

    def devices(self, resource: str) -> Int64Array:
        """Return the total and allocated numbers of devices that back a resource, int64[2, n]."""


class Claims(Protocol):
    """The GPUs that drivers offer through claims."""

    def refresh(self) -> bool:
        """Synchronize the table with drivers and claims, and return whether it may have changed."""

    def awaits_claims(self, pod: PodView) -> bool:
        """Return whether the GPUs of a pod are unknown, because a claim from a template does not exist yet."""

    def show(self, pod: PodView, *, is_placed: bool = False) -> None:
        """Set ``pod.gpu`` from the claims of a pod that has some."""


class Metrics(Protocol):
    """Node usage from a metrics server, by node name, float64[n]; NaN where unknown."""

    @property
    def scraped_at(self) -> int:
        """The time of the last scrape (ns)."""

    def statistic(self, what: str, resource: str, names: StrArray, at: int | None = None) -> FloatArray:
        """Return the "latest" usage, or its "mean" or "deviation" over the window, as known now or ``at`` a time."""

    def samples(self, resource: str, names: StrArray, times: Int64Array) -> FloatArray:
        """Return the latest usage as known at one or more times, float64[n, times]."""

    def pod_samples(self, resource: str, pods: Sequence[PodView], times: Int64Array) -> FloatArray:
        """Return the usage of some pods at recent times, float64[pods, times]."""


class NodeTable:
    """Columns over nodes. ``n`` rows; resources as int64 (cpu millicores, memory and storage bytes, else units).

    ``allocatable`` and ``requested`` int64[resources, capacity] are resource-major; ``nonzero`` int64[2, capacity] is
    the cpu and memory requested with upstream's scoring defaults. The array ``held`` stacks ``nonzero`` and
    ``requested``.

    ``sidecar_requests`` False: ``nonzero`` leaves out the sidecars of running pods, as kube-scheduler did before v1.32;
    ``sidecar_ports`` False: their host ports are free, as before v1.34.
    """

    def __init__(self, *, sidecar_requests: bool = True, sidecar_ports: bool = True) -> None:
        capacity = _INITIAL_CAPACITY
        self._sidecar_requests = sidecar_requests
        self.n = 0
        self.structure = 0
        """Counts how often rows were added or removed, which makes every cache over rows invalid."""
        self.logs: dict[int, ChangeLog] = {group: ChangeLog() for group in GROUPS}
        self._usage = self.logs[USAGE]
        self.renewed = ChangeLog()
        """Rows where only a pod's status changed (:meth:`renew_pod`): plugins may read it, no column does."""
        self.priorities: defaultdict[int, int] = defaultdict(int)
        """Number of pods on nodes of the table by priority; may have entries of 0."""
        self.index: dict[str, int] = {}
        self.nodes: list[Node] = []
        self.node_names: list[str] = []
        self._resource_rows: dict[tuple[str, ...], IntArray | slice] = {}
        self._neighbours: dict[tuple[str, ...], tuple[Int64Array, Int64Array] | None] = {}
        self.namespaces = Namespaces()
        self.served: Served | None = None
        """None: devices serve none, as before v1.36."""
        self.claims: Claims | None = None
        """None until a framework uses the table."""
        self.metrics: Metrics | None = None
        """None: the cluster has no metrics server."""
        self._capacity = capacity
        self._every_row: IntArray = readonly(np.arange(capacity))
        self._names: tuple[int, StrArray] = (-1, np.array([], dtype=np.str_))
        self._name_ranks: tuple[int, IntArray] = (-1, np.array([], dtype=np.intp))
        self._domains: tuple[int, dict[str, Domains]] = (-1, {})
        self._pod_totals: dict[str, tuple[tuple[int, ...] | None, Int64Array]] = {}
        self._annotations: dict[str, tuple[int, StrArray]] = {}
        self._own_columns: dict[str, tuple[int, AnyArray]] = {}
        self._pods: dict[str, dict[str, PlacedPod]] = {}
        self._node_of: dict[str, str] = {}
        self.on_reserve: Callable[[PodView, int, tuple[int, ...]], None] | None = None
        """Called with an unbound pod, a row and GPU devices just before the pod is added there, except in a fork."""
        self._fork: Fork | None = None
        self._contributions: Memo[SpecInfo, _Contribution] = Memo()

        self._columns: list[NodeTableColumn] = []
        self._amounts = self._add_column(ResourceColumns(capacity))
        self.labels = self._add_column(LabelColumns(capacity))
        self.taints = self._add_column(TaintColumn(capacity))
        self.images = self._add_column(ImageColumns(capacity))
        self.devices = self._add_column(DeviceColumns(capacity))
        self.ports = self._add_column(PortColumns(sidecars=sidecar_ports))
        self.volumes = self._add_column(VolumeColumns())
        self.counts = self._add_column(PodCounts(capacity, self.index, self.namespaces))
        self._replicas: ReplicaCounts | None = None
        self._fields: dict[str, FieldColumn] = {}
        """The columns that ``NodeView`` declares, by name. Each joins the list when it is first read."""

        self.resources: Interner[str] = self._amounts.names
        self.states = self._amounts.states
        self._renew_views()

    def _add_column(self, column: _C) -> _C:
        self._columns.append(column)
        return column

    def add_column(self, column: NodeTableColumn) -> None:
        """Add a column from outside, before the first node."""
        self._add_column(column)
        self._contributions.clear()

    def _add_field(self, name: str, read: Callable[[Node], object], dtype: npt.DTypeLike) -> FieldColumn:
        column = FieldColumn(self._capacity, read, dtype)
        for row, node in enumerate(self.nodes):
            column.set_node(row, node, None)
        self._fields[name] = column
        return self._add_column(column)

    # -- arrays behind views --------------------------------------------------------------------------------

    def _renew_views(self) -> None:
        """Expose the arrays of resources as plain attributes, since every decision reads them."""
        self.allocatable = readonly(self._amounts.allocatable)
        self.held = readonly(self._amounts.held)
        self.nonzero = self.held[:NONZERO_ROWS]
        self.requested = self.held[NONZERO_ROWS:]
        self._held_rows = RowViews(self._amounts.held)
        self._neighbours.clear()

    def resource_row(self, resource: str) -> int:
        """Return the index of ``resource`` in the resource-major arrays, adding a zero row if it is new."""
        row = self.resources.get(resource)
        if row is None:
            row = self._amounts.add_resource(resource)
            self._renew_views()
        return row

    def offered(self) -> list[str]:
        """Return the resources that any node offers."""
        return [name for name, row in zip(self.resources.values, self.allocatable, strict=True) if row.any()]

    def resource_rows(self, resources: tuple[str, ...]) -> IntArray | slice | None:
        """Return the indices of ``resources`` in the resource-major arrays, None if one was never seen.

        Adjacent indices are a slice, which copies nothing.
        """
        found = self._resource_rows.get(resources)
        if found is None:
            rows = [row for row in map(self.resources.get, resources) if row is not None]
            if len(rows) < len(resources):
                return None
            neighbours = bool(rows) and rows == list(range(rows[0], rows[0] + len(rows)))
            found = slice(rows[0], rows[-1] + 1) if neighbours else np.array(rows, dtype=np.intp)
            self._resource_rows[resources] = found
        return found

    def neighbours(self, resources: tuple[str, ...]) -> tuple[Int64Array, Int64Array] | None:
        """Return ``allocatable`` and ``requested``, int64[k, capacity] each, if ``resources`` are adjacent; else None.

        They are views that follow every change, and are reused until resources or nodes are added.
        """
        if resources not in self._neighbours:
            rows = self.resource_rows(resources)
            adjacent = isinstance(rows, slice)
            self._neighbours[resources] = (self.allocatable[rows], self.requested[rows]) if adjacent else None
        return self._neighbours[resources]

    def row(self, node_name: str) -> IntArray:
        """Return the row of a node as an array, intp[1]; KeyError where there is no such node."""
        row = self.index[node_name]
        return self._every_row[row : row + 1]

    def names(self) -> StrArray:
        """Return node names, U[n], in row order."""
        if self._names[0] != self.structure:
            names = np.array(self.node_names, dtype=np.str_)
            self._names = (self.structure, readonly(names))
        return self._names[1]

    def name_ranks(self) -> IntArray:
        """Return each row's rank by node name, intp[n]."""
        if self._name_ranks[0] != self.structure:
            ranks = np.empty(self.n, dtype=np.intp)
            ranks[np.argsort(self.names(), kind="stable")] = np.arange(self.n)
            self._name_ranks = (self.structure, readonly(ranks))
        return self._name_ranks[1]

    # -- nodes ----------------------------------------------------------------------------------------------

    def add_node(self, node: Node) -> int:
        """Append a row for ``node`` and return its index; a known name is an update."""
        name = node.name
        if name in self.index:
            return self.update_node(node)
        if self.n == self._capacity:
            self._grow(2 * self._capacity)
        row = self.n
        self.n += 1
        self.index[name] = row
        self.nodes.append(node)
        self.node_names.append(name)
        self._set_node(row, node, None)
        # Pods may have been seen before their node.
        for uid, placed in self._pods.get(name, {}).items():
            self._hold(row, name, self._with_devices(row, uid, placed), 1)
        self._structure_changed()
        return row

    def update_node(self, node: Node) -> int:
        """Update a node's row, keeping its pods, and return the row."""
        row = self.index[node.name]
        before = self.nodes[row]
        self.nodes[row] = node
        if _columns_equal(node, before):
            return row
        devices_before = self.devices.count[row]
        was_claimable = row in self.devices.claimable_rows
        self._set_node(row, node, before)
        if node.status.images != before.status.images:
            # An image's score on every node depends on how many nodes have it.
            self.logs[IMAGES].touch_all()
        if self.devices.count[row] != devices_before or was_claimable:
            self._reassign_devices(row, node)
        self.logs[NODE].touch(row)
        return row

    def set_claimable_gpus(self, name: str, gpus: ClaimableGpus | None) -> None:
        """Set the GPUs that a driver offers on a node, which need not be in the table yet."""
        devices = self.devices
        before = devices.claimable.pop(name, None)
        if gpus is not None:
            devices.claimable[name] = gpus
        row = self.index.get(name)
        if row is None or gpus == before:
            return
        devices.set_node(row, self.nodes[row], None)
        self._usage.touch(row)
        if gpus is None or before is None or gpus.devices != before.devices:
            self.logs[NODE].touch(row)

    def remove_node(self, name: str) -> None:
        """Drop a row; rows behind it move up by one. Pods on it are kept aside until they are removed."""
        row = self.index[name]
        for placed in self._pods.get(name, {}).values():
            self._hold(row, name, placed, -1)
        del self.index[name]
        if not self._pods.get(name):
            self._pods.pop(name, None)
        del self.nodes[row]
        del self.node_names[row]
        for column in self._columns:
            column.delete_row(row, self.n)
        self.n -= 1
        for position in range(row, self.n):
            self.index[self.node_names[position]] = position
        self._structure_changed()

    def _set_node(self, row: int, node: Node, before: Node | None) -> None:
        for column in self._columns:
            column.set_node(row, node, before)
        if len(self.allocatable) < len(self.resources):  # the node brought a new resource
            self._renew_views()

    def _reassign_devices(self, row: int, node: Node) -> None:
        self.devices.reset(row)
        for uid, placed in self._pods.get(node.name, {}).items():
            self.devices.hold(row, placed.pod.gpu, self._with_devices(row, uid, placed).devices, 1)

    def _with_devices(self, row: int, uid: str, placed: PlacedPod) -> PlacedPod:
        """Give devices to a pod that was added before its node was known."""
        if placed.devices or placed.pod.gpu is None or row in self.devices.claimable_rows:
            return placed
        chosen = PlacedPod(placed.pod, self.devices.fullest_fitting(row, placed.pod.gpu))
        self._pods[self._node_of[uid]][uid] = chosen
        return chosen

    def _structure_changed(self) -> None:
        self.structure += 1
        for log in (*self.logs.values(), self.renewed, self.volumes.log):
            log.touch_all()

    def _grow(self, capacity: int) -> None:
        for column in self._columns:
            column.grow(capacity)
        self._renew_views()
        self._capacity = capacity
        self._every_row = readonly(np.arange(capacity))

    # -- pods -----------------------------------------------------------------------------------------------

    def add_pod(self, pod: PodView, node_name: str, devices: tuple[int, ...] | None = None) -> None:
        """Count ``pod`` on ``node_name``.

        ``devices`` are the GPU devices it holds; by default those its annotation names, and where it names none, the
        fullest that fit it (so that a pod bound by another scheduler is counted on devices it could have).
        """
        uid = pod.uid
        if uid in self._node_of:
            raise ValueError(f"pod {pod.key} ({uid}) is already on node {self._node_of[uid]}")
        row = self.index.get(node_name)
        if not pod.is_current:
            pod.count_as_reported()
            if pod.info.spec.resource_claims and self.claims is not None:
                self.claims.show(pod, is_placed=True)
        if devices is None:
            devices = () if pod.gpu is None else self._devices_of(pod, pod.gpu, row)
        placed = _new_tuple(PlacedPod, (pod, devices))
        fork = self._fork
        if fork is not None:
            fork.before(node_name)
        elif self.on_reserve is not None and row is not None and (not pod.node_name or pod.is_assumed):
            self.on_reserve(pod, row, devices)
        self._node_of[uid] = node_name
        on_node = self._pods.get(node_name)
        if on_node is None:
            on_node = self._pods[node_name] = {}
        on_node[uid] = placed
        if row is not None:
            self._hold(row, node_name, placed, 1)
            if fork is None or not fork.quiet:
                self._usage.touch(row)

    def _devices_of(self, pod: PodView, request: GpuRequest, row: int | None) -> tuple[int, ...]:
        if row in self.devices.claimable_rows:
            return ()
        named = pod.device_indices if GPU_INDEX_ANNOTATION in pod.plain_annotations else ()
        return named if named or row is None else self.devices.fullest_fitting(row, request)

    def remove_pod(self, uid: str) -> PlacedPod:
        """Stop counting a pod; KeyError if it is on no node."""
        node_name = self._node_of.pop(uid)
        fork = self._fork
        if fork is not None:
            fork.before(node_name)
        on_node = self._pods[node_name]
        placed = on_node.pop(uid)
        row = self.index.get(node_name)
        if row is not None:
            self._hold(row, node_name, placed, -1)
            if fork is None or not fork.quiet:
                self._usage.touch(row)
        elif not on_node:
            del self._pods[node_name]
        return placed

    def add_pods(self, pods: Sequence[PodView], rows: list[int]) -> None:
        """Do :meth:`add_pod` for current views of new pods that share their spec, given the rows of their nodes."""
        contribution = self._contribution(pods[0].info)
        if contribution.columns or self._fork is not None or self.on_reserve is not None:
            # Each of these must be told of every single pod.
            for pod, row in zip(pods, rows, strict=True):
                self.add_pod(pod, self.node_names[row])
            return
        names = self.node_names
        node_of = self._node_of
        by_node = self._pods
        for pod, row in zip(pods, rows, strict=True):
            name = names[row]
            node_of[pod.uid] = name
            by_node.setdefault(name, {})[pod.uid] = _new_tuple(PlacedPod, (pod, ()))
        self._hold_resources(rows, contribution, 1)
        self._usage.touch_many(rows)

    def remove_pods(self, pods: Sequence[PodView]) -> None:
        """Do :meth:`remove_pod` for pods that share their spec, and whose nodes are in the table."""
        if len(pods) == 1:
            self.remove_pod(pods[0].uid)
            return
        contribution = self._contribution(pods[0].info)
        if contribution.columns or self._fork is not None:
            for pod in pods:
                self.remove_pod(pod.uid)
            return
        node_of = self._node_of
        by_node = self._pods
        index = self.index
        rows = []
        for pod in pods:
            name = node_of.pop(pod.uid)
            del by_node[name][pod.uid]
            rows.append(index[name])
        self._hold_resources(rows, contribution, -1)
        self._usage.touch_many(rows)

    def renew_pod(self, uid: str, pod: Pod, node_name: str | None = None) -> bool:
        """Replace the pod object where neither its requests nor its labels changed.

        The view switches to ``pod`` and keeps its compiled spec, to avoid recompiling per node. Returns False without
        effect if the pod is not on ``node_name`` (None: on any node).
        """
        counted_on = self._node_of.get(uid)
        if counted_on is None or (node_name is not None and counted_on != node_name):
            return False
        self._pods[counted_on][uid].pod.pod = pod
        row = self.index.get(counted_on)
        if row is not None:
            self.renewed.touch(row)
        return True

    def restore_pods(self, node_name: str, pods: dict[str, PlacedPod], *, quiet: bool = False) -> None:
        """Make ``pods`` (uid -> placed pod, in order) the pods of a node again; only differences cost anything."""
        row = self.index.get(node_name)
        now = self._pods.get(node_name, {})
        for uid, placed in now.items():
            if pods.get(uid) is not placed:
                if self._node_of.get(uid) == node_name:  # else it is back on another node already
                    del self._node_of[uid]
                if row is not None:
                    self._hold(row, node_name, placed, -1)
        for uid, placed in pods.items():
            if now.get(uid) is not placed:
                self._node_of[uid] = node_name
                if row is not None:
                    self._hold(row, node_name, placed, 1)
        self._pods[node_name] = pods
        if row is not None:
            if not quiet:
                self._usage.touch(row)
        elif not pods:
            del self._pods[node_name]

    def _hold(self, row: int, node_name: str, placed: PlacedPod, sign: int) -> None:
        """Add a pod to all columns (sign +1), or remove it (-1)."""
        pod = placed.pod
        contribution = self._contributions.get(pod.info) or self._contribution(pod.info)
        # This is _hold_resources for one row, without its loops over rows: it runs at every placement.
        for resource, amount in contribution.amounts:
            self._held_rows[resource][row] += sign * amount
        self.states.by_row[row] += sign * contribution.step
        self.priorities[contribution.priority] += sign
        for column in contribution.columns:
            column.hold_pod(row, node_name, pod, placed.devices, sign)

    def _hold_resources(self, rows: Sequence[int], contribution: _Contribution, sign: int) -> None:
        for resource, amount in contribution.amounts:
            held = self._held_rows[resource]
            change = sign * amount
            for row in rows:
                held[row] += change
        states = self.states.by_row
        step = sign * contribution.step
        for row in rows:
            states[row] += step
        self.priorities[contribution.priority] += sign * len(rows)

    def node_of(self, uid: str) -> str | None:
        """Return name of the node a pod is counted on, None if on none."""
        return self._node_of.get(uid)

    def devices_of(self, uid: str) -> tuple[int, ...]:
        """Return the GPU devices that a pod holds on a node of the table."""
        node = self._node_of.get(uid)
        return self._pods[node][uid].devices if node is not None and node in self.index else ()

    def pods_on(self, node_name: str) -> Iterable[PlacedPod]:
        """Return a node's pods in insertion order. They are a copy, since a feasibility query removes and adds pods."""
        return tuple(self._pods.get(node_name, {}).values())

    def pods_by_uid(self, node_name: str) -> Mapping[str, PlacedPod]:
        """Return a node's pods without a copy. They are valid until the next change."""
        return self._pods.get(node_name, {})

    def pods(self) -> Iterator[tuple[str, PlacedPod]]:
        """Iterate over (node name, placed pod) in row order."""
        for name in self.node_names:
            for placed in self.pods_on(name):
                yield name, placed

    @property
    def pods_version(self) -> tuple[int, ...] | None:
        """A version that changes with :meth:`pods`; None inside a quiet fork, whose changes are not logged."""
        if self._fork is not None and self._fork.quiet:
            return None
        return self.structure, self._usage.position, self.renewed.position

    def rows_with_other_pods(self, version: tuple[int, ...] | None) -> NodeRows | None:
        """Return the rows whose pods have changed since a :attr:`pods_version`; None if that may be any row."""
        if version is None or self.pods_version is None or version[0] != self.structure:
            return None
        used = self._usage.touched(version[1])
        renewed = self.renewed.touched(version[2])
        return None if used is None or renewed is None else list({*used, *renewed})

    def limit_totals(self, resource: str) -> Int64Array:
        """Return the sum of the limits of each row's pods, int64[n]. It is valid until the next change."""
        return self._of_pods(f"limit of {resource}", lambda row: self.limit_total(row, resource))

    def _of_pods(self, key: str, compute: Callable[[int], int]) -> Int64Array:
        """Return ``compute(row)`` for all rows. It is stored under ``key`` until the row's pods change."""
        version, totals = self._pod_totals.get(key) or (None, np.zeros(0, dtype=np.int64))
        rows = self.rows_with_other_pods(version)
        if rows is None:
            rows = list(range(self.n))
            totals = np.zeros(self.n, dtype=np.int64)
        for row in rows:
            totals[row] = compute(row)
        self._pod_totals[key] = (self.pods_version, totals)
        return totals

    def limit_total(self, row: int, resource: str) -> int:
        """Return the sum of the limits of one row's pods."""
        return sum(placed.pod.limit(resource) for placed in self.pods_on(self.node_names[row]))

    def milliwatt_totals(self) -> Int64Array:
        """Return :meth:`milliwatts` of each row, int64[n]."""
        return self._of_pods("milliwatts", self.milliwatts)

    def milliwatts(self, row: int) -> int:
        """Return the sum of the own power of one row's pods."""
        watts = [placed.pod.watts for placed in self.pods_on(self.node_names[row])]
        return round(float(np.nansum(watts)) * MILLIWATTS)

    def rows_in_use(self) -> BoolArray:
        """Return :meth:`is_in_use` of each row, bool[n]."""
        return self._of_pods("in use", self.is_in_use) > 0

    def is_in_use(self, row: int) -> bool:
        """Return whether a row has a pod other than those of DaemonSets and static pods."""
        pods = (placed.pod for placed in self.pods_by_uid(self.node_names[row]).values())
        return any(pod.is_current or not belongs_to_node(pod.pod) for pod in pods)

    def annotations(self, key: str) -> StrArray:
        """Return each row's value of an annotation, U[n], cached until a Node changes."""
        position, values = self._annotations.get(key) or (-1, None)
        if values is None or position != self.logs[NODE].position:
            values = readonly(np.array([node.metadata.annotations.get(key, "") for node in self.nodes], dtype=np.str_))
            self._annotations[key] = (self.logs[NODE].position, values)
        return values

    @property
    def run_times(self) -> RunTimes | None:
        """The present run's model of run times by node; None if they do not depend on it."""
        return shown_run_times()

    def own_column(self, name: str) -> AnyArray:
        """Return each row's value in a column of the node table, cached until a Node changes."""
        position, values = self._own_columns.get(name) or (-1, None)
        if values is None or position != self.logs[NODE].position:
            values = readonly(node_cells(self.nodes, name))
            self._own_columns[name] = (self.logs[NODE].position, values)
        return values

    def pod_counts(self) -> Counter[str]:
        """Return the number of pods on each node of the table, by name."""
        return Counter({name: len(self._pods.get(name, ())) for name in self.index})

    # -- pods by selector and domain --------------------------------------------------------------------------

    def domains(self, key: str) -> Domains:
        """Return the cluster's topology domains for label ``key``, cached until a Node changes."""
        position = self.logs[NODE].position
        if self._domains[0] != position:
            self._domains = (position, {})
        found = self._domains[1].get(key)
        if found is None:
            found = self._domains[1][key] = domains_of(self.labels[key], self.n)
        return found

    def pods_matching(self, selector: PodSelector) -> SelectorColumn:
        """Return the count column for ``selector``, created on first use and then kept current."""
        if not self.counts.counting:
            # From the first selector on, the counts track every pod.
            self._contributions.clear()
        return self.counts.column(selector, ((name, placed.pod) for name, placed in self.pods()))

    def _replica_counts(self) -> ReplicaCounts:
        """Return the counts by job, created on first use and then kept current."""
        if self._replicas is None:
            self._replicas = self._add_column(ReplicaCounts(self.index))
            self._contributions.clear()
            for name, placed in self.pods():
                self._replicas.hold_pod(self.index[name], name, placed.pod, placed.devices, 1)
        return self._replicas

    def per_domain(self, column: CountColumn, domains: Domains) -> Int64Array:
        """Sum a column by domain, int64[domains.size]; treat the result as read-only."""
        return self.counts.per_domain(column, domains)

    # -- what-if --------------------------------------------------------------------------------------------

    def shift(self, rows: IntArray, held: Int64Array) -> None:
        """Add ``held`` int64[k, h], in the order of the first h rows of the table's, to what distinct ``rows`` hold.

        For dry runs over many rows, which put everything back: no other column changes, and the change logs record
        nothing.
        """
        self._amounts.held[: held.shape[1], rows] += held.T

    def held_by(self, pod: PodView) -> Int64Array:
        """Return a pod's contribution to the first rows of ``held``, int64[h]; treat it as read-only."""
        contribution = self._contribution(pod.info)
        if contribution.array is None:
            contribution.array = np.array(contribution.held, dtype=np.int64)
        return contribution.array

    def state_step(self, pod: PodView) -> int:
        """Return what a pod adds to the resource state of its node."""
        return self._contribution(pod.info).step

    def _contribution(self, info: SpecInfo) -> _Contribution:
        contribution = self._contributions.get(info)
        if contribution is None:
            contribution = self._new_contribution(info)
            self._contributions[info] = contribution
        return contribution

    def _new_contribution(self, info: SpecInfo) -> _Contribution:
        nonzero = info.held_nonzero if self._sidecar_requests else info.held_without_sidecars
        held = [nonzero[CPU], nonzero[MEMORY], 1]  # the first resource is the pod's slot
        for resource, amount in info.requests.items():
            row = NONZERO_ROWS + self.resource_row(resource)
            held += [0] * (row + 1 - len(held))
            held[row] += amount
        amounts = [(row, amount) for row, amount in enumerate(held) if amount]
        if info.template is None:
            columns = [column for column in self._columns if column.tracks(info)]
        else:  # no column chooses its pods by their amounts
            columns = self._contribution(info.template).columns
        return _Contribution(held, amounts, packed(held), info.priority, columns)

    def prepare(self, template: SpecInfo, infos: Sequence[SpecInfo], requests: Mapping[str, Int64Array]) -> None:
        """Compute at once what pods of a ``template`` add to their nodes, from ``requests`` by spec."""
        shared = self._contribution(template)
        held = np.tile(shared.held, (len(infos), 1))
        for resource, amounts in requests.items():
            held[:, NONZERO_ROWS + self.resource_row(resource)] = amounts
            if resource in (CPU, MEMORY):
                held[:, (CPU, MEMORY).index(resource)] = amounts

        rows = np.flatnonzero(held.any(axis=0)).tolist()
        pairs = zip(*(zip(repeat(row), held[:, row].tolist()) for row in rows), strict=True)
        steps = packed(held.T.astype(object)).tolist()
        priority = repeat(shared.priority)
        contributions = map(_Contribution, held.tolist(), pairs, steps, priority, repeat(shared.columns))
        self._contributions.store(infos, contributions)

    def held_by_all(self, groups: Iterable[Iterable[PodView]]) -> Int64Array:
        """Return the total contribution of each group of pods, in the form that :meth:`shift` takes."""
        each = [[self.held_by(pod) for pod in pods] for pods in groups]
        totals = np.zeros((len(each), len(self.held)), dtype=np.int64)
        for total, held_by_group in zip(totals, each, strict=True):
            for held in held_by_group:
                total[: len(held)] += held
        return totals

    def fork(self, *, quiet: bool = False) -> Fork:
        """Start a transaction on pod placements, ended by ``revert()`` or ``commit()``.

        Forks nest; nodes must not change while one is open. ``quiet`` leaves the change logs alone (:class:`Fork`).
        """
        self._fork = Fork(self, self._fork, quiet)
        return self._fork


def _columns_equal(node: Node, other: Node) -> bool:
    """Return whether two nodes agree in all that a column may read, which excludes the resource version."""
    return (
        node.spec == other.spec
        and node.status == other.status
        and node.metadata.labels == other.metadata.labels
        and node.metadata.annotations == other.metadata.annotations
    )
