"""Event recording (client-go tools/record).

Identical events share one object with a count. Events that differ only in message are aggregated from the tenth on.
"""

from __future__ import annotations

from collections import deque
from functools import partial
from typing import TYPE_CHECKING

from ksched.cluster.apiserver.client import Client
from ksched.cluster.apiserver.errors import Then
from ksched.cluster.clock import Clock
from ksched.cluster.controllers.common.workqueue import Call
from ksched.objects.core.pod import Pod
from ksched.objects.machinery.meta import KubeObject, ObjectMeta, ObjectReference
from ksched.objects.wellknown import DEFAULT_NAMESPACE
from ksched.sim.kernel import MINUTE

if TYPE_CHECKING:
    from ksched.objects.core.events import Event

NORMAL, WARNING = "Normal", "Warning"

SIMILAR = 10
"""Number of distinct messages per reason at which aggregation starts."""
SIMILAR_WITHIN = 10 * MINUTE
BURST = 25
"""Token bucket size per component and object."""
REFILL = 5 * MINUTE
"""Time to refill one token."""
_MAX_QUEUED = 1000
"""Events that a broadcaster holds. It drops further ones."""


class Recorder:
    """Writes the events of all controllers; nothing at all unless ``enabled``."""

    def __init__(self, client: Client, clock: Clock, *, enabled: bool) -> None:
        self.enabled = enabled
        self._client = client
        self._clock = clock
        self._written: dict[tuple[str, ...], tuple[str, int]] = {}
        """The name and the count of each Event."""
        self._similar: dict[tuple[str, ...], tuple[dict[str, None], int]] = {}
        """By source and reason, the messages seen and the time of the last."""
        self._next_free: dict[tuple[str, ...], int] = {}

    def record(
        self, component: str, about: KubeObject | ObjectReference, reason: str, message: str, kind: str = NORMAL
    ) -> None:
        """Record an event about an object; ``kind`` is Normal or Warning."""
        if not self.enabled:
            return
        from ksched.objects.core.events import Event, EventSource  # most runs do without these models

        target = about if isinstance(about, ObjectReference) else reference_to(about)
        source = (component, target.kind or "", target.namespace or "", target.name or "", target.uid or "", kind)
        is_combined = self._is_combined((*source, reason), message)
        key = (*source, reason) if is_combined else (*source, reason, message)
        name, earlier = self._written.get(key) or (f"{target.name}.{self._clock.moment():x}", 0)
        self._written[key] = name, earlier + 1
        if not self._is_allowed(source):
            return
        now = self._clock.timestamp()
        event = Event(
            metadata=ObjectMeta(name=name, namespace=target.namespace or DEFAULT_NAMESPACE),
            involved_object=target,
            reason=reason,
            message=f"(combined from similar events): {message}" if is_combined else message,
            source=EventSource(component=component),
            first_timestamp=now,
            last_timestamp=now,
            count=earlier + 1,
            type=kind,
            event_time=None,
            reporting_component="" if is_combined else component,
            reporting_instance="",
        )
        self._send(partial(self._count if earlier else self._client.create, event))

    def _send(self, write: Call) -> None:
        write(lambda result, error: None)

    def _is_combined(self, key: tuple[str, ...], message: str) -> bool:
        """Note a message, and return whether enough similar ones came before it to aggregate them."""
        now = self._clock.kernel.now
        messages, last = self._similar.get(key, ({}, now))
        messages = (messages if now - last <= SIMILAR_WITHIN else {}) | {message: None}
        if is_combined := len(messages) >= SIMILAR:
            messages.popitem()
        self._similar[key] = messages, now
        return is_combined

    def _is_allowed(self, source: tuple[str, ...]) -> bool:
        """Apply the token bucket of the component and object."""
        now = self._clock.kernel.now
        free = max(self._next_free.get(source, now - BURST * REFILL), now - BURST * REFILL)
        if free + REFILL > now:
            return False
        self._next_free[source] = free + REFILL
        return True

    def _count(self, event: Event, then: Then) -> None:
        """Increment the Event's count, recreating it if it was deleted."""

        def again(current: Event) -> Event:
            return current.replaced(count=event.count, message=event.message, last_timestamp=event.last_timestamp)

        def written(result: object, error: object) -> None:
            if error is None:
                then(result, None)
            else:
                self._client.create(event, then)

        self._client.patch(type(event), event.namespace, event.name, again, written)


class QueuedRecorder(Recorder):
    """Sends one controller's events one at a time, so that they hold at most one token of its client's rate limit.

    Unless it ``stores`` them, each is only an :func:`empty_request`.
    """

    def __init__(self, client: Client, clock: Clock, *, stores: bool) -> None:
        super().__init__(client, clock, enabled=True)
        self._stores = stores
        self._queue: deque[Call] = deque()

    def record(
        self, component: str, about: KubeObject | ObjectReference, reason: str, message: str, kind: str = NORMAL
    ) -> None:
        if self._stores:
            super().record(component, about, reason, message, kind)
            return
        uid = about.uid if isinstance(about, ObjectReference) else about.metadata.uid
        if self._is_allowed((uid or "", kind)):
            self._send(empty_request(self._client))

    def _send(self, write: Call) -> None:
        if len(self._queue) > _MAX_QUEUED:
            return
        self._queue.append(write)
        if len(self._queue) == 1:
            write(self._sent)

    def _sent(self, result: object, error: object) -> None:
        self._queue.popleft()
        if self._queue:
            self._queue[0](self._sent)


def empty_request(client: Client) -> Call:
    """Return a request that takes a token and a round trip, in place of a write that nothing in a replay would read."""
    return partial(client.get, Pod, DEFAULT_NAMESPACE, "")


def reference_to(obj: KubeObject) -> ObjectReference:
    """Build the reference to an Event's involved object."""
    meta = obj.metadata
    return ObjectReference(
        kind=obj.KIND,
        namespace=meta.namespace,
        name=meta.name,
        uid=meta.uid,
        api_version=obj.API_VERSION,
        resource_version=meta.resource_version,
    )
