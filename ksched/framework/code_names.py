"""Find the names that a plugin's code mentions, which tell its own helpers from hooks."""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from functools import cached_property
from types import CodeType, FunctionType
from typing import Any


def mentioned_names(cls: type, *, outside: str = "") -> set[str]:
    """Collect the names in a class's methods and properties, and in the functions of their module that they use.

    Methods with the name ``outside`` are skipped.
    """
    members = [value for base in cls.__mro__ for name, value in vars(base).items() if name != outside]
    names: set[str] = set()
    visited = set()
    while members:
        function = _function_of(members.pop())
        if function is None or function in visited:
            continue
        visited.add(function)
        for name in _names_in(function.__code__):
            names.add(name)
            used = function.__globals__.get(name)
            if isinstance(used, FunctionType) and used.__module__ == function.__module__:
                members.append(used)
    return names


def _function_of(attribute: Any) -> FunctionType | None:
    """Return the function of a method or property, inside any decorators."""
    if isinstance(attribute, property):
        attribute = attribute.fget
    elif isinstance(attribute, cached_property):
        attribute = attribute.func
    if not inspect.isroutine(attribute):
        return None
    function = inspect.unwrap(attribute)
    return function if isinstance(function, FunctionType) else None


def _names_in(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _names_in(constant)
