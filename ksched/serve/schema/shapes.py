"""The ownership granularity of values in server-side apply, derived from structured-merge-diff's type markers."""

from __future__ import annotations

from functools import cache
from typing import Any, Final

from ksched.serve.schema import ANY, BOOL, LIST, MAP, NUMBER, STRUCT, TEXT, Field, Type, type_of

LEAF: Final = "leaf"
"""Has one owner as a whole: a scalar, or an atomic list, map or struct."""
PARTS: Final = "parts"
"""A struct or map, each entry of which has owners of its own."""
SET: Final = "set"
"""A list of different scalars, each with its own owners."""
KEYED: Final = "keyed"
"""A list of objects identified by key fields."""

_ZERO = {TEXT: "", NUMBER: 0, BOOL: False}


class Shape:
    """The ownership structure of a type in one field."""

    __slots__ = ("_parts", "defaults", "go_type", "item", "keys", "nature")

    def __init__(self, go_type: Type, nature: str, item: Shape | None = None, keys: tuple[str, ...] = ()) -> None:
        self.go_type = go_type
        self.nature = nature
        self.item = item
        """The shape of list or map entries."""
        self.keys = tuple(sorted(keys))
        """The key fields of list items."""
        self.defaults: dict[str, Any] = {}
        """Default values of the key fields."""
        if keys and go_type.item is not None:
            fields = go_type.item.fields
            self.defaults = {key: found for key in self.keys if (found := _default(fields[key])) is not None}
        self._parts: dict[str, Shape] = {}

    @property
    def is_map(self) -> bool:
        """Whether clients choose the keys. A client owns an entry that it sets, even a non-empty one."""
        return self.go_type.nature == MAP

    def part(self, name: str) -> Shape | None:
        """Return the shape of an entry of a struct or map; None if the struct has no such field."""
        found = self._parts.get(name) or self.item
        if found is None:
            field = self.go_type.fields.get(name)
            if field is None:
                return None
            found = self._parts[name] = _of_field(field)
        return found


@cache
def shape_of(go_type: Type) -> Shape:
    """Return the default shape of a type."""
    nature = go_type.nature
    if nature == STRUCT and not go_type.is_atomic:
        return Shape(go_type, PARTS)
    if nature == MAP:
        assert go_type.item is not None
        return Shape(go_type, PARTS, shape_of(go_type.item))
    if nature == ANY and go_type.name != "RawExtension":
        untyped = Shape(go_type, PARTS)
        untyped.item = untyped
        return untyped
    return Shape(go_type, LEAF)


@cache
def shape_of_object(go_type: Type) -> Shape:
    """Return the shape of a top-level object. Only the metadata of a custom resource is typed."""
    if go_type.nature != ANY:
        return shape_of(go_type)
    found = Shape(go_type, PARTS, shape_of(go_type))
    found._parts["metadata"] = shape_of(type_of("meta/v1.ObjectMeta"))
    return found


def _of_field(field: Field) -> Shape:
    go_type = field.type
    if field.is_atomic or (go_type.nature == LIST and not _is_divided(field)):
        return Shape(go_type, LEAF)
    if go_type.nature != LIST:
        return Shape(go_type, PARTS) if field.is_granular and go_type.nature == STRUCT else shape_of(go_type)
    assert go_type.item is not None
    keys = field.map_keys or ((field.merge_key,) if not field.list_type and field.merge_key else ())
    return Shape(go_type, KEYED if keys else SET, shape_of(go_type.item), keys)


def _is_divided(field: Field) -> bool:
    """Return whether list entries are owned separately. Without a list type, the patch strategy decides."""
    return field.list_type in ("set", "map") if field.list_type else "merge" in field.strategy


def _default(field: Field) -> Any:
    if field.default is not None or field.omit_empty or field.type.is_pointer:
        return field.default
    return _ZERO.get(field.type.nature)
