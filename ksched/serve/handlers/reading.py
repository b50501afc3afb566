"""Handlers of get, list and watch."""

from __future__ import annotations

import base64
import json
from collections import OrderedDict, deque
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from typing import Any, NamedTuple

from ksched.cluster.apiserver import errors
from ksched.cluster.apiserver.cacher import ADDED, ERROR, WatchEvent
from ksched.cluster.apiserver.errors import ApiError, bad_request
from ksched.cluster.apiserver.selection import LabelTest, Selection
from ksched.cluster.apiserver.server import ObjectList
from ksched.objects.machinery.meta import KubeObject
from ksched.objects.machinery.selectors import requirement_matches
from ksched.objects.selector_syntax import parse_selector
from ksched.objects.validation.field_errors import FieldErrors
from ksched.serve.backend import Backend, Pace
from ksched.serve.codecs.encoding import encode
from ksched.serve.codecs.negotiation import Form
from ksched.serve.messages import Request, Response, failure
from ksched.serve.registry.resources import RequestTarget, Served

_MAX_SNAPSHOTS = 64
"""Maximum number of cached paginated lists. The least recently read is evicted first."""
_EXPIRED = (
    "The provided continue parameter is too old to display a consistent list result. You must start a new list without "
    "the continue parameter."
)


class Page(NamedTuple):
    """A page of a list, with the continue ``token`` ("" at the end) and the number of ``remaining`` items."""

    items: list[Any]
    resource_version: str
    token: str = ""
    remaining: int = 0


class Pages:
    """Snapshots of paginated lists, which keep later pages consistent with the first even after etcd compacts."""

    def __init__(self) -> None:
        self._snapshots: OrderedDict[str, ObjectList] = OrderedDict()

    async def following(
        self, token: str, selection: Selection, limit: int, read: Callable[[int], Awaitable[ObjectList]]
    ) -> Page:
        """Return the page for a continue token. ``read(revision)`` reloads an evicted list."""
        revision, start = _read(token)
        snapshot = self._snapshots.pop(token, None)
        if snapshot is None:
            try:
                snapshot = await read(revision)
            except ApiError as error:
                if "compacted" in error.message:
                    raise ApiError(410, "Expired", _EXPIRED) from None
                raise
        else:
            self._keep(token, snapshot)  # the client may ask again
        offset = next((i for i, item in enumerate(snapshot.items) if item.key > start), len(snapshot.items))
        return self.cut(snapshot, offset, selection, limit)

    def cut(self, snapshot: ObjectList, offset: int, selection: Selection, limit: int) -> Page:
        """Return the page from ``offset`` on. ``snapshot`` lists all objects of the resource and namespace."""
        items, version = snapshot.items, snapshot.resource_version
        found: list[Any] = []
        for index in range(offset, len(items)):
            if limit and len(found) == limit:
                token = _write(version, items[index - 1].key)
                self._keep(token, snapshot)
                return Page(found, version, token, len(items) - index)
            if selection.matches(items[index]):
                found.append(items[index])
        return Page(found, version)

    def _keep(self, token: str, snapshot: ObjectList) -> None:
        self._snapshots[token] = snapshot
        if len(self._snapshots) > _MAX_SNAPSHOTS:
            self._snapshots.popitem(last=False)


def _write(version: str, after: str) -> str:
    content = json.dumps({"v": "meta.k8s.io/v1", "rv": int(version), "start": f"{after}\0"}, separators=(",", ":"))
    return base64.urlsafe_b64encode(content.encode()).decode().rstrip("=")


def _read(text: str) -> tuple[int, str]:
    """Decode a continue token to (revision, key of the last object)."""
    try:
        content = base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
    except ValueError as error:
        raise bad_request(f"invalid continue token: continue key is not valid: {error}") from None
    try:
        token = json.loads(content)
        return int(token["rv"]), str(token["start"]).removesuffix("\0")
    except (ValueError, KeyError, TypeError):
        first = content.decode("latin-1")[:1]
        shown = repr(first) if first.isprintable() and first.isascii() else f"'\\u{ord(first or ' '):04x}'"
        raise bad_request(
            f"invalid continue token: continue key is not valid: invalid character {shown} looking for beginning of "
            "value"
        ) from None


MAX_WAITING = 10_000
"""Maximum event backlog of a watch. Beyond it the watch is closed, as upstream, and the client restarts it."""
_LONGEST_WATCH_S = 3600
_REVISION_TIMEOUT_S = 3
"""Timeout for a revision that the API server has not reached."""
_BOOKMARK_PERIOD_S = 60
_BOOKMARK = "BOOKMARK"
_INITIAL_EVENTS_END = "k8s.io/initial-events-end"
"""Annotates the bookmark that follows the initial objects of a watch-list."""


