"""An adapter that gives a real api-server the interface of the modelled one: its writes, and its clients."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from contextlib import nullcontext
from datetime import UTC, datetime
from functools import partial
from typing import Any, TypeVar, cast
from weakref import WeakValueDictionary

from ksched.cluster.apiserver.cacher import DELETED, MODIFIED, WatchEvent
from ksched.cluster.apiserver.client import Client
from ksched.cluster.apiserver.config import ApiServerConfig
from ksched.cluster.apiserver.deletion import DeleteOptions
from ksched.cluster.apiserver.errors import ApiError, Then, conflict, internal
from ksched.cluster.apiserver.informer import Informer
from ksched.cluster.apiserver.selection import Selection
from ksched.cluster.apiserver.server import ApiServer
from ksched.cluster.apiserver.subresources import Assignment
from ksched.common.times import format_timestamp
from ksched.live.clock import RealKernel
from ksched.live.connection import JSON, MERGE_PATCH, Backoff, Connection, Unreachable
from ksched.live.diagnostics import describe
from ksched.live.parsing import Parser
from ksched.live.watches import Send, Watches, WatchSource, key_of
from ksched.objects import KubeObject, Pod
from ksched.objects.machinery.meta import Condition, condition_of
from ksched.sim.streams import Streams

K = TypeVar("K", bound=KubeObject)

_WRITES_AT_ONCE = 16
_MAX_CONFLICTS = 10
_FINISH_S = 2.0


class RemoteApi(Watches):
    """Carries out what a :class:`Client` asks for. Responses arrive as events of ``kernel``."""

    def __init__(
        self,
        connection: Connection,
        kernel: RealKernel,
        tasks: asyncio.TaskGroup,
        parser: Parser,
        warn: Callable[[str], object],
    ) -> None:
        super().__init__(connection, kernel, tasks, parser, warn)
        self.streams, self.config = Streams(0), ApiServerConfig()
        self.load = None
        self._slots = asyncio.Semaphore(_WRITES_AT_ONCE)
        self._condition_slots = asyncio.Semaphore(_WRITES_AT_ONCE)
        """A backlog of pods' conditions must not delay bindings."""
        self._patch_locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        """By path. The patches of one object are applied in the order in which they were made."""
        self._in_flight: set[asyncio.Task[Any]] = set()
        self._is_closed = False

    def client(self, user: str) -> Client:
        """Create a client of this api-server. An object that makes one of its handlers raise is rejected."""
        return _Client(cast(ApiServer, self), user, self._parser)

    async def close(self) -> None:
        """Begin no further writes, and wait briefly for those in flight: a successor has to see their results."""
        self._is_closed = True
        if self._in_flight:
            await asyncio.wait(self._in_flight, timeout=_FINISH_S)

    def create(self, obj: KubeObject, then: Then) -> None:
        """POST the object."""
        self._start(then, self._put, "POST", self._path(type(obj), obj.namespace), obj)

    def update(self, obj: KubeObject, then: Then) -> None:
        """PUT the object."""
        self._start(then, self._put, "PUT", self._path(type(obj), obj.namespace, obj.name), obj)

    def patch(
        self,
        cls: type[K],
        namespace: str | None,
        name: str,
        change: Callable[[K], K],
        subresource: str | None,
        uid: str | None,
        then: Then,
    ) -> None:
        """Apply ``change`` to the stored object. Only the difference is sent, with its version as a precondition."""
        lock = self._patch_locks.setdefault(self._path(cls, namespace, name), asyncio.Lock())
        slots = self._condition_slots if cls is Pod else None
        self._start(then, self._patch, cls, namespace, name, change, subresource, uid, slots=slots, lock=lock)

    def delete(
        self, cls: type[KubeObject], namespace: str | None, name: str, options: DeleteOptions, then: Then
    ) -> None:
        """DELETE the object, if it has the uid in ``options``."""
        self._start(then, self._until_answered, "DELETE", self._path(cls, namespace, name), _delete_options(options))

    def evict(self, namespace: str, name: str, options: DeleteOptions, then: Then) -> None:
        """POST an Eviction, once: after an outage, it may no longer be safe."""
        body = {
            "kind": "Eviction",
            "apiVersion": "policy/v1",
            "metadata": {"name": name, "namespace": namespace},
            "deleteOptions": _delete_options(options),
        }
        self._start(then, self._connection.request, "POST", f"{self._path(Pod, namespace, name)}/eviction", None, body)

    def bind(self, namespace: str, name: str, wanted: Assignment, then: Then) -> None:
        """POST a Binding. It fails only if the pod is known not to be on the node, whose capacity is then released."""
        self._start(then, self._bind, namespace, name, wanted)

    def _start(
        self,
        then: Then,
        call: Callable[..., Awaitable[Any]],
        *args: Any,
        slots: asyncio.Semaphore | None = None,
        lock: asyncio.Lock | None = None,
    ) -> None:
        async def write() -> None:
            result, refused = None, None
            async with lock or nullcontext(), slots or self._slots:
                if self._is_closed:
                    return
                self._in_flight.add(task)
                try:
                    result = await call(*args)
                except ApiError as error:
                    refused = error
                except Exception as error:  # of a plugin's ``change``, or of an object that cannot be encoded
                    refused = internal(describe(error))
                finally:
                    self._in_flight.remove(task)
            self.kernel.call(then, result, refused)

        task = self._tasks.create_task(write())

    async def _until_answered(self, method: str, path: str, body: Any = None, content_type: str = JSON) -> Any:
        """Repeat a request that has a precondition or no effect, for as long as its outcome is unknown."""
        backoff = Backoff()
        while True:
            try:
                return await self._connection.request(method, path, None, body, content_type)
            except Unreachable:
                await backoff.wait()

    async def _bind(self, namespace: str, name: str, wanted: Assignment) -> None:
        metadata = {"name": name, "namespace": namespace, "uid": wanted.uid, "annotations": wanted.annotations or {}}
        target = {"kind": "Node", "name": wanted.node}
        binding = {"kind": "Binding", "apiVersion": "v1", "metadata": metadata, "target": target}
        path = self._path(Pod, namespace, name)
        try:
            await self._until_answered("POST", f"{path}/binding", binding)
        except ApiError as error:
            # An earlier request, or this one after its timeout, may have bound the pod.
            if not await self._is_bound(path, wanted):
                raise error from None

    async def _is_bound(self, path: str, wanted: Assignment) -> bool:
        backoff = Backoff()
        while True:
            try:
                pod = await self._connection.request("GET", path)
                return bool(pod["metadata"]["uid"] == wanted.uid and pod["spec"].get("nodeName") == wanted.node)
            except ApiError as error:
                if error.is_not_found:
                    return False
                if not isinstance(error, Unreachable):
                    self._warn(f"cannot read pods to confirm a failed binding, trying again: {error.reason}")
            await backoff.wait()

    async def _put(self, method: str, path: str, obj: K) -> K:
        body = obj.to_dict() | {"apiVersion": self._version(type(obj))}
        return self._parsed(type(obj), await self._connection.request(method, path, body=body))

    async def _patch(
        self,
        cls: type[K],
        namespace: str | None,
        name: str,
        change: Callable[[K], K],
        subresource: str | None,
        uid: str | None,
    ) -> K:
        path, source, key = self._path(cls, namespace, name), WatchSource.of(cls), key_of(cls, namespace, name)
        target = f"{path}/{subresource}" if subresource else path
        current, conflicts = cast("K | None", self._last[source].get(key)), 0
        while True:
            if current is None:
                current = self._parsed(cls, await self._until_answered("GET", path))
            if uid is not None and current.metadata.uid != uid:
                raise conflict(cls.PLURAL, current.name, f"its uid is {current.metadata.uid}, not {uid}")
            try:
                patch = _patch_for(change, current)
                stored = self._parsed(cls, await self._until_answered("PATCH", target, patch, MERGE_PATCH))
            except ApiError as error:
                current, conflicts = None, conflicts + 1
                if not error.is_conflict or conflicts == _MAX_CONFLICTS:
                    raise
            else:
                if self._last[source].get(key) is current:  # saves the next write a conflict
                    self._last[source][key] = stored
                return stored

    def _parsed(self, cls: type[K], document: dict[str, Any]) -> K:
        obj = self._parse(WatchSource.of(cls), document)
        if obj is None:
            raise internal(f"the stored {cls.KIND} cannot be parsed")
        return cast(K, obj)


