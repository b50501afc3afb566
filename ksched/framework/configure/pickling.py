"""Pickle the user's code by value and libraries by reference. Unpickling gives a copy that shares no state with it.

cloudpickle alone separates what has to stay together: a module from its functions' globals, two closures from their
common cell, and an array from its views. It also fails on a lock. Stored snapshots name the functions that rebuild
objects, at the end of this module, so they keep their names and parameters.
"""

from __future__ import annotations

import dis
import functools
import importlib
import marshal
import pickle
import sys
import warnings
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from types import CellType, CodeType, FunctionType, ModuleType, SimpleNamespace
from typing import Any, Protocol

import cloudpickle

from ksched.common.annotations import annotations_to_copy
from ksched.common.lazy_imports import resolve_lazy_imports
from ksched.framework.configure.loaded_modules import nested_code
from ksched.framework.configure.reducers import reduce_deferred, reduce_known, reduce_type_variable, set_attributes
from ksched.framework.configure.structure import Call, last, reduce_class, reduce_instance
from ksched.framework.configure.user_code import UserCode

NOWHERE = SimpleNamespace(write=id)
"""A file that discards what is written to it."""
_CACHED_FUNCTION = type(functools.cache(len))
_CONTAINER_MODULES = ("builtins", "collections", "functools", "types", "ksched", "ksched_plugins")
"""Their objects are copied even if they hold something that has to be shared."""
_IMPORT_ATTRIBUTES = ("__name__", "__package__", "__file__", "__path__")
_INTERPRETER_ATTRIBUTES = ("__builtins__", "__spec__", "__loader__", "__cached__", "__warningregistry__")
_FUNCTION_ATTRIBUTES = ("__name__", "__qualname__", "__module__", "__doc__", "__defaults__", "__kwdefaults__")


class _Namespace:
    """The globals of a module or cell. They are unpickled as a new module, with all variables if ``is_whole``."""

    def __init__(self, variables: dict[str, Any], is_whole: bool) -> None:
        self.variables = variables
        self.is_whole = is_whole

    def __reduce__(self) -> Any:
        attributes = {name: self.variables[name] for name in _IMPORT_ATTRIBUTES if name in self.variables}
        if "__path__" in attributes:
            attributes["__path__"] = list(attributes["__path__"])
        # One by one and in the order of definition, since unpickling an object may run code that needs earlier ones.
        items = own_variables(self.variables).items() if self.is_whole else ()
        assignments = [Call(setattr, self, name, value) for name, value in items]
        return new_module, (attributes, self.is_whole), assignments, None, None, last


