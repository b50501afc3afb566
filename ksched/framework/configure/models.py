"""``ksched.load_once``: the one thing of a plugin's that its runs share, such as a large model."""

from __future__ import annotations

import functools
import gc
import importlib
import inspect
import logging
import operator
import os
import threading
import uuid
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from types import FrameType, FunctionType, ModuleType
from typing import Any, Generic, NamedTuple, ParamSpec, TypeVar

import numpy as np

from ksched.common.user_frames import top_level
from ksched.framework.configure.global_generators import kept_generators
from ksched.framework.configure.import_state import SourceLoader
from ksched.framework.configure.private_copy import executing_copy
from ksched.framework.configure.structure import SCALARS
from ksched.framework.configure.used_files import (
    WRITTEN,
    FileState,
    UsedFiles,
    current_recorder,
    file_digest,
    file_state,
    files_in,
    note_loaded,
    note_used,
    watch_interpreter,
)
from ksched.framework.configure.user_code import UserCode

P = ParamSpec("P")
R = TypeVar("R")
_MAX_PARTS = 1000
"""A longer tuple or dict is data, not a collection of models."""
_NUMBERS = frozenset({type(None), bool, int, float, complex})
_NOT_DATA = (type, FunctionType, ModuleType, FrameType, logging.Logger)


class LoadedModel(NamedTuple):
    """A loader's result, and the call that gave it."""

    model: Any
    loader: Loader[..., Any]
    args: tuple[Any, ...]
    kwargs: dict[str, Any]
    files: dict[str, str]
    """The digests of the files that the call used."""
    states: dict[str, FileState]
    """The files whose change makes it outdated: those, and what the loader's module has used."""
    contents: Contents
    keys: tuple[Any, ...] = ()
    """For an item of the result, what leads to it."""


_by_call: dict[tuple[Any, ...], LoadedModel] = {}
_by_id: dict[int, LoadedModel] = {}
_recorders: dict[str, UsedFiles] = {}
"""By a loader's definition, the recorder that saw its module being executed."""
_real_path = functools.cache(os.path.realpath)
_lock = threading.RLock()


