"""Give a run its own copy of the user's code, so that it changes neither the caller's objects nor another run.

A module is executed once per process, and no run uses it. Each run copies it, with all that it refers to except
libraries. While a :class:`PrivateCopy` is active, looking up a plugin finds the copy.
"""

from __future__ import annotations

import gc
import importlib
import io
import logging
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from contextvars import ContextVar
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING, Any

from ksched.common.plugin_warnings import PLUGIN_MISTAKE, print_new
from ksched.common.warning_record import Rank, WarningRecord, of_kind
from ksched.framework.configure.global_generators import States, generator_states, kept_generators, set_generator_states
from ksched.framework.configure.import_state import interpreter_lock
from ksched.framework.configure.plugin_files import PluginFile
from ksched.framework.configure.plugin_sources import imported_files
from ksched.framework.configure.run_modules import RunModules
from ksched.framework.configure.used_files import (
    IN_MEMORY,
    UsedFiles,
    files_loaded_by,
    note_loaded,
    note_used,
    watch_interpreter,
)
from ksched.framework.configure.user_code import file_of

if TYPE_CHECKING:
    from ksched.framework.configure.copying import Copier

_MAX_GARBAGE = 64 * 2**20
"""The bytes of copies after which garbage is collected. Classes and modules are cycles, which would pile up."""
_LOCKS = (type(threading.Lock()), type(threading.RLock()))
_active: ContextVar[PrivateCopy | None] = ContextVar("private copy", default=None)
_is_isolating = ContextVar("is isolating", default=True)
_executing: list[PrivateCopy] = []
"""The active copies of the thread that holds the interpreter lock, the innermost last."""
_used_by_import: dict[str, dict[str, str]] = {}
"""By the name of a plugin's module that ksched has imported, the files that this used."""
_garbage = 0
_has_user_code = False