class CodePickler(cloudpickle.Pickler):  # type: ignore[misc]
    """Pickles by value whatever is in ``user_code``.

    With ``whole_modules``, a function or class takes all variables of its module along, and otherwise those that it
    names. Subclasses say in :meth:`share` what becomes of an object that cannot be copied.
    """

    def __init__(self, file: Any, user_code: UserCode, *, whole_modules: bool) -> None:
        super().__init__(file, protocol=5)
        self.user_code = user_code
        self.whole_modules = whole_modules
        self._namespaces: dict[int, _Namespace] = {}
        self._classes: set[int] = set()
        self._probe = _Probe(user_code)

    def share(self, obj: object) -> Any:
        """Reduce an object that cannot be copied."""
        raise NotImplementedError

    def dump(self, obj: object) -> None:
        with quiet_pickling():
            super().dump(obj)

    def reducer_override(self, obj: Any) -> Any:
        if isinstance(obj, _Namespace | Call):
            return NotImplemented
        if isinstance(obj, CodeType):  # cloudpickle may drop the name of its file, which errors have to show
            return marshal.loads, (marshal.dumps(obj),)
        if isinstance(obj, ModuleType):
            return self._reduce_module(obj)
        if isinstance(obj, FunctionType):
            return self._reduce_function(obj)
        if reduced := reduce_known(obj):
            return reduced
        cls = obj if isinstance(obj, type) else type(obj)
        if not self.user_code.defines(cls):
            return super().reducer_override(obj) if obj is cls else self._reduce_library_object(obj)
        module = sys.modules.get(cls.__module__)
        if module is not None and self.is_whole(vars(module)) and id(vars(module)) not in self._namespaces:
            # Its module comes first, so that nothing there meets a class that is still empty.
            return last, (module, obj)
        if obj is cls:
            self._classes.add(id(cls))
            return reduce_class(cls, list(filter(self.user_code.defines, cls.__mro__[1:])))
        if id(cls) not in self._classes:  # the class may hold this very object, which must be made only once
            self._classes.add(id(cls))
            return last, (cls, obj)
        return self._reduce_object(obj, is_users=True)

    def is_whole(self, variables: dict[str, Any]) -> bool:
        """Return whether all of these globals are copied. Those of a script or notebook never are."""
        return self.whole_modules and variables.get("__spec__") is not None and variables["__name__"] != "__main__"

    def namespace(self, variables: dict[str, Any]) -> object:
        """Return what stands for these globals."""
        if id(variables) not in self._namespaces:
            self._namespaces[id(variables)] = _Namespace(variables, self.is_whole(variables))
        return self._namespaces[id(variables)]

    def needed_globals(self, function: FunctionType) -> dict[str, Any]:
        """Return the global variables that a function has to bring along."""
        return {} if self.is_whole(function.__globals__) else used_globals(function)

    def library_of(self, function: FunctionType) -> ModuleType | None:
        """Return the library's module whose globals a function has; None for the user's and for generated code."""
        name = function.__globals__.get("__name__") or ""
        module = sys.modules.get(name)
        is_its_module = getattr(module, "__dict__", None) is function.__globals__
        return module if is_its_module and name not in self.user_code else None

    def _reduce_module(self, module: ModuleType) -> Any:
        if module.__name__ not in self.user_code:
            return importlib.import_module, (module.__name__,)
        variables = {} if self.is_whole(vars(module)) else own_variables(vars(module))
        return last, (self.namespace(vars(module)),), variables, None, None, set_attributes

    def _reduce_function(self, function: FunctionType) -> Any:
        library = self.library_of(function)
        if (function.__module__ or "") not in self.user_code and _is_importable(function):
            return NotImplemented
        # A library's function that gets here is a closure, such as a decorator's wrapper of the user's function.
        owner = library or self.namespace(function.__globals__)
        used = {} if library else self.needed_globals(function)
        attributes = {name: getattr(function, name) for name in _FUNCTION_ATTRIBUTES} | vars(function)
        attributes["__annotations__"] = annotations_to_copy(function)
        state = (attributes, used, [] if library else _used_submodules(function, self.user_code))
        return new_function, (function.__code__, owner, function.__closure__), state, None, None, fill_function

    def _reduce_library_object(self, obj: Any) -> Any:
        if isinstance(obj, _CACHED_FUNCTION) and (obj.__module__ in self.user_code or not _is_importable(obj)):
            return cached, (obj.__wrapped__, obj.cache_parameters())
        if (reduced := reduce_type_variable(obj)) and obj.__module__ in self.user_code:
            return reduced
        if variable := self._probe.library_variable(obj):  # such as a sentinel, or the global random generator
            return getattr, variable
        is_container = type(obj).__module__.partition(".")[0] in _CONTAINER_MODULES
        if is_container or self._probe.can_copy(obj):
            return self._reduce_object(obj)
        return self.share(obj)

    def _reduce_object(self, obj: Any, *, is_users: bool = False) -> Any:
        reducer = self.dispatch_table.get(type(obj))
        try:
            return reducer(obj) if reducer else reduce_instance(obj, is_users=is_users)
        except Exception:
            return self.share(obj)


class _Probe:
    """Finds out what may be done with a library's object. Half of a queue or a log writer would be of no use."""

    def __init__(self, user_code: UserCode) -> None:
        self._user_code = user_code
        self._pickler = _TrialPickler(user_code)
        self._variables: dict[str, dict[int, tuple[ModuleType, str]]] = {}

    def can_copy(self, obj: object) -> bool:
        """Try to pickle an object, up to where it refers to the user's. Its parts are remembered, not tried again."""
        try:
            self._pickler.dump(obj)
        except Exception:
            self._pickler = _TrialPickler(self._user_code)
            return False
        return True

    def library_variable(self, obj: object) -> tuple[ModuleType, str] | None:
        """Find an object among the variables of its class's module."""
        name = type(obj).__module__
        if name not in self._variables:
            module = sys.modules.get(name)
            variables = {} if module is None or name == "builtins" else vars(module)
            self._variables[name] = {id(value): (sys.modules[name], key) for key, value in variables.items()}
        return self._variables[name].get(id(obj))


