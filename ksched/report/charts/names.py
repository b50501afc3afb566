"""Keep Vega from taking a user's name for JavaScript.

Vega looks up strings in plain objects, which inherit members such as ``constructor``. Its expression parser then reads
the string as a variable, as it does with "if", and its groups and tooltips lose the entry. With a trailing space, such
a name is like any other. It also looks the same, since Vega trims the texts that it draws.
"""

from __future__ import annotations

import csv
import io
import json
import re
from typing import Any

_INHERITED = (
    "constructor", "hasOwnProperty", "isPrototypeOf", "propertyIsEnumerable", "toLocaleString", "toString", "valueOf",
    "__proto__", "__defineGetter__", "__defineSetter__", "__lookupGetter__", "__lookupSetter__",
)  # fmt: skip
"""The members of ``Object.prototype``, which ECMAScript defines."""
_RESERVED = re.compile(rf"\b(?:if|{'|'.join(_INHERITED)})\b *")
"""A name that ends in spaces gets one more, so that different names stay different."""
_EXPRESSION_KEYS = ("calculate", "expr", "filter", "labelExpr", "test")
_NEEDS_ESCAPE = re.compile(r"[\\\r\n]")
_STRING_LITERAL = re.compile(r'"((?:[^"\\]|\\.)*)"')


def with_safe_names(part: Any, key: str = "") -> Any:
    """Copy a Vega-Lite specification, padding the reserved names in its values, its CSV data and its expressions."""
    if isinstance(part, list | tuple):
        return [with_safe_names(value, key) for value in part]
    if isinstance(part, dict):
        copy = {name: with_safe_names(value, name) for name, value in part.items()}
        return _with_escaped_title(copy, key) if "field" in copy else copy
    if not isinstance(part, str) or not _RESERVED.search(part):
        return part
    if key == "values" and part.endswith("\n"):
        return _padded_csv(part)
    if key in _EXPRESSION_KEYS:
        return _STRING_LITERAL.sub(lambda literal: f'"{_padded(literal[1])}"', part)
    return _padded(part)


def _with_escaped_title(channel: dict[str, Any], name: str) -> dict[str, Any]:
    """Escape the title of a channel, which Vega-Lite pastes into expressions. Its axis keeps the original."""
    title = channel.get("title")
    if not isinstance(title, str) or not _NEEDS_ESCAPE.search(title):
        return channel
    channel["title"] = _NEEDS_ESCAPE.sub(lambda character: json.dumps(character[0])[1:-1], title)
    if name in ("x", "y") and channel.get("axis", {}) is not None:
        channel["axis"] = {"title": title} | channel.get("axis", {})
    return channel


def _padded(text: str) -> str:
    return f"{text} " if _RESERVED.fullmatch(text) else text


def _padded_csv(text: str) -> str:
    padded = io.StringIO()
    rows = csv.reader(io.StringIO(text))
    csv.writer(padded, lineterminator="\n").writerows(map(_padded, row) for row in rows)
    return padded.getvalue()
