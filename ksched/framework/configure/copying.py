"""Copy the user's modules within one process, and tell whether a copy's variables have changed."""

from __future__ import annotations

import io
import pickle
import zlib
from collections.abc import Mapping
from contextlib import suppress
from types import CodeType, FunctionType, ModuleType
from typing import Any

import numpy as np

from ksched.framework.configure.models import loaded_models
from ksched.framework.configure.pickling import CodePickler, UserCode, last, own_variables, quiet_pickling, unpickle
from ksched.framework.configure.private_copy import PrivateCopy, note_user_code


class _Kept:
    """Is unpickled as the very object that it holds."""

    def __init__(self, obj: object) -> None:
        self.obj = obj


class _Unpickler(pickle.Unpickler):
    kept: dict[int, object]

    def persistent_load(self, key: int) -> object:
        return self.kept[key]


class Copier(CodePickler):
    """Copies modules one after another. What two of them have in common is copied once."""

    def __init__(self, destination: PrivateCopy) -> None:
        self._stream = io.BytesIO()
        self._models = loaded_models()
        super().__init__(self._stream, UserCode(), whole_modules=True)
        self._destination = destination
        self._unpickler = _Unpickler(self._stream)
        self._unpickler.kept = {}

    def copy(self, module: ModuleType) -> ModuleType:
        """Copy a module, and the user's modules that it refers to."""
        self.user_code.packages.add(module.__name__.partition(".")[0])
        self.dump(module)
        note_user_code(self._stream.tell())
        self._stream.seek(0)
        copied: ModuleType = unpickle(self._unpickler, self._destination)
        self._stream.seek(0)
        self._stream.truncate()
        return copied

    def persistent_id(self, obj: Any) -> int | None:
        if type(obj) is _Kept:
            obj = obj.obj
        elif id(obj) not in self._models:
            return None
        self._unpickler.kept[id(obj)] = obj
        return id(obj)

    def reducer_override(self, obj: Any) -> Any:
        is_read_only = isinstance(obj, np.ndarray) and not obj.flags.writeable
        is_library_class = isinstance(obj, type) and not self.is_users(obj)
        if is_read_only or is_library_class or isinstance(obj, CodeType):
            return last, (_Kept(obj),)
        return super().reducer_override(obj)

    def namespace(self, variables: dict[str, Any]) -> object:
        namespace = super().namespace(variables)
        earlier = self._destination.modules.get(variables["__name__"]) if self.is_whole(variables) else None
        return namespace if earlier is None else _Kept(earlier)  # a snapshot may have brought the module along

    def share(self, obj: object) -> Any:
        self._destination.share(obj)
        return last, (_Kept(obj),)


class _Checksum(pickle.Pickler):
    """Sums up the data that a value holds, without its code."""

    def __init__(self) -> None:
        self.value = 0
        super().__init__(self, protocol=5)

    def write(self, data: Any) -> None:
        self.value = zlib.crc32(data.raw() if isinstance(data, pickle.PickleBuffer) else data, self.value)

    def persistent_id(self, obj: Any) -> int | None:
        is_fixed = isinstance(obj, type | FunctionType | ModuleType) or id(obj) in loaded_models()
        return 0 if is_fixed else None

    def reducer_override(self, obj: Any) -> Any:
        try:
            reduced = obj.__reduce_ex__(5)
        except Exception:
            return int, ()
        return (int, ()) if isinstance(reduced, str) else reduced


def checksums(modules: Mapping[str, ModuleType]) -> dict[str, int]:
    """Return a checksum of each variable of some modules and of their classes, by dotted name."""
    values = {}
    for module_name, module in modules.items():
        for name, value in own_variables(vars(module)).items():
            values[f"{module_name}.{name}"] = value
            if isinstance(value, type) and value.__module__ == module_name:
                values |= {f"{module_name}.{name}.{key}": member for key, member in vars(value).items()}
    sums = {}
    with quiet_pickling():
        for name, value in values.items():
            if not name.endswith("__") and not isinstance(value, type | FunctionType | ModuleType):
                checksum = _Checksum()
                with suppress(Exception):
                    checksum.dump(value)
                sums[name] = checksum.value
    return sums
