"""Report the resources, labels, annotations, columns and usage that a plugin reads and the input lacks.

Such a read gives 0, "" or None and is legal: a GPU policy may run on a cluster without GPUs. It may also be a typo, or
the wrong trace for the policy. The views :func:`note` each name that may be missing, with the place of its first read.
Afterwards :meth:`UnknownNames.warnings` drops the names that some node or pod of the input has.
"""

from __future__ import annotations

import sys
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from types import FrameType
from typing import TYPE_CHECKING, Any, NamedTuple, Self

import numpy as np

from ksched.common.plugin_warnings import about_plugin
from ksched.common.warning_record import WarningRecord
from ksched.errors import MissingRead, PluginError
from ksched.objects import Node, ObjectMeta
from ksched.objects.core.node import NodeSpec, NodeStatus, NodeSystemInfo
from ksched.objects.machinery.base import KubeModel
from ksched.objects.resources import CPU, MEMORY
from ksched.objects.wellknown import DEADLINE, ESTIMATED_RUN, REQUESTED_RUN
from ksched.tables.arrays import StrArray
from ksched.tables.input_use import note_use
from ksched.tables.known_names import OWNERS, Kind, KnownNames
from ksched.tables.remedies import REPLAY, Remedies

if TYPE_CHECKING:
    from ksched.tables.node_table import NodeTable

WATCHED_MAPS = 20_000
"""How many maps of labels or annotations a user's code gets as copies that note missing keys. It gets the originals
from then on, so that a loop over all pods stays fast."""
WATCHED_COLUMNS = 500
"""Likewise, how many arrays of a node label note the values with which they are compared."""

_VIEWS = (
    "ksched.tables",
    "ksched.framework.jobs.table",
    "ksched.framework.jobs.capacity",
    "ksched.framework.jobs.graph",
    "ksched.framework.jobs.store",
    "ksched.framework.jobs.completed",
    "ksched.framework.cycle",
    "ksched.framework.queue_view",
    "ksched.framework.jobs.columns",
    "ksched.features.columns",
    "collections.abc",
)
"""The modules between a plugin and :func:`note`."""
_CORE = "ksched."
_SHIPPED = (_CORE, "ksched_plugins.")
_KUBERNETES = "ksched_plugins.kubernetes."
"""Its plugins read the labels that pods and volumes name, and those Kubernetes spreads pods over by default; and CPU
and memory, whether a trace provides them or not."""
_DECISIVE: tuple[Kind, ...] = (
    "label",
    "annotation",
    "pod label",
    "pod annotation",
    "column",
    "empty column",
    "estimate",
)
"""Without an input of these kinds, a user's policy did not do what it was written for. A resource that reads as 0 is a
true value unless it is misnamed, and so is a label value that does not occur."""
_HINTS_ONLY: tuple[Kind, ...] = ("label value", "preference", "unshown", "field")
"""These kinds are worth a warning, but are no input whose lack could make a plugin fail."""
_OF_RESOURCES: tuple[Kind, ...] = ("resource", "literal resource", "limit")
_RUN_TIMES = ("estimated_run_s", "requested run time")
_ANNOTATIONS = {"annotation": "node.metadata.annotations", "pod annotation": "pod.annotations"}
_DROPPED_FIELDS = {
    name: f"node.{part}.{name}"
    for part, names in {
        "metadata": ("creation_timestamp", "owner_references"),
        "spec": ("pod_cidr", "pod_cidrs", "provider_id"),
        "status": ("addresses", "capacity", "conditions", "volumes_attached", "volumes_in_use", "runtime_handlers"),
        "status.node_info": NodeSystemInfo.model_fields.keys() - {"kubelet_version"},
    }.items()
    for name in names
}
"""The path of each field of a node that an import drops."""


class UnknownName(NamedTuple):
    """A name that was read and not found, and the first place that read it."""

    kind: Kind
    name: str
    place: str
    """Function, file and line, as "MyPolicy.score, my_policy.py:12"."""

    def sentence(self, table: NodeTable | KnownNames, remedies: Remedies = REPLAY) -> str:
        """Return the warning for the plugin's author, given the input's nodes or all of its names."""
        known = table if isinstance(table, KnownNames) else KnownNames(table)
        return self.with_place(known.describe_missing(self.kind, self.name, remedies))

    def with_place(self, text: str) -> str:
        """Add the place of the read to a sentence about it."""
        return f"{text} ({self.place})" if self.place else text


