"""The discovery, OpenAPI, version and health endpoints."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache, cached_property
from operator import itemgetter
from typing import Any, NamedTuple

from ksched.serve.discovery import custom, shipped
from ksched.serve.messages import JSON, json_line

_AGGREGATED = "v=v2;as=APIGroupDiscoveryList"
_TEXT = "text/plain; charset=utf-8"
_HEALTH = ("healthz", "livez", "readyz")


class Document(NamedTuple):
    """A document that is served verbatim."""

    content_type: str
    cache_control: str
    etag: str | None
    body: bytes


class Documents:
    """The documents of an api-server with these custom resources, and the groups of ``extensions`` beside them."""

    def __init__(self, definitions: list[custom.Spec], extensions: Sequence[dict[str, Any]] = ()) -> None:
        self._definitions = definitions
        self._extensions = extensions
        self._written: dict[tuple[str, str], Document] = {}

    def find(self, path: str, accept: str, options: Mapping[str, Any]) -> Document | None:
        """Return the document at ``path`` in the client's preferred format, or None."""
        if path[1:].partition("/")[0] in _HEALTH:
            return _health(path, verbose="verbose" in options)
        found = _shipped(path, accept)
        if not self._groups:
            return found
        key = path, "" if found is None else found.content_type
        if key not in self._written:
            document = self._with_custom(path, found)
            if document is None:
                return None
            self._written[key] = document
        return self._written[key]

    def _with_custom(self, path: str, found: Document | None) -> Document | None:
        if path == "/apis" and found is not None:
            return self._all_groups(found)
        if path == "/openapi/v3" and found is not None:
            return self._openapi_index(found)
        return found or self._custom(path)

    @cached_property
    def _groups(self) -> list[dict[str, Any]]:
        return [*self._extensions, *custom.groups(self._definitions)]

    def _all_groups(self, found: Document) -> Document:
        listed = json.loads(found.body)
        if _AGGREGATED in found.content_type:
            _add(listed["items"], self._groups, lambda group: group["metadata"].get("name"))
            return _written(listed, found.content_type, found.cache_control, tagged=True)
        _add(listed["groups"], [_group(group) for group in self._groups], itemgetter("name"))
        return _written(listed)

    def _openapi_index(self, found: Document) -> Document:
        listed = json.loads(found.body)
        for group in self._groups:
            for version in group["versions"]:
                path = f"apis/{group['metadata']['name']}/{version['version']}"
                document = self._custom(f"/openapi/v3/{path}")
                if document is None or document.etag is None:
                    continue  # an extension is described by its resources alone
                url = f"/openapi/v3/{path}?hash={document.etag.strip(chr(34))}"
                listed["paths"][path] = {"serverRelativeURL": url}
        return _written(listed, found.content_type, found.cache_control)

    def _custom(self, path: str) -> Document | None:
        """Build ``/apis/GROUP``, ``/apis/GROUP/VERSION`` or the OpenAPI document of a custom group."""
        parts = path.removeprefix("/openapi/v3").strip("/").split("/")
        if parts[0] != "apis" or len(parts) not in (2, 3):
            return None
        if path.startswith("/openapi/v3"):
            described = custom.openapi(parts[1], parts[-1], self._definitions) if len(parts) == 3 else None
            return None if described is None else _written(described, JSON, "public, immutable", tagged=True)
        group = next((group for group in self._groups if group["metadata"]["name"] == parts[1]), None)
        if group is None:
            return None
        if len(parts) == 2:
            return _written({"kind": "APIGroup", "apiVersion": "v1"} | _group(group))
        version = next((version for version in group["versions"] if version["version"] == parts[2]), None)
        return None if version is None else _written(_resources("/".join(parts[1:]), version["resources"]))


def _add(groups: list[dict[str, Any]], more: Iterable[dict[str, Any]], name_of: Callable[[Any], str | None]) -> None:
    """Add groups, merging the versions of existing ones."""
    known = {name_of(group): group for group in groups}
    for group in more:
        same = known.get(name_of(group))
        if same is None:
            groups.append(group)
        else:
            same["versions"] += group["versions"]


def _written(
    document: Any, content_type: str = JSON, cache_control: str = "no-cache, private", *, tagged: bool = False
) -> Document:
    body = json_line(document)
    etag = f'"{hashlib.sha512(body).hexdigest().upper()}"' if tagged else None
    return Document(content_type, cache_control, etag, body)


def _group(group: dict[str, Any]) -> dict[str, Any]:
    """Convert an aggregated discovery group to an APIGroup."""
    name = group["metadata"]["name"]
    versions = [
        {"groupVersion": f"{name}/{version['version']}", "version": version["version"]} for version in group["versions"]
    ]
    return {"name": name, "versions": versions, "preferredVersion": versions[0]}


def _resources(api_version: str, entries: list[dict[str, Any]]) -> dict[str, Any]:
    """Convert aggregated discovery entries to an APIResourceList."""
    listed = []
    for entry in entries:
        common = {"namespaced": entry["scope"] == "Namespaced", "kind": entry["responseKind"]["kind"]}
        names = {key: entry[key] for key in ("shortNames", "categories") if key in entry}
        listed.append(
            {"name": entry["resource"], "singularName": entry["singularResource"], **common, "verbs": entry["verbs"]}
            | names
        )
        for part in entry.get("subresources", ()):
            kind = part["responseKind"]
            is_own = kind["kind"] == common["kind"]
            listed.append(
                {"name": f"{entry['resource']}/{part['subresource']}", "singularName": "", **common}
                | ({} if is_own else kind)
                | {"verbs": part["verbs"]}
            )
    return {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": api_version, "resources": listed}


@cache
def _index() -> dict[str, list[dict[str, Any]]]:
    found: dict[str, list[dict[str, Any]]] = {}
    for entry in json.loads(shipped("index.json")):
        found.setdefault(entry["path"].partition("?")[0], []).append(entry)
    return found


def _shipped(path: str, accept: str) -> Document | None:
    entries = _index().get(path)
    if entries is None:
        return None
    wanted = _AGGREGATED if _AGGREGATED in accept else accept.split(",")[0].split(";")[0]
    entry = next((entry for entry in entries if wanted in entry["accept"]), entries[0])
    return Document(entry["contentType"], entry["cacheControl"], entry["etag"], shipped(entry["file"]))


def _health(path: str, *, verbose: bool) -> Document | None:
    """Report success for a health endpoint (``/livez``) or one of its checks (``/livez/ping``)."""
    kind, _, check = path.lstrip("/").partition("/")
    report = shipped("livez-verbose.txt.gz").decode().replace("livez", kind)
    if check and f"[+]{check} ok\n" not in report:
        return None
    return Document(_TEXT, "no-cache, private", None, report.encode() if verbose and not check else b"ok")
