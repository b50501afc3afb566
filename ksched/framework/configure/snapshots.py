"""Snapshots of a policy as it is in memory when it is submitted: classes, instances and the variables that they use.

A snapshot is a pickle, referenced as ``path/Name-hash.pkl:Name``. Like a ``.py`` plugin it is code: loading it executes
it. The plugins of one policy are in one file, so that they share variables. Each run loads the file for itself.
"""

from __future__ import annotations

import enum
import functools
import gc
import importlib
import inspect
import io
import operator
import pickle
import sys
import threading
import uuid
import weakref
from collections.abc import Callable, Iterable, Mapping
from contextlib import nullcontext, suppress
from pathlib import Path
from types import CellType, FunctionType, ModuleType
from typing import Any, NamedTuple

from ksched.common.annotations import signature_of
from ksched.common.foreign_code import require_consent
from ksched.common.user_frames import note_plugin_module
from ksched.errors import InputError
from ksched.framework.configure.copying import instance_factory
from ksched.framework.configure.fingerprint import Fingerprint, editable_file
from ksched.framework.configure.models import Loader, loaded_models, with_current_classes
from ksched.framework.configure.moved_names import MigratingUnpickler
from ksched.framework.configure.pickling import CodePickler, own_variables, quiet_pickling, unpickle
from ksched.framework.configure.plugin_sources import Read, combined_digest, source_digest
from ksched.framework.configure.private_copy import PrivateCopy, active_copy, is_isolating, note_user_code, originals
from ksched.framework.configure.structure import Call, last, new_class
from ksched.framework.configure.used_files import note_identified
from ksched.framework.configure.user_code import UserCode

_PYTHON = "{}.{}".format(*sys.version_info)
_PROCESS = uuid.uuid4().hex
_NEW_LOCKS = {"lock": threading.Lock, "RLock": threading.RLock}
_DEEPEST_PATH = 5
_held: dict[str, Any] = {}
"""The objects of this process that snapshots refer to instead of containing them."""


class Identity(NamedTuple):
    """The hash of what a snapshot contains, and the editable modules that it imports instead."""

    digest: str
    modules: tuple[str, ...]

    def source_hash(self, read: Read) -> str:
        """Hash the snapshot together with the current source of those modules."""
        sources = [source_digest(name, file, read) for name in self.modules if (file := editable_file(name))]
        return combined_digest(self.digest, sources)


class Snapshot(NamedTuple):
    """A snapshot's hash and file content, and the types of its objects that no other process can get."""

    digest: str
    content: bytes
    local_types: tuple[str, ...] = ()
    shared_objects: int = 0
    """The number of objects that cannot be copied, apart from locks."""


class _Shared(NamedTuple):
    """An object that cannot be copied. Another process finds its own by ``path``, which starts at a module."""

    token: str
    type_name: str
    path: tuple[Any, ...] | None


@originals()
def dump(plugin: object, *, whole_modules: bool = False) -> Snapshot:
    """Take the snapshot of a plugin, or of a dict of several by name.

    It has all variables of their modules, except of a script. If some cannot be copied, it has only those that the
    plugins refer to, unless ``whole_modules`` is set.

    Raises:
        InputError: It cannot be pickled.
    """
    try:
        whole = _dump(plugin, whole_modules=True)
    except InputError:
        if whole_modules:
            raise
        return _dump(plugin, whole_modules=False)
    if whole.shared_objects and not whole_modules:
        with suppress(InputError):
            return min(whole, _dump(plugin, whole_modules=False), key=operator.attrgetter("shared_objects"))
    return whole


