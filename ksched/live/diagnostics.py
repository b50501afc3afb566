"""Warnings of a process that runs for months: each is printed rarely, and remembered for a limited time."""

from __future__ import annotations

import re
import time
import traceback
from collections.abc import Callable
from pathlib import Path

from ksched.errors import KschedError
from ksched.tables.unknown_names import blame_missing_inputs

_REPEAT_AFTER_S = 600
_MAX_REMEMBERED = 1000
_MAX_LENGTH = 1000
_CREDENTIALS = (
    re.compile(r"(://)[^\s/]+(?=@)"),
    re.compile(r"(\bBearer |\bAuthorization\W{1,5}Basic )[\w.~+/=-]+"),
    re.compile(r"([?&][\w-]*(?:token|key|password|secret|signature)=)[^\s&'\"]+", re.IGNORECASE),
)


class RepeatFilter:
    """Passes a line to ``log`` unless it did so within the last ten minutes."""

    def __init__(self, log: Callable[[str], object]) -> None:
        self._log = log
        self._logged_at: dict[str, float] = {}

    def __call__(self, line: str) -> None:
        now = time.monotonic()
        if line in self._logged_at and now - self._logged_at[line] < _REPEAT_AFTER_S:
            return
        self._logged_at.pop(line, None)
        self._logged_at[line] = now
        if len(self._logged_at) > _MAX_REMEMBERED:
            del self._logged_at[next(iter(self._logged_at))]
        self._log(line)


def describe(error: BaseException) -> str:
    """Format an exception as one line that fits in a pod's condition."""
    blame_missing_inputs(error)
    text = str(error) if isinstance(error, KschedError) else f"{type(error).__name__}: {error}"
    return "; ".join(line.strip() for line in without_credentials(text).splitlines())[:_MAX_LENGTH]


def describe_with_place(error: BaseException) -> str:
    """Format an unforeseen exception, with the file and line that raised it."""
    place = traceback.extract_tb(error.__traceback__)[-1]
    return f"{describe(error)} ({Path(place.filename).name}:{place.lineno})"


def without_credentials(text: str) -> str:
    """Mask the credentials in URLs and in Authorization headers, which the errors of HTTP clients often quote."""
    for pattern in _CREDENTIALS:
        text = pattern.sub(r"\1***", text)
    return text
