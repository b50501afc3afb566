"""Find out for whom a file is opened, and see the files that pyarrow opens in C++."""

from __future__ import annotations

import enum
import functools
import os
import sys
import traceback
from collections.abc import Callable
from importlib.util import find_spec
from types import FrameType

from ksched.framework.configure.user_code import is_installed, top_level

OWN_FOLDERS = tuple(
    os.path.dirname(spec.origin) + os.sep
    for spec in map(find_spec, ("ksched", "ksched_plugins"))
    if spec and spec.origin
)
_IMPORTERS = ("<frozen importlib._bootstrap>", "<frozen zipimport>")
_ARROW_CONVERTER = "_stringify_path"
_plugin_packages: set[str] = set()


class Origin(enum.Enum):
    """The code on whose behalf a call is made."""

    USER = enum.auto()
    KSCHED = enum.auto()
    IMPORT = enum.auto()
    """Python itself as it reads source code, or a library while it is imported."""


def note_plugin_module(name: str) -> None:
    """Count the package of a plugin's module as the user's code, even if it is installed."""
    if top_level(name) not in sys.stdlib_module_names:
        _plugin_packages.add(top_level(name))


def origin_of(frame: FrameType | None) -> Origin:
    """Classify a call by its innermost frame outside of libraries."""
    while frame is not None:
        file = frame.f_code.co_filename
        # linecache reads source lines for warnings and tracebacks.
        if file in _IMPORTERS or _package_of(frame) == "linecache":
            return Origin.IMPORT
        if file.startswith(OWN_FOLDERS):
            return Origin.KSCHED
        if is_user_frame(frame):
            return Origin.USER
        frame = frame.f_back
    # A thread that was given a library's function, as in `pool.map(np.load, paths)`.
    return Origin.USER


def is_user_frame(frame: FrameType) -> bool:
    """Return whether a frame executes the user's code, and not ksched's or a library's."""
    file = frame.f_code.co_filename
    if file.startswith(OWN_FOLDERS):
        return False
    is_library = file.startswith("<frozen ") or is_installed(file)
    return not is_library or _package_of(frame) in _plugin_packages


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
    functions = [frame.f_code.co_qualname for frame in frames if _package_of(frame) == "pyarrow"]
    return bool(functions) and not any("write" in function.lower() for function in functions)


def _package_of(frame: FrameType) -> str:
    return top_level(str(frame.f_globals.get("__name__")))
