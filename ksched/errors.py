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
from typing import NamedTuple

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


class MissingRead(NamedTuple):
    """An input that a plugin read and did not get. ``advice`` says so, with the place of the read and the remedy."""

    kind: str
    name: str
    advice: str


class PluginError(InputError):
    """A plugin broke the contract: it raised, or returned a wrong shape, NaN or an out-of-range score."""

    missing_inputs: tuple[MissingRead, ...] = ()
    """What plugins had read before the error, although the input lacks it."""
    is_hint_a_guess = False
    """Whether the hint infers a cause from a value alone, so that a missing input replaces it."""

    @classmethod
    def for_missing(cls, kind: str, name: str, message: str, remedy: str) -> PluginError:
        """Return the error for an input that cannot even be read when it is missing."""
        error = cls(message, hint=remedy)
        error.missing_inputs = (MissingRead(kind, name, f"{message}: {remedy}"),)
        return error

    def blame(self, missing: Iterable[MissingRead]) -> None:
        """Record the missing inputs that may have caused the error, and begin the hint with them."""
        if self.missing_inputs:  # the cause is already known
            return
        self.missing_inputs = tuple(missing)
        if not self.missing_inputs:
            return
        lines = [read.advice for read in self.missing_inputs]
        # A missing resource reads as 0, so there a division is more than a guess.
        is_explained = any(read.kind != "resource" for read in self.missing_inputs)
        if self.hint and not (self.is_hint_a_guess and is_explained):
            lines.append(self.hint)
        self.hint = "\n  ".join(lines)

    def __reduce__(self) -> tuple[object, ...]:
        return (*super().__reduce__(), {"missing_inputs": self.missing_inputs})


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
