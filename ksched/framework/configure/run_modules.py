"""The user's modules as one run sees them.

An import statement, importlib and pickle must all find the run's module. Otherwise an unpickled object has a class that
only looks like the policy's. So while a run executes, ``sys.modules`` has a view in place of each module of the user's.
"""

from __future__ import annotations

import builtins
import importlib
import sys
import threading
from collections.abc import Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import partial
from importlib.util import module_from_spec, resolve_name, spec_from_file_location
from types import FunctionType, ModuleType
from typing import Any, Protocol

from ksched.common.user_frames import top_level
from ksched.framework.configure.import_state import ModuleView, UserFinder, behind, swap_modules
from ksched.framework.configure.plugin_files import PluginFile
from ksched.framework.configure.user_code import RESERVED_NAMES, file_of


class Source(Protocol):
    """Copies what a run turns out to need."""

    def active(self) -> AbstractContextManager[object]:
        """Let the run execute."""

    def copy_module(self, original: ModuleType, file: PluginFile | None = None) -> ModuleType:
        """Copy a module of a plugin file, or else of the caller."""

    def copy_variable(self, original: ModuleType, name: str) -> object:
        """Copy a variable of the caller."""


class RunModules:
    """Finds a run's modules by name. One that the run is the first to import is executed for it alone."""

    def __init__(self, source: Source) -> None:
        self.whole: dict[str, ModuleType] = {}
        """The modules that have all their variables."""
        self.partial: dict[str, ModuleType] = {}
        """The modules, such as a script, that have only the variables which the policy refers to."""
        self._source = source
        self._files: list[PluginFile] = []
        self._file_by_module: dict[str, PluginFile] = {}
        self._finder = UserFinder()
        self._callers_threads = set(threading.enumerate())
        self._views: dict[str, ModuleType] = {}
        self._originals: dict[str, ModuleType] = {}
        self._viewed_packages: set[str] | None = None
        self._displaced: dict[str, ModuleType | None] | None = None
        self._is_suspended = False
        self._imports: dict[tuple[str, ...], ModuleType] = {}
        self._builtins = vars(builtins) | {"__import__": self._import}

    # -- adding modules -------------------------------------------------------------------------------------

    def adopt(self, module: ModuleType, is_whole: bool) -> None:
        """Take a new module, before it gets its variables."""
        variables = vars(module)
        name = module.__name__
        variables["__builtins__"] = self._builtins
        if is_whole:
            self.whole[name] = module
            self._finder.user_code.packages.add(top_level(name))
            if module.__spec__ is None and variables.get("__file__"):
                module.__spec__ = spec_from_file_location(name, variables["__file__"])
        elif name == "__main__" or "__file__" in variables:
            self._add_partial(module)

    def _add_partial(self, module: ModuleType) -> ModuleType:
        vars(module)["__getattr__"] = partial(self._missing_variable, module.__name__)
        return self.partial.setdefault(module.__name__, module)

    def name_definitions(self, copies: Iterable[Any]) -> None:
        """Enter copied classes and functions in their partial modules, where pickle looks for them."""
        for copy in copies:
            if not issubclass(type(copy), type | FunctionType):
                continue
            is_partial = copy.__module__ == "__main__" or copy.__module__ in self.partial
            if is_partial and copy.__qualname__.isidentifier():
                vars(self.get(copy.__module__)).setdefault(copy.__qualname__, copy)

    def add_file(self, file: PluginFile, names: Iterable[str]) -> None:
        """Take the modules of these names from a plugin file, each when it is first needed."""
        self._files.append(file)
        file.add_folder_to(self._finder)
        for name in names:
            self.discard(name)
            self._file_by_module[name] = file

    def discard(self, name: str) -> None:
        """Free a name for another module."""
        self.whole.pop(name, None)
        self.partial.pop(name, None)
        self._file_by_module.pop(name, None)
        self._imports.clear()

    # -- looking up -----------------------------------------------------------------------------------------

    def file_of(self, name: str) -> str | None:
        """Return the file of a module that the run has, or can take from a plugin file."""
        if name not in self.whole and name in self._file_by_module:
            return file_of(self._file_by_module[name].modules[name])
        return file_of(self.whole.get(name))

    def get(self, name: str) -> ModuleType:
        """Return the run's module for a name that has a view."""
        if module := self.whole.get(name) or self.partial.get(name):
            return module
        if name == "__main__":
            return self._add_partial(ModuleType(name))
        with self._executing():
            if file := self._file_by_module.get(name):
                module = self._source.copy_module(file.modules[name], file)
            else:
                module = self._execute_for_file(name) or self._source.copy_module(self._originals[name])
        self.whole[name] = module
        return module

    def _execute_for_file(self, name: str) -> ModuleType | None:
        """Execute a module although the caller has imported it: a plugin file depends only on files."""
        if not self._files:
            return None
        package = name.rpartition(".")[0]
        path = behind(importlib.import_module(package)).__path__ if package else None
        if name in self.whole:  # its package has imported it
            return self.whole[name]
        spec = self._finder.find_spec(name, path)
        if spec is None:
            return None
        module = module_from_spec(spec)
        self.adopt(module, is_whole=True)
        try:
            vars(module)["__loader__"].exec_module(module)
        except BaseException:
            self.discard(name)
            raise
        return module

    def _select(self, name: str, attribute: str) -> ModuleType:
        """Return the module that has an attribute. Libraries scan ``sys.modules``, which must not copy them all."""
        if name in self.whole:
            return self.whole[name]
        file = self._file_by_module.get(name)
        original = file.modules[name] if file else self._originals.get(name)
        if original is not None and attribute.startswith("__") and attribute != "__dict__":
            return original
        return self.get(name)

    def _missing_variable(self, module: str, name: str) -> object:
        """Supply what a policy reaches only by its name, such as the class of an object that it unpickles."""
        for file in self._files:  # a pickle names the script that wrote it __main__
            if module == "__main__" and isinstance(vars(file.module).get(name), type | FunctionType):
                return getattr(self.get(file.name), name)
        if not name.startswith("__"):
            with self._executing(), self.suspended():
                original = importlib.import_module(module)
                if name in vars(original):
                    return self._source.copy_variable(original, name)
        raise AttributeError(f"module {module!r} has no attribute {name!r}")

    def _import(
        self, name: str, globals: Any = None, locals: Any = None, fromlist: Sequence[str] | None = (), level: int = 0
    ) -> ModuleType:
        """Serve an import statement of the run's code, also while the run is paused."""
        fromlist = fromlist or ()
        if self._is_suspended or (not level and top_level(name) in RESERVED_NAMES):
            return builtins.__import__(name, globals, locals, fromlist, level)
        absolute = resolve_name("." * level + name, globals["__package__"]) if level else name
        key = (absolute, *fromlist)
        if key not in self._imports:
            with self._executing():
                module = behind(builtins.__import__(absolute, fromlist=fromlist))
                for submodule in (absolute, *(f"{absolute}.{part}" for part in fromlist)):
                    self._bind_to_package(submodule, up_to=module.__name__)
            self._imports[key] = module
        return self._imports[key]

    def _bind_to_package(self, name: str, up_to: str) -> None:
        """Make a module an attribute of its package, which an import does only if it executes the module."""
        package, _, part = name.rpartition(".")
        if name != up_to and package and sys.modules.get(name) is not None:
            vars(importlib.import_module(package)).setdefault(part, behind(sys.modules[name]))
            self._bind_to_package(package, up_to)

    def _executing(self) -> AbstractContextManager[object]:
        # A thread that the plugin has started must not wait for the run to end.
        return self._source.active() if self._displaced is None else nullcontext()

    # -- sys.modules ----------------------------------------------------------------------------------------

    def are_visible(self) -> bool:
        """Return whether the imports of this thread find the run's modules."""
        return bool(self._displaced) and threading.current_thread() not in self._finder.bystanders

    def installed(self) -> AbstractContextManager[None]:
        """Let imports find the run's modules."""
        return self._switched(is_installed=True)

    def suspended(self) -> AbstractContextManager[None]:
        """Let imports find the original modules, which must never get to refer to a copy."""
        return self._switched(is_installed=False)

    @contextmanager
    def _switched(self, is_installed: bool) -> Iterator[None]:
        was_installed = self._displaced is not None
        was_suspended = self._is_suspended
        self._uninstall()
        self._is_suspended = not is_installed
        try:
            if is_installed:
                self._install()
            yield
        finally:
            self._uninstall()
            self._is_suspended = was_suspended
            if was_installed:
                self._install()

    def _install(self) -> None:
        self._displaced = {}
        if not (self.whole or self.partial or self._files):
            return
        self._finder.bystanders.update(self._callers_threads)
        self._finder.bystanders.discard(threading.current_thread())
        self._add_views()
        self._displaced = swap_modules(self._views)
        for file in self._files:
            file.extend_import_path()
        sys.meta_path.insert(0, self._finder)

    def _add_views(self) -> None:
        user_code = self._finder.user_code
        if self._viewed_packages != user_code.packages:
            self._viewed_packages = set(user_code.packages)
            self._originals |= user_code.imported() | {"__main__": sys.modules["__main__"]}
        names = {*self._originals, *self.whole, *self.partial, *self._file_by_module}
        for name in sorted(names - self._views.keys()):
            self._views[name] = ModuleView(name, partial(self._select, name), self._finder.bystanders)

    def _uninstall(self) -> None:
        displaced = self._displaced
        self._displaced = None
        if not displaced:
            return
        sys.meta_path.remove(self._finder)
        for name in self._finder.found:
            if name not in displaced and name in sys.modules:
                self.whole[name] = sys.modules.pop(name)
        self._finder.found.clear()
        swap_modules(displaced)
        for file in self._files:
            file.restore_import_path()
