"""Record the files that a run uses: the user's modules, and the data files that their code reads.

They are known only after the run, so its ID cannot cover them. They are stored with it, and compared before its reuse.
"""

from __future__ import annotations

import hashlib
import os
import re
import sys
import threading
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache, lru_cache
from pathlib import Path
from types import FrameType
from typing import Any

from ksched.common.files import file_sha256
from ksched.common.user_frames import OWN_FOLDERS, guard_exit, is_installed
from ksched.framework.configure.file_access import Origin, is_arrow_reader, origin_of, watch_arrow

ABSENT = "absent"
IN_MEMORY = "in memory"
"""The digest of something that no file describes. A run that has used it is never reused."""
WRITTEN = "written"
"""The digest of a file that the user's code writes, such as a log or a cache. It is no input, even if it is read."""
FileState = tuple[int, ...]
_NO_DATA = re.compile(r"^/(proc|sys|dev(?!/shm/))/|/share/zoneinfo/|\b__pycache__\b|\.pyc$")
"""Devices, the kernel's own files, time zones and compiled code. /dev/shm is an ordinary folder in memory."""
_EVENTS = frozenset({"exec", "open", "os.rename", "os.system", "subprocess.Popen"})
_recorders: list[UsedFiles] = []
"""Not a context variable, since a plugin may use threads and greenlets."""
_outside_runs: dict[str, dict[str, str]] = {}
"""By source file, the files that its code has used outside of runs, as at the top of a module."""
_is_hashing = ContextVar("is hashing", default=False)


class UsedFiles:
    """The digests of files when they were first used, by path.

    Args:
        counts_ksched: Whether the files that ksched opens count too, and not only those of the user's code.
    """

    def __init__(self, *, counts_ksched: bool = False) -> None:
        self.counts_ksched = counts_ksched
        self.digests: dict[str, str] = {}
        self.identified: set[str] = set()
        """The real paths of the files that the run's ID covers."""
        self.bystanders: set[threading.Thread] = set()
        """The caller's other threads, whose files do not count."""
        self.has_unseen_writes = False
        """Whether the user's code has started a subprocess or a compiled writer."""
        self._states: dict[str, FileState] = {}
        self._folder = ""

    def __enter__(self) -> UsedFiles:
        self.bystanders = set(threading.enumerate()) - {threading.current_thread()}
        self._folder = _working_directory()
        _recorders.append(self)
        return self

    def __exit__(self, *_: object) -> None:
        _recorders.remove(self)
        while self._states:
            path, before = self._states.popitem()
            now = file_state(path)
            # A file that is gone was temporary. Any other change is the user's edit, unless the run may have made it.
            if now != before and (not now or self.has_unseen_writes):
                self.digests[path] = WRITTEN

    def add_access(self, path: str, *, is_write: bool) -> None:
        """Record a file that is about to be opened. A relative path stays so, unless the code has changed folders."""
        if not os.path.isabs(path) and (folder := _working_directory()) != self._folder:
            path = os.path.join(folder, path)
        if is_write:
            self.digests[path] = WRITTEN
        elif path not in self.digests:
            self._states[path] = file_state(path)
            self.digests[path] = file_digest(path)

    def inputs(self) -> dict[str, str]:
        """Return the digests of the files that were not written, under any spelling of their paths."""
        written = {os.path.realpath(path) for path, digest in self.digests.items() if digest == WRITTEN}
        return {path: digest for path, digest in self.digests.items() if os.path.realpath(path) not in written}

    def entries(self) -> list[dict[str, str]]:
        """List the inputs that the ID does not cover, for :func:`changed_files`."""
        entries = []
        for path, digest in sorted(self.inputs().items()):
            if os.path.realpath(path) in self.identified:
                continue
            entry = {"path": path, "sha256": digest}
            if relative := _relative_to_import_path(path):
                entry["import"] = relative
            entries.append(entry)
        return entries


@contextmanager
def files_read() -> Iterator[Collection[str]]:
    """Collect the paths of all files that are read within the block, by ksched or by the user's code."""
    watch_interpreter()
    with UsedFiles(counts_ksched=True) as used:
        yield used.digests


def current_recorder() -> UsedFiles | None:
    """Return the innermost recorder, if there is one."""
    return _recorders[-1] if _recorders else None


def note_used(digests: Mapping[str, str]) -> None:
    """Add files to all recorders."""
    for recorder in _recorders:
        for path, digest in digests.items():
            if digest == WRITTEN or path not in recorder.digests:
                recorder.digests[path] = digest


def note_loaded(source: str, digests: Mapping[str, str]) -> None:
    """Remember the files that the code in a source file, given by its real path, has used outside of runs."""
    _outside_runs.setdefault(source, {}).update(digests)


def files_loaded_by(sources: Iterable[str]) -> dict[str, str]:
    """Return the digests of what the code in some source files has used outside of runs."""
    return {path: digest for source in sources for path, digest in _outside_runs.get(source, {}).items()}


def note_identified(files: Iterable[Path]) -> None:
    """Tell all recorders that a run's ID covers these files."""
    paths = set(map(os.path.realpath, files))
    for recorder in _recorders:
        recorder.identified |= paths


