"""Give a run its own copy of the user's code, so that it changes neither the caller's objects nor another run.

A module is executed once per process, and no run uses it. Each run copies it, with all that it refers to except
libraries. While a :class:`PrivateCopy` is active, looking up a plugin finds the copy.
"""

from __future__ import annotations

import builtins
import gc
import io
import logging
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from contextvars import ContextVar
from importlib.util import resolve_name, spec_from_file_location
from types import ModuleType
from typing import TYPE_CHECKING, Any

from ksched.framework.configure.global_generators import States, generator_states, kept_generators, set_generator_states

if TYPE_CHECKING:
    from ksched.framework.configure.copying import Copier

PRIVATE_CHANGE = "the policy changed its private copy of "
"""The start of a run's note that the caller does not see what a plugin has collected."""
_MOST_GARBAGE = 64 * 2**20
"""The bytes of copies after which garbage is collected. Classes and modules are cycles, which would pile up."""
_LOCKS = (type(threading.Lock()), type(threading.RLock()))
_active: ContextVar[PrivateCopy | None] = ContextVar("private copy", default=None)
_is_isolating = ContextVar("is isolating", default=True)
_garbage = 0
_has_user_code = False


class PrivateCopy:
    """The user's modules and snapshots as one run, session or episode sees them.

    Args:
        like: An earlier copy whose originals are copied again, even if their files have changed since.
    """

    def __init__(self, like: PrivateCopy | None = None) -> None:
        self.modules: dict[str, ModuleType] = {}
        """The modules that were copied with all their variables."""
        self.snapshots: dict[str, dict[str, type]] = {}
        self.shared: dict[int, object] = {}
        """What could not be copied, by its ``id``."""
        self.weakly_held: list[object] = []
        """The targets of weak references. What holds their originals may not have been copied."""
        self._originals: dict[str, ModuleType] = {} if like is None else like._originals
        self._printed: set[str] = set() if like is None else like._printed
        self._loaded: dict[str, ModuleType] = {}
        self._imports: dict[tuple[object, ...], ModuleType] = {}
        self._builtins = vars(builtins) | {"__import__": self._import}
        self._copier: Copier | None = None
        self._warnings: list[str] = []
        self._checksums: dict[str, int] | None = None
        self._generators: States | None = None
        self._displaced: dict[str, ModuleType | None] | None = None
        self._is_loading = False

    @property
    def is_empty(self) -> bool:
        """Whether only shipped plugins were loaded."""
        return not (self._loaded or self.snapshots)

    @contextmanager
    def active(self) -> Iterator[PrivateCopy]:
        """Look up plugins in this copy, and give it the global random generators as it left them."""
        if _active.get() is self:
            yield self
            return
        with originals(), kept_generators():
            token = _active.set(self)
            if self._generators is not None:
                set_generator_states(self._generators)
            self._install()
            try:
                yield self
            finally:
                self._uninstall()
                self._generators = generator_states()
                _active.reset(token)

    def resumed(self) -> AbstractContextManager[object]:
        """Make the copy active for one more step of a paused run. Shipped plugins do not need it."""
        return nullcontext() if self.is_empty else self.active()

    def _install(self) -> None:
        """Enter the copies in ``sys.modules``, where pickle looks for classes. Other threads may have other runs."""
        self._displaced = {}
        if threading.current_thread() is threading.main_thread():
            self._displaced = {name: sys.modules.get(name) for name in self.modules}
            sys.modules.update(self.modules)

    def _uninstall(self) -> None:
        for name, original in (self._displaced or {}).items():
            if original is None:
                sys.modules.pop(name, None)
            else:
                sys.modules[name] = original
        self._displaced = None

    @contextmanager
    def loading(self) -> Iterator[None]:
        """Let imports find the original modules, which must never get to refer to a copy."""
        was_installed = self._displaced is not None
        was_loading = self._is_loading
        self._uninstall()
        self._is_loading = True
        try:
            yield
        finally:
            self._is_loading = was_loading
            if was_installed:
                self._install()

    def module(self, key: str, load: Callable[[], ModuleType], unload: Callable[[], None] | None) -> ModuleType:
        """Return the copy of a module; see :func:`private_module`."""
        if key not in self._loaded:
            with self.loading():
                original = self._originals.get(key) or load()
                earlier = len(self._warnings)
                self._loaded[key] = self._copy(original)
                is_used_up = self._loaded[key] is original or any(map(_is_iterator, self.shared.values()))
                if unload is not None and is_used_up:
                    unload()
                    del self._warnings[earlier:]
                else:
                    self._originals[key] = original
                if unload is None:
                    self.watch()
        return self._loaded[key]

    def find(self, name: str) -> ModuleType | None:
        """Return the module that this run uses under a name, if it has loaded one."""
        loaded = {module.__name__: module for module in self._loaded.values()}
        return (loaded | self.modules).get(name)

    def _copy(self, original: ModuleType) -> ModuleType:
        from ksched.framework.configure.copying import Copier  # most runs need no cloudpickle

        if original.__name__ in self.modules:
            return self.modules[original.__name__]
        self._copier = self._copier or Copier(self)
        complete = dict(self.modules)
        try:
            return self._copier.copy(original)
        except Exception as error:
            self._copier = None
            self.modules = complete
            self._warn(f"the module {original.__name__} ({type(error).__name__}: {error})")
            return original

    def adopt(self, module: ModuleType, is_whole: bool) -> None:
        """Take a new copy of a module. An import inside one of its functions gives a copy too."""
        vars(module)["__builtins__"] = self._builtins
        if is_whole:
            self.modules[module.__name__] = module
            if file := vars(module).get("__file__"):
                module.__spec__ = spec_from_file_location(module.__name__, file)

    def _import(
        self, name: str, globals: Any = None, locals: Any = None, fromlist: Sequence[str] | None = (), level: int = 0
    ) -> ModuleType:
        if self._is_loading:
            return builtins.__import__(name, globals, locals, fromlist or (), level)
        absolute = resolve_name("." * level + name, globals["__package__"]) if level else name
        key = (absolute, *(fromlist or ()))
        if key not in self._imports:
            with self.loading():
                self._imports[key] = self._import_copy(absolute, fromlist or ())
        return self._imports[key]

    def _import_copy(self, name: str, fromlist: Sequence[str]) -> ModuleType:
        from ksched.framework.configure.pickling import UserCode

        original = self._import_original(name, fromlist)
        user_code = UserCode(module.partition(".")[0] for module in self.modules)
        if original.__name__ == "__main__" or original.__name__ not in user_code:
            return original
        parts = name.split(".")
        submodules = [".".join(parts[: depth + 1]) for depth in range(1, len(parts))]
        for submodule in (*submodules, *(f"{name}.{part}" for part in fromlist)):
            package, _, part = submodule.rpartition(".")
            if submodule in sys.modules:  # its package may have been copied before it was imported
                module = self._copy(sys.modules[submodule]) if submodule in user_code else sys.modules[submodule]
                vars(self._copy(sys.modules[package])).setdefault(part, module)
        return self._copy(original)

    def _import_original(self, name: str, fromlist: Sequence[str]) -> ModuleType:
        """Import a module, and warn if executing it changes another one that this run has copied already."""
        from ksched.framework.configure.copying import checksums

        if name in sys.modules and all(hasattr(sys.modules[name], part) for part in fromlist):
            return builtins.__import__(name, fromlist=fromlist)
        watched = {key: sys.modules[key] for key in self.modules if key in sys.modules}
        before = checksums(watched)
        module = builtins.__import__(name, fromlist=fromlist)
        after = checksums(watched)
        if changed := [variable for variable in before if after.get(variable) != before[variable]]:
            sys.stderr.write(  # at once, since the run may fail for this reason
                f"warning: an import from {name} inside a function changed {changed[0]}, but not this run's copy of "
                "it. Move that import to the top of the plugin's module\n"
            )
        return module

    def share(self, obj: object) -> None:
        """Note an object that cannot be copied. Locks and outputs change no result."""
        self.shared[id(obj)] = obj
        is_output = isinstance(obj, logging.Handler) or hasattr(obj, "writerow")
        if isinstance(obj, io.IOBase):
            is_output = obj.closed or obj.writable()
        if not is_output and not isinstance(obj, _LOCKS):
            self._warn(f"an object of type {type(obj).__name__}")

    def _warn(self, subject: str) -> None:
        self._warnings.append(
            f"plugin state: {subject} cannot be copied, so runs share it, and results may depend on their order. "
            "Create it in the plugin's __init__ and pass the class or, if it never changes, create it in a function "
            "under @ksched.load_once"
        )

    @property
    def warnings(self) -> tuple[str, ...]:
        """The warnings about what runs share."""
        return tuple(dict.fromkeys(self._warnings))

    def flush(self) -> None:
        """Flush the shared files, so that the caller can read what a run has written."""
        for file in self.shared.values():
            if isinstance(file, io.IOBase):
                with suppress(OSError, ValueError):
                    file.flush()

    def watch(self) -> None:
        """Remember the variables of the modules copied so far, which the caller can import too."""
        from ksched.framework.configure.copying import checksums

        self._checksums = checksums(self.modules) | (self._checksums or {})

    def changes(self) -> tuple[str, ...]:
        """Return a note if a watched variable has changed. It is given once."""
        if self._checksums is None:
            return ()
        from ksched.framework.configure.copying import checksums

        now = checksums(self.modules)
        changed = [name for name, before in self._checksums.items() if now.get(name) != before]
        if not changed:
            return ()
        self._checksums = None
        return (
            f"{PRIVATE_CHANGE}{', '.join(changed[:3])}; yours is unchanged. To get values out of a run, call "
            'cycle.record(...) and read result.table("plugin_values"), or use ksched.evaluate(..., isolate=False)',
        )

    def print_warnings(self) -> None:
        """Print the warnings of a session or episode, which has no report. Each is printed once."""
        for text in (*self.warnings, *self.changes()):
            if text not in self._printed:
                self._printed.add(text)
                sys.stderr.write(f"warning: {text}\n")


