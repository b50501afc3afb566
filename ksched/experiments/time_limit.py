"""Wall-clock limits on the runs of a candidate policy, for ``Objective``, ``tune`` and ``benchmark``."""

from __future__ import annotations

import signal
import threading
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, NoReturn

from ksched.common.times import parse_duration
from ksched.errors import InputError
from ksched.units import SECOND

if TYPE_CHECKING:
    from ksched.runs.run_spec import Progress, RunOutput, RunSpec, Simulate

_MAX_S = 7 * 86_400
_PACKAGE = Path(__file__).parents[1]


def parse_time_limit(limit: str | float, where: str | None = None) -> float:
    """Convert a duration or a number to seconds; raise InputError if it is out of range."""
    hint = 'write the time limit as "10s" or "5m"'
    try:
        seconds = parse_duration(str(limit), bare_seconds=True) / SECOND
    except ValueError as error:
        raise InputError(str(error), where=where, hint=hint) from None
    if not 0 < seconds <= _MAX_S:
        raise InputError("expected a time limit above 0 and up to 7d", where=where, hint=hint)
    return seconds


def too_slow(seconds: float) -> str:
    """Build the error message for a candidate that exceeded its time limit."""
    return f"the candidate exceeded the time limit of {seconds:g} s"


def plugin_location(frames: traceback.StackSummary) -> str:
    """Locate the innermost frame of the code that ksched called last; nothing if it was in ksched itself."""
    last = max((index for index, frame in enumerate(frames) if _PACKAGE in Path(frame.filename).parents), default=-1)
    called = [frame for frame in frames[last + 1 :] if frame.filename == frames[last + 1].filename]
    return f" in {called[-1].name} ({Path(called[-1].filename).name}:{called[-1].lineno})" if called else ""


@contextmanager
def alarm(seconds: float, expired: Callable[[str], NoReturn]) -> Iterator[None]:
    """Interrupt the block after ``seconds``, and every second from then on, by calling ``expired`` with a message."""
    if not hasattr(signal, "SIGALRM") or threading.current_thread() is not threading.main_thread():
        raise InputError("a time limit needs the main thread of a process on Linux or macOS")
    previous = signal.signal(
        signal.SIGALRM, lambda _, frame: expired(too_slow(seconds) + plugin_location(traceback.extract_stack(frame)))
    )
    signal.setitimer(signal.ITIMER_REAL, seconds, 1)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, previous)


def limited(simulate: Simulate, seconds: float | None) -> Simulate:
    """Make each run fail after ``seconds``, if they are given."""
    return simulate if seconds is None else partial(_simulate_within, simulate, seconds)


class _Expired(BaseException):
    """Signals the time limit. It is not an ``Exception``, so that plugins do not catch it."""


def _expire(message: str) -> NoReturn:
    raise _Expired(message)


def _simulate_within(simulate: Simulate, seconds: float, spec: RunSpec, progress: Progress) -> RunOutput:
    try:
        with alarm(seconds, _expire):
            return simulate(spec, progress)
    except _Expired as error:
        raise InputError(str(error)) from None
