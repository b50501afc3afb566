"""The API server's internal representation of pods, which some messages use for values and diffs.

``internal_types.json.gz`` is made of upstream's sources by ``docs/tools/write_internal_types.py``.
"""

from __future__ import annotations

import json
from difflib import unified_diff
from typing import Any, Final

from ksched.common.files import packaged_json
from ksched.objects.machinery.base import KubeModel, jsonable

_ZERO: Final = {"string": "", "UID": "", "int32": 0, "int64": 0, "bool": False, "IntOrString": 0, "Quantity": "0"}
_OF_HOST: Final = ("hostNetwork", "hostPID", "hostIPC", "shareProcessNamespace", "hostUsers")
"""Fields of a pod's spec that its internal security context has."""


def internal(value: object, struct: str) -> Any:
    """Convert an API value to the JSON of its internal struct, with all fields under their Go names."""
    return _converted(jsonable(value), struct)


def differences(old: KubeModel, new: KubeModel, struct: str) -> str:
    """Return a unified diff of two values of a struct."""
    texts = (json.dumps(internal(value, struct), indent=1, ensure_ascii=False) for value in (old, new))
    before, after = (f"{text}\n".splitlines(keepends=True) for text in texts)
    return "".join(list(unified_diff(before, after))[2:])


def _converted(value: Any, kind: str) -> Any:
    if kind.startswith("*"):
        return None if value is None else _converted(value, kind[1:])
    if kind.startswith("[]"):
        return [_converted(item, kind[2:]) for item in value] if value else None
    if kind == "map":
        return dict(sorted(value.items())) if value else None
    if kind in _ZERO:
        return _ZERO[kind] if value is None else value
    fields = packaged_json(__package__, "internal_types.json.gz").get(kind)
    if fields is None:  # of apimachinery: the same in both forms
        return _without_empty(value or {})
    document = value or {}
    if kind == "PodSpec":
        moved = {name: document[name] for name in _OF_HOST if name in document}
        document = document | {"securityContext": (document.get("securityContext") or {}) | moved}
    converted: dict[str, Any] = {}
    for name, json_name, field_kind in fields:
        field = _converted(document.get(json_name), field_kind)
        converted |= {name: field} if name else field
    return converted


def _without_empty(value: Any) -> Any:
    if not isinstance(value, dict):
        return value
    kept = {name: _without_empty(part) for name, part in value.items() if part not in (None, "", [], {})}
    return {name: dict(sorted(part.items())) if isinstance(part, dict) else part for name, part in kept.items()}
