"""Decide which files ksched may replace or delete: those that it wrote, or one that the user named as the output.

ksched lists what it writes to a folder, with the hashes of each file. The current output always has its usual name:

- A listed file that is unchanged is replaced, or deleted if the output no longer has it.
- A listed file that the user has edited moves to the subfolder ``earlier``.
- Any other file is the user's own. It never moves, so an output that needs its name is refused.

Runs list their own files, and :func:`remove_files` deletes no others.
"""

from __future__ import annotations

import hashlib
import itertools
import json
import os
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from ksched.common.files import read_json, replacing, staging_folder
from ksched.common.nouns import first_of
from ksched.common.warning_record import print_warning
from ksched.errors import InputError, short_path

EARLIER = "earlier"
"""The subfolder for edited files. Each replacement that finds some gets a numbered folder in it."""
PRIVATE = 0o600
"""The permissions of a file that only its owner may read."""
_CANNOT_WRITE = "cannot be written"
_MAX_NAMED = 5
_FILES_OF_EXPLORER = ("Thumbs.db", "desktop.ini")
Hashes = dict[str, list[str]]
"""By the path within a folder, the hashes of what ksched may have written there."""


class OwnFiles:
    """The files of one kind that ksched keeps in a folder, such as a report.

    Args:
        folder: The folder. It may also hold the user's files.
        kind: Names the list, ``ksched-KIND.list``. It is not hidden, since many ways of copying skip hidden files.
        find_unlisted: Given the folder, finds the files of this kind by their content. It is asked while there is no
            list, as in the results of releases up to 0.16.
    """

    def __init__(self, folder: Path, kind: str, find_unlisted: Callable[[Path], Iterable[Path]] | None = None) -> None:
        self.folder = folder
        self.list_file = folder / f"ksched-{kind}.list"
        self._hidden_list = folder / f".ksched-{kind}"  # as release 0.17 stored it
        self._find_unlisted = find_unlisted

    def edited(self) -> list[str]:
        """List the files that have changed since ksched wrote them."""
        return _edited(self.folder, self._listed())

    def is_intact(self) -> bool:
        """Return whether all listed files are there, and unchanged."""
        return all(_is_unchanged(self.folder / name, hashes) for name, hashes in self._listed().items())

    def replace(self, files: Mapping[str, bytes]) -> None:
        """Write files, by their paths within the folder, in place of all other files of this kind.

        Raises:
            InputError: A file of the user's has one of the names, or the folder cannot be written.
        """
        with self.replacing(list(files)) as staging:
            for name, content in files.items():
                (staging / name).parent.mkdir(parents=True, exist_ok=True)
                (staging / name).write_bytes(content)

    @contextmanager
    def replacing(self, names: Sequence[str]) -> Iterator[Path]:
        """Like :meth:`replace`, but yield a folder in which to write the files.

        None appears until all are written, and the first appears last.
        """
        try:
            self.require_free(names)
            with staging_folder(self.folder if self.folder.is_dir() else self.folder.parent) as staging:
                yield staging
                self._publish(staging, names)
        except OSError as error:
            obstacle = error.filename if os.path.lexists(error.filename or "") else self.folder
            raise InputError(f"{_CANNOT_WRITE}: {error.strerror or error}", where=str(obstacle)) from error

    def require_free(self, names: Iterable[str]) -> None:
        """Raise InputError if files that ksched did not write have some of these names."""
        own = {*self._listed(), *self._unlisted()}
        taken = sorted(name for name in names if name not in own and os.path.lexists(self.folder / name))
        if taken:
            problem = f"ksched did not write {first_of(taken, _MAX_NAMED)}, and needs the name for its output"
            hint = "move your files, or choose another directory"
            raise InputError(problem, where=short_path(self.folder), hint=hint)

    def _publish(self, staging: Path, names: Sequence[str]) -> None:
        written = {name: _hashes(staging / name) for name in names}
        if not self.folder.exists():
            _write_list(staging / self.list_file.name, written)
            with suppress(OSError):  # another process has just made the folder
                os.rename(staging, self.folder)
                return
        for name in names:
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        listed = self._listed()
        suspects = [*_edited(self.folder, listed), *self._unlisted()]
        # A file that has the new content already holds no edit that could be lost.
        self._move_aside([name for name in suspects if not _is_unchanged(self.folder / name, written.get(name, []))])
        # If the renames are interrupted, the old and the new files must both be known.
        _write_list(self.list_file, {name: listed.get(name, []) + written.get(name, []) for name in listed | written})
        for name in reversed(names):
            os.replace(staging / name, self.folder / name)
        remove_files(self.folder, {*listed, *suspects} - written.keys())
        _write_list(self.list_file, written)
        self._hidden_list.unlink(missing_ok=True)

    def _move_aside(self, names: Collection[str]) -> None:
        if not names:
            return
        numbered = (self.folder / EARLIER / str(number) for number in itertools.count(1))
        kept = next(folder for folder in numbered if not os.path.lexists(folder))
        for name in names:
            (kept / name).parent.mkdir(parents=True, exist_ok=True)
            os.rename(self.folder / name, kept / name)
        reason = "may have your edits" if self._lacks_list() else "had your edits"
        print_warning("own-file", f"{first_of(sorted(names), _MAX_NAMED)} {reason}: moved to {short_path(kept)}")

    def _lacks_list(self) -> bool:
        return not (self.list_file.exists() or self._hidden_list.exists())

    def _listed(self) -> Hashes:
        return _read_list(self._hidden_list) | _read_list(self.list_file)

    def _unlisted(self) -> list[str]:
        if self._find_unlisted is None or not self._lacks_list():
            return []
        files = [path for path in self._find_unlisted(self.folder) if path.is_file()]
        return sorted({path.relative_to(self.folder).as_posix() for path in files})


