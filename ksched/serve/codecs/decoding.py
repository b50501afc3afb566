"""Typed decoding of request bodies, with the warnings and errors of Go's decoder.

Upstream: sigs.k8s.io/json and the Go types' unmarshalers. The result is in stored form: unknown fields and nulls are
dropped, quantities and times are canonical.
"""

from __future__ import annotations

import base64
import binascii
import json
import re
from collections.abc import Iterable
from datetime import UTC, datetime
from typing import Any, NamedTuple

from ksched.common.times import format_timestamp
from ksched.objects.machinery.quantity import Quantity
from ksched.serve.schema import (
    ANY,
    BOOL,
    BYTES,
    LIST,
    MAP,
    MICRO_TIME,
    NUMBER,
    NUMBER_OR_TEXT,
    QUANTITY,
    STRUCT,
    TEXT,
    ZERO,
    Field,
    Type,
)

_INT_LIMITS = {"int32": 2**31, "int64": 2**63}
_ESCAPES = re.compile(
    r"(?P<fine>\\[^u]|\\u[dD][89abAB][0-9a-fA-F]{2}\\u[dD][c-fC-F][0-9a-fA-F]{2})|\\u[dD][89a-fA-F][0-9a-fA-F]{2}"
)
"""JSON escapes that may include an unpaired surrogate."""
_BAD_QUANTITY = "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"


class GoError(Exception):
    """A decoding error, worded as by Go's libraries."""


class Decoded(NamedTuple):
    """A decoded object with its strict errors: ``unknown field "spec.x"``, ``duplicate field "data.a"``."""

    value: Any
    strict_errors: list[str]


class Duplicates(dict[str, Any]):
    """A JSON object with repeated keys."""

    twice: tuple[str, ...] = ()


def parse_json(text: bytes | str) -> Any:
    """Parse JSON, using :class:`Duplicates` for objects with repeated keys. Raise ValueError if malformed.

    As in Go, invalid UTF-8 and unpaired surrogates become U+FFFD.
    """
    if isinstance(text, bytes):
        text = text.decode(errors="replace")
    if "\\u" in text:
        text = _ESCAPES.sub(lambda found: found[0] if found["fine"] else r"\ufffd", text)
    return json.loads(text, object_pairs_hook=_object)


def _object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(pairs)
    if len(found) != len(pairs):
        names = [name for name, _ in pairs]
        found = Duplicates(found)
        found.twice = tuple(dict.fromkeys(name for i, name in enumerate(names) if name in names[:i]))
    return found


def decode(document: Any, go_type: Type) -> Decoded:
    """Decode ``document`` as ``go_type``, or raise GoError."""
    decoder = _Decoder()
    value = decoder.read(document, go_type)
    if decoder.mismatch is not None:
        raise GoError(decoder.mismatch)
    return Decoded(value, decoder.strict_errors)


class _Decoder:
    """Decoder state. Go continues after a type mismatch and reports the first one; other errors abort."""

    def __init__(self) -> None:
        self.mismatch: str | None = None
        self.strict_errors: list[str] = []
        self._struct = ""
        self._fields: list[str] = []
        self._path: list[str] = []

    def read(self, value: Any, go_type: Type) -> Any:
        nature = go_type.nature
        if nature == TEXT and value.__class__ is str:
            return value
        if value is None:
            return None
        if nature == STRUCT:
            return self._read_struct(value, go_type)
        if nature in (LIST, MAP):
            return self._read_collection(value, go_type)
        if nature == ANY:
            return value
        if nature in (TEXT, NUMBER, BOOL):
            return self._read_plain(value, go_type)
        return self._read_special(value, go_type)

    def _read_struct(self, value: Any, go_type: Type) -> Any:
        if not isinstance(value, dict):
            return self._mistaken(value, go_type)
        fields = go_type.fields
        found = {}
        before = self._struct
        for name, item in value.items():
            field = fields.get(name)
            if field is None:
                self._strict("unknown", name)
                continue
            self._struct = go_type.name
            read = self._read_field(item, field)
            if read is not None:
                found[name] = read
        self._struct = before
        self._note_duplicates(value)
        return found

    def _read_field(self, item: Any, field: Field) -> Any:
        depth = len(self._fields)
        self._fields += (*field.within, field.name)
        self._path.append(f".{field.name}")
        read = self.read(item, field.type)
        self._path.pop()
        del self._fields[depth:]
        return read

    def _read_collection(self, value: Any, go_type: Type) -> Any:
        assert go_type.item is not None
        if not isinstance(value, list if go_type.nature == LIST else dict):
            return self._mistaken(value, go_type)
        if isinstance(value, list):
            return [self._read_item(f"[{index}]", item, go_type.item) for index, item in enumerate(value)]
        found = {key: self._read_item(f".{key}", item, go_type.item) for key, item in value.items()}
        self._note_duplicates(value)
        return found

    def _read_item(self, step: str, item: Any, go_type: Type) -> Any:
        """Decode a list or map entry, where null means the zero value."""
        self._path.append(step)
        read = self.read(item, go_type)
        self._path.pop()
        if read is None and not go_type.is_pointer:
            return {} if go_type.nature == STRUCT else ZERO.get(go_type.nature)
        return read

    def _read_plain(self, value: Any, go_type: Type) -> Any:
        nature = go_type.nature
        if nature == BOOL and isinstance(value, bool):
            return value
        if nature == NUMBER and isinstance(value, int | float) and not isinstance(value, bool):
            limit = _INT_LIMITS.get(go_type.go, 2**31)
            if isinstance(value, int) and -limit <= value < limit:
                return value
            return self._mistaken(value, go_type, f"number {json.dumps(value)}")
        return self._mistaken(value, go_type)

    def _read_special(self, value: Any, go_type: Type) -> Any:
        nature = go_type.nature
        if nature == QUANTITY:
            try:
                return Quantity.parse(value).canonical()
            except ValueError:
                raise GoError(_BAD_QUANTITY) from None
        if nature == NUMBER_OR_TEXT:
            if isinstance(value, str) or (isinstance(value, int) and not isinstance(value, bool)):
                return value
            raise GoError(self._mismatch(go_kind(value), "int32"))
        if not isinstance(value, str):
            if nature == BYTES:
                return self._mistaken(value, go_type)
            raise GoError(self._mismatch(go_kind(value), "string"))
        if nature == BYTES:
            try:
                base64.b64decode(value, validate=True)
            except binascii.Error:
                raise GoError(f"illegal base64 data at input byte {_illegal_byte(value)}") from None
            return value
        return _time(value, micro=nature == MICRO_TIME)

    def _mistaken(self, value: Any, go_type: Type, shown: str | None = None) -> None:
        if self.mismatch is None:
            self.mismatch = self._mismatch(shown or go_kind(value), go_type.go)

    def _mismatch(self, value: str, wanted: str) -> str:
        where = f"struct field {self._struct}.{'.'.join(self._fields)}" if self._fields else "value"
        return f"json: cannot unmarshal {value} into Go {where} of type {wanted}"

    def _strict(self, what: str, name: str) -> None:
        path = "".join((*self._path, f".{name}")).removeprefix(".")
        self.strict_errors.append(f'{what} field "{path}"')

    def _note_duplicates(self, value: dict[str, Any]) -> None:
        if isinstance(value, Duplicates):
            for name in value.twice:
                self._strict("duplicate", name)


