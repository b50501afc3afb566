"""The scheduling queue: pod ordering, back-off and requeueing (upstream: pkg/scheduler/backend/queue).

Three sub-queues: the active queue (ordered by the QueueSort plugin), the back-off queue (pods that failed and whose
back-off has not expired) and the unschedulable pool (pods that wait for an event that may help them). Time is an
argument, in ns; :meth:`next_wakeup` returns when the next pod moves by time alone, so that no polling is needed.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Set
from dataclasses import dataclass
from enum import Enum
from heapq import heapify, heappop, heappush
from operator import itemgetter
from typing import Any

from ksched.framework.events import NODE, Action, ClusterEvent, EventToRegister, QueueingHint
from ksched.framework.missed_events import Happened, MissedEvents
from ksched.framework.status import Status
from ksched.tables import PodView
from ksched.units import SECOND

UNSCHEDULABLE_FLUSH_PERIOD = 30 * SECOND
"""Flush interval of the unschedulable pool (upstream: flushUnschedulablePodsLeftover)."""
BACKOFF_FLUSH_PERIOD = SECOND
"""Upstream's flush interval of the back-off queue."""


class Place(Enum):
    """The location of a pod in the queue."""

    ACTIVE = "active"
    BACKOFF = "backoff"
    UNSCHEDULABLE = "unschedulable"
    GATED = "gated"
    IN_FLIGHT = "in flight"
    """Popped: a scheduling attempt is in progress."""


_Entry = tuple[Any, int, "QueuedPod"]
"""(key, sequence number, pod) in a heap: no two sequence numbers are equal."""

_Interest = dict[str, tuple[QueueingHint, ...]]
"""Queueing hints by registered plugin. A pod is requeued if any hint is true or there are none."""

_NO_PLUGINS: frozenset[str] = frozenset()


class QueuedPod:
    """A pod in the queue: ``attempts`` made so far, ``queued_at`` of the last time it was added (ns).

    ``plugins`` rejected it last time. The other attributes are internal to the queue.
    """

    __slots__ = (
        "attempts",
        "changed",
        "cycle",
        "entry",
        "errors",
        "first_seen",
        "gate",
        "place",
        "plugins",
        "pod",
        "queued_at",
        "rejections",
        "retry_at",
        "updates",
    )

    def __init__(self, pod: PodView, now: int) -> None:
        self.pod = pod
        self.queued_at = now
        self.first_seen = now
        self.attempts = 0
        self.plugins: frozenset[str] = _NO_PLUGINS
        self.gate = ""
        """The PreEnqueue plugin that holds it, if it is gated."""
        self.rejections = 0
        """Attempts after which plugins rejected it."""
        self.errors = 0
        """Attempts since then that ended in an error."""
        self.retry_at: int | None = None
        """The retry time requested by a plugin in the last attempt (ns)."""
        self.place: Place | None = None
        self.entry: _Entry | None = None
        """Its current heap entry."""
        self.cycle = 0
        """The number of the scheduling cycle that popped it."""
        self.changed = False
        """Whether it changed since it was popped in a way that may help it."""
        self.updates: list[Happened] = []
        """Its own updates while in flight, to be checked against the hints of rejecting plugins."""

    @property
    def waits(self) -> bool:
        """Whether it is in the queue: neither popped nor deleted."""
        return self.place is not None and self.place is not Place.IN_FLIGHT


@dataclass(frozen=True, slots=True)
class QueueOptions:
    """Back-off in seconds: doubles from ``initial_backoff`` with each failure up to ``max_backoff``.

    ``unschedulable``: after so many seconds a pod is tried again without any event. ``queueing_hints``: whether
    plugins' hints are asked, or an event of the right kind is enough. ``pop_from_backoff``: a pod that plugins rejected
    is tried before its back-off ends if no other is ready. ``errors_keep_backoff``: errors are counted apart, so that
    they do not lengthen the back-off after a rejection. What a version of Kubernetes does is in
    :mod:`ksched.framework.kubernetes`.
    """

    initial_backoff: int = 1
    max_backoff: int = 10
    queueing_hints: bool = True
    unschedulable: int = 300
    pop_from_backoff: bool = False
    errors_keep_backoff: bool = False


