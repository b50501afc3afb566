"""Handle the ``lazy import`` of Python 3.15, which leaves a placeholder among a module's variables until first use."""

from __future__ import annotations

import types
from contextlib import suppress
from typing import Any

LAZY_IMPORT: type[Any] | None = getattr(types, "LazyImportType", None)
"""The type of the placeholders; None before Python 3.15."""


def resolve_lazy_imports(variables: dict[str, Any]) -> dict[str, Any]:
    """Carry out a module's lazy imports, as their first use would, and return its ``variables``.

    Whatever copies or watches them then sees the imported objects. An import that fails stays lazy, since the code may
    never use it.
    """
    if LAZY_IMPORT is not None:
        for name, value in list(variables.items()):
            if type(value) is LAZY_IMPORT:
                with suppress(Exception):
                    variables[name] = value.resolve()
    return variables


def reduce_lazy_import(placeholder: object) -> Any:
    """Reduce an import that has failed, so that its copy raises ImportError on first use too."""
    name = repr(placeholder).split("'")[1]  # it has no attribute for that
    return new_lazy_import, (name,)


def new_lazy_import(name: str) -> object:
    """Make a placeholder. Stored snapshots name this function."""
    variables: dict[str, Any] = {"__name__": __name__}
    exec(f"lazy import {name} as imported", variables)
    return variables["imported"]
