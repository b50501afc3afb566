"""Errors a user can act on.

Everything that can be wrong with a user's input is raised as a :class:`KschedError`; the command line prints its
one message and exits with code 2. Anything else that escapes is a defect of ksched and shows a traceback.
"""

from __future__ import annotations

import difflib
import sys
from collections.abc import Iterable
from pathlib import Path
from types import TracebackType

NO_DEBUGGER = "a worker process has no terminal for a debugger; use -j 1, or ksched.evaluate(..., jobs=1)"


class KschedError(Exception):
    """Base of every error whose message alone tells a user what to do."""


class InputError(KschedError):
    """Bad input: a manifest, a trace, an experiment or profile file, an option.

    ``where`` is a file, ``file:line`` or dotted path; ``hint`` is what to do about it.
    """

    def __init__(self, message: str, *, where: str | None = None, hint: str | None = None) -> None:
        self.message = message
        self.where = where
        self.hint = hint
        super().__init__(message, where, hint)

    def __str__(self) -> str:
        text = f"{self.where}: {self.message}" if self.where else self.message
        return f"{text}\n  {self.hint}" if self.hint else text

    def __reduce__(self) -> tuple[object, ...]:
        # Keyword-only arguments would be lost on the way back from a worker process.
        return (_rebuild, (type(self), self.message, self.where, self.hint))


class PluginError(InputError):
    """A plugin broke the contract: it raised, or returned a wrong shape, NaN or an out-of-range score."""


class NoReplay(InputError):
    """No replay can stand for a stored run, so what the run did not store is unknown."""


def _rebuild(cls: type[InputError], message: str, where: str | None, hint: str | None) -> InputError:
    return cls(message, where=where, hint=hint)


_show_others = sys.excepthook


def _show(kind: type[BaseException], error: BaseException, traceback: TracebackType | None) -> None:
    """A script of the user's own ends with the message alone, as the command line does; ``python -X dev`` shows all."""
    if issubclass(kind, InputError) and not (hasattr(sys, "ps1") or sys.flags.interactive or sys.flags.dev_mode):
        sys.stderr.write(f"error: {error}\n")
    else:
        _show_others(kind, error, traceback)


sys.excepthook = _show


def nearest(name: str, candidates: Iterable[str]) -> str | None:
    """The candidate most like ``name``, or None when nothing is close; for "did you mean" hints."""
    known = {candidate.casefold(): candidate for candidate in sorted(candidates)}
    matches = difflib.get_close_matches(name.casefold(), known, n=1, cutoff=0.6)
    return known[matches[0]] if matches else None


class PluginWarning(UserWarning):
    """A likely mistake in a plugin that does not prevent it from running."""


class LessWorkWarning(UserWarning):
    """A policy's metrics cover less work than another's."""


def short_path(path: Path) -> str:
    """Format a path for a message, relative to the working directory if it is inside."""
    try:
        return str(path.relative_to(Path.cwd()))
    except ValueError:
        return str(path)
