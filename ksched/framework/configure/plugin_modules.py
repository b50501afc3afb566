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
from functools import cache
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from pathlib import Path
from types import CodeType, ModuleType

from ksched.errors import InputError
from ksched.framework.configure.plugin_sources import imported_sources
from ksched.framework.configure.plugin_state import LoadedCode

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


_loaded: dict[str, LoadedCode] = {}
"""The state of the user's modules, by the name of the one that was asked for."""


def _unload_if_spoiled(name: str) -> None:
    """Forget a module, and those of the user that it reaches, if a run has changed what cannot be restored."""
    if name in _loaded and _loaded[name].is_spoiled():
        for module in _loaded.pop(name).modules:
            sys.modules.pop(module, None)
            _loaded.pop(module, None)


def imported_afresh(name: str) -> ModuleType:
    """Import a plugin's module, and remember the state of its project unless that is ksched."""
    top = name.partition(".")[0]
    if top in ("ksched", "ksched_plugins", "__main__"):
        return importlib.import_module(name)
    with _lock:
        _unload_if_spoiled(name)
        module = importlib.import_module(name)
        if name not in _loaded or id(module) not in _loaded[name].reached:
            root = _root_of(top)
            is_library = root is None or "site-packages" in root.parts or "dist-packages" in root.parts

            @cache
            def is_own(other: str) -> bool:
                first = other.partition(".")[0]
                is_beside = not is_library and first not in ("ksched", "ksched_plugins", "__main__")
                return first == top or (is_beside and _root_of(first) == root)

            _loaded[name] = LoadedCode([module], is_own, is_shared=True)
        return module


def _root_of(top: str) -> Path | None:
    """Return the folder that a top-level module or package was imported from."""
    variables = getattr(sys.modules.get(top), "__dict__", {})
    place = next(iter(variables.get("__path__") or ()), None) or variables.get("__file__")
    return None if place is None else Path(place).parent


def import_module(name: str, where: str | None) -> ModuleType:
    """Import a module by name; raise InputError on failure."""
    try:
        with _import_for_plugin(name):
            return imported_afresh(name)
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
    """Return the module in the file ``target``, relative to ``base`` (default: here)."""
    path = ((base or Path.cwd()) / target).resolve()
    if not path.is_file():
        raise InputError(f"plugin file {target!r} does not exist", where=where, hint=f"looked for {path}")
    sources = _with_neighbours(path)
    # The name depends on place and content: an edited file is loaded again, and classes stay importable for pickling.
    content = b"\0".join([str(path).encode(), *(source for _, source in sorted(sources.items()))])
    digest = hashlib.sha256(content).hexdigest()[:16]
    # No dot in it: pickle would import the package before the dot, which does not exist.
    name = f"{FILE_MODULE}{path.stem}_{digest}"
    with _lock:
        for loaded in (name, *(key.removesuffix(".py").removesuffix("/__init__").replace("/", ".") for key in sources)):
            _unload_if_spoiled(loaded)
        if name in sys.modules and all(module in sys.modules for module in _modules_of(name)):
            return sys.modules[name]
        _neighbours.offer(path.parent, {key: source for key, source in sources.items() if key != path.name})
        return _run(name, path)


def _modules_of(name: str) -> set[str]:
    return _loaded[name].modules if name in _loaded else set()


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

    def exec_module(self, module: ModuleType) -> None:
        try:
            super().exec_module(module)
        except StartsExperiment:
            self._remember(module)
            raise
        self._remember(module)

    def _remember(self, module: ModuleType) -> None:
        _loaded[module.__name__] = LoadedCode([module], lambda name: name == module.__name__ or _neighbours.has(name))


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
