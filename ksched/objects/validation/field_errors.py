"""Collects violated rules, in the form of apimachinery's field.Error."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable
from typing import NamedTuple

from ksched.errors import InputError
from ksched.objects.machinery.base import KubeModel, jsonable
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.validation import names

_SHOWN = 10
_LONGEST = 400
"""Messages and letters of a message that an error of a file shows."""


class FieldError(NamedTuple):
    """One violated rule: ``reason`` is the machine's word for it, ``body`` what a person reads after the path."""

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
        """Something is missing."""
        self._add(path, "FieldValueRequired", "Required value", detail)

    def invalid(self, path: str, value: object, problems: str | Iterable[str]) -> None:
        """A value breaks a rule, or several."""
        for detail in (problems,) if isinstance(problems, str) else problems:
            self._add(path, "FieldValueInvalid", f"Invalid value: {shown(value)}", detail)

    def unsupported(self, path: str, value: object, supported: Iterable[str]) -> None:
        """A value is none of a fixed set."""
        values = ", ".join(f'"{name}"' for name in supported)
        self._add(path, "FieldValueNotSupported", f"Unsupported value: {shown(value)}", f"supported values: {values}")

    def duplicate(self, path: str, value: object, detail: str = "") -> None:
        """A value that must be unique stands twice."""
        self._add(path, "FieldValueDuplicate", f"Duplicate value: {shown(value)}", detail)

    def forbidden(self, path: str, detail: str) -> None:
        """A field must not be set here."""
        self._add(path, "FieldValueForbidden", "Forbidden", detail)

    def not_found(self, path: str, value: object, detail: str = "") -> None:
        """A reference leads nowhere."""
        self._add(path, "FieldValueNotFound", f"Not found: {shown(value)}", detail)

    def too_long(self, path: str, most: int) -> None:
        """A value has more bytes than allowed; it is not repeated."""
        self._add(path, "FieldValueTooLong", "Too long", f"may not be more than {most} bytes")

    def too_many(self, path: str, count: int, most: int) -> None:
        """A list has more entries than allowed."""
        body = f"Too many: {count}: must have at most {most} item{'' if most == 1 else 's'}"
        self._add(path, "FieldValueTooMany", body)

    def one_of(self, path: str, value: str | None, supported: Collection[str]) -> None:
        """Unsupported unless ``value`` is absent or one of ``supported``."""
        if value is not None and value not in supported:
            self.unsupported(path, value, supported)

    def at_least(self, path: str, value: int | None, minimum: int) -> None:
        """Invalid unless ``value`` is absent or at least ``minimum``; an int32 or int64 field never exceeds int64."""
        if value is not None and not minimum <= value < 2**63:
            self.invalid(path, value, f"must be greater than or equal to {minimum}" if value < minimum else "too large")

    def within(self, path: str, value: int | None, low: int, high: int) -> None:
        """Invalid unless ``value`` is absent or within ``low`` and ``high``."""
        if value is not None and not low <= value <= high:
            self.invalid(path, value, f"must be between {low} and {high}, inclusive")

    def number_or_percent(self, path: str, value: int | str | None) -> None:
        """Invalid unless ``value`` is absent, a number not below 0, or a percentage."""
        if isinstance(value, str):
            if (problems := names.percentage(value)) is not None:
                self.invalid(path, value, problems)
        else:
            self.at_least(path, value, 0)

    def at_most_all(self, path: str, value: int | str | None) -> None:
        """Invalid if ``value`` is a percentage of more than 100."""
        if isinstance(value, str) and names.percentage(value) is None and int(value[:-1]) > 100:
            self.invalid(path, value, "must not be greater than 100%")

    def as_input_error(self, title: str) -> InputError:
        """One error naming the object and everything wrong with it."""
        messages = self.messages
        parts = [message if len(message) <= _LONGEST else f"{message[:_LONGEST]}..." for message in messages[:_SHOWN]]
        if len(messages) > _SHOWN:
            parts.append(f"and {len(messages) - _SHOWN} more")
        text = parts[0] if len(parts) == 1 else f"[{', '.join(parts)}]"
        return InputError(f"{title} is invalid: {text}")


def shown(value: object) -> str:
    """A value as upstream's messages show it: text in quotes, structures as JSON, a list without items as null."""
    if value == ():
        return "null"
    if isinstance(value, Quantity):
        return f'"{value}"'
    value = value.to_dict() if isinstance(value, KubeModel) else value
    text = json.dumps(jsonable(value), ensure_ascii=False, separators=(",", ":"))
    return text if isinstance(value, str) else text.translate(_ESCAPED)


_ESCAPED = str.maketrans({"<": "\\u003c", ">": "\\u003e", "&": "\\u0026"})
"""What Go's JSON writes for letters that mean something in HTML."""
