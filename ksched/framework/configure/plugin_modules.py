"""Import plugin modules by name or from a file, together with their sibling modules."""

from __future__ import annotations

import importlib
import sys
from collections.abc import Mapping, Sequence
from importlib.machinery import ModuleSpec
from pathlib import Path
from types import ModuleType

from ksched.common.entry_points import is_shipped_module
from ksched.common.foreign_code import require_consent
from ksched.common.user_frames import note_plugin_module, top_level
from ksched.errors import InputError
from ksched.framework.configure.import_state import UserFinder, interpreter_lock, swap_modules
from ksched.framework.configure.loaded_modules import is_as_written
from ksched.framework.configure.plugin_files import PluginFile, StartsExperiment, import_for_plugin, plugin_file
from ksched.framework.configure.plugin_files import check_no_plugin_import as check_no_plugin_import
from ksched.framework.configure.private_copy import import_original, isolating_copy, note_user_code
from ksched.framework.configure.user_code import UserCode, file_of

_entered: dict[Path, tuple[PluginFile, dict[str, ModuleType]]] = {}
"""The files that were loaded outside of runs, each with the modules that it has entered in ``sys.modules``."""


def plugin_module(name: str) -> ModuleType:
    """Import a plugin's module. Within a run, that gives the run's copy unless the module is ksched's."""
    if is_shipped_module(name) or name == "__main__":
        return importlib.import_module(name)
    note_user_code()
    note_plugin_module(name)
    if copy := isolating_copy():
        return copy.module(name)
    with interpreter_lock():
        return import_original(name)


def import_module(name: str, where: str | None) -> ModuleType:
    """Import a module by name; raise InputError on failure."""
    if not is_shipped_module(name):
        require_consent(f"the module {name}")
    try:
        with import_for_plugin(name):
            return plugin_module(name)
    except StartsExperiment:
        raise InputError(
            f"the module {name} starts an experiment when it is imported for its plugin",
            where=where,
            hint=f"put that call below 'if __name__ == \"__main__\":', or name the plugin by its file, {name}.py:Class",
        ) from None
    except (Exception, SystemExit) as error:
        raise InputError(
            f"cannot import plugin module {name!r}: {type(error).__name__}: {error}",
            where=where,
            hint=f"name the file instead: {name}.py:MyPolicy" if Path(f"{name}.py").is_file() else None,
        ) from error


def load_file(target: str, base: Path | None, where: str | None) -> ModuleType:
    """Return the module in the file ``target``, relative to ``base`` (default: here); within a run, its copy."""
    path = ((base or Path.cwd()) / target).resolve()
    require_consent(path)
    note_user_code()

    def load() -> PluginFile:
        if not path.is_file():
            raise InputError(f"plugin file {target!r} does not exist", where=where, hint=f"looked for {path}")
        return plugin_file(path)

    if copy := isolating_copy():
        return copy.file(path, load)
    with interpreter_lock():
        return _enter(load())


def _enter(file: PluginFile) -> ModuleType:
    """Make a file part of the caller's program, as an import would."""
    file.add_folder_to(_siblings)
    if _siblings.siblings and _siblings not in sys.meta_path:
        sys.meta_path.insert(0, _siblings)
    earlier, modules = _entered.get(file.path, (None, {}))
    if earlier is file:
        swap_modules(modules)
        return modules[file.name]
    _remove(modules)
    _remove(_outdated_helpers(file))
    file.extend_import_path()
    if sys.modules.keys().isdisjoint(file.helpers):
        modules = file.helpers | {file.name: file.module}
        swap_modules(modules)
    else:  # it has to share them with the program
        modules = {file.name: file.new_module()}
        swap_modules(modules)
        file.execute(modules[file.name])
    _entered[file.path] = (file, modules)
    return modules[file.name]


def _outdated_helpers(file: PluginFile) -> dict[str, ModuleType]:
    """Return the imported packages that a file needs, if any of them is from another folder or was edited."""
    packages = {*map(top_level, file.helpers), *file.siblings}
    imported = {name: module for name, module in UserCode(packages).imported().items() if top_level(name) in packages}
    for name, module in imported.items():
        source = file_of(module)
        if name in file.helpers and source != file_of(file.helpers[name]):
            return imported
        is_sibling = source is not None and top_level(name) in file.siblings
        if is_sibling and not (file.path.parent in Path(str(source)).parents and is_as_written(module)):
            return imported
    return {}


def _remove(modules: Mapping[str, ModuleType]) -> None:
    swap_modules({name: None for name, module in modules.items() if sys.modules.get(name) is module})


def unload_files() -> None:
    """Forget the files that were loaded outside of runs, where their variables may have changed."""
    with interpreter_lock():
        while _entered:
            file, modules = _entered.popitem()[1]
            file.forget()
            _remove(modules)


class _SiblingFinder(UserFinder):
    """Serves the imports inside the functions of files that were loaded outside of runs."""

    def find_spec(self, name: str, path: Sequence[str] | None = None, target: object = None) -> ModuleSpec | None:
        return super().find_spec(name, path) if top_level(name) in self.siblings else None


_siblings = _SiblingFinder()
