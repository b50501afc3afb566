"""The context and state available to plugins during a scheduling cycle."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Protocol, TypeVar, overload

import numpy as np
import numpy.typing as npt

from ksched.common import randomness
from ksched.common.power.options import WATTS_COLUMN
from ksched.errors import PluginError
from ksched.framework.diagnostics.plugin_values import Scalar
from ksched.framework.listers import Listers
from ksched.framework.queue_view import OtherPodsView, QueuedPods, RunningPods
from ksched.objects import KubeObject, PodSpec
from ksched.tables import NodeTable, NodeView, PodView, own_columns, unknown_names
from ksched.tables.arrays import AnyArray
from ksched.tables.unknown_names import note_optional, note_present
from ksched.units import SECOND

K = TypeVar("K", bound=KubeObject)
SELECT_HOST = "selectHost"
"""The name under which the framework itself draws, to break ties."""


class Api(Protocol):
    """Write access to the api-server, provided to plugins by the scheduler."""

    def update(self, obj: KubeObject, then: Callable[[KubeObject | None, str | None], object]) -> None:
        """Replace an object except for its status; later call ``then(stored, None)`` or ``then(None, error)``."""
        ...

    def create(self, obj: KubeObject, then: Callable[[Any, str | None], object]) -> None:
        """Create an object; ``then`` is called as in :meth:`update`."""
        ...

    def patch(self, obj: K, change: Callable[[K], K], then: Callable[[Any, str | None], object]) -> None:
        """Apply the pure function ``change`` to the stored object, except for its status."""
        ...

    def patch_status(self, obj: K, change: Callable[[K], K], then: Callable[[Any, str | None], object]) -> None:
        """Apply the pure function ``change`` to the stored status; ``then`` is called as in :meth:`update`."""
        ...

    def delete(self, obj: KubeObject) -> None:
        """Delete an object, if it is still there."""
        ...


class WaitingPod(Protocol):
    """Another pod, which has a node and is held by Permit (upstream: framework.WaitingPod)."""

    @property
    def pod(self) -> PodView:
        """The pod."""

    @property
    def node_name(self) -> str:
        """The node that is reserved for it."""

    @property
    def allow(self) -> Callable[[], None]:
        """``allow()`` approves the pod. It is bound once every plugin that held it has approved."""

    @property
    def reject(self) -> Callable[[str], None]:
        """``reject(why)`` releases the pod's node and requeues it as rejected by this plugin."""


class OtherPods(Protocol):
    """Operations on other pods, provided to plugins by the scheduler."""

    def waiting(self, plugin: str) -> Sequence[WaitingPod]:
        """Return the pods that Permit holds, for ``plugin`` to allow or reject."""

    def activate(self, uids: Iterable[str]) -> None:
        """Move pending pods to the active queue."""


