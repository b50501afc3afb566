"""An adapter that gives a real api-server the interface of the modelled one."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable, Mapping
from contextlib import aclosing
from datetime import UTC, datetime
from typing import Any, TypeVar, cast

from pydantic import ValidationError

from ksched.cluster.apiserver.cacher import ERROR, WatchEvent
from ksched.cluster.apiserver.client import Client, Then
from ksched.cluster.apiserver.config import ApiServerConfig
from ksched.cluster.apiserver.deletion import DeleteOptions
from ksched.cluster.apiserver.errors import ApiError, conflict
from ksched.cluster.apiserver.selection import Selection
from ksched.cluster.apiserver.server import ApiServer, ObjectList
from ksched.cluster.apiserver.subresources import Assignment
from ksched.common.times import format_timestamp
from ksched.live.clock import RealClock
from ksched.live.connection import Connection, Unreachable, refusal
from ksched.objects import KubeObject
from ksched.objects.machinery.base import KubeModel
from ksched.objects.machinery.meta import Condition, condition_of
from ksched.sim.kernel import Kernel
from ksched.sim.streams import Streams

K = TypeVar("K", bound=KubeObject)
M = TypeVar("M", bound=KubeModel)
Send = Callable[[WatchEvent], object]
_Key = tuple[type[KubeObject], str]

_PAGE = 500
_WRITES_AT_ONCE = 16
_SHORTEST_PAUSE_S, _LONGEST_PAUSE_S = 0.1, 30.0
_REFUSED_PAUSE_S = 5.0
_ABSENT = "0"
"""The revision of the list of a kind that the cluster does not serve."""


class RemoteApi:
    """Carries out over ``connection`` what a :class:`Client` asks for, in ``tasks``; answers come through ``clock``.

    ``field_selectors`` say of a kind which objects are wanted at all. ``log`` is called with a line about what cannot
    be read.
    """

    def __init__(
        self,
        connection: Connection,
        clock: RealClock,
        kernel: Kernel,
        tasks: asyncio.TaskGroup,
        field_selectors: Mapping[type[KubeObject], str],
        log: Callable[[str], object],
    ) -> None:
        self.kernel, self.streams, self.config = kernel, Streams(0), ApiServerConfig()
        self.load = None  # what a real api-server has to do, it counts itself
        self._connection = connection
        self._clock = clock
        self._tasks = tasks
        self._field_selectors = field_selectors
        self._log = log
        self._logged: set[str] = set()
        self._pending_lists: list[tuple[type[KubeObject], Then]] = []
        self._writing = asyncio.Semaphore(_WRITES_AT_ONCE)
        self._last: dict[_Key, KubeObject] = {}
        """Every object as it was last read."""

    def client(self, user: str) -> Client:
        """Create a client of this api-server."""
        return Client(cast(ApiServer, self), user)

    # -- reading ----------------------------------------------------------------------------------------------

    def list_cached(self, cls: type[KubeObject], selection: Selection, then: Then) -> None:
        """Answer concurrent list requests together, so that a starting scheduler never decides on a partial view."""
        if not self._pending_lists:
            self._tasks.create_task(self._answer_lists())
        self._pending_lists.append((cls, then))

    async def _answer_lists(self) -> None:
        pending, self._pending_lists = self._pending_lists, []
        found = await asyncio.gather(*(self._list(cls) for cls, _ in pending))
        for (_, then), listed in zip(pending, found, strict=True):
            self._clock.call(then, listed, None)

    async def _list(self, cls: type[K]) -> ObjectList:
        """List all objects of a kind, retrying until it succeeds."""
        pause = _Pause()
        while True:
            try:
                return await self._pages(cls)
            except ApiError as error:
                if error.code == 404:
                    return ObjectList([], _ABSENT)
                if not isinstance(error, Unreachable):  # the connection has logged it
                    self._log_once(f"cannot list {cls.PLURAL}: {error.message}")
                await pause.wait()

    async def _pages(self, cls: type[K]) -> ObjectList:
        query = {**self._selected(cls), "limit": _PAGE}
        items: list[K] = []
        while True:
            page = await self._connection.request("GET", path_of(cls), query)
            items += [obj for document in page["items"] or () if (obj := self.read(cls, document)) is not None]
            if not page["metadata"].get("continue"):
                return ObjectList(items, page["metadata"]["resourceVersion"])
            query["continue"] = page["metadata"]["continue"]

    def watch(
        self, cls: type[KubeObject], selection: Selection, revision: int, send: Send
    ) -> asyncio.Task[None] | None:
        """Send every change after ``revision``; an ERROR when the api-server cannot go on from there."""
        if str(revision) == _ABSENT:
            return None
        return self._tasks.create_task(self._follow(cls, str(revision), send))

    def unwatch(self, cls: type[KubeObject], watcher: asyncio.Task[None] | None) -> None:
        """End a watch."""
        if watcher is not None:
            watcher.cancel()

    async def _follow(self, cls: type[KubeObject], revision: str, send: Send) -> None:
        pause = _Pause()
        while True:
            try:
                query = {**self._selected(cls), "resourceVersion": revision}
                async with aclosing(self._connection.watch(path_of(cls), query)) as events:
                    async for event in events:
                        if event["type"] == ERROR:
                            raise refusal(event["object"])
                        revision = event["object"]["metadata"]["resourceVersion"]
                        pause = _Pause()
                        self._received(cls, event, send)
            except Unreachable:
                pass
            except ApiError as error:
                if error.code != 410:
                    self._log_once(f"cannot watch {cls.PLURAL}: {error.message}")
                    await asyncio.sleep(_REFUSED_PAUSE_S)
                self._clock.call(send, WatchEvent(ERROR, error))
                return
            await pause.wait()

    def _received(self, cls: type[KubeObject], event: Mapping[str, Any], send: Send) -> None:
        if event["type"] == "BOOKMARK":
            return
        obj = self.read(cls, event["object"])
        if obj is not None:
            self._clock.call(send, WatchEvent(event["type"], obj))
            if event["type"] == "DELETED":
                self._last.pop((cls, obj.key), None)

    def read(self, cls: type[K], document: dict[str, Any]) -> K | None:
        """Parse a document; return None if it is invalid.

        What is as it was last time is the same Python object: by that the scheduler sees what has changed.
        """
        document["metadata"].pop("managedFields", None)
        try:
            obj = cls.model_validate(document, by_alias=True, by_name=False)
        except ValidationError as error:
            first = error.errors(include_url=False)[0]
            name = document["metadata"].get("name")
            self._log_once(f"left out {cls.KIND} {name}: {'.'.join(map(str, first['loc']))}: {first['msg']}")
            return None
        last = self._last.get((cls, obj.key))
        if isinstance(last, cls) and last.metadata.uid == obj.metadata.uid:
            obj = with_parts_of(last, obj)
        self._last[cls, obj.key] = obj
        return obj

    def _selected(self, cls: type[KubeObject]) -> dict[str, Any]:
        selector = self._field_selectors.get(cls)
        return {} if selector is None else {"fieldSelector": selector}

    def _log_once(self, text: str) -> None:
        if text not in self._logged:
            self._logged.add(text)
            self._log(text)

    # -- writing ----------------------------------------------------------------------------------------------

    def create(self, obj: KubeObject, then: Then) -> None:
        """POST the object."""
        self._answer(then, self._write, "POST", type(obj), path_of(type(obj), obj.namespace), obj)

    def update(self, obj: KubeObject, then: Then) -> None:
        """PUT the object."""
        self._answer(then, self._write, "PUT", type(obj), path_of(type(obj), obj.namespace, obj.name), obj)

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
        """Apply ``change`` to the object as the api-server has it."""
        path = path_of(cls, namespace, name)
        self._answer(then, self._changed, cls, path, f"{namespace}/{name}", change, subresource, uid)

    def delete(
        self, cls: type[KubeObject], namespace: str | None, name: str, options: DeleteOptions, then: Then
    ) -> None:
        """DELETE the object, if it is the one that is meant."""
        body: dict[str, Any] = {"kind": "DeleteOptions", "apiVersion": "v1"}
        if options.uid is not None:
            body["preconditions"] = {"uid": options.uid}
        if options.grace_seconds is not None:
            body["gracePeriodSeconds"] = options.grace_seconds
        self._answer(then, self._connection.request, "DELETE", path_of(cls, namespace, name), None, body)

    def bind(self, namespace: str, name: str, wanted: Assignment, then: Then) -> None:
        """POST a Binding."""
        metadata = {"name": name, "namespace": namespace, "uid": wanted.uid, "annotations": wanted.annotations or {}}
        binding = {
            "kind": "Binding",
            "apiVersion": "v1",
            "metadata": metadata,
            "target": {"kind": "Node", "name": wanted.node},
        }
        path = f"/api/v1/namespaces/{namespace}/pods/{name}/binding"
        self._answer(then, self._connection.request, "POST", path, None, binding)

    def _answer(self, then: Then, call: Callable[..., Awaitable[Any]], *args: Any) -> None:
        async def answer() -> None:
            result, refused = None, None
            async with self._writing:
                try:
                    result = await call(*args)
                except ApiError as error:
                    refused = error
            self._clock.call(then, result, refused)

        self._tasks.create_task(answer())

    async def _write(self, method: str, cls: type[K], path: str, obj: K) -> K | None:
        stored = await self._connection.request(method, path, body=obj.to_dict())
        return cls.model_validate(stored, by_alias=True, by_name=False)

    async def _changed(
        self, cls: type[K], path: str, key: str, change: Callable[[K], K], subresource: str | None, uid: str | None
    ) -> K | None:
        current = cast("K | None", self._last.get((cls, key)))
        while True:
            if current is None:
                found = await self._connection.request("GET", path)
                current = cls.model_validate(found, by_alias=True, by_name=False)
            if uid is not None and current.metadata.uid != uid:
                raise conflict(cls.PLURAL, current.name, f"its uid is {current.metadata.uid}, not {uid}")
            wanted = with_transition_times(change(current), current)
            try:
                return await self._write("PUT", cls, f"{path}/{subresource}" if subresource else path, wanted)
            except ApiError as error:
                if not error.is_conflict:
                    raise
                current = None  # it has moved on


class _Pause:
    """Between attempts: longer each time, and never the same for two clients."""

    def __init__(self) -> None:
        self._seconds = _SHORTEST_PAUSE_S

    async def wait(self) -> None:
        await asyncio.sleep(self._seconds * random.uniform(0.5, 1))
        self._seconds = min(2 * self._seconds, _LONGEST_PAUSE_S)


def path_of(cls: type[KubeObject], namespace: str | None = None, name: str | None = None) -> str:
    """Return the URL path of a collection or an object."""
    parts = ["", "apis" if "/" in cls.API_VERSION else "api", cls.API_VERSION]
    if cls.NAMESPACED and namespace:
        parts += ["namespaces", namespace]
    parts.append(cls.PLURAL)
    return "/".join([*parts, name] if name else parts)


def with_parts_of(old: M, new: M) -> M:
    """Return ``new`` sharing its unchanged parts, including those of the status, with ``old``."""
    same: dict[str, Any] = {}
    for name in new.__pydantic_fields_set__:
        before, now = getattr(old, name), getattr(new, name)
        if now == before:
            same[name] = before
        elif name == "status" and isinstance(before, KubeModel):
            same[name] = with_parts_of(before, now)
    return new.replaced(**same)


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
