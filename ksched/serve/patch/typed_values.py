"""Comparison, merging, field extraction and type checks by schema (structured-merge-diff, package typed).

Values are documents as Go's encoder writes them, with the zero fields a client would see.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import lru_cache
from typing import Any, NamedTuple

from ksched.serve.codecs.go_text import go_json, literal, shown
from ksched.serve.patch.field_sets import FieldSet
from ksched.serve.patch.field_sets import shown as shown_path
from ksched.serve.schema import ANY, BOOL, BYTES, LIST, MAP, NUMBER, STRUCT, TEXT
from ksched.serve.schema.shapes import KEYED, LEAF, PARTS, SET, Shape, shape_of

_MEMBER: FieldSet = {}
_MISSING = object()


class FieldChanges(NamedTuple):
    """The fields that an update added or changed, and those that it removed."""

    changed: FieldSet
    removed: FieldSet


class Undivided(Exception):
    """A list whose entries cannot be identified."""


def compare(before: dict[str, Any], after: dict[str, Any], shape: Shape) -> FieldChanges:
    """Compare two objects field by field."""
    changed: FieldSet = {}
    removed: FieldSet = {}
    for name in before.keys() | after.keys():
        old, new = before.get(name, _MISSING), after.get(name, _MISSING)
        part = shape.part(name)
        if part is not None and old != new:
            _note(f"f:{name}", old, new, part, changed, removed)
    return FieldChanges(changed, removed)


def _note(step: str, old: Any, new: Any, shape: Shape, changed: FieldSet, removed: FieldSet) -> None:
    """Record the differences at ``step`` in ``changed`` and ``removed``."""
    if old is _MISSING:
        changed[step] = everything(new, shape)
    elif new is _MISSING:
        removed[step] = everything(old, shape)
    elif shape.nature == LEAF or not (old or new) or not _are_alike(old, new, shape):
        changed[step] = _MEMBER
    else:
        is_parts = shape.nature == PARTS
        inner = compare(old or {}, new or {}, shape) if is_parts else _compare_lists(old or [], new or [], shape)
        if inner.changed:
            changed[step] = inner.changed
        if inner.removed:
            removed[step] = inner.removed


def _are_alike(old: Any, new: Any, shape: Shape) -> bool:
    """Return whether both values can be traversed. In an untyped field only objects can."""
    kind = dict if shape.nature == PARTS else list
    return isinstance(old or kind(), kind) and isinstance(new or kind(), kind)


def _compare_lists(before: list[Any], after: list[Any], shape: Shape) -> FieldChanges:
    old, new = _by_step(before, shape), _by_step(after, shape)
    changed: FieldSet = {}
    removed: FieldSet = {}
    for step in old.keys() | new.keys():
        left, right = old.get(step, []), new.get(step, [])
        if left == right:
            continue
        assert shape.item is not None
        if len(left) < 2 and len(right) < 2:
            old_item, new_item = (side[0] if side else _MISSING for side in (left, right))
            _note(step, old_item, new_item, shape.item, changed, removed)
        # Entries that are not unique are owned together.
        elif len(right) > 1:
            changed[step] = _MEMBER
            if len(left) == 1:
                removed[step] = everything(left[0], shape.item)
        else:
            removed[step] = _MEMBER
            if right:
                changed[step] = everything(right[0], shape.item)
    return FieldChanges(changed, removed)


def _by_step(items: list[Any], shape: Shape) -> dict[str, list[Any]]:
    found: dict[str, list[Any]] = {}
    for item in items:
        found.setdefault(step_of(item, shape), []).append(item)
    return found


def everything(value: Any, shape: Shape) -> FieldSet:
    """Return the field set of a new value and all its descendants."""
    if shape.nature == LEAF or not value or not _are_alike(value, None, shape):
        return _MEMBER
    found: FieldSet = {".": _MEMBER}
    if shape.nature == PARTS:
        for name, item in value.items():
            part = shape.part(name)
            if part is not None:
                found[f"f:{name}"] = everything(item, part) if part.nature != LEAF else _MEMBER
        return found
    assert shape.item is not None
    for step, items in _by_step(value, shape).items():
        found[step] = everything(items[0], shape.item) if len(items) == 1 else _MEMBER
    return found


def fields_of(value: dict[str, Any], shape: Shape) -> FieldSet:
    """Return the fields that a configuration sets. Structs themselves are not owned, only their contents."""
    found: FieldSet = {}
    for name, item in value.items():
        part = shape.part(name)
        if part is None:
            continue
        inner = _held(item, part)
        if shape.is_map or item is None or item == {}:
            found[f"f:{name}"] = {".": _MEMBER, **inner} if inner else _MEMBER
        elif part.nature == LEAF or not isinstance(item, dict | list):
            found[f"f:{name}"] = _MEMBER
        elif inner:
            found[f"f:{name}"] = inner
    return found


def _held(value: Any, shape: Shape) -> FieldSet:
    if shape.nature == PARTS:
        return fields_of(value, shape) if isinstance(value, dict) else {}
    if shape.nature == LEAF or not isinstance(value, list):
        return {}
    assert shape.item is not None
    found: FieldSet = {}
    for step, items in _by_step(value, shape).items():
        inner = _held(items[0], shape.item) if len(items) == 1 else {}
        found[step] = {".": _MEMBER, **inner} if inner else _MEMBER
    return found


def merged(live: Any, config: Any, shape: Shape) -> Any:
    """Merge ``config`` into ``live``."""
    if shape.nature == LEAF or not (live or config) or not _are_alike(live, config, shape):
        return config
    if shape.nature == PARTS:
        found = dict(live or {})
        for name, value in (config or {}).items():
            part = shape.part(name)
            assert part is not None
            found[name] = merged(found[name], value, part) if name in found else value
        return found
    return _merged_lists(live or [], config or [], shape)


def _merged_lists(live: list[Any], config: list[Any], shape: Shape) -> list[Any]:
    """Merge lists in the configuration's order, interleaving the live-only entries."""
    assert shape.item is not None
    old, new = _by_step(live, shape), {step_of(item, shape): item for item in config}
    left, right = [step_of(item, shape) for item in live], list(new)
    shared = [step for step in right if step in old]
    found = []
    at = taken = 0
    while at < len(left) or taken < len(right):
        step = left[at] if at < len(left) else ""
        if step and step not in new:
            found.append(live[at])
            at += 1
        elif step and (taken == len(right) or (step != right[taken] and shared and step != shared[0])):
            at += 1  # It stands elsewhere in the configuration.
        else:
            wanted = right[taken]
            there = old.get(wanted, [])
            found.append(merged(there[0], new[wanted], shape.item) if len(there) == 1 else new[wanted])
            at += bool(step) and (step == wanted or not shared)
            taken += 1
            if shared and shared[0] == wanted:
                del shared[0]
    return found