class Cycle:
    """One scheduling cycle of one pod.

    ``state`` is the cycle state: plugins store PreFilter and PreScore results there (use the plugin's name in the key).
    ``now`` is simulated time in ns. ``devices`` is set by Reserve to the GPU devices taken on the chosen node,
    ``claimed_devices`` to those that a claim allocated, which are taken in addition.

    Examples:
        >>> class Smallest:
        ...     name = "Smallest"
        ...
        ...     def pre_filter(self, cycle, pod):
        ...         cycle.state[self.name] = cycle.cluster.allocatable("cpu").min()
        ...
        ...     def filter(self, cycle, pod, nodes):
        ...         return nodes.allocatable("cpu") == cycle.state[self.name]
        >>> from ksched.testing import Cluster, make_node, make_pod
        >>> cluster = Cluster([make_node("large", cpu=8), make_node("small", cpu=2)], plugins=[Smallest])
        >>> cluster.apply(make_pod("web", cpu=1))
        >>> cluster.until("web is Running").spec.node_name
        'small'
    """

    __slots__ = (
        "_pod",
        "_pods",
        "_seed",
        "_table",
        "api",
        "attempt",
        "awaits_admission",
        "claimed_devices",
        "clock_readers",
        "devices",
        "failure",
        "incarnation",
        "objects",
        "others",
        "plugin",
        "pre_bound",
        "retry_at",
        "state",
        "time_ns",
        "waits",
    )

    node_local = False

    def __init__(
        self,
        table: NodeTable,
        pod: PodView,
        now: int,
        seed: int,
        attempt: int = 1,
        incarnation: int = 0,
        objects: Listers | None = None,
        pods: OtherPodsView | None = None,
    ) -> None:
        self._table = table
        self._pod = pod
        self._seed = seed
        self._pods = pods
        self.time_ns = now
        """``now`` for the framework's own use: reading it is not recorded."""
        self.clock_readers: tuple[str, ...] = ()
        """The plugins that read ``now``, whose verdicts may therefore change with time alone."""
        self.attempt = attempt
        self.incarnation = incarnation
        self.objects = objects if objects is not None else Listers()
        """Services, claims and all other objects except nodes and pods."""
        self.api: Api | None = None
        """The api-server writer for PreBind, if available."""
        self.others: OtherPods | None = None
        """The scheduler's other pods; None in a dry run."""
        self.awaits_admission = False
        """Set by a plugin that rejects the pod for lack of quota. It then blocks no queue and causes no scale-up."""
        self.pre_bound = 0
        """Number of completed PreBind plugins."""
        self.plugin = ""
        self.state: dict[Any, Any] = {}
        self.devices: tuple[int, ...] | None = None
        self.claimed_devices: tuple[int, ...] | None = None
        self.waits: dict[str, float] = {}
        """Permit plugins that hold the pod, and for how many seconds each."""
        self.failure: Any = None
        """Details of a failed attempt, kept for PostFilter."""
        self.retry_at: int | None = None
        """Retry time in ns, used if this attempt fails and the pod is still pending then."""

    @property
    def now(self) -> int:
        """Simulated time in ns since the start of the run. For timestamps, use :meth:`seconds_since`."""
        if self.plugin and self.plugin not in self.clock_readers:
            self.clock_readers += (self.plugin,)
        return self.time_ns

    @now.setter
    def now(self, time_ns: int) -> None:
        self.time_ns = time_ns

    @property
    def origin_s(self) -> float:
        """The time that the job table gives for the start of the run, in seconds; for dates, a Unix time."""
        return own_columns.origin_s()

    def seconds_since(self, timestamp: str | None) -> float:
        """Return the age of a timestamp, such as ``node.metadata.creation_timestamp``. None means the run's start."""
        then = 0 if timestamp is None else self._other_pods.started(timestamp)
        return (self.now - then) / SECOND

    def show_claims(self) -> None:
        """Update ``nodes.devices`` after a plugin has changed the claims in ``objects``."""
        if self._table.claims is not None:
            self._table.claims.refresh()

    def branch(self) -> Cycle:
        """Copy the cycle for a what-if. State with a ``clone()`` is cloned; the rest is shared and must not change."""
        copy = _DryRunCycle(
            self._table, self._pod, self.time_ns, self._seed, self.attempt, self.incarnation, self.objects, self._pods
        )
        copy.state = {k: value.clone() if hasattr(value, "clone") else value for k, value in self.state.items()}
        return copy

    @property
    def cluster(self) -> NodeView:
        """All nodes of the cluster, not only the rows the plugin was given."""
        return NodeView(self._table)

    def node(self, name: str) -> NodeView:
        """Return a view of the one row of node ``name``.

        Raises:
            KeyError: There is no such node.
        """
        return NodeView(self._table, self._table.row(name))

    @property
    def queue(self) -> QueuedPods:
        """The other pods that wait for a node, next first.

        The jobs that a job policy has not admitted come last, in the order of its latest plan.
        """
        return self._other_pods.queued(self.time_ns, self._pod.uid)

    @property
    def running(self) -> RunningPods:
        """The pods that have a node."""
        return self._other_pods.running(self.time_ns)

    @property
    def _other_pods(self) -> OtherPodsView:
        if self._pods is None:
            self._pods = OtherPodsView(self._table)
        return self._pods

    def waiting_pods(self) -> Sequence[WaitingPod]:
        """Return the pods that Permit holds, for this plugin to allow or reject; none in a dry run."""
        return self.others.waiting(self.plugin) if self.others is not None else ()

    def activate(self, uids: Iterable[str]) -> None:
        """Move pending pods to the active queue without waiting for back-off or an event."""
        if self.others is not None:
            self.others.activate(uids)

    def retry_after(self, seconds: float) -> None:
        """Retry this pod after ``seconds`` if it finds no node now; the shortest delay wins.

        Use this for purely time-based conditions, such as the end of a quantum. Events can still requeue it earlier.
        """
        at = self.time_ns + max(round(seconds * SECOND), 1)
        self.retry_at = at if self.retry_at is None else min(self.retry_at, at)

    def record(self, /, **values: Scalar) -> None:
        """Add a row to the result table ``plugin_values``, with the time, the plugin, the pod and these columns.

        Explanations, what-if queries and the dry runs of preemption record nothing.

        Raises:
            PluginError: A value is not a number, a bool or text, or a name is one of the table's own.
        """
        self.objects.plugin_values.add(self.plugin or None, self._pod.key, values)

    def free_devices(self, node_name: str) -> list[int]:
        """Return the free milli of each GPU of a node, like ``node(name).devices.free``; intended for Reserve.

        Raises:
            KeyError: There is no such node.
        """
        return self._table.devices.free_on(self._table.index[node_name])

    def _key(self, *counter: int) -> int:
        pod = self._pod
        start = randomness.stream_of(self._seed, self.plugin)
        return randomness.extended(start, pod.workload, pod.index, self.incarnation, self.attempt, *counter)

    @overload
    def random(self, counter: int = 0) -> int: ...
    @overload
    def random(self, counter: randomness.Counters) -> randomness.Draws: ...
    def random(self, counter: int | randomness.Counters = 0) -> int | randomness.Draws:
        """Return 64-bit draws keyed by (seed, plugin, workload, index, incarnation, attempt) and ``counter``.

        Args:
            counter: An integer or an array of integers. Within one attempt, equal counters give equal draws.

        Returns:
            An integer in [0, 2**64), or a uint64 for each entry of an array.
        """
        return self._key(counter) if isinstance(counter, int) else randomness.draw(self._key(), counter)

    def tie_break(self) -> int:
        """Return the draw with which the framework chooses among equally good nodes."""
        self.plugin, known = SELECT_HOST, self._pod.first_tie_break
        return known if known is not None and self.attempt == 1 and not self.incarnation else self._key(0)

    @property
    def rng(self) -> np.random.Generator:
        """A numpy Generator from the same key; slower to build than ``random`` is to call."""
        return np.random.Generator(np.random.PCG64(self._key()))


