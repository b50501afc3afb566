"""Decoding of protobuf request bodies, which Go clients such as kubectl send.

The envelope and rules follow apimachinery's pkg/runtime/serializer/protobuf. Responses are JSON, which all these
clients accept.
"""

from __future__ import annotations

import json
from base64 import b64encode
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

from ksched.common.files import packaged_json
from ksched.common.times import format_timestamp
from ksched.serve import schema
from ksched.serve.codecs.encoding import encode
from ksched.serve.schema import STRUCT

PROTOBUF = "application/vnd.kubernetes.protobuf"
_MAGIC = b"k8s\x00"
_VARINT, _FIXED64, _BYTES, _FIXED32 = 0, 1, 2, 5
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_messages = partial(packaged_json, schema.__name__, "messages.json.gz")


def read(body: bytes) -> dict[str, Any]:
    """Decode a protobuf body to a JSON document. Raise ValueError if malformed."""
    if not body.startswith(_MAGIC):
        raise ValueError("the body does not begin as a protobuf message of Kubernetes")
    envelope = dict(_fields(body[len(_MAGIC) :]))
    header = dict(_fields(envelope.get(1, b"")))
    api_version, kind = header.get(1, b"").decode(), header.get(2, b"").decode()
    go_type = schema.type_of(_struct(api_version, kind))
    # A message has every plain field, empty or not; JSON leaves the empty ones out.
    document = encode(_message(envelope.get(2, b""), go_type.key), go_type)
    return {"apiVersion": api_version, "kind": kind} | document


def _struct(api_version: str, kind: str) -> str:
    """Return the Go struct of a kind."""
    group, _, version = api_version.rpartition("/")
    name = f"{schema.package_of(group)}/{version}.{kind}"
    return name if name in _messages() else f"meta/v1.{kind}"


def _fields(data: bytes) -> Iterator[tuple[int, Any]]:
    """Yield (field number, integer or bytes) for each field of a message."""
    at = 0
    while at < len(data):
        tag, at = _varint(data, at)
        number, wire = tag >> 3, tag & 7
        if wire == _VARINT:
            value, at = _varint(data, at)
            yield number, value
        elif wire == _BYTES:
            size, at = _varint(data, at)
            if at + size > len(data):
                raise ValueError("a field of a protobuf message ends after the message")
            yield number, data[at : at + size]
            at += size
        elif wire in (_FIXED64, _FIXED32):
            size = 8 if wire == _FIXED64 else 4
            yield number, data[at : at + size]
            at += size
        else:
            raise ValueError(f"a protobuf message has a field of wire type {wire}")


def _varint(data: bytes, at: int) -> tuple[int, int]:
    value = shift = 0
    while True:
        if at >= len(data) or shift > 63:
            raise ValueError("a number in a protobuf message does not end")
        byte = data[at]
        at += 1
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value, at
        shift += 7


def _message(data: bytes, name: str) -> dict[str, Any]:
    known = _messages().get(name)
    if known is None:
        raise ValueError(f"{name} has no protobuf message")
    struct = schema.type_of(name)
    found: dict[str, Any] = {}
    for number, raw in _fields(data):
        field = known.get(str(number))
        if field is None:
            continue
        label, kind, how = field
        if how == "map":
            entry = dict(_fields(raw))
            found.setdefault(label, {})[entry.get(1, b"").decode()] = _value(entry.get(2, b""), kind)
        elif how == "repeated":
            found.setdefault(label, []).append(_value(raw, kind))
        elif struct.nature == STRUCT and label not in struct.fields:
            found |= _value(raw, kind)  # an embedded struct, whose fields stand among the others in JSON
        else:
            found[label] = _value(raw, kind)
    return found


def _value(raw: Any, kind: str) -> Any:
    if kind in ("string", "bytes"):
        return raw.decode() if kind == "string" else b64encode(raw).decode()
    if kind == "bool":
        return bool(raw)
    if kind in ("int32", "int64"):
        number = raw if isinstance(raw, int) else 0
        return number - 2**64 if number >= 2**63 else number
    special = _SPECIAL.get(kind)
    return _message(raw, kind) if special is None else special(dict(_fields(raw)))


def _time(parts: dict[int, Any], *, micro: bool = False) -> str | None:
    seconds = _value(parts.get(1, 0), "int64")
    if not parts:
        return None
    moment = _EPOCH + timedelta(seconds=seconds, microseconds=parts.get(2, 0) // 1000)
    return format_timestamp(moment, micro=micro)


def _int_or_string(parts: dict[int, Any]) -> int | str:
    if parts.get(1):
        return str(parts.get(3, b"").decode())
    return int(_value(parts.get(2, 0), "int32"))


_SPECIAL: dict[str, Callable[[dict[int, Any]], Any]] = {
    "Quantity": lambda parts: parts.get(1, b"").decode(),
    "IntOrString": _int_or_string,
    "meta/v1.Time": _time,
    "meta/v1.MicroTime": lambda parts: _time(parts, micro=True),
    "RawExtension": lambda parts: json.loads(parts.get(1) or b"null"),
    "meta/v1.FieldsV1": lambda parts: json.loads(parts.get(1) or b"{}"),
}
