"""Snapshots of plugin classes and instances that exist only in memory, such as those of a notebook cell.

A snapshot is a cloudpickle file, referenced as ``path/Name-hash.pkl:Name``. Like a ``.py`` plugin it is code: loading
it executes it. Its hash covers the object's code and every value that the code refers to, and is the same in every
process, which the bytes of a pickle are not. The plugins of one policy are in one file, so that they share variables.
"""

from __future__ import annotations

import copy
import dis
import functools
import hashlib
import inspect
import io
import marshal
import pickle
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from importlib.util import find_spec, resolve_name
from pathlib import Path
from types import CodeType, FunctionType, ModuleType
from typing import Any, NamedTuple

import cloudpickle

from ksched._compat.deprecation import silenced
from ksched.errors import InputError
from ksched.framework.configure.loaded_modules import nested_code
from ksched.framework.configure.plugin_modules import imported_afresh
from ksched.framework.configure.plugin_sources import Read, source_digest
from ksched.framework.configure.plugin_state import LoadedCode

_PYTHON = "{}.{}".format(*sys.version_info)
_LIBRARIES = frozenset({"site-packages", "dist-packages"})
_CACHED_FUNCTION = type(functools.cache(len))
_DERIVED = ("__pydantic", "_abc_", "__signature__", "__slotnames__", "__firstlineno__", "__dict__", "__weakref__")
"""Prefixes of class attributes that are computed from the others, or that hold addresses and line numbers."""
_LAZY_ANNOTATIONS = ("__annotate_func__", "__annotations_cache__")
"""From Python 3.14 on. The function refers to the whole namespace of its class."""


class Identity(NamedTuple):
    """The hash of what a snapshot contains, and the editable modules that it imports instead."""

    digest: str
    modules: tuple[str, ...]

    def source_hash(self, read: Read) -> str:
        """Hash the snapshot together with the current source of those modules."""
        sources = [source_digest(name, file, read) for name in self.modules if (file := _editable_file(name))]
        return hashlib.sha256("".join([self.digest, *sources]).encode()).hexdigest()


def dump(plugin: object) -> tuple[str, bytes]:
    """Return the hash and the file content of a snapshot of a plugin, or of a dict of several by name.

    Raises InputError if it cannot be pickled.
    """
    try:
        try:
            return _dump(plugin, packages=True)
        except Exception:  # a package may hold what cannot be pickled; it is then identified by its files
            return _dump(plugin, packages=False)
    except Exception as error:
        raise InputError(
            f"cannot be copied for its runs: {type(error).__name__}: {error}",
            where=", ".join(plugin) if type(plugin) is dict else getattr(plugin, "__name__", type(plugin).__name__),
            hint="pass a class, and create files, locks and connections in its __init__, not in global variables",
        ) from error


def _dump(plugin: object, *, packages: bool) -> tuple[str, bytes]:
    payload = io.BytesIO()
    with _local_modules_by_value(packages):
        pickler = _Pickler(payload)
        pickler.dump(plugin)
        fingerprint = _Fingerprint(pickler)
        digest = fingerprint.of(plugin).hex()
    if packages:
        pickle.loads(payload.getvalue())
    return digest, pickle.dumps((_PYTHON, digest, tuple(sorted(fingerprint.modules)), payload.getvalue()))


def load(path: Path, where: str | None, name: str = "") -> type:
    """Load a snapshot as a class, whose ``__snapshot__`` is its Identity. Raise InputError on failure."""
    try:
        path = path.resolve(strict=True)
        if path not in _loaded or _loaded[path][1].is_spoiled():
            _loaded[path] = _load(path)
        classes = _loaded[path][0]
        return classes[""] if "" in classes else classes[name]
    except Exception as error:
        raise InputError(
            f"cannot load the plugin snapshot {path}: {type(error).__name__}: {error}",
            where=where,
            hint="call ksched.evaluate again, or define the plugin in a .py file",
        ) from error


_loaded: dict[Path, tuple[dict[str, type], LoadedCode]] = {}


