"""Decide whether a cluster event may help a rejected pod."""

from __future__ import annotations

from collections import OrderedDict, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from itertools import islice
from typing import Any

from ksched.framework.events import (
    NODE,
    POD,
    Action,
    ClusterEvent,
    EventToRegister,
    OnlyPods,
    QueueingHint,
    left_a_node,
)
from ksched.tables import PodView

Change = tuple[ClusterEvent, Any, Any]
"""An event with the old and the new object."""


class Interest:
    """The plugins' registrations for one event. A plugin that registers nothing at all wants every event."""

    def __init__(self, event: ClusterEvent, registered: Mapping[str, Sequence[EventToRegister]], hints: bool) -> None:
        self.hints: dict[str, tuple[QueueingHint, ...]] = {}
        """By registered plugin. A pod is requeued if any hint is true or there are none."""
        for plugin, registrations in registered.items():
            if matching := [each.hint for each in registrations if each.event.matches(event)]:
                certain = (None, left_a_node) if event.resource == POD else (None,)
                given = tuple(hint for hint in matching if hint is not None and hint not in certain)
                self.hints[plugin] = given if hints and len(given) == len(matching) else ()
        self.ignoring = frozenset(registered.keys() - self.hints.keys())
        """The plugins that registered for other events only."""
        self.reading = frozenset(
            plugin for plugin, given in self.hints.items() if not all(isinstance(hint, OnlyPods) for hint in given)
        )
        """The plugins whose hints may read the event's objects."""

    def helps(self, pod: PodView, plugins: frozenset[str], old: Any, new: Any) -> bool:
        """Return whether the event may help a pod that ``plugins`` rejected."""
        for plugin in plugins:
            if plugin not in self.ignoring:
                hints = self.hints.get(plugin)
                if not hints:
                    return True
                for hint in hints:
                    if hint(pod, old, new):
                        return True
        return False

    def helps_all(self, plugins: frozenset[str]) -> bool | None:
        """Return what :meth:`helps` would for any pod that ``plugins`` rejected; None if that depends on the pod."""
        concerned = plugins - self.ignoring
        return None if concerned and all(map(self.hints.get, concerned)) else bool(concerned)

    def only_for(self, plugin: str) -> Set[str] | None:
        """Return the uids of the pods that a plugin wants requeued, if its hint lists them."""
        hints = self.hints.get(plugin, ())
        return hints[0].uids if len(hints) == 1 and isinstance(hints[0], OnlyPods) else None


class Interests(dict[ClusterEvent, Interest]):
    """The interest in each event, computed on first use. ``hints``: whether queueing hints are enabled."""

    def __init__(self, events: Mapping[str, Iterable[EventToRegister]], *, hints: bool) -> None:
        complete = tuple if hints else _with_taint_updates
        self._registered = {plugin: complete(registrations) for plugin, registrations in events.items()}
        self._hints = hints

    def __missing__(self, event: ClusterEvent) -> Interest:
        interest = self[event] = Interest(event, self._registered, self._hints)
        return interest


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


class MissedEvents:
    """The events since the oldest in-flight pod was popped; empty if no pod is in flight.

    Upstream: inFlightPods and inFlightEvents in pkg/scheduler/backend/queue/active_queue.go.
    """

    def __init__(self) -> None:
        self._events: deque[Change] = deque()
        self._forgotten = 0
        """The number of discarded events; event numbers are absolute."""
        self._since: OrderedDict[str, int] = OrderedDict()
        """Uid of a pod in flight -> number of the first event that came after it was popped."""

    def __len__(self) -> int:
        return len(self._events)

    @property
    def is_recording(self) -> bool:
        """Whether any pod is in flight."""
        return bool(self._since)

    def note(self, event: ClusterEvent, old: Any, new: Any) -> None:
        """Record an event if any pod is in flight."""
        if self._since:
            self._events.append((event, old, new))

    def begin(self, uid: str) -> None:
        """Start tracking a popped pod."""
        self._since[uid] = self._forgotten + len(self._events)

    def of(self, uid: str) -> Iterator[Change]:
        """Iterate over the events since the pod was popped."""
        return islice(self._events, self._since.get(uid, self._forgotten) - self._forgotten, None)

    def end(self, uid: str) -> None:
        """Stop tracking a pod that is no longer in flight or can no longer be rejected."""
        if self._since.pop(uid, None) is None:
            return
        needed = next(iter(self._since.values())) if self._since else self._forgotten + len(self._events)
        while self._forgotten < needed:
            self._events.popleft()
            self._forgotten += 1
