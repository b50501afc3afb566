"""Find out for whom a file is opened, and see the files that pyarrow opens in C++."""

from __future__ import annotations

import enum
import functools
import sys
import traceback
from collections.abc import Callable
from types import FrameType

from ksched.common.user_frames import OWN_FOLDERS, is_user_frame, package_of, top_level

_IMPORTERS = ("<frozen importlib._bootstrap>", "<frozen zipimport>")
_ARROW_CONVERTER = "_stringify_path"


class Origin(enum.Enum):
    """The code on whose behalf a call is made."""

    USER = enum.auto()
    KSCHED = enum.auto()
    IMPORT = enum.auto()
    """Python itself as it reads source code, or a library while it is imported."""


def origin_of(frame: FrameType | None) -> Origin:
    """Classify a call by its innermost frame outside of libraries."""
    while frame is not None:
        file = frame.f_code.co_filename
        # linecache reads source lines for warnings and tracebacks.
        if file in _IMPORTERS or package_of(frame) == "linecache":
            return Origin.IMPORT
        if file.startswith(OWN_FOLDERS):
            return Origin.KSCHED
        if is_user_frame(frame):
            return Origin.USER
        frame = frame.f_back
    # A thread that was given a library's function, as in `pool.map(np.load, paths)`.
    return Origin.USER


def watch_arrow(on_path: Callable[[FrameType, str], None]) -> None:
    """Report each path that pyarrow is given, with the calling frame.

    pyarrow raises no audit event, but its readers and writers convert their paths with one Python function. Wrapping
    that also covers the readers that the user has imported by name, and the modules that are not imported yet.
    """
    import pyarrow.util

    convert = getattr(pyarrow.util, _ARROW_CONVERTER, None)
    if convert is None:
        return

    @functools.wraps(convert)
    def convert_and_report(path: object) -> str:
        converted: str = convert(path)
        on_path(sys._getframe(1), converted)
        return converted

    for name, module in sys.modules.copy().items():
        if top_level(name) == "pyarrow" and getattr(module, "__dict__", {}).get(_ARROW_CONVERTER) is convert:
            setattr(module, _ARROW_CONVERTER, convert_and_report)


def is_arrow_reader(caller: FrameType) -> bool:
    """Return whether pyarrow certainly reads a path. Its compiled functions have no frames that would show it."""
    frames = (frame for frame, _ in traceback.walk_stack(caller))
    functions = [frame.f_code.co_qualname for frame in frames if package_of(frame) == "pyarrow"]
    return bool(functions) and not any("write" in function.lower() for function in functions)
