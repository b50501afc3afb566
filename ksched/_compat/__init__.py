"""Keep the modules, names and methods of earlier releases working, each with a DeprecationWarning.

To move a module or a name, or to rename a method, add a line to ``moved.json``. Paths are relative to ``ksched``,
except those in ``ksched_plugins``. A target is imported on first use.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import find_spec
from pathlib import Path
from types import CodeType, ModuleType
from typing import Any

from ksched._compat.deprecation import deprecated, warn
from ksched._compat.deprecation import renamed_argument as renamed_argument

_MOVED = json.loads(Path(__file__).with_name("moved.json").read_bytes())
ALIASES: dict[str, str] = _MOVED["aliases"]
"""Module or package that has moved as it was -> its new path. Both paths give the same objects, for all its modules."""
MOVED_MODULES: dict[str, str] = _MOVED["modules"]
"""Module or package that was merged or split -> its successor. Each module of such a package needs its own line."""
MOVED_NAMES: dict[str, dict[str, str]] = _MOVED["names"]
"""Module, existing or moved -> new module -> the names that went there, with ``old=new`` for a renamed one."""
_METHODS: dict[str, dict[str, str]] = _MOVED["methods"]
"""Module -> ``Class.old`` -> the method's new name."""
_ADVICE: dict[str, str] = _MOVED["advice"]
"""A target that exists only for compatibility -> what to use instead."""
_SINCE: dict[str, str] = _MOVED["since"]
"""A target -> the release that deprecated its old names, unless that is 0.4.0."""
_ALIASED_SINCE = "0.12.0"

EXTENSIONS = {
    "framework.framework": "_compat.framework",
    "tables.node_table": "_compat.node_table",
    "ksched_plugins.backfilling.backfill": "ksched_plugins.compat.backfill",
    "ksched_plugins.queues.job_order": "ksched_plugins.compat.job_order",
    "ksched_plugins.shares.drf": "ksched_plugins.compat.drf",
    "ksched_plugins.shares.fair_share": "ksched_plugins.compat.fair_share",
    "ksched_plugins.shares.kueue": "ksched_plugins.compat.kueue",
}
"""Module -> the module that is imported right after it, and adds the former methods to its classes."""

_PARENTS = {old.rpartition(".")[0] for old in (*MOVED_MODULES, *ALIASES)} - {""}


def absolute(path: str) -> str:
    """Return the full module name of a path in the tables."""
    return path if path.startswith("ksched_plugins.") else f"ksched.{path}"


def _alias_target(old: str) -> str | None:
    """Return the full name of the module for which a path is an alias, if there is one."""
    prefix = old
    while prefix and prefix not in ALIASES:
        prefix = prefix.rpartition(".")[0]
    return absolute(ALIASES[prefix] + old.removeprefix(prefix)) if prefix else None


def _warn_moved(old: str, module: str, name: str = "") -> None:
    new = f"{module}.{name}" if name else module
    warn(old, _ADVICE.get(new) or _ADVICE.get(module) or absolute(new), _SINCE.get(module, "0.4.0"))


def _forward_missing_names(module: ModuleType) -> None:
    """Give ``module`` a ``__getattr__`` that looks names up where they are now."""
    path = module.__name__.removeprefix("ksched.")
    moved = {
        entry.partition("=")[0]: (target, entry.rpartition("=")[2])
        for target, entries in MOVED_NAMES.get(path, {}).items()
        for entry in entries.split()
    }
    own_lookup = vars(module).get("__getattr__")

    def lookup(name: str) -> Any:
        if name in moved:
            target, new_name = moved[name]
            _warn_moved(f"{module.__name__}.{name}", target, new_name)
            return getattr(import_module(absolute(target)), new_name)
        if f"{path}.{name}" in MOVED_MODULES or f"{path}.{name}" in ALIASES:
            return import_module(f"{module.__name__}.{name}")
        if path in MOVED_MODULES and (name == "__all__" or not name.startswith("__")):
            successor = import_module(absolute(MOVED_MODULES[path]))
            if name == "__all__":
                return [*getattr(successor, name, [n for n in vars(successor) if not n.startswith("_")]), *moved]
            found = getattr(successor, name)
            _warn_moved(module.__name__, MOVED_MODULES[path])  # the import itself warns only the first importer
            return found
        if own_lookup is not None:
            return own_lookup(name)
        raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")

    vars(module)["__getattr__"] = lookup