def changed_files(entries: Iterable[Mapping[str, str]]) -> list[str]:
    """List the files whose content has changed, and the modules in whose place an import would find other code."""
    changed = []
    for entry in entries:
        path = entry["path"]
        imported = _first_on_import_path(entry["import"]) if "import" in entry else None
        if {file_digest(path), file_digest(imported or path)} != {entry["sha256"]}:
            changed.append(path)
    return changed


def _relative_to_import_path(path: str) -> str | None:
    if not path.endswith(".py"):
        return None
    for folder in sorted(map(os.path.realpath, sys.path), key=len, reverse=True):
        relative = path.removeprefix(folder + os.sep)
        if relative != path and _first_on_import_path(relative) == path:
            return relative
    return None


def _first_on_import_path(relative: str) -> str | None:
    candidates = (os.path.join(folder, relative) for folder in sys.path)
    return next((os.path.realpath(path) for path in candidates if os.path.isfile(path)), None)


def file_state(path: str | os.PathLike[str]) -> FileState:
    """Return numbers that change when a file is written or replaced; none if it does not exist."""
    try:
        status = os.stat(path)
    except (OSError, ValueError):
        return ()
    return status.st_size, status.st_mtime_ns, status.st_ctime_ns, status.st_ino


def file_digest(path: str) -> str:
    """Hash the content of a file, or the names in a folder. With a final slash, its subfolders count too."""
    token = _is_hashing.set(True)
    try:
        if os.path.isdir(path):
            names = files_in(path)
            if path.endswith(os.sep):
                names = sorted(map(str, Path(path).rglob("*")))
            return hashlib.sha256(ascii(names).encode()).hexdigest()
        if not os.path.isfile(path):
            return ABSENT
        if path.endswith(".py"):  # small, and may be rewritten within one tick of the file system's clock
            return file_sha256(Path(path))
        return _cached_digest(path, file_state(path))
    except OSError:
        return ABSENT
    finally:
        _is_hashing.reset(token)


@lru_cache(maxsize=4096)
def _cached_digest(path: str, state: FileState) -> str:
    return file_sha256(Path(path))


def files_in(folder: str) -> list[str]:
    """List the files of a folder, without those of its subfolders."""
    return sorted(str(path) for path in Path(folder).glob("*") if path.is_file())


@cache
def watch_interpreter() -> None:
    """Start to see opened files and abrupt exits. This cannot be undone, so call it only for the user's code."""
    sys.addaudithook(_on_audit_event)
    guard_exit()
    watch_arrow(_note_arrow_path)


def _on_audit_event(event: str, arguments: tuple[Any, ...]) -> None:
    if event not in _EVENTS or not _recorders:
        return
    if event == "exec":
        _note_executed(getattr(arguments[0], "co_filename", ""))
        return
    caller = sys._getframe().f_back
    if event == "open":
        _note_opened(caller, *arguments)
    elif event == "os.rename":
        _note_access(caller, arguments[1], is_write=True)
    else:
        _note_unseen_writes(caller)


def _note_executed(file: str) -> None:
    """Record a module, also one that was loaded by its path and not imported."""
    if file.endswith(".py") and not is_installed(file) and not file.startswith(OWN_FOLDERS):
        path = os.path.realpath(file)
        note_used({path: file_digest(path)})


def _note_opened(caller: FrameType | None, file: str | bytes | int, mode: str | None, flags: int) -> None:
    if isinstance(file, int):
        return
    is_write = bool(flags & (os.O_WRONLY | os.O_CREAT))
    # os.open has no mode. It also opens folders, and names that are relative to an open folder.
    if mode is None and not is_write and not os.path.isfile(file):
        return
    _note_access(caller, file, is_write=is_write)


def _note_arrow_path(caller: FrameType, path: str) -> None:
    if not _recorders_of(caller):
        return
    is_reader = is_arrow_reader(caller)
    if not is_reader:
        # The file counts as read, unless it has changed in the end.
        _note_unseen_writes(caller)
    if not os.path.isdir(path):
        _note_access(caller, path, is_write=False)
    elif is_reader:  # a dataset, with a subfolder for each partition
        _note_access(caller, os.path.join(path, ""), is_write=False)
        for file in filter(Path.is_file, Path(path).rglob("*")):
            _note_access(caller, str(file), is_write=False)


def _note_access(caller: FrameType | None, file: str | bytes, *, is_write: bool) -> None:
    path = os.fsdecode(file)
    if is_installed(path) or path.startswith(OWN_FOLDERS) or _NO_DATA.search(path):
        return
    for recorder in _recorders_of(caller):
        recorder.add_access(path, is_write=is_write)


def _note_unseen_writes(caller: FrameType | None) -> None:
    for recorder in _recorders_of(caller):
        recorder.has_unseen_writes = True


def _recorders_of(caller: FrameType | None) -> list[UsedFiles]:
    """List the recorders for which a call counts."""
    if not _recorders or _is_hashing.get():
        return []
    origin = origin_of(caller)
    if origin is Origin.IMPORT:
        return []
    thread = threading.current_thread()
    recorders = [recorder for recorder in _recorders if thread not in recorder.bystanders]
    if origin is Origin.KSCHED:
        # The run's ID covers what ksched reads for it, such as the trace.
        return [recorder for recorder in recorders if recorder.counts_ksched]
    return recorders


def _working_directory() -> str:
    try:
        return os.getcwd()
    except OSError:  # it was deleted
        return ""
