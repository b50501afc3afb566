"""Atomic writing, hashing and unpacking of single files."""

import atexit
import gzip
import hashlib
import json
import os
import shutil
import tempfile
import zlib
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from functools import cache
from pathlib import Path
from typing import IO, Any

from ksched.errors import InputError

GZIP = b"\x1f\x8b"
"""The first bytes of a gzipped file."""
_POINTER = b"version https://git-lfs"


@contextmanager
def replacing(path: Path, problem: str) -> Iterator[Path]:
    """Yield a temporary path that replaces ``path`` if the block succeeds. Report an OSError as ``problem``."""
    temporary = _unused_name(path.parent)
    try:
        yield temporary
        temporary.replace(path)
    except OSError as error:
        raise InputError(f"{problem}: {error.strerror or error}", where=str(path)) from error
    finally:
        with suppress(OSError):
            temporary.unlink()


@contextmanager
def staging_folder(parent: Path) -> Iterator[Path]:
    """Yield a new folder in ``parent``, from which finished files can be renamed. What is left in it is deleted."""
    folder = _unused_name(parent)
    folder.mkdir(parents=True)
    try:
        yield folder
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def _unused_name(folder: Path) -> Path:
    return folder / f".ksched-{os.urandom(8).hex()}.tmp"


def read_json(path: Path) -> dict[str, Any]:
    """Read a JSON object from a file; {} when it is absent or torn."""
    try:
        value = json.loads(path.read_text(encoding="utf-8"))
    except (OSError, ValueError):
        return {}
    return value if isinstance(value, dict) else {}


@cache
def scratch_folder() -> Path:
    """Return a temporary folder that is deleted when this process exits."""
    folder = Path(tempfile.mkdtemp(prefix="ksched-"))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    return folder


def file_sha256(path: Path) -> str:
    """Hexadecimal SHA-256 of a file."""
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def is_zipped(path: Path) -> bool:
    """Return whether the file is gzipped. Raise InputError for a Git LFS pointer."""
    with path.open("rb") as file:
        start = file.read(len(_POINTER))
    if start == _POINTER:
        raise InputError("is a Git LFS pointer, not the data", where=str(path), hint="fetch it with: git lfs pull")
    return start.startswith(GZIP)


@contextmanager
def unzipped(packed: IO[bytes], where: str) -> Iterator[IO[bytes]]:
    """Decompress a gzipped stream, converting errors in its data to InputError."""
    try:
        with gzip.open(packed) as file:
            yield file  # type: ignore[misc]
    except (EOFError, gzip.BadGzipFile, zlib.error) as error:
        raise InputError(f"damaged or truncated gzip file: {error}", where=where, hint="fetch it again") from None


@contextmanager
def opened(path: Path) -> Iterator[IO[bytes]]:
    """Open a plain or gzipped file for binary reading, converting read errors to InputError."""
    try:
        zipped = is_zipped(path)
        with path.open("rb") as plain, unzipped(plain, str(path)) if zipped else nullcontext(plain) as file:
            yield file
    except OSError as error:
        raise InputError(f"cannot be read: {error.strerror or error}", where=str(path)) from None


@cache
def packaged_json(package: str, name: str) -> Any:
    """Return the content of a gzipped JSON file that is shipped in ``package``. It is shared: do not change it."""
    from importlib.resources import files

    return json.loads(gzip.decompress(files(package).joinpath(name).read_bytes()))
