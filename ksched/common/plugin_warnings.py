"""The form of warnings about plugins, and which warnings the current command has printed.

A command may learn of one mistake three times: from its check of the plugin, from each run, and from the report.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from ksched.common.warning_record import Rank, WarningRecord

PLUGIN_MISTAKE = "plugin-mistake"
_printed: set[str] | None = None
"""None outside a command: a script or notebook is warned at every call."""
_is_silenced: ContextVar[bool] = ContextVar("is_silenced", default=False)


def about_plugin(name: str, text: str) -> WarningRecord:
    """Return a warning of a mistake in a plugin, which can void any answer."""
    return WarningRecord(PLUGIN_MISTAKE, f"plugin {name}: {text}", name, Rank.DECISIVE)


def is_about_plugin(warning: WarningRecord) -> bool:
    """Return whether a run's warning is about a plugin, rather than about the workload or the cluster."""
    return warning.kind == PLUGIN_MISTAKE


@contextmanager
def printing_once() -> Iterator[None]:
    """Keep track of the printed warnings for the length of a command."""
    global _printed
    outer = _printed
    _printed = set()
    try:
        yield
    finally:
        _printed = outer


def mark_printed(warning: WarningRecord) -> None:
    """Record that a warning was printed, so that the command does not repeat it."""
    if _printed is not None:
        _printed.add(warning.text)


@contextmanager
def silenced() -> Iterator[None]:
    """Keep :func:`print_new` quiet while a run is simulated again for its report, which has its warnings."""
    token = _is_silenced.set(True)
    try:
        yield
    finally:
        _is_silenced.reset(token)


def print_new(warnings: Iterable[WarningRecord], printed: set[str]) -> None:
    """Print the warnings of a run that has no report, except those already ``printed``, and add them to these."""
    for warning in warnings:
        if warning.text not in printed and not _is_silenced.get():
            printed.add(warning.text)
            sys.stderr.write(f"{warning}\n")


def any_printed() -> bool:
    """Return whether the command has printed a warning that its summary leaves out."""
    return bool(_printed)


def not_printed(warnings: Iterable[WarningRecord]) -> list[WarningRecord]:
    """Drop the warnings that the command has printed."""
    return [warning for warning in warnings if warning.text not in (_printed or ())]
