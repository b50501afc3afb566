"""Reduce classes and their instances for pickle, so that rebuilding them runs none of the user's code.

A metaclass, ``__init_subclass__`` or ``__new__`` has done its work on the original. Run again, it would meet an empty
class or register it twice. Stored snapshots name the functions that rebuild, so they keep their names and parameters.
"""

from __future__ import annotations

import abc
import enum
import sys
from collections.abc import Callable, Sequence
from types import BuiltinFunctionType, FunctionType, GetSetDescriptorType, MemberDescriptorType
from typing import Any

from ksched.common.annotations import annotations_to_copy

SCALARS = (type(None), bool, int, float, complex, str, bytes)
"""The types whose equal values may be one object by chance."""
LAZY_ANNOTATIONS = ("__annotate_func__", "__annotations_cache__")
"""From Python 3.14 on. The function refers to the whole namespace of its class."""
_SET_AT_CREATION = ("__module__", "__slots__", "__orig_bases__", "__dict__", "__class__", "__name__")
_borrowers: set[int] = set()
"""The IDs of the living copies whose class has a finalizer."""


class Call:
    """Is unpickled as the result of a call."""

    def __init__(self, function: Callable[..., Any], *args: Any) -> None:
        self._reduced = (function, args)

    def __reduce__(self) -> Any:
        return self._reduced


def reduce_class(cls: type, users_bases: Sequence[type]) -> Any:
    """Reduce a class with all its attributes. ``users_bases`` are those of its ancestors that are copied too."""
    members = _members(cls)
    namespace = {name: members.pop(name) for name in _SET_AT_CREATION if name in members}
    namespace["__qualname__"] = cls.__qualname__
    if sys.version_info >= (3, 14):
        members["__annotations__"] = annotations_to_copy(cls)
    # Methods come first: another attribute may hold instances, which need __hash__ or __setstate__.
    names = sorted(members, key=lambda name: not isinstance(members[name], FunctionType))
    steps = [Call(set_member, cls, name, members[name]) for name in names]
    if isinstance(cls, abc.ABCMeta):
        registered = vars(abc)["_get_dump"](cls)[0]
        steps += [Call(abc.ABCMeta.register, cls, reference()) for reference in registered]
    return new_class, (type(cls), cls.__name__, cls.__bases__, namespace, users_bases), steps, None, None, last


def _members(cls: type) -> dict[str, Any]:
    """Return the attributes of a class, without those that the interpreter makes."""
    return {
        name: member
        for name, member in vars(cls).items()
        if name not in ("_abc_impl", *LAZY_ANNOTATIONS)
        and not (type(member) in (MemberDescriptorType, GetSetDescriptorType) and member.__name__ == name)
    }


def reduce_instance(obj: Any, *, is_users: bool) -> Any:
    """Reduce an object. A class that says how it is pickled is obeyed, unless it is an enumeration of the user's."""
    cls: Any = type(obj)
    if is_users and isinstance(obj, enum.Enum):
        return _reduce_member(obj)
    reduced = obj.__reduce_ex__(5)
    is_exception = cls.__reduce__ is BaseException.__reduce__
    if is_users and is_exception:
        return new_object, (cls, obj.args, {}), vars(obj), None, None, set_state
    if cls.__reduce_ex__ is not object.__reduce_ex__ or cls.__reduce__ is not object.__reduce__:
        return reduced
    make, args, state, items, pairs = reduced
    has_plain_state = not hasattr(cls, "__setstate__")
    if is_users and len(args) == 1:
        scalars = {}
        if has_plain_state and type(state) is dict and cls.__hash__ not in (None, object.__hash__):
            # In a cycle, it is put into a set before it has its whole state.
            scalars = {name: value for name, value in state.items() if type(value) in SCALARS}
        make = new_object
        args = (cls, (), scalars)
    # pickle would ask the empty object's __getattr__ for __setstate__, and set its slots through __setattr__.
    return make, args, state, items, pairs, set_state if has_plain_state else None


def _reduce_member(member: Any) -> Any:
    native = _native_base(type(member))
    args = ()
    if hasattr(native, "__getnewargs__"):
        args = native.__getnewargs__(member)
    elif native is not object:
        args = native.__reduce__(member)[1]
    return new_object, (type(member), args, {"_name_": member._name_}), vars(member), None, None, set_state


def _native_base(cls: type) -> Any:
    """Return the nearest ancestor whose ``__new__`` is not written in Python."""
    return next(base for base in cls.__mro__ if isinstance(vars(base).get("__new__"), BuiltinFunctionType))


# -- rebuilding ---------------------------------------------------------------------------------------------


def last(*values: Any) -> Any:
    """Return the last argument. The others only have to be unpickled before it."""
    return values[-1]


def new_class(
    metaclass: Any, name: str, bases: tuple[type, ...], namespace: dict[str, Any], users_bases: Sequence[type]
) -> type:
    """Make a class without calling its metaclass, or the ``__init_subclass__`` of one of ``users_bases``."""
    hooks = {base: vars(base)["__init_subclass__"] for base in users_bases if "__init_subclass__" in vars(base)}
    native = _native_base(metaclass)
    for base in hooks:
        native.__delattr__(base, "__init_subclass__")
    try:
        cls: type = native.__new__(metaclass, name, bases, namespace)
        native.__init__(cls, name, bases, namespace)
    finally:
        for base, hook in hooks.items():
            set_member(base, "__init_subclass__", hook)
    if isinstance(cls, abc.ABCMeta):
        vars(abc)["_abc_init"](cls)
    return cls


def set_member(cls: type, name: str, member: Any) -> None:
    """Set an attribute of a class, whatever its metaclass allows."""
    if name == "__del__":
        member = _Finalizer(member)
    _native_base(type(cls)).__setattr__(cls, name, member)


class _Finalizer:
    """A ``__del__`` that skips copied objects: what it would close or delete belongs to their originals."""

    def __init__(self, method: Any) -> None:
        self._method = method

    def __get__(self, obj: object, owner: type | None = None) -> Any:
        if obj is None:
            return self
        return lambda: self(obj)

    def __call__(self, obj: object) -> None:
        if id(obj) in _borrowers:
            _borrowers.remove(id(obj))
        else:
            self._method(obj)


def new_object(cls: type, args: tuple[Any, ...], attributes: dict[str, Any]) -> object:
    """Make an instance without calling its class."""
    obj = _native_base(cls).__new__(cls, *args)
    if isinstance(getattr(cls, "__del__", None), _Finalizer):
        _borrowers.add(id(obj))
    set_state(obj, attributes)
    return obj


def set_state(obj: object, state: Any) -> None:
    """Set the attributes and slots that ``object.__getstate__`` returned."""
    attributes, slots = state if type(state) is tuple else (state, {})
    if attributes:
        variables = object.__getattribute__(obj, "__dict__")
        for name, value in list(attributes.items()):
            variables.pop(name, None)  # those that were set early get their place in the order
            variables[name] = value
    for name, value in slots.items():
        object.__setattr__(obj, name, value)
