"""The plugins' view of nodes: read-only arrays over rows of the table.

Every accessor returns an array with one entry per row of the view. The view also records which groups of columns were
read: that, not a declaration by the author, determines which changes invalidate a cached result. It is exact for
node-local plugins: a plugin's control flow depends on what it read, so as long as none of that changed it would read
the same again and return the same.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Generic, Self, TypeVar, overload

import numpy as np
import numpy.typing as npt

from ksched.errors import PluginError
from ksched.objects import CPU, MEMORY, Node, Taint
from ksched.objects.core.tolerations import tolerates
from ksched.objects.gpu import means_whole_gpus
from ksched.objects.host_ports import HostPort
from ksched.objects.node_labels import NODE_LABELS
from ksched.objects.node_power import annotated_pue, annotated_watts
from ksched.objects.resources import amounts
from ksched.objects.wellknown import PRICE_ANNOTATION, REQUESTED_RUN
from ksched.tables import unknown_names
from ksched.tables.affinity_terms import Namespaces
from ksched.tables.arrays import AnyArray, BoolArray, FloatArray, Int32Array, Int64Array, IntArray, StrArray, readonly
from ksched.tables.devices import LARGEST, TOTAL, WHOLE, WHOLLY_FREE, DeviceColumns, DeviceState
from ksched.tables.input_use import note_use
from ksched.tables.network import Peers, shown_network
from ksched.tables.node_columns import NO_IMAGE, Domains, ImageState, map_distinct
from ksched.tables.node_table import (
    COUNTED,
    DEVICE_STATE,
    ELSEWHERE,
    IMAGES,
    NODE,
    RESOURCES,
    SPECIFIC,
    USAGE,
    Metrics,
    NodeTable,
)
from ksched.tables.pod_counts import CountColumn, PodSelector, TermColumn, TermKind, pod_selector
from ksched.tables.pod_view import PodView
from ksched.tables.run_times import annotated_speed, shown_inputs, shown_model
from ksched.tables.signals import Forecast, shown_signals
from ksched.tables.unknown_names import note, note_column, note_input, watched_nodes
from ksched.tables.usage_history import Unknown, history_of, query
from ksched.tables.volumes import VolumeColumns
from ksched.units import MILLIWATTS

_NONZERO_RESOURCES = (CPU, MEMORY)
_NONZERO_ROW = {CPU: 0, MEMORY: 1}
_INTP = np.dtype(np.intp)
"""As a dtype, since numpy takes as long to make one of a type as to make a small array."""
_S = TypeVar("_S", bound=np.generic)


class NodeField(Generic[_S]):
    """Declare a column of numbers or truth values as an attribute of :class:`NodeView`, like its ``unschedulable``.

    Nothing else needs to change: a table builds the column when it is first read and then keeps it current, and
    reading it sets the view's ``reads``.

    Args:
        dtype: The type of the array.
        read: Computes a node's value from its spec, status, labels and annotations.
        doc: The column's text in the reference.
    """

    def __init__(self, dtype: type[_S], read: Callable[[Node], object], doc: str) -> None:
        self._dtype = dtype
        self._read = read
        self.__doc__ = doc

    def __set_name__(self, owner: type[NodeView], name: str) -> None:
        self._owner = owner
        self._name = name

    def __reduce__(self) -> tuple[Any, ...]:
        # By name, so that a table can be pickled although ``read`` is a lambda.
        return getattr, (self._owner, self._name)

    def _value_of(self, node: Node) -> object:
        return self._read(node)

    @overload
    def __get__(self, view: None, owner: type) -> Self: ...
    @overload
    def __get__(self, view: NodeView, owner: type) -> npt.NDArray[_S]: ...
    def __get__(self, view: NodeView | None, owner: type) -> Self | npt.NDArray[_S]:
        if view is None:
            return self
        view.reads |= NODE | SPECIFIC
        column = view._table._fields.get(self._name)
        if column is None:
            column = view._table._add_field(self._name, self._value_of, self._dtype)
        return readonly(column.values[view._select])


def annotated_price(node: Node) -> float | None:
    """Read a node's price. Anyone may annotate a node, so text that is no price counts as unknown."""
    try:
        price = float(node.metadata.annotations[PRICE_ANNOTATION])
    except (KeyError, ValueError):
        return None
    return price if 0 <= price < math.inf else None


def _hourly_price(node: Node) -> float:
    return annotated_price(node) or 0.0


def _noted_watts(watts: FloatArray) -> FloatArray:
    """Record that a policy has read watts, if there are any."""
    if not np.isnan(watts).all():
        note_input("watts")
    return watts


