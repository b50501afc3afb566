"""Start every run from the state that the user's plugins had when they were loaded.

Executing their modules again would load large models again. So a module is executed once, everything mutable that it
reaches is remembered, and that is restored in place. Only if an object has changed that cannot be restored, such as a
library's model or an iterator, is the module loaded again.
"""

from __future__ import annotations

import dis
import functools
import hashlib
import io
import itertools
import operator
import pickle
import random
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from enum import Enum
from types import BuiltinMethodType, CellType, FunctionType, MethodType, ModuleType, SimpleNamespace
from typing import Any

import numpy as np
from pydantic import BaseModel

from ksched.framework.configure.function_caches import FunctionCaches
from ksched.framework.configure.loaded_modules import nested_code

IsOwn = Callable[[str], bool]
"""Tells by a module's name whether it is the user's, and not a library."""
_CONSTANTS = frozenset({type(None), bool, int, float, complex, str, bytes, range})
_CACHED_FUNCTION = type(functools.cache(len))
_LARGEST_COPY = 2**20
"""The bytes of the largest array that is copied. A larger one is checked for changes."""


class _Memento:
    """The saved content of one mutable object. If it ``is_shared``, the user's program may change it between runs."""

    def __init__(self, owner: object, get: Callable[[], Any], put: Callable[[Any], object], is_shared: bool) -> None:
        self.owner, self.is_shared = owner, is_shared
        self.has_variables = isinstance(owner, type) or (type(owner) is dict and "__builtins__" in owner)
        self.get, self._put = get, put
        self.saved = self._left = get()

    def note(self) -> None:
        """Remember what a run has left, to tell it from later changes."""
        if self.is_shared:
            self._left = self.get()

    def restore(self, after_session: bool) -> None:
        """Undo what runs have changed, and keep what the user's program has changed since.

        A session has no end to note. After one, only variables that no plugin assigns count as the program's.
        """
        now, left = self.get(), self._left
        if self.is_shared and not _is_same(now, left):
            if self.has_variables:
                changed = {key for key in {*now, *left} if now.get(key, now) is not left.get(key, left)}
                changed -= _assigned if after_session else set()
                self.saved = {key: one for key, one in self.saved.items() if key not in changed}
                self.saved |= {key: now[key] for key in changed if key in now}
            elif not after_session:
                self.saved = now
        if not _is_same(now, self.saved):
            self._put(self.saved)
        self._left = self.saved


def _is_same(one: Any, other: Any) -> bool:
    if isinstance(one, dict):
        return _is_same([*one, *one.values()], [*other, *other.values()])
    if isinstance(one, list):
        return len(one) == len(other) and all(map(operator.is_, one, other))
    return bool(one == other)


_mementos: dict[int, _Memento] = {}
_depth = _epoch = 0
"""The number of open :func:`fresh_plugins`, and that of the restorations so far."""
_assigned: set[str] = set()
"""The names of the global variables and attributes that the functions of imported plugins assign."""
_has_user_code = _is_in_session = False