class UnknownNames(dict[tuple[Kind, str], UnknownName]):
    """The names that are noted within ``with``, in the order of their first read. A paused run enters it repeatedly.

    Args:
        plugins: The names of the plugins that run, to which reads are attributed.
        has_user_code: Whether to watch the optional fields of single pods. Shipped code expects these to be absent.
        known_names: Returns the names that the input has now. Without it, names are only collected.
        remedies: How the user of this entry point supplies a missing input.
    """

    def __init__(
        self,
        plugins: Iterable[str] = (),
        *,
        has_user_code: bool = True,
        known_names: Callable[[], KnownNames] | None = None,
        remedies: Remedies = REPLAY,
    ) -> None:
        super().__init__()
        self._known_names = known_names
        self.remedies = remedies
        self.has_user_code = has_user_code
        self.maps_left = WATCHED_MAPS if has_user_code else 0
        self.seen: defaultdict[Kind, set[str]] = defaultdict(set)
        """The names that plugins were shown. They include those that controllers and admission add to the input."""
        self.run_times_read: set[str] = set()
        """The annotations with an estimated or requested run time whose value a plugin was given."""
        self.columns_read: defaultdict[str, set[str]] = defaultdict(set)
        """The own columns that plugins have read, of a "job" or a "node"; under "model", that of ``nodes.model``."""
        self.inputs_read: set[str] = set()
        """What else plugins were given: "deadlines", "watts", "run times by node", "signal NAME", "forecast" or
        "default power"."""
        self.read_by_user: set[tuple[Kind, str]] = set()
        """The names that the user's own policy has read, rather than a built-in plugin or a run-time model."""
        self.of_models: tuple[Any, Any, Any, Any] = set(), defaultdict(set), set(), set()
        """What stands in for those four while a model reads."""
        self.node_copies: dict[str, tuple[Node, Node]] = {}
        """By name, a node and its copy that notes missing keys."""
        self.watches_values = False
        self.columns_left = 0
        self.warned: set[str] = set()
        """The plugins that :meth:`warnings` has named."""
        self._plugins = tuple(plugins)
        self._unreported: list[tuple[UnknownName, str | None]] = []
        self._outer: list[UnknownNames | None] = []

    @property
    def read_through_model(self) -> tuple[set[str], set[str]]:
        """The run times and the job columns that the model has read, if a plugin could get them from it."""
        # The end of a running job contains the model's answers too, and reading it notes the job's estimate.
        has_answers = "run times by node" in self.inputs_read or self.run_times_read
        if not (has_answers or "model" in self.columns_read):
            return set(), set()
        run_times, columns, *_ = self.of_models
        return run_times - {REQUESTED_RUN}, columns["job"]  # the framework itself reads the requested ones

    def watch_values(self) -> None:
        """Also note label values and preferences. Only a whole workload shows that one is missing."""
        self.watches_values = self.has_user_code
        self.columns_left = WATCHED_COLUMNS if self.has_user_code else 0

    def __enter__(self) -> Self:
        self._outer.append(_noted)
        _activate(self)
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        _activate(self._outer.pop())
        if isinstance(error, PluginError):
            error.blame(self.missing_reads())

    def missing_reads(self) -> Iterator[MissingRead]:
        """Yield the inputs that plugins have read in vain so far, as the possible causes of an error."""
        read = [unknown for unknown in self.values() if unknown.kind not in _HINTS_ONLY]
        if not read or self._known_names is None:
            return
        known = self._known_names()
        for unknown in read:
            kind, name, _ = unknown
            if kind == "estimate":  # one pod without any run time is enough, whatever the others have
                is_missing = REQUESTED_RUN not in self.run_times_read
            else:
                is_missing = self._is_missing(kind, name, known) and not self._got_substitute(kind, name, known)
            if is_missing:
                yield MissingRead(kind, name, unknown.with_place(known.describe_with_remedy(kind, name, self.remedies)))

    def _known(self) -> KnownNames:
        assert self._known_names is not None, "this context only collects names"
        return self._known_names()

    def add(self, kind: Kind, name: str, frame: FrameType) -> None:
        """Record the first read of a name."""
        plugin = self._calling_plugin(frame)
        if not _module(frame).startswith(_SHIPPED):
            self.read_by_user.add((kind, name))
        while "." not in _function(frame) and frame.f_back is not None:  # a helper: its caller has the plugin's name
            frame = frame.f_back
        place = f"{_function(frame)}, {Path(frame.f_code.co_filename).name}:{frame.f_lineno}"
        self[kind, name] = UnknownName(kind, name, place)
        self._unreported.append((self[kind, name], plugin))

    def add_without_place(self, kind: Kind, name: str) -> None:
        """Record a name whose reads cannot be observed."""
        self[kind, name] = UnknownName(kind, name, "")
        self._unreported.append((self[kind, name], None))

    def _calling_plugin(self, frame: FrameType | None) -> str | None:
        while frame is not None:
            if not _module(frame).startswith(_CORE) and "self" in frame.f_code.co_varnames:
                name = getattr(type(frame.f_locals.get("self")), "name", None)
                if isinstance(name, str) and name in self._plugins:
                    return name
            frame = frame.f_back
        return None

    def warnings(self) -> list[WarningRecord]:
        """Describe each name that was noted since the last call, unless the input has it."""
        if not self._unreported:
            return []
        known = self._known()
        warnings = []
        labels: set[tuple[str, str]] = set()
        for unknown, plugin in self._unreported:
            if not self._is_missing(unknown.kind, unknown.name, known):
                continue
            if unknown.kind in ("label value", "preference"):
                # A plugin may ask for many values of one label, and the first warning lists those that exist.
                label = (unknown.kind, unknown.name.partition("=")[0])
                if label in labels:
                    continue
                labels.add(label)
            if plugin is not None:
                self.warned.add(plugin)
            text = unknown.sentence(known, self.remedies)
            warnings.append(WarningRecord("missing-input", text) if plugin is None else about_plugin(plugin, text))
        self._unreported = []
        return warnings

    def check_resources(self) -> None:
        """Raise PluginError for a resource that read as 0 because the input has it under a similar name."""
        read = [(unknown, plugin) for unknown, plugin in self._unreported if unknown.kind in _OF_RESOURCES]
        if not read:
            return
        known = self._known()
        for unknown, plugin in read:
            if fix := known.resource_correction(unknown.kind, unknown.name):
                problem = f'no node or pod has a resource "{unknown.name}", so it read as 0 ({unknown.place})'
                raise PluginError(problem, where=plugin and f"plugin {plugin}", hint=fix)

    def lacked_inputs(self) -> dict[str, str]:
        """Decide which missing inputs leave the policy without a verdict, and describe each with its remedy.

        Usage and traffic count whoever reads them, and the report has their remedies. Other inputs count only if the
        user's code reads them, since built-in plugins probe for optional ones.
        """
        lacked = {}
        if ("usage", CPU) in self or ("usage", MEMORY) in self:
            lacked["usage"] = ""
        lacked |= {name: "" for kind, name in self if kind == "traffic"}
        read = [(kind, name) for kind, name in self if kind in _DECISIVE and (kind, name) in self.read_by_user]
        if not read:
            return lacked
        known = self._known()
        for kind, name in read:
            if self._is_missing(kind, name, known) and not self._got_substitute(kind, name, known):
                lacked[f"{kind} {name}"] = known.describe_with_remedy(kind, name, self.remedies)
        return lacked

    def _is_missing(self, kind: Kind, name: str, known: KnownNames) -> bool:
        return name not in self.seen[kind] and not known.has(kind, name)

    def _got_substitute(self, kind: Kind, name: str, known: KnownNames) -> bool:
        """Return whether the policy fell back on another run time or owner, as in ``pod.tenant or pod.user``."""
        if kind not in ("column", "estimate"):
            return False
        if name in _RUN_TIMES:
            return bool(self.run_times_read)
        if name in OWNERS:
            return any(("column", owner) in self.read_by_user and known.has("column", owner) for owner in OWNERS)
        return False


