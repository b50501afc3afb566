"""Fingerprints of what a plugin could change or keep: a table, a pod, its own instance, its module's globals."""

from __future__ import annotations

import itertools
import pickle
from collections.abc import Iterator, Mapping
from types import CodeType, FunctionType, ModuleType
from typing import Any

import numpy as np
from pydantic import BaseModel

from ksched.common.lazy_imports import resolve_lazy_imports
from ksched.tables import Memo, NodeTable, NodeView, PodView
from ksched.tables.arrays import Int64Array

_MAX_DEPTH = 8


def table_state(table: NodeTable) -> Any:
    """Snapshot the data that a table's views expose."""
    return frozen(
        {
            "names": list(table.index),
            "nodes": [node.to_dict() for node in table.nodes],
            "allocatable": _by_resource(table, table.allocatable),
            "requested": _by_resource(table, table.requested),
            "nonzero": table.nonzero[:, : table.n],
            "unschedulable": NodeView(table).unschedulable,
            "devices": [table.devices.free[: table.devices.count[row], row] for row in range(table.n)],
            "device holders": [np.trim_zeros(table.devices.holders[:, row], "b") for row in range(table.n)],
            "pods": [(name, placed.pod.key, placed.devices) for name, placed in table.pods()],
        }
    )


def _by_resource(table: NodeTable, amounts: Int64Array) -> dict[str, Int64Array]:
    """Return the non-zero rows by resource name; a table keeps a row for every resource it has seen."""
    rows = [(name, amounts[table.resource_row(name), : table.n]) for name in sorted(table.resources.values)]
    return {name: values for name, values in rows if values.any()}


def pod_state(pod: PodView) -> Any:
    """Snapshot the pod data that plugins can see."""
    return frozen([pod.pod.to_dict(), dict(pod.requests), dict(pod.nonzero_requests), pod.images])


def kept_state(plugin: Any) -> dict[str, Any]:
    """Snapshot the state a plugin could keep between calls, keyed by descriptive names.

    Its attributes, those of its classes, and the globals, closures and mutable defaults of its methods.
    """
    kept = {f"self.{key}": frozen(value) for key, value in _attributes(plugin)}
    for cls in type(plugin).__mro__[:-1]:
        for key, value in vars(cls).items():
            if isinstance(value, FunctionType):
                kept.update(_function_state(value, f"{cls.__name__}.{key}", set()))
            elif not key.startswith("__") and not isinstance(value, property):
                kept[f"{cls.__name__}.{key}"] = frozen(value)
    return kept


def _function_state(function: FunctionType, called: str, seen: set[FunctionType]) -> dict[str, Any]:
    if function in seen:
        return {}
    seen.add(function)
    state = {
        f"a default argument of {called}": frozen((function.__defaults__, function.__kwdefaults__)),
        f"attributes of {called}": frozen(function.__dict__),
    }
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        try:
            state[f"variable {name} enclosing {called}"] = frozen(cell.cell_contents)
        except ValueError:
            continue
    resolve_lazy_imports(function.__globals__)
    for name in sorted(_names(function.__code__)):
        if name not in function.__globals__:
            continue
        value = function.__globals__[name]
        if isinstance(value, FunctionType):
            if value.__module__ == function.__module__:
                state.update(_function_state(value, name, seen))
        elif isinstance(value, type):
            if value.__module__ == function.__module__:
                plain = {k: v for k, v in vars(value).items() if not callable(v) and not k.startswith("__")}
                state[f"class {name}"] = frozen(plain)
        elif not isinstance(value, ModuleType):
            state[f"global {name}"] = frozen(value)
    return state


def _names(code: CodeType) -> set[str]:
    names = set(code.co_names)
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            names |= _names(constant)
    return names


def _attributes(plugin: Any) -> Iterator[tuple[str, Any]]:
    yield from getattr(plugin, "__dict__", {}).items()
    for cls in type(plugin).__mro__:
        for slot in getattr(cls, "__slots__", ()):
            if hasattr(plugin, slot):
                yield slot, getattr(plugin, slot)


def frozen(value: Any, depth: int = 0) -> Any:
    """Convert ``value`` to immutable values that compare by content; opaque objects are pickled."""
    if value is None or isinstance(value, (bool, int, float, complex, str, bytes, itertools.count)):
        return repr(value)
    if depth > _MAX_DEPTH:
        return "..."
    if isinstance(value, np.ndarray):
        return ("array", value.shape, str(value.dtype), value.tobytes())
    if isinstance(value, BaseModel):
        return ("model", type(value).__name__, frozen(value.__dict__, depth + 1))
    if isinstance(value, Memo):
        return ("memo",)  # forgetting it changes no answer
    if isinstance(value, Mapping):
        return ("map", tuple((frozen(k, depth + 1), frozen(v, depth + 1)) for k, v in value.items()))
    if isinstance(value, (list, tuple)):
        return ("list", tuple(frozen(item, depth + 1) for item in value))
    if isinstance(value, (set, frozenset)):
        return ("set", tuple(sorted(repr(frozen(item, depth + 1)) for item in value)))
    try:
        return ("object", pickle.dumps(value))
    except Exception:
        # Not picklable (a compiled function, a lock): use its attributes if it has any.
        return ("object", type(value).__name__, frozen(getattr(value, "__dict__", None), depth + 1))
