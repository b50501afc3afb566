"""Lists and watches of a real api-server, behind the interface of the modelled one."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable, Mapping
from contextlib import aclosing, suppress
from typing import Any, NamedTuple

from ksched.cluster.apiserver import outages
from ksched.cluster.apiserver.cacher import DELETED, ERROR, WatchEvent
from ksched.cluster.apiserver.errors import ApiError, Then, gone
from ksched.cluster.apiserver.selection import Selection
from ksched.cluster.apiserver.server import ObjectList
from ksched.cluster.scheduler.api_port import NOT_FINISHED
from ksched.live.clock import RealKernel
from ksched.live.connection import Backoff, Connection, Unreachable, refusal
from ksched.live.parsing import Parser
from ksched.objects import KubeObject, Node, Pod

Send = Callable[[WatchEvent], object]

_PAGE = 500
_REFUSED_PAUSE_S = 5.0
_RECHECK_S = 30.0
_ABSENT = "0"
"""The revision of the list of a kind that is not served or may not be read."""


class WatchSource(NamedTuple):
    """The objects of a kind that match a field selector."""

    cls: type[KubeObject]
    selector: str = ""

    @classmethod
    def of(cls, kind: type[KubeObject], selection: Selection | None = None) -> WatchSource:
        """Return the source of an informer; by default of the scheduler's main informer for the kind."""
        if selection is None:
            return cls(kind, NOT_FINISHED if kind is Pod else "")
        return cls(kind, "" if selection.fields is None else selection.fields.text)

    @property
    def query(self) -> dict[str, Any]:
        """The query parameters that select the objects."""
        return {"fieldSelector": self.selector} if self.selector else {}


