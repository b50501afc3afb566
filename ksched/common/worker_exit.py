"""Save what a worker's tasks have left in open files and exit handlers."""

from __future__ import annotations

import atexit
import gc
import io
import os
import sys
from contextlib import suppress
from typing import Any


def flush_output() -> None:
    """Flush standard output and standard error."""
    for stream in (sys.stdout, sys.stderr):
        with suppress(Exception):
            stream.flush()


def flush_files() -> None:
    """Flush all open files. Python's exit may close one in a reference cycle without writing its buffer."""
    for file, _ in _writable_files():
        with suppress(Exception):
            file.flush()


class ForkExit:
    """The exit of a fork, on Linux. Create it right after forking.

    Python's own exit would run the parent's handlers and write its buffers again, and takes longer than a short task.
    """

    def __init__(self) -> None:
        atexit._clear()
        self._inherited = _descriptors()

    def run(self) -> None:
        """Call the exit handlers that the fork has registered, and close the files that it has opened."""
        atexit._run_exitfuncs()
        # Looking for file objects copies every page of the parent, so it is done only if there can be any.
        if opened := _descriptors() - self._inherited:
            for file, descriptor in _writable_files():
                if descriptor in opened:
                    with suppress(Exception):
                        file.close()
        flush_output()


def _descriptors() -> set[int]:
    folder = "/proc/self/fd"
    # The listing includes its own descriptor, which is closed by the time of the test.
    return {int(name) for name in os.listdir(folder) if os.path.lexists(f"{folder}/{name}")}


def _writable_files() -> list[tuple[Any, int]]:
    """List the file objects with their descriptors, each before those that it writes to."""
    objects = gc.get_objects()
    file_classes = {cls for cls in set(map(type, objects)) if hasattr(cls, "fileno") and issubclass(cls, io.IOBase)}
    files = []
    for file in (obj for obj in objects if type(obj) in file_classes):
        with suppress(Exception):  # it is closed, or in memory
            if file.writable():
                files.append((file, file.fileno()))
    return sorted(files, key=lambda entry: _layer(entry[0]))


def _layer(file: object) -> int:
    """Number the layers of a file from the outside: text, compression, buffer, and the raw file."""
    if isinstance(file, io.TextIOBase):
        return 0
    if isinstance(file, io.BufferedWriter | io.BufferedRandom):
        return 2
    return 3 if isinstance(file, io.RawIOBase) else 1
