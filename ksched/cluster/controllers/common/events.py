"""Event recording (client-go tools/record).

Identical events share one object with a count. Events that differ only in message are aggregated from the tenth on.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from ksched.cluster.apiserver.client import Client
from ksched.cluster.clock import Clock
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


class _Written(NamedTuple):
    """A stored Event and its count."""

    name: str
    times: int


class _Similar:
    """The messages seen for one reason, and the time of the last."""

    __slots__ = ("last", "messages")

    def __init__(self) -> None:
        self.messages: dict[str, None] = {}
        self.last = 0


class Recorder:
    """Writes the events of all controllers; nothing at all unless ``enabled``."""

    def __init__(self, client: Client, clock: Clock, *, enabled: bool) -> None:
        self.enabled = enabled
        self._client = client
        self._clock = clock
        self._written: dict[tuple[str, ...], _Written] = {}
        self._similar: dict[tuple[str, ...], _Similar] = {}
        self._next_free: dict[tuple[str, ...], int] = {}

    def record(
        self, component: str, about: KubeObject | ObjectReference, reason: str, message: str, kind: str = NORMAL
    ) -> None:
        """Record an event about an object; ``kind`` is Normal or Warning."""
        if not self.enabled:
            return
        target = about if isinstance(about, ObjectReference) else reference_to(about)
        source = (component, target.kind or "", target.namespace or "", target.name or "", target.uid or "", kind)
        similar = self._similar.get((*source, reason))
        now = self._clock.kernel.now
        if similar is None or now - similar.last > SIMILAR_WITHIN:
            similar = self._similar[*source, reason] = _Similar()
        similar.messages[message] = None
        similar.last = now
        combined = len(similar.messages) >= SIMILAR
        if combined:
            similar.messages.popitem()
        key = (*source, reason) if combined else (*source, reason, message)
        if combined:
            message = f"(combined from similar events): {message}"
        before = self._written.get(key)
        name = f"{target.name}.{self._clock.moment():x}" if before is None else before.name
        written = _Written(name, 1 if before is None else before.times + 1)
        self._written[key] = written
        if not self._is_allowed(source):
            return
        event = self._event(written, component, target, reason, message, kind)
        if combined:
            event = event.replaced(reporting_component="")
        if before is None:
            self._client.create(event)
        else:
            self._count(event)

    def _is_allowed(self, source: tuple[str, ...]) -> bool:
        """Apply the token bucket of the component and object."""
        now = self._clock.kernel.now
        free = max(self._next_free.get(source, now - BURST * REFILL), now - BURST * REFILL)
        if free + REFILL > now:
            return False
        self._next_free[source] = free + REFILL
        return True

    def _event(
        self, written: _Written, component: str, target: ObjectReference, reason: str, message: str, kind: str
    ) -> Event:
        from ksched.objects.core.events import Event, EventSource  # most runs do without these models

        now = self._clock.timestamp()
        return Event(
            metadata=ObjectMeta(name=written.name, namespace=target.namespace or DEFAULT_NAMESPACE),
            involved_object=target,
            reason=reason,
            message=message,
            source=EventSource(component=component),
            first_timestamp=now,
            last_timestamp=now,
            count=written.times,
            type=kind,
            event_time=None,
            reporting_component=component,
            reporting_instance="",
        )

    def _count(self, event: Event) -> None:
        """Increment the Event's count, recreating it if it was deleted."""

        def again(current: Event) -> Event:
            return current.replaced(count=event.count, message=event.message, last_timestamp=event.last_timestamp)

        def written(result: object, error: object) -> None:
            if error is not None:
                self._client.create(event)

        self._client.patch(type(event), event.namespace, event.name, again, written)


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