class _Client(Client):
    def __init__(self, api: ApiServer, user: str, parser: Parser) -> None:
        super().__init__(api, user)
        self._parser = parser

    def informer(self, cls: type[K], **options: Any) -> Informer[K]:
        for name in ("on_add", "on_update"):
            if options.get(name) is not None:
                options[name] = partial(self._handle, options[name])
        return super().informer(cls, **options)

    def _handle(self, handler: Callable[..., object], *versions: KubeObject) -> None:
        try:
            handler(*versions)
        except Exception as error:
            self._parser.reject(versions[-1], describe(error))
            raise


def _delete_options(options: DeleteOptions) -> dict[str, Any]:
    body: dict[str, Any] = {"kind": "DeleteOptions", "apiVersion": "v1"}
    if options.uid is not None:
        body["preconditions"] = {"uid": options.uid}
    if options.grace_seconds is not None:
        body["gracePeriodSeconds"] = options.grace_seconds
    return body


def _patch_for(change: Callable[[K], K], current: K) -> dict[str, Any]:
    patch = _merge_patch(current.to_dict(), with_transition_times(change(current), current).to_dict())
    patch.setdefault("metadata", {})["resourceVersion"] = current.metadata.resource_version
    return patch


def _merge_patch(old: Mapping[str, Any], new: Mapping[str, Any]) -> dict[str, Any]:
    """Return the JSON merge patch (RFC 7386) that turns ``old`` into ``new``."""
    patch = dict.fromkeys(key for key in old if key not in new)
    for key, value in new.items():
        before = old.get(key)
        if value != before:
            patch[key] = _merge_patch(before, value) if isinstance(before, dict) and isinstance(value, dict) else value
    return patch


