"""Parsing of request bodies, and checks of their declared type against the resource."""

from __future__ import annotations

import json
from typing import Any

import yaml

from ksched.cluster.apiserver.errors import ApiError, bad_request
from ksched.common.documents import yaml_dialect
from ksched.serve.codecs import protobuf
from ksched.serve.codecs.decoding import Decoded, GoError, decode, go_kind, parse_json
from ksched.serve.codecs.go_text import syntax_error
from ksched.serve.codecs.protobuf import PROTOBUF
from ksched.serve.messages import JSON, Request
from ksched.serve.registry.resources import Served
from ksched.serve.schema import ANY, STRUCT, Type, package_of, type_of

YAML = "application/yaml"
_ACCEPTED = f"{JSON}, {YAML}, {PROTOBUF}"
_SHOWN_BYTES = 30
_SCHEME = "pkg/api/legacyscheme/scheme.go:30"
_HEADER = 'struct { APIVersion string "json:\\"apiVersion,omitempty\\""; Kind string "json:\\"kind,omitempty\\"" }'
_OPTIONS = "DeleteOptions"
"""The only body that is not a resource. Upstream decodes it with a separate scheme and shorter errors."""
_OPTIONS_SCHEME = "k8s.io/apimachinery/pkg/apis/meta/internalversion/scheme/register.go:27"


def parse(body: bytes, wanted: str) -> dict[str, Any]:
    """Parse a JSON body that should hold an object of kind ``wanted``."""
    try:
        found = parse_json(body)
    except json.JSONDecodeError as error:
        raise _unreadable(wanted, syntax_error(error), body) from None
    except (ValueError, RecursionError) as error:
        raise _unreadable(wanted, str(error), body) from None
    return _checked(found, wanted, body)


def _checked(found: Any, wanted: str, body: bytes) -> dict[str, Any]:
    """Check that a parsed body can be an object, and return it."""
    if found is None:
        return {}
    if not isinstance(found, dict):
        raise _unreadable(wanted, f"json: cannot unmarshal {go_kind(found)} into Go value of type {_HEADER}", body)
    for name in ("apiVersion", "kind"):
        declared = found.get(name)
        if declared is not None and not isinstance(declared, str):
            message = f"json: cannot unmarshal {go_kind(declared)} into Go struct field .{name} of type string"
            raise _unreadable(wanted, message, body)
    if (found.get("apiVersion") or "").count("/") > 1:
        raise _unrecognized(wanted, f"unexpected GroupVersion string: {found['apiVersion']}", body)
    return found


def read_body(request: Request, wanted: str) -> dict[str, Any]:
    """Parse a JSON, YAML or protobuf request body."""
    content_type = request.headers.get("content-type", JSON).partition(";")[0]
    if content_type in (JSON, ""):
        return parse(request.body, wanted)
    if content_type == YAML:
        try:
            found = next((data for data, _ in yaml_dialect.load(request.body.decode())), None)
        except (yaml.YAMLError, ValueError) as error:
            raise _unrecognized(wanted, f"yaml: {_format_yaml_error(error)}", request.body) from None
        return _checked(found, wanted, request.body)
    if content_type == PROTOBUF:
        try:
            return protobuf.read(request.body)
        except ValueError as error:
            raise bad_request(f"unable to decode the body: {error}") from None
    message = f"the body of the request was in an unknown format - accepted media types include: {_ACCEPTED}"
    raise ApiError(415, "UnsupportedMediaType", message)


def read_as(
    request: Request, kind: str, api_version: str, go_type: Type, validation: str
) -> tuple[dict[str, Any], list[str]]:
    """Parse a request body and decode it with :func:`decode_as`."""
    return decode_as(read_body(request, kind), kind, api_version, go_type, validation)