def _dump(plugin: object, *, whole_modules: bool, late_imports: tuple[str, ...] = ()) -> Snapshot:
    """Take a snapshot that also has the modules ``late_imports``, which functions import."""
    plugins = plugin.values() if type(plugin) is dict else [plugin]
    modules = [sys.modules[name] for name in late_imports]
    payload = io.BytesIO()
    pickler = _Pickler(payload, _code_of(plugins), whole_modules)
    try:
        pickler.dump(Call(last, modules, plugin))
        fingerprint = Fingerprint(pickler, pickler.shared)
        with quiet_pickling():
            digest = fingerprint.of([plugin, *modules]).hex()
        _unpickle(payload.getvalue(), PrivateCopy())
    except Exception as error:
        raise InputError(
            f"cannot be copied for its runs: {type(error).__name__}: {error}",
            where=", ".join(plugin) if type(plugin) is dict else getattr(plugin, "__name__", type(plugin).__name__),
            hint="name the plugin by its file, FILE.py:Class, or pass isolate=False to ksched.evaluate",
        ) from error
    by_source = sorted(fingerprint.modules.difference(late_imports))
    in_memory = [name for name in by_source if name in sys.modules and name in pickler.user_code]
    if whole_modules and in_memory:
        return _dump(plugin, whole_modules=True, late_imports=(*late_imports, *in_memory))
    content = pickle.dumps((_PYTHON, digest, tuple(by_source), payload.getvalue()))
    shared = [entry for entry in pickler.shared.values() if entry.type_name not in _NEW_LOCKS]
    unreachable = {entry.type_name for entry in shared if entry.path is None}
    return Snapshot(digest, content, tuple(sorted(unreachable)), len(shared))


def lend(plugin: object) -> Snapshot:
    """Make a snapshot that is loaded as the caller's own objects, until :func:`take_back`. Its hash is always new."""
    token = uuid.uuid4().hex
    _held[token] = plugin
    return Snapshot(token, pickle.dumps((_PYTHON, token, (), None)))


def take_back(snapshot: Snapshot) -> None:
    """End a loan."""
    del _held[snapshot.digest]


def load(path: Path, where: str | None, name: str = "") -> type:
    """Load a snapshot as a class, whose ``__snapshot__`` is its Identity. Raise InputError on failure."""
    require_consent(path)
    try:
        path = path.resolve(strict=True)
        destination = active_copy() or _copy_outside_runs(path, path.stat().st_mtime_ns)
        if str(path) not in destination.snapshots:
            with originals(), destination.modules.suspended():
                destination.snapshots[str(path)] = _load(path, destination)
        classes = destination.snapshots[str(path)]
        return classes[""] if "" in classes else classes[name]
    except Exception as error:
        raise InputError(
            f"cannot load the plugin snapshot {path}: {type(error).__name__}: {error}",
            where=where,
            hint="call ksched.evaluate again, or define the plugin in a .py file",
        ) from error


@functools.lru_cache(maxsize=1)
def _copy_outside_runs(path: Path, modified_ns: int) -> PrivateCopy:
    return PrivateCopy()


def _load(path: Path, destination: PrivateCopy) -> dict[str, type]:
    python, digest, modules, payload = pickle.loads(path.read_bytes())
    if python != _PYTHON:
        raise ValueError(f"it needs Python {python}")
    is_lent = payload is None
    if is_lent and (is_isolating() or digest not in _held):
        raise ValueError("a run with isolate=False cannot be simulated again")
    note_user_code()
    earlier = set(destination.modules.whole)
    content = _held[digest] if is_lent else _unpickle(payload, destination)
    files = map(destination.modules.file_of, destination.modules.whole.keys() - earlier)
    note_identified(Path(file) for file in files if file)
    if destination.modules.whole:
        destination.watch()
    plugins = content if type(content) is dict else {"": content}
    user_code = _code_of(plugins.values())
    for package in user_code.packages:
        note_plugin_module(package)
    classes = {}
    for name, plugin in plugins.items():
        make: Callable[..., object]
        if isinstance(plugin, type):
            make = plugin
        elif is_lent:
            make = functools.partial(last, plugin)
        else:  # each scheduler starts from its own copy of the instance
            others = [other for other in plugins.values() if other is not plugin]
            make = instance_factory(plugin, others, user_code)
        classes[name] = _as_class(plugin, make, Identity(digest, modules), user_code)
    return classes


def _as_class(plugin: Any, make: Callable[..., object], identity: Identity, user_code: UserCode) -> type:
    cls = plugin if isinstance(plugin, type) else type(plugin)
    members: dict[str, Any] = {
        "__snapshot__": identity,
        "__doc__": cls.__doc__,
        "__module__": cls.__module__,
        "__new__": lambda _, *args, **kwargs: make(*args, **kwargs),
    }
    if plugin is cls:
        members["__signature__"] = signature_of(cls)
    else:  # it has its arguments already
        members |= {"__signature__": inspect.Signature(), "Args": None, "name": getattr(plugin, "name", None)}
    return new_class(type(cls), cls.__name__, (cls,), members, list(filter(user_code.defines, cls.__mro__)))


def _code_of(plugins: Iterable[object]) -> UserCode:
    return UserCode(str(getattr(plugin, "__module__", "")).partition(".")[0] for plugin in plugins)