class _TrialPickler(cloudpickle.Pickler):  # type: ignore[misc]
    def __init__(self, user_code: UserCode) -> None:
        super().__init__(NOWHERE, protocol=5)
        self._user_code = user_code

    def reducer_override(self, obj: Any) -> Any:
        is_code = isinstance(obj, type | FunctionType | ModuleType | _CACHED_FUNCTION)
        if obj is not object and (is_code or self._user_code.defines(type(obj))):
            return object, ()
        return reduce_deferred(obj) or NotImplemented


def own_variables(variables: dict[str, Any]) -> dict[str, Any]:
    """Select the variables of a module that its code has set."""
    resolve_lazy_imports(variables)
    return {
        name: value for name, value in variables.items() if name not in _IMPORT_ATTRIBUTES + _INTERPRETER_ATTRIBUTES
    }


def used_globals(function: FunctionType) -> dict[str, Any]:
    """Return the global variables that a function names."""
    steps = (step for code in nested_code(function.__code__) for step in dis.get_instructions(code))
    names = (step.argval for step in steps if step.opname in ("LOAD_GLOBAL", "LOAD_NAME", "DELETE_GLOBAL"))
    variables = resolve_lazy_imports(function.__globals__)
    return {name: variables[name] for name in names if name in variables}


@contextmanager
def quiet_pickling() -> Iterator[None]:
    """Suppress the warnings that the user's objects gave when they were made, or that concern pickling itself."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)
        yield


def _used_submodules(function: FunctionType, user_code: UserCode) -> list[ModuleType]:
    """List what another process must import for a function to use a name such as ``xml.dom``."""
    names = dict.fromkeys(name for code in nested_code(function.__code__) for name in code.co_names)
    variables = (function.__globals__.get(name) for name in names)
    modules = [value for value in variables if isinstance(value, ModuleType) and value.__name__ not in user_code]
    for package in modules:
        submodules = (sys.modules.get(f"{package.__name__}.{name}") for name in names)
        modules += [module for module in submodules if module is not None and module not in modules]
    return modules


def _is_importable(function: Any) -> bool:
    owner: Any = sys.modules.get(function.__module__)
    for name in function.__qualname__.split("."):
        owner = getattr(owner, name, None)
    return owner is function


# -- unpickling ---------------------------------------------------------------------------------------------


class Destination(Protocol):
    """What a pickle is loaded into."""

    def adopt(self, module: ModuleType, is_whole: bool) -> None:
        """Take a new module, before it gets its variables."""


_loading: ContextVar[Destination] = ContextVar("loading")


def unpickle(unpickler: pickle.Unpickler, destination: Destination) -> Any:
    """Load the next object that a :class:`CodePickler` wrote."""
    token = _loading.set(destination)
    try:
        with quiet_pickling():
            return unpickler.load()
    finally:
        _loading.reset(token)


def new_module(attributes: dict[str, Any], is_whole: bool) -> ModuleType:
    """Make an empty module."""
    module = ModuleType("")
    set_attributes(module, attributes)
    _loading.get().adopt(module, is_whole)
    return module


def new_function(code: CodeType, module: ModuleType, closure: tuple[CellType, ...] | None) -> FunctionType:
    """Make a function whose globals are a module's variables."""
    return FunctionType(code, vars(module), closure=closure)


def fill_function(function: FunctionType, state: tuple[dict[str, Any], dict[str, Any], object]) -> None:
    """Set a function's attributes and globals."""
    attributes, used, _ = state
    set_attributes(function, attributes)
    function.__globals__.update(used)


def cached(function: Any, parameters: dict[str, Any]) -> Any:
    """Give a function an empty cache."""
    return functools.lru_cache(**parameters)(function)
