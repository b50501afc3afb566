"""Type checks of apply configurations, with the messages of structured-merge-diff (typed/validate.go)."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from ksched.serve.codecs.go_text import literal, shown
from ksched.serve.patch.field_sets import shown as shown_path
from ksched.serve.patch.typed_values import Undivided, step_of
from ksched.serve.schema import ANY, BOOL, BYTES, LIST, MAP, NUMBER, STRUCT, TEXT
from ksched.serve.schema.shapes import KEYED, SET, Shape, shape_of


def mistakes(value: Any, shape: Shape) -> str:
    """Describe the type errors of a value; return "" if it has none."""
    found = [f"{path}: {why}" if path else why for path, why in _mistakes(value, shape)]
    return found[0] if len(found) == 1 else "\n  ".join(("errors:", *found)) if found else ""


def _mistakes(value: Any, shape: Shape) -> Iterator[tuple[str, str]]:
    nature = shape.go_type.nature
    if value is None:
        return
    if nature == ANY:
        if isinstance(value, dict) and shape.item is not shape:  # A custom resource, whose metadata have a type.
            yield from _in_object(value, shape)
        return
    if nature == LIST:
        yield from _in_list(value, shape) if isinstance(value, list) else _expected("list", value)
    elif nature in (STRUCT, MAP):
        yield from _in_object(value, shape) if isinstance(value, dict) else _expected("map", value)
    elif isinstance(value, dict | list) or (nature in _SCALARS and not _fits(value, nature)):
        yield "", f"expected {_SCALARS.get(nature, 'any scalar')}, got {_got(value, nature)}"


def _expected(wanted: str, value: Any) -> Iterator[tuple[str, str]]:
    yield "", f"expected {wanted}, got &{{{shown(value)}}}"


def _in_object(value: dict[str, Any], shape: Shape) -> Iterator[tuple[str, str]]:
    item = shape.go_type.item
    for name, entry in value.items():
        part = shape_of(item) if item is not None else shape.part(name)
        if part is None:
            yield f".{name}", "field not declared in schema"
            return
        yield from ((f".{name}{path}", why) for path, why in _mistakes(entry, part))


def _in_list(items: list[Any], shape: Shape) -> Iterator[tuple[str, str]]:
    assert shape.go_type.item is not None
    inner = shape_of(shape.go_type.item)
    seen = set()
    for index, item in enumerate(items):
        place = f"[{index}]"
        if shape.nature in (SET, KEYED):
            try:
                step = step_of(item, shape)
            except Undivided as error:
                yield "", f"element {index}: {error}"
                return
            place = shown_path((step,))
            if step in seen:
                yield "", f"duplicate entries for key {place}"
            seen.add(step)
        yield from ((f"{place}{path}", why) for path, why in _mistakes(item, inner))


_SCALARS = {TEXT: "string", BYTES: "string", NUMBER: "numeric (int or float)", BOOL: "boolean"}


def _fits(value: Any, nature: str) -> bool:
    if nature in (TEXT, BYTES):
        return isinstance(value, str)
    return isinstance(value, bool) == (nature == BOOL) and not isinstance(value, str)


def _got(value: Any, nature: str) -> str:
    """Format a value as upstream does for the expected type."""
    if nature in (TEXT, BYTES):
        return f"&value.valueUnstructured{{Value:{literal(value)}}}"
    if nature != NUMBER:
        return f"&{{{shown(value)}}}"
    types = {dict: "map[string]interface {}", list: "[]interface {}", bool: "bool"}
    return types.get(type(value), "string")
