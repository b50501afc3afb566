"""The api-server's errors (apimachinery pkg/api/errors)."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ksched.objects.validation.field_errors import FieldErrors


class ApiError(Exception):
    """A rejected request, with the HTTP ``code``, ``reason`` and ``message`` of upstream's Status object.

    ``details`` identifies the object and lists the causes. ``retry_after`` is the number of seconds to wait before a
    retry.
    """

    def __init__(
        self,
        code: int,
        reason: str,
        message: str,
        details: dict[str, Any] | None = None,
        retry_after: int | None = None,
    ) -> None:
        self.code = code
        self.reason = reason
        self.message = message
        self.details = details
        self.retry_after = retry_after
        self.warnings: list[str] = []
        """The texts of the response's Warning headers."""
        super().__init__(code, reason, message)

    def __str__(self) -> str:
        return f"{self.reason} ({self.code}): {self.message}"

    @property
    def is_not_found(self) -> bool:
        return self.code == 404

    @property
    def is_temporary(self) -> bool:
        """Whether the api-server was unreachable or unavailable, so that a retry may succeed."""
        return self.code >= 500

    @property
    def is_conflict(self) -> bool:
        """Whether the object has changed since it was read: read it again and retry."""
        return self.code == 409 and self.reason == "Conflict"

    @property
    def is_already_exists(self) -> bool:
        return self.code == 409 and self.reason == "AlreadyExists"


Then = Callable[[Any, ApiError | None], object]
"""Called as ``then(result, error)``; exactly one of the two is None."""


def ignore(result: Any, error: Exception | None) -> None:
    """Discard an answer."""


def object_details(resource: str, name: str | None) -> dict[str, Any]:
    """Identify the object of an error; ``resource`` is a plural or a kind, with its group if it has one."""
    kind, _, group = resource.partition(".")
    details = {"name": name, "group": group, "kind": kind}
    return {key: value for key, value in details.items() if value}


def not_found(resource: str, name: str) -> ApiError:
    return ApiError(404, "NotFound", f'{resource} "{name}" not found', object_details(resource, name))


def no_subresource(resource: str, subresource: str) -> ApiError:
    return ApiError(404, "NotFound", f"{resource} has no subresource {subresource}", {})


def already_exists(resource: str, name: str, *, being_deleted: bool = False) -> ApiError:
    before = "object is being deleted: " if being_deleted else ""
    message = f'{before}{resource} "{name}" already exists'
    return ApiError(409, "AlreadyExists", message, object_details(resource, name))


def conflict(resource: str, name: str, why: str) -> ApiError:
    message = f'Operation cannot be fulfilled on {resource} "{name}": {why}'
    return ApiError(409, "Conflict", message, object_details(resource, name))


def modified(resource: str, name: str) -> ApiError:
    return conflict(
        resource,
        name,
        "the object has been modified; please apply your changes to the latest version and try again",
    )


def invalid_value(kind: str, name: str, path: str, value: object, why: str) -> ApiError:
    """Like :func:`invalid`, for a single field."""
    violated = FieldErrors()
    violated.invalid(path, value, why)
    return invalid(kind, name, violated)


def negative_replicas(name: str, replicas: int) -> ApiError:
    """Build the scale subresource's error for a negative number of replicas."""
    return invalid_value("Scale.autoscaling", name, "spec.replicas", replicas, "must be greater than or equal to 0")


def invalid(kind: str, name: str, violated: FieldErrors) -> ApiError:
    """Build the 422 error for an invalid object. ``kind`` includes its group: ``Deployment.apps``."""
    details = object_details(kind, name)
    details["causes"] = [{"reason": e.reason, "message": e.body, "field": e.path} for e in violated.found]
    return ApiError(422, "Invalid", f'{kind} "{name}" is invalid: {violated.text}', details)


def forbidden(resource: str, name: str, why: str) -> ApiError:
    """Build the 403 error of an admission plugin."""
    message = f'{resource} "{name}" is forbidden: {why}'
    return ApiError(403, "Forbidden", message, object_details(resource, name))


def bad_request(why: str) -> ApiError:
    return ApiError(400, "BadRequest", why)


def internal(why: str) -> ApiError:
    """Build the error for a failure that upstream passes on without classifying it."""
    return ApiError(500, "", why)


def gone(asked: int, oldest: int) -> ApiError:
    return ApiError(410, "Expired", f"too old resource version: {asked} ({oldest})")
