"""Evaluate filter expressions such as ``user in (ann, bob) and gpus >= 2`` over a table, without ``eval``.

::

    either     = both {"or" both}
    both       = one {"and" one}
    one        = "not" one | "(" either ")" | COLUMN comparison
    comparison = ("=" | "==" | "!=" | "<" | "<=" | ">" | ">=" | "~") VALUE | ["not"] "in" "(" VALUE {"," VALUE} ")"

Strings need quotes only around spaces or operators. ``~`` matches a substring. An unknown value satisfies only ``!=``
and ``not in``.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Mapping
from typing import Any

import numpy as np

from ksched.common.nouns import did_you_mean
from ksched.common.times import parse_duration
from ksched.errors import InputError
from ksched.traces.trace import Array

_TOKEN = re.compile(r"""\s*(?:'([^']*)'|"([^"]*)"|(<=|>=|==|!=|=|<|>|~|\(|\)|\[|\]|,)|([^\s'"()\[\],<>=!~]+))""")
_NUMBER = re.compile(r"([-+]?\d+(?:\.\d+)?(?:e[-+]?\d+)?)\s*([a-z]*)", re.IGNORECASE)
_UNITS = {
    "": 1, "k": 1e3,
    "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40,
    "mb": 1e6, "gb": 1e9, "tb": 1e12,
}  # fmt: skip
_ORDER: dict[str, Callable[[Any, Any], Any]] = {
    "<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge
}  # fmt: skip
_SIGNS = ("(", ")", "[", "]", ",", "=", "==", "!=", "~", *_ORDER)
_DEEPEST = 50
EXAMPLE = "for example user == ann and gpus >= 2"


def holds(text: str, columns: Mapping[str, Any], of: str = "job") -> Array:
    """Return the mask of matching rows. ``columns`` hold numbers, strings or sets of strings."""
    reader = _Reader(text, columns, of)
    result = reader.either()
    if reader.next is not None:
        raise reader.fault("expected 'and', 'or' or the end")
    return result


class _Reader:
    """A recursive-descent parser over (text, is quoted) tokens."""

    def __init__(self, text: str, columns: Mapping[str, Any], of: str) -> None:
        self._columns = columns
        self._of = of
        self._tokens: list[tuple[str, bool]] = []
        self._at = self._depth = 0
        end = 0
        while text[end:].strip():
            found = _TOKEN.match(text, end)
            if found is None:
                raise InputError(f"syntax error at {text[end:].strip()!r}", hint=EXAMPLE)
            single, double, sign, word = found.groups()
            quoted = single if single is not None else double
            self._tokens.append((quoted, True) if quoted is not None else (sign or word, False))
            end = found.end()

    @property
    def next(self) -> str | None:
        """The next token in lower case; None at the end. A quoted token is never an operator or keyword."""
        if self._at == len(self._tokens):
            return None
        text, quoted = self._tokens[self._at]
        return f"'{text}'" if quoted else text.lower()

    def fault(self, expected: str) -> InputError:
        found = "it ends" if self.next is None else f"found {self._tokens[self._at][0]!r}"
        return InputError(f"{expected}, but {found}", hint=EXAMPLE)

    def _take(self, *tokens: str) -> str | None:
        if self.next not in tokens:
            return None
        self._at += 1
        return self._tokens[self._at - 1][0].lower()

    def either(self) -> Array:
        result = self._both()
        while self._take("or"):
            result = result | self._both()
        return result

    def _both(self) -> Array:
        result = self._one()
        while self._take("and"):
            result = result & self._one()
        return result

    def _one(self) -> Array:
        self._depth += 1
        if self._depth > _DEEPEST:
            raise InputError("is nested too deeply")
        if self._take("not"):
            result = ~self._one()
        elif self._take("("):
            result = self.either()
            if not self._take(")"):
                raise self.fault("expected ')'")
        else:
            result = self._comparison()
        self._depth -= 1
        return result

    def _comparison(self) -> Array:
        name = self.next
        if name is None:
            raise self.fault("expected a column")
        if name not in self._columns:
            hint = did_you_mean(name, self._columns, quoted=False) or f"columns: {', '.join(self._columns)}"
            raise InputError(f"{name} is not a {self._of} column", hint=hint)
        self._at += 1
        values = self._columns[name]
        negated = self._take("not") is not None
        if self._take("in"):
            bracket = self._take("(", "[")
            result = self._equal(name, values)
            while bracket and self._take(","):
                result = result | self._equal(name, values)
            if bracket and not self._take(")", "]"):
                raise self.fault("expected ',' or ')'")
            return ~result if negated else result
        sign = None if negated else self._take("=", "==", "!=", "~", *_ORDER)
        if sign is None:
            raise self.fault(f"expected a comparison after {name}")
        if sign in _ORDER:
            return self._ordered(name, values, sign)
        if sign == "~":
            part = self._value().casefold()
            return _any(values, lambda text: part in text)
        result = self._equal(name, values)
        return ~result if sign == "!=" else result

    def _ordered(self, name: str, values: Array, sign: str) -> Array:
        if values.dtype == object:
            raise InputError(f"{name} is a string: it can be compared with =, !=, ~ and in")
        with np.errstate(invalid="ignore"):
            return np.asarray(_ORDER[sign](values, self._number(name)))

    def _equal(self, name: str, values: Array) -> Array:
        if values.dtype != object:
            return np.asarray(values == self._number(name))
        wanted = self._value().casefold()
        return _any(values, lambda text: text == wanted)

    def _value(self) -> str:
        if self.next is None or self.next in _SIGNS:
            raise self.fault("expected a value")
        self._at += 1
        return self._tokens[self._at - 1][0]

    def _number(self, name: str) -> float:
        text = self._value()
        found = _NUMBER.fullmatch(text.strip())
        if found is not None and found[2].lower() in _UNITS:
            return float(found[1]) * _UNITS[found[2].lower()]
        try:
            return parse_duration(text.removeprefix("-")) / (-1e9 if text.startswith("-") else 1e9)
        except ValueError:
            raise InputError(f"{name} is a number, {text!r} is not", hint="for example 16, 2h or 64GiB") from None


def _any(values: Array, test: Callable[[str], bool]) -> Array:
    """Mark the cells (a string, a set of strings or None) with a string that passes ``test``, ignoring case."""
    passed: dict[Any, bool] = {None: False}
    for value in values:
        if value not in passed:
            passed[value] = any(test(text.casefold()) for text in ((value,) if isinstance(value, str) else value))
    return np.fromiter((passed[value] for value in values), np.bool_, len(values))
