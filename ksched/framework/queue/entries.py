"""The entries of the scheduling queue: single pods, and bundles of pods that are stored as columns."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from enum import Enum
from operator import attrgetter
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from ksched.common.row_store import RowStore
from ksched.tables import PodView
from ksched.tables.arrays import BoolArray, Int64Array, IntArray, StrArray
from ksched.tables.pod_store import ListedPods

if TYPE_CHECKING:
    from ksched.framework.queue.requeueing import Change, Interest

NO_SLOT = -1
_DEPENDS = -1
_NO_PLUGINS: frozenset[str] = frozenset()


class Place(Enum):
    """The location of a pod in the queue."""

    ACTIVE = "active"
    BACKOFF = "backoff"
    UNSCHEDULABLE = "unschedulable"
    GATED = "gated"
    IN_FLIGHT = "in flight"
    """Popped: a scheduling attempt is in progress."""


class QueuedPod:
    """A pod in the queue: ``attempts`` made so far, ``queued_at`` of the last time it was added (ns).

    ``plugins`` rejected it last time. The other attributes are internal to the scheduler. While the pod is in a bundle,
    they are current only when the queue has just returned this object.
    """

    size = 1
    attempts = 0
    plugins = _NO_PLUGINS
    gate = ""
    """The PreEnqueue plugin that holds it, if it is gated."""
    rejections = 0
    """Attempts after which plugins rejected it."""
    errors = 0
    """Attempts since then that ended in an error."""
    retry_at: int | None = None
    """The retry time requested by a plugin in the last attempt (ns)."""
    place: Place | None = None
    entry: HeapItem | None = None
    slot = NO_SLOT
    """Its row in :class:`Members` while it is in a bundle."""
    cycle = 0
    """The number of the scheduling cycle that popped it."""
    changed = False
    """Whether it changed since it was popped in a way that may help it."""
    updates: tuple[Change, ...] = ()
    """Its own updates while in flight, to be checked against the hints of rejecting plugins."""
    failed_in = -1
    """The version of the cluster at its latest failure."""
    unchanged_since = 0
    """Its first attempt at that version."""
    transient = False
    """Whether the cause of the latest failure may pass with time alone."""
    contended = False
    """Whether that attempt timed out in Permit or met reservations of other pods, which may end without an event."""
    signed: tuple[int, PodView] | None = None
    """Its kind after the latest attempt that gave it a retry signature, and the pod as it was then."""

    def __init__(self, pod: PodView, now: int) -> None:
        self.pod, self.attempts = pod, 0
        self.queued_at = now
        self.first_seen = now

    @property
    def waits(self) -> bool:
        """Whether it is in the queue: neither popped nor deleted."""
        return self.place is not None and self.place is not Place.IN_FLIGHT


class Listing(NamedTuple):
    """Waiting pods in their order, with the values that they have now: the queue changes its entries later."""

    slots: IntArray
    """Of the pods in the :class:`ListedPods` that the listing was made for."""
    attempts: Int64Array
    first_seen: Int64Array
    places: StrArray

    @classmethod
    def of(cls, entries: Sequence[QueuedPod], places: Sequence[str] | StrArray, listed: ListedPods) -> Listing:
        """Read the values of single pods."""
        slots = listed.slots(list(map(attrgetter("pod"), entries)))
        attempts = np.fromiter(map(attrgetter("attempts"), entries), np.int64, len(entries))
        first_seen = np.fromiter(map(attrgetter("first_seen"), entries), np.int64, len(entries))
        return cls(slots, attempts, first_seen, np.asarray(places, dtype=np.str_))

    @classmethod
    def joined(cls, parts: Sequence[Listing]) -> Listing:
        """Append listings to each other."""
        return cls(*map(np.concatenate, zip(*parts, strict=True)))


class Bundle:
    """Pods that failed one after the other at one instant and have the same sort key.

    They would be neighbours in every sub-queue, so one entry stands for all without changing the order. ``plugins``
    includes every plugin that rejected a member, and is empty if they back off as after an error.
    """

    __slots__ = ("_parts", "entry", "place", "plugins", "queued_at", "size", "sort_key")

    def __init__(self, slots: Int64Array, queued_at: int, sort_key: Any, plugins: frozenset[str]) -> None:
        self._parts = [slots]
        self.size = len(slots)
        self.queued_at = queued_at
        self.sort_key = sort_key
        self.plugins = plugins
        self.place: Place | None = None
        self.entry: HeapItem | None = None

    @property
    def slots(self) -> Int64Array:
        """The members' rows in :class:`Members`, in queue order."""
        if len(self._parts) > 1:
            self._parts = [np.concatenate(self._parts)]
        return self._parts[0]

    def keep(self, members: BoolArray | slice) -> None:
        """Drop all but the selected members."""
        self._parts = [self.slots[members]]
        self.size = len(self._parts[0])

    def select(self, members: BoolArray | slice) -> Bundle:
        """Return the selected members as a bundle that is in no sub-queue."""
        return Bundle(self.slots[members], self.queued_at, self.sort_key, self.plugins)

    def absorb(self, other: Bundle) -> bool:
        """Append the members of ``other`` if both can be one bundle, and return whether they can."""
        if (self.queued_at, self.sort_key, not self.plugins) != (other.queued_at, other.sort_key, not other.plugins):
            return False
        self._parts += other._parts
        self.size += other.size
        self.plugins |= other.plugins
        return True


Entry = QueuedPod | Bundle
HeapItem = tuple[Any, int, Entry]
"""(key, sequence number, entry): no two sequence numbers in a heap are equal."""


