"""Execute a plugin file as a fresh interpreter would: it imports the user's modules anew, and keeps them to itself."""

from __future__ import annotations

import hashlib
import importlib
import importlib.util
import os
import sys
import traceback
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from types import ModuleType

from ksched.common.lazy_imports import resolve_lazy_imports
from ksched.common.user_frames import is_installed, top_level
from ksched.errors import InputError
from ksched.framework.configure.import_state import ModuleView, SourceLoader, UserFinder, other_threads, swap_modules
from ksched.framework.configure.plugin_sources import imported_sources
from ksched.framework.configure.used_files import UsedFiles, changed_files
from ksched.framework.configure.user_code import FILE_MODULE, RESERVED_NAMES, file_of

_files: dict[Path, PluginFile] = {}
_imported_for_plugins: list[str] = []


class StartsExperiment(BaseException):
    """Raised where a module that is imported for its plugin starts an experiment: the script defines both."""


def check_no_plugin_import() -> None:
    """Raise StartsExperiment during a plugin import; call before starting an experiment."""
    if _imported_for_plugins:
        raise StartsExperiment


@contextmanager
def import_for_plugin(name: str) -> Iterator[None]:
    """Let no experiment start while a module is executed."""
    _imported_for_plugins.append(name)
    try:
        yield
    finally:
        _imported_for_plugins.pop()


class PluginFile:
    """A plugin file that was executed. It leaves ``sys.modules`` and ``sys.path`` as they were.

    Attributes:
        name: The name of its module, which depends on its place and content.
        alias: The name under which other modules and pickles know it, unless another module has that name.
        siblings: The top-level modules beside it that its source imports.
        helpers: The user's modules that it has imported, directly or not.
        path_before: What it has inserted into ``sys.path``.
        path_after: What it has appended.
        used: The files that it has used.
    """

    def __init__(self, path: Path, name: str, siblings: set[str]) -> None:
        self.path = path
        self.name = name
        self.siblings = {sibling for sibling in siblings if not _is_imported_library(sibling, path.parent)}
        self.helpers: dict[str, ModuleType] = {}
        self.path_before: list[str] = []
        self.path_after: list[str] = []
        finder = UserFinder()
        finder.bystanders = other_threads()
        self.add_folder_to(finder)
        importlib.invalidate_caches()
        self.alias = _alias(path, finder)
        with UsedFiles() as self.used, self._own_import_path(), self._own_modules(finder):
            self.module = self.new_module()
            swap_modules(dict.fromkeys(self.names, self.module))
            self.execute(self.module)
            self._import_lazy_helpers(finder)
        self._entries = self.used.entries()

    @property
    def names(self) -> list[str]:
        """The names of the file's own module."""
        return [self.name] if self.alias is None else [self.name, self.alias]

    @property
    def modules(self) -> dict[str, ModuleType]:
        """Its own module and its helpers."""
        return self.helpers | dict.fromkeys(self.names, self.module)

    def is_current(self) -> bool:
        """Return whether the files that it has used are unchanged."""
        return not changed_files(self._entries)

    def add_folder_to(self, finder: UserFinder) -> None:
        """Let a finder find the modules beside the file."""
        folder = str(self.path.parent)
        finder.siblings |= dict.fromkeys(self.siblings, folder)
        finder.user_code.packages |= self.siblings
        finder.folders = list(dict.fromkeys([folder, *finder.folders]))

    def extend_import_path(self) -> None:
        """Repeat the file's additions to ``sys.path``."""
        sys.path[:] = [*self.path_before, *sys.path, *self.path_after]

    def restore_import_path(self) -> None:
        """Undo one :meth:`extend_import_path`."""
        with suppress(ValueError):  # the plugin has removed them
            for folder in self.path_before:
                sys.path.remove(folder)
            for folder in self.path_after:
                del sys.path[-1 - sys.path[::-1].index(folder)]

    def new_module(self) -> ModuleType:
        """Make an empty module for the file."""
        loader = SourceLoader(self.name, str(self.path))
        spec = importlib.util.spec_from_file_location(self.name, self.path, loader=loader)
        assert spec is not None
        return importlib.util.module_from_spec(spec)

    def execute(self, module: ModuleType) -> None:
        """Execute the file in a :meth:`new_module`; raise InputError on failure."""
        try:
            with import_for_plugin(self.name):
                vars(module)["__loader__"].exec_module(module)
        except StartsExperiment:
            return  # with everything defined before that call
        except (Exception, SystemExit) as error:
            raise InputError(
                f"plugin file cannot be loaded: {type(error).__name__}: {error}",
                where=_place(self.path, error),
                hint=_hint(self.path, error),
            ) from error

    def _import_lazy_helpers(self, finder: UserFinder) -> None:
        """Carry out lazy imports while the modules beside the file can be found."""
        resolve_lazy_imports(vars(self.module))
        for name in finder.found:  # it grows meanwhile
            resolve_lazy_imports(getattr(sys.modules.get(name), "__dict__", {}))

    @contextmanager
    def shown(self) -> Iterator[None]:
        """Let this thread find the file's modules in ``sys.modules``."""
        bystanders = other_threads()

        def view(name: str, module: ModuleType) -> ModuleView:
            return ModuleView(name, lambda _: module, bystanders)

        displaced = swap_modules({name: view(name, module) for name, module in self.modules.items()})
        try:
            yield
        finally:
            swap_modules(displaced)

    def forget(self) -> None:
        """Have the file executed again when it is next needed."""
        _files.pop(self.path, None)

    @contextmanager
    def _own_modules(self, finder: UserFinder) -> Iterator[None]:
        imported = finder.user_code.imported()
        importable = {top for top in set(map(top_level, imported)) if finder.locate(top)}
        hidden = [name for name in imported if top_level(name) in importable]
        displaced = swap_modules(dict.fromkeys([*hidden, *self.names]))
        sys.meta_path.insert(0, finder)
        try:
            yield
        finally:
            sys.meta_path.remove(finder)
            self.helpers = {name: sys.modules[name] for name in finder.found if name in sys.modules}
            swap_modules(dict.fromkeys(self.helpers) | displaced)

    @contextmanager
    def _own_import_path(self) -> Iterator[None]:
        original = list(sys.path)
        try:
            yield
        finally:
            added = self.path_before
            for folder in sys.path:
                if any(folder is entry for entry in original):  # it may add a folder that is there already
                    added = self.path_after
                elif not is_installed(str(folder)):  # a library that has added one stays imported
                    added.append(folder)
            self.restore_import_path()