class PrivateCopy:
    """The user's modules and snapshots as one run, session or episode sees them.

    Args:
        like: An earlier copy whose originals are copied again, even if their files have changed since.
        is_one_policy: Whether its plugins share the modules that they import.
    """

    def __init__(self, like: PrivateCopy | None = None, *, is_one_policy: bool = True) -> None:
        self.modules = RunModules(self)
        self.models: dict[object, Any] = {}
        """What the calls of ``load_once`` functions have returned."""
        self.snapshots: dict[str, dict[str, type]] = {}
        self.shared: dict[int, object] = {}
        """What could not be copied, by its ``id``."""
        self.weakly_held: list[object] = []
        """The targets of weak references. What holds their originals may not have been copied."""
        self._originals: dict[str, ModuleType] = {} if like is None else like._originals
        self._files: dict[Path, PluginFile] = {} if like is None else like._files
        self._printed: set[str] = set() if like is None else like._printed
        self._is_repetition = like is not None
        self._is_one_policy = is_one_policy
        self._loaded: dict[str | Path, ModuleType] = {}
        self._copiers: dict[PluginFile | None, Copier] = {}
        self._used = UsedFiles()
        self._warnings: list[str] = []
        self._checksums: dict[ModuleType, dict[str, int]] = {}
        self._generators: States | None = None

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
        with originals(), kept_generators(), self._used, self.modules.installed():
            token = _active.set(self)
            _executing.append(self)
            if self._generators is not None:
                set_generator_states(self._generators)
            try:
                yield self
            finally:
                self._generators = generator_states()
                _executing.pop()
                _active.reset(token)

    def resumed(self) -> AbstractContextManager[object]:
        """Make the copy active for one more step of a paused run. Shipped plugins do not need it."""
        return nullcontext() if self.is_empty else self.active()

    def module(self, name: str) -> ModuleType:
        """Import a module, and return its copy."""
        if name not in self._loaded:
            with self.modules.suspended():
                if name not in self._originals:
                    self._originals[name] = import_original(name)
                original = self._originals[name]
                if self.modules.file_of(name) != file_of(original):
                    self.modules.discard(name)
                self._loaded[name] = self.copy_module(original)
                self.watch()
        return self._loaded[name]

    def file(self, path: Path, load: Callable[[], PluginFile]) -> ModuleType:
        """Return the copy of a plugin file's module. ``load`` executes the file."""
        if path not in self._loaded:
            with self.modules.suspended():
                if path not in self._files:
                    self._files[path] = load()
                file = self._files[path]
                note_used(file.used.digests)
                if self._shares_helpers(file):
                    self._loaded[path] = self._execute(file)
                else:
                    self.modules.add_file(file, file.modules)
                    self._loaded[path] = self.copy_module(file.module, file)
        return self._loaded[path]

    def _shares_helpers(self, file: PluginFile) -> bool:
        """Return whether a file imports modules that the run has already, and no others of the same names."""
        common = {name: path for name in file.helpers if (path := self.modules.file_of(name))}
        are_same = all(path == file_of(file.helpers[name]) for name, path in common.items())
        return self._is_one_policy and bool(common) and are_same

    def _execute(self, file: PluginFile) -> ModuleType:
        """Execute a file for this run, so that it imports the run's modules."""
        module = file.new_module()
        self.modules.add_file(file, file.names)
        self.modules.adopt(module, is_whole=True)
        with self.modules.installed():
            file.execute(module)
        return module

    def find(self, name: str) -> ModuleType | None:
        """Return the module that this run uses under a name, if it has loaded one."""
        loaded = {module.__name__: module for module in self._loaded.values()}
        return (loaded | self.modules.whole).get(name)

    def copy_module(self, original: ModuleType, file: PluginFile | None = None) -> ModuleType:
        """Copy a module of a plugin file, or else of the caller."""
        with self.modules.suspended():
            if original.__name__ in self.modules.whole:
                return self.modules.whole[original.__name__]
            return self._copy_from_caller(original) if file is None else self._copy_from_file(original, file)

    def _copy_from_caller(self, original: ModuleType) -> ModuleType:
        earlier = set(self.modules.whole)
        copied = self._copy(original, None)
        names = {original.__name__, *self.modules.whole} - earlier
        if not self._is_repetition:
            sources = imported_files(names)
            note_used(files_loaded_by(sources) | _used_by_import.get(original.__name__, {}) | sources)
        return copied

    def _copy_from_file(self, original: ModuleType, file: PluginFile) -> ModuleType:
        earlier = len(self._warnings)
        with file.shown():
            copied = self._copy(original, file)
        if copied is original or any(map(_is_iterator, self.shared.values())):
            # This run uses up the original, so the next one executes the file again.
            file.forget()
            self._files.pop(file.path, None)
            del self._warnings[earlier:]
        if copied is original:
            self.modules.whole.update(file.modules)
        return copied

    def _copy(self, original: ModuleType, file: PluginFile | None) -> ModuleType:
        complete = dict(self.modules.whole)
        try:
            return self._copier(file).copy_module(original)
        except Exception as error:
            self._copiers.pop(file, None)
            self.modules.whole = complete
            self._warn(f"the module {original.__name__} ({type(error).__name__}: {error})")
            return original

    def copy_variable(self, original: ModuleType, name: str) -> object:
        """Copy a variable of the caller's that the policy's snapshot lacks, and that its ID thus does not cover."""
        note_used({f"{original.__name__}.{name}": IN_MEMORY})
        variables = vars(self.modules.get(original.__name__))
        current = dict(variables)
        variables[name] = self._copier(None).copy(vars(original)[name])
        variables.update(current)  # a copied function brings its globals along
        return variables[name]

    def _copier(self, file: PluginFile | None) -> Copier:
        from ksched.framework.configure.copying import Copier  # most runs need no cloudpickle

        if file not in self._copiers:
            self._copiers[file] = Copier(self)
        return self._copiers[file]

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
    def warnings(self) -> list[WarningRecord]:
        """The warnings about what runs share."""
        return of_kind(PLUGIN_MISTAKE, dict.fromkeys(self._warnings), Rank.DECISIVE)

    def flush(self) -> None:
        """Flush the shared files, so that the caller can read what a run has written."""
        for file in self.shared.values():
            if isinstance(file, io.IOBase):
                with suppress(OSError, ValueError):
                    file.flush()

    def watch(self) -> None:
        """Remember the variables of the modules copied so far, which the caller can import too."""
        from ksched.framework.configure.checksums import checksums

        # Modules are told apart by identity, since a plugin file may later take over the name of one.
        for module in self.modules.whole.values():
            if module not in self._checksums:
                self._checksums[module] = checksums(module)

    def changes(self) -> tuple[str, ...]:
        """Return a note if a watched variable has changed. It is given once."""
        if not self._checksums:
            return ()
        from ksched.framework.configure.checksums import checksums

        changed = []
        for module, before in self._checksums.items():
            now = checksums(module)
            changed += [name for name in before if now.get(name) != before[name]]
        if not changed:
            return ()
        self._checksums = {}
        return (
            f"the policy changed its private copy of {', '.join(changed[:3])}; yours is unchanged. To get values out "
            'of a run, call cycle.record(...) and read result.table("plugin_values"), or use '
            "ksched.evaluate(..., isolate=False)",
        )

    def print_warnings(self) -> None:
        """Print the warnings of a session or episode, which has no report. Each is printed once."""
        print_new([*self.warnings, *of_kind("private-change", self.changes())], self._printed)