class Kinds(RowStore):
    """Numbers for the pairs of a retry signature and the rejecting plugins. Members of one kind are interchangeable."""

    example: Int64Array
    """Scratch space for finding one member of each kind."""
    helped: Int64Array
    """Scratch space for whether an event may help."""
    failure: Int64Array
    """The scheduler's number for the failure that pods of this kind last had; 0 for none."""
    plugin_set: Int64Array
    """The number of the rejecting plugins in ``plugin_sets``."""

    def __init__(self) -> None:
        super().__init__()
        self.signatures: list[Hashable | None] = []
        self.plugins: list[frozenset[str]] = []
        self.plugin_sets: dict[frozenset[str], int] = {}
        self._numbers: dict[Hashable, int] = {}

    def number(self, signature: Hashable | None, plugins: frozenset[str], slot: int = NO_SLOT) -> int:
        """Return the number of a kind. A member without a signature gives its ``slot`` to get a kind of its own."""
        number = self._numbers.get((signature, plugins, slot))
        if number is None:
            number = self._numbers[signature, plugins, slot] = self.allocate()
            self.signatures.append(signature)
            self.plugins.append(plugins)
            self.plugin_set[number] = self.plugin_sets.setdefault(plugins, len(self.plugin_sets))
        return number


class Members(RowStore):
    """The pods of all bundles. A column replaces the :class:`QueuedPod` attribute of the same name."""

    attempts: Int64Array
    rejections: Int64Array
    errors: Int64Array
    cycle: Int64Array
    failed_in: Int64Array
    unchanged_since: Int64Array
    contended: Int64Array
    kind: Int64Array
    record: Int64Array
    """The recorder's number for the pod."""
    reported: Int64Array
    """The hash of the failure message in its status."""
    is_unsigned: Int64Array
    """Whether its signature was discarded."""
    first_seen: Int64Array
    listed: Int64Array
    """Its slot in the latest :meth:`listing`; NO_SLOT if it is new or has been updated since."""

    _ATTRIBUTES = ("attempts", "rejections", "errors", "cycle", "failed_in", "unchanged_since", "contended")

    def __init__(self) -> None:
        super().__init__()
        self.kinds = Kinds()
        self.pods: dict[int, QueuedPod] = {}
        """By slot."""
        self._listed_in: ListedPods | None = None

    def add(self, queued: QueuedPod, signature: Hashable) -> Int64Array:
        """Move a pod's state into the columns and return its slot, int64[1]."""
        slot = queued.slot = self.allocate()
        self.pods[slot] = queued
        for name in self._ATTRIBUTES:
            getattr(self, name)[slot] = getattr(queued, name)
        self.kind[slot] = self.kinds.number(signature, queued.plugins)
        self.is_unsigned[slot] = False
        self.first_seen[slot] = queued.first_seen
        self.listed[slot] = NO_SLOT
        queued.place = Place.UNSCHEDULABLE
        return np.array([slot])

    def load(self, slot: int, bundle: Bundle) -> QueuedPod:
        """Bring the object of a member up to date."""
        queued = self.pods[slot]
        for name in self._ATTRIBUTES:
            setattr(queued, name, getattr(self, name).item(slot))
        queued.plugins = self.kinds.plugins[self.kind.item(slot)]
        queued.place, queued.queued_at = bundle.place, bundle.queued_at
        return queued

    def remove(self, slot: int, bundle: Bundle) -> QueuedPod:
        """Make a member of ``bundle`` a single pod that is in no sub-queue. The caller drops it from the bundle."""
        queued = self.load(slot, bundle)
        queued.slot, queued.place = NO_SLOT, None
        del self.pods[slot]
        self.release(slot)
        return queued

    def listing(self, slots: Int64Array, places: StrArray, listed: ListedPods) -> Listing:
        """Read the values of members. Only those that ``listed`` does not know are visited one by one."""
        if listed is not self._listed_in:
            self._listed_in = listed
            self.listed[:] = NO_SLOT
        new = slots[self.listed[slots] == NO_SLOT]
        self.listed[new] = listed.slots([self.pods[slot].pod for slot in new.tolist()])
        return Listing(self.listed[slots], self.attempts[slots], self.first_seen[slots], places)

    def unsign(self, slot: int) -> None:
        """Discard a member's signature, so that its next attempt is made individually."""
        self.is_unsigned[slot] = True
        self.kind[slot] = self.kinds.number(None, self.kinds.plugins[self.kind.item(slot)], slot)

    def are_all_helped(self, bundle: Bundle, interest: Interest) -> bool:
        """Return whether an event helps every member of a bundle, whichever of its plugins have rejected that one."""
        possible = [plugins for plugins in self.kinds.plugin_sets if plugins and plugins <= bundle.plugins]
        return all(map(interest.helps_all, possible))

    def helped(self, slots: Int64Array, interest: Interest, old: Any, new: Any) -> BoolArray:
        """Return which members an event may help. Hints are asked about one pod of each kind."""
        kinds = self.kinds
        own = self.kind[slots]
        answers = [_DEPENDS if answer is None else answer for answer in map(interest.helps_all, kinds.plugin_sets)]
        known: Int64Array = np.array(answers)[kinds.plugin_set[own]]
        asked = (known == _DEPENDS).nonzero()[0]
        if len(asked):
            kinds.example[own[asked]] = asked
            examples = asked[kinds.example[own[asked]] == asked]
            for kind, slot in zip(own[examples].tolist(), slots[examples].tolist(), strict=True):
                kinds.helped[kind] = interest.helps(self.pods[slot].pod, kinds.plugins[kind], old, new)
            known[asked] = kinds.helped[own[asked]]
        return known > 0
