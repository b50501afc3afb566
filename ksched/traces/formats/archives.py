"""Read the many small files of a data set from a folder, a zip file or a tar file, without unpacking it."""

from __future__ import annotations

import lzma
import tarfile
import zipfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path, PurePosixPath

from ksched.common.files import is_zipped, opened
from ksched.errors import InputError

SUFFIXES = (".zip", ".tar", ".tar.gz", ".tgz", ".tar.xz", ".tar.bz2")
_LARGEST_MEMBER_B = 1 << 28
# zipfile raises RuntimeError for a password, and for a compression that it lacks.
_READ_ERRORS = (OSError, EOFError, RuntimeError, tarfile.TarError, zipfile.BadZipFile, lzma.LZMAError, zlib.error)


def archive_patterns(*stems: str) -> list[str]:
    """Return the glob patterns of the archives with these names."""
    return [stem + suffix for stem in stems for suffix in SUFFIXES]


def member_paths(archive: Path) -> list[PurePosixPath]:
    """List the contents of an archive. A compressed tar file is read to its end for that."""
    with _reading(archive):
        if archive.suffix == ".zip":
            with zipfile.ZipFile(archive) as zipped:
                return list(map(PurePosixPath, zipped.namelist()))
        with tarfile.open(archive) as packed:
            return list(map(PurePosixPath, packed.getnames()))


def read_members(source: Path, is_wanted: Callable[[PurePosixPath], object]) -> Iterator[tuple[Path, bytes]]:
    """Yield the path for messages and the content of each wanted file. In a folder, each may be gzipped."""
    with _reading(source):
        if source.is_dir():
            yield from _of_folder(source, is_wanted)
        elif source.suffix == ".zip":
            with zipfile.ZipFile(source) as zipped:
                for entry in zipped.infolist():
                    if not entry.is_dir() and is_wanted(PurePosixPath(entry.filename)):
                        _check_size(source / entry.filename, entry.file_size)
                        yield source / entry.filename, zipped.read(entry)
        else:
            with tarfile.open(source) as packed:
                for member in packed:
                    if member.isfile() and is_wanted(PurePosixPath(member.name)):
                        _check_size(source / member.name, member.size)
                        file = packed.extractfile(member)
                        assert file is not None
                        yield source / member.name, file.read()


def _of_folder(folder: Path, is_wanted: Callable[[PurePosixPath], object]) -> Iterator[tuple[Path, bytes]]:
    paths = {path.name.removesuffix(".gz"): path for path in sorted(folder.iterdir())}
    for name, path in paths.items():
        if is_wanted(PurePosixPath(name)):
            with opened(path) as file:
                content = file.read(_LARGEST_MEMBER_B + 1)
            _check_size(path, len(content))
            yield path, content


def _check_size(path: Path, size: int) -> None:
    if size > _LARGEST_MEMBER_B:
        raise InputError(f"has over {_LARGEST_MEMBER_B >> 20} MiB, unlike any published file", where=str(path))


@contextmanager
def _reading(source: Path) -> Iterator[None]:
    try:
        if source.is_file():
            is_zipped(source)  # refuses a Git LFS pointer
        yield
    except _READ_ERRORS as error:
        if reason := getattr(error, "strerror", None):
            raise InputError(f"cannot be read: {reason}", where=str(source)) from None
        reason = str(error).partition("\n")[0].rstrip(":")
        raise InputError(f"damaged or truncated archive: {reason}", where=str(source), hint="fetch it again") from None