def without(value: Any, fields: FieldSet, shape: Shape) -> Any:
    """Return ``value`` without the members of ``fields``."""
    if not fields or shape.nature == LEAF or not isinstance(value, dict | list):
        return value
    if isinstance(value, dict):
        found = {}
        for name, item in value.items():
            taken = fields.get(f"f:{name}")
            if taken is None:
                found[name] = item
            elif taken and "." not in taken:
                part = shape.part(name)
                assert part is not None
                found[name] = without(item, taken, part)
        return found
    assert shape.item is not None
    steps = [(item, fields.get(step_of(item, shape))) for item in value]
    return [
        item if taken is None else without(item, taken, shape.item)
        for item, taken in steps
        if taken is None or (taken and "." not in taken)
    ]


def with_structs(fields: FieldSet, shape: Shape) -> FieldSet:
    """Add the enclosing structs to ``fields``, so that a struct is removed with its last field."""
    found = {}
    for step, there in fields.items():
        part = shape.part(step[2:]) if step[0] == "f" else shape.item
        if not there or part is None:
            found[step] = there
            continue
        inner = with_structs(there, part)
        is_field = step[0] == "f" and not shape.is_map
        found[step] = {".": _MEMBER, **inner} if is_field else inner
    return found


def step_of(item: Any, shape: Shape) -> str:
    """Return the path element of a list entry, or raise Undivided."""
    if shape.nature == SET:
        if item is None or isinstance(item, dict | list):
            raise Undivided(_NO_MEMBERS[type(item)])
        return _step((), item)
    if not isinstance(item, dict):
        what = "a null element" if item is None else "non-map elements"
        raise Undivided(f"associative list with keys may not have {what}")
    keys = tuple(key for key in shape.keys if key in item or key in shape.defaults)
    if not keys:
        names = " ".join(json.dumps(key) for key in shape.keys)
        raise Undivided(
            f"associative list with keys has an element that omits all key fields [{names}] "
            "(and doesn't have default values for any key fields)"
        )
    values = [item.get(key, shape.defaults.get(key)) for key in keys]
    try:
        return _step(keys, *values)
    except TypeError:  # A key that is no scalar.
        return f"k:{go_json(dict(zip(keys, values, strict=True)))}"


_NO_MEMBERS: dict[type, str] = {
    dict: "associative list without keys has an element that's a map type",
    list: "not supported: associative list with lists as elements",
    type(None): "associative list without keys has an element that's an explicit null",
}


@lru_cache(1 << 15, typed=True)
def _step(keys: tuple[str, ...], *values: Any) -> str:
    """Return the path element of the entry with these keys, or without any of the one value."""
    return f"k:{go_json(dict(zip(keys, values, strict=True)))}" if keys else f"v:{go_json(values[0])}"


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
    if nature == LIST and isinstance(value, list):
        yield from _in_list(value, shape)
    elif nature in (STRUCT, MAP) and isinstance(value, dict):
        yield from _in_object(value, shape)
    elif nature in (LIST, STRUCT, MAP):
        yield "", f"expected {'list' if nature == LIST else 'map'}, got &{{{shown(value)}}}"
    elif isinstance(value, dict | list) or (nature in _SCALARS and not _fits(value, nature)):
        yield "", f"expected {_SCALARS.get(nature, 'any scalar')}, got {_got(value, nature)}"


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
