"""Record the files that a run uses: the user's modules, and what its ``load_once`` functions read.

They are known only after the run, so its ID cannot cover them. They are stored with it, and compared before its reuse.
"""

from __future__ import annotations

import hashlib
import os
import re
import sys
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache, lru_cache
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from ksched.common.files import file_sha256
from ksched.framework.configure.user_code import is_installed

ABSENT = "absent"
IN_MEMORY = "in memory"
"""The digest of something that no file describes. A run that has used it is never reused."""
FileState = tuple[int, ...]
_SYSTEM_FILE = re.compile(r"/(proc|sys|dev(?!/shm/))/")
"""Devices and the kernel's own files. /dev/shm is an ordinary folder in memory."""
_OWN_FOLDERS = tuple(
    os.path.dirname(spec.origin) + os.sep
    for spec in map(find_spec, ("ksched", "ksched_plugins"))
    if spec and spec.origin
)
_recorders: list[UsedFiles] = []
"""Not a context variable, since a plugin may use threads and greenlets."""
_opened: ContextVar[dict[str, bool] | None] = ContextVar("opened files", default=None)


class UsedFiles:
    """The digests of files when they were first used, by path."""

    def __init__(self) -> None:
        self.digests: dict[str, str] = {}
        self.identified: set[str] = set()
        """The real paths of the sources that the run's ID covers."""

    def __enter__(self) -> UsedFiles:
        _recorders.append(self)
        return self

    def __exit__(self, *_: object) -> None:
        _recorders.remove(self)

    def entries(self) -> list[dict[str, str]]:
        """List the files that the ID does not cover, for :func:`changed_files`."""
        entries = []
        for path, digest in sorted(self.digests.items()):
            if path in self.identified:
                continue
            entry = {"path": path, "sha256": digest}
            if relative := _relative_to_import_path(path):
                entry["import"] = relative
            entries.append(entry)
        return entries


def current_recorder() -> UsedFiles | None:
    """Return the innermost recorder, if there is one."""
    return _recorders[-1] if _recorders else None


def note_used(digests: Mapping[str, str]) -> None:
    """Add files to all recorders."""
    for recorder in _recorders:
        for path, digest in digests.items():
            recorder.digests.setdefault(path, digest)


def note_identified(files: Iterable[Path]) -> None:
    """Tell all recorders that a run's ID covers these sources."""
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
    """Hash the content of a file, or the names of the files in a folder."""
    try:
        if os.path.isdir(path):
            return hashlib.sha256(ascii(files_in(path)).encode()).hexdigest()
        if not os.path.isfile(path):
            return ABSENT
        if path.endswith(".py"):  # small, and may be rewritten within one tick of the file system's clock
            return file_sha256(Path(path))
        return _cached_digest(path, file_state(path))
    except OSError:
        return ABSENT


@lru_cache(maxsize=4096)
def _cached_digest(path: str, state: FileState) -> str:
    return file_sha256(Path(path))


def files_in(folder: str) -> list[str]:
    """List the files of a folder, without those of its subfolders."""
    return sorted(str(path) for path in Path(folder).glob("*") if path.is_file())


@contextmanager
def opened_files() -> Iterator[dict[str, bool]]:
    """Collect the user's files that this thread opens through Python, each with whether it was only read."""
    watch_interpreter()
    opened: dict[str, bool] = {}
    token = _opened.set(opened)
    try:
        yield opened
    finally:
        _opened.reset(token)


@cache
def watch_interpreter() -> None:
    """Start to see which files are executed and opened. This cannot be undone, so call it only for the user's code."""
    sys.addaudithook(_on_audit_event)


def _on_audit_event(event: str, arguments: tuple[Any, ...]) -> None:
    if event == "exec" and _recorders:
        _note_executed(getattr(arguments[0], "co_filename", ""))
    elif event == "open" and (opened := _opened.get()) is not None:
        _note_opened(opened, *arguments)


def _note_executed(file: str) -> None:
    """Record a module, also one that was loaded by its path and not imported."""
    if file.endswith(".py") and not is_installed(file) and not file.startswith(_OWN_FOLDERS):
        path = os.path.realpath(file)
        note_used({path: file_digest(path)})


def _note_opened(opened: dict[str, bool], file: str | bytes | int, mode: object, flags: int) -> None:
    if isinstance(file, int):
        return
    path = os.fsdecode(file)
    is_import = sys._getframe(2).f_code.co_filename.startswith(("<frozen importlib", "<frozen zipimport"))
    if not (is_import or is_installed(path) or path.startswith(_OWN_FOLDERS) or _SYSTEM_FILE.match(path)):
        is_read = not flags & (os.O_WRONLY | os.O_CREAT)
        opened[path] = is_read and opened.get(path, True)