_noted: UnknownNames | None = None
watches_pods = False
"""Whether :func:`watched` and :func:`note_optional` have an effect. The views test it first, which saves the call."""


def _activate(names: UnknownNames | None) -> None:
    global _noted, watches_pods
    _noted = names
    watches_pods = names is not None and names.maps_left > 0


def noting_unknown_names() -> UnknownNames:
    """Return a context that collects the unknown names that are read within it."""
    return UnknownNames()


def present_remedies() -> Remedies:
    """Return how the user of the running entry point supplies a missing input."""
    return REPLAY if _noted is None else _noted.remedies


def blame_missing_inputs(error: BaseException) -> None:
    """Add the missing inputs to a plugin's error that is handled before it leaves the context."""
    if _noted is not None and isinstance(error, PluginError):
        error.blame(_noted.missing_reads())


def note(kind: Kind, name: str) -> None:
    """Record a read of a name that the input may lack."""
    if _noted is None or (kind, name) in _noted:
        return
    frame = _reader()
    if (kind == "label" or name in (CPU, MEMORY)) and _module(frame).startswith(_KUBERNETES):
        return
    if kind == "unshown" and _module(frame).startswith(_CORE):
        return
    _noted.add(kind, name, frame)


def note_unshown_request(text: str) -> None:
    """Record that ``pod.gpu`` is incomplete. It is a plain attribute, so any code of a user counts as its reader."""
    if _noted is not None and _noted.has_user_code and ("unshown", text) not in _noted:
        _noted.add_without_place("unshown", text)


