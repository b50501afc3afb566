"""Atomic writing, hashing and unpacking of single files."""

import hashlib
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path
from typing import Any

from ksched.errors import InputError


@contextmanager
def replacing(path: Path, problem: str) -> Iterator[Path]:
    """Yield a temporary path that replaces ``path`` if the block succeeds. Report an OSError as ``problem``."""
    temporary = path.parent / f".{path.name}.{os.getpid()}"
    try:
        yield temporary
        temporary.replace(path)
    except OSError as error:
        raise InputError(f"{problem}: {error.strerror or error}", where=str(path)) from error
    finally:
        with suppress(OSError):
            temporary.unlink()


def file_sha256(path: Path) -> str:
    """Hexadecimal SHA-256 of a file."""
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


@cache
def packaged_json(package: str, name: str) -> Any:
    """Return the content of a gzipped JSON file that is shipped in ``package``. It is shared: do not change it."""
    import gzip  # few commands read such a file
    import json
    from importlib.resources import files

    return json.loads(gzip.decompress(files(package).joinpath(name).read_bytes()))
