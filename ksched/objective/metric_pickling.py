"""Pickle the user's metrics for the workers of an objective, whose annotations cloudpickle would evaluate."""

from __future__ import annotations

import io
import sys
from types import FunctionType
from typing import Any

import cloudpickle

from ksched.common.annotations import annotations_to_copy
from ksched.common.lazy_imports import resolve_lazy_imports
from ksched.framework.configure.reducers import reduce_deferred, reduce_type_variable


def dumps(metrics: object) -> bytes:
    """Pickle metrics as cloudpickle does."""
    if sys.version_info < (3, 14):
        return bytes(cloudpickle.dumps(metrics))
    file = io.BytesIO()
    _Pickler(file).dump(metrics)
    return file.getvalue()


class _Pickler(cloudpickle.Pickler):  # type: ignore[misc]
    def reducer_override(self, obj: Any) -> Any:
        if not isinstance(obj, FunctionType):
            return reduce_deferred(obj) or reduce_type_variable(obj) or super().reducer_override(obj)
        if obj.__name__ == "__annotate__":  # it refers to the whole namespace of its class
            return type(None), ()
        resolve_lazy_imports(obj.__globals__)
        try:
            return super().reducer_override(obj)
        except Exception:  # it goes by value, and an annotation has no value
            return super().reducer_override(_with_forward_references(obj))


def _with_forward_references(function: FunctionType) -> FunctionType:
    """Return an equal function whose annotations can be read."""
    twin = FunctionType(function.__code__, function.__globals__, None, function.__defaults__, function.__closure__)
    for name in ("__name__", "__qualname__", "__module__", "__doc__", "__kwdefaults__", "__dict__"):
        setattr(twin, name, getattr(function, name))
    twin.__annotations__ = annotations_to_copy(function)
    return twin
