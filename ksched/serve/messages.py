"""Transport-independent requests and responses."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.clock import Clock

JSON = "application/json"


class Request(NamedTuple):
    """An HTTP request. Header names are in lower case."""

    method: str
    path: str
    query: Mapping[str, list[str]] = {}
    headers: Mapping[str, str] = {}
    body: bytes = b""
    clock: Clock | None = None
    """The cluster clock, used for ages in tables."""

    def option(self, name: str) -> str | None:
        """Return the first value of a query parameter, None if it is not there."""
        values = self.query.get(name)
        return values[0] if values else None

    @property
    def accept(self) -> str:
        """The accepted media types, in order of preference."""
        return self.headers.get("accept") or JSON

    @property
    def manager(self) -> str:
        """The field manager: the ``fieldManager`` option, or the client program's name."""
        return self.option("fieldManager") or self.headers.get("user-agent", "").partition("/")[0] or "unknown"


@dataclass
class Response:
    """An HTTP response. ``body`` is JSON unless it is text or bytes; a watch has a ``stream`` instead."""

    status: int
    body: Any = None
    headers: dict[str, str] = field(default_factory=dict)
    warnings: list[str] = field(default_factory=list)
    stream: AsyncIterator[dict[str, Any]] | None = None

    def encoded(self) -> bytes:
        """Serialize the body."""
        if isinstance(self.body, bytes):
            return self.body
        if isinstance(self.body, str):
            return self.body.encode()
        return json_line(self.body)


def json_line(document: Any) -> bytes:
    """Serialize a document as one line of compact JSON."""
    return json.dumps(document, ensure_ascii=False, separators=(",", ":")).encode() + b"\n"


def status(http_status: int, /, **fields: Any) -> dict[str, Any]:
    """Build a Status object."""
    outcome = "Success" if http_status < 400 else "Failure"
    return {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": outcome, **fields}


def failure(error: ApiError) -> Response:
    """Build the response for a rejected request."""
    fields: dict[str, Any] = {"message": error.message}
    if error.reason:
        fields["reason"] = error.reason
    details = error.details
    headers = {}
    if error.retry_after is not None:
        details = (details or {}) | {"retryAfterSeconds": error.retry_after}
        headers["Retry-After"] = str(error.retry_after)
    if details is not None:
        fields["details"] = details
    return Response(error.code, status(error.code, **fields, code=error.code), headers, list(error.warnings))


def too_large(why: str) -> ApiError:
    """Build the error for an oversized body."""
    return ApiError(413, "RequestEntityTooLarge", f"Request entity too large: {why}")


def not_served() -> ApiError:
    """Build the error for an unknown path."""
    return ApiError(404, "NotFound", "the server could not find the requested resource", {})


def wrong_method() -> ApiError:
    """Build the error for an unsupported method."""
    return ApiError(405, "MethodNotAllowed", "the server does not allow this method on the requested resource", {})
