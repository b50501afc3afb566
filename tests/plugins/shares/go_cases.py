"""Read the table of cases of a Go test function, as far as it consists of literals and chains of builder calls.

A struct or map literal becomes a dict, a slice a list, and ``package.Make(a).Option(b)`` a :class:`Chain`.
"""

from __future__ import annotations

import re

_TOKEN = re.compile(r'//[^\n]*|"(?:\\.|[^"\\])*"|`[^`]*`|\w+|:=|\S')


class Chain(tuple):
    """Pairs of a name and its arguments; None for a name that is not called."""

    @property
    def name(self):
        """The last name, as of the constant ``corev1.ResourceCPU``."""
        return self[-1][0]

    def calls(self, name):
        return [arguments for called, arguments in self if called == name and arguments is not None]

    def first(self, name, default=None):
        """Return the first argument of the last call of ``name``."""
        return found[-1][0] if (found := self.calls(name)) else default


class _Parser:
    def __init__(self, text):
        self._tokens = [token for token in _TOKEN.findall(text) if not token.startswith("//")]
        self._at, self._variables = 0, {}

    def cases(self):
        """Evaluate the leading assignments, up to that of ``cases``."""
        while "cases" not in self._variables:
            name = self._next()
            assert self._accept(":="), f"expected an assignment to {name}"
            self._variables[name] = self._expression()
        return self._variables

    def _next(self):
        self._at += 1
        return self._tokens[self._at - 1]

    def _accept(self, token):
        return self._tokens[self._at] == token and self._next()

    def _expression(self):
        while self._accept("*") or self._accept("&"):
            pass
        if self._accept("-"):
            value = self._expression()
            return -value if isinstance(value, int) else Chain([("-", [value])])
        if self._tokens[self._at] in ("[", "map"):
            while self._tokens[self._at] != "{":
                self._next()
        token = self._next()
        if token == "{":
            return self._literal()
        if token[0] in '"`':
            return token[1:-1]
        if token.isdecimal():
            return int(token)
        value = self._variables.get(token, Chain([(token, None)]))
        while isinstance(value, Chain):
            if self._accept("."):
                value = Chain([*value, (self._next(), None)])
            elif self._accept("("):
                value = Chain([*value[:-1], (value.name, [one for _, one in self._items(")")])])
            elif self._accept("{"):
                return self._literal()
            else:
                break
        return value

    def _literal(self):
        items = self._items("}")
        return dict(items) if items and items[0][0] is not None else [value for _, value in items]

    def _items(self, end):
        items = []
        while not self._accept(end):
            key = None
            if self._tokens[self._at].isidentifier() and self._tokens[self._at + 1] == ":":  # a field, not a variable
                key, _ = self._next(), self._next()
            value = self._expression()
            if self._accept(":"):
                key, value = value.name if isinstance(value, Chain) else value, self._expression()
            items.append((key, value))
            self._accept(",")
        return items


def variables_of(source, function):
    """Return the variables that a test function assigns first, ending with ``cases``."""
    return _Parser(source.partition(f"func {function}(t *testing.T) {{")[2]).cases()
