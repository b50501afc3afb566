"""Strategic merge patch (apimachinery pkg/util/strategicpatch), with a merge strategy per list field.

Merged lists hold scalars or objects with a merge key. Directives override the strategy: ``$patch`` deletes or replaces,
``$retainKeys`` drops all other keys, ``$setElementOrder/LIST`` orders a list, and ``$deleteFromPrimitiveList/LIST``
removes scalars.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from ksched.cluster.apiserver.errors import ApiError, bad_request, internal
from ksched.serve.codecs.go_text import shown
from ksched.serve.patch.json_patch import PatchFailed
from ksched.serve.schema import LIST, STRUCT, Type

PATCH = "$patch"
RETAIN_KEYS = "$retainKeys"
SET_ORDER = "$setElementOrder/"
DELETE_VALUES = "$deleteFromPrimitiveList/"

Object = dict[str, Any]


def merge(original: Object, patch: Object, go_type: Type) -> Object:
    """Return a patched copy of a value of ``go_type``, without mutating the inputs."""
    if PATCH in patch:
        return _directed(patch)
    merged = _retained(original, patch)
    ordered = set()
    for key, order in patch.items():
        if key.startswith(SET_ORDER):
            name = key.removeprefix(SET_ORDER)
            _merge_in_order(merged, patch, name, order, go_type)
            ordered.add(name)
    for key, value in patch.items():
        if key == RETAIN_KEYS or key.startswith(SET_ORDER) or key in ordered:
            continue
        if key.startswith(DELETE_VALUES):
            _delete_values(merged, key.removeprefix(DELETE_VALUES), value)
        elif value is None:
            merged.pop(key, None)
        elif _kind(merged.get(key)) != _kind(value):
            _put(merged, key, value)
        elif isinstance(value, dict):
            member = _member(go_type, key)
            merged[key] = value if member.strategy == "replace" else merge(merged[key], value, member.type)
        elif isinstance(value, list):
            merged[key] = _merged_list(merged[key], value, _member(go_type, key)).items
        else:
            merged[key] = value
    return merged


def _directed(patch: Object) -> Object:
    directive = patch[PATCH]
    if directive == "replace":
        return {key: value for key, value in patch.items() if key != PATCH}
    if directive == "delete":
        return {}
    raise _unknown_directive(patch)


def _retained(original: Object, patch: Object) -> Object:
    """Copy ``original``, applying ``$retainKeys`` if present."""
    if RETAIN_KEYS not in patch:
        return dict(original)
    retained = patch[RETAIN_KEYS]
    set_here = {key for key, value in patch.items() if value is not None and not key.startswith("$")}
    if not isinstance(retained, list) or not all(key in retained for key in set_here):
        raise bad_request("invalid patch format of retainKeys")
    return {key: value for key, value in original.items() if key in retained}


class _Member(NamedTuple):
    """The merge strategy of a field. ``type`` is the type of the field or of its list items."""

    type: Type
    strategy: str
    merge_key: str


def _member(go_type: Type, name: str) -> _Member:
    if go_type.nature != STRUCT:
        raise internal(f"merging an object in json but data type is not struct, instead is: {go_type.nature}")
    field = go_type.fields.get(name)
    if field is None:
        raise internal(f'unable to find api field in struct {go_type.name} for the json field "{name}"')
    strategy = next((word for word in field.strategy if word != "retainKeys"), "")
    held = field.type.item if field.type.nature == LIST else None
    return _Member(held or field.type, strategy, field.merge_key)


class _Merged(NamedTuple):
    """A merged list, and the order its items had in the stored one."""

    items: list[Any]
    server_order: list[Any]


def _merged_list(original: list[Any], patch: list[Any], member: _Member) -> _Merged:
    if member.strategy != "merge":
        return _Merged(patch, original)
    if not original and not patch:
        return _Merged(original, original)
    if not _holds_objects(original, patch):
        both = list(dict.fromkeys((*original, *patch)))
        return _Merged(_in_order(both, patch, original, _itself), original)
    if not member.merge_key:
        raise internal(f"cannot merge lists without merge key for {member.type.nature}")
    kept, changed = _after_directives(original, patch, member.merge_key)
    merged = list(kept)
    for item in changed:
        value = _key_of(item, member.merge_key)
        place = next((index for index, there in enumerate(merged) if there.get(member.merge_key) == value), None)
        if place is None:
            merged.append(item)
        else:
            merged[place] = merge(merged[place], item, member.type)
    key = partial(_key_of, merge_key=member.merge_key)
    # Upstream deletes in place: new items that take the places of deleted ones count as stored.
    server_order = [*kept, *merged[len(kept) : len(original)]]
    return _Merged(_in_order(merged, changed, kept, key), server_order)


def _after_directives(original: list[Any], patch: list[Any], merge_key: str) -> tuple[list[Any], list[Any]]:
    """Apply list directives and return (remaining items, patch items to merge)."""
    changed = []
    replaced = False
    for item in patch:
        if PATCH not in item:
            changed.append(item)
        elif item[PATCH] == "delete":
            value = _key_of(item, merge_key)
            original = [there for there in original if there.get(merge_key) != value]
        elif item[PATCH] == "replace":
            replaced = True
        elif item[PATCH] == "merge":
            raise internal("merging lists cannot yet be specified in the patch")
        else:
            raise _unknown_directive(item)
    return (changed, []) if replaced else (original, changed)


def _merge_in_order(merged: Object, patch: Object, name: str, order: Any, go_type: Type) -> None:
    """Merge a list that has a ``$setElementOrder`` directive."""
    for part in (order, merged.get(name, []), patch.get(name, [])):
        if not isinstance(part, list):
            raise internal(f"expected a []interface {{}}, but received a {_go_type(part)}")
    there, wanted = merged.get(name), patch.get(name)
    member = _member(go_type, name)
    key = partial(_key_of, merge_key=member.merge_key) if member.merge_key else _itself
    _check_order(wanted or [], order, key)
    if there is None and wanted is None:
        return
    if there is None:
        found = _Merged(_without_directives(wanted), [])
    elif wanted is None:
        found = _Merged(there, there)
    else:
        found = _merged_list(there, wanted, member)
    if not there and not wanted:
        raise internal("no elements in any of the given slices")
    merged[name] = _in_order(found.items, order, found.server_order, key)


def _check_order(patch: list[Any], order: list[Any], key: Callable[[Any], Any]) -> None:
    """Reject a patch whose items contradict its order directive."""
    left = [item for item in patch if not (_has_directive(item) and item[PATCH] == "delete")]
    if not left or not order:
        return
    for wanted in order:
        while left and _has_directive(left[0]):
            del left[0]
        if left and key(left[0]) == key(wanted):
            del left[0]
    if left:
        raise internal(
            f"The order in patch list:\n{shown(patch)}\n doesn't match {SET_ORDER[:-1]} list:\n{shown(order)}\n"
        )


def _in_order(merged: list[Any], order: list[Any], server_order: list[Any], key: Callable[[Any], Any]) -> list[Any]:
    """Sort items into patch order, keeping the relative positions of server-only items."""
    wanted, there = [key(item) for item in order], [key(item) for item in server_order]
    ours = sorted((item for item in merged if key(item) in wanted), key=lambda item: wanted.index(key(item)))
    theirs = [item for item in merged if key(item) not in wanted]
    theirs.sort(key=lambda item: there.index(key(item)) if key(item) in there else -1)
    found: list[Any] = []
    while ours and theirs:
        left, right = key(theirs[0]), key(ours[0])
        stood_before = left in there and right in there and there.index(left) < there.index(right)
        found.append((theirs if stood_before else ours).pop(0))
    return found + theirs + ours


def _itself(item: Any) -> Any:
    return item


def _key_of(item: Object, merge_key: str) -> Any:
    if merge_key not in item:
        raise internal(f"map: {shown(item)} does not contain declared merge key: {merge_key}")
    return item[merge_key]


def _holds_objects(*lists: list[Any]) -> bool:
    """Return whether the items are objects; all must be of one type."""
    kinds = {_kind(item) for items in lists for item in items}
    if len(kinds) > 1:
        raise internal(f"list element types are not identical: {shown(list(lists))}")
    if kinds == {list}:
        raise PatchFailed
    return kinds == {dict}


def _delete_values(merged: Object, name: str, values: Any) -> None:
    if isinstance(merged.get(name), list) and isinstance(values, list):
        merged[name] = [value for value in merged[name] if value not in values]


def _put(merged: Object, key: str, value: Any) -> None:
    """Set a value that has nothing to merge with, or delete the key if the value is a directive."""
    if isinstance(value, dict) and PATCH in value:
        merged.pop(key, None)
    else:
        merged[key] = _without_directives(without_nulls(value))


def without_nulls(value: Any) -> Any:
    """Remove nulls from objects recursively, but not from lists."""
    if isinstance(value, dict):
        return {key: without_nulls(item) for key, item in value.items() if item is not None}
    return [without_nulls(item) for item in value] if isinstance(value, list) else value


def _without_directives(value: Any) -> Any:
    """Remove the objects that contain ``$patch``."""
    if isinstance(value, dict):
        return {key: _without_directives(item) for key, item in value.items() if not _has_directive(item)}
    if isinstance(value, list):
        return [_without_directives(item) for item in value if not _has_directive(item)]
    return value


def _has_directive(value: Any) -> bool:
    return isinstance(value, dict) and PATCH in value


def _unknown_directive(patch: Object) -> ApiError:
    return internal(f"unknown patch type: {patch[PATCH]} in map: {shown(patch)}")


def _kind(value: Any) -> type:
    """Return the type that decides whether two values can be merged."""
    return dict if isinstance(value, dict) else type(value)


def _go_type(value: Any) -> str:
    names = {dict: "map[string]interface {}", str: "string", bool: "bool", int: "int64", float: "float64"}
    return "%!s(<nil>)" if value is None else names.get(_kind(value), "[]interface {}")