class _Heap:
    """A sub-queue ordered by key, FIFO among equal keys.

    Removal is lazy: a stale entry is dropped when it reaches the top or most entries are stale.
    """

    def __init__(self, place: Place) -> None:
        self.place = place
        self.size = 0
        self._entries: list[_Entry] = []
        self.entered = 0
        """Total number of pushes, which is also the latest sequence number."""

    def push(self, key: Any, queued: QueuedPod) -> None:
        self.entered = sequence = self.entered + 1
        queued.place = self.place
        queued.entry = entry = (key, sequence, queued)
        self.size += 1
        heappush(self._entries, entry)

    def pop(self) -> QueuedPod:
        entry = heappop(self._entries)
        while entry[2].entry is not entry:
            entry = heappop(self._entries)
        self.remove(queued := entry[2])
        return queued

    def first_key(self) -> Any:
        entries = self._entries
        while entries[0][2].entry is not entries[0]:
            heappop(entries)
        return entries[0][0]

    def remove(self, queued: QueuedPod) -> None:
        queued.place = queued.entry = None
        self.size -= 1
        if not self.size:
            self._entries.clear()
        elif len(self._entries) > 2 * self.size + 32:
            self._entries = [entry for entry in self._entries if entry[2].entry is entry]
            heapify(self._entries)

    def resort(self, queued: QueuedPod, key: Any) -> None:
        assert queued.entry is not None
        if queued.entry[0] != key:
            self.size -= 1
            self.push(key, queued)

    def sort_again(self, key_of: Callable[[PodView, int], Any]) -> bool:
        """Recompute all keys and return whether any changed."""
        entries: list[_Entry] = []
        changed = False
        for old in self._entries:
            queued = old[2]
            if queued.entry is old:
                queued.entry = entry = (key_of(queued.pod, queued.queued_at), old[1], queued)
                entries.append(entry)
                changed = changed or entry[0] != old[0]
        heapify(entries)
        self._entries = entries
        return changed

    def pods(self) -> list[QueuedPod]:
        return [entry[2] for entry in sorted(self._entries, key=_ORDER) if entry[2].entry is entry]


_ORDER = itemgetter(0, 1)


