"""``ksched.load_once``: the one thing of a plugin's that its runs share, such as a large model."""

from __future__ import annotations

import functools
import os
import threading
import uuid
from collections.abc import Callable
from types import FunctionType, ModuleType
from typing import Any, Generic, NamedTuple, ParamSpec, TypeVar

import numpy as np

from ksched.framework.configure.global_generators import kept_generators
from ksched.framework.configure.structure import SCALARS

P = ParamSpec("P")
R = TypeVar("R")
_MOST_PARTS = 1000
"""A longer tuple or dict is data, not a collection of models."""


class LoadedModel(NamedTuple):
    """A loader's result, the call that gave it, and the state of the files among its arguments."""

    model: Any
    loader: Loader[..., Any]
    args: tuple[Any, ...]
    kwargs: dict[str, Any]
    files: list[tuple[int, int]]
    keys: tuple[Any, ...] = ()
    """For an item of the result, what leads to it."""


_by_call: dict[tuple[Any, ...], LoadedModel] = {}
_by_id: dict[int, LoadedModel] = {}
_lock = threading.RLock()


class Loader(Generic[P, R]):
    """A function under :func:`load_once`. Its copies have the same ``definition``, and thus the same results."""

    def __init__(self, function: Callable[P, R]) -> None:
        functools.update_wrapper(self, function, updated=())
        self.function = function
        self.definition = uuid.uuid4().hex

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> R:
        # A cell that is executed again replaces its model. Lambdas and local functions have no name of their own.
        name = vars(self).get("__qualname__", "<unnamed>")
        call = (self.__module__, self.definition if "<" in name else name, args, *kwargs.items())
        files = [_file_state(path) for path in (*args, *kwargs.values()) if isinstance(path, str | os.PathLike)]
        with _lock:
            loaded = _by_call.get(call)
            if loaded is None or loaded.loader.definition != self.definition or loaded.files != files:
                if loaded is not None:
                    for key in _with_parts(loaded):
                        _by_id.pop(key, None)
                loaded = LoadedModel(self._load(*args, **kwargs), self, args, kwargs, files)
                _by_call[call] = loaded
                _by_id.update(_with_parts(loaded))
        model: R = loaded.model
        return model

    def _load(self, *args: P.args, **kwargs: P.kwargs) -> R:
        # Only the first run of a process loads, so what that draws must not shift the run's random numbers.
        with kept_generators():
            model = self.function(*args, **kwargs)
        if isinstance(model, np.ndarray):
            model.flags.writeable = False
        return model


def load_once(function: Callable[P, R]) -> Callable[P, R]:
    """Decorate a function that loads a large model, so that it runs once per process and all runs share its result.

    It is called again for other arguments, or if a file that an argument names has changed. Nobody may change the
    result; an array is made read-only.

    Args:
        function: A function, not a method, whose arguments are hashable.

    Returns:
        The function with a cache that outlives a run.

    Examples:
        >>> @ksched.load_once
        ... def table(size):
        ...     return list(range(size))
        >>> table(1000) is table(1000)
        True
    """
    return Loader(function)


def loaded_models() -> dict[int, LoadedModel]:
    """Return the models of this process by their ``id``."""
    return _by_id


def _with_parts(loaded: LoadedModel) -> dict[int, LoadedModel]:
    """Index a result and its items by ``id``, so that ``model, scaler = load()`` shares both."""
    model = loaded.model
    parts = {id(model): loaded}
    if isinstance(model, tuple | dict) and len(model) <= _MOST_PARTS:
        items = model.items() if isinstance(model, dict) else enumerate(model)
        for key, item in items:
            if not isinstance(item, (*SCALARS, tuple, type, FunctionType, ModuleType)):  # others may use these too
                parts[id(item)] = loaded._replace(model=item, keys=(key,))
    return parts


def _file_state(path: str | os.PathLike[str]) -> tuple[int, int]:
    try:
        status = os.stat(path)
    except (OSError, ValueError):
        return 0, 0
    return status.st_size, status.st_mtime_ns