class LoadedCode:
    """The user's code that is reachable from some modules, classes or instances, as it is now."""

    def __init__(self, roots: Iterable[object], is_own: IsOwn, *, is_shared: bool = False) -> None:
        global _has_user_code
        _has_user_code = True
        self.modules: set[str] = set()
        self.reached: dict[int, object] = {}
        self._is_own, self._is_shared = is_own, is_shared
        self._digests: list[tuple[object, bytes | None]] = []
        self._epoch = _epoch
        pending = list(roots)
        while pending:
            if type(one := pending.pop()) not in _CONSTANTS and id(one) not in self.reached:
                self.reached[id(one)] = one
                pending += self._visit(one)

    def is_spoiled(self) -> bool:
        """Return, once in each run, whether something that cannot be restored has changed or may have."""
        is_later, self._epoch = self._epoch != _epoch, _epoch
        return is_later and any(digest is None or digest != _digest(one) for one, digest in self._digests)

    def _remember(self, owner: object, get: Callable[[], Any], put: Callable[[Any], object]) -> Any:
        # Another plugin may have reached it before. Only a module that was just executed has a right to change it.
        if id(owner) not in _mementos or (_depth and not self._is_shared and not _mementos[id(owner)].is_shared):
            _mementos[id(owner)] = _Memento(owner, get, put, self._is_shared)
        return get()

    def _visit(self, one: Any) -> Iterable[object]:
        """Remember an object's content, and return what it refers to."""
        if isinstance(one, ModuleType | type | FunctionType | _CACHED_FUNCTION):
            return self._visit_code(one)
        if isinstance(one, staticmethod | classmethod | property | functools.cached_property | functools.partial):
            return [getattr(one, name, None) for name in ("__func__", "fget", "fset", "func", "args", "keywords")]
        if isinstance(one, MethodType | BuiltinMethodType) or type(one).__name__ == "cython_function_or_method":
            return [getattr(one, "__self__", None), getattr(one, "__func__", None)]
        if isinstance(one, CellType):
            with suppress(ValueError):  # empty
                return list(self._remember(one, lambda: [one.cell_contents], lambda saved: _fill(one, saved)))
            return ()
        if isinstance(one, np.random.Generator):
            return [one.bit_generator]
        is_instance = self._is_own(type(one).__module__) or isinstance(one, SimpleNamespace)
        attributes = [type(one), *self._visit_attributes(one)] if is_instance and not isinstance(one, Enum) else []
        if isinstance(one, dict):
            content = self._remember(one, lambda: dict(one), lambda saved: _fill(one, saved))
            return [*attributes, *content, *content.values()]
        if isinstance(one, list | set | deque):
            return [*attributes, *self._remember(one, lambda: list(one), lambda saved: _fill(one, saved))]
        if isinstance(one, tuple | frozenset):
            return [*attributes, *one]
        if accessors := _state_accessors(one):
            self._remember(one, *accessors)
        elif not is_instance and not isinstance(one, io.IOBase) and not type(one).__module__.startswith("ksched."):
            digest = _digest(one)
            if digest is not None or isinstance(one, Iterator):
                self._digests.append((one, digest))
        return attributes

    def _visit_attributes(self, one: Any) -> list[object]:
        slots = [name for cls in type(one).__mro__ for name in vars(cls).get("__slots__", ()) if hasattr(one, name)]
        slots = [name for name in slots if not name.startswith("__")]
        if not slots:
            return [getattr(one, "__dict__", None)]

        def put(saved: list[object]) -> None:
            for name, value in zip(slots, saved, strict=True):
                object.__setattr__(one, name, value)

        return [getattr(one, "__dict__", None), *self._remember(one, lambda: [getattr(one, n) for n in slots], put)]

    def _visit_code(self, one: Any) -> list[object]:
        if not self._is_own(one.__name__ if isinstance(one, ModuleType) else one.__module__ or ""):
            return []
        if isinstance(one, _CACHED_FUNCTION):
            _caches.add(one)
            return [one.__wrapped__]
        if isinstance(one, FunctionType):
            codes = nested_code(one.__code__) if self._is_shared else ()
            steps = (step for code in codes for step in dis.get_instructions(code))
            _assigned.update(step.argval for step in steps if step.opname in ("STORE_GLOBAL", "STORE_ATTR"))
            own = [one.__defaults__, one.__kwdefaults__, one.__closure__, vars(one)]
            return own + self._visit_namespace(one.__globals__)
        if isinstance(one, ModuleType):
            return self._visit_namespace(vars(one))
        if issubclass(one, BaseModel | Enum):
            return []

        def put(saved: dict[str, object]) -> None:
            for name in _variables(vars(one)).keys() - saved.keys():
                delattr(one, name)
            for name in (name for name, value in saved.items() if vars(one).get(name, saved) is not value):
                setattr(one, name, saved[name])

        self._remember(one, lambda: _variables(vars(one)), put)
        members = [value for name, value in vars(one).items() if not name.startswith("__") or callable(value)]
        return [*one.__bases__, *members]

    def _visit_namespace(self, variables: dict[str, Any]) -> list[object]:
        if id(variables) in self.reached:
            return []
        self.reached[id(variables)] = variables
        self.modules.add(variables.get("__name__", ""))

        def put(saved: dict[str, object]) -> None:
            for name in _variables(variables).keys() - saved.keys():
                # Importing a module of a package adds it to that package, and only once.
                if not (isinstance(variables[name], ModuleType) and "__path__" in variables):
                    del variables[name]
            variables.update(saved)

        return list(self._remember(variables, lambda: _variables(variables), put).values())


