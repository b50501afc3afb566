"""A user's data against a pydantic model: one instance, or one message that says where, what and what to write."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, Protocol, TypeVar, get_args

from pydantic import BaseModel, ValidationError

from ksched.common.documents.document import KeyPath, member, odd_space
from ksched.common.nouns import did_you_mean
from ksched.errors import InputError

_Model = TypeVar("_Model", bound=BaseModel)
_LEADING_ZERO: Final = re.compile(r"[-+]?0[0-9_]")


class Source(Protocol):
    """Plain data that know where they were written: a Document, or a fragment put together from several places."""

    @property
    def data(self) -> Any:
        """The data themselves."""

    def place(self, path: Sequence[str | int] = ()) -> str | None:
        """Return ``file:line`` of the value at ``path``."""

    def name(self, path: Sequence[str | int]) -> str:
        """Return the name of the value at ``path`` for messages."""

    def written(self, path: Sequence[str | int]) -> str | None:
        """Return the source text of the value at ``path``, or None if unknown."""


def validated(model: type[_Model], source: Source, *, strict: bool = False) -> _Model:
    """Validate ``source`` as a ``model``; raise InputError for the first problem.

    A name is the text that was typed, also where YAML sees a boolean or a number in it (``off``, ``1.10``); ``strict``
    refuses that, as Kubernetes does in its own kinds of file. A boolean is no number, and ``010`` is refused where a
    number is wanted, since YAML 1.1 reads 8.
    """
    data = source.data
    while True:
        try:
            instance = model.model_validate(data, context={"typed": True})
            break
        except ValidationError as error:
            names = {} if strict else _typed_names(error, data, source)
            if not names:
                raise _refusal(error, model, data, source) from None
            for path, name in names.items():
                data = replaced_at(data, path, name)
    for path, value in _numbers(data, ()):
        text = source.written(path)
        if isinstance(value, bool) and type(_at(instance, path)) in (int, float):
            expected = "a whole number" if type(_at(instance, path)) is int else "a number"
            raise _refused(source, path, f"must be {expected}, not {described(value, text)}")
        if text is not None and _LEADING_ZERO.match(text):
            plain = text.lstrip("+-0_") or "0"
            raise _refused(source, path, f"a number cannot begin with 0, as {text} does", f'write {plain}, or "{text}"')
    return instance


def _typed_names(error: ValidationError, data: Any, source: Source) -> dict[KeyPath, str]:
    """Recover the source text where a string is expected and YAML parsed a number, boolean or null."""
    names = {}
    for fault in error.errors(include_url=False):
        if fault["type"] == "string_type" and not isinstance(fault["input"], dict | list):
            path = _location(fault["loc"], data)
            names[path] = source.written(path)
    return {path: name for path, name in names.items() if name and name != "~"}


def wrong_value(fault: Mapping[str, Any], written: str | None) -> tuple[str, str | None]:
    """Return the problem and the fix for a pydantic error."""
    kind, value, limits = fault["type"], fault["input"], fault.get("ctx", {})
    given = described(value, written)
    if kind == "string_type" and isinstance(value, bool | int | float):
        return f"must be a string, not {given}", f'quote it: "{written}"' if written else "quote it"
    if kind in _EXPECTED:
        expected, hint = _EXPECTED[kind]
        return f"must be {expected}, not {given}", hint
    if kind in _LIMITS:
        word, key = _LIMITS[kind]
        limit = int(limits[key]) if limits[key] == int(limits[key]) else limits[key]
        fraction = limit <= 10 and isinstance(value, int | float) and limit < value <= 100
        return (
            f"must be {word} {limit}, not {given}",
            f"this is a fraction: write {value / 100:g} for {value:g} %" if fraction else None,
        )
    if kind == "literal_error":
        known = re.findall(r"'([^']*)'", str(limits["expected"]))
        return f"must be {limits['expected']}, not {given}", did_you_mean(str(value), known)
    if kind == "union_tag_invalid":
        known = re.findall(r"'([^']*)'", str(limits["expected_tags"]))
        choice = " or ".join(map(repr, known))
        return f"must be {choice}, not {limits['tag']!r}", did_you_mean(str(limits["tag"]), known)
    message = fault["msg"].removeprefix("Value error, ")
    scalar = value is None or isinstance(value, str | int | float)
    if scalar and str(value) not in message:
        message += f", got {written if written and not isinstance(value, str) else repr(value)}"
    return message, None


def described(value: Any, written: str | None = None) -> str:
    """Describe a value, using its source text if known: "the boolean yes", "the text 'abc'", "a list"."""
    if value is None:
        return "null"
    if isinstance(value, bool):
        return f"the boolean {written or str(value).lower()}"
    if isinstance(value, int | float):
        huge = isinstance(value, int) and abs(value) > 10**60
        return f"the number {_cut(written or ('a huge one' if huge else str(value)))}"
    if isinstance(value, str):
        odd = odd_space(value)
        return f"the text {_cut(value)!r}" + (f", which has {odd} in it" if odd else "")
    return "a list" if isinstance(value, list | tuple) else "a map"


def _cut(text: str) -> str:
    return text if len(text) <= 60 else text[:57] + "..."


_EXPECTED: Final[dict[str, tuple[str, str | None]]] = {
    "string_type": ("a string", None),
    "int_type": ("a whole number", None),
    "int_parsing": ("a whole number", None),
    "int_from_float": ("a whole number", None),
    "float_type": ("a number", None),
    "float_parsing": ("a number", None),
    "bool_type": ("true or false", None),
    "bool_parsing": ("true or false", None),
    "tuple_type": ("a list", 'begin its items with "- "'),
    "list_type": ("a list", 'begin its items with "- "'),
    "dict_type": ("a map", None),
    "model_type": ("a map", None),
    "model_attributes_type": ("a map", None),
}
_LIMITS: Final = {
    "greater_than": ("greater than", "gt"),
    "greater_than_equal": ("at least", "ge"),
    "less_than": ("less than", "lt"),
    "less_than_equal": ("at most", "le"),
}


def _refusal(error: ValidationError, model: type[BaseModel], data: Any, source: Source) -> InputError:
    """Convert the first pydantic error to an InputError."""
    fault = error.errors(include_url=False)[0]
    path = _location(fault["loc"], data)
    if fault["type"] == "extra_forbidden":
        known = sorted(_keys_at(model, path[:-1]))
        hint = did_you_mean(str(path[-1]), known) or ("known keys: " + ", ".join(known) if known else None)
        name = source.name(path) or str(path[-1])  # the keys that come from options have no names
        return InputError(f"unknown key {name!r}", where=source.place(path), hint=hint)
    if fault["type"] == "missing":
        return InputError(f"{source.name(path)!r} is missing", where=source.place(path))
    return _refused(source, path, *wrong_value(fault, source.written(path)))


def _refused(source: Source, path: KeyPath, message: str, hint: str | None = None) -> InputError:
    name = source.name(path)
    return InputError(f"{name}: {message}" if name else message, where=source.place(path), hint=hint)


def _location(location: Sequence[str | int], data: Any) -> KeyPath:
    """Convert a pydantic location to a path in ``data``, dropping the names of union members."""
    path: list[str | int] = []
    for index, step in enumerate(location):
        if member(data, step):
            path.append(step)
            data = data[step]
        elif isinstance(data, dict) and index == len(location) - 1:
            path.append(step)  # a key that is missing
    return tuple(path)


def _numbers(data: Any, path: KeyPath) -> Iterator[tuple[KeyPath, Any]]:
    """Yield every number and boolean in ``data`` with its path."""
    if isinstance(data, dict):
        for key, value in data.items():
            yield from _numbers(value, (*path, key))
    elif isinstance(data, list):
        for index, value in enumerate(data):
            yield from _numbers(value, (*path, index))
    elif isinstance(data, int | float):
        yield path, data


def replaced_at(data: Any, path: KeyPath, value: Any) -> Any:
    """Return a copy of ``data`` with another value at ``path``."""
    if not path:
        return value
    copy = data.copy()
    copy[path[0]] = replaced_at(data[path[0]], path[1:], value)
    return copy


def _at(instance: Any, path: KeyPath) -> Any:
    """Return the validated value at an input ``path``, or None if the model has none."""
    for step in path:
        if isinstance(instance, BaseModel):
            fields = type(instance).model_fields.items()
            names = [name for name, field in fields if step in (name, field.alias, field.validation_alias)]
            instance = getattr(instance, names[0]) if names else None
        elif isinstance(instance, Mapping):
            instance = instance.get(step)
        else:
            instance = instance[step] if isinstance(instance, list | tuple) and isinstance(step, int) else None
    return instance


def _keys_at(model: type[BaseModel], path: KeyPath) -> set[str]:
    """List the keys that ``model`` allows at ``path``."""
    models: list[type[BaseModel]] = [model]
    for step in path:
        inner = [
            found
            for candidate in models
            for name, field in candidate.model_fields.items()
            if step in (name, field.alias, field.validation_alias)
            for found in _models_in(field.annotation)
        ]
        models = inner or models
    return {field.alias or name for candidate in models for name, field in candidate.model_fields.items()}


def _models_in(annotation: Any) -> Iterable[type[BaseModel]]:
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        return [annotation]
    return [found for argument in get_args(annotation) for found in _models_in(argument)]
