"""Tell the user's modules from libraries."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable
from functools import cache
from importlib.machinery import EXTENSION_SUFFIXES, ModuleSpec
from pathlib import Path
from types import ModuleType

from ksched.common.user_frames import is_installed, top_level

FILE_MODULE = "ksched_user_plugin_"
"""Name prefix of modules loaded from a file."""
RESERVED_NAMES = sys.stdlib_module_names | {"ksched", "ksched_plugins"}
"""The top-level names that no module of the user's can have."""
_libraries: dict[str, ModuleType] = {}
"""The imported modules that were found to be installed. There are thousands, and each run lists all modules."""


class UserCode:
    """The user's modules: they are not installed, or are in one of the plugins' ``packages``."""

    def __init__(self, packages: Iterable[str] = ()) -> None:
        self.packages = set(packages)

    def __contains__(self, module: str) -> bool:
        top = top_level(module)
        if top in RESERVED_NAMES:
            return False
        if module == "__main__" or top not in sys.modules:
            return True
        variables = getattr(sys.modules.get(module), "__dict__", {})
        file = variables.get("__file__")
        place = file or next(iter(variables.get("__path__") or ()), None)
        if place is None or (file and not file.endswith(".py")):
            return False
        return top in self.packages or not is_installed(place)

    def defines(self, cls: type) -> bool:
        """Return whether a class is written in the user's code."""
        is_written_in_python = isinstance(vars(cls).get("__module__"), str)
        return is_written_in_python and cls.__module__ in self

    def can_execute(self, spec: ModuleSpec) -> bool:
        """Return whether a module is the user's and may be executed again, which a compiled package may not."""
        top = top_level(spec.name)
        if top in RESERVED_NAMES or (spec.origin and not spec.origin.endswith(".py")):
            return False
        place = spec.origin or next(iter(spec.submodule_search_locations or ()), None)
        if place is None:
            return False
        return top in self.packages or not (is_installed(place) or _is_in_compiled_package(place, top))

    def imported(self) -> dict[str, ModuleType]:
        """Return the imported modules that :meth:`can_execute` accepts."""
        modules = {}
        packages = tuple(self.packages)
        for name, module in sys.modules.copy().items():
            if _libraries.get(name) is module and not name.startswith(packages):
                continue
            if name.partition(".")[0] in RESERVED_NAMES:
                continue
            # Reading an attribute of another type of module may import a library.
            spec = vars(module).get("__spec__") if type(module) is ModuleType else None
            if spec is not None and spec.name == name and name != "__main__":
                is_orphan = spec.origin is None and spec.name.rpartition(".")[0] not in ("", *sys.modules)
                if not is_orphan and self.can_execute(spec):
                    modules[name] = module
                elif spec.origin and is_installed(spec.origin):
                    _libraries[name] = module
        return modules


def file_of(module: ModuleType | None) -> str | None:
    """Return the real path of a module's file, if it has one."""
    file = getattr(module, "__file__", None)
    return os.path.realpath(file) if file else None


@cache
@cache
def _is_in_compiled_package(path: str, package: str) -> bool:
    folder = next((parent for parent in Path(path).parents if parent.name == package), None)
    return folder is not None and _has_extensions(folder)


@cache
def _has_extensions(package: Path) -> bool:
    pattern = f"*{EXTENSION_SUFFIXES[-1]}"
    return (package / "__init__.py").is_file() and any(package.rglob(pattern))
