"""Read ``public_api.toml``, the list of the public Python names."""

from __future__ import annotations

import re
import tomllib
from collections import defaultdict
from collections.abc import Iterable, Iterator
from functools import cache
from importlib.metadata import entry_points
from itertools import groupby
from pathlib import Path

Name = tuple[str, str]
"""A module and a name in it."""

LIST = Path(__file__).with_name("public_api.toml")
_CONTENT = tomllib.loads(LIST.read_text("utf-8"))


def listed() -> dict[Name, list[str]]:
    """Return the public names, each with the members that are listed beside it."""
    return {(module, name): members for module, names in _CONTENT["current"].items() for name, members in names.items()}


def runnable_modules() -> list[str]:
    """Return the modules that users run with ``python -m``."""
    return list(_CONTENT["runnable"]["current"])


def public_members(cls: type) -> set[str]:
    """Return the members that are listed for a class, under any path, or for one of its bases."""
    by_class = _members_by_class()
    return {member for base in cls.__mro__ for member in by_class.get(base, ())}


@cache
def _members_by_class() -> dict[object, list[str]]:
    by_class = defaultdict(list)
    for name, members in listed().items():
        if members:
            by_class[value_of(name)] += members
    return by_class


def plugin_classes() -> dict[Name, str]:
    """Map the class of each shipped plugin and descheduler strategy to its name in a profile."""
    points = [*entry_points(group="ksched.plugins"), *entry_points(group="ksched.strategies")]
    own = [point for point in points if re.match(r"ksched(_plugins)?\b", point.module)]
    return {(point.module, point.attr): point.name for point in own}


def value_of(name: Name) -> object:
    """Import a name, which may be that of a submodule."""
    module, attribute = name
    return getattr(__import__(module, fromlist=[attribute]), attribute)


def by_module(names: Iterable[Name]) -> Iterator[tuple[str, list[str]]]:
    """Group names by module, in alphabetical order."""
    return ((module, [name for _, name in group]) for module, group in groupby(sorted(names), lambda pair: pair[0]))