class Reader:
    """Handler of read-only requests."""

    def __init__(self, backend: Backend) -> None:
        self._backend = backend
        self._pages = Pages()

    async def get(self, target: RequestTarget, request: Request) -> Response:
        """Get one object."""
        served, form = target.served, Form(request)
        await self._await_revision(_revision(request.option("resourceVersion")))
        found = await self._backend.ask(self._backend.api.get, served.model, target.namespace, target.name)
        return form.response(200, served, [served.encode(found)], None)

    async def list(self, target: RequestTarget, request: Request) -> Response:
        """List objects, with pagination if requested."""
        served, form = target.served, Form(request)
        selection = selection_of(served.model, target.namespace, request)
        return listed(form, served, selection, await self.page(served, selection, request))

    async def page(self, served: Served, selection: Selection, request: Request) -> Page:
        """Return the page that the list options select."""
        _check_list_options(request)
        limit = max(int(request.option("limit") or 0), 0)
        token, version = request.option("continue"), request.option("resourceVersion")
        read = partial(self._read, served, selection.namespace)
        if token:
            if version and version != "0":
                raise bad_request("specifying resource version is not allowed when using continue")
            return await self._pages.following(token, selection, limit, read)
        if version == "0":  # from the watch cache, which knows no limit
            found = await self._backend.ask(self._backend.api.page_cached, served.model, selection)
            return Page(found.items, found.resource_version)
        revision = _revision(version)
        await self._await_revision(revision)
        exact = request.option("resourceVersionMatch") == "Exact" or (limit and revision)
        found = await read(revision if exact else 0)
        return self._pages.cut(found, 0, selection, limit)

    async def _read(self, served: Served, namespace: str | None, revision: int) -> Any:
        """Read all objects of a resource and namespace at a revision; 0 means the latest."""
        api = self._backend.api
        everything = Selection(served.model, namespace)
        return await self._backend.ask(api.list_at, served.model, everything, revision)

    async def _await_revision(self, revision: int) -> None:
        current = self._backend.cluster.etcd.store.revision
        if revision <= current:
            return
        await self._backend.pace.wait(_REVISION_TIMEOUT_S)
        current = self._backend.cluster.etcd.store.revision
        if revision > current:
            message = f"Timeout: Too large resource version: {revision}, current: {current}"
            cause = {"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}
            raise ApiError(504, "Timeout", message, {"causes": [cause]}, retry_after=1)

    def watch(self, target: RequestTarget, request: Request) -> Response:
        """Stream changes."""
        served, form = target.served, Form(request)
        selection = selection_of(served.model, target.namespace, request)
        _check_list_options(request, watch=True)
        version = request.option("resourceVersion")
        timeout = min(int(request.option("timeoutSeconds") or _LONGEST_WATCH_S), _LONGEST_WATCH_S)
        return Response(200, stream=self._events(served, selection, form, version or "0", timeout, request))

    async def _events(
        self, served: Served, selection: Selection, form: Form, version: str, timeout: int, request: Request
    ) -> AsyncIterator[dict[str, Any]]:
        api, pace = self._backend.api, self._backend.pace
        waiting: deque[WatchEvent] = deque()
        since, initial = int(version), request.option("sendInitialEvents")
        bookmarks = request.option("allowWatchBookmarks") == "true"
        if initial == "true":
            try:
                await self._await_revision(since)
            except ApiError as error:
                yield _event(ERROR, failure(error).body)
                return
            listed = await self._backend.ask(api.list, served.model, selection)
            waiting.extend(WatchEvent(ADDED, item) for item in listed.items)
            since = int(listed.resource_version)
            if bookmarks:
                waiting.append(WatchEvent(_BOOKMARK, _bookmark(served, since, {_INITIAL_EVENTS_END: "true"})))
        elif since == 0:
            listed = await self._backend.ask(api.page_cached, served.model, selection)
            if initial is None:
                waiting.extend(WatchEvent(ADDED, item) for item in listed.items)
            since = int(listed.resource_version)
        limit = MAX_WAITING + len(waiting)
        try:
            watcher = api.watch(served.model, selection, since, lambda event: _put(waiting, event, pace, limit))
        except ApiError as error:
            yield _event(ERROR, failure(error).body)
            return
        deadline = pace.now() + timeout
        next_bookmark = pace.now() + _BOOKMARK_PERIOD_S
        try:
            while True:
                while waiting:
                    event = waiting.popleft()
                    if event.type == ERROR:
                        yield _event(ERROR, failure(event.object).body)
                        return
                    document = event.object if event.type == _BOOKMARK else served.encode(event.object)
                    yield _event(event.type, form.present(served, [document], None))
                now = pace.now()
                if now >= deadline:
                    return
                if bookmarks and now >= next_bookmark:
                    next_bookmark += _BOOKMARK_PERIOD_S
                    bookmark = _bookmark(served, self._backend.cluster.etcd.store.revision)
                    yield _event(_BOOKMARK, form.present(served, [bookmark], None))
                await pace.wait_for_change(min(deadline, next_bookmark) - now)
        finally:
            api.unwatch(served.model, watcher)


def _put(waiting: deque[WatchEvent], event: WatchEvent, pace: Pace, limit: int) -> None:
    if len(waiting) >= limit:
        waiting.clear()
        event = WatchEvent(ERROR, errors.gone(0, 0))
    waiting.append(event)
    pace.changed()


def _event(kind: str, document: Any) -> dict[str, Any]:
    return {"type": kind, "object": document}


def _bookmark(served: Served, revision: int, annotations: dict[str, str] | None = None) -> dict[str, Any]:
    """Build a bookmark object, which carries only the revision and annotations."""
    resource = served.resource
    metadata = {"resourceVersion": str(revision), **({"annotations": annotations} if annotations else {})}
    return encode({"kind": resource.kind, "apiVersion": resource.api_version, "metadata": metadata}, served.go_type)


def listed(form: Form, served: Served, selection: Selection, found: Page) -> Response:
    """Return the answer with a page of what is selected."""
    metadata: dict[str, Any] = {"resourceVersion": found.resource_version}
    if found.token:
        metadata["continue"] = found.token
        if selection.by_namespace_alone:
            metadata["remainingItemCount"] = found.remaining
    return form.response(200, served, [served.encode(item) for item in found.items], metadata)


def selection_of(model: type[KubeObject], namespace: str | None, request: Request) -> Selection:
    """Parse the label and field selectors of a request."""
    labels = request.option("labelSelector")
    fields = request.option("fieldSelector")
    return Selection(model, namespace, parse_labels(labels) if labels else None, fields)


def _check_list_options(request: Request, *, watch: bool = False) -> None:
    for name in ("limit", "timeoutSeconds"):
        text = request.option(name)
        if text and not text.removeprefix("-").isdecimal():
            raise bad_request(f'strconv.ParseInt: parsing "{text}": invalid syntax')
    version, match = request.option("resourceVersion") or "", request.option("resourceVersionMatch") or ""
    _revision(version, watch=watch)
    violated = FieldErrors()
    path = "resourceVersionMatch"
    if watch and request.option("sendInitialEvents") is not None and match != "NotOlderThan":
        violated.forbidden(path, "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan")
    elif match and not version and not (watch and request.option("sendInitialEvents") is not None):
        violated.forbidden(path, "resourceVersionMatch is forbidden unless resourceVersion is provided")
    elif match and request.option("continue"):
        violated.forbidden(path, "resourceVersionMatch is forbidden when continue is provided")
    elif match not in ("", "Exact", "NotOlderThan"):
        violated.unsupported(path, match, ("Exact", "NotOlderThan", ""))
    elif match == "Exact" and version == "0":
        violated.forbidden(path, 'resourceVersionMatch "exact" is forbidden for resourceVersion "0"')
    if not watch and request.option("sendInitialEvents") is not None:
        violated.forbidden("sendInitialEvents", "sendInitialEvents is forbidden for list")
    if violated:
        raise errors.invalid("ListOptions.meta.k8s.io", "", violated)


def _revision(text: str | None, *, watch: bool = False) -> int:
    """Parse a resourceVersion; return 0 if it is absent."""
    if text and not text.isdecimal():
        message = f'resourceVersion: Invalid value: "{text}": strconv.ParseUint: parsing "{text}": invalid syntax'
        raise errors.internal(message) if watch else bad_request(f"invalid resource version: {message}")
    return int(text or 0)


def parse_labels(text: str) -> LabelTest:
    """Parse a label selector into a predicate, or raise ApiError 400."""
    try:
        requirements = parse_selector(text)
    except ValueError as error:
        raise bad_request(str(error)) from None
    return lambda labels: all(requirement_matches(op, values, labels.get(key)) for key, op, values in requirements)
