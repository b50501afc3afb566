"""A log of every event a kernel runs, to find where two runs that should be equal part.

One line an event: time in ns, priority, sequence number, and the function's name, which is the same in every process::

    5000000000 50 1204 ksched.cluster.scheduler.loop.SchedulingLoop._begin_cycle

``python -m ksched.sim.event_log A B`` names the first event that differs between two logs.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import zip_longest
from pathlib import Path
from typing import Any, TextIO

from ksched.errors import InputError, KschedError
from ksched.sim.kernel import Kernel, Timer


class LoggedKernel(Kernel):
    """A kernel that writes a line before each call it makes. The order of events is that of a plain kernel."""

    def __init__(self, log: TextIO) -> None:
        super().__init__()
        self._log = log

    def post(self, fn: Callable[..., object], *args: Any) -> None:
        """Post a call that is logged when it runs."""
        super().post(self._logged, 0, self._sequence + 1, fn, args)

    def call_at(self, time: int, fn: Callable[..., object], *args: Any, priority: int = 0) -> Timer:
        """Schedule a call that is logged when it runs."""
        return super().call_at(time, self._logged, priority, self._sequence + 1, fn, args, priority=priority)

    def _logged(self, priority: int, sequence: int, fn: Callable[..., object], args: tuple[Any, ...]) -> None:
        self._log.write(f"{self.now} {priority} {sequence} {name_of(fn)}\n")
        fn(*args)


def name_of(fn: Callable[..., object]) -> str:
    """Return the module and qualified name of a function, method or partial."""
    while isinstance(fn, partial):
        fn = fn.func
    named = fn if hasattr(fn, "__qualname__") else type(fn)
    return f"{named.__module__}.{named.__qualname__}"


@contextmanager
def logged_kernel(path: Path | None) -> Iterator[Kernel]:
    """Provide a kernel that logs to ``path`` within the context, or an ordinary one without a path."""
    if path is None:
        yield Kernel()
        return
    try:
        log = path.open("w", encoding="utf-8", newline="\n")
    except OSError as error:
        raise InputError(f"the log of events cannot be written: {error.strerror}", where=str(path)) from error
    with log:
        yield LoggedKernel(log)


def first_difference(a: Path, b: Path) -> str | None:
    """Describe the first event that differs between two logs, with the one before it; None if the logs are equal."""
    before = "(the beginning)"
    with _opened(a) as ours, _opened(b) as theirs:
        for number, (one, other) in enumerate(zip_longest(ours, theirs), start=1):
            if one != other:
                lines = [f"event {number} differs, after", f"  {before}"]
                lines += [f"{path}:\n  {(line or '(the end)').strip()}" for path, line in ((a, one), (b, other))]
                return "\n".join(lines)
            before = one.strip()
    return None


def _opened(path: Path) -> TextIO:
    try:
        return path.open(encoding="utf-8")
    except OSError as error:
        raise InputError(f"the log of events cannot be read: {error.strerror}", where=str(path)) from error


def main(arguments: list[str]) -> int:
    """Compare two logs. Exit as diff does: 0 if equal, 1 if different, 2 on error."""
    if len(arguments) != 2:
        sys.stderr.write("usage: python -m ksched.sim.event_log A B\n")
        return 2
    try:
        found = first_difference(Path(arguments[0]), Path(arguments[1]))
    except KschedError as error:
        sys.stderr.write(f"error: {error}\n")
        return 2
    sys.stdout.write(f"{found or 'the same events'}\n")
    return 0 if found is None else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