class NodeView:
    """Columns over ``rows`` of a table (all rows for None). ``len(view)`` is n in every accessor's docstring.

    Examples:
        >>> from ksched.testing import make_node, make_pod, make_table
        >>> table = make_table([make_node("a", cpu=4), make_node("b", cpu=8)], [(make_pod(cpu=3), "a")])
        >>> nodes = ksched.tables.NodeView(table)
        >>> nodes.free("cpu").tolist()
        [1000, 8000]
        >>> nodes.names[nodes.free("cpu") >= 2000].tolist()
        ['b']
    """

    __slots__ = ("_rows", "_select", "_table", "everything", "n", "reads")

    def __init__(self, table: NodeTable, rows: IntArray | list[int] | None = None) -> None:
        self._table = table
        self._rows = rows
        self.everything = rows is None
        """Whether these are all nodes of the cluster, in the order of the table."""
        self.n: int
        """``len(view)``."""
        self._select: IntArray | slice
        if rows is None:
            self.n, self._select = table.n, slice(0, table.n)
        elif len(rows) == 1:
            # Slices are cheaper than index arrays.
            row = int(rows[0])
            self.n, self._select = 1, slice(row, row + 1)
        else:
            self.n, self._select = len(rows), np.array(rows, dtype=_INTP) if isinstance(rows, list) else rows
        self.reads = 0
        """Bit set of the column groups read through this view so far, and the flags of :mod:`.node_table`."""

    def __len__(self) -> int:
        return self.n

    @property
    def select(self) -> IntArray | slice:
        """An index that picks this view's rows out of an array over all nodes of the cluster."""
        self.reads |= SPECIFIC
        return self._select

    @property
    def rows(self) -> IntArray:
        """Row numbers in the table, intp[n]; for indexing a plugin's per-node state."""
        self.reads |= SPECIFIC
        if isinstance(self._rows, np.ndarray):
            return self._rows
        return np.arange(self.n, dtype=np.intp) if self._rows is None else np.array(self._rows, dtype=np.intp)

    @property
    def numbers(self) -> Sequence[int]:
        """:attr:`rows` as Python integers, which iterate faster when there are few."""
        self.reads |= SPECIFIC
        return self._numbers()

    def _numbers(self) -> Sequence[int]:
        rows = self._rows
        if isinstance(rows, np.ndarray):
            numbers: list[int] = rows.tolist()
            return numbers
        return range(self.n) if rows is None else rows

    @property
    def names(self) -> StrArray:
        """Node names, U[n]."""
        self.reads |= NODE | SPECIFIC
        return self._table.names()[self._select]

    @property
    def name_ranks(self) -> IntArray:
        """Each node's rank by name in the cluster, intp[n]; faster than names."""
        self.reads |= ELSEWHERE
        return self._table.name_ranks()[self._select]

    @property
    def objects(self) -> list[Node]:
        """The Node objects, for fields that have no column; slower than any column."""
        self.reads |= NODE | SPECIFIC
        nodes = self._table.nodes
        selected = list(nodes) if self._rows is None else [nodes[row] for row in self.numbers]
        return watched_nodes(selected) if unknown_names.watches_pods else selected

    def any_priority_below(self, priority: int) -> bool:
        """Return whether any pod in the cluster has a lower priority."""
        self.reads |= ELSEWHERE
        return any(count and held < priority for held, count in self._table.priorities.items())

    def pods(self, where: BoolArray | None = None) -> Iterator[PodView]:
        """Return the pods on the nodes, optionally filtered by ``where``, with those that are being bound.

        Columns such as :meth:`pods_matching` are faster.
        """
        self.reads |= ELSEWHERE
        for name in (self.names if where is None else self.names[where]).tolist():
            yield from (placed.pod.on_node(name) for placed in self._table.pods_on(name))

    # -- labels and taints ----------------------------------------------------------------------------------

    def column(self, name: str) -> AnyArray:
        """Return a column of the node table, by the header as written: float64[n] with NaN where empty, or U[n].

        Nodes from no table give their label or annotation of that name.

        Raises:
            PluginError: No node has it. The message lists the columns.
        """
        self.reads |= NODE | SPECIFIC
        values = self._table.own_column(name)
        note_column("node", name)
        return values[self._select]

    @property
    def signals(self) -> frozenset[str]:
        """The names of the signals that the input has."""
        return frozenset(shown_signals().names)

    def signal(self, name: str) -> FloatArray:
        """Return the present value of a signal, float64[n]: "carbon" (g/kWh), "price" (per kWh), or another header.

        When it changes, waiting pods are tried again and job policies are called.

        Raises:
            PluginError: There is no such signal, or it does not cover the present time.
        """
        self.reads |= NODE | SPECIFIC
        values = shown_signals().present(name, self._table)
        note_input(f"signal {name}")
        note_use("signals", name)
        return values[self._select]

    def forecast(self, name: str, seconds: float) -> Forecast:
        """Return the values of a :meth:`signal` in the next ``seconds``, or until it ends. This is not node-local.

        The result has ``times_s``, float64[k + 1], which begin now, and the ``values`` between them, float64[n, k],
        with their ``mean`` over the nodes. They are exact unless the experiment sets ``forecast: {error: ...}``, and
        the summary names that foresight.
        """
        self.reads |= ELSEWHERE
        forecast = shown_signals().forecast(name, self._table, self._select, seconds)
        note_input(f"signal {name}")
        note_use("signals", name)
        note_input("forecast")
        return forecast

    def label(self, key: str) -> StrArray:
        """Return the value of label ``key``, U[n]; "" where the node has none."""
        self.reads |= NODE | SPECIFIC
        labels = self._table.labels
        if key not in labels and NODE_LABELS.get(key, key) in labels:  # a column such as zone has a well-known label
            key = NODE_LABELS[key]
        return unknown_names.watched_label(key, labels[key].text(self._select))

    def annotation(self, key: str) -> StrArray:
        """Return the value of annotation ``key``, U[n]; "" where the node has none."""
        note("annotation", key)
        self.reads |= NODE | SPECIFIC
        return self._table.annotations(key)[self._select].copy()

    @property
    def label_keys(self) -> frozenset[str]:
        """The label keys present on any node of the cluster."""
        self.reads |= ELSEWHERE
        return frozenset(self._table.labels.keys())

    def per_label(self, key: str, fn: Callable[[str | None], object], dtype: npt.DTypeLike) -> AnyArray:
        """Return ``fn(value)`` per node, called once per distinct value of label ``key`` (None: absent); dtype[n]."""
        self.reads |= NODE | SPECIFIC
        return self._table.labels[key].map(self._select, fn, dtype)

    def per_taints(self, fn: Callable[[tuple[Taint, ...]], object], dtype: npt.DTypeLike) -> AnyArray:
        """Return ``fn(taints)`` per node, called once per distinct tuple of taints; dtype[n]."""
        self.reads |= NODE | SPECIFIC
        taints = self._table.taints
        return map_distinct(taints.ids[self._select], taints.lists, fn, dtype)

    def untolerated_taints(self, pod: PodView) -> Int64Array:
        """Count the taints of each node that the pod does not tolerate, int64[n].

        The default filters reject a node with such a taint, unless its effect is PreferNoSchedule.
        """
        tolerations = pod.tolerations

        def count(taints: tuple[Taint, ...]) -> int:
            return sum(not any(tolerates(toleration, taint) for toleration in tolerations) for taint in taints)

        return self.per_taints(count, np.int64)

    unschedulable = NodeField(
        np.bool_, lambda node: bool(node.spec.unschedulable), "spec.unschedulable (cordoned), bool[n]."
    )

    def per_labels(
        self, keys: Sequence[str], fn: Callable[[tuple[str | None, ...]], object], dtype: npt.DTypeLike
    ) -> AnyArray:
        """Return ``fn(values of keys)`` per node, called once per distinct combination of values (None: absent);
        dtype[n]."""
        self.reads |= NODE | SPECIFIC
        ids = np.zeros(self.n, dtype=np.int64)
        columns = [self._table.labels[key] for key in keys]
        for column in columns:
            # Renumbered at each step: the product of many keys' sizes would not fit an integer.
            combined = ids * len(column.values) + column.ids[self._select]
            ids = np.unique(combined, return_inverse=True)[1]
        _, first = np.unique(ids, return_index=True)
        rows = self.rows[first].tolist()
        of_rows = [tuple(column.values.values[column.ids[row]] for column in columns) for row in rows]
        return map_distinct(ids.astype(np.int32), of_rows, fn, dtype)

    @property
    def structure(self) -> int:
        """A counter of node additions and removals. Row indices are stable while it is unchanged."""
        self.reads |= ELSEWHERE
        return self._table.structure

    def row_of(self, name: str) -> int | None:
        """Return the row in the table of the node ``name``, None if there is no such node."""
        self.reads |= ELSEWHERE
        return self._table.index.get(name)

    # -- resources ------------------------------------------------------------------------------------------

    def allocatable(self, resource: str) -> Int64Array:
        """Return status.allocatable, int64[n]: cpu in millicores, memory and storage in bytes, else units; 0 where
        absent.

        Here and in all other accessors, "gpu" and "nvidia.com/gpu" count whole GPUs, also those of a job table. A
        device of which a pod holds a share counts as requested.
        """
        self.reads |= NODE | RESOURCES
        row = self._table.resources.get(resource)
        if row is not None:
            allocatable: Int64Array = self._table.allocatable[row][self._select]
            return allocatable
        if self._counts_devices(resource):
            return self.devices.count
        return self._unknown(resource)

    cpu_capacity = NodeField(
        np.int64,
        lambda node: amounts({**node.status.allocatable, **node.status.capacity}).get("cpu", 0),
        "status.capacity of CPU in millicores, which includes what is reserved for the system, int64[n].",
    )

    memory_capacity = NodeField(
        np.int64,
        lambda node: amounts({**node.status.allocatable, **node.status.capacity}).get("memory", 0),
        "status.capacity of memory in bytes, which includes what is reserved for the system, int64[n].",
    )

    _price = NodeField(np.float64, _hourly_price, "The column behind :attr:`price`.")

    @property
    def price(self) -> FloatArray:
        """The hourly price, from ``--price``, the node table or the annotation ``ksched.dev/price``, float64[n]; 0
        where unknown."""
        note("annotation", PRICE_ANNOTATION)
        return self._price

    _idle_watts = NodeField(np.float64, lambda node: annotated_watts(node)[0], "The column behind :attr:`idle_watts`.")
    _max_watts = NodeField(np.float64, lambda node: annotated_watts(node)[1], "The column behind :attr:`max_watts`.")

    @property
    def idle_watts(self) -> FloatArray:
        """The power when idle, from the node table or the annotation ``ksched.dev/idle-watts``, float64[n]; NaN where
        unknown."""
        return _noted_watts(self._idle_watts)

    @property
    def max_watts(self) -> FloatArray:
        """The power at full load, from the node table or the annotation ``ksched.dev/max-watts``, float64[n]; NaN
        where unknown."""
        return _noted_watts(self._max_watts)

    pue = NodeField(
        np.float64,
        annotated_pue,
        "Power usage effectiveness, from the node table or the annotation ``ksched.dev/pue``, float64[n]; 1 where "
        "unknown.",
    )

    @property
    def job_watts(self) -> FloatArray:
        """The sum of ``pod.watts`` over the node's pods that have their own power, float64[n]."""
        self.reads |= USAGE | COUNTED | SPECIFIC
        table = self._table
        if table.pods_version is None:  # a dry run, as in limits
            return np.array([table.milliwatts(row) / MILLIWATTS for row in self._numbers()])
        return np.asarray(table.milliwatt_totals()[self._select] / MILLIWATTS)

    def added_watts(self, pod: PodView) -> FloatArray:
        """Return the power that a pod would add to each node, with its PUE, float64[n].

        That is the experiment's power model with the pod, minus the same without it. Pods are expected to use their
        requests, and a share of a GPU to go where GpuShare's ``deviceSelection`` puts it. Under the built-in curves, a
        pod that has its own ``watts`` adds those.
        """
        from ksched.tables.power import shown_power  # its views derive from this one

        return shown_power().added_watts(pod, self)

    _speed = NodeField(np.float64, annotated_speed, "The column behind :meth:`speed` outside a replay.")

    def speed(self, pod: PodView) -> FloatArray:
        """Return the factor that divides a pod's run time on each node, float64[n]; 0 where it cannot run.

        It assumes that the pod has no neighbours. In a real cluster, it is the annotation ``ksched.dev/speed``, or 1.
        """
        model = self._table.run_times
        if model is None:
            return self._speed
        self.reads |= NODE | SPECIFIC
        note_input("run times by node")
        return model.speeds(pod, self._table)[self._select]

    def run_time(self, pod: PodView) -> FloatArray:
        """Return the seconds that a pod is expected to run on each node, float64[n].

        That is its estimated run time, or else the requested one, over :meth:`speed`, plus the seconds that a run-time
        model adds. It is infinite where the pod cannot run, and everywhere if it has neither.
        """
        work_s = pod.estimated_run_s
        if work_s is None and REQUESTED_RUN in pod.plain_annotations:
            work_s = pod.requested_run_s
        speeds = self.speed(pod)
        seconds = np.full(self.n, np.inf)
        if work_s is not None:
            np.divide(work_s, speeds, out=seconds, where=speeds > 0)
        model = self._table.run_times
        return seconds if model is None else seconds + model.added_seconds(pod, self._table)[self._select]

    @property
    def model(self) -> Any:
        """The attributes and methods of the class that ``run_time.model`` names. This is not node-local.

        They belong to a copy that has had every hook of the run's model, but makes other random draws. Only read it:
        a policy that changes it is refused.

        Raises:
            PluginError: The run has no such model. A real cluster never has one.
        """
        self.reads |= ELSEWHERE
        model = shown_model()
        if model is None:
            problem = "the policy reads nodes.model, but there is no run-time model"
            remedy = "only a replay has one, from the key run_time.model"
            raise PluginError.for_missing("model", "nodes.model", problem, remedy)
        note_column("model", model.name)
        return model.view

    def input_ready_s(self, pod: PodView) -> FloatArray:
        """Return when the data from a pod's predecessors would be on each node, float64[n]; 0 if it has none.

        They are seconds, like ``plan.now_s``. A pod that is placed earlier holds its node and waits, so it would end
        :meth:`run_time` after the later of the two. Of a job that is still held, only the ended predecessors count.
        """
        inputs = shown_inputs()
        if inputs is None:
            return np.zeros(self.n)
        self.reads |= NODE | SPECIFIC
        note_input("dependencies")
        return inputs.ready_s(pod, self._table)[self._select]

    def declares(self, resource: str) -> BoolArray:
        """Return whether status.allocatable lists ``resource``, even as 0, bool[n]."""
        self.reads |= NODE | SPECIFIC
        row = self._table.resources.get(resource)
        if row is None:
            if self._counts_devices(resource):
                return self.devices.count > 0
            return np.zeros(self.n, dtype=np.bool_)
        declared = self._table.allocatable[row, self._select] > 0
        for position in np.flatnonzero(~declared).tolist():
            declared[position] = resource in self._table.nodes[int(self.rows[position])].status.allocatable
        return declared

    def served(self, resource: str) -> bool:
        """Return whether devices back ``resource`` on nodes that lack it in allocatable."""
        self.reads |= NODE
        served = self._table.served
        return served is not None and resource in served.classes

    def devices_serving(self, resource: str) -> Int64Array:
        """Return the total and allocated numbers of devices that back a :meth:`served` resource, int64[2, n]."""
        self.reads |= NODE | USAGE | SPECIFIC
        served = self._table.served
        assert served is not None, "ask served() first"
        return self._selected(served.devices(resource))

    def requested(self, resource: str) -> Int64Array:
        """Return the sum of the requests of the pods on the node, int64[n]; "pods" is their number."""
        self.reads |= USAGE | RESOURCES
        row = self._table.resources.get(resource)
        if row is not None:
            requested: Int64Array = self._table.requested[row][self._select]
            return requested
        if self._counts_devices(resource):
            return self.devices.count - self.devices.wholly_free
        return self._unknown(resource)

    def limits(self, resource: str) -> Int64Array:
        """Return the sum of the limits of the pods on the node, int64[n]."""
        self.reads |= USAGE | COUNTED | SPECIFIC
        table = self._table
        if table.pods_version is None:  # a dry run, whose changes cannot be followed
            return np.array([table.limit_total(row, resource) for row in self._numbers()], dtype=np.int64)
        return table.limit_totals(resource)[self._select].copy()

    @property
    def in_use(self) -> BoolArray:
        """Whether the node has a pod other than those of DaemonSets and static pods, bool[n]."""
        self.reads |= USAGE | COUNTED | SPECIFIC
        table = self._table
        if table.pods_version is None:  # a dry run, as in limits
            return np.array([table.is_in_use(row) for row in self._numbers()], dtype=np.bool_)
        return table.rows_in_use()[self._select]

    def free(self, resource: str) -> Int64Array:
        """Return allocatable - requested, int64[n]: without the incoming pod; negative on an overcommitted node."""
        self.reads |= NODE | USAGE | RESOURCES
        table, select = self._table, self._select
        row = table.resources.get(resource)
        if row is None:
            return self.allocatable(resource) - self.requested(resource)
        free: Int64Array = table.allocatable[row][select] - table.requested[row][select]
        return free

    def nonzero_requested(self, resource: str) -> Int64Array:
        """Return requested cpu or memory, counting 100m / 200 MiB for containers without requests, int64[n].

        Raises:
            KeyError: ``resource`` is neither "cpu" nor "memory".
        """
        self.reads |= USAGE | RESOURCES
        requested: Int64Array = self._table.nonzero[_NONZERO_ROW[resource]][self._select]
        return requested

    def allocatable_of(self, resources: tuple[str, ...]) -> Int64Array:
        """Return :meth:`allocatable` of each of ``resources``, int64[k, n]."""
        self.reads |= NODE | RESOURCES
        rows = self._table.resource_rows(resources)
        if rows is None:
            return np.array([self.allocatable(resource) for resource in resources])
        return self._selected(self._table.allocatable)[rows]

    def requested_of(self, resources: tuple[str, ...]) -> Int64Array:
        """Return :meth:`requested` of each of ``resources``, int64[k, n]."""
        self.reads |= USAGE | RESOURCES
        rows = self._table.resource_rows(resources)
        if rows is None:
            return np.array([self.requested(resource) for resource in resources])
        return self._selected(self._table.requested)[rows]

    def free_of(self, resources: tuple[str, ...]) -> Int64Array:
        """Return :meth:`free` of each of ``resources``, int64[k, n]."""
        if self._table.resource_rows(resources) is None:
            return np.array([self.free(resource) for resource in resources])
        return self.room_for(resources)

    def room_for(self, resources: tuple[str, ...], *, empty: bool = False) -> Int64Array:
        """Return the amounts that the keys of ``pod.requests`` must fit, now or on ``empty`` nodes, int64[k, n].

        Unlike :meth:`free_of`, it takes each name literally, as the kubelet does: a node that offers its GPUs in
        thousandths has no room for a pod that requests ``nvidia.com/gpu``.
        """
        if empty:
            return self._literally(resources, self.allocatable_of)
        self.reads |= NODE | USAGE | RESOURCES
        table, select = self._table, self._select
        adjacent = table.neighbours(resources)
        if adjacent is not None:
            allocatable, requested = adjacent
            if isinstance(select, slice):
                return allocatable[:, select] - requested[:, select]
            return allocatable.take(select, 1) - requested.take(select, 1)
        rows = table.resource_rows(resources)
        if rows is None:
            return self._literally(resources, self.free_of)
        free: Int64Array = (self._selected(table.allocatable) - self._selected(table.requested))[rows]
        return free

    def _literally(self, resources: tuple[str, ...], read: Callable[[tuple[str, ...]], Int64Array]) -> Int64Array:
        """Read some resources, with zeros for those that no node has under that very name."""
        amounts = read(resources)
        if self._table.resource_rows(resources) is not None:
            return amounts
        for resource in resources:
            note("literal resource", resource)
        is_known = np.array([resource in self._table.resources for resource in resources])
        return np.where(is_known[:, None], amounts, 0)

    def nonzero_requested_of(self, resources: tuple[str, ...]) -> Int64Array:
        """Return :meth:`nonzero_requested` of cpu and memory, :meth:`requested` of others, int64[k, n]."""
        self.reads |= USAGE | RESOURCES
        if resources == _NONZERO_RESOURCES:
            return self._selected(self._table.nonzero)
        each = [self.nonzero_requested(r) if r in _NONZERO_ROW else self.requested(r) for r in resources]
        return np.array(each, dtype=np.int64).reshape(len(each), self.n)

    def usage(self, resource: str, *, at: int | None = None) -> FloatArray:
        """Return the measured usage of cpu (millicores) or memory (bytes) from the metrics server, float64[n].

        Values date from the last scrape and exclude pods started since. They are NaN for a new or unresponsive node, or
        without a metrics server (the key ``usage``). ``at`` asks for those of an earlier time, on the clock of
        ``cycle.now``.
        """
        return self._metric("latest", resource, at)

    def usage_mean(self, resource: str, *, at: int | None = None) -> FloatArray:
        """Return the mean of :meth:`usage` over the last 15 minutes or the ``usage: {window: ...}``, float64[n]."""
        return self._metric("mean", resource, at)

    def usage_deviation(self, resource: str, *, at: int | None = None) -> FloatArray:
        """Return the standard deviation of :meth:`usage` over the same window, float64[n]."""
        return self._metric("deviation", resource, at)

    def usage_samples(self, resource: str, times: Sequence[int] | Int64Array) -> FloatArray:
        """Return what :meth:`usage` gave at several recent times, float64[n, times], to average it in another way."""
        metrics = self._metrics_of(resource)
        if metrics is None or not len(times):
            return np.full((self.n, len(times)), np.nan)
        return metrics.samples(resource, self._table.names(), np.asarray(times, np.int64))[self._select]

    def pod_usage_samples(
        self, pods: Sequence[PodView], resource: str, times: Sequence[int] | Int64Array
    ) -> FloatArray:
        """Return the usage of some pods at recent times, float64[pods, times].

        It is NaN until their second scrape, and in a real cluster.
        """
        metrics = self._metrics_of(resource)
        if metrics is None or not len(times):
            return np.full((len(pods), len(times)), np.nan)
        return metrics.pod_samples(resource, pods, np.asarray(times, np.int64))

    def usage_history(self, resource: str, *, days: float = 7, unknown: Unknown = "nan") -> FloatArray:
        """Return the sum of ``pod.usage_history`` over the pods that are on each node now, float64[n, steps].

        That is the load which the node would have had with these pods. By default, a sum is NaN if any term is.
        """
        self.reads |= ELSEWHERE
        return history_of(resource).of_nodes(query(resource, days, unknown), self._table)[self._select]

    @property
    def usage_time(self) -> int | None:
        """The time of the last scrape on the clock of ``cycle.now`` (ns); None if there was none."""
        self.reads |= ELSEWHERE
        metrics = self._table.metrics
        return None if metrics is None else metrics.scraped_at

    def _metric(self, what: str, resource: str, at: int | None) -> FloatArray:
        metrics = self._metrics_of(resource)
        if metrics is None:
            return np.full(self.n, np.nan)
        return metrics.statistic(what, resource, self._table.names(), at)[self._select]

    def _metrics_of(self, resource: str) -> Metrics | None:
        self.reads |= ELSEWHERE
        if self._table.metrics is None or resource not in (CPU, MEMORY):
            note("usage", resource)
            return None
        return self._table.metrics

    def _selected(self, amounts: Int64Array) -> Int64Array:
        """Return the part of int64[k, capacity] that belongs to this view's rows."""
        if isinstance(self._select, slice):
            return amounts[:, self._select]
        return amounts.take(self._select, 1)  # much faster than an index in the second place

    def _counts_devices(self, resource: str) -> bool:
        if not means_whole_gpus(resource, self._table.resources):
            return False
        note("resource", resource)  # the cluster may have no GPUs
        return True

    def _unknown(self, resource: str) -> Int64Array:
        note("resource", resource)
        return np.zeros(self.n, dtype=np.int64)

    # -- pods by selector and domain ------------------------------------------------------------------------

    def pods_matching(self, selector: PodSelector | Mapping[str, str]) -> Int32Array:
        """Count the pods on the node that ``selector`` matches, int32[n].

        Labels such as ``{"app": "web"}`` match the pods that have them all, in any namespace, also terminating ones.
        """
        self.reads |= USAGE | COUNTED | SPECIFIC
        return readonly(self._table.pods_matching(pod_selector(selector)).counts[self._select])

    def replicas(self, pod: PodView) -> Int64Array:
        """Count the pods on the node that belong to the same service or job as ``pod``, int64[n].

        Terminating pods do not count. Pods with equal labels may get different counts, so this is not node-local.
        """
        self.reads |= ELSEWHERE
        return readonly(self._table._replica_counts().of_groups([[(pod.namespace, pod.job)]])[0, self._select])

    def subset(self, chosen: IntArray | BoolArray) -> NodeView:
        """Return a view of some of these nodes, by their positions or by a mask. This is not node-local."""
        self.reads |= ELSEWHERE
        return NodeView(self._table, self.rows[chosen])

    def peers(self, pod: PodView) -> Peers:
        """Return the services that ``pod`` calls or is called by, with their traffic, replicas and latency."""
        self.reads |= ELSEWHERE
        return Peers(shown_network(), self._table, self.rows, pod)

    def latency(self, others: NodeView) -> FloatArray:
        """Return the seconds of a round trip to each of m ``others``, such as ``cycle.cluster``, float64[n, m]."""
        self.reads |= ELSEWHERE
        return shown_network().latency(self._table, self.rows, others.rows)

    def pods_per_domain(self, selector: PodSelector | Mapping[str, str], domains: Domains) -> Int64Array:
        """Count the pods that ``selector`` matches per domain of the whole cluster, int64[domains.size]."""
        self.reads |= ELSEWHERE
        return readonly(self._table.per_domain(self._table.pods_matching(pod_selector(selector)), domains))

    @property
    def any_terms(self) -> bool:
        """Whether any placed pod has an affinity term."""
        self.reads |= ELSEWHERE
        return self._table.counts.any_terms

    def existing_terms(self, kind: TermKind, pod: PodView) -> list[TermColumn]:
        """Return the placed pods' affinity terms that match ``pod``, for :meth:`terms_per_domain`."""
        self.reads |= ELSEWHERE
        return self._table.counts.terms(kind, pod)

    def terms_per_domain(self, column: CountColumn, domains: Domains) -> Int64Array:
        """Count the placed pods with a term per domain of the whole cluster, int64[domains.size]."""
        self.reads |= ELSEWHERE
        return readonly(self._table.per_domain(column, domains))

    def domains(self, key: str) -> Domains:
        """Return the cluster's topology domains for label ``key``, cached until a Node changes."""
        self.reads |= ELSEWHERE
        return self._table.domains(key)

    def of_rows(self, per_node: AnyArray) -> AnyArray:
        """Return the part of an array over all nodes of the cluster that belongs to this view's rows."""
        self.reads |= SPECIFIC
        return per_node if self._rows is None else per_node[self._select]

    @property
    def namespaces(self) -> Namespaces:
        """The namespaces and their labels."""
        self.reads |= ELSEWHERE
        return self._table.namespaces

    # -- ports, images, devices -----------------------------------------------------------------------------

    def port_conflicts(self, ports: Iterable[HostPort]) -> BoolArray:
        """Return whether any of ``ports`` is in use, bool[n]."""
        self.reads |= USAGE | SPECIFIC
        return self._table.ports.conflicts(ports, None if self._rows is None else self.rows, self.n)

    @property
    def volumes(self) -> VolumeColumns:
        """The claims and disks used on all nodes of the cluster, by row of the table."""
        self.reads |= ELSEWHERE
        return self._table.volumes

    def image(self, name: str) -> ImageState:
        """Return an image's size in bytes and the number of nodes that have it; (0, 0) if unknown."""
        self.reads |= IMAGES | SPECIFIC
        return self._table.images.states.get(name, NO_IMAGE)

    def per_image_set(self, fn: Callable[[frozenset[str]], object], dtype: npt.DTypeLike) -> AnyArray:
        """Return ``fn(image names)`` per node, called once per distinct set of images; dtype[n]."""
        self.reads |= IMAGES | SPECIFIC
        return self._table.images.map(self._select, fn, dtype)

    @property
    def total_nodes(self) -> int:
        """Number of nodes in the whole cluster."""
        self.reads |= IMAGES | SPECIFIC
        return self._table.n

    @property
    def devices(self) -> DeviceView:
        """The GPU devices of the nodes."""
        for text in self._table.devices.unshown:
            note("unshown", text)
        return DeviceView(self)


