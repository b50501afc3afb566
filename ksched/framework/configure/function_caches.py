"""Clear the caches of the user's functions between runs, except those that only hold files as they were read.

A result counts as such if its call opened a file for reading, which Python reports to an audit hook, and from then on
changed none of the plugins' variables or random generators.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable
from functools import cache, partial
from types import CodeType, FrameType
from typing import Any
from weakref import WeakKeyDictionary

Digest = Callable[[object], bytes | None]
HasChanged = Callable[[], bool]


class FunctionCaches:
    """The functions with a ``functools.cache`` that plugins can reach.

    ``digest`` hashes an object's content. ``watch`` returns a test of whether the plugins' state has changed since.
    """

    def __init__(self, digest: Digest, watch: Callable[[], HasChanged]) -> None:
        self._digest, self._watch = digest, watch
        self._loaded: WeakKeyDictionary[Any, list[tuple[object, bytes | None]]] = WeakKeyDictionary()
        """For each function: the results that came from files, with their hashes at the time."""
        self._codes: set[CodeType] = set()

    def add(self, function: Any) -> None:
        """Follow a function, beginning with an empty cache."""
        if function not in self._loaded:
            self._loaded[function] = []
            function.cache_clear()
            if (code := getattr(function.__wrapped__, "__code__", None)) is not None:
                self._codes.add(code)
                _add_hook(self._audit)

    def restore(self) -> None:
        """Clear each cache that has a result which did not come from a file, or which has been changed."""
        for function, loaded in list(self._loaded.items()):
            is_loaded = function.cache_info().currsize == len(loaded)
            if not (is_loaded and all(self._digest(result) == digest for result, digest in loaded)):
                function.cache_clear()
                loaded.clear()

    def _audit(self, event: str, args: tuple[Any, ...]) -> None:
        if event != "open" or args[2] & (os.O_WRONLY | os.O_RDWR) or str(args[0]).endswith((".py", ".pyc")):
            return
        frame: FrameType | None = sys._getframe(1)
        while frame is not None and frame.f_code not in self._codes:
            frame = None if frame.f_code.co_name == "<module>" else frame.f_back  # a library reads files on import
        if frame is not None and sys.getprofile() is None:
            sys.setprofile(partial(self._await_result, frame, self._watch()))

    def _await_result(
        self, awaited: FrameType, has_changed: HasChanged, frame: FrameType, event: str, result: object
    ) -> None:
        if frame is awaited and event == "return":
            sys.setprofile(None)
            if result is None or has_changed():  # None also follows an exception
                return
            for function, loaded in self._loaded.items():
                wrapped = function.__wrapped__
                if getattr(wrapped, "__code__", None) is frame.f_code and wrapped.__globals__ is frame.f_globals:
                    loaded.append((result, self._digest(result)))


@cache
def _add_hook(hook: Callable[[str, tuple[Any, ...]], None]) -> None:
    sys.addaudithook(hook)  # it cannot be removed, so it is added only when there is a cached function
