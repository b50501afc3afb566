"""Label selectors as text: ``tier in (web, api),!canary,rank>3`` (apimachinery pkg/labels)."""

from __future__ import annotations

import re

from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors

_TOKEN = re.compile(r"==|!=|[=!(),<>]|[^\s=!(),<>]+")
_OPERATORS = {"in": "In", "notin": "NotIn", "=": "In", "==": "In", "!=": "NotIn", ">": "Gt", "<": "Lt"}
_END = ""

Requirement = tuple[str, str, list[str]]
"""Key, operator and values, as in a NodeSelectorRequirement."""


def parse_selector(text: str) -> list[Requirement]:
    """Parse a label selector, or raise ValueError with upstream's message."""
    return _Parser(text).requirements()


class _Parser:
    def __init__(self, text: str) -> None:
        self._tokens: list[str] = [*_TOKEN.findall(text), _END]
        self._at = 0

    def requirements(self) -> list[Requirement]:
        found: list[Requirement] = []
        while True:
            token = self._peek()
            if token == _END:
                return found
            if not (_is_name(token) or token == "!"):
                raise _unexpected(token, "!, identifier, or 'end of string'")
            found.append(self._requirement())
            after = self._next()
            if after == _END:
                return found
            if after != ",":
                raise _unexpected(after, "',' or 'end of string'")
            if not (_is_name(self._peek()) or self._peek() == "!"):
                raise _unexpected(self._peek(), "identifier after ','")

    def _requirement(self) -> Requirement:
        absent = self._peek() == "!"
        if absent:
            self._next()
        key = self._next()
        if not _is_name(key):
            raise _unparsed(f"found '{key}', expected: identifier")
        if (problems := names.qualified_name(key)) is not None:
            raise _invalid("<nil>", key, *problems)
        if absent:
            return key, "DoesNotExist", []
        if self._peek() in (_END, ","):
            return key, "Exists", []
        token = self._next()
        operator = _OPERATORS.get(token)
        if operator is None:
            raise _unparsed(f"found '{token}', expected: in, notin, =, ==, !=, gt, lt")
        values = self._values() if token in ("in", "notin") else [self._value()]
        if operator in ("Gt", "Lt"):
            if not re.fullmatch(r"[+-]?\d+", values[0]):
                raise _invalid("values[0]", values[0], "for 'Gt', 'Lt' operators, the value must be an integer")
            return key, operator, values
        for index, value in enumerate(values):
            if (problems := names.label_value(value)) is not None:
                raise _invalid(f"values[{index}][{key}]", value, *problems)
        return key, operator, values

    def _value(self) -> str:
        """Parse a value, which may be empty."""
        return self._next() if self._peek() not in (_END, ",") else ""

    def _values(self) -> list[str]:
        if (token := self._next()) != "(":
            raise _unparsed(f"found '{token}' expected: '('")
        values = []
        while True:
            token = self._peek()
            if token in (",", ")"):
                values.append("")
            elif _is_name(token):
                values.append(self._next())
            else:
                raise _unparsed(f"found '{token}', expected: ',', ')' or identifier")
            token = self._next()
            if token == ")":
                return values
            if token != ",":
                raise _unparsed(f"found '{token}', expected: ',' or ')'")

    def _peek(self) -> str:
        return self._tokens[self._at]

    def _next(self) -> str:
        token = self._tokens[self._at]
        self._at = min(self._at + 1, len(self._tokens) - 1)
        return token


def _is_name(token: str) -> bool:
    return token != _END and token[0] not in "=!(),<>"


def _unexpected(token: str, expected: str) -> ValueError:
    return ValueError(f"found '{token}', expected: {expected}")


def _unparsed(why: str) -> ValueError:
    return ValueError(f"unable to parse requirement: {why}")


def _invalid(path: str, value: str, *problems: str) -> ValueError:
    errors = FieldErrors()
    errors.invalid(path, value, "; ".join(problems))
    return _unparsed(errors.text)
