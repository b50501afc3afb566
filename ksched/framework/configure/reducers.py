"""Reduce the objects of Python and NumPy that pickle refuses, or separates from what they are a view of.

Stored snapshots name the functions that rebuild, so they keep their names and parameters.
"""

from __future__ import annotations

import functools
import gc
import itertools
import struct
import sys
import threading
import typing
import weakref
from collections.abc import Callable, Iterator
from types import CellType, MappingProxyType
from typing import Any

import numpy as np

from ksched.common.annotations import bounds_to_copy
from ksched.common.lazy_imports import LAZY_IMPORT, reduce_lazy_import
from ksched.framework.configure.structure import new_object

if sys.version_info >= (3, 14):
    from annotationlib import Format, ForwardRef, call_evaluate_function

_TYPING_ALIAS = type(typing.SupportsAbs[int])


def reduce_known(obj: Any) -> Any:
    """Reduce an object of one of these types; return None for any other."""
    if reducer := _REDUCERS.get(type(obj)):
        return reducer(obj)
    if isinstance(obj, property):
        return new_property, (type(obj), obj.fget, obj.fset, obj.fdel, obj.__doc__), getattr(obj, "__dict__", None)
    if isinstance(obj, functools.cached_property):
        return type(obj), (obj.func,), {"attrname": obj.attrname}
    if isinstance(obj, _TYPING_ALIAS):  # subscripting it again would keep the whole copy alive in typing's cache
        return _reduce_attributes(obj)
    return reduce_deferred(obj)


def reduce_deferred(obj: Any) -> Any:
    """Reduce what stands for an annotation or an import that has no value yet; return None for any other object."""
    if type(obj) is LAZY_IMPORT:
        return reduce_lazy_import(obj)
    if sys.version_info >= (3, 14) and type(obj) is ForwardRef:
        # Its text is enough. It also holds the namespaces in which it arose.
        make = functools.partial(ForwardRef, module=obj.__forward_module__, owner=obj.__owner__)
        return make, (obj.evaluate(format=Format.STRING),)
    if sys.version_info >= (3, 14) and type(obj) is typing.TypeVar and obj.__infer_variance__:
        return reduce_type_variable(obj)  # as in ``def f[T: Bound]``, it belongs to no module
    return None


def reduce_type_variable(obj: Any) -> Any:
    """Reduce a type variable, NewType or type alias by value; return None for any other object."""
    if type(obj) is typing.TypeVar:
        bound, constraints = bounds_to_copy(obj)
        options = {"bound": bound, "covariant": obj.__covariant__, "contravariant": obj.__contravariant__}
        return functools.partial(typing.TypeVar, **options), (obj.__name__, *constraints)
    if type(obj) in (typing.ParamSpec, typing.TypeVarTuple):
        return type(obj), (obj.__name__,)
    if type(obj) is typing.NewType:
        return _reduce_attributes(obj)
    if sys.version_info >= (3, 14) and type(obj) is typing.TypeAliasType:
        # As text, since it may name itself.
        value = ForwardRef(call_evaluate_function(obj.evaluate_value, Format.STRING), module=obj.__module__)
        return functools.partial(typing.TypeAliasType, type_params=obj.__type_params__), (obj.__name__, value)
    return None


def _reduce_array(array: np.ndarray[Any, Any]) -> Any:
    """Keep a view a view, as of a layer's weights in one vector of parameters."""
    base = array.base
    if type(base) is not np.ndarray or not base.flags.forc or base.dtype.hasobject or not array.size:
        return array.__reduce_ex__(5)
    offset = array.ctypes.data - base.ctypes.data
    return new_view, (array.flags.writeable, array.shape, array.dtype, base, offset, array.strides)


def _reduce_cell(cell: CellType) -> Any:
    try:
        return CellType, (), {"cell_contents": cell.cell_contents}, None, None, set_attributes
    except ValueError:  # it is empty
        return CellType, ()


def _reduce_count(count: Any) -> Any:
    arguments = repr(count).removeprefix("count(").removesuffix(")").split(", ")
    return itertools.count, tuple(int(text) if text.lstrip("-").isdigit() else float(text) for text in arguments)


def _reduce_cycle(cycle: Any) -> Any:
    """From Python 3.14 on, a cycle cannot be pickled. One that has not started is known by its iterator."""
    match gc.get_referents(cycle):
        case [*_, Iterator() as source, []]:
            return itertools.cycle, (source,)
    return None


def _reduce_attributes(obj: object) -> Any:
    return new_object, (type(obj), (), vars(obj))


def _reduce_weak_mapping(mapping: Any) -> Any:
    return type(mapping), (), None, None, iter(list(mapping.items()))


def _view_reducer(make: Callable[[Any], object]) -> Callable[[object], Any]:
    """Make the reducer of a view, whose mapping only the garbage collector gives access to."""
    return lambda view: (make, tuple(gc.get_referents(view)))


_REDUCERS: dict[type, Callable[[Any], Any]] = {
    np.ndarray: _reduce_array,
    CellType: _reduce_cell,
    itertools.count: _reduce_count,
    itertools.cycle: _reduce_cycle,
    functools.partialmethod: _reduce_attributes,
    struct.Struct: lambda layout: (struct.Struct, (layout.format,)),
    threading.local: lambda local: (threading.local, (), vars(local)),
    typing.ParamSpecArgs: lambda args: (getattr, (args.__origin__, "args")),
    typing.ParamSpecKwargs: lambda kwargs: (getattr, (kwargs.__origin__, "kwargs")),
    weakref.ref: lambda reference: (new_reference, (reference(),)),
    weakref.WeakKeyDictionary: _reduce_weak_mapping,
    weakref.WeakValueDictionary: _reduce_weak_mapping,
    MappingProxyType: _view_reducer(MappingProxyType),
    type({}.keys()): _view_reducer(dict.keys),
    type({}.values()): _view_reducer(dict.values),
    type({}.items()): _view_reducer(dict.items),
}


# -- rebuilding ---------------------------------------------------------------------------------------------


def set_attributes(obj: object, attributes: dict[str, Any]) -> None:
    """Set attributes by name."""
    for name, value in attributes.items():
        setattr(obj, name, value)


def new_view(is_writeable: bool, *layout: Any) -> np.ndarray[Any, Any]:
    """Make a view from the arguments of ``np.ndarray``."""
    view: np.ndarray[Any, Any] = np.ndarray(*layout)
    if not is_writeable:
        view.flags.writeable = False
    return view


def new_property(cls: type[property], *parts: Any) -> property:
    """Make a property of any subclass from the arguments of ``property``."""
    made = property.__new__(cls)
    property.__init__(made, *parts)
    return made


def new_reference(target: object) -> weakref.ref[Any]:
    """Make a weak reference, which is dead if ``target`` is None."""
    return weakref.ref(set() if target is None else target)