def plugin_file(path: Path) -> PluginFile:
    """Execute a file, unless this process has done so and nothing that it used has changed."""
    folder = path.parent
    sources = imported_sources([path], folder, lambda name: None if name in RESERVED_NAMES else folder)
    content = b"\0".join([str(path).encode(), *(source for _, source in sorted(sources.items()))])
    digest = hashlib.sha256(content).hexdigest()[:16]
    # No dot in it: pickle would import the package before the dot, which does not exist.
    name = f"{FILE_MODULE}{path.stem.replace('.', '_')}_{digest}"
    known = _files.get(path)
    if known is None or known.name != name or not known.is_current():
        siblings = {key.partition("/")[0].removesuffix(".py") for key in sources if key != path.name}
        _files[path] = PluginFile(path, name, siblings)
    return _files[path]


def _is_imported_library(name: str, folder: Path) -> bool:
    """A sibling does not replace a library that is in use, numpy for example."""
    file = file_of(sys.modules.get(name))
    return file is not None and is_installed(file) and not file.startswith(str(folder / name))


def _alias(path: Path, finder: UserFinder) -> str | None:
    name = path.stem
    if not name.isidentifier() or name in RESERVED_NAMES or name == "__main__":
        return None
    spec = finder.locate(name)
    is_this_file = spec is not None and spec.origin is not None and os.path.realpath(spec.origin) == str(path)
    return name if is_this_file else None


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