def note_optional(kind: Kind, name: str) -> None:
    """Record a read of a field that one object lacks, unless ksched's own code reads it."""
    if _noted is None or (kind, name) in _noted:
        return
    frame = _reader()
    if not _module(frame).startswith(_SHIPPED):
        _noted.add(kind, name, frame)


def note_owner(column: str) -> None:
    """Record that a user's code was given a pod's queue, tenant or user."""
    if _noted is None or column not in OWNERS or ("column", column) in _noted.read_by_user:
        return
    if not _module(_reader()).startswith(_SHIPPED):
        _noted.read_by_user.add(("column", column))


def note_present(kind: Kind, names: Iterable[str]) -> None:
    """Record names that an object has."""
    if _noted is not None:
        _noted.seen[kind].update(names)


def note_run_time(key: str) -> None:
    """Record that a plugin was given the run time in a pod's annotation."""
    if _noted is not None:
        _noted.run_times_read.add(key)


def note_input(name: str) -> None:
    """Record that a plugin was given an input that shows what its policy is for."""
    if _noted is not None:
        _noted.inputs_read.add(name)


def note_column(subject: str, name: str) -> None:
    """Record that a plugin has read an own column of a "job" or a "node", or the run-time "model"."""
    if _noted is not None:
        _noted.columns_read[subject].add(name)


class ReadingForTheModel:
    """Keeps what a model or the framework reads within the context from counting as a policy's knowledge."""

    __slots__ = ("_of_policy",)

    def __enter__(self) -> None:
        if (noted := _noted) is not None:
            self._of_policy = noted.run_times_read, noted.columns_read, noted.inputs_read, noted.read_by_user
            noted.run_times_read, noted.columns_read, noted.inputs_read, noted.read_by_user = noted.of_models

    def __exit__(self, *_: object) -> None:
        if (noted := _noted) is not None:
            noted.run_times_read, noted.columns_read, noted.inputs_read, noted.read_by_user = self._of_policy


def is_reading_for_the_model() -> bool:
    """Return whether the caller is within :class:`ReadingForTheModel`."""
    return _noted is not None and _noted.run_times_read is _noted.of_models[0]


def note_preference(key: str, value: str) -> None:
    """Record that a plugin asked whether a pod prefers a value of a node label."""
    if _noted is not None and _noted.watches_values:
        note_optional("preference", f"{key}={value}")


class _WatchedColumn(np.ndarray[Any, Any]):
    """The values of a node label. It notes the texts with which it is compared, and results are plain arrays."""

    key = ""

    def __eq__(self, other: object) -> Any:
        self._note([other])
        return np.asarray(self) == other

    def __ne__(self, other: object) -> Any:
        self._note([other])
        return np.asarray(self) != other

    def __array_function__(self, function: Any, types: Any, args: Any, kwargs: Any) -> Any:
        if function is np.isin and len(args) > 1 and isinstance(args[1], list | tuple):
            self._note(args[1])
        result = super().__array_function__(function, types, args, kwargs)
        return np.asarray(result) if isinstance(result, _WatchedColumn) else result

    def __array_wrap__(self, array: Any, *_: Any) -> Any:
        return np.asarray(array)[()]

    def __repr__(self) -> str:
        return repr(np.asarray(self))

    def _note(self, values: Iterable[object]) -> None:
        for value in values:
            if self.key and isinstance(value, str) and value:
                note_optional("label value", f"{self.key}={value}")


def watched_label(key: str, values: StrArray) -> StrArray:
    """Return a label's values for the caller of a view's method: for a user's code, as an array that notes values."""
    if _noted is None or _noted.columns_left <= 0 or _module(sys._getframe(2)).startswith(_SHIPPED):
        return values
    _noted.columns_left -= 1
    column = values.view(_WatchedColumn)
    column.key = key
    return column


