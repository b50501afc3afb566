"""Find the methods and attributes of a plugin that were meant as hooks or declarations, but are spelled otherwise."""

from __future__ import annotations

import difflib
import inspect
from collections.abc import Iterator, Mapping
from types import FunctionType
from typing import Any, NamedTuple

from ksched.common.annotations import signature_of
from ksched.framework.code_names import mentioned_names
from ksched.framework.protocols import is_shipped

Signatures = Mapping[str, tuple[str, ...]]
"""The parameters after ``self``, by method."""

_DECLARED = {"normalizer": "normalizer", "nodelocal": "node_local", "arg": "Args"}
"""Attributes that a plugin may declare, keyed by :func:`plain_spelling`."""
_TYPO_SIMILARITY = 0.75
"""That of "rnak" and "rank"."""


class Misspelling(NamedTuple):
    """A name that nothing uses, and the name that ksched would. ``parameters`` are those of a method."""

    written: str
    meant: str
    parameters: tuple[str, ...] = ()


def misspelt_methods(cls: type, hooks: Signatures) -> Iterator[Misspelling]:
    """Yield the unused methods that look like one of the ``hooks``, or like a method of a built-in base class."""
    expected = {**_inherited_methods(cls), **hooks}
    for written, beside in written_names(cls).items():
        parameters = _parameters(inspect.getattr_static(cls, written))
        if written in expected or parameters is None:
            continue
        meant = _meant_method(written, parameters, expected)
        if meant is None or meant in beside:
            continue
        if written not in mentioned_names(cls, outside=written):
            yield Misspelling(written, meant, expected[meant])


def misspelt_declarations(cls: type) -> Iterator[Misspelling]:
    """Yield the unused attributes that look like a declaration."""
    names = written_names(cls)
    for written in names:
        meant = _DECLARED.get(plain_spelling(written))
        if meant is None or meant in names:
            continue
        if written not in mentioned_names(cls, outside=written):
            yield Misspelling(written, meant)


def written_names(cls: type) -> dict[str, frozenset[str]]:
    """Map each public name that a plugin's author wrote to all the names of that class and of its subclasses."""
    written: dict[str, frozenset[str]] = {}
    so_far: frozenset[str] = frozenset()
    for base in cls.__mro__[:-1]:
        if is_shipped(base):
            continue
        public = [name for name in vars(base) if not name.startswith("_")]
        so_far = so_far.union(public)
        for name in public:
            written.setdefault(name, so_far)
    return written


def plain_spelling(name: str) -> str:
    """Normalise a name's case, underscores, plural and British spelling."""
    return name.lower().replace("_", "").replace("normalis", "normaliz").rstrip("s")


def _inherited_methods(cls: type) -> Signatures:
    """Return the public methods of built-in base classes, such as ``rank`` of a queue policy."""
    methods = {}
    for base in filter(is_shipped, reversed(cls.__mro__)):
        for name, member in vars(base).items():
            parameters = _parameters(member)
            if parameters is not None and not name.startswith("_"):
                methods[name] = parameters
    return methods


def _parameters(member: Any) -> tuple[str, ...] | None:
    """Return the parameters that a call of a method must give; None for any other attribute."""
    function = member.__func__ if isinstance(member, staticmethod | classmethod) else member
    if not isinstance(function, FunctionType):
        return None
    parameters = list(signature_of(function).parameters.values())
    if not isinstance(member, staticmethod):
        parameters = parameters[1:]
    return tuple(parameter.name.lstrip("_") for parameter in parameters if parameter.default is parameter.empty)


def _meant_method(written: str, parameters: tuple[str, ...], expected: Signatures) -> str | None:
    """Return what a method seems to be meant as. The less its name says so, the more its parameters must."""
    for name, wanted in expected.items():
        if plain_spelling(name) != plain_spelling(written):
            continue
        # "scores" and "skip" are ordinary names for helpers, unlike "preFilter".
        is_other_number = name.rstrip("s") == written.rstrip("s")
        if not is_other_number or len(parameters) == len(wanted):
            return name
    alike = []
    for name, wanted in expected.items():
        # A longer name, such as "filter_by", has another word and not a typo.
        if abs(len(name) - len(written)) > 1 or len(parameters) != len(wanted):
            continue
        same = sum(own == other for own, other in zip(parameters, wanted, strict=True))
        if 2 * same > len(wanted):
            alike.append(name)
    return next(iter(difflib.get_close_matches(written, alike, n=1, cutoff=_TYPO_SIMILARITY)), None)