def _hashes(path: Path) -> list[str]:
    """Hash a file as it is, and with Unix line ends, since git may convert them in either direction."""
    content = path.read_bytes()
    forms = {content, content.replace(b"\r\n", b"\n")}
    return sorted(hashlib.sha256(form).hexdigest() for form in forms)


def _is_unchanged(path: Path, hashes: Iterable[str]) -> bool:
    if path.is_symlink() or not path.is_file():
        return False
    return not set(hashes).isdisjoint(_hashes(path))


def _edited(folder: Path, listed: Hashes) -> list[str]:
    present = [name for name in listed if os.path.lexists(folder / name)]
    return [name for name in present if not _is_unchanged(folder / name, listed[name])]


def _read_list(file: Path) -> Hashes:
    listed = {}
    for name, hashes in read_json(file).items():
        path = Path(name)
        is_inside = bool(path.parts) and not path.anchor and os.pardir not in path.parts
        if is_inside and isinstance(hashes, list):
            listed[name] = hashes
    return listed


def _write_list(file: Path, listed: Hashes) -> None:
    with replacing(file, _CANNOT_WRITE) as temporary:
        temporary.write_bytes(json.dumps(listed, indent=1, sort_keys=True).encode())


def visible_entries(folder: Path) -> list[Path]:
    """List what a user sees in a folder. One that has only files such as ``.DS_Store`` counts as empty."""
    entries = sorted(folder.glob("*"))
    return [path for path in entries if not path.name.startswith(".") and path.name not in _FILES_OF_EXPLORER]


def entry_names(folder: Path, entries: Iterable[Path]) -> str:
    """Name the first of some paths within a folder, for a message."""
    return first_of([path.relative_to(folder).as_posix() for path in entries], _MAX_NAMED)


def starts_with(path: Path, start: bytes) -> bool:
    """Return whether a file exists and begins with these bytes."""
    if not path.is_file():
        return False
    with path.open("rb") as file:
        return file.read(len(start)) == start


def remove_files(folder: Path, names: Iterable[str]) -> None:
    """Delete some of ksched's files, by their paths within a folder, and the subfolders that this leaves empty."""
    for name in names:
        (folder / name).unlink(missing_ok=True)
        with suppress(OSError):  # it holds other files
            for parent in Path(name).parents[:-1]:
                (folder / parent).rmdir()


class OutputFile:
    """The single file that a command writes. Create it before the work, since it may refuse the path.

    Args:
        named: The path that the user gave, which may be any file but an input.
        default: The path if none was given. It replaces only what ksched wrote there.
        inputs: The files that the command reads.

    Raises:
        InputError: The path may not be replaced.
    """

    def __init__(self, named: Path | None, default: Path | None = None, inputs: Iterable[Path | str] = ()) -> None:
        path = named or default
        assert path is not None
        self.path = path
        # This list is hidden, since it lies among the user's own files.
        self._list_file = path.parent / ".ksched-outputs" if path == default else None
        if not os.path.lexists(path):
            return
        if not path.is_file():
            raise InputError("is not a regular file", where=str(path), hint="name a file for the output")
        if any(os.path.exists(given) and path.samefile(given) for given in inputs):
            raise InputError("this would overwrite an input", where=str(path), hint="choose another file")
        if self._list_file and not named and not _is_unchanged(path, _read_list(self._list_file).get(path.name, [])):
            problem = "ksched did not write this file, or it has changed since"
            raise InputError(problem, where=str(path), hint="name the output with -o FILE, which replaces that file")

    @contextmanager
    def replacing(self, mode: int = 0o666) -> Iterator[Path]:
        """Yield an empty temporary file with these permissions, which replaces the output if the block succeeds."""
        target = self.path.resolve() if self.path.is_symlink() else self.path
        with replacing(target, _CANNOT_WRITE) as temporary:
            temporary.touch(mode, exist_ok=False)
            yield temporary
            if self._list_file is not None:
                listed = _read_list(self._list_file)
                # If the rename is interrupted, the old file must still be known.
                listed[self.path.name] = [*listed.get(self.path.name, [])[-2:], *_hashes(temporary)]
                _write_list(self._list_file, listed)

    def write(self, content: bytes, mode: int = 0o666) -> None:
        """Replace the output in one step."""
        with self.replacing(mode) as temporary:
            temporary.write_bytes(content)