def go_kind(value: Any) -> str:
    if isinstance(value, bool):
        return "bool"
    names = {str: "string", int: "number", float: "number", list: "array"}
    return names.get(type(value), "object")


def _illegal_byte(text: str) -> int:
    alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
    return next((index for index, letter in enumerate(text) if letter not in alphabet), len(text) // 4 * 4)


_SECONDS = "2006-01-02T15:04:05Z07:00"
_MICROSECONDS = "2006-01-02T15:04:05.000000Z07:00"


def _time(text: str, *, micro: bool) -> str:
    """Normalize a timestamp to UTC in Go's format."""
    layout = _MICROSECONDS if micro else _SECONDS
    try:
        moment = datetime.fromisoformat(text)
        if moment.tzinfo is None or len(text) < len("2006-01-02T15:04:05Z") or (micro and "." not in text):
            raise ValueError
    except ValueError:
        rest, expected = _unparsed(text, layout)
        raise GoError(
            f'parsing time {json.dumps(text)} as "{layout}": cannot parse {json.dumps(rest)} as "{expected}"'
        ) from None
    moment = moment.astimezone(UTC)
    return format_timestamp(moment, micro=micro)


def _unparsed(text: str, layout: str) -> tuple[str, str]:
    """Return the remaining text and the layout element at which Go's time.Parse fails."""
    for part in re.findall(r"Z.*|\.?\d+|.", layout):
        pattern = "[Z+-]" if part[0] == "Z" else re.sub(r"\d", r"\\d", re.escape(part))
        if not re.match(pattern, text):
            return text, part
        text = text[len(part) :]
    return text, ""


def conversion_error(value: Any, go_type: Type) -> str | None:
    """Return the error of apimachinery's unstructured converter for ``value`` as ``go_type``, or None."""
    nature, found = go_type.nature, _kind(value)
    if value is None or nature == ANY:
        return None
    if nature == STRUCT:
        if found != "map":
            return f"cannot restore struct from: {found}"
        return _first_error((value.get(name), field.type) for name, field in go_type.fields.items())
    if nature in (LIST, MAP):
        assert go_type.item is not None
        wanted = "slice" if nature == LIST else "map"
        if found != wanted:
            return f"cannot restore {wanted} from {found}"
        return _first_error((item, go_type.item) for item in (value if found == "slice" else value.values()))
    if nature in (TEXT, NUMBER, BOOL):
        return _scalar_error(found, go_type)
    try:
        decode(value, go_type)
    except GoError as error:
        return str(error)
    return None


def _first_error(parts: Iterable[tuple[Any, Type]]) -> str | None:
    return next(filter(None, (conversion_error(value, go_type) for value, go_type in parts)), None)


def _scalar_error(found: str, go_type: Type) -> str | None:
    wanted = {TEXT: "string", BOOL: "bool"}.get(go_type.nature, go_type.go)
    if found == wanted or (found == "int64" and go_type.nature == NUMBER):
        return None
    # Go can convert these, and the converter then refuses; others it does not even try.
    if (found, go_type.nature) in (("int64", TEXT), ("float64", NUMBER)):
        return f"cannot convert {found} to {go_type.go}"
    return f"unrecognized type: {wanted}"


def _kind(value: Any) -> str:
    kinds = {dict: "map", list: "slice", str: "string", bool: "bool", int: "int64", float: "float64"}
    return "map" if isinstance(value, dict) else kinds.get(type(value), "")