class _DryRunCycle(Cycle):
    """A cycle on a hypothetical state of the cluster."""

    __slots__ = ()

    def record(self, /, **values: Scalar) -> None:
        """Record nothing."""


def first_tie_break(seed: int, pod: PodView) -> int:
    """Return ``cycle.tie_break()`` for a pod's first attempt."""
    return randomness.extended(randomness.stream_of(seed, SELECT_HOST), pod.workload, pod.index, 0, 1, 0)


def first_tie_breaks(seed: int, names: Sequence[str], sizes: npt.ArrayLike, indexes: npt.ArrayLike) -> AnyArray:
    """Return ``cycle.tie_break()`` for the first attempts of the pods of some workloads, given their ``indexes``."""
    workloads = np.fromiter(map(randomness.text_key, names), np.uint64).repeat(np.asarray(sizes))
    numbers = np.asarray(indexes).astype(np.uint64)
    return randomness.extended_many(randomness.stream_of(seed, SELECT_HOST), workloads, numbers, 0, 1, 0)


class NodeLocalCycle(Cycle):
    """The cycle of a node-local plugin. Results are reused, so time, randomness and other nodes are inaccessible."""

    __slots__ = ()

    node_local = True

    def __init__(self, plugin: str) -> None:
        self.plugin = plugin
        self.state = {}
        self.devices = None


class LabelsRead:
    """The pod label keys and ``columns`` that node-local plugins have read: only those belong to a signature.

    ``keys`` is sorted; ``everything`` is set once a plugin iterates over all labels. ``version`` counts additions:
    results cached earlier may be shared by pods that now have different signatures.
    """

    __slots__ = ("columns", "everything", "keys", "version")

    def __init__(self) -> None:
        self.keys: tuple[str, ...] = ()
        self.columns: tuple[str, ...] = ()
        self.everything = False
        self.version = 0

    def note(self, key: str) -> None:
        """Record that ``key`` was read, whether or not the pod has it."""
        if key not in self.keys:
            self.keys = tuple(sorted((*self.keys, key)))
            self.version += 1

    def note_column(self, name: str) -> None:
        """Record that an own column was read."""
        if name not in self.columns:
            self.columns += (name,)
            self.version += 1

    def note_everything(self) -> None:
        """Record that all labels were read."""
        if not self.everything:
            self.everything = True
            self.version += 1