def _load(path: Path) -> tuple[dict[str, type], LoadedCode]:
    python, digest, modules, payload = pickle.loads(path.read_bytes())
    if python != _PYTHON:
        raise ValueError(f"it needs Python {python}")
    with silenced():
        content = pickle.loads(payload)
    plugins = content if type(content) is dict else {"": content}
    for module in modules:
        if module in sys.modules:
            imported_afresh(module)

    def is_copied(module: str) -> bool:
        return _by_value(module) or (module not in modules and _editable_file(module) is not None)

    is_own = functools.cache(lambda module: module.partition(".")[0] != "ksched_plugins" and is_copied(module))
    classes = {}
    for name, plugin in plugins.items():
        # What an instance has in common with its class or with other plugins must not be copied with it.
        others = [type(plugin), *(other for other in plugins.values() if other is not plugin)]
        shared = {} if isinstance(plugin, type) else LoadedCode(others, is_own).reached
        classes[name] = _as_class(plugin, Identity(digest, modules), shared)
    return classes, LoadedCode(plugins.values(), is_own)


def _as_class(plugin: Any, identity: Identity, shared: dict[int, object]) -> type:
    cls = plugin if isinstance(plugin, type) else type(plugin)
    members: dict[str, Any] = {
        "__snapshot__": identity,
        "__doc__": cls.__doc__,
        "__module__": cls.__module__,
    }
    if plugin is cls:
        members["__new__"] = lambda _, *args, **kwargs: cls(*args, **kwargs)
        members["__signature__"] = inspect.signature(cls)
    else:  # every run starts from its own copy of the instance, which has its arguments already
        members["__new__"] = lambda _: copy.deepcopy(plugin, dict(shared))
        members |= {"Args": None, "name": getattr(plugin, "name", None)}
    return type(cls.__name__, (cls,), members)


class _Pickler(cloudpickle.Pickler):  # type: ignore[misc]
    def reducer_override(self, obj: Any) -> Any:
        if isinstance(obj, CodeType):  # cloudpickle may drop the name of its file, which errors have to show
            return marshal.loads, (marshal.dumps(obj),)
        if isinstance(obj, functools.cached_property):
            return functools.cached_property, (obj.func,), {"attrname": obj.attrname}
        if isinstance(obj, _CACHED_FUNCTION) and _by_value(obj.__module__):
            return _cached, (obj.__wrapped__, obj.cache_parameters())
        reduced = super().reducer_override(obj)
        if isinstance(obj, type) and reduced is not NotImplemented and len(reduced) > 2:
            # Drop cloudpickle's tracking id. With it, loading in this process would overwrite the methods of the
            # user's class with copies that no longer see the notebook's variables.
            make, (*args, _, extra), *rest = reduced
            return make, (*args, None, extra), *rest
        return reduced


def _cached(function: Any, parameters: dict[str, Any]) -> Any:
    return functools.lru_cache(**parameters)(function)


def _by_value(module: str) -> bool:
    return module == "__main__" or module not in sys.modules or module in cloudpickle.list_registry_pickle_by_value()


@contextmanager
def _local_modules_by_value(packages: bool) -> Iterator[None]:
    """Copy from the user's modules too: their files and their variables may have changed since they were imported."""
    projects: dict[str, list[ModuleType]] = {}
    for name, module in list(sys.modules.items()):
        if type(module) is ModuleType and module.__name__ == name and not _by_value(name):
            projects.setdefault(name.partition(".")[0], []).append(module)
    projects.pop("ksched_plugins", None)
    local = [
        module
        for modules in projects.values()
        if all(map(_is_editable, modules)) and (packages or not any(hasattr(one, "__path__") for one in modules))
        for module in modules
    ]
    for module in local:
        cloudpickle.register_pickle_by_value(module)
    try:
        yield
    finally:
        for module in local:
            cloudpickle.unregister_pickle_by_value(module)


def _is_editable(module: ModuleType) -> bool:
    """Test for Python source of the user, or a folder of it without ``__init__.py``."""
    if vars(module).get("__file__") is None and (folders := list(vars(module).get("__path__", ()))):
        return not any(_LIBRARIES.intersection(Path(folder).parts) for folder in folders)
    return _editable_file(module.__name__) is not None


