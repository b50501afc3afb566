"""An attribute that is computed when it is first read."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Generic, TypeVar

_T = TypeVar("_T")


class OnFirstUse(Generic[_T]):
    """``functools.cached_property`` without its lock, which costs more than most values before Python 3.12."""

    def __init__(self, build: Callable[[Any], _T]) -> None:
        self._build = build
        self.__doc__ = build.__doc__

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name

    def __get__(self, instance: Any, owner: type) -> _T:
        if instance is None:
            return self  # type: ignore[return-value]
        value = self._build(instance)
        setattr(instance, self._name, value)
        return value
