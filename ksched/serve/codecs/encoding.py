"""Encoding with the field order and zero values of Go's JSON encoder, and YAML in the style of sigs.k8s.io/yaml."""

from __future__ import annotations

import re
from functools import cmp_to_key
from typing import Any

import yaml

from ksched.serve.schema import (
    ANY,
    LIST,
    MAP,
    MICRO_TIME,
    NUMBER_OR_TEXT,
    QUANTITY,
    STRUCT,
    TIME,
    ZERO,
    Field,
    Type,
    type_of,
)


def encode(document: dict[str, Any], go_type: Type) -> dict[str, Any]:
    """Expand a sparse document to a complete value of ``go_type``. For a custom resource, expand only the metadata."""
    if go_type.nature == ANY:
        metadata = encode(document.get("metadata") or {}, type_of("meta/v1.ObjectMeta"))
        return {name: value for name, value in document.items() if value is not None} | {"metadata": metadata}
    out = {}
    for name, field in go_type.fields.items():
        value = document.get(name)
        if value is None:
            value = _zero(field.type)
        elif field.type.nature in (STRUCT, LIST, MAP):
            value = _encoded(value, field.type)
            if value == [] and not field.omit_empty:
                value = None  # what is stored is protobuf, which has no empty lists
        if _is_written(value, field):
            out[name] = value
    return out


def _encoded(value: Any, go_type: Type) -> Any:
    if value is None:
        return None if go_type.is_pointer or go_type.nature != STRUCT else encode({}, go_type)
    if go_type.nature == STRUCT:
        return encode(value, go_type)
    item = go_type.item
    if item is None or item.nature not in (STRUCT, LIST, MAP):
        return value
    if go_type.nature == LIST:
        return [_encoded(entry, item) for entry in value]
    return {key: _encoded(entry, item) for key, entry in value.items()}


def _zero(go_type: Type) -> Any:
    if go_type.is_pointer:
        return None
    return encode({}, go_type) if go_type.nature == STRUCT else ZERO.get(go_type.nature)


def _is_written(value: Any, field: Field) -> bool:
    """Return whether encoding/json writes this value, given the field's omitempty and omitzero."""
    if not (field.omit_empty or field.omit_zero):
        return True
    go_type = field.type
    if value is None:
        # A time is a struct to Go, and no struct is ever empty.
        return go_type.nature in (TIME, MICRO_TIME) and not go_type.is_pointer and not field.omit_zero
    if go_type.is_pointer or go_type.nature == ANY:
        return True
    if go_type.nature == STRUCT:
        return bool(value) or not field.omit_zero
    if go_type.nature in (QUANTITY, NUMBER_OR_TEXT):
        return True
    return bool(value)


_OTHER_TYPES = re.compile(r"[yYnN]|[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?")
"""Scalars that go-yaml reads as a boolean or number but PyYAML reads as a string."""
_TEXT_TAG = "tag:yaml.org,2002:str"


def yaml_text(document: Any) -> str:
    """Serialize a document as YAML with sorted keys."""
    return yaml.dump(document, Dumper=_Dumper, default_flow_style=False, allow_unicode=True, width=float("inf"))


class _Dumper(yaml.SafeDumper):
    def ignore_aliases(self, data: Any) -> bool:
        return True


def _text(dumper: _Dumper, text: str) -> yaml.Node:
    """Represent a multi-line string as a block, and double-quote one that would parse as another type."""
    style, tag = None, dumper.resolve(yaml.ScalarNode, text, (True, False))
    if "\n" in text:
        style = "|"
    elif _OTHER_TYPES.fullmatch(text) or tag != _TEXT_TAG:
        style = '"'
    return dumper.represent_scalar(_TEXT_TAG, text, style)


def _map(dumper: _Dumper, value: dict[str, Any]) -> yaml.Node:
    return dumper.represent_mapping("tag:yaml.org,2002:map", [(key, value[key]) for key in sorted(value, key=_order)])


def _compare(one: str, other: str) -> int:
    """Compare keys: letters sort after other characters, and numbers by value."""
    at = next((i for i, (a, b) in enumerate(zip(one, other, strict=False)) if a != b), None)
    if at is None:
        return len(one) - len(other)
    a, b = one[at], other[at]
    if a.isalpha() != b.isalpha():
        in_number = at > 0 and one[at - 1].isdigit()
        return -1 if a.isalpha() == in_number else 1
    numbers = [re.match(r"\d*", text[at:]) for text in (one, other)]
    values = [int(number[0]) if number and number[0] else 0 for number in numbers]
    if not a.isalpha() and values[0] != values[1]:
        return values[0] - values[1]
    return ord(a) - ord(b)


_order = cmp_to_key(_compare)
_Dumper.add_representer(str, _text)
_Dumper.add_representer(dict, _map)
