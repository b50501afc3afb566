"""The scheduler's connection to a simulated or real api-server."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from functools import partial
from typing import Any, TypeAlias, TypeVar, cast
from weakref import WeakValueDictionary

from ksched.cluster.apiserver.client import Client, RateLimitedClient, TokenBucket
from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.apiserver.framework_objects import start_informers
from ksched.cluster.apiserver.informer import Informer
from ksched.cluster.scheduler.port import ClusterPort, Done, Handlers, OnEvent, Subscription
from ksched.framework import Api
from ksched.framework.configure.configuration import ClientRateLimit
from ksched.framework.listers import Listers
from ksched.objects import Condition, KubeObject, Node, Pod, PodGroup
from ksched.objects.machinery.meta import with_condition
from ksched.objects.wellknown import SUCCEEDED
from ksched.sim.kernel import Kernel
from ksched.tables import Namespaces, PodView

NOT_FINISHED = "status.phase!=Succeeded,status.phase!=Failed"
"""The field selector of kube-scheduler's pod informer."""
# Copying a validated object is cheaper than constructing one.
NOT_SCHEDULED = Condition(type="PodScheduled", status="False")
PortOrClient: TypeAlias = ClusterPort | Client
K = TypeVar("K", bound=KubeObject)
Then = Callable[[Any, str | None], object]


class PluginApi:
    """A :class:`ksched.framework.Api` over an api-server client."""

    __slots__ = ("_client", "_on_response")

    def __init__(self, client: Client, on_response: Callable[[], object] | None) -> None:
        self._client = client
        self._on_response = on_response

    def update(self, obj: KubeObject, then: Then) -> None:
        """Replace an object, all but its status."""
        self._client.update(obj, self._callback(then))

    def create(self, obj: KubeObject, then: Then) -> None:
        """Create an object."""
        self._client.create(obj, self._callback(then))

    def patch(self, obj: K, change: Callable[[K], K], then: Then) -> None:
        """Apply ``change`` to all but the status, as stored when the request arrives."""
        meta = obj.metadata
        self._client.patch(type(obj), meta.namespace, obj.name, change, self._callback(then), uid=meta.uid)

    def patch_status(self, obj: K, change: Callable[[K], K], then: Then) -> None:
        """Apply ``change`` to the status as stored when the request arrives."""
        meta, answered = obj.metadata, self._callback(then)
        self._client.patch(type(obj), meta.namespace, obj.name, change, answered, subresource="status", uid=meta.uid)

    def delete(self, obj: KubeObject) -> None:
        """Delete an object."""
        self._client.delete(type(obj), obj.metadata.namespace, obj.name, uid=obj.metadata.uid)

    def _callback(self, then: Then) -> Callable[[Any, ApiError | None], None]:
        """Wrap ``then`` so that it receives an ApiError as text."""

        def answer(result: Any, error: ApiError | None) -> None:
            then(result, None if error is None else str(error))
            if self._on_response is not None:
                self._on_response()

        return answer


class _StatusWrites:
    """Orders the status writes of one pod. A write that is delayed or retried must not undo a later one."""

    def __init__(self) -> None:
        self.issued = 0
        self._last_condition = 0
        self._last_nomination = 0

    def apply(self, number: int, condition: Condition | None, nominated: str | None, pod: Pod) -> Pod:
        """Apply what write ``number`` sets, unless a later write has set it. ``nominated``: "" clears, None keeps."""
        if condition is not None and pod.spec.node_name:
            return pod
        fields: dict[str, Any] = {}
        if condition is not None and number >= self._last_condition:
            self._last_condition, fields["conditions"] = number, with_condition(pod.status.conditions, condition)
        if nominated is not None and number >= self._last_nomination:
            self._last_nomination, fields["nominated_node_name"] = number, nominated or None
        return pod.replaced(status=pod.status.replaced(**fields)) if fields else pod