def import_original(name: str) -> ModuleType:
    """Import a plugin's module, and remember the files that this uses for the runs that copy it."""
    if name not in sys.modules:
        earlier = set(sys.modules)
        with UsedFiles() as used:
            importlib.import_module(name)
        _used_by_import[name] = used.digests
        # A helper is imported only once, and another plugin may need the data that it has read.
        data = {path: digest for path, digest in used.digests.items() if not path.endswith(".py")}
        for helper in sys.modules.keys() - earlier:
            if data and (source := file_of(sys.modules.get(helper))) in used.digests:
                note_loaded(source, data)
    return importlib.import_module(name)


def _is_iterator(obj: object) -> bool:
    is_output = isinstance(obj, io.IOBase) and (obj.closed or obj.writable())
    return isinstance(obj, Iterator) and not is_output


def active_copy() -> PrivateCopy | None:
    """Return the copy that plugins are looked up in, if there is one."""
    return _active.get()


def isolating_copy() -> PrivateCopy | None:
    """Return the active copy, except within :func:`without_isolation`."""
    return _active.get() if _is_isolating.get() else None


def executing_copy() -> PrivateCopy | None:
    """Return the copy whose modules this thread imports. That may be a thread or greenlet which its run started."""
    return next((copy for copy in _executing[-1:] if copy.modules.are_visible()), None)


@contextmanager
def originals() -> Iterator[None]:
    """Let ``sys.modules`` hold the caller's modules: wait for the runs of other threads, and suspend this one's."""
    with interpreter_lock(), _executing[-1].modules.suspended() if _executing else nullcontext():
        yield


@contextmanager
def own_copy(*, is_one_policy: bool = True) -> Iterator[None]:
    """Look up plugins in a new :class:`PrivateCopy`, which is dropped afterwards."""
    with PrivateCopy(is_one_policy=is_one_policy).active():
        yield


@contextmanager
def separate_copy() -> Iterator[None]:
    """Do what :func:`own_copy` does, even within :func:`without_isolation`."""
    token = _is_isolating.set(True)
    try:
        with own_copy():
            yield
    finally:
        _is_isolating.reset(token)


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
    watch_interpreter()
    _garbage += copied_bytes
    if _garbage > _MAX_GARBAGE:
        _garbage = 0
        gc.collect()


def has_run_user_code() -> bool:
    """Return whether this process has loaded a plugin of the user's."""
    return _has_user_code
