"""When a rejected pod is retried: at its back-off and retry times (ns), and after cluster events that may help it."""

from __future__ import annotations

from collections import OrderedDict, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass
from itertools import islice
from typing import Any

import numpy as np

from ksched.framework.events import (
    NODE,
    OTHER_UPDATES,
    POD,
    Action,
    ClusterEvent,
    EventToRegister,
    OnlyPods,
    QueueingHint,
    left_a_node,
)
from ksched.objects import PODS, find_untolerated
from ksched.tables import NodeTable, NodeView, PodView
from ksched.units import SECOND

UNSCHEDULABLE_FLUSH_PERIOD = 30 * SECOND
"""Flush interval of the unschedulable pool (upstream: flushUnschedulablePodsLeftover)."""
BACKOFF_FLUSH_PERIOD = SECOND
"""Upstream's flush interval of the back-off queue."""
MAX_DOUBLINGS = 40
Change = tuple[ClusterEvent, Any, Any]
"""An event with the old and the new object."""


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

    def failure_counter(self, *, rejected: bool) -> str:
        """Name the counter of a queued pod that sets its back-off, after a rejection or else an error."""
        if not self.errors_keep_backoff:
            return "attempts"
        return "rejections" if rejected else "errors"

    def backoff_ends(self, queued_at: int, failures: int) -> int:
        """Return when the exponential back-off ends (upstream: calculateBackoffDuration)."""
        doublings = min(max(failures - 1, 0), MAX_DOUBLINGS)
        ends = queued_at + min(self.initial_backoff << doublings, self.max_backoff) * SECOND
        if self.pop_from_backoff:
            # All pods whose back-off ends in one second leave together when it is over (upstream: alignToWindow).
            return (ends // BACKOFF_FLUSH_PERIOD + 1) * BACKOFF_FLUSH_PERIOD
        return ends

    def failures_for_longest_backoff(self) -> int:
        """Return the fewest failures that give the longest back-off."""
        ends = [self.backoff_ends(0, failures) for failures in range(MAX_DOUBLINGS + 2)]
        return ends.index(ends[-1])

    def periodic_retry(self, queued_at: int) -> int:
        """Return the first flush time after the timeout of an unschedulable pod."""
        return next_flush(queued_at + self.unschedulable * SECOND + 1, UNSCHEDULABLE_FLUSH_PERIOD)


def next_flush(time: int, period: int = BACKOFF_FLUSH_PERIOD) -> int:
    """Return the first periodic flush time at or after ``time``."""
    return -(-time // period) * period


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
    """The interest in each event, computed on first use. ``hints``: whether queueing hints are enabled.

    The ``shipped`` plugins have none in OTHER_UPDATES, whatever they register.
    """

    def __init__(
        self, events: Mapping[str, Iterable[EventToRegister]], *, hints: bool, shipped: Iterable[str] = ()
    ) -> None:
        self._uninterested = dict.fromkeys(shipped, ())
        complete = tuple if hints else _with_taint_updates
        self._registered = {plugin: complete(registrations) for plugin, registrations in events.items()}
        self._hints = hints

    def __missing__(self, event: ClusterEvent) -> Interest:
        registered = self._registered | self._uninterested if event in OTHER_UPDATES else self._registered
        interest = self[event] = Interest(event, registered, self._hints)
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


def admits(table: NodeTable, row: int, pod: PodView) -> bool:
    """Return whether ``pod`` would fit on the node of ``row`` as it is now, preemption aside.

    This check runs before a node event requeues a pod (upstream: eventhandlers.go preCheckForNode and AdmissionCheck,
    v1.30). The rules are those of NodeResourcesFit, NodeAffinity, NodeName, NodePorts and of NoSchedule taints, also
    where the profile disables them.
    """
    node, spec = table.nodes[row], pod.info.spec
    if (spec.node_name and spec.node_name != node.metadata.name) or not spec.selects(node):
        return False
    # Upstream checks only NoSchedule here, unlike the TaintToleration plugin.
    if find_untolerated(node.spec.taints, pod.tolerations, ("NoSchedule",)) is not None:
        return False
    view = NodeView(table, np.array([row], dtype=np.intp))
    if pod.host_ports and view.port_conflicts(pod.host_ports)[0]:
        return False
    needs = [(PODS, 1), *((resource, amount) for resource, amount in pod.requests.items() if amount)]
    return all(view.room_for((name,)).item() >= amount for name, amount in needs if not _devices_serve(name, view))


def _devices_serve(resource: str, node: NodeView) -> bool:
    """Return whether the node provides the resource through devices; their number is checked later."""
    return node.served(resource) and not node.room_for((resource,), empty=True).item()
