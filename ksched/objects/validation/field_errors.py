"""Validation errors in the format of apimachinery's field.Error."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Sized
from typing import Final, NamedTuple, TypeVar

from ksched.errors import InputError
from ksched.objects.machinery.base import KubeModel, jsonable
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.validation import names

_T = TypeVar("_T")

IMMUTABLE: Final = "field is immutable"
_SHOWN = 10
_LONGEST = 400
"""Limits on the number and length of messages in an InputError."""


class FieldError(NamedTuple):
    """A validation error with a machine-readable ``reason`` and the message ``body`` that follows the path."""

    path: str
    reason: str
    body: str

    @property
    def message(self) -> str:
        """``spec.replicas: Invalid value: -1: must be greater than or equal to 0``."""
        return f"{self.path}: {self.body}"


class FieldErrors:
    """A list of violated rules, in the order found."""

    __slots__ = ("found",)

    def __init__(self) -> None:
        self.found: list[FieldError] = []

    def __len__(self) -> int:
        return len(self.found)

    @property
    def messages(self) -> tuple[str, ...]:
        """All different messages in the order found."""
        return tuple(dict.fromkeys(error.message for error in self.found))

    @property
    def text(self) -> str:
        """All messages as one, in brackets if there are several."""
        messages = self.messages
        return messages[0] if len(messages) == 1 else f"[{', '.join(messages)}]"

    def _add(self, path: str, reason: str, body: str, detail: str = "") -> None:
        self.found.append(FieldError(path, reason, f"{body}: {detail}" if detail else body))

    def required(self, path: str, detail: str = "") -> None:
        """Report a missing value."""
        self._add(path, "FieldValueRequired", "Required value", detail)

    def invalid(self, path: str, value: object, problems: str | Iterable[str]) -> None:
        """Report one error per problem of a value."""
        for detail in (problems,) if isinstance(problems, str) else problems:
            self._add(path, "FieldValueInvalid", f"Invalid value: {shown(value)}", detail)

    def unsupported(self, path: str, value: object, supported: Iterable[str]) -> None:
        """Report a value outside the supported set."""
        values = ", ".join(f'"{name}"' for name in supported)
        self._add(path, "FieldValueNotSupported", f"Unsupported value: {shown(value)}", f"supported values: {values}")

    def duplicate(self, path: str, value: object, detail: str = "") -> None:
        """Report a repeated value that must be unique."""
        self._add(path, "FieldValueDuplicate", f"Duplicate value: {shown(value)}", detail)

    def forbidden(self, path: str, detail: str) -> None:
        """Report a field that must not be set."""
        self._add(path, "FieldValueForbidden", "Forbidden", detail)

    def not_found(self, path: str, value: object, detail: str = "") -> None:
        """Report a dangling reference."""
        self._add(path, "FieldValueNotFound", f"Not found: {shown(value)}", detail)

    def too_long(self, path: str, most: int) -> None:
        """Report a value that exceeds ``most`` bytes, without quoting it."""
        self._add(path, "FieldValueTooLong", "Too long", f"may not be more than {most} bytes")

    def at_most(self, path: str, items: Sized, most: int) -> bool:
        """Require a list to have at most ``most`` entries, and return whether it has."""
        if len(items) > most:
            body = f"Too many: {len(items)}: must have at most {most} item{'' if most == 1 else 's'}"
            self._add(path, "FieldValueTooMany", body)
        return len(items) <= most

    def present(self, path: str, value: object, detail: str = "") -> None:
        """Require ``value`` to be set and not empty."""
        if not value:
            self.required(path, detail)

    def one_of(self, path: str, value: str | None, supported: Collection[str]) -> None:
        """Require ``value``, if set, to be one of ``supported``."""
        if value is not None and value not in supported:
            self.unsupported(path, value, supported)

    def required_one_of(self, path: str, value: str | None, supported: Collection[str], detail: str = "") -> None:
        """Require ``value`` to be set and one of ``supported``."""
        self.present(path, value, detail)
        self.one_of(path, value or None, supported)

    def unique(self, path: str, value: _T, seen: set[_T]) -> None:
        """Require ``value`` not to be among ``seen``, and add it."""
        if value in seen:
            self.duplicate(path, value)
        seen.add(value)

    def required_unique(self, path: str, name: str | None, seen: set[str]) -> None:
        """Require a name that is not among ``seen``, and add it."""
        if name:
            self.unique(path, name, seen)
        else:
            self.required(path)

    def unchanged(self, path: str, new: object, old: object) -> None:
        """Forbid a change of an immutable field."""
        if new != old:
            self.invalid(path, new, IMMUTABLE)

    def at_least(self, path: str, value: int | None, minimum: int) -> None:
        """Require ``value``, if set, to be at least ``minimum`` and to fit an int64."""
        if value is not None and not minimum <= value < 2**63:
            self.invalid(path, value, f"must be greater than or equal to {minimum}" if value < minimum else "too large")

    def within(self, path: str, value: int | None, low: int, high: int) -> None:
        """Require ``value``, if set, to be between ``low`` and ``high``."""
        if value is not None and not low <= value <= high:
            self.invalid(path, value, f"must be between {low} and {high}, inclusive")

    def number_or_percent(self, path: str, value: int | str | None) -> None:
        """Require ``value``, if set, to be a non-negative number or a percentage."""
        if isinstance(value, str):
            if (problems := names.percentage(value)) is not None:
                self.invalid(path, value, problems)
        else:
            self.at_least(path, value, 0)

    def at_most_all(self, path: str, value: int | str | None) -> None:
        """Reject a percentage above 100."""
        if isinstance(value, str) and names.percentage(value) is None and int(value[:-1]) > 100:
            self.invalid(path, value, "must not be greater than 100%")

    def as_input_error(self, title: str) -> InputError:
        """Combine the errors into one InputError that names the object."""
        messages = self.messages
        parts = [message if len(message) <= _LONGEST else f"{message[:_LONGEST]}..." for message in messages[:_SHOWN]]
        if len(messages) > _SHOWN:
            parts.append(f"and {len(messages) - _SHOWN} more")
        text = parts[0] if len(parts) == 1 else f"[{', '.join(parts)}]"
        return InputError(f"{title} is invalid: {text}")


def shown(value: object) -> str:
    """Format a value like upstream: strings quoted, structures as JSON, an empty list as null."""
    if value == ():
        return "null"
    if isinstance(value, Quantity):
        return f'"{value}"'
    value = value.to_dict() if isinstance(value, KubeModel) else value
    text = json.dumps(jsonable(value), ensure_ascii=False, separators=(",", ":"))
    return text if isinstance(value, str) else text.translate(_ESCAPED)


_ESCAPED = str.maketrans({"<": "\\u003c", ">": "\\u003e", "&": "\\u0026"})
"""The HTML escapes of Go's JSON encoder."""
