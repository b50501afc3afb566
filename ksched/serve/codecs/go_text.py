"""Go's formatting of values and JSON errors."""

from __future__ import annotations

import json
import re
from typing import Any


def shown(value: Any) -> str:
    """Format a value like ``%v``: ``map[a:1 b:[x y]]``."""
    if isinstance(value, dict):
        return f"map[{' '.join(f'{key}:{shown(value[key])}' for key in sorted(value))}]"
    if isinstance(value, list):
        return f"[{' '.join(shown(item) for item in value)}]"
    if value is None:
        return "<nil>"
    return str(value).lower() if isinstance(value, bool) else str(value)


def literal(value: Any) -> str:
    """Format a value like ``%#v``: ``map[string]interface {}{"a":1}``."""
    if isinstance(value, dict):
        entries = (f"{json.dumps(key)}:{literal(value[key])}" for key in sorted(value))
        return f"map[string]interface {{}}{{{', '.join(entries)}}}"
    if isinstance(value, list):
        return f"[]interface {{}}{{{', '.join(literal(item) for item in value)}}}"
    return "interface {}(nil)" if value is None else json.dumps(value, ensure_ascii=False)


def go_json(value: Any) -> str:
    """Serialize JSON like Go, with sorted keys and HTML escaping."""
    text = json.dumps(value, sort_keys=True, ensure_ascii=False, separators=(",", ":"))
    return text.replace("<", "\\u003c").replace(">", "\\u003e").replace("&", "\\u0026")


_COMPLAINTS = {
    "Extra data": "after top-level value",
    "Expecting property name enclosed in double quotes": "looking for beginning of object key string",
    "Expecting ':' delimiter": "after object key",
    "Invalid control character at": "in string literal",
    "Invalid \\escape": "in string escape code",
}


def syntax_error(error: json.JSONDecodeError) -> str:
    """Translate a Python JSON error to the message of encoding/json."""
    rest = error.doc[error.pos :].lstrip()
    if not rest or error.msg.startswith("Unterminated"):
        return "unexpected end of JSON input"
    where = _COMPLAINTS.get(error.msg, "looking for beginning of value")
    if error.msg == "Expecting ',' delimiter":
        where = "after array element" if _is_in_list(error.doc[: error.pos]) else "after object key:value pair"
    return f"invalid character '{rest[0]}' {where}"


def _is_in_list(text: str) -> bool:
    opened = []
    for mark in re.findall(r"[\[\]{}]", re.sub(r'"(?:\\.|[^"\\])*"', "", text)):
        if mark in "[{":
            opened.append(mark)
        else:
            opened.pop()
    return bool(opened) and opened[-1] == "["
