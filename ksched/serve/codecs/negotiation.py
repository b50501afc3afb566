"""Content negotiation: full object, Table or metadata only, as JSON or YAML."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, NamedTuple

from ksched.cluster.apiserver.errors import ApiError, bad_request
from ksched.objects.apis.apps import TEMPLATE_GENERATION
from ksched.serve.codecs.bodies import YAML
from ksched.serve.codecs.encoding import yaml_text
from ksched.serve.messages import JSON, Request, Response
from ksched.serve.registry.resources import Served
from ksched.serve.schema import package_of
from ksched.serve.tables import metadata_only, table

_OFFERED = (
    "application/json, application/yaml, application/vnd.kubernetes.protobuf, application/json;stream=watch, "
    "application/vnd.kubernetes.protobuf;stream=watch"
)
_TABLE = "Table"
_METADATA = "PartialObjectMetadata"
_TRANSFORMS = (_TABLE, _METADATA, f"{_METADATA}List")
_VERSIONS = ("meta.k8s.io/v1", "meta.k8s.io/v1beta1")
_INCLUDED = ("Metadata", "Object", "None")


class _Choice(NamedTuple):
    """An accepted media type. ``transform`` is the kind that the response is converted to, or ""."""

    content_type: str
    transform: str
    api_version: str


class Form:
    """The first supported format that a request accepts. Raises ApiError 406 if there is none."""

    def __init__(self, request: Request) -> None:
        choice = next(_choices(request.accept), None)
        if choice is None:
            raise _not_acceptable(f"406: Not Acceptable\n\nAvailable representations: {_OFFERED}")
        self.content_type, self.transform, self._api_version = choice
        self._include_object = request.option("includeObject") or "Metadata"
        if self.transform == _TABLE and self._include_object not in _INCLUDED:
            raise bad_request(
                "Unable to convert to Table as requested: includeObject: Invalid value: "
                f"\"{self._include_object}\": must be 'Metadata', 'Object', 'None', or empty"
            )
        self._clock = request.clock
        self._with_columns = True

    def response(self, status: int, served: Served, documents: list[Any], metadata: dict[str, Any] | None) -> Response:
        """Build the response. ``metadata`` is the list metadata, or None for a single object."""
        document = self.present(served, documents, metadata)
        if self.content_type == JSON:
            return Response(status, document)
        return Response(status, yaml_text(document), {"Content-Type": YAML})

    def present(self, served: Served, documents: list[Any], metadata: dict[str, Any] | None) -> dict[str, Any]:
        """Convert the documents to the negotiated format."""
        if self.transform:
            documents = [_without_internal_annotations(document) for document in documents]
            make = self._table if self.transform == _TABLE else self._metadata
            return make(served, documents, metadata)
        if metadata is None:
            return dict(documents[0])
        items = [
            {key: part for key, part in document.items() if key not in ("kind", "apiVersion")} for document in documents
        ]
        return {
            "kind": f"{served.resource.kind}List",
            "apiVersion": served.resource.api_version,
            "metadata": metadata,
            "items": items,
        }

    def _table(self, served: Served, documents: list[Any], metadata: dict[str, Any] | None) -> dict[str, Any]:
        assert self._clock is not None
        shown = table(served, documents, metadata, self._include_object, self._clock.timestamp())
        if not self._with_columns:
            shown["columnDefinitions"] = None
        # A watch sends the column definitions only with its first event.
        self._with_columns = False
        return shown | {"apiVersion": self._api_version}

    def _metadata(self, served: Served, documents: list[Any], metadata: dict[str, Any] | None) -> dict[str, Any]:
        wanted = _METADATA if metadata is None else f"{_METADATA}List"
        if self.transform != wanted:
            is_list = "is not a list" if metadata is None else "is a list"
            suffix = "" if metadata is None else "List"
            found = f"*{package_of(served.resource.group)}.{served.resource.kind}{suffix}"
            raise _not_acceptable(f"you requested {self.transform}, but the requested object {is_list} ({found})")
        items = [metadata_only(document) | {"apiVersion": self._api_version} for document in documents]
        if metadata is None:
            return items[0]
        return {"kind": wanted, "apiVersion": self._api_version, "metadata": metadata, "items": items}


def _without_internal_annotations(document: dict[str, Any]) -> dict[str, Any]:
    """Drop annotations for internal fields, which upstream adds only when it encodes the full object."""
    metadata = document["metadata"]
    annotations = metadata.get("annotations") or {}
    if TEMPLATE_GENERATION not in annotations:
        return document
    kept = {name: value for name, value in annotations.items() if name != TEMPLATE_GENERATION}
    others = {name: value for name, value in metadata.items() if name != "annotations"}
    return document | {"metadata": others | ({"annotations": kept} if kept else {})}


def _choices(accept: str) -> Iterator[_Choice]:
    """Yield the supported entries of an Accept header."""
    for clause in accept.split(","):
        media_type, *parameters = (part.strip() for part in clause.split(";"))
        given = dict(part.split("=", 1) for part in parameters if "=" in part)
        if media_type not in (JSON, YAML, "*/*", "application/*"):
            continue
        content_type = YAML if media_type == YAML else JSON
        transform, api_version = given.get("as", ""), f"{given.get('g', '')}/{given.get('v', '')}"
        if not transform or (transform in _TRANSFORMS and api_version in _VERSIONS):
            yield _Choice(content_type, transform, api_version)


def _not_acceptable(message: str) -> ApiError:
    return ApiError(406, "NotAcceptable", message, {})