def decode_as(
    document: dict[str, Any], kind: str, api_version: str, go_type: Type, validation: str
) -> tuple[dict[str, Any], list[str]]:
    """Return the stored form of a document and warnings. ``validation`` of unknown fields: Ignore, Warn or Strict."""
    body_kind = _declared_type(document, "kind", kind)
    body_version = _declared_type(document, "apiVersion", api_version)
    refused = f'{body_kind} in version "{body_version.rpartition("/")[2]}" cannot be handled as a {kind}: '
    if (body_kind, body_version) != (kind, api_version):
        _refuse_type(body_kind, body_version, kind, api_version, refused)
    if go_type.nature == ANY:
        go_type, whole = type_of("meta/v1.PartialObjectMetadata"), document
        document = {"metadata": document.get("metadata")}
    else:
        whole = {}
    try:
        value, strict_errors = decode(document, go_type)
    except GoError as error:
        raise bad_request(f"{refused}{error}") from None
    if strict_errors and validation == "Strict":
        raise bad_request(f"{refused}strict decoding error: {', '.join(strict_errors)}")
    return whole | value, [] if validation == "Ignore" else strict_errors


def _declared_type(document: dict[str, Any], name: str, default: str) -> str:
    """Return the declared kind or apiVersion. A non-string value is left for decoding to reject."""
    declared = document.get(name)
    return declared if declared and isinstance(declared, str) else default


def _refuse_type(body_kind: str, body_version: str, kind: str, api_version: str, refused: str) -> None:
    """Raise the error for a body of another type than the resource's."""
    if kind == _OPTIONS:
        raise bad_request(unregistered(body_kind, body_version, _OPTIONS_SCHEME))
    if not _is_registered(body_kind, body_version):
        raise bad_request(refused + unregistered(body_kind, body_version))
    if body_kind != kind:
        version, internal = body_version.rpartition("/")[2], package_of(api_version.rpartition("/")[0])
        raise bad_request(f"{refused}converting ({version}.{body_kind}) to ({internal}.{kind}): unknown conversion")
    raise bad_request(
        f"the API version in the data ({body_version}) does not match the expected API version ({api_version})"
    )


def unregistered(kind: str, api_version: str, scheme: str = _SCHEME) -> str:
    """Return upstream's message for a type that is missing from a scheme."""
    return f'no kind "{kind}" is registered for version "{api_version}" in scheme "{scheme}"'


def _is_registered(kind: str, api_version: str) -> bool:
    """Return whether there is a Go type for objects of this kind."""
    group, _, version = api_version.rpartition("/")
    go_type = type_of(f"{package_of(group)}/{version}.{kind}")
    return go_type.nature == STRUCT and "metadata" in go_type.fields


def _format_yaml_error(error: Exception) -> str:
    """Format a YAML error like go-yaml: scanner errors count lines from 1, others from 0."""
    if not isinstance(error, yaml.MarkedYAMLError):
        return str(error)
    marks = [mark.line for mark in (error.context_mark, error.problem_mark) if mark is not None and mark.line]
    if not marks:
        return str(error.problem)
    return f"line {marks[0] + isinstance(error, yaml.scanner.ScannerError)}: {error.problem}"


def _unreadable(wanted: str, message: str, body: bytes) -> ApiError:
    return _unrecognized(wanted, f"couldn't get version/kind; json parse error: {message}", body)


def _unrecognized(wanted: str, why: str, body: bytes) -> ApiError:
    if wanted == _OPTIONS:
        return bad_request(why)
    beginning = body[:_SHOWN_BYTES]
    shown = beginning.decode("utf-8", "replace") if body[:1] == b"{" else beginning.hex()
    more = " ..." if len(body) > _SHOWN_BYTES else ""
    return bad_request(
        f"the object provided is unrecognized (must be of type {wanted}): {why} ({shown or '<empty>'}{more})"
    )


def read_object(document: dict[str, Any], served: Served) -> Decoded:
    """Decode an object of this resource, or raise GoError. Only the metadata of a custom resource is typed."""
    if served.go_type.nature != ANY:
        return decode(document, served.go_type)
    resource = served.resource
    metadata = document.get("metadata")
    if metadata is not None and not isinstance(metadata, dict):
        raise GoError("metadata: Invalid value: must be an object")
    found = decode(metadata or {}, type_of("meta/v1.ObjectMeta"))
    known = {"kind": resource.kind, "apiVersion": resource.api_version, "metadata": found.value}
    return Decoded(document | known, [error.replace('"', '"metadata.', 1) for error in found.strict_errors])
