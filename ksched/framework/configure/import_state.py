"""Change for a while what an import finds. pickle and importlib look up modules in the same way."""

from __future__ import annotations

import hashlib
import os
import sys
import threading
from collections.abc import Callable, Container, Mapping, Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import CodeType, ModuleType
from typing import Any

from ksched.framework.configure.used_files import note_used
from ksched.framework.configure.user_code import RESERVED_NAMES, UserCode

_lock = threading.RLock()


def interpreter_lock() -> threading.RLock:
    """Return the lock on ``sys.modules`` and the global random generators, which one run at a time can have."""
    return _lock


def _renew_lock() -> None:
    global _lock
    _lock = threading.RLock()


if sys.platform != "win32":
    os.register_at_fork(after_in_child=_renew_lock)  # the thread that holds it may not exist in the fork


def swap_modules(modules: Mapping[str, ModuleType | None]) -> dict[str, ModuleType | None]:
    """Enter modules in ``sys.modules``, or remove them for None. Return the argument that undoes it."""
    displaced = {name: sys.modules.get(name) for name in modules}
    for name, module in modules.items():
        if module is None:
            sys.modules.pop(name, None)
        else:
            sys.modules[name] = module
    return displaced


class ModuleView(ModuleType):
    """An entry of ``sys.modules`` that is one module for a run, and another for the caller's other threads.

    Args:
        name: The module's name.
        select: Returns the run's module, given the attribute that is wanted.
        bystanders: The threads that keep the module which is imported now.
    """

    def __init__(self, name: str, select: Callable[[str], ModuleType], bystanders: Container[threading.Thread]) -> None:
        original = sys.modules.get(name)

        def target(attribute: str) -> ModuleType:
            if original is not None and threading.current_thread() in bystanders:
                return original
            return select(attribute)

        ModuleType.__init__(self, name)
        ModuleType.__setattr__(self, "target", target)

    def __getattribute__(self, name: str) -> Any:
        return getattr(behind(self, name), name)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(behind(self), name, value)

    def __delattr__(self, name: str) -> None:
        delattr(behind(self), name)


def behind(module: ModuleType, attribute: str = "__dict__") -> ModuleType:
    """Return the module that a view shows to this thread, or any other module itself."""
    if type(module) is ModuleView:
        module = ModuleType.__getattribute__(module, "target")(attribute)
    return module


class SourceLoader(SourceFileLoader):
    """Records its file as used. It ignores bytecode, which is stale if a file is saved twice in a second."""

    digest = ""

    def get_code(self, fullname: str) -> CodeType:
        source = self.get_data(self.path)
        self.digest = hashlib.sha256(source).hexdigest()
        note_used({os.path.realpath(self.path): self.digest})
        code: CodeType = self.source_to_code(source, self.path)
        return code


class UserFinder:
    """An import finder that gives the user's modules a :class:`SourceLoader`, and also looks beside plugin files."""

    def __init__(self) -> None:
        self.user_code = UserCode()
        self.siblings: dict[str, str] = {}
        """The folders of the modules that plugin files import from beside them. These precede installed ones."""
        self.folders: list[str] = []
        """Searched last, for a module that only a pickle or a computed name refers to."""
        self.bystanders: set[threading.Thread] = set()
        """The threads whose imports are left alone."""
        self.found: list[str] = []
        """The user's modules that were asked for."""

    def find_spec(self, name: str, path: Sequence[str] | None = None, target: object = None) -> ModuleSpec | None:
        """Find a module, as an entry of ``sys.meta_path``."""
        if name.partition(".")[0] in RESERVED_NAMES or threading.current_thread() in self.bystanders:
            return None
        spec = self.locate(name, path)
        if spec is not None and self.user_code.can_execute(spec):
            self.found.append(name)
            if type(spec.loader) is SourceFileLoader:
                spec.loader = SourceLoader(name, spec.loader.path)
        return spec

    def locate(self, name: str, path: Sequence[str] | None = None) -> ModuleSpec | None:
        """Find a module as if it were not imported."""
        if name in self.siblings:
            return PathFinder.find_spec(name, [self.siblings[name]])
        for finder in sys.meta_path:
            if not isinstance(finder, UserFinder) and hasattr(finder, "find_spec"):
                spec = finder.find_spec(name, path, None)
                if spec is not None:
                    return spec
        return PathFinder.find_spec(name, self.folders) if path is None else None


def other_threads() -> set[threading.Thread]:
    """Return the living threads, except this one."""
    return set(threading.enumerate()) - {threading.current_thread()}