class DeviceView:
    """GPU devices of the nodes of a view: ``nodes.devices``.

    Examples:
        >>> from ksched.testing import make_node, make_table
        >>> devices = ksched.tables.NodeView(make_table([make_node("a", gpus=2), make_node("b", gpus=1)])).devices
        >>> devices.wholly_free.tolist(), devices.free[1, :2].tolist()
        ([2, 1], [1000, -1])
    """

    __slots__ = ("_view",)

    def __init__(self, view: NodeView) -> None:
        self._view = view

    @property
    def _columns(self) -> DeviceColumns:
        return self._view._table.devices

    @property
    def free(self) -> Int64Array:
        """Free milli of each device, int64[n, slots]; -1 in slots without a device."""
        self._view.reads |= USAGE | NODE | SPECIFIC
        return self._view._selected(self._columns.free).T

    @property
    def milli_free(self) -> Int64Array:
        """Free milli summed over the node's devices, int64[n]."""
        return self._summary(TOTAL)

    @property
    def largest_free(self) -> Int64Array:
        """Free milli of the node's freest device, int64[n]; 0 without devices."""
        return self._summary(LARGEST)

    @property
    def wholly_free(self) -> Int64Array:
        """Number of devices wholly free, int64[n]."""
        return self._summary(WHOLLY_FREE)

    def _summary(self, what: int) -> Int64Array:
        view = self._view
        view.reads |= USAGE | NODE | DEVICE_STATE
        summary: Int64Array = view._table.devices.summary[what][view._select]
        return summary

    @property
    def states(self) -> list[DeviceState]:
        """Model and free milli of each node's devices; nodes with equal device states share one object."""
        self._view.reads |= USAGE | NODE | DEVICE_STATE
        return self._columns.states(self._view._numbers())

    @property
    def holders(self) -> Int32Array:
        """Pods on the node by how many whole devices each holds, int32[n, 1 + slots]; column 0: those that share one.

        Pods without GPUs are in no column.
        """
        self._view.reads |= USAGE | NODE | SPECIFIC
        return self._columns.holders[:, self._view._select].T

    @property
    def count(self) -> Int64Array:
        """Number of devices, int64[n]."""
        self._view.reads |= NODE | DEVICE_STATE
        return readonly(self._columns.count[self._view._select])

    @property
    def capacity(self) -> Int64Array:
        """Milli of all devices of the node, int64[n]."""
        return self.count * WHOLE

    @property
    def memory(self) -> Int64Array:
        """Memory of one device in bytes, int64[n]; 0 where unknown."""
        self._view.reads |= NODE | SPECIFIC
        return readonly(self._columns.memory[self._view._select])

    @property
    def model(self) -> StrArray:
        """Device model, U[n]; "" where there is none."""
        self._view.reads |= NODE | DEVICE_STATE
        return np.array(self._columns.models.values)[self._columns.model_ids[self._view._select]]


def speeds_differ(table: NodeTable) -> bool:
    """Return whether run times depend on the node: by a run's model or, as in a real cluster, by annotations."""
    return table.run_times is not None or bool((NodeView(table)._speed != 1).any())
