"""Patches of a document, read once and applied to each revision in turn (apiserver pkg/endpoints/handlers/patch.go)."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

from ksched.cluster.apiserver import errors
from ksched.cluster.apiserver.errors import ApiError, bad_request
from ksched.serve.codecs.bodies import read_object, unregistered
from ksched.serve.codecs.decoding import Decoded, Duplicates, GoError, conversion_error, decode, parse_json
from ksched.serve.codecs.go_text import shown, syntax_error
from ksched.serve.messages import Request, too_large
from ksched.serve.patch import json_patch, strategic_merge
from ksched.serve.registry.resources import Served
from ksched.serve.schema import ANY, Type, type_of

JSON_PATCH = "application/json-patch+json"
MERGE_PATCH = "application/merge-patch+json"
STRATEGIC_PATCH = "application/strategic-merge-patch+json"
APPLY_PATCH = "application/apply-patch+yaml"

_FORMS = {
    JSON_PATCH: type_of("[]handlers.jsonPatchOp"),
    MERGE_PATCH: type_of("map[string]interface {}"),
    STRATEGIC_PATCH: type_of("map[string]interface {}"),
}
_MAX_OPERATIONS = 10_000


def form_of(request: Request, go_type: Type, *, is_custom: bool = True) -> str:
    """Return the patch type of a request, or raise ApiError 415."""
    given = request.headers.get("content-type", "").partition(";")[0]
    if given == STRATEGIC_PATCH and go_type.nature == ANY and not is_custom:
        return MERGE_PATCH  # a CustomResourceDefinition, in whose spec no list has a merge key
    # Strategic patches need to know the type, which custom resources do not have.
    known = [form for form in (*_FORMS, APPLY_PATCH) if form != STRATEGIC_PATCH or go_type.nature != ANY]
    if given in known:
        return given
    message = "the body of the request was in an unknown format - accepted media types include: "
    raise ApiError(415, "UnsupportedMediaType", message + ", ".join(known))


class Patch:
    """A JSON, merge or strategic merge patch."""

    def __init__(self, body: bytes, form: str) -> None:
        """Parse the patch, or raise ApiError 400."""
        self._form = form
        try:
            given = parse_json(body)
            self.value, self._strict_errors = decode(given, _FORMS[form])
        except json.JSONDecodeError as error:
            raise self._unreadable(syntax_error(error)) from None
        except GoError as error:
            raise self._unreadable(str(error)) from None
        if form != JSON_PATCH:
            self._strict_errors = [f'duplicate field "{path}"' for path in _duplicates(given, "")]
            return
        self._strict_errors = [f"json patch {error}" for error in self._strict_errors]
        operations = len(self.value or ())
        if operations > _MAX_OPERATIONS:
            most = f"The allowed maximum operations in a JSON patch is {_MAX_OPERATIONS}, got {operations}"
            raise too_large(most)

    def _unreadable(self, why: str) -> ApiError:
        return bad_request(why if self._form == STRATEGIC_PATCH else f"error decoding patch: {why}")

    def apply(self, document: dict[str, Any], go_type: Type) -> Any:
        """Return a patched copy of a value of ``go_type``, without mutating the inputs."""
        if self._form == MERGE_PATCH:
            if self.value is None:
                raise bad_request("Invalid JSON Patch")
            return merge(document, self.value)
        try:
            if self._form == STRATEGIC_PATCH:
                return strategic_merge.merge(document, self.value or {}, go_type)
            return json_patch.apply(document, self.value or [])
        except json_patch.PatchFailed:
            why = "the server rejected our request due to an error in our request"
            raise ApiError(422, "Invalid", why, {}) from None

    def applied(self, document: dict[str, Any], served: Served, validation: str) -> tuple[dict[str, Any], list[str]]:
        """Return the patched object in stored form, and warnings."""
        found = self.apply(document, served.go_type)
        try:
            value, unknown = _read(found, served)
        except GoError as error:
            # Strategic patches are converted without going through JSON.
            why = conversion_error(found, served.go_type) if self._form == STRATEGIC_PATCH else None
            raise self._invalid(found, why or str(error)) from None
        strict_errors = self._strict_errors + (sorted(unknown) if self._form == STRATEGIC_PATCH else unknown)
        if strict_errors and validation == "Strict":
            raise self._invalid(found, f"strict decoding error: {', '.join(strict_errors)}")
        return value, [] if validation == "Ignore" else strict_errors

    def _invalid(self, found: Any, why: str) -> ApiError:
        text = shown(self.value) if self._form == STRATEGIC_PATCH else json.dumps(found, separators=(",", ":"))
        return errors.invalid_value("", "", "patch", text, why)


def _duplicates(value: Any, path: str) -> Iterator[str]:
    """Yield the paths of repeated keys."""
    if isinstance(value, dict):
        for key, item in value.items():
            yield from _duplicates(item, f"{path}.{key}" if path else key)
        if isinstance(value, Duplicates):
            yield from (f"{path}.{key}" if path else key for key in value.twice)
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from _duplicates(item, f"{path}[{index}]")


def _read(document: Any, served: Served) -> Decoded:
    resource = served.resource
    if not isinstance(document, dict):
        raise GoError(f"couldn't get version/kind; json parse error: {shown(document)}")
    kind, version = document.get("kind") or resource.kind, document.get("apiVersion") or resource.api_version
    if (kind, version) != (resource.kind, resource.api_version):
        raise GoError(unregistered(kind, version))
    return read_object(document, served)


def merge(target: Any, patch: Any) -> Any:
    """Apply a merge patch (RFC 7386)."""
    if not isinstance(patch, dict):
        return patch if isinstance(target, dict) else strategic_merge.without_nulls(patch)
    merged = dict(target) if isinstance(target, dict) else {}
    for key, value in patch.items():
        if value is None:
            merged.pop(key, None)
        else:
            merged[key] = merge(merged.get(key), value)
    return merged
