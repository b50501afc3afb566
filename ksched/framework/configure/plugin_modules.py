"""Import plugin modules by name or from a file, together with their sibling modules."""

from __future__ import annotations

import hashlib
import importlib
import importlib.util
import sys
import threading
import traceback
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from pathlib import Path
from types import CodeType, ModuleType

from ksched.errors import InputError
from ksched.framework.configure.plugin_sources import imported_sources
from ksched.framework.configure.private_copy import private_module

FILE_MODULE = "ksched_user_plugin_"
"""Name prefix of modules loaded from a file."""


class StartsExperiment(BaseException):
    """Raised where a module that is imported for its plugin starts an experiment: the script defines both."""


_imported_for_plugins: list[str] = []


def check_no_plugin_import() -> None:
    """Raise StartsExperiment during a plugin import; call before starting an experiment."""
    if _imported_for_plugins:
        raise StartsExperiment


@contextmanager
def _import_for_plugin(name: str) -> Iterator[None]:
    _imported_for_plugins.append(name)
    try:
        yield
    finally:
        _imported_for_plugins.pop()


def plugin_module(name: str) -> ModuleType:
    """Import a plugin's module. Within a run, that gives the run's copy unless the module is ksched's."""
    if is_shipped(name) or name == "__main__":
        return importlib.import_module(name)
    return private_module(name, partial(importlib.import_module, name))


def is_shipped(module: str) -> bool:
    """Return whether a module is part of ksched or of its plugins."""
    return module.partition(".")[0] in ("ksched", "ksched_plugins")


def import_module(name: str, where: str | None) -> ModuleType:
    """Import a module by name; raise InputError on failure."""
    try:
        with _import_for_plugin(name):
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
    return private_module(str(path), partial(_original, path, target, where), unload_files)


def _original(path: Path, target: str, where: str | None) -> ModuleType:
    if not path.is_file():
        raise InputError(f"plugin file {target!r} does not exist", where=where, hint=f"looked for {path}")
    sources = _with_neighbours(path)
    # The name depends on place and content: an edited file is loaded again, and classes stay importable for pickling.
    content = b"\0".join([str(path).encode(), *(source for _, source in sorted(sources.items()))])
    digest = hashlib.sha256(content).hexdigest()[:16]
    # No dot in it: pickle would import the package before the dot, which does not exist.
    name = f"{FILE_MODULE}{path.stem}_{digest}"
    with _lock:
        if name in sys.modules:
            return sys.modules[name]
        _neighbours.offer(path.parent, {key: source for key, source in sources.items() if key != path.name})
        return _run(name, path)


def unload_files() -> None:
    """Forget the modules of all plugin files and their siblings, which may refer to each other."""
    with _lock:
        for name in list(sys.modules):
            if name.startswith(FILE_MODULE) or _neighbours.has(name):
                del sys.modules[name]


def _run(name: str, path: Path) -> ModuleType:
    spec = importlib.util.spec_from_file_location(name, path, loader=_SourceLoader(name, str(path)))
    assert spec is not None and spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    sys.modules[name] = module
    try:
        with _import_for_plugin(name):
            spec.loader.exec_module(module)
    except StartsExperiment:
        return module  # with everything defined before that call
    except (Exception, SystemExit) as error:
        del sys.modules[name]
        raise InputError(
            f"plugin file cannot be loaded: {type(error).__name__}: {error}",
            where=_place(path, error),
            hint=_hint(path, error),
        ) from error
    return module


def _place(path: Path, error: BaseException) -> str:
    """Return the innermost location of the error in the plugin's file."""
    if isinstance(error, SyntaxError):
        return f"{error.filename or path}:{error.lineno}"
    lines = [line for frame, line in traceback.walk_tb(error.__traceback__) if frame.f_code.co_filename == str(path)]
    return f"{path}:{lines[-1]}" if lines else str(path)


def _hint(path: Path, error: BaseException) -> str | None:
    if isinstance(error, ImportError) and "relative import" in str(error):
        return (
            "a plugin's file is not part of a package: write 'import helper' for the helper.py beside it, without the "
            "dot"
        )
    if isinstance(error, ModuleNotFoundError) and error.name:
        return f"there is no {error.name}.py in {path.parent}, and no package of that name is installed"
    return None


def _with_neighbours(path: Path) -> dict[str, bytes]:
    """Collect the sources of a file and of what it imports from its own folder, by their path there."""
    folder = path.parent
    known = sys.stdlib_module_names | {"ksched", "ksched_plugins"}
    return imported_sources([path], folder, lambda name: None if name in known else folder)


class _SourceLoader(SourceFileLoader):
    """A loader that ignores bytecode, which can be stale if a file is saved twice in a second with the same length."""

    def get_code(self, fullname: str) -> CodeType:
        code: CodeType = self.source_to_code(self.get_data(self.path), self.path)
        return code


class _Neighbours:
    """An import finder for modules next to plugin files, which are not on ``sys.path``."""

    def __init__(self) -> None:
        self._folders: dict[str, Path] = {}
        """Top-level name -> where it is."""
        self._sources: dict[str, dict[str, bytes]] = {}
        """Top-level name -> its files as last seen."""

    def offer(self, folder: Path, sources: Mapping[str, bytes]) -> None:
        """Make ``sources`` (by path in ``folder``) importable, and unload those that changed.

        A module of the same name that was imported from elsewhere, numpy for example, is not replaced.
        """
        if sources and self not in sys.meta_path:
            sys.meta_path.insert(0, self)
        by_name: dict[str, dict[str, bytes]] = {}
        for key, source in sources.items():
            by_name.setdefault(key.partition("/")[0].removesuffix(".py"), {})[key] = source
        for name, files in by_name.items():
            file = getattr(sys.modules.get(name), "__file__", None)
            if file is not None and name not in self._folders and folder not in Path(file).parents:
                continue
            if self._folders.get(name) != folder or self._sources.get(name) != files:
                for loaded in [one for one in sys.modules if one.partition(".")[0] == name]:
                    del sys.modules[loaded]
            self._folders[name], self._sources[name] = folder, files
        importlib.invalidate_caches()

    def has(self, name: str) -> bool:
        """Return whether a module is the sibling of some plugin file."""
        return name.partition(".")[0] in self._folders

    def find_spec(self, name: str, path: Sequence[str] | None = None, target: object = None) -> ModuleSpec | None:
        """Find a plugin's sibling module; return None for any other module."""
        folder = self._folders.get(name.partition(".")[0])
        found = None if folder is None else PathFinder.find_spec(name, path if path is not None else [str(folder)])
        if found is not None and type(found.loader) is SourceFileLoader:
            found.loader = _SourceLoader(name, found.loader.path)
        return found


_neighbours = _Neighbours()
_lock = threading.RLock()
"""Threads of a Dask worker may load the same file concurrently."""
