"""Tell whether the user's variables have changed, by checksums that hold within one process."""

from __future__ import annotations

import pickle
import zlib
from collections import defaultdict
from collections.abc import Mapping
from contextlib import suppress
from types import FunctionType, ModuleType
from typing import Any

from ksched.framework.configure.models import shared_parts
from ksched.framework.configure.pickling import own_variables, quiet_pickling

_BYTES_PER_OBJECT = 200
"""So many bytes take as long to sum as one object takes to visit."""


class Checksum(pickle.Pickler):
    """Sums up the data that a value holds, without its code, ksched's own objects and those with the ids ``constants``.

    Attributes:
        value: The checksum.
        cost: The work that it took, in objects visited.
    """

    def __init__(self, of: object, constants: set[int]) -> None:
        self.value = 0
        self.cost = 0
        self._constants = constants
        super().__init__(self, protocol=5)
        with suppress(Exception):
            self.dump(of)

    def write(self, data: Any) -> None:
        content = data.raw() if isinstance(data, pickle.PickleBuffer) else data
        self.value = zlib.crc32(content, self.value)
        self.cost += len(content) // _BYTES_PER_OBJECT

    def persistent_id(self, obj: Any) -> int | None:
        self.cost += 1
        if type(obj) in (str, tuple):  # a model that is loaded later may have the same constants
            return None
        is_fixed = isinstance(obj, type | FunctionType | ModuleType) or id(obj) in self._constants
        return 0 if is_fixed else None

    def reducer_override(self, obj: Any) -> Any:
        if type(obj).__module__.startswith("ksched."):  # views of pods and nodes fill their caches when they are read
            return int, ()
        if isinstance(obj, defaultdict) and obj.default_factory is not None:
            return _without_defaults(obj, obj.default_factory())
        try:
            reduced = obj.__reduce_ex__(5)
        except Exception:
            return int, ()
        return (int, ()) if isinstance(reduced, str) else reduced


def _without_defaults(entries: Mapping[Any, Any], default: object) -> Any:
    """Reduce a ``defaultdict`` without the entries that a lookup alone would have made."""
    unchanged = pickle.dumps(default) if hasattr(default, "shape") else None
    kept = []
    for key, value in entries.items():
        is_default = value == default if unchanged is None else pickle.dumps(value) == unchanged
        if not is_default:
            kept.append((key, value))
    return list, (kept,)


def checksums(module: ModuleType) -> dict[str, int]:
    """Return a checksum of each variable of a module and of its classes, by dotted name."""
    values = {}
    for name, value in own_variables(vars(module)).items():
        values[f"{module.__name__}.{name}"] = value
        if isinstance(value, type) and value.__module__ == module.__name__:
            values |= {f"{module.__name__}.{name}.{key}": member for key, member in vars(value).items()}
    sums = {}
    models = shared_parts()
    with quiet_pickling():
        for name, value in values.items():
            if not name.endswith("__") and not isinstance(value, type | FunctionType | ModuleType):
                sums[name] = Checksum(value, models).value
    return sums
