"""Copy the user's modules and instances within one process."""

from __future__ import annotations

import enum
import io
import pickle
import sys
from collections.abc import Callable, Mapping
from types import CodeType, FunctionType, ModuleType
from typing import Any

import numpy as np

from ksched.framework.configure.models import shared_parts
from ksched.framework.configure.pickling import NOWHERE, CodePickler, own_variables, quiet_pickling, unpickle
from ksched.framework.configure.private_copy import PrivateCopy, note_user_code
from ksched.framework.configure.structure import SCALARS, last
from ksched.framework.configure.user_code import UserCode


class _Kept:
    """Is unpickled as the very object that it holds."""

    def __init__(self, obj: object) -> None:
        self.obj = obj


class _Unpickler(pickle.Unpickler):
    def __init__(self, file: io.BytesIO, kept: dict[int, object]) -> None:
        super().__init__(file)
        self._kept = kept

    def persistent_load(self, key: int) -> object:
        return self._kept[key]


class _Globals:
    """Stands for a module of which only the variables are at hand."""

    def __init__(self, variables: dict[str, Any]) -> None:
        self.__dict__ = variables


class _LocalPickler(CodePickler):
    """Pickles for this process, in which a copy can refer to what never changes or cannot be copied.

    Args:
        file: Receives the pickle.
        user_code: What is copied.
        kept: By the ``id`` of an object, what a copy gets in its place. The pickler adds to it.
    """

    def __init__(self, file: Any, user_code: UserCode, kept: dict[int, object]) -> None:
        self.kept = kept
        self._models = shared_parts()
        super().__init__(file, user_code, whole_modules=True)

    def persistent_id(self, obj: Any) -> int | None:
        if type(obj) is _Kept:
            obj = obj.obj
        elif id(obj) not in self._models and id(obj) not in self.kept:
            return None
        self.kept.setdefault(id(obj), obj)
        return id(obj)

    def reducer_override(self, obj: Any) -> Any:
        if not self.is_constant(obj):
            reduced = super().reducer_override(obj)
            if not isinstance(reduced, str):  # the name of a global variable
                return reduced
        return last, (_Kept(obj),)

    def is_constant(self, obj: object) -> bool:
        """Return whether an object needs no copy."""
        if isinstance(obj, np.ndarray):
            return not any(isinstance(array, np.ndarray) and array.flags.writeable for array in (obj, obj.base))
        if isinstance(obj, type):
            return not self.user_code.defines(obj)
        return isinstance(obj, CodeType)

    def share(self, obj: object) -> Any:
        return last, (_Kept(obj),)


class Copier(_LocalPickler):
    """Copies modules one after another. What two of them have in common is copied once."""

    def __init__(self, destination: PrivateCopy) -> None:
        self._stream = io.BytesIO()
        super().__init__(self._stream, UserCode(), {})
        self._destination = destination
        self._unpickler = _Unpickler(self._stream, self.kept)
        self._known_modules: set[str] = set()
        self._replaced: list[object] = []
        """Holds the originals that ``kept`` replaces, so that their IDs are not reused."""

    def copy_module(self, module: ModuleType) -> ModuleType:
        """Copy a module, and the user's modules that it refers to."""
        self.user_code.packages.add(module.__name__.partition(".")[0])
        copied: ModuleType = self.copy(module)
        return copied

    def copy(self, obj: object) -> Any:
        """Copy an object. Where it refers to a module that the run has, the copy refers to the run's."""
        modules = self._destination.modules
        for name, earlier in (modules.partial | modules.whole).items():
            if name not in self._known_modules and name in sys.modules:
                self._reuse(sys.modules[name], earlier)
        self.dump(obj)
        note_user_code(self._stream.tell())
        self._stream.seek(0)
        copied = unpickle(self._unpickler, modules)
        self._stream.seek(0)
        self._stream.truncate()
        self._known_modules.update(modules.whole)
        return copied

    def _reuse(self, original: ModuleType, copied: ModuleType) -> None:
        """Let what another module has imported from ``original`` lead to the copy that a snapshot brought along."""
        for name, value in own_variables(vars(original)).items():
            if type(value) not in (*SCALARS, tuple) and name in vars(copied):
                self._replaced.append(value)
                self.kept.setdefault(id(value), vars(copied)[name])

    def is_whole(self, variables: dict[str, Any]) -> bool:
        return super().is_whole(variables) and variables["__name__"] not in self._destination.modules.partial

    def namespace(self, variables: dict[str, Any]) -> object:
        namespace = super().namespace(variables)
        modules = self._destination.modules
        copies = modules.whole if self.is_whole(variables) else modules.partial
        earlier = copies.get(variables.get("__name__", ""))
        return namespace if earlier is None else _Kept(earlier)

    def share(self, obj: object) -> Any:
        self._destination.share(obj)
        return super().share(obj)


class _InstancePickler(_LocalPickler):
    """Stops at classes, modules and global variables."""

    def is_constant(self, obj: object) -> bool:
        return isinstance(obj, type | ModuleType) or super().is_constant(obj)

    def is_whole(self, variables: dict[str, Any]) -> bool:
        return False

    def namespace(self, variables: dict[str, Any]) -> object:
        return _Kept(_Globals(variables))

    def needed_globals(self, function: FunctionType) -> dict[str, Any]:
        return {}


def instance_factory(instance: object, others: list[object], user_code: UserCode) -> Callable[[], object]:
    """Return a function that copies an instance, except for what its classes, globals or ``others`` refer to as well.

    Unlike with ``copy.deepcopy``, the copy's closures, bound methods and array views lead to its own attributes.
    """
    own = _InstancePickler(NOWHERE, user_code, {})
    own.dump(instance)
    boundary = [own_variables(vars(obj)) if type(obj) is _Globals else obj for obj in own.kept.values()]
    outside = _LocalPickler(NOWHERE, user_code, {})
    outside.dump([boundary, others])
    common = {key: obj for key, (_, obj) in outside.memo.copy().items()}
    stream = io.BytesIO()
    _InstancePickler(stream, user_code, common).dump(instance)
    content = stream.getvalue()

    def copy_instance() -> object:
        note_user_code(len(content))
        with quiet_pickling():
            return _Unpickler(io.BytesIO(content), common).load()

    return copy_instance


def copy_model(model: object, replacements: list[tuple[Any, Any]]) -> object:
    """Copy a model, except for its shared parts. Each pair is a class or function, and what the copy has instead."""
    kept = {}
    for old, new in replacements:
        kept[id(old)] = new
        if isinstance(old, enum.EnumType):
            members: Mapping[str, object] = old.__members__
            kept |= {id(member): new.__members__.get(name, member) for name, member in members.items()}
    stream = io.BytesIO()
    _ModelPickler(stream, UserCode(old.__module__.partition(".")[0] for old, _ in replacements), kept).dump(model)
    stream.seek(0)
    with quiet_pickling():
        return _Unpickler(stream, kept).load()


class _ModelPickler(_InstancePickler):
    def is_constant(self, obj: object) -> bool:
        return (isinstance(obj, FunctionType) and "<" in obj.__qualname__) or super().is_constant(obj)
