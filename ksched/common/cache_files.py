"""Files with what can be computed again. One that is damaged, outdated or cannot be written counts as absent."""

from __future__ import annotations

import hashlib
import importlib.metadata
import io
import os
import re
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from pathlib import Path

from ksched.common.files import replacing
from ksched.errors import InputError

_LIBRARIES = ("numpy", "pandas", "pyarrow", "scipy")
_CHECKSUM_LINE = re.compile(b"[0-9a-f]{64}\r?\n")


def read_cached(path: Path, version: str) -> bytes | None:
    """Return what :func:`write_cached` stored for this ``version``; None if the file has anything else."""
    try:
        checksum, _, content = path.read_bytes().partition(b"\n")
    except OSError:
        return None
    return content if checksum == _checksum(version, content) else None


def write_cached(path: Path, version: str, content: bytes) -> None:
    """Replace a file atomically, if possible. Its first line is a checksum of the version and the content."""
    if path.parts[0] == "~":  # there is no home directory
        return
    with suppress(InputError), replacing(path, "cannot be written") as temporary:
        path.parent.mkdir(parents=True, exist_ok=True)
        temporary.write_bytes(_checksum(version, content) + b"\n" + content)


def write_cached_among_files(path: Path, version: str, content: bytes) -> None:
    """Like :func:`write_cached`, in a folder where the name may be taken by a file of the user's."""
    if not path.exists() or _is_cache_file(path):
        write_cached(path, version, content)


def remove_outdated(folder: Path, is_current: Callable[[str], bool]) -> None:
    """Delete the cache files of a folder whose names are not current, if possible."""
    with suppress(OSError):
        for path in folder.iterdir():
            if not is_current(path.name) and _is_cache_file(path):
                path.unlink(missing_ok=True)


def _is_cache_file(path: Path) -> bool:
    if not path.is_file():
        return False
    with path.open("rb") as file:
        return _CHECKSUM_LINE.fullmatch(file.readline(100)) is not None


def _checksum(version: str, content: bytes) -> bytes:
    return hashlib.sha256(version.encode() + content).hexdigest().encode()


@cache
def code_digest() -> str:
    """Hash every file of ksched, and the versions of the libraries that it computes with."""
    package = str(Path(__file__).parents[1])
    digest = hashlib.sha256(" ".join(map(importlib.metadata.version, _LIBRARIES)).encode())
    for folder, folders, names in os.walk(package):
        folders[:] = sorted(set(folders) - {"__pycache__"})
        for name in sorted(names):
            with suppress(OSError):  # such as an editor's lock, which is a dangling link
                with io.FileIO(os.path.join(folder, name)) as file:
                    content = file.readall()
                digest.update(os.fsencode(f"{folder.removeprefix(package)}/{name} {len(content)}\n") + content)
    return digest.hexdigest()


def cache_directory() -> Path:
    """Return $KSCHED_CACHE, or else ``ksched`` in $XDG_CACHE_HOME or ``~/.cache``. It may be deleted at any time."""
    home = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    return Path(os.environ.get("KSCHED_CACHE") or Path(home, "ksched"))


def cached_text(name: str, version: str, compute: Callable[[], str]) -> str:
    """Return the text stored under ``name`` for this ``version``; otherwise compute it, and store it if possible."""
    path = cache_directory() / name
    content = read_cached(path, version)
    if content is not None:
        return content.decode()
    text = compute()
    write_cached(path, version, text.encode())
    return text
