"""The base of all object models: immutability, JSON names, cheap copies and lossless output.

Models are pydantic models with Kubernetes' camelCase names as aliases of snake_case attributes. They validate once,
when a manifest is read; afterwards objects are shared, never changed, and new versions are made by
:meth:`KubeModel.replaced`, which copies one level and validates nothing.
"""

from collections.abc import Callable, Mapping
from functools import cache, lru_cache
from typing import Annotated, Any, Final, Generic, Self, TypeVar
from weakref import WeakSet

from pydantic import (
    BaseModel,
    ConfigDict,
    PlainValidator,
    StrictBool,
    StrictInt,
    StrictStr,
    ValidatorFunctionWrapHandler,
    WrapValidator,
)

from ksched.objects.machinery.quantity import Quantity


class _NullTuple(tuple[Any, ...]):
    """An empty list that was ``null`` in the manifest and is written back as null."""

    __slots__ = ()


class _NullDict(dict[str, Any]):
    """An empty map that was ``null`` in the manifest and is written back as null."""

    __slots__ = ()


_NULL_TUPLE: Final = _NullTuple()
_NULL_DICT: Final = _NullDict()


def _list_or_null(value: Any, handler: ValidatorFunctionWrapHandler) -> Any:
    return _NULL_TUPLE if value is None else handler(value)


def _map_or_null(value: Any, handler: ValidatorFunctionWrapHandler) -> Any:
    return _NULL_DICT if value is None else handler(value)


def _struct_or_null(value: Any, handler: ValidatorFunctionWrapHandler) -> Any:
    return handler({} if value is None else value)


_T = TypeVar("_T")
_M = TypeVar("_M", bound="KubeModel")
# In Go's JSON null means absent: here it gives an empty list or map, never None.
Many = Annotated[tuple[_T, ...], WrapValidator(_list_or_null)]
Map = Annotated[dict[str, _T], WrapValidator(_map_or_null)]
Struct = Annotated[_T, WrapValidator(_struct_or_null)]
StrMap = Map[StrictStr]
ResourceList = Map[Quantity]
# The api-server does not turn "3" into 3, nor 3 into "3".
Str = StrictStr
Int = StrictInt
Bool = StrictBool


def _int_or_str(value: Any) -> int | str:
    if isinstance(value, str) or (isinstance(value, int) and not isinstance(value, bool)):
        return value
    raise ValueError('must be a whole number or a text like "25%"')


# A union would add its members' names to the path in error messages.
IntOrStr = Annotated[int | str, PlainValidator(_int_or_str)]

# Copies bypass pydantic's validating constructor and its ``__setattr__``, which rejects frozen models.
_new = object.__new__
_set_values, _set_fields_set, _set_extra, _set_private = (
    BaseModel.__dict__[name].__set__
    for name in ("__dict__", "__pydantic_fields_set__", "__pydantic_extra__", "__pydantic_private__")
)


@lru_cache(1 << 13)
def _fields_set(cls: type[BaseModel], before: frozenset[str], names: tuple[str, ...]) -> frozenset[str]:
    """Return a shared set of a copy's set fields, which saves half a kilobyte per copy."""
    unknown = set(names) - cls.model_fields.keys()
    if unknown:
        raise TypeError(f"{cls.__name__} has no field {', '.join(sorted(unknown))}")
    return before.union(names)


_FIELDS_SETS: dict[frozenset[str], frozenset[str]] = {}


def share_fields_set(model: BaseModel) -> frozenset[str]:
    """Intern the model's set of set fields, which saves half a kilobyte."""
    names = frozenset(model.__pydantic_fields_set__)
    names = _FIELDS_SETS.setdefault(names, names)
    _set_fields_set(model, names)
    return names


def camel(name: str) -> str:
    """Convert ``node_name`` to ``nodeName``."""
    head, *rest = name.split("_")
    return head + "".join(word.capitalize() for word in rest)


class KubeModel(BaseModel):
    """Base of all models in :mod:`ksched.objects`.

    Attribute names are snake_case, JSON names Kubernetes' own; both are accepted by the constructor. Absent lists
    are ``()``, absent maps ``{}``, absent scalars and optional structures None. Unknown fields are kept and
    written back. Instances are immutable and must be treated so all the way down (maps are plain dicts).
    """

    model_config = ConfigDict(
        frozen=True,
        extra="allow",
        alias_generator=camel,
        populate_by_name=True,
        defer_build=True,  # building the schemas of all kinds takes longer than most runs of the command line
        protected_namespaces=(),
    )

    def replaced(self, **changes: Any) -> Self:
        """Return a shallow copy with the given attributes replaced, without validation."""
        cls = self.__class__
        fields_set: Any = self.__pydantic_fields_set__
        if not fields_set.issuperset(changes):
            fields_set = _fields_set(cls, frozenset(fields_set), tuple(changes))
        copy = _new(cls)
        _set_values(copy, self.__dict__ | changes)
        _set_fields_set(copy, fields_set)
        _set_extra(copy, self.__pydantic_extra__)
        _set_private(copy, None)
        return copy

    def to_dict(self) -> dict[str, Any]:
        """Return the set fields as camelCase JSON. Quantities keep their original spelling."""
        out: dict[str, Any] = {}
        values = self.__dict__
        fields_set = self.__pydantic_fields_set__
        extra = self.__pydantic_extra__
        for name, alias in json_names(type(self)):
            if name in fields_set:
                value = values[name]
                if extra and name in extra and not value:
                    continue  # an unknown field that has the name of an attribute, not the attribute itself
                out[alias] = value if value is None or value.__class__ is str else jsonable(value)
        if extra:
            out.update(extra)
        return out

    def __hash__(self) -> int:
        raise TypeError(f"{type(self).__name__} holds maps and cannot be hashed; key by name, uid or id()")