def _editable_file(module: str) -> Path | None:
    """Return the source file of a module of the user or of a shipped plugin; None for a library."""
    top = module.partition(".")[0]
    if top in sys.stdlib_module_names or top in ("ksched", "__main__"):
        return None
    with suppress(ImportError, ValueError):
        file = Path(getattr(find_spec(module), "origin", None) or "")
        installed = _LIBRARIES.intersection(file.parts)
        if file.suffix == ".py" and (top == "ksched_plugins" or not installed):
            return file
    return None


class _Fingerprint:
    """Hashes what the pickler would write, without file names, line numbers, addresses and the order of sets."""

    def __init__(self, pickler: _Pickler) -> None:
        self.modules: set[str] = set()
        self._pickler = pickler
        self._seen: dict[int, tuple[object, bytes]] = {}
        self._depth = 0

    def of(self, value: Any) -> bytes:
        kind = type(value)
        if kind in (bytes, bytearray):
            return hashlib.sha256(b"bytes" + value).digest()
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
        if type(value) in (list, tuple, set, frozenset):
            return list(value)
        if type(value) is dict:
            return list(value.items())
        if isinstance(value, CodeType):
            arguments = value.co_argcount, value.co_kwonlyargcount, value.co_flags, value.co_varnames
            return [value.co_code, value.co_exceptiontable, value.co_consts, value.co_names, arguments]
        if isinstance(value, ModuleType):
            if _by_value(value.__name__):
                return [item for item in vars(value).items() if not item[0].startswith("__")]
            return [self._imported(value.__name__)]
        reduced = self._pickler.reducer_override(value)
        if isinstance(value, type | FunctionType):
            if reduced is NotImplemented or len(reduced) == 2:
                return [self._imported(value.__module__), value.__qualname__]
            return self._class_parts(value) if isinstance(value, type) else self._function_parts(value)
        if reduced is NotImplemented:
            reducer = self._pickler.dispatch_table.get(type(value))
            reduced = reducer(value) if reducer else value.__reduce_ex__(4)
        if isinstance(reduced, str):
            return [self._imported(getattr(value, "__module__", None)), reduced]
        return [*reduced[:3], *(list(items or ()) for items in reduced[3:5])]

    def _class_parts(self, cls: type) -> list[Any]:
        members = {name: one for name, one in vars(cls).items() if not name.startswith(_DERIVED + _LAZY_ANNOTATIONS)}
        return [cls.__name__, cls.__bases__, members, vars(cls).get("__pydantic_fields__")]

    def _function_parts(self, function: FunctionType) -> list[Any]:
        used = {}
        instructions = (step for code in nested_code(function.__code__) for step in dis.get_instructions(code))
        steps = [step for step in instructions if step.opname != "EXTENDED_ARG"]
        for number, step in enumerate(steps):
            if step.opname == "IMPORT_NAME":  # after its level and its names
                level, names = (before.argval for before in steps[number - 2 : number])
                self._imported_late("." * level + step.argval, function.__globals__.get("__package__"), names or ())
            elif step.opname in ("LOAD_GLOBAL", "LOAD_NAME") and step.argval in function.__globals__:
                used[step.argval] = function.__globals__[step.argval]
        defaults = function.__defaults__, function.__kwdefaults__
        return [function.__code__, defaults, function.__closure__, vars(function), used]

    def _imported_late(self, module: str, package: str | None, names: tuple[str, ...]) -> None:
        """Note an import inside a function, and those of its names that are modules."""
        with suppress(ImportError, ValueError):
            module = resolve_name(module, package)
            top = find_spec(module.partition(".")[0])
            self._imported(module)
            for name in names if top is not None and (top.origin is None or _editable_file(top.name)) else ():
                self._imported(f"{module}.{name}")

    def _imported(self, module: str | None) -> str | None:
        if module and _editable_file(module):
            self.modules.add(module)
        return module
