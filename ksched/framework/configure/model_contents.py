"""Find the user's classes and functions in a model.

Each run has its own copies of these. So it needs its own copy of the objects that lead to them, and shares the rest.
"""

from __future__ import annotations

import gc
import logging
from collections import defaultdict
from types import FrameType, FunctionType, ModuleType
from typing import Any, NamedTuple

import numpy as np

from ksched.framework.configure.user_code import UserCode

_NUMBERS = frozenset({type(None), bool, int, float, complex})
_NOT_DATA = (type, FunctionType, ModuleType, FrameType, logging.Logger)


class Contents(NamedTuple):
    """The user's classes and functions that a model refers to, and by ``id`` its largest parts that refer to none."""

    definitions: list[Any]
    shared: dict[int, object]


def contents_of(model: object, user_code: UserCode) -> Contents:
    """Search a model."""
    definitions = []
    referrers: dict[int, list[object]] = defaultdict(list, {id(model): []})
    pending = [model]
    while pending:
        obj = pending.pop()
        if _is_definition(obj, user_code):
            definitions.append(obj)
        for part in _parts(obj):
            if gc.is_tracked(part) or type(part) in (dict, tuple, np.ndarray):
                if id(part) not in referrers:
                    pending.append(part)
                referrers[id(part)].append(obj)
    if not definitions:
        return Contents([], {id(model): model})

    holders: dict[int, object] = {}
    pending = list(definitions)
    while pending:
        obj = pending.pop()
        if id(obj) not in holders:
            holders[id(obj)] = obj
            pending += referrers[id(obj)]
    parts = (part for holder in holders.values() for part in _parts(holder))
    shared = {id(part): part for part in parts if id(part) not in holders and not isinstance(part, _NOT_DATA)}
    return Contents(sorted(definitions, key=name_of), shared)


def name_of(definition: Any) -> tuple[str, str]:
    """Return the module and the qualified name of a class or function."""
    return definition.__module__, definition.__qualname__


def _is_definition(obj: Any, user_code: UserCode) -> bool:
    if issubclass(type(obj), type):
        is_users = user_code.defines(obj)
    else:
        is_users = type(obj) is FunctionType and bool(obj.__module__) and obj.__module__ in user_code
    return is_users and "<" not in obj.__qualname__


def _parts(obj: Any) -> list[object]:
    """List what an object refers to: its class, its items, and its attributes in place of their dict."""
    if issubclass(type(obj), _NOT_DATA):
        return []
    if type(obj) is np.ndarray:
        parts = list(obj.flat) if obj.dtype == object else []
    elif type(obj).__dictoffset__ and hasattr(obj, "__dict__"):
        attributes = vars(obj)
        parts = [part for part in gc.get_referents(obj) if part is not attributes]
        parts += attributes.values()
    else:
        parts = gc.get_referents(obj)
    return [part for part in parts if type(part) not in _NUMBERS]
