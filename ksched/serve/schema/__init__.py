"""The Go types of the Kubernetes API: struct fields, their order and their JSON tags.

``docs/tools/write_schema.py`` generates ``types.json.gz`` from the sources of k8s.io/api.
"""

from __future__ import annotations

import json
import re
from functools import cache, partial
from typing import Any, Final

from ksched.common.files import packaged_json

# The JSON representations of types.
STRUCT: Final = "struct"
LIST: Final = "list"
MAP: Final = "map"
TEXT: Final = "text"
NUMBER: Final = "number"
BOOL: Final = "bool"
BYTES: Final = "bytes"
TIME: Final = "time"
MICRO_TIME: Final = "micro time"
QUANTITY: Final = "quantity"
NUMBER_OR_TEXT: Final = "number or text"
ANY: Final = "any"

_SCALARS: Final = {
    "string": TEXT,
    "types.UID": TEXT,
    "bool": BOOL,
    "int32": NUMBER,
    "int64": NUMBER,
    "meta/v1.Time": TIME,
    "meta/v1.MicroTime": MICRO_TIME,
    "resource.Quantity": QUANTITY,
    "intstr.IntOrString": NUMBER_OR_TEXT,
}
ZERO: Final = {TEXT: "", NUMBER: 0, BOOL: False, QUANTITY: "0", NUMBER_OR_TEXT: 0}
"""The zero values of scalars."""
_types = partial(packaged_json, __name__, "types.json.gz")


class Field:
    """One field of a struct, as found in its JSON."""

    __slots__ = (
        "default", "is_atomic", "is_granular", "list_type", "map_keys", "merge_key", "name", "omit_empty", "omit_zero",
        "strategy", "type", "within",
    )  # fmt: skip

    def __init__(self, entry: list[str], within: tuple[str, ...]) -> None:
        name, go, flags, strategy, merge_key, list_type, map_keys, default = (*entry, *[""] * (8 - len(entry)))
        self.name = name
        self.type = type_of(go)
        self.omit_empty = "o" in flags
        self.omit_zero = "z" in flags
        self.is_atomic = "a" in flags
        """Whether server-side apply treats this map or struct as atomic, overriding its type."""
        self.is_granular = "g" in flags
        """Whether server-side apply treats this struct as granular, overriding its type."""
        self.default: Any = json.loads(default) if default else None
        self.strategy = strategy.split(",") if strategy else []
        """The strategic merge strategies: merge, replace, retainKeys."""
        self.merge_key = merge_key
        self.list_type = list_type
        """The list type for server-side apply: atomic (also ""), set or map."""
        self.map_keys = tuple(map_keys.split(",")) if map_keys else ()
        self.within = within
        """The enclosing embedded structs, which Go names in its messages."""


class Type:
    """A Go type. ``go`` is its name in Go's messages, ``key`` its full name."""

    __slots__ = ("_fields", "go", "is_atomic", "is_pointer", "item", "key", "nature")

    def __init__(self, key: str) -> None:
        self.key = key
        self.is_pointer = key.startswith("*")
        key = key.lstrip("*")
        self.go = _go_name(key)
        self.nature = ANY
        self.item: Type | None = None
        """The element type of a list or map."""
        self._fields: dict[str, Field] | None = None
        plain = key
        while plain in _types()["named"]:
            plain = _types()["named"][plain]
        if plain in _SCALARS:
            self.nature = _SCALARS[plain]
        elif plain == "[]byte":
            self.nature = BYTES
        elif plain.startswith("[]"):
            self.nature, self.item = LIST, type_of(plain[2:])
        elif plain.startswith("map["):
            self.nature, self.item = MAP, type_of(plain.partition("]")[2])
        elif plain in _types()["structs"]:
            self.nature, self.key = STRUCT, plain
        self.is_atomic = plain in _types()["atomic"]
        """Whether server-side apply treats the struct as atomic."""

    @property
    def name(self) -> str:
        """The unqualified name: ``PodSpec``."""
        return self.go.rpartition(".")[2]

    @property
    def fields(self) -> dict[str, Field]:
        """The fields of a struct by JSON name, those of embedded structs among them, in the order they are written."""
        if self._fields is None:
            self._fields = dict(_fields(self.key, ()))
        return self._fields


def _fields(struct: str, within: tuple[str, ...]) -> list[tuple[str, Field]]:
    found: list[tuple[str, Field]] = []
    for entry in _types()["structs"][struct]:
        if not entry[0]:
            embedded = type_of(entry[1])
            found += _fields(embedded.key.lstrip("*"), (*within, embedded.name))
        else:
            found.append((entry[0], Field(entry, within)))
    return found


@cache
def type_of(key: str) -> Type:
    """Look up a type by name: ``core/v1.PodSpec``, ``[]string``."""
    return Type(key)


def package_of(group: str) -> str:
    """Return a group's directory in k8s.io/api: ``networking`` for ``networking.k8s.io``."""
    return group.partition(".")[0] or "core"


def _go_name(key: str) -> str:
    return re.sub(r"\w+/(v\w+\.)", r"\1", key)
