"""The scheduler's interface to a cluster.

:mod:`ksched.cluster.scheduler.api_port` implements it over an api-server, simulated or real. An implementation calls
handlers and callbacks from later kernel events, never from inside the call that causes them.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import Any, NamedTuple, Protocol

from ksched.framework import Api, ClusterEvent
from ksched.framework.configure.configuration import ClientRateLimit
from ksched.framework.listers import Listers
from ksched.objects import Condition, KubeObject, PodGroup
from ksched.sim.kernel import Kernel
from ksched.tables import Namespaces, PodView

Done = Callable[[Any, Exception | None], object]
"""A completion callback, called as ``done(result, error)``."""
OnEvent = Callable[[ClusterEvent, Any, Any], object]
"""Called as ``on_event(event, old, new)``."""


class Handlers(NamedTuple):
    """A subscriber's callbacks: ``on_add(new)``, ``on_update(old, new)`` and ``on_delete(last)``."""

    on_add: Callable[[Any], object] | None = None
    on_update: Callable[[Any, Any], object] | None = None
    on_delete: Callable[[Any], object] | None = None


class Subscription(Protocol):
    """The subscriber's view of a set of objects."""

    store: dict[tuple[str, str], Any]
    """Objects by (namespace, name), updated before the handlers are called. The scheduler looks up pods here."""
    synced: bool
    """Whether the initial objects have been delivered."""
    is_lost: bool
    """Whether the store is stale because the connection was lost."""
    on_connection: tuple[Callable[[], object], ...]
    """Callbacks for changes of ``is_lost``."""


class ClusterPort(Protocol):
    """All reads and writes of a scheduler. A write has no effect on an object that reuses the name with another uid."""

    stores_conditions: bool = True
    """Whether :meth:`report_unschedulable` stores the message. If not, it is needed only to change a nomination."""

    @property
    def shows_waiting(self) -> bool:
        """Whether anything reads that a pod waits, or for which node."""
        return self.stores_conditions

    def require_conditions(self) -> None:
        """Announce that a pod awaits admission, which its next attempt in an empty cluster reads from its status."""
        return

    def limit_rate(self, kernel: Kernel, limit: ClientRateLimit) -> None:
        """Delay later writes so that they keep within a client-side rate limit."""

    def watch_nodes(self, handlers: Handlers) -> Subscription:
        """Subscribe to nodes."""

    def watch_pods(self, handlers: Handlers) -> Subscription:
        """Subscribe to unfinished pods. A pod that finishes is reported as deleted."""

    def watch_succeeded_pods(self, handlers: Handlers) -> Subscription:
        """Subscribe to pods that have succeeded."""

    def watch_all_pods(self, handlers: Handlers) -> Subscription:
        """Subscribe to pods in every phase."""

    def watch_kind(self, kind: type[KubeObject], handlers: Handlers) -> None:
        """Subscribe to the objects of another kind, such as Jobs."""

    def watch_objects(
        self, objects: Listers, namespaces: Namespaces, on_event: OnEvent, awaited: Collection[str]
    ) -> None:
        """Keep ``objects`` and ``namespaces`` current, including the optional kinds in ``awaited``."""

    def bind(self, pod: PodView, node: str, annotations: Mapping[str, str], done: Done) -> None:
        """Assign a pod to a node and add ``annotations`` to it."""

    def evict(self, victim: PodView, condition: Condition, done: Done) -> None:
        """Set ``condition`` on a pod and delete it gracefully. The result is False if it was already gone."""

    def request_eviction(self, pod: PodView, done: Done) -> None:
        """Ask the Eviction API to delete a pod. A disruption budget or an admission rule may refuse."""

    def nominate(self, pod: PodView, node: str | None) -> None:
        """Set a pod's nominated node, or clear it with None."""

    def report_unschedulable(
        self, pod: PodView, reason: str, message: str, nominated: str | None, done: Done | None = None
    ) -> None:
        """Record why a pod is pending and its nominated node ("" clears it, None keeps it), unless it is bound."""

    def report_group(self, group: PodGroup, condition: Condition) -> None:
        """Set a condition on a PodGroup."""

    def plugin_api(self, on_response: Callable[[], object] | None = None) -> Api:
        """Return a ``cycle.api`` that calls ``on_response()`` after each response."""

    def close(self) -> None:
        """End all subscriptions and release their handlers."""