def _is_iterator(obj: object) -> bool:
    is_output = isinstance(obj, io.IOBase) and (obj.closed or obj.writable())
    return isinstance(obj, Iterator) and not is_output


def active_copy() -> PrivateCopy | None:
    """Return the copy that plugins are looked up in, if there is one."""
    return _active.get()


def private_module(key: str, load: Callable[[], ModuleType], unload: Callable[[], None] | None = None) -> ModuleType:
    """Return the active copy of a user's module, or without one the module itself.

    Args:
        key: The module's name or file.
        load: Returns the original.
        unload: Given for a file, whose module ksched owns. If that holds a generator or cannot be copied, it is
            unloaded, so that the next run executes it again.
    """
    note_user_code()
    copy = _active.get()
    if copy is None or not _is_isolating.get():
        return load()
    return copy.module(key, load, unload)


def originals() -> AbstractContextManager[object]:
    """Let ``sys.modules`` hold the caller's modules, also while a copy is active."""
    copy = _active.get()
    return nullcontext() if copy is None else copy.loading()


@contextmanager
def own_copy() -> Iterator[None]:
    """Look up plugins in a new copy, which is dropped afterwards."""
    with PrivateCopy().active():
        yield


@contextmanager
def without_isolation() -> Iterator[None]:
    """Let runs use the caller's own modules."""
    token = _is_isolating.set(False)
    try:
        yield
    finally:
        _is_isolating.reset(token)


def is_isolating() -> bool:
    """Return False within :func:`without_isolation`."""
    return _is_isolating.get()


def note_user_code(copied_bytes: int = 0) -> None:
    """Note that this process loads the user's code, and free earlier copies before they take much memory."""
    global _garbage, _has_user_code
    _has_user_code = True
    _garbage += copied_bytes
    if _garbage > _MOST_GARBAGE:
        _garbage = 0
        gc.collect()


def has_run_user_code() -> bool:
    """Return whether this process has loaded a plugin of the user's."""
    return _has_user_code
