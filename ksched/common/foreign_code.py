"""Keep code that somebody else's files name from being loaded.

Each function that loads a file, a module, a pickle or a program calls :func:`require_consent`. Unlike a search of
those files, that cannot miss a spelling of a name. :mod:`ksched.common.result_directory.consent` decides what may run.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path

from ksched.errors import InputError, short_path

CONSENT_HINT = (
    "if you trust that code, give --run-code once to report, explain, diff or life (in Python: run_code=True)"
)
_refused: ContextVar[Path | None] = ContextVar("refused", default=None)
"""The directory that is being read, if its code may not run."""


class NoConsent(InputError):
    """A result directory names code that may not run."""


@contextmanager
def refusing_code_of(directory: Path | None) -> Iterator[None]:
    """Refuse all code that the block would load, as named by a result directory. With None, refuse nothing."""
    token = _refused.set(directory)
    try:
        yield
    finally:
        _refused.reset(token)


def require_consent(code: object) -> None:
    """Raise NoConsent if some code is about to be loaded within :func:`refusing_code_of`."""
    directory = _refused.get()
    if directory is not None:
        problem = f"the results in {short_path(directory)} name code that may not run without consent: {str(code)!r}"
        raise NoConsent(problem, hint=CONSENT_HINT)