class Watches:
    """Reads over ``connection`` in ``tasks``, and answers through ``kernel``. ``warn`` receives what cannot be read."""

    def __init__(
        self,
        connection: Connection,
        kernel: RealKernel,
        tasks: asyncio.TaskGroup,
        parser: Parser,
        warn: Callable[[str], object],
    ) -> None:
        self._connection = connection
        self.kernel = kernel
        self._tasks = tasks
        self._parser = parser
        self._warn = warn
        self._pending_lists: list[tuple[WatchSource, Then]] = []
        self._listed: set[WatchSource] = set()
        self._versions: dict[type[KubeObject], str] = {}
        """The versions that discovery has found. Other kinds have that of their model."""
        self._last: defaultdict[WatchSource, dict[str, KubeObject]] = defaultdict(dict)
        """Every object as it was last read, by key."""
        self.before_pods: Callable[[list[Any]], object] | None = None
        """Called once with the first list of unfinished pods, after the other kinds and before any handler."""

    # -- lists ------------------------------------------------------------------------------------------------

    def list_cached(self, cls: type[KubeObject], selection: Selection, then: Then) -> None:
        """Answer concurrent list requests together, so that a starting scheduler never decides on a partial view."""
        if not self._pending_lists:
            self._tasks.create_task(self._answer_lists())
        self._pending_lists.append((WatchSource.of(cls, selection), then))

    async def _answer_lists(self) -> None:
        pending, self._pending_lists = self._pending_lists, []
        found = await asyncio.gather(*(self._list(source) for source, _ in pending))
        for (source, then), listed in zip(pending, found, strict=True):
            if source == WatchSource.of(Pod) and self.before_pods is not None:
                self.kernel.call(self.before_pods, listed.items)
                self.before_pods = None
            self.kernel.call(then, listed, None)

    async def _list(self, source: WatchSource) -> ObjectList:
        """List until it succeeds. A kind other than pods and nodes that was never readable counts as empty."""
        backoff, cls = Backoff(), source.cls
        while True:
            try:
                return await self._pages(source)
            except Unreachable:
                pass  # the connection has logged it
            except ApiError as error:
                # An api-server that is starting refuses what it allowed before; that must not empty the cache.
                if error.code in (403, 404) and cls not in (Pod, Node) and source not in self._listed:
                    await self._report_absent(cls, error)
                    return ObjectList([], _ABSENT)
                self._warn(f"cannot list {cls.PLURAL}, trying again: {error.message}")
            await backoff.wait()

    async def _report_absent(self, cls: type[KubeObject], error: ApiError) -> None:
        """Warn about a kind. Authorization comes first, so a 403 may also be for a kind that is not served."""
        is_served = error.code == 403
        with suppress(ApiError):
            is_served = await self._discover(cls)
        if is_served:
            self._warn(f"scheduling as if there were no {cls.PLURAL}; grant list and watch: {error.message}")
        else:
            versions = " or ".join(_known_versions(cls))
            self._warn(f"scheduling without {cls.PLURAL}: the cluster does not serve them in {versions}")

    async def _get_list(self, cls: type[KubeObject], query: Mapping[str, Any]) -> Any:
        """Request a list. If its version is not served, as after an upgrade of the cluster, change to one that is."""
        try:
            return await self._connection.request("GET", self._path(cls), query)
        except ApiError as error:
            if not (error.is_not_found and cls.OLDER_VERSIONS and await self._discover(cls)):
                raise
        return await self._connection.request("GET", self._path(cls), query)

    async def _discover(self, cls: type[KubeObject]) -> bool:
        """Ask in which version the cluster serves a kind, and use that from now on. Return whether there is one."""
        for version in _known_versions(cls):
            try:
                found = await self._connection.request("GET", _version_path(version))
            except ApiError as error:
                if error.is_not_found:
                    continue
                raise
            if any(resource["name"] == cls.PLURAL for resource in found["resources"]):
                self._versions[cls] = version
                return True
        return False

    def _version(self, cls: type[KubeObject]) -> str:
        return self._versions.get(cls, cls.API_VERSION)

    def _path(self, cls: type[KubeObject], namespace: str | None = None, name: str | None = None) -> str:
        """Return the URL path of a collection or an object."""
        parts = [_version_path(self._version(cls))]
        if cls.NAMESPACED and namespace:
            parts += ["namespaces", namespace]
        parts.append(cls.PLURAL)
        return "/".join([*parts, name] if name else parts)

    async def _pages(self, source: WatchSource) -> ObjectList:
        query = {**source.query, "limit": _PAGE}
        items: list[KubeObject] = []
        while True:
            try:
                page = await self._get_list(source.cls, query)
            except ApiError as error:
                if error.code != 410 or "continue" not in query:
                    raise
                # Like client-go's pager, ask for everything at once: another series of pages might expire too.
                query = source.query
                items.clear()
                continue
            items += [obj for document in page["items"] or () if (obj := self._read(source, document)) is not None]
            if not page["metadata"].get("continue"):
                break
            query["continue"] = page["metadata"]["continue"]
        self._listed.add(source)
        self._last[source] = {obj.key: obj for obj in items}
        if source.cls is Pod:  # restore the order of arrival
            items.sort(key=lambda pod: pod.metadata.creation_timestamp or "")
        return ObjectList(items, page["metadata"]["resourceVersion"])

    # -- watches ----------------------------------------------------------------------------------------------

    def watch(self, cls: type[KubeObject], selection: Selection, revision: int, send: Send) -> asyncio.Task[None]:
        """Send every change after ``revision``, and an ERROR when the informer has to list again."""
        source = WatchSource.of(cls, selection)
        if str(revision) == _ABSENT:
            return self._tasks.create_task(self._await_access(source, send))
        return self._tasks.create_task(self._follow(source, str(revision), send))

    def unwatch(self, cls: type[KubeObject], watcher: asyncio.Task[None]) -> None:
        """End a watch."""
        watcher.cancel()

    async def _await_access(self, source: WatchSource, send: Send) -> None:
        while True:
            await asyncio.sleep(_RECHECK_S)
            with suppress(ApiError):
                await self._get_list(source.cls, {"limit": 1})
                self._warn(f"{source.cls.PLURAL} can be read now")
                self.kernel.call(send, WatchEvent(ERROR, gone(0, 0)))
                return

    async def _follow(self, source: WatchSource, revision: str, send: Send) -> None:
        backoff, was_cut = Backoff(), False
        while True:
            try:
                query = {**source.query, "resourceVersion": revision}
                async with aclosing(self._connection.watch(self._path(source.cls), query)) as events:
                    async for event in events:
                        if event["type"] == ERROR:
                            raise refusal(event["object"])
                        revision = event["object"]["metadata"]["resourceVersion"]
                        backoff, was_cut = Backoff(), False
                        if event["type"] != "BOOKMARK":
                            self._received(source, event, send)
            except Unreachable:
                if was_cut:  # the scheduler pauses until it has listed again
                    self.kernel.call(send, WatchEvent(ERROR, outages.Unreachable()))
                    return
                was_cut = True
            except ApiError as error:
                if error.code != 410:
                    self._warn(f"cannot watch {source.cls.PLURAL}, listing them instead: {error.message}")
                    await asyncio.sleep(_REFUSED_PAUSE_S)
                self.kernel.call(send, WatchEvent(ERROR, outages.Unreachable() if was_cut else error))
                return
            await backoff.wait()

    def _received(self, source: WatchSource, event: Mapping[str, Any], send: Send) -> None:
        obj, meta = self._read(source, event["object"]), event["object"]["metadata"]
        if obj is not None and event["type"] != DELETED:
            self.kernel.call(send, WatchEvent(event["type"], obj))
            return
        # An object that is left out from now on must not stay in the cache in its old form.
        last = self._last[source].pop(key_of(source.cls, meta.get("namespace"), meta["name"]), None)
        if last is not None:
            self.kernel.call(send, WatchEvent(DELETED, last))
        if event["type"] == DELETED:
            self._deleted(source, meta.get("uid", ""))

    def _deleted(self, source: WatchSource, uid: str) -> None:
        self._parser.forget(uid)

    def _read(self, source: WatchSource, document: dict[str, Any]) -> KubeObject | None:
        obj = self._parse(source, document)
        if obj is not None:
            self._last[source][obj.key] = obj
        return obj

    def _parse(self, source: WatchSource, document: dict[str, Any]) -> KubeObject | None:
        meta = document["metadata"]
        last = self._last[source].get(key_of(source.cls, meta.get("namespace"), meta["name"]))
        return self._parser.parse(source.cls, document, last)


def key_of(cls: type[KubeObject], namespace: str | None, name: str) -> str:
    """Return the ``key`` that an object with this name has."""
    return f"{namespace}/{name}" if cls.NAMESPACED else name


def _known_versions(cls: type[KubeObject]) -> tuple[str, ...]:
    return cls.API_VERSION, *cls.OLDER_VERSIONS


def _version_path(version: str) -> str:
    return f"/apis/{version}" if "/" in version else f"/api/{version}"