values_of: Callable[[KubeModel], dict[str, Any]] = BaseModel.__dict__["__dict__"].__get__
"""Returns the stored values of a model's fields, bypassing any descriptors of its class."""


def copy_as(cls: type[_M], model: KubeModel, changes: Mapping[str, Any] = _NULL_DICT) -> _M:
    """Return what ``model.replaced(**changes)`` would, as an instance of a subclass."""
    fields_set: Any = model.__pydantic_fields_set__
    if not fields_set.issuperset(changes):
        fields_set = _fields_set(cls, frozenset(fields_set), tuple(changes))
    copy = _new(cls)
    _set_values(copy, {**values_of(model), **changes})
    _set_fields_set(copy, fields_set)
    _set_extra(copy, model.__pydantic_extra__)
    _set_private(copy, None)
    return copy


def sparse(model: _M) -> _M:
    """Return an equal model that stores only its set fields, as do its copies. For a pod spec that saves a kilobyte.

    It supports attributes, comparison, ``replaced`` and ``to_dict``, but not pydantic's serialization.
    """
    copy = model.replaced()
    _set_values(copy, {name: value for name, value in model.__dict__.items() if name in model.model_fields_set})
    object.__setattr__(copy, "__class__", _sparse_class(type(model)))
    return copy


@cache
def _sparse_class(cls: Any) -> type:
    """Derive a class that has the defaults of the fields as class attributes."""

    def equals(self: Any, other: Any) -> bool:
        names = (*cls.model_fields, "model_extra")
        return isinstance(other, cls) and all(getattr(self, name) == getattr(other, name) for name in names)

    def reduce(self: Any) -> tuple[Any, ...]:
        return cls.model_validate, (self.to_dict(),)  # pickle cannot find the derived class by name

    derived = type(cls.__name__, (cls,), {"__eq__": equals, "__reduce__": reduce, "__module__": cls.__module__})
    for name, field in cls.model_fields.items():
        setattr(derived, name, field.get_default(call_default_factory=True))
    return derived


def jsonable(value: Any) -> Any:
    """Return the JSON form of a field's value."""
    if isinstance(value, KubeModel):
        return value.to_dict()
    if isinstance(value, Quantity):
        return value.source
    if isinstance(value, tuple | list):
        return None if value is _NULL_TUPLE else [jsonable(item) for item in value]
    if isinstance(value, Mapping):
        return None if value is _NULL_DICT else {key: jsonable(item) for key, item in value.items()}
    return value


@cache
def json_names(cls: type[BaseModel]) -> tuple[tuple[str, str], ...]:
    """Return (attribute, JSON name) of every declared field, in order."""
    return tuple((name, field.alias or name) for name, field in cls.model_fields.items())


_K = TypeVar("_K")
_V = TypeVar("_V")


class IdentityCache(Generic[_K, _V]):
    """A bounded cache keyed by the identity of immutable objects.

    Objects here are shared on purpose (one spec per template), so identity is the cheapest key there is. An entry
    keeps its object alive; when ``maxsize`` is reached the older half goes.
    """

    __slots__ = ("__weakref__", "_maxsize", "entries")

    def __init__(self, maxsize: int = 8192) -> None:
        self.entries: dict[int, tuple[_K, _V]] = {}
        """By id, for hot paths that save the call of :meth:`get`."""
        self._maxsize = maxsize
        _caches.add(self)

    def get(self, key: _K) -> _V | None:
        """Return the value cached for this instance, or None."""
        entry = self.entries.get(id(key))
        return None if entry is None else entry[1]

    def put(self, key: _K, value: _V) -> _V:
        """Cache ``value`` for this instance and return it."""
        entries = self.entries
        if len(entries) >= self._maxsize:
            for old in list(entries)[: self._maxsize // 2 + 1]:
                del entries[old]
        entries[id(key)] = (key, value)
        return value

    def clear(self) -> None:
        """Drop all entries and release their keys."""
        self.entries.clear()

    def __len__(self) -> int:
        return len(self.entries)


_caches: WeakSet[IdentityCache[Any, Any]] = WeakSet()


def forget_results() -> None:
    """Clear every :class:`IdentityCache` to release objects that are no longer needed."""
    for each in list(_caches):
        each.clear()
