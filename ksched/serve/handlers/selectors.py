"""Label selectors as text: ``tier in (web, api),!canary,rank>3`` (apimachinery pkg/labels)."""

from __future__ import annotations

import re
from collections.abc import Mapping

from ksched.cluster.apiserver.errors import ApiError, bad_request
from ksched.cluster.apiserver.selection import LabelTest
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors

_TOKEN = re.compile(r"==|!=|[=!(),<>]|[^\s=!(),<>]+")
_OPERATORS = {"in": "In", "notin": "NotIn", "=": "In", "==": "In", "!=": "NotIn", ">": "Gt", "<": "Lt"}
_END = ""


def parse_labels(text: str) -> LabelTest:
    """Parse a label selector into a predicate, or raise ApiError 400."""
    tests = _Parser(text).requirements()
    return lambda labels: all(test(labels) for test in tests)


class _Parser:
    def __init__(self, text: str) -> None:
        self._tokens: list[str] = [*_TOKEN.findall(text), _END]
        self._at = 0

    def requirements(self) -> list[LabelTest]:
        found: list[LabelTest] = []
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

    def _requirement(self) -> LabelTest:
        absent = self._peek() == "!"
        if absent:
            self._next()
        key = self._next()
        if not _is_name(key):
            raise _unparsed(f"found '{key}', expected: identifier")
        if (problems := names.qualified_name(key)) is not None:
            raise _invalid("<nil>", key, *problems)
        if absent:
            return lambda labels: key not in labels
        if self._peek() in (_END, ","):
            return lambda labels: key in labels
        token = self._next()
        operator = _OPERATORS.get(token)
        if operator is None:
            raise _unparsed(f"found '{token}', expected: in, notin, =, ==, !=, gt, lt")
        values = self._values() if token in ("in", "notin") else [self._value()]
        if operator in ("Gt", "Lt"):
            return _compared(key, operator, values[0])
        for index, value in enumerate(values):
            if (problems := names.label_value(value)) is not None:
                raise _invalid(f"values[{index}][{key}]", value, *problems)
        chosen = frozenset(values)
        if operator == "In":
            return lambda labels: labels.get(key) in chosen
        return lambda labels: labels.get(key) not in chosen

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


def _compared(key: str, operator: str, value: str) -> LabelTest:
    if not re.fullmatch(r"[+-]?\d+", value):
        raise _invalid("values[0]", value, "for 'Gt', 'Lt' operators, the value must be an integer")
    bound = int(value)

    def test(labels: Mapping[str, str]) -> bool:
        text = labels.get(key, "")
        if not re.fullmatch(r"[+-]?\d+", text):
            return False
        return int(text) > bound if operator == "Gt" else int(text) < bound

    return test


def _is_name(token: str) -> bool:
    return token != _END and token[0] not in "=!(),<>"


def _unexpected(token: str, expected: str) -> ApiError:
    return bad_request(f"found '{token}', expected: {expected}")


def _unparsed(why: str) -> ApiError:
    return bad_request(f"unable to parse requirement: {why}")


def _invalid(path: str, value: str, *problems: str) -> ApiError:
    errors = FieldErrors()
    errors.invalid(path, value, "; ".join(problems))
    return _unparsed(errors.text)
