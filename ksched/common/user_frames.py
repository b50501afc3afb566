"""Find the user's code in a stack, and name it if a process is interrupted in it or ended by it."""

from __future__ import annotations

import multiprocessing
import os
import sys
import threading
import traceback
from collections.abc import Iterable
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from types import FrameType
from typing import NoReturn

OWN_FOLDERS = tuple(
    os.path.dirname(spec.origin) + os.sep
    for spec in map(find_spec, ("ksched", "ksched_plugins"))
    if spec and spec.origin
)
LIBRARY_FOLDERS = frozenset({"site-packages", "dist-packages"})
_STANDARD_LIBRARY = os.path.dirname(os.__file__) + os.sep
_plugin_packages: set[str] = set()


def top_level(module: str) -> str:
    """Return the first part of a dotted name."""
    return module.partition(".")[0]


def is_installed(path: str) -> bool:
    """Return whether a file belongs to Python or to an installed package."""
    parts = os.path.normpath(path).split(os.sep)
    return path.startswith(_STANDARD_LIBRARY) or not LIBRARY_FOLDERS.isdisjoint(parts)


def note_plugin_module(name: str) -> None:
    """Count the package of a plugin's module as the user's code, even if it is installed."""
    if top_level(name) not in sys.stdlib_module_names:
        _plugin_packages.add(top_level(name))


def package_of(frame: FrameType) -> str:
    """Return the top-level package of a frame's module."""
    return top_level(str(frame.f_globals.get("__name__")))


def is_user_frame(frame: FrameType) -> bool:
    """Return whether a frame executes the user's code, and not ksched's or a library's."""
    file = frame.f_code.co_filename
    if file.startswith(OWN_FOLDERS):
        return False
    is_library = file.startswith("<frozen ") or is_installed(file)
    return not is_library or package_of(frame) in _plugin_packages


def plugin_place(frame: FrameType | None) -> str:
    """Name the function and line of the user's code that ksched has called; "" if a stack has none."""
    return _innermost_call(traceback.walk_stack(frame)) if frame else ""


def interrupted(error: KeyboardInterrupt) -> str:
    """Say "interrupted", with the :func:`plugin_place` if there is one. That of a worker is a note of the exception."""
    frames = reversed(list(traceback.walk_tb(error.__traceback__)))
    place = next(iter(getattr(error, "__notes__", ())), None) or _innermost_call(frames)
    return f"interrupted in {place}" if place else "interrupted"


def _innermost_call(frames: Iterable[tuple[FrameType, int]]) -> str:
    place = ""
    for frame, line in frames:
        if place and frame.f_code.co_filename.startswith(OWN_FOLDERS):
            return place
        if not place and is_user_frame(frame):
            place = _describe(frame, line)
    return ""


def _describe(frame: FrameType, line: int) -> str:
    return f"{frame.f_code.co_qualname} ({Path(frame.f_code.co_filename).name}:{line})"


@cache
def guard_exit() -> None:
    """Make ``os._exit`` in a plugin or metric name it and fail: status 0 would say that the work was done."""
    exit_now = os._exit
    process = os.getpid()

    def _exit(status: int) -> NoReturn:
        caller = sys._getframe(1)
        place = plugin_place(caller)
        if threading.current_thread() is not threading.main_thread() and is_user_frame(caller):
            place = _describe(caller, caller.f_lineno)
        # A fork, as in a plugin's own pool of processes, ends in this way.
        if not place or os.getpid() != process:
            exit_now(status)
        try:
            os.write(2, f"error: {place} ended the process with os._exit({status})\n".encode())
        finally:
            is_worker = multiprocessing.parent_process() is not None  # its caller reports the status
            exit_now(status if is_worker or status % 256 else 2)

    os._exit = _exit
