"""Find what installed packages register under a name, and tell ksched's own code from a user's."""

from __future__ import annotations

import importlib.metadata
from functools import cache

SHIPPED_PACKAGES = ("ksched", "ksched_plugins")


def is_shipped_module(module: str) -> bool:
    """Return whether a module is part of ksched or of its plugins."""
    return module.partition(".")[0] in SHIPPED_PACKAGES


@cache
def installed(group: str) -> tuple[importlib.metadata.EntryPoint, ...]:
    """Return all entry points of a group. Finding them reads a file of every installed package."""
    return tuple(importlib.metadata.entry_points(group=group))


@cache
def entry_points(group: str) -> dict[str, importlib.metadata.EntryPoint]:
    """Return the entry points of a group by name. A user's wins, so that a new built-in name breaks no program."""
    shipped_first = sorted(installed(group), key=lambda point: not is_shipped_module(point.module))
    return {point.name: point for point in shipped_first}
