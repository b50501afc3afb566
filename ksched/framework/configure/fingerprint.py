"""Hash a plugin's code and every value that it refers to. Unlike a pickle, the hash is the same in every process."""

from __future__ import annotations

import dis
import hashlib
import pickle
import sys
from collections.abc import Container
from contextlib import suppress
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec, resolve_name
from pathlib import Path
from types import CodeType, FunctionType, ModuleType
from typing import Any

from ksched.common.user_frames import LIBRARY_FOLDERS
from ksched.framework.configure.loaded_modules import nested_code
from ksched.framework.configure.models import Loader, loaded_models
from ksched.framework.configure.pickling import CodePickler, used_globals
from ksched.framework.configure.structure import LAZY_ANNOTATIONS

_DERIVED = ("__pydantic", "_abc_", "__signature__", "__slotnames__", "__firstlineno__", "__dict__", "__weakref__")
"""Prefixes of class attributes that are computed from the others, or that hold addresses and line numbers."""


def editable_file(module: str) -> Path | None:
    """Return the source file of a module of the user or of a shipped plugin; None for a library."""
    top = module.partition(".")[0]
    if top in sys.stdlib_module_names or top in ("ksched", "__main__"):
        return None
    with suppress(ImportError, ValueError):
        file = Path(getattr(_spec_of(module), "origin", None) or "")
        installed = LIBRARY_FOLDERS.intersection(file.parts)
        if file.suffix == ".py" and (top == "ksched_plugins" or not installed):
            return file
    return None


def _spec_of(module: str) -> ModuleSpec | None:
    """Find a module without importing its packages, which might change the caller's variables."""
    package, _, name = module.rpartition(".")
    if not package or module in sys.modules:
        return find_spec(module)
    folders = getattr(_spec_of(package), "submodule_search_locations", None)
    return PathFinder.find_spec(name, list(folders)) if folders else None


class Fingerprint:
    """Hashes what the pickler would write, without file names, line numbers, addresses and the order of sets."""

    def __init__(self, pickler: CodePickler, shared: Container[int]) -> None:
        self._shared = shared
        self.modules: set[str] = set()
        self._pickler = pickler
        self._seen: dict[int, tuple[object, bytes]] = {}
        self._depth = 0

    def of(self, value: Any) -> bytes:
        """Hash a value. The editable modules that it imports instead of holding them are added to ``modules``."""
        kind = type(value)
        if kind in (bytes, bytearray, pickle.PickleBuffer):
            return hashlib.sha256(pickle.PickleBuffer(value).raw()).digest()[::-1]  # unlike that of equal text
        if value is None or kind in (bool, int, float, complex, str):
            return hashlib.sha256(ascii(value).encode()).digest()
        if id(value) not in self._seen:
            # A cycle is hashed as the depth it leads back to. Keeping the value keeps its id from being reused.
            self._seen[id(value)] = value, self._depth.to_bytes(32)
            self._depth += 1
            parts = [self.of(part) for part in self._parts(value)]
            self._depth -= 1
            content = b"".join(sorted(parts) if kind in (set, frozenset) else parts)
            self._seen[id(value)] = value, hashlib.sha256(kind.__name__.encode() + content).digest()
        return self._seen[id(value)][1]

    def _parts(self, value: Any) -> list[Any]:
        if loaded := loaded_models().get(id(value)):
            return [loaded.loader, loaded.args, loaded.kwargs, loaded.keys, loaded.files, loaded.contents.definitions]
        if isinstance(value, Loader):
            return [value.function]
        if id(value) in self._shared:
            return [type(value).__name__, str(getattr(value, "name", ""))]
        if type(value) in (list, tuple, set, frozenset):
            return list(value)
        if type(value) is dict:
            return list(value.items())
        if isinstance(value, CodeType):
            arguments = value.co_argcount, value.co_kwonlyargcount, value.co_flags, value.co_varnames
            return [value.co_code, value.co_exceptiontable, value.co_consts, value.co_names, arguments]
        if isinstance(value, ModuleType):
            if value.__name__ in self._pickler.user_code:
                return [item for item in vars(value).items() if not item[0].startswith("__")]
            return [self._imported(value.__name__)]
        reduced = self._pickler.reducer_override(value)
        if isinstance(value, type | FunctionType):
            if reduced is NotImplemented or len(reduced) == 2:
                return [self._imported(value.__module__), value.__qualname__]
            return self._class_parts(value) if isinstance(value, type) else self._function_parts(value)
        if isinstance(reduced, str):
            return [self._imported(getattr(value, "__module__", None)), reduced]
        return [*reduced[:3], *(list(items or ()) for items in reduced[3:5])]

    def _class_parts(self, cls: type) -> list[Any]:
        members = {name: one for name, one in vars(cls).items() if not name.startswith(_DERIVED + LAZY_ANNOTATIONS)}
        return [cls.__name__, cls.__bases__, members, vars(cls).get("__pydantic_fields__")]

    def _function_parts(self, function: FunctionType) -> list[Any]:
        defaults = function.__defaults__, function.__kwdefaults__
        parts = [function.__code__, defaults, function.__closure__, vars(function)]
        if library := self._pickler.library_of(function):
            return [*parts, library]
        instructions = (step for code in nested_code(function.__code__) for step in dis.get_instructions(code))
        steps = [step for step in instructions if step.opname != "EXTENDED_ARG"]
        for number, step in enumerate(steps):
            if step.opname == "IMPORT_NAME":  # after its level and its names
                level, names = (before.argval for before in steps[number - 2 : number])
                self._imported_late("." * level + step.argval, function.__globals__.get("__package__"), names or ())
        if self._pickler.is_whole(function.__globals__):
            parts.append(sys.modules.get(function.__globals__["__name__"]))
        return [*parts, used_globals(function)]

    def _imported_late(self, module: str, package: str | None, names: tuple[str, ...]) -> None:
        """Note an import inside a function, and those of its names that are modules."""
        with suppress(ImportError, ValueError):
            module = resolve_name(module, package)
            top = find_spec(module.partition(".")[0])
            self._imported(module)
            for name in names if top is not None and (top.origin is None or editable_file(top.name)) else ():
                self._imported(f"{module}.{name}")

    def _imported(self, module: str | None) -> str | None:
        if module and editable_file(module):
            self.modules.add(module)
        return module