class ApiServerPort(ClusterPort):
    """A :class:`ClusterPort` that subscribes with informers and writes with API requests."""

    def __init__(self, client: Client) -> None:
        self._connection = self._client = client
        self._informers: list[Informer[Any]] = []
        self._writes: WeakValueDictionary[str, _StatusWrites] = WeakValueDictionary()
        """By uid, while a write is in flight."""

    def limit_rate(self, kernel: Kernel, limit: ClientRateLimit) -> None:
        self._client = cast(Client, RateLimitedClient(self._connection, kernel, TokenBucket(*limit)))

    def watch_nodes(self, handlers: Handlers) -> Subscription:
        return self._watch(Node, handlers)

    def watch_pods(self, handlers: Handlers) -> Subscription:
        return self._watch(Pod, handlers, NOT_FINISHED)

    def watch_succeeded_pods(self, handlers: Handlers) -> Subscription:
        return self._watch(Pod, handlers, f"status.phase={SUCCEEDED}")

    def watch_all_pods(self, handlers: Handlers) -> Subscription:
        return self._watch(Pod, handlers)

    def watch_kind(self, kind: type[KubeObject], handlers: Handlers) -> None:
        self._watch(kind, handlers)

    def _watch(self, kind: type[KubeObject], handlers: Handlers, selector: str | None = None) -> Subscription:
        self._informers.append(self._client.informer(kind, field_selector=selector, **handlers._asdict()))
        return self._informers[-1]

    def watch_objects(
        self, objects: Listers, namespaces: Namespaces, on_event: OnEvent, awaited: Collection[str]
    ) -> None:
        start_informers(self._client, objects, namespaces, on_event, awaited)

    def bind(self, pod: PodView, node: str, annotations: Mapping[str, str], done: Done) -> None:
        self._client.bind(pod.namespace, pod.name, node, done, uid=pod.uid, annotations=annotations)

    def evict(self, victim: PodView, condition: Condition, done: Done) -> None:
        def delete(result: object, error: ApiError | None) -> None:
            if error is None:
                self._client.delete(Pod, victim.namespace, victim.name, finish, uid=victim.uid)
            else:
                finish(result, error)

        def finish(result: object, error: ApiError | None) -> None:
            # A conflict is a failed uid precondition: the victim is gone, and its replacement has the name.
            gone = error is not None and (error.is_not_found or error.is_conflict)
            done(error is None, None if gone else error)

        self._patch_status(victim.pod, partial(_set_condition, condition), delete)

    def request_eviction(self, pod: PodView, done: Done) -> None:
        self._client.evict(pod.namespace, pod.name, done, uid=pod.uid)

    def nominate(self, pod: PodView, node: str | None) -> None:
        self._write_status(pod, None, node or "")

    def report_unschedulable(
        self, pod: PodView, reason: str, message: str, nominated: str | None, done: Done | None = None
    ) -> None:
        self._write_status(pod, NOT_SCHEDULED.replaced(reason=reason, message=message), nominated, done)

    def _write_status(
        self, pod: PodView, condition: Condition | None, nominated: str | None, done: Done | None = None
    ) -> None:
        writes = self._writes.setdefault(pod.uid, _StatusWrites())
        writes.issued += 1
        self._patch_status(pod.pod, partial(writes.apply, writes.issued, condition, nominated), done)

    def report_group(self, group: PodGroup, condition: Condition) -> None:
        self._patch_status(group, partial(_set_condition, condition))

    def _patch_status(self, obj: K, change: Callable[[K], K], then: Callable[..., object] | None = None) -> None:
        meta = obj.metadata
        self._client.patch(type(obj), meta.namespace, obj.name, change, then, subresource="status", uid=meta.uid)

    def plugin_api(self, on_response: Callable[[], object] | None = None) -> Api:
        return PluginApi(self._client, on_response)

    def close(self) -> None:
        while self._informers:
            self._informers.pop().stop()
        vars(self._connection).clear()


def _set_condition(condition: Condition, obj: Any) -> Any:
    conditions = with_condition(obj.status.conditions, condition)
    return obj.replaced(status=obj.status.replaced(conditions=conditions))


def as_port(connection: PortOrClient) -> ClusterPort:
    """Wrap an api-server client in a port; return a port unchanged."""
    return ApiServerPort(connection) if isinstance(connection, Client) else connection
