"""Deprecation warnings that point at the user's line, and decorators for deprecated methods and arguments."""

from __future__ import annotations

import sys
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import wraps
from types import FrameType
from typing import Any, TypeVar, cast

_Function = TypeVar("_Function", bound=Callable[..., Any])

PATTERN = r".* is deprecated since ksched \d"
"""Matches these warnings in a warnings filter."""
_OURS = ("ksched", "ksched_plugins")
_INTERMEDIARIES = ("importlib", "_frozen_importlib", "_frozen_importlib_external", "pkgutil", "runpy", "click", "typer")
_is_silenced = ContextVar("is_silenced", default=False)


def _package(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__")).partition(".")[0]


def is_called_by_ksched() -> bool:
    """Return whether the calling function was itself called by ksched or a shipped plugin."""
    return _package(sys._getframe(2)) in _OURS


def warn(old: str, new: str, since: str = "0.4.0") -> None:
    """Warn that ``old`` is replaced by ``new``, at the innermost line outside ksched and the import system."""
    if _is_silenced.get():
        return
    frame = sys._getframe(1)
    while frame.f_back is not None and _package(frame) in _OURS + _INTERMEDIARIES:
        frame = frame.f_back
    warnings.warn_explicit(
        f"{old} is deprecated since ksched {since}; use {new}",
        DeprecationWarning,
        frame.f_code.co_filename,
        frame.f_lineno,
        # Under `python -m` the outermost frame is runpy's, whose warnings Python would hide.
        module="__main__" if frame.f_back is None else frame.f_globals.get("__name__", "<string>"),
        registry=frame.f_globals.setdefault("__warningregistry__", {}),
    )


@contextmanager
def silenced() -> Iterator[None]:
    """Resolve old names without a warning, where an earlier release wrote them and not the user."""
    token = _is_silenced.set(True)
    try:
        yield
    finally:
        _is_silenced.reset(token)


def deprecated(old: str, new: str, since: str = "0.4.0") -> Callable[[_Function], _Function]:
    """Warn in each call of the decorated function."""

    def decorate(function: _Function) -> _Function:
        @wraps(function)
        def call(*args: Any, **kwargs: Any) -> Any:
            warn(old, new, since)
            return function(*args, **kwargs)

        return cast(_Function, call)

    return decorate


def renamed_argument(old: str, new: str) -> Callable[[_Function], _Function]:
    """Let the decorated function accept its argument ``new`` under the released keyword ``old``."""

    def decorate(function: _Function) -> _Function:
        @wraps(function)
        def call(*args: Any, **kwargs: Any) -> Any:
            if old in kwargs and new not in kwargs:
                warn(f"the argument {old} of {function.__qualname__}", new)
                kwargs[new] = kwargs.pop(old)
            return function(*args, **kwargs)

        return cast(_Function, call)

    return decorate


def added_to(target: type) -> Callable[[type], None]:
    """Copy the members of the decorated class to ``target``, and those of its bases that ``target`` lacks.

    The decorated class may derive from ``target`` for type checking. Its methods cannot use ``super()``.
    """

    def copy(members: type) -> None:
        for base in members.__mro__:
            for name, member in vars(base).items():
                is_special = name.startswith("__") and name != "__init_subclass__"
                if not is_special and (base is members or not hasattr(target, name)):
                    setattr(target, name, member)

    return copy