class _WatchedMap(dict[str, str]):
    """A copy of labels or annotations that notes the keys that are looked up in vain."""

    __slots__ = ("kind",)
    kind: Kind

    def __contains__(self, key: object) -> bool:
        if dict.__contains__(self, key):
            self._note_use(str(key))
            return True
        note_optional(self.kind, str(key))
        return False

    def __getitem__(self, key: str) -> str:
        value = dict.__getitem__(self, key)
        self._note_use(key)
        if key in (ESTIMATED_RUN, REQUESTED_RUN):
            note_run_time(key)
        elif key == DEADLINE:
            note_input("deadlines")
        return value

    def __missing__(self, key: str) -> str:
        note_optional(self.kind, str(key))
        raise KeyError(key)

    def get(self, key: str, default: Any = None, /) -> Any:
        return self[key] if key in self else default  # noqa: SIM401

    def __iter__(self) -> Iterator[str]:
        self._note_listing()
        return dict.__iter__(self)

    def __bool__(self) -> bool:
        if not len(self):  # as in `annotations or {}`, after which no key is looked up here
            self._note_listing()
        return len(self) > 0

    def keys(self) -> Any:
        self._note_listing()
        return dict.keys(self)

    def values(self) -> Any:
        self._note_listing()
        return dict.values(self)

    def items(self) -> Any:
        self._note_listing()
        return dict.items(self)

    def _note_use(self, key: str) -> None:
        if self.kind == "label":
            note_use("nodes", key)

    def _note_listing(self) -> None:
        for key in dict.keys(self):
            self._note_use(key)
        if self.kind in _ANNOTATIONS:
            note_optional("field", _ANNOTATIONS[self.kind])

    def __reduce__(self) -> tuple[Any, ...]:
        return dict, (list(dict.items(self)),)


class _WatchedFields:
    """A part of a node that notes reads of the fields that imports drop."""

    __slots__ = ()

    def __getattribute__(self, name: str) -> Any:
        if name in _DROPPED_FIELDS:
            note_optional("field", _DROPPED_FIELDS[name])
        return object.__getattribute__(self, name)

    def __eq__(self, other: object) -> bool:
        """Equal the part that it was copied from, although its class differs."""
        if not isinstance(self, KubeModel) or not isinstance(other, KubeModel):
            return False
        return vars(self) == vars(other) and (self.model_extra or {}) == (other.model_extra or {})

    __hash__ = KubeModel.__hash__


class _WatchedMetadata(_WatchedFields, ObjectMeta):
    pass


class _WatchedSpec(_WatchedFields, NodeSpec):
    pass


class _WatchedStatus(_WatchedFields, NodeStatus):
    pass


class _WatchedSystemInfo(_WatchedFields, NodeSystemInfo):
    pass


def _watched_part(cls: type[KubeModel], part: KubeModel, **fields: Any) -> Any:
    copy = part.replaced(**fields)
    object.__setattr__(copy, "__class__", cls)
    return copy


def _watched_node(node: Node) -> Node:
    labels = _watched_copy("label", node.metadata.labels)
    annotations = _watched_copy("annotation", node.metadata.annotations)
    info = node.status.node_info
    of_status = {} if info is None else {"node_info": _watched_part(_WatchedSystemInfo, info)}
    return node.replaced(
        metadata=_watched_part(_WatchedMetadata, node.metadata, labels=labels, annotations=annotations),
        spec=_watched_part(_WatchedSpec, node.spec),
        status=_watched_part(_WatchedStatus, node.status, **of_status),
    )


def watched(kind: Kind, values: Mapping[str, str]) -> Mapping[str, str]:
    """Return a pod's labels or annotations for the caller of a view's property: a watched copy for a user's code."""
    if _noted is None or _module(sys._getframe(2)).startswith(_SHIPPED):
        return values
    _count_maps(_noted, 1)
    return _watched_copy(kind, values)


def watched_nodes(nodes: list[Node]) -> list[Node]:
    """Return nodes for the caller of a view's property: for a user's code, with watched labels and annotations."""
    if _noted is None or _module(sys._getframe(2)).startswith(_SHIPPED):
        return nodes
    _count_maps(_noted, len(nodes))
    copies = _noted.node_copies
    for node in nodes:
        if node.name not in copies or copies[node.name][0] is not node:
            copies[node.name] = (node, _watched_node(node))
    return [copies[node.name][1] for node in nodes]


def _count_maps(names: UnknownNames, count: int) -> None:
    names.maps_left -= count
    if names.maps_left <= 0:
        _activate(names)


def _watched_copy(kind: Kind, values: Mapping[str, str]) -> _WatchedMap:
    note_present(kind, values)
    copy = _WatchedMap(values)
    copy.kind = kind
    return copy


def _reader() -> FrameType:
    """Find the frame that called a view."""
    frame = sys._getframe(2)
    while _module(frame).startswith(_VIEWS) and frame.f_back is not None:
        frame = frame.f_back
    return frame


def _function(frame: FrameType) -> str:
    return frame.f_code.co_qualname.partition(".<locals>")[0]


def _module(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__"))
