"""JSON patch (RFC 6902) as the api-server's library applies it (gopkg.in/evanphx/json-patch.v4).

It is more lenient than the RFC: ``replace`` adds a key that is missing, ``copy`` of a missing key gives null, and
negative indices count from the end.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from functools import partial
from typing import Any

Container = dict[str, Any] | list[Any]

_INDEX = re.compile(r"[+-]?[0-9]+")


class PatchFailed(Exception):
    """An operation that does not apply, or a test that failed."""


def apply(document: Any, operations: list[dict[str, Any]]) -> Any:
    """Return a patched copy of ``document`` that shares its unchanged parts."""
    for operation in operations:
        document = _applied(document, operation)
    return document


def _applied(document: Any, operation: dict[str, Any]) -> Any:
    path, value = _path(operation, "path"), operation.get("value")
    match operation.get("op"):
        case "add":
            return _edited(document, path, partial(_add, value))
        case "remove":
            return _edited(document, path, _delete)
        case "replace" if path:
            return _edited(document, path, partial(_put, value))
        case "replace" if isinstance(value, dict | list):
            return value
        case "move":
            start = _path(operation, "from")
            return _edited(_edited(document, start, _delete), path, partial(_add, _found(document, start)))
        case "copy":
            return _edited(document, path, partial(_add, _found(document, _path(operation, "from"))))
        case "test":
            found = _found(document, path) if path else document
            # 1, 1.0 and true are different JSON values, but equal in Python.
            if json.dumps(found, sort_keys=True) == json.dumps(value, sort_keys=True):
                return document
    raise PatchFailed


def _path(operation: dict[str, Any], field: str) -> list[str]:
    """Split a JSON pointer into keys; the root has none."""
    pointer = operation.get(field)
    if not isinstance(pointer, str):
        raise PatchFailed
    return [key.replace("~1", "/").replace("~0", "~") for key in pointer.split("/")[1:]]


def _edited(node: Any, path: list[str], edit: Callable[[Any, str], None]) -> Any:
    """Apply ``edit`` to the container at ``path``, copying its ancestors."""
    if not path or not isinstance(node, dict | list):
        raise PatchFailed
    key, *rest = path
    node = node.copy()
    if not rest:
        edit(node, key)
    elif isinstance(node, list):
        index = _index(key, len(node))
        node[index] = _edited(node[index], rest, edit)
    else:
        node[key] = _edited(node.get(key), rest, edit)
    return node


def _add(value: Any, container: Container, key: str) -> None:
    if isinstance(container, dict):
        container[key] = value
    elif key == "-":
        container.append(value)
    else:
        container.insert(_index(key, len(container) + 1), value)


def _put(value: Any, container: Container, key: str) -> None:
    if isinstance(container, list):
        container[_index(key, len(container))] = value
    else:
        container[key] = value


def _delete(container: Container, key: str) -> None:
    if isinstance(container, list):
        del container[_index(key, len(container))]
    elif key in container:
        del container[key]
    else:
        raise PatchFailed


def _found(node: Any, path: list[str]) -> Any:
    """Return the value at ``path``, or None for a missing key of an existing object."""
    if not path:
        raise PatchFailed
    for key in path:
        if isinstance(node, list):
            node = node[_index(key, len(node))]
        elif isinstance(node, dict):
            node = node.get(key)
        else:
            raise PatchFailed
    return node


def _index(key: str, size: int) -> int:
    index = int(key) if _INDEX.fullmatch(key) else size
    if not -size <= index < size:
        raise PatchFailed
    return index % size
