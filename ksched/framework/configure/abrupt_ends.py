"""Name the user's code in which a process was interrupted, or which ends the process."""

from __future__ import annotations

import multiprocessing
import os
import sys
import threading
import traceback
from collections.abc import Iterable
from pathlib import Path
from types import FrameType
from typing import NoReturn

from ksched.framework.configure.file_access import OWN_FOLDERS, is_user_frame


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


def guard_exit() -> None:
    """Make ``os._exit`` in a plugin name it and fail, since status 0 would tell a script that the work was done."""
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