def _variables(namespace: Any) -> dict[str, object]:
    return {name: value for name, value in namespace.items() if not name.startswith(("__", "_abc_"))}


def _fill(container: Any, saved: Any) -> None:
    if isinstance(container, CellType):
        (container.cell_contents,) = saved
        return
    container.clear()
    if isinstance(container, dict):
        for key, value in saved.items():  # a Counter's update would add
            container[key] = value
    else:
        (container.update if isinstance(container, set) else container.extend)(saved)


def _state_accessors(one: Any) -> tuple[Callable[[], Any], Callable[[Any], object]] | None:
    """Return how to get and set the state of a random generator of the user's, or of a small array."""
    if one is getattr(random, "_inst", None) or one is np.random.mtrand._rand or isinstance(one, random.SystemRandom):
        return lambda: None, lambda _: None  # the global ones are seeded for each run
    if isinstance(one, random.Random):
        return one.getstate, one.setstate
    if isinstance(one, np.random.RandomState):
        return lambda: pickle.dumps(one.get_state(legacy=False)), lambda saved: one.set_state(pickle.loads(saved))
    if isinstance(one, np.random.BitGenerator):
        return lambda: pickle.dumps(one.state), lambda saved: setattr(one, "state", pickle.loads(saved))
    if type(one) is np.ndarray and one.nbytes <= _LARGEST_COPY and not one.dtype.hasobject:
        return one.tobytes, lambda saved: np.copyto(one, np.frombuffer(saved, one.dtype).reshape(one.shape))
    return None


def _digest(one: object) -> bytes | None:
    """Hash an object's content; None if it cannot be pickled."""
    if isinstance(one, itertools.count):
        return repr(one).encode()
    if isinstance(one, Iterator):
        return None
    if isinstance(one, np.ndarray) and not one.flags.writeable:
        return b""
    digest = hashlib.sha1(usedforsecurity=False)
    try:
        pickle.Pickler(SimpleNamespace(write=digest.update), protocol=5).dump(one)
    except Exception:
        return None
    return digest.digest()


def _watch_state() -> Callable[[], bool]:
    """Return a test of whether the plugins' variables or the global random generators have changed since this call."""
    readers = [random.getstate, lambda: pickle.dumps(np.random.get_state()), *(one.get for one in _mementos.values())]
    before = [(read, read()) for read in readers]
    return lambda: not all(_is_same(read(), value) for read, value in before)


_caches = FunctionCaches(_digest, _watch_state)


def has_run_user_code() -> bool:
    """Return whether this process has loaded a plugin of the user's."""
    return _has_user_code


def restore_plugins() -> None:
    """Return the user's plugins to their state after loading. A session lasts until :func:`fresh_plugins` ends."""
    global _epoch, _is_in_session
    _epoch += 1
    _caches.restore()
    for memento in list(_mementos.values()):
        memento.restore(_is_in_session)
    _is_in_session = True


@contextmanager
def fresh_plugins() -> Iterator[None]:
    """Use the plugins from their initial state. The global random generators are left as they were found."""
    global _depth, _is_in_session
    restore_plugins()
    before = random.getstate(), np.random.get_state()
    _depth += 1
    try:
        yield
    finally:
        _depth, _is_in_session = _depth - 1, _depth > 1
        for memento in list(_mementos.values()):
            memento.note()
        random.setstate(before[0])
        np.random.set_state(before[1])


def seed_generators(seed: int) -> None:
    """Seed the global generators of ``random`` and ``numpy.random``."""
    random.seed(seed)
    np.random.seed(seed % 2**32)
