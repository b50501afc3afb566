"""What the api-server answers instead of an object (apimachinery pkg/api/errors)."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ksched.objects.validation.field_errors import FieldErrors


class ApiError(Exception):
    """A refused request: HTTP ``code``, machine-readable ``reason`` and ``message`` as in upstream's Status object.

    ``details`` says which object it is about, and why in parts; ``retry_after``: seconds until it is worth another try.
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
        """Texts of the Warning headers that go with the answer."""
        super().__init__(code, reason, message)

    def __str__(self) -> str:
        return f"{self.reason} ({self.code}): {self.message}"

    @property
    def is_not_found(self) -> bool:
        return self.code == 404

    @property
    def is_temporary(self) -> bool:
        """True when the api-server could not be reached, or could not do it now: the request may help later."""
        return self.code >= 500

    @property
    def is_conflict(self) -> bool:
        """True when the object has moved on: read it again and retry."""
        return self.code == 409 and self.reason == "Conflict"

    @property
    def is_already_exists(self) -> bool:
        return self.code == 409 and self.reason == "AlreadyExists"


Then = Callable[[Any, ApiError | None], object]
"""Called as ``then(result, error)``; exactly one of the two is None."""


def ignore(result: Any, error: Exception | None) -> None:
    """Discard an answer."""


def object_details(resource: str, name: str | None) -> dict[str, Any]:
    """Which object an error is about; ``resource`` is a plural or a kind, with its group if it has one."""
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
    """Refused by the scale subresource."""
    return invalid_value("Scale.autoscaling", name, "spec.replicas", replicas, "must be greater than or equal to 0")


def invalid(kind: str, name: str, violated: FieldErrors) -> ApiError:
    """``kind`` has its group: ``Deployment.apps``."""
    details = object_details(kind, name)
    details["causes"] = [{"reason": e.reason, "message": e.body, "field": e.path} for e in violated.found]
    return ApiError(422, "Invalid", f'{kind} "{name}" is invalid: {violated.text}', details)


def forbidden(resource: str, name: str, why: str) -> ApiError:
    """Refused by an admission plugin."""
    message = f'{resource} "{name}" is forbidden: {why}'
    return ApiError(403, "Forbidden", message, object_details(resource, name))


def bad_request(why: str) -> ApiError:
    return ApiError(400, "BadRequest", why)


def internal(why: str) -> ApiError:
    """An error that upstream passes on as it is."""
    return ApiError(500, "", why)


def gone(asked: int, oldest: int) -> ApiError:
    return ApiError(410, "Expired", f"too old resource version: {asked} ({oldest})")
