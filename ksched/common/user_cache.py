"""The user's cache directory. Everything in it can be recomputed, so it may be deleted at any time."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

from ksched.common.cache_files import read_cached, write_cached


def cache_directory() -> Path:
    """Return $KSCHED_CACHE, or else ``ksched`` in $XDG_CACHE_HOME or ``~/.cache``."""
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
