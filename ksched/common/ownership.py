"""Decide which files ksched may replace or delete: those that it wrote, or one that the user named as the output.

ksched lists what it writes to a folder, with a hash of each file. A file that is not listed, or has changed since,
belongs to the user. Runs and traces list their own files, and :func:`remove_files` deletes no others.
"""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from ksched.common.files import file_sha256, read_json, replacing
from ksched.common.warning_record import print_warning
from ksched.errors import InputError, short_path

EARLIER = "earlier"
"""The subfolder for the files of a release that kept no list. The user may have edited them."""
PRIVATE = 0o600
"""The permissions of a file that only its owner may read."""
_CANNOT_WRITE = "cannot be written"
Hashes = dict[str, list[str]]
"""By the path within a folder, the hashes of what ksched may have written there."""


class OwnFiles:
    """The files of one kind that ksched keeps in a folder, such as a report.

    Args:
        folder: The folder. It may also hold the user's files.
        kind: Names the list, which is the file ``.ksched-KIND``.
        find_unlisted: Given the folder, finds the files of this kind by their content. It is asked while there is no
            list, as in the results of releases up to 0.16.
    """

    def __init__(self, folder: Path, kind: str, find_unlisted: Callable[[Path], Iterable[Path]] | None = None) -> None:
        self.folder = folder
        self._kind = kind
        self.list_file = folder / f".ksched-{kind}"
        self._find_unlisted = find_unlisted

    def belongs_to_user(self, name: str) -> bool:
        """Return whether a path within the folder is taken by something that ksched cannot show to be its own."""
        if self.folder / name in self._unlisted():
            return False
        return self._is_foreign(name, self._listed())

    def replace(self, files: Mapping[str, bytes]) -> dict[str, Path]:
        """Write files, by their paths within the folder, and delete the other files of this kind.

        None appears until all are written, and the first appears last. If the user's file is in the way of
        ``main.tex``, it stays, and the new one is ``main.new.tex``.

        Returns:
            Where each file is.

        Raises:
            InputError: The folder cannot be written.
        """
        try:
            self._set_aside_unlisted()
            return self._replace(files)
        except OSError as error:
            where = str(error.filename or self.folder)
            raise InputError(f"{_CANNOT_WRITE}: {error.strerror or error}", where=where) from error

    def _replace(self, files: Mapping[str, bytes]) -> dict[str, Path]:
        listed = self._listed()
        places = {name: self._place(name, content, listed) for name, content in files.items()}
        # A file of the user's that has the new content already is left alone, and stays the user's.
        contents = {place: files[name] for name, place in places.items() if not self._is_foreign(place, listed)}
        written = {place: [hashlib.sha256(content).hexdigest()] for place, content in contents.items()}
        for place in contents:
            (self.folder / place).parent.mkdir(parents=True, exist_ok=True)
        with ExitStack() as renames:
            for place, content in contents.items():
                renames.enter_context(replacing(self.folder / place, _CANNOT_WRITE)).write_bytes(content)
            # If the renames are interrupted, the old and the new files must both be known.
            self._write_list({name: listed.get(name, []) + written.get(name, []) for name in listed | written})
        outdated = listed.keys() - written
        edited = {name: listed[name] for name in outdated if self._is_foreign(name, listed)}
        remove_files(self.folder, outdated - edited.keys())
        self._write_list(written | edited)
        for name in sorted(edited.keys() - files.keys()):
            path = short_path(self.folder / name)
            print_warning("own-file", f"{path} is outdated, so do not use it; it stays only because you edited it")
        return {name: self.folder / place for name, place in places.items()}

    def add(self, name: str, content: Path) -> None:
        """List a file that is about to get the content of another. The other listed files stay."""
        listed = self._listed()
        listed[name] = [*listed.get(name, [])[-1:], file_sha256(content)]
        self._write_list(listed)

    def _place(self, name: str, content: bytes, listed: Hashes) -> str:
        place = name
        while self._is_foreign(place, listed) and not _has_content(self.folder / place, content):
            stem, suffix = os.path.splitext(place)
            place = f"{stem}.new{suffix}"
        if place != name:
            text = f"{short_path(self.folder / name)} is your file or has your edits, so it stays"
            print_warning("own-file", f"{text}; the new one is {Path(place).name}")
        return place

    def _is_foreign(self, name: str, listed: Hashes) -> bool:
        path = self.folder / name
        if path.is_symlink():
            return True
        if not path.is_file():
            return path.exists()
        return name not in listed or file_sha256(path) not in listed[name]

    def _listed(self) -> Hashes:
        listed = {}
        for name, hashes in read_json(self.list_file).items():
            is_inside = not Path(name).anchor and os.pardir not in Path(name).parts
            if is_inside and isinstance(hashes, list):
                listed[name] = hashes
        return listed

    def _write_list(self, listed: Hashes) -> None:
        self.folder.mkdir(parents=True, exist_ok=True)
        with replacing(self.list_file, _CANNOT_WRITE) as temporary:
            temporary.write_bytes(json.dumps(listed, indent=1, sort_keys=True).encode())

    def _unlisted(self) -> list[Path]:
        if self._find_unlisted is None or self.list_file.exists():
            return []
        return [path for path in self._find_unlisted(self.folder) if path.is_file()]

    def _set_aside_unlisted(self) -> None:
        kept = self.folder / EARLIER
        moves = {path: kept / path.relative_to(self.folder) for path in self._unlisted()}
        for path, target in moves.items():
            if not os.path.lexists(target):
                os.renames(path, target)
        if moves:
            text = f"an earlier release's {self._kind} may have your edits, so it was moved to {short_path(kept)}"
            print_warning("own-file", text)


def _has_content(path: Path, content: bytes) -> bool:
    return path.is_file() and path.read_bytes() == content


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
        self._own = OwnFiles(path.parent, "outputs") if path == default else None
        if not os.path.lexists(path):
            return
        if not path.is_file():
            raise InputError("is not a regular file", where=str(path), hint="name a file for the output")
        if any(os.path.exists(given) and path.samefile(given) for given in inputs):
            raise InputError("this would overwrite an input", where=str(path), hint="choose another file")
        if self._own is not None and not named and self._own.belongs_to_user(path.name):
            problem = "ksched did not write this file, or it has changed since"
            raise InputError(problem, where=str(path), hint="name the output with -o FILE, which replaces that file")

    @contextmanager
    def replacing(self, mode: int = 0o666) -> Iterator[Path]:
        """Yield an empty temporary file with these permissions, which replaces the output if the block succeeds."""
        target = self.path.resolve() if self.path.is_symlink() else self.path
        with replacing(target, _CANNOT_WRITE) as temporary:
            temporary.touch(mode, exist_ok=False)
            yield temporary
            if self._own is not None:
                self._own.add(self.path.name, temporary)

    def write(self, content: bytes, mode: int = 0o666) -> None:
        """Replace the output in one step."""
        with self.replacing(mode) as temporary:
            temporary.write_bytes(content)
