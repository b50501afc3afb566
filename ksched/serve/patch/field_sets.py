"""Field sets in ``fieldsV1`` format (sigs.k8s.io/structured-merge-diff, fieldpath).

A set is a tree of dicts whose keys are path elements: ``f:name`` is a field, ``k:{"name":"a"}`` a keyed list item,
``v:"a"`` a set value. An entry is a member if it is empty or contains ``.``. The empty set is an empty dict. No
function mutates its arguments.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import lru_cache
from typing import Any

FieldSet = dict[str, Any]

_SELF: FieldSet = {}


def check(fields: Any) -> None:
    """Raise ValueError unless ``fields`` is a valid field set."""
    if not isinstance(fields, dict):
        raise ValueError(f"error decoding a set of fields: expected an object, found {json.dumps(fields)}")
    for step, inner in fields.items():
        kind, colon, text = step.partition(":")
        if step != "." and not (colon and kind in ("f", "k", "v", "i")):
            raise ValueError(f"error decoding a set of fields: unknown kind of path element {step!r}")
        if kind in ("k", "v", "i") and not isinstance(json.loads(text), (dict, int) if kind != "v" else object):
            raise ValueError(f"error decoding a set of fields: no value in {step!r}")
        check(inner)


def union(one: FieldSet, other: FieldSet) -> FieldSet:
    """Return the members of either set."""
    return _united(one, other) if one and other else one or other


def _united(one: FieldSet, other: FieldSet) -> FieldSet:
    if one is other:
        return one
    if not one or not other:
        found = one or other
        return found if not found or "." in found else {".": _SELF, **found}
    found = dict(one)
    for step, there in other.items():
        found[step] = _united(found[step], there) if step in found else there
    return found


def difference(one: FieldSet, other: FieldSet) -> FieldSet:
    """Return the members of ``one`` that are not in ``other``, keeping the descendants of removed members."""
    return (_without(one, other) or {}) if one and other else one


def _without(one: FieldSet, other: FieldSet) -> FieldSet | None:
    is_taken = not other or "." in other
    if not one:
        return None if is_taken else one
    found = {}
    for step, there in one.items():
        if step == ".":
            left = None if is_taken else there
        else:
            left = _without(there, other[step]) if step in other else there
        if left is not None:
            found[step] = left
    return _compact(found)


def without_trees(one: FieldSet, other: FieldSet) -> FieldSet:
    """Remove the members of ``other`` and their descendants from ``one``."""
    found = {}
    for step, there in one.items():
        taken = other.get(step)
        if taken is None:
            found[step] = there
        elif taken and "." not in taken:
            left = _compact(without_trees(there, taken)) if there else there
            if left is not None:
                found[step] = left
    return found


def intersection(one: FieldSet, other: FieldSet) -> FieldSet:
    """Return the members of both sets."""
    return (_common(one, other) or {}) if one and other else {}


def _common(one: FieldSet, other: FieldSet) -> FieldSet | None:
    found = {}
    if (not one or "." in one) and (not other or "." in other):
        found["."] = _SELF
    for step, there in one.items():
        if step != "." and step in other:
            common = _common(there, other[step])
            if common is not None:
                found[step] = common
    return _compact(found)


def _compact(found: FieldSet) -> FieldSet | None:
    """Normalize a subtree: None if empty, the short form for a member without children."""
    if not found:
        return None
    return _SELF if len(found) == 1 and "." in found else found


def paths(fields: FieldSet) -> Iterator[tuple[str, ...]]:
    """Yield the path of every member, direct members first."""
    steps = sorted((step for step in fields if step != "."), key=order)
    yield from ((step,) for step in steps if not fields[step] or "." in fields[step])
    for step in steps:
        yield from ((step, *rest) for rest in paths(fields[step]))


def ordered(fields: FieldSet) -> FieldSet:
    """Sort a set into serialization order."""
    steps = sorted(fields)
    if len(steps) > 1 and steps[-1][0] in "kv":
        steps.sort(key=order)
    return {step: ordered(inner) if (inner := fields[step]) else inner for step in steps}


def order(step: str) -> tuple[Any, ...]:
    """Return a step's sort key: fields sort by name, items by key, values by value."""
    return ("f", step) if step[0] in "f." else _order_of_item(step)


@lru_cache(1 << 12)
def _order_of_item(step: str) -> tuple[Any, ...]:
    value = json.loads(step[2:])
    if not isinstance(value, dict):
        return step[0], _order_of_value(value)
    return step[0], *((key, _order_of_value(value[key])) for key in sorted(value))


def _order_of_value(value: Any) -> tuple[int, Any]:
    """Return a sort key that orders numbers, then strings, then the rest."""
    if isinstance(value, int | float) and not isinstance(value, bool):
        return 0, value
    return (1, value) if isinstance(value, str) else (2, json.dumps(value))


def shown(path: tuple[str, ...]) -> str:
    """Format a path for errors: ``.spec.ports[port=80,protocol="TCP"]``."""
    return "".join(_shown_step(step) for step in path)


def _shown_step(step: str) -> str:
    if step[0] == "f":
        return f".{step[2:]}"
    value = json.loads(step[2:])
    if isinstance(value, dict):
        return f"[{','.join(f'{key}={json.dumps(part, ensure_ascii=False)}' for key, part in value.items())}]"
    return f"[={json.dumps(value, ensure_ascii=False)}]"


def matching(fields: FieldSet, pattern: FieldSet) -> FieldSet:
    """Return the members on or below the paths of ``pattern``, where ``*`` matches any step."""
    if not pattern:
        return fields
    found = {}
    for step, there in fields.items():
        inner = pattern.get(step, pattern.get("*"))
        if step == ".":
            left: FieldSet | None = there
        elif inner is None:
            continue
        else:
            left = _compact(matching(there, inner)) if there else there
        if left is not None:
            found[step] = left
    return found
