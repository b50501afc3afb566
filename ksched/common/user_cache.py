"""The user's cache directory. Everything in it can be recomputed, so it may be deleted at any time."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path


def cache_directory() -> Path:
    """Return $KSCHED_CACHE, or else ``ksched`` in $XDG_CACHE_HOME or ``~/.cache``."""
    home = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    return Path(os.environ.get("KSCHED_CACHE") or Path(home, "ksched"))


def cached_text(name: str, version: str, compute: Callable[[], str]) -> str:
    """Return the text stored under ``name`` for this ``version``; otherwise compute it, and store it if possible.

    The file starts with a checksum of the version and the text, so a stale or partly written one is replaced.
    """

    def checksum(content: bytes) -> bytes:
        return hashlib.sha256(version.encode() + content).hexdigest().encode()

    path = cache_directory() / name
    with suppress(OSError):
        stored, _, content = path.read_bytes().partition(b"\n")
        if stored == checksum(content):
            return content.decode()
    text = compute()
    if path.parts[0] != "~":  # there may be no home directory
        with suppress(OSError):
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(checksum(text.encode()) + b"\n" + text.encode())
    return text