class SchedulingQueue:
    """activeQ, backoffQ and the unschedulable pool of all pods that wait for a node.

    ``sort_key(pod, queued_at)`` orders the active queue, ``pre_enqueue(pod)`` keeps gated pods out of it, and
    ``events`` maps plugin name -> the events that may help a pod it rejected. With ``order_changes`` keys may change
    while pods wait: all are recomputed before each pop.
    """

    def __init__(
        self,
        sort_key: Callable[[PodView, int], Any],
        *,
        pre_enqueue: Callable[[PodView], Status | None] = lambda pod: None,
        events: Mapping[str, Iterable[EventToRegister]] | None = None,
        options: QueueOptions | None = None,
        order_changes: bool = False,
    ) -> None:
        self._sort_key = sort_key
        self._order_changes = order_changes
        self._pre_enqueue = pre_enqueue
        self._options = options or QueueOptions()
        registering = tuple if self._options.queueing_hints else _with_taint_updates
        self._events = {plugin: registering(registered) for plugin, registered in (events or {}).items()}
        self._pods: dict[str, QueuedPod] = {}
        """Every pod that waits or is in flight, by uid."""
        self._active = _Heap(Place.ACTIVE)
        self._backoff = _Heap(Place.BACKOFF)
        self._errors = _Heap(Place.BACKOFF) if self._options.pop_from_backoff else self._backoff
        """Back-off after an error, which is never cut short."""
        self._parked = _Pool(Place.UNSCHEDULABLE)
        self._gated = _Pool(Place.GATED)
        self._waiting_at: dict[Place | None, _Heap | _Pool] = {
            queue.place: queue for queue in (self._active, self._backoff, self._parked, self._gated)
        }
        self._interested: dict[ClusterEvent, _Interest] = {}
        self._missed = MissedEvents() if self._options.queueing_hints else None
        self._cycle = 0
        self._move_cycle = -1
        self._replaced = 0
        """Number of updates to queued pods."""
        self._timed_retries: list[tuple[int, int, QueuedPod]] = []
        """A heap of (time, attempt number, pod) for timed retries."""

    # -- in and out -----------------------------------------------------------------------------------------

    def add(self, pod: PodView, now: int) -> None:
        """Add a pending pod to the active queue, or gate it if PreEnqueue rejects it."""
        uid = pod.uid
        if uid in self._pods:
            self.delete(uid)
        self._pods[uid] = queued = QueuedPod(pod, now)
        self._activate(queued)

    def pop(self) -> QueuedPod | None:
        """Pop the next pod to schedule, None if there is none. Counts as an attempt."""
        if self._active.size:
            if self._order_changes and self._active.size > 1 and self._active.sort_again(self._sort_key):
                self._replaced += 1
            queued = self._active.pop()
        elif self._options.pop_from_backoff and self._backoff.size:
            queued = self._backoff.pop()
        else:
            return None
        return self._begin(queued)

    def take(self, uid: str) -> QueuedPod | None:
        """Pop a specific pod; return None if it is unknown, in flight or gated."""
        queued = self._pods.get(uid)
        if queued is None or queued.place in (Place.IN_FLIGHT, Place.GATED):
            return None
        self._leave(queued)
        return self._begin(queued)

    def _begin(self, queued: QueuedPod) -> QueuedPod:
        """Start a scheduling attempt for a popped pod."""
        queued.attempts += 1
        queued.changed = False
        queued.updates.clear()
        queued.place = Place.IN_FLIGHT
        self._cycle = queued.cycle = self._cycle + 1
        if self._missed is not None:
            self._missed.begin(queued.pod.uid)
        return queued

    def binding(self, uid: str) -> None:
        """Stop keeping events for a pod that passed Permit: only an error can requeue it."""
        if self._missed is not None:
            self._missed.end(uid)

    def done(self, uid: str) -> None:
        """Remove an in-flight pod that was bound or deleted."""
        queued = self._pods.get(uid)
        if queued is not None and queued.place is Place.IN_FLIGHT:
            self.delete(uid)

    def requeue(self, queued: QueuedPod, now: int, *, plugins: frozenset[str], retry_at: int | None = None) -> None:
        """Requeue a pod after a failed attempt (upstream: AddUnschedulableIfNotPresent).

        ``plugins`` rejected it; none means an error, which is retried after back-off without waiting for an event. So
        is a pod that changed during its attempt, or missed a relevant event while in flight.

        ``retry_at`` is a time (ns) at which it is tried again if it still waits then.
        """
        uid = queued.pod.uid
        known = self._pods.get(uid)
        if known is not None and known.place is not Place.IN_FLIGHT:
            return
        changed = known is not None and known.changed
        self._pods[uid] = queued
        queued.queued_at = now
        queued.plugins = plugins
        queued.retry_at = retry_at
        if plugins:
            queued.rejections, queued.errors = queued.rejections + 1, 0
        else:
            queued.errors += 1
        updates = known.updates if known is not None else ()
        changed = changed or any(self._worth_retrying(queued, *update) for update in updates)
        if not plugins or changed or self._missed_help(queued):
            self._back_off(queued, self._backoff_ends(queued))
        else:
            self._parked.put(queued)
        if retry_at is not None:
            heappush(self._timed_retries, (retry_at, queued.cycle, queued))
        if self._missed is not None:
            self._missed.end(uid)

    def _missed_help(self, queued: QueuedPod) -> bool:
        """Return whether an event during the attempt may help the pod; without hints any event counts."""
        if self._missed is None:
            return self._move_cycle >= queued.cycle
        return any(self._worth_retrying(queued, *happened) for happened in self._missed.of(queued.pod.uid))

    def update(self, pod: PodView, now: int, *, may_help: bool, change: Happened | None = None) -> None:
        """Update a pending pod; a parked one is retried if that ``may_help`` (its spec, labels or gates changed).

        With a ``change``, that is up to the plugins that rejected it.
        """
        queued = self._pods.get(pod.uid)
        if queued is None:
            self.add(pod, now)
            return
        if queued.place is Place.IN_FLIGHT:
            if may_help and change is not None:
                queued.updates.append(change)
            else:
                queued.changed = queued.changed or may_help
            return
        queued.pod = pod
        self._replaced += 1
        if queued.place is Place.ACTIVE:
            self._active.resort(queued, self._sort_key(pod, queued.queued_at))
        elif queued.place is not Place.BACKOFF and may_help and (not change or self._worth_retrying(queued, *change)):
            self._leave(queued)
            self._retry(queued, now)

    def delete(self, uid: str) -> None:
        """Remove a pending pod."""
        queued = self._pods.pop(uid, None)
        if queued is not None and queued.place is not Place.IN_FLIGHT:
            self._leave(queued)
        elif self._missed is not None:
            self._missed.end(uid)

    def activate(self, uids: Iterable[str]) -> None:
        """Move waiting pods straight to the active queue, ignoring back-off (upstream: Activate).

        An in-flight pod is retried after back-off.
        """
        for uid in uids:
            queued = self._pods.get(uid)
            if queued is not None and queued.place is Place.IN_FLIGHT:
                queued.changed = True
            elif queued is not None and queued.place is not Place.ACTIVE:
                self._leave(queued)
                self._activate(queued)

    # -- events and time ------------------------------------------------------------------------------------

    def move(
        self,
        event: ClusterEvent,
        now: int,
        *,
        old: Any = None,
        new: Any = None,
        check: Callable[[PodView, Any], bool] | None = None,
    ) -> int:
        """Move the parked and gated pods that ``event`` may help to the active or back-off queue; return the count.

        ``check(pod, new)`` preselects pods (upstream: preCheck). Costs nothing while no pod waits because of a
        plugin this event interests.
        """
        self._move_cycle = self._cycle
        if self._missed is not None:
            self._missed.note(event, old, new)
        if not (self._parked.by_uid or self._gated.by_uid):
            return 0
        moved = 0
        interested = self._interest(event)
        uninterested = self._events.keys() - interested.keys()
        parked = self._parked.rejected_by_others_than(uninterested)
        gated = [queued for queued in self._gated.by_uid.values() if queued.gate not in uninterested]
        for queued in [*parked, *gated]:
            if (check is None or check(queued.pod, new)) and self._helps(interested, queued, old, new):
                self._leave(queued)
                self._retry(queued, now)
                moved += 1
        return moved

    def awaits(self, event: ClusterEvent) -> bool:
        """Return whether any plugin has registered for the event."""
        return bool(self._interest(event))

    def flush(self, now: int) -> None:
        """Move pods whose back-off, requested retry delay or unschedulable timeout has expired."""
        while self._timed_retries and self._timed_retries[0][0] <= now:
            _, cycle, queued = heappop(self._timed_retries)
            if queued.cycle == cycle and queued.place in (Place.BACKOFF, Place.UNSCHEDULABLE):
                self._leave(queued)
                self._activate(queued)
        for backing_off in (self._backoff, self._errors):
            while backing_off.size and _next_flush(backing_off.first_key()[0], BACKOFF_FLUSH_PERIOD) <= now:
                queued = backing_off.pop()
                # If pods can be popped during back-off, PreEnqueue already ran when the back-off began.
                if self._options.pop_from_backoff or not self._held(queued):
                    self._active.push(self._sort_key(queued.pod, queued.queued_at), queued)
        while self._parked.by_uid and self._leaves_pool(oldest := self._parked.oldest()) <= now:
            self._parked.remove(oldest)
            self._retry(oldest, now)
            self._move_cycle = self._cycle  # upstream does this as a move by an event of its own

    def next_wakeup(self) -> int | None:
        """Return when :meth:`flush` would next move a pod, in ns; None if no timer is pending."""
        times = [
            _next_flush(backing_off.first_key()[0], BACKOFF_FLUSH_PERIOD)
            for backing_off in (self._backoff, self._errors)
            if backing_off.size
        ]
        if self._parked.by_uid:
            times.append(self._leaves_pool(self._parked.oldest()))
        if self._timed_retries:
            times.append(self._timed_retries[0][0])
        return min(times, default=None)

    def next_attempt(self, queued: QueuedPod, now: int, *, periodic: bool) -> int | None:
        """Return when the pod is next tried if no event occurs (ns), or None for never.

        ``periodic`` includes the periodic retry of unschedulable pods.
        """
        if queued.place is Place.GATED:
            return None
        if queued.place is Place.UNSCHEDULABLE:
            due = self._leaves_pool(queued) if periodic else None
        elif queued.place is Place.BACKOFF and not (self._options.pop_from_backoff and queued.plugins):
            due = _next_flush(self._backoff_ends(queued), BACKOFF_FLUSH_PERIOD)
        else:
            return now
        return min((max(time, now) for time in (due, queued.retry_at) if time is not None), default=None)

    def _leaves_pool(self, queued: QueuedPod) -> int:
        """Return the first flush time after the pod's unschedulable timeout."""
        return _next_flush(queued.queued_at + self._options.unschedulable * SECOND + 1, UNSCHEDULABLE_FLUSH_PERIOD)

    def _failures(self, queued: QueuedPod) -> int:
        """Return how many attempts count for the back-off."""
        if self._options.errors_keep_backoff:
            return queued.errors or queued.rejections
        return queued.attempts

    def _backoff_ends(self, queued: QueuedPod) -> int:
        """Return when the exponential back-off ends, in ns (upstream: calculateBackoffDuration)."""
        doublings = min(max(self._failures(queued) - 1, 0), 40)
        seconds = min(self._options.initial_backoff << doublings, self._options.max_backoff)
        ends = queued.queued_at + seconds * SECOND
        if self._options.pop_from_backoff:
            # All pods whose back-off ends in one second leave together when it is over (upstream: alignToWindow).
            return (ends // BACKOFF_FLUSH_PERIOD + 1) * BACKOFF_FLUSH_PERIOD
        return ends

    # -- inner ----------------------------------------------------------------------------------------------

    def _interest(self, event: ClusterEvent) -> _Interest:
        """Return the plugins registered for an event, with their hints."""
        found = self._interested.get(event)
        if found is None:
            found = self._interested[event] = {}
            for plugin, registered in self._events.items():
                hints = [interest.hint for interest in registered if interest.event.matches(event)]
                if hints:
                    asked = tuple(hint for hint in hints if hint is not None)
                    found[plugin] = asked if self._options.queueing_hints and len(asked) == len(hints) else ()
        return found

    def _worth_retrying(self, queued: QueuedPod, event: ClusterEvent, old: Any, new: Any) -> bool:
        return self._helps(self._interest(event), queued, old, new)

    def _helps(self, interested: _Interest, queued: QueuedPod, old: Any, new: Any) -> bool:
        for plugin in queued.plugins:
            hints = interested.get(plugin)
            if hints is None:
                if plugin not in self._events:
                    return True  # a plugin that registers no events is retried on every event
            elif not hints:
                return True
            else:
                for hint in hints:
                    if hint(queued.pod, old, new):
                        return True
        return False

    def _retry(self, queued: QueuedPod, now: int) -> None:
        ends = self._backoff_ends(queued)
        if self._failures(queued) and ends > now:
            self._back_off(queued, ends)
        else:
            self._activate(queued)

    def _back_off(self, queued: QueuedPod, ends: int) -> None:
        if not self._options.pop_from_backoff:
            self._backoff.push((ends,), queued)
        elif not queued.plugins:
            self._errors.push((ends,), queued)
        elif not self._held(queued):
            self._backoff.push((ends, self._sort_key(queued.pod, queued.queued_at)), queued)

    def _activate(self, queued: QueuedPod) -> None:
        if not self._held(queued):
            self._active.push(self._sort_key(queued.pod, queued.queued_at), queued)

    def _held(self, queued: QueuedPod) -> bool:
        """Run PreEnqueue and return whether it gated the pod."""
        status = self._pre_enqueue(queued.pod)
        if status is None:
            return False
        queued.gate = status.plugin
        queued.plugins |= {status.plugin}
        self._gated.put(queued)
        return True

    def _leave(self, queued: QueuedPod) -> None:
        """Remove a pod from its sub-queue."""
        after_error = queued.place is Place.BACKOFF and not queued.plugins
        (self._errors if after_error else self._waiting_at[queued.place]).remove(queued)

    # -- looking in -----------------------------------------------------------------------------------------

    def find(self, uid: str) -> QueuedPod | None:
        """Return the pod with this uid, if it waits or is in flight."""
        return self._pods.get(uid)

    def pending(self) -> Iterable[QueuedPod]:
        """Return every pod that waits or is in flight, in order of arrival."""
        return self._pods.values()

    def __len__(self) -> int:
        return sum(queued.place is not Place.IN_FLIGHT for queued in self._pods.values())

    def lengths(self) -> tuple[int, int, int]:
        """Count the pods in the active queue, backing off, and waiting for an event."""
        backing_off = self._backoff.size + (self._errors.size if self._errors is not self._backoff else 0)
        return self._active.size, backing_off, len(self._parked.by_uid)

    @property
    def has_active(self) -> bool:
        """Whether :meth:`pop` would return a pod."""
        return self._active.size > 0 or (self._options.pop_from_backoff and self._backoff.size > 0)

    def version(self) -> tuple[Hashable, int]:
        """Return a version of :meth:`waiting`. Popping an active pod only decrements its second element."""
        places = (self._backoff, self._errors, self._parked, self._gated)
        rest = tuple([(place.entered, place.size) for place in places])
        return (self._active.entered, self._replaced, rest), self._active.size

    def waiting(self) -> Iterator[tuple[str, QueuedPod]]:
        """Yield (location, pod) for every queued pod, next first: active, backoff, unschedulable or gated."""
        groups = (
            (Place.ACTIVE, self._active.pods()),
            (Place.BACKOFF, self._backing_off()),
            (Place.UNSCHEDULABLE, self._parked.pods()),
            (Place.GATED, self._gated.pods()),
        )
        return ((place.value, queued) for place, pods in groups for queued in pods)

    def active(self) -> list[PodView]:
        """Return pods in the active queue, next first."""
        return [queued.pod for queued in self._active.pods()]

    def backing_off(self) -> list[PodView]:
        """Return pods whose back-off has not run out, soonest first."""
        return [queued.pod for queued in self._backing_off()]

    def _backing_off(self) -> list[QueuedPod]:
        pods = self._backoff.pods()
        return pods if self._errors is self._backoff else sorted([*pods, *self._errors.pods()], key=self._backoff_ends)

    def unschedulable(self) -> list[PodView]:
        """Return pods waiting for an event, longest first."""
        return [queued.pod for queued in self._parked.pods()]

    def gated(self) -> list[PodView]:
        """Return pods a PreEnqueue plugin holds, longest first."""
        return [queued.pod for queued in self._gated.pods()]


class _Pool:
    """A sub-queue in insertion order, indexed by rejecting plugin."""

    def __init__(self, place: Place) -> None:
        self.place = place
        self.entered = 0
        """Total number of insertions."""
        self.by_uid: dict[str, QueuedPod] = {}
        self._by_plugin: dict[str, dict[str, QueuedPod]] = {}

    def put(self, queued: QueuedPod) -> None:
        uid = queued.pod.uid
        queued.place = self.place
        self.entered += 1
        self.by_uid[uid] = queued
        for plugin in queued.plugins:
            self._by_plugin.setdefault(plugin, {})[uid] = queued

    def remove(self, queued: QueuedPod) -> None:
        uid = queued.pod.uid
        queued.place = None
        del self.by_uid[uid]
        for plugin in queued.plugins:
            del self._by_plugin[plugin][uid]

    def rejected_by_others_than(self, plugins: Set[str]) -> list[QueuedPod]:
        """Return pods that some plugin not among ``plugins`` rejected, longest parked first."""
        wanted = [pods for plugin, pods in self._by_plugin.items() if pods and plugin not in plugins]
        if not wanted:
            return []
        if len(wanted) == 1:
            return list(wanted[0].values())
        return [queued for uid, queued in self.by_uid.items() if any(uid in pods for pods in wanted)]

    @property
    def size(self) -> int:
        return len(self.by_uid)

    def oldest(self) -> QueuedPod:
        return next(iter(self.by_uid.values()))

    def pods(self) -> list[QueuedPod]:
        return list(self.by_uid.values())


def _with_taint_updates(registered: Iterable[EventToRegister]) -> tuple[EventToRegister, ...]:
    """Add taint updates to a registration for new nodes.

    A node often appears with a taint that keeps the pod from being woken by it (``check`` of
    :meth:`SchedulingQueue.move`); removing the taint must requeue it (upstream: buildQueueingHintMap).
    """
    events = tuple(registered)
    of_nodes = Action(0)
    for interest in events:
        if interest.event.resource == NODE:
            of_nodes |= interest.event.action
    if Action.ADD in of_nodes and Action.UPDATE_NODE_TAINT not in of_nodes:
        return (*events, EventToRegister(ClusterEvent(NODE, Action.UPDATE_NODE_TAINT)))
    return events


def _next_flush(time: int, period: int) -> int:
    """Return the first periodic flush time at or after ``time``."""
    return -(-time // period) * period