class _ExistingModuleLoader(SourceFileLoader):
    """Loads a module that has lost some of its names or methods."""

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        _forward_missing_names(module)
        path = module.__name__.removeprefix("ksched.")
        for old, new in _METHODS.get(path, {}).items():
            owner, name = old.split(".")
            cls = getattr(module, owner)
            setattr(cls, name, deprecated(old, f"{owner}.{new}")(getattr(cls, new)))
        if extension := EXTENSIONS.get(path):
            import_module(absolute(extension))


class _AliasLoader:
    """Enters a module in ``sys.modules`` under its old name too."""

    def __init__(self, target: ModuleSpec) -> None:
        self._target = target

    def create_module(self, spec: ModuleSpec) -> None:
        """Use a placeholder, since the import system would overwrite the target's ``__spec__``."""

    def exec_module(self, module: ModuleType) -> None:
        warn(module.__name__, self._target.name, _ALIASED_SINCE)
        target = import_module(self._target.name)
        sys.modules[module.__name__] = target
        # Importing a submodule again would bind it to the package, in place of a function of the same name.
        for name, value in vars(target).items():
            submodule = sys.modules.get(f"{target.__name__}.{name}")
            if submodule is not None and submodule is not value:
                sys.modules[f"{module.__name__}.{name}"] = submodule

    def get_code(self, name: str) -> CodeType:
        """Return the target's code, for ``python -m``."""
        warn(name, self._target.name, _ALIASED_SINCE)
        return _code_of(self._target.name)


def _code_of(module: str) -> CodeType:
    spec: Any = find_spec(module)
    code: CodeType = spec.loader.get_code(spec.name)
    return code


class _MovedModuleImporter:
    """Finds the modules in the tables, and loads those that no longer exist as proxies."""

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        old = name.removeprefix("ksched.")
        if absolute(old) != name:
            return None
        if (new := _alias_target(old)) and (found := find_spec(new)):
            is_package = found.submodule_search_locations is not None
            return ModuleSpec(name, _AliasLoader(found), origin=found.origin, is_package=is_package)  # type: ignore[arg-type]
        is_parent = old in _PARENTS
        if old in MOVED_MODULES:
            return ModuleSpec(name, self, origin=name, is_package=is_parent)  # type: ignore[arg-type]
        has_changed = is_parent or old in MOVED_NAMES or old in _METHODS or old in EXTENSIONS
        spec = PathFinder.find_spec(name, path) if has_changed else None
        if spec is not None and isinstance(spec.loader, SourceFileLoader):
            spec.loader = _ExistingModuleLoader(name, spec.loader.path)
        return spec

    def create_module(self, spec: ModuleSpec) -> None:
        """Use the default module object."""

    def exec_module(self, module: ModuleType) -> None:
        _warn_moved(module.__name__, MOVED_MODULES[module.__name__.removeprefix("ksched.")])
        _forward_missing_names(module)

    def get_code(self, name: str) -> CodeType:
        """Return the successor's code, for ``python -m``."""
        successor = MOVED_MODULES[name.removeprefix("ksched.")]
        _warn_moved(name, successor)
        return _code_of(absolute(successor))


def install() -> None:
    """Register the importer, once."""
    if not any(isinstance(finder, _MovedModuleImporter) for finder in sys.meta_path):
        sys.meta_path.insert(0, _MovedModuleImporter())