def with_transition_times(new: K, old: K) -> K:
    """Fill in missing transition times of the conditions of ``new``."""
    status: Any = getattr(new, "status", None)
    conditions: tuple[Condition, ...] = getattr(status, "conditions", ())
    if all(condition.last_transition_time for condition in conditions):
        return new
    before: Any = getattr(old, "status", None)
    timed = tuple(_timed(condition, condition_of(before.conditions, condition.type or "")) for condition in conditions)
    return new.replaced(status=status.replaced(conditions=timed))


def _timed(condition: Condition, before: Condition | None) -> Condition:
    if condition.last_transition_time:
        return condition
    if before is not None and before.status == condition.status and before.last_transition_time:
        return condition.replaced(last_transition_time=before.last_transition_time)
    return condition.replaced(last_transition_time=format_timestamp(datetime.now(UTC)))


Change = Callable[[Pod], Pod]
_PODS = WatchSource.of(Pod)


class Rehearsal(RemoteApi):
    """Reads the cluster and writes nothing: what the scheduler would do to pods is done to its own view alone.

    Later decisions see the earlier ones as if they had been carried out: pods are bound, victims are gone.
    """

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._changes: dict[str, dict[str, Change]] = {}
        """By a pod's uid what would have been written, each part as it was written last."""
        self._evicted: set[str] = set()
        self._send: Send = lambda event: None
        self.on_pod_read: list[Callable[[Pod], object]] = []
        """Called with each pod as it really is, without these changes."""

    def watch(self, cls: type[KubeObject], selection: Selection, revision: int, send: Send) -> Any:
        """Watch the cluster, including the pod changes that the dry run withholds."""
        if WatchSource.of(cls, selection) == _PODS:
            self._send = send
        return super().watch(cls, selection, revision, send)

    def _parse(self, source: WatchSource, document: dict[str, Any]) -> KubeObject | None:
        pod = super()._parse(source, document)
        if source == _PODS and isinstance(pod, Pod):
            uid = pod.metadata.uid or ""
            if uid in self._evicted:
                return None
            for listener in self.on_pod_read:
                listener(pod)
            for change in self._changes.get(uid, {}).values():
                pod = change(pod)
        return pod

    def _deleted(self, source: WatchSource, uid: str) -> None:
        super()._deleted(source, uid)
        self._changes.pop(uid, None)
        self._evicted.discard(uid)

    def create(self, obj: KubeObject, then: Then) -> None:
        """Skip the write."""
        self.kernel.call(then, obj, None)

    update = create

    def patch(
        self,
        cls: type[K],
        namespace: str | None,
        name: str,
        change: Callable[[K], K],
        subresource: str | None,
        uid: str | None,
        then: Then,
    ) -> None:
        """Patch the pod in the scheduler's view."""
        if cls is Pod and uid is not None:
            self._pretend(uid, f"{namespace}/{name}", subresource or "", cast(Change, change))
        self.kernel.call(then, None, None)

    def bind(self, namespace: str, name: str, wanted: Assignment, then: Then) -> None:
        """Bind the pod in the scheduler's view."""

        def bound(pod: Pod) -> Pod:
            return pod if pod.spec.node_name else pod.replaced(spec=pod.spec.replaced(node_name=wanted.node))

        self._pretend(wanted.uid or "", f"{namespace}/{name}", "binding", bound)
        self.kernel.call(then, None, None)

    def delete(
        self, cls: type[KubeObject], namespace: str | None, name: str, options: DeleteOptions, then: Then
    ) -> None:
        """Let the pod be gone from the scheduler's view."""
        pod = self._last[_PODS].pop(f"{namespace}/{name}", None) if cls is Pod else None
        if isinstance(pod, Pod):
            self._evicted.add(pod.metadata.uid or "")
            self.kernel.call(self._send, WatchEvent(DELETED, pod))
        self.kernel.call(then, None, None)

    def evict(self, namespace: str, name: str, options: DeleteOptions, then: Then) -> None:
        """Let the pod be gone from the scheduler's view."""
        self.delete(Pod, namespace, name, options, then)

    def _pretend(self, uid: str, key: str, part: str, change: Change) -> None:
        pod = self._last[_PODS].get(key)
        if isinstance(pod, Pod) and pod.metadata.uid == uid:
            self._changes.setdefault(uid, {})[part] = change
            self._last[_PODS][key] = changed = change(pod)
            self.kernel.call(self._send, WatchEvent(MODIFIED, changed))