class Loader(Generic[P, R]):
    """A function under :func:`load_once`. Its copies have the same ``definition``, and thus the same results."""

    source = ""
    """Its file, if ksched has executed that."""

    def __init__(self, function: Callable[P, R]) -> None:
        functools.update_wrapper(self, function, updated=())
        self.function = function
        self.definition = uuid.uuid4().hex
        source = getattr(function, "__globals__", {}).get("__loader__")
        recorder = current_recorder()
        if isinstance(source, SourceLoader) and recorder is not None and "<" not in function.__qualname__:
            # ksched executes a module once for each plugin file or run that imports it.
            self.source = source.path
            self.definition = f"{source.path} {source.digest} {function.__code__.co_firstlineno}"
            _recorders[self.definition] = recorder

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> R:
        model: R
        copy = executing_copy()
        if copy is None:
            loaded = self.loaded(args, kwargs)
            if source := getattr(inspect.unwrap(self.function), "__globals__", {}).get("__file__"):
                note_loaded(_real_path(source), loaded.files)
            model = with_current_classes(loaded) if self.source else loaded.model
            return model
        call = self.call_in_run(args, kwargs)
        if call not in copy.models:
            copy.models[call] = with_current_classes(self.loaded(args, kwargs))
        model = copy.models[call]
        return model

    def call_in_run(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> object:
        """Return the key under which a run keeps the result of a call."""
        states = map(file_state, _paths_among((*args, *kwargs.values())))
        return self.definition, args, *kwargs.items(), *states

    def loaded(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> LoadedModel:
        """Load a model unless this process has it, and record its files as used."""
        # A cell that is executed again replaces its model. Lambdas and local functions have no name of their own.
        name = vars(self).get("__qualname__", "<unnamed>")
        call = (self.source or self.__module__, self.definition if "<" in name else name, args, *kwargs.items())
        with _lock:
            loaded = _by_call.get(call)
            if loaded is None or loaded.loader.definition != self.definition or _is_outdated(loaded):
                if loaded is not None:
                    for key in _with_parts(loaded):
                        _by_id.pop(key, None)
                loaded = self._load(args, kwargs)
                _by_call[call] = loaded
                _by_id.update(_with_parts(loaded))
        note_used(loaded.files)
        return loaded

    def _load(self, args: Any, kwargs: Any) -> LoadedModel:
        watch_interpreter()
        # Only the first run of a process loads, so what that draws must not shift the run's random numbers.
        with kept_generators(), UsedFiles(counts_ksched=True) as used:
            model = self.function(*args, **kwargs)
        if isinstance(model, np.ndarray):
            model.flags.writeable = False
        named = _paths_among((*args, *kwargs.values()))
        files = used.digests | {path: file_digest(path) for path in _unseen_inputs(named, used)}
        around = _recorders.get(self.definition, used).inputs()
        states = {path: file_state(path) for path, digest in (around | files).items() if digest != WRITTEN}
        contents = contents_of(model, UserCode([top_level(self.__module__ or "")]))
        return LoadedModel(model, self, args, kwargs, files, states, contents)


def load_once(function: Callable[P, R]) -> Callable[P, R]:
    """Decorate a function that loads a large model, so that it runs once per process and all runs share its result.

    It is called again for other arguments, or if a file that it opened or that an argument names has changed. Such a
    change also repeats the runs that used the result. Nobody may change the result; an array is made read-only.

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


def shared_parts() -> set[int]:
    """Return the IDs of the models, or of their parts, that no run needs a copy of."""
    with _lock:
        whole = {key for key, loaded in _by_id.items() if not loaded.contents.definitions}
        return whole.union(*(loaded.contents.shared for loaded in _by_call.values()))


def with_current_classes(loaded: LoadedModel, known: Iterable[Any] = ()) -> Any:
    """Return a model with the user's classes and functions of the same names among ``known``, or else as imported."""
    by_name = {name_of(definition): definition for definition in known}
    replacements = []
    for definition in loaded.contents.definitions:
        current = by_name.get(name_of(definition))
        if current is None:
            current = _imported(definition)
        if current is not definition:
            replacements.append((definition, current))
    if not replacements:
        return loaded.model
    from ksched.framework.configure.copying import copy_model

    return copy_model(loaded.model, replacements)


def _imported(definition: Any) -> Any:
    module, name = name_of(definition)
    try:
        current = operator.attrgetter(name)(importlib.import_module(module))
    except (ImportError, AttributeError):  # so the policy has no other of that name either
        return definition
    return current if isinstance(current, type | FunctionType) else definition


def _with_parts(loaded: LoadedModel) -> dict[int, LoadedModel]:
    """Index a result and its items by ``id``, so that ``model, scaler = load()`` shares both."""
    model = loaded.model
    parts = {id(model): loaded}
    if isinstance(model, tuple | dict) and len(model) <= _MAX_PARTS:
        items = model.items() if isinstance(model, dict) else enumerate(model)
        for key, item in items:
            if not isinstance(item, (*SCALARS, tuple, type, FunctionType, ModuleType)):  # others may use these too
                parts[id(item)] = loaded._replace(model=item, keys=(key,))
    return parts


def _is_outdated(loaded: LoadedModel) -> bool:
    return any(file_state(path) != state for path, state in loaded.states.items())


def _paths_among(arguments: Iterable[object]) -> list[str]:
    """List the arguments that may name a file."""
    return [os.fspath(argument) for argument in arguments if isinstance(argument, str | os.PathLike)]


def _unseen_inputs(named: list[str], used: UsedFiles) -> Iterator[str]:
    """Yield the files that a loader's arguments name, since compiled code opens files unseen."""
    has_read_data = any(not path.endswith(".py") for path in used.inputs())
    for path in named:
        # A missing file may be optional, but most other text is no path.
        if path not in used.digests and (os.path.exists(path) or os.path.splitext(path)[1]):
            yield path
        if os.path.isdir(path) and not has_read_data:
            yield from files_in(path)


class Contents(NamedTuple):
    """The user's classes and functions that a model refers to, and by ``id`` its largest parts that refer to none."""

    definitions: list[Any]
    shared: dict[int, object]


def contents_of(model: object, user_code: UserCode) -> Contents:
    """Find the user's classes and functions in a model.

    Each run has its own copies of these. So it needs its own copy of the objects that lead to them, and shares the
    rest.
    """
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
