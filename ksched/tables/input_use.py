"""Collect the columns and signals that anything in a run has read, so that a summary can name the others."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from ksched.common.readings import TableKind
from ksched.tables.shown import Shown

Uses = dict[TableKind, set[str]]
"""The names that were read. Those of the nodes include labels, since an own column is also one."""

_uses: Shown[Uses | None] = Shown(None)


@contextmanager
def collecting_uses() -> Iterator[Uses]:
    """Collect what plugins, models and the cluster read within the context."""
    uses: Uses = {"jobs": set(), "nodes": set(), "signals": set()}
    with _uses.showing(uses):
        yield uses


def note_use(table: TableKind, name: str) -> None:
    """Record that something was given the values of a column, a node label or a signal."""
    if _uses.value is not None:
        _uses.value[table].add(name)