class _Pickler(CodePickler):
    def __init__(self, file: Any, user_code: UserCode, whole_modules: bool) -> None:
        self._models = loaded_models()
        super().__init__(file, user_code, whole_modules=whole_modules)
        self.shared: dict[int, _Shared] = {}
        self._importable: dict[str, dict[str, Any]] = {}

    def namespace(self, variables: dict[str, Any]) -> object:
        if variables.get("__spec__") is not None and variables["__name__"] != "__main__":
            self._importable[variables["__name__"]] = variables
        return super().namespace(variables)

    def persistent_id(self, obj: Any) -> tuple[Any, ...] | None:
        if type(obj) is _Shared:
            return "shared", *obj
        loaded = self._models.get(id(obj))
        # Every None would look like the loader's, and a class or enumeration member belongs to its module.
        if loaded is None or obj is None or isinstance(obj, int | type | enum.Enum):
            return None
        return "model", loaded.loader, loaded.args, loaded.kwargs, loaded.keys, *loaded.contents.definitions

    def share(self, obj: object) -> Any:
        token = f"{_PROCESS} {id(obj)}"
        _held[token] = obj
        self.shared[id(obj)] = _Shared(token, type(obj).__name__, self._path_to(obj))
        return last, (self.shared[id(obj)],)

    def _path_to(self, target: object) -> tuple[Any, ...] | None:
        """Search the importable modules, breadth first, for the keys that lead to an object."""
        level: list[tuple[tuple[Any, ...], object]] = [
            ((name,), own_variables(variables)) for name, variables in self._importable.items()
        ]
        seen = set()
        for _ in range(_DEEPEST_PATH):
            deeper = []
            for path, owner in level:
                for key, value in _members(owner).items():
                    if value is target:
                        return *path, key
                    if id(value) not in seen and not isinstance(value, ModuleType):
                        seen.add(id(value))
                        deeper.append(((*path, key), value))
            level = deeper
        return None


def _members(owner: object) -> Mapping[Any, Any]:
    if isinstance(owner, dict):
        return owner
    if isinstance(owner, FunctionType):
        return dict(enumerate((owner.__defaults__, owner.__kwdefaults__, owner.__closure__)))
    if isinstance(owner, list | tuple):
        return dict(enumerate(owner))
    if isinstance(owner, CellType):
        return dict(enumerate(gc.get_referents(owner)))
    return getattr(owner, "__dict__", {})


class _Unpickler(MigratingUnpickler):
    destination: PrivateCopy

    def persistent_load(self, key: tuple[Any, ...]) -> object:
        if key[0] == "model":
            _, loader, args, kwargs, keys, *definitions = key
            return functools.reduce(operator.getitem, keys, self._model(loader, args, kwargs, definitions))
        obj = _find_shared(_Shared(*key[1:]))
        self.destination.share(obj)
        return obj

    def _model(self, loader: Loader[..., Any], args: Any, kwargs: Any, definitions: list[Any]) -> Any:
        copy = self.destination
        call = loader.call_in_run(args, kwargs)
        if call not in copy.models:
            copy.modules.name_definitions(definitions)
            # The loader may unpickle objects of a script's classes, which a worker has only in this snapshot.
            needs_script = any(definition.__module__ == "__main__" for definition in definitions)
            with copy.modules.installed() if needs_script else nullcontext():
                copy.models[call] = with_current_classes(loader.loaded(args, kwargs), definitions)
        return copy.models[call]


def _find_shared(shared: _Shared) -> object:
    if shared.token in _held:
        return _held[shared.token]
    if shared.type_name in _NEW_LOCKS:
        return _NEW_LOCKS[shared.type_name]()
    if shared.path is None:
        raise ValueError(f"its {shared.type_name} exists only in the process that submitted it")
    module, *keys = shared.path
    obj: object = importlib.import_module(module)
    for key in keys:
        obj = _members(obj)[key]
    return obj


def _unpickle(payload: bytes, destination: PrivateCopy) -> Any:
    note_user_code(len(payload))
    unpickler = _Unpickler(io.BytesIO(payload))
    unpickler.destination = destination
    with destination.modules.suspended():
        content = unpickle(unpickler, destination.modules)
        copies = unpickler.memo.copy().values()
        destination.modules.name_definitions(copies)
    destination.weakly_held += filter(weakref.getweakrefcount, copies)
    return content
