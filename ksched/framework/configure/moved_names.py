"""The migration of stored snapshots: find the modules, classes and functions that have moved since one was pickled.

ksched's source is searched for the name, so moving something needs no entry here. Only a new name does.
"""

from __future__ import annotations

import importlib
import pickle
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from types import ModuleType
from typing import Any

from ksched.common.entry_points import SHIPPED_PACKAGES, is_shipped_module

_RENAMED = {"_cached": "cached", "Lineups": "EvictionOrder", "Rejected": "DryRuns"}
_IMPORT_FUNCTIONS = {("importlib", "import_module"), ("cloudpickle.cloudpickle", "subimport")}
"""A pickle refers to a module by a call of one of these."""


class MigratingUnpickler(pickle.Unpickler):
    """Loads a pickle that may name ksched's code by an earlier path."""

    def find_class(self, module: str, name: str) -> Any:
        if (module, name) in _IMPORT_FUNCTIONS:
            return import_moved
        try:
            return super().find_class(module, name)
        except (ImportError, AttributeError):
            if not is_shipped_module(module):
                raise
        return moved_definition(module, name)


def import_moved(module: str) -> ModuleType:
    """Import a module, which may be one of ksched's that is now in another package."""
    try:
        return importlib.import_module(module)
    except ModuleNotFoundError:
        if not is_shipped_module(module):
            raise
    ending = module[module.rfind(".") :]
    namesakes = [current for current, _ in _source_files() if current.endswith(ending)]
    return _import_closest(namesakes, module)


def moved_definition(module: str, qualified_name: str) -> Any:
    """Return the class or function that ``module`` once defined. Raise ImportError if it is gone."""
    name, *members = qualified_name.split(".")
    name = _RENAMED.get(name, name)
    definition = re.compile(rf"^(?:class|def) {re.escape(name)}\b", re.MULTILINE)
    homes = [current for current, file in _source_files() if definition.search(file.read_text("utf-8"))]
    value: Any = _import_closest(homes, f"{module}.{qualified_name}")
    for attribute in (name, *members):
        value = getattr(value, attribute)
    return value


def _source_files() -> Iterator[tuple[str, Path]]:
    """Yield the name and file of each of ksched's modules."""
    for package in SHIPPED_PACKAGES:
        (folder,) = map(Path, importlib.import_module(package).__path__)
        for file in sorted(folder.rglob("*.py")):
            parts = file.relative_to(folder.parent).with_suffix("").parts
            yield ".".join(parts).removesuffix(".__init__"), file


def _import_closest(modules: Iterable[str], old_path: str) -> ModuleType:
    """Import the one module whose path has the most parts in common with ``old_path``."""
    old_parts = set(old_path.split("."))
    overlaps = {module: len(old_parts.intersection(module.split("."))) for module in modules}
    closest = [module for module, overlap in overlaps.items() if overlap == max(overlaps.values())]
    if len(closest) != 1:
        raise ImportError(f"this version of ksched has no {old_path}")
    return importlib.import_module(closest[0])