class NotedLabels(Mapping[str, str]):
    """A view of a pod's labels that tracks reads."""

    __slots__ = ("_labels", "read")

    def __init__(self, labels: Mapping[str, str], read: LabelsRead) -> None:
        self._labels = labels
        self.read = read

    def __getitem__(self, key: str) -> str:
        self.read.note(key)
        return self._labels[key]

    def __iter__(self) -> Iterator[str]:
        self.read.note_everything()
        return iter(self._labels)

    def __len__(self) -> int:
        self.read.note_everything()
        return len(self._labels)


class _WatchedLabels(Mapping[str, str]):
    """A view of labels that notes missing keys. A copy would read all labels, and add them to the signature."""

    __slots__ = ("_labels",)

    def __init__(self, labels: Mapping[str, str]) -> None:
        self._labels = labels

    def __getitem__(self, key: str) -> str:
        try:
            value = self._labels[key]
        except KeyError:
            note_optional("pod label", key)
            raise
        note_present("pod label", (key,))
        return value

    def __iter__(self) -> Iterator[str]:
        return iter(self._labels)

    def __len__(self) -> int:
        return len(self._labels)


class NodeLocalPod(PodView):
    """A pod restricted to the fields covered by its signature.

    In a :class:`~ksched.framework.Framework` the ``labels`` note which keys are read, which makes them part of it.
    """

    __slots__ = ("_labels", "_source", "plugin")

    def __init__(self, pod: PodView, plugin: str, labels: Mapping[str, str] | None = None) -> None:
        self.info = pod.info
        self.gpu = pod.gpu
        self.plugin = plugin
        self._labels = labels
        self._source = pod
        self.namespace = pod.namespace

    @property
    def labels(self) -> Mapping[str, str]:
        """The pod's labels; those that are read belong to the signature."""
        return _WatchedLabels(self.plain_labels) if unknown_names.watches_pods else self.plain_labels

    @property
    def plain_labels(self) -> Mapping[str, str]:
        """:attr:`labels` for optional keys."""
        return self._source.plain_labels if self._labels is None else self._labels

    @property
    def spec(self) -> PodSpec:
        """The spec that the pods of its signature share."""
        return self.info.spec

    def column(self, name: str) -> Any:
        """Return its value in an own column, which belongs to the signature from then on."""
        cell = self._source.column(name)
        if isinstance(self._labels, NotedLabels):
            self._labels.read.note_column(name)
        return cell

    @property
    def watts(self) -> float:
        """The power that it draws, which belongs to the signature from then on."""
        if own_columns.has_job_watts() and isinstance(self._labels, NotedLabels):
            self._labels.read.note_column(WATTS_COLUMN)
        return self._source.watts

    def _texts(self) -> Mapping[str, str]:
        return self._source.plain_annotations

    def __repr__(self) -> str:
        return f"NodeLocalPod(of {self.plugin})"


def _refuse(cls: type, what: str, names: tuple[str, ...], why: str) -> None:
    """Make reading ``names`` on ``cls`` raise an explanatory PluginError."""

    def refusing(name: str) -> property:
        def get(self: Any) -> Any:
            raise PluginError(
                f"plugin {self.plugin} is node_local but reads {what}.{name}",
                hint=f"{why}; drop node_local = True to disable caching",
            )

        return property(get)

    for name in names:
        setattr(cls, name, refusing(name))


_refuse(
    NodeLocalCycle,
    "cycle",
    (
        *("now", "cluster", "node", "free_devices", "objects", "random", "rng", "attempt", "incarnation"),
        *("waiting_pods", "activate", "queue", "running", "retry_after", "time_ns"),
    ),
    "its results are cached, so they may depend only on the node's row and the pod's signature",
)
_refuse(NodeLocalCycle, "cycle", ("record",), "a cached hook is not called for every pod, so record in reserve")
_refuse(
    NodeLocalPod,
    "pod",
    (
        *("name", "uid", "key", "pod", "annotations", "workload", "index", "owner", "job", "device_indices"),
        *("label_key", "terminating", "deadline_s", "requested_run_s", "estimated_run_s", "gang", "gang_min"),
        *("start_unit", "nominated_node", "node_name", "is_leaving", "plain_annotations", "model"),
        *("usage_history", "usage_by_pod"),
    ),
    "its results are shared by all pods with the same signature",
)
