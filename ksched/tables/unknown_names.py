"""Names of resources and labels that a plugin read and that no node has, and estimates that no pod has.

Such a read gives 0 or "" and is legal: a GPU policy may run on a cluster without GPUs. It may also be a typo. Inside
:func:`noting_unknown_names` each unknown name is recorded with the location of its first read. Known names are ignored.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from types import FrameType
from typing import TYPE_CHECKING, Literal, NamedTuple

from ksched.errors import nearest
from ksched.objects.gpu import GPU_MILLI
from ksched.objects.resources import CPU, MEMORY

if TYPE_CHECKING:
    from ksched.tables.node_table import NodeTable

Kind = Literal["resource", "label", "usage", "estimate"]

_TABLES = ("ksched.tables", "ksched.framework.jobs.table")
"""The modules between a plugin and :func:`note`."""
_KUBERNETES = "ksched_plugins.kubernetes."
"""Its plugins read the labels that pods and volumes name, and those Kubernetes spreads pods over by default; and CPU
and memory, whether a trace provides them or not."""


class UnknownName(NamedTuple):
    """A name that was read and not found, and the first place that read it."""

    kind: Kind
    name: str
    place: str
    """Function, file and line, as "MyPolicy.score, my_policy.py:12"."""

    def sentence(self, table: NodeTable) -> str:
        """Return the warning for the plugin's author, given the nodes of ``table``."""
        if self.kind == "usage":
            reason = (
                "the metrics server reports only cpu and memory" if table.metrics else "the cluster lacks the key usage"
            )
            return f'usage of "{self.name}" reads as NaN everywhere: {reason} ({self.place})'
        if self.kind == "estimate":
            return f"pods have no estimated run time: the replay lacks the key estimates ({self.place})"
        known = table.offered() if self.kind == "resource" else table.labels.keys()
        close = _closest_name(self.name, known)
        if close == GPU_MILLI:
            hint = f'; did you mean "{close}", which counts thousandths of a GPU?'
        elif close is not None:
            hint = f'; did you mean "{close}"?'
        else:
            hint = ": it reads as 0 everywhere" if self.kind == "resource" else ': it reads as "" everywhere'
        return f'no node has a {self.kind} "{self.name}"{hint} ({self.place})'


_noted: dict[tuple[Kind, str], UnknownName] | None = None


@contextmanager
def noting_unknown_names() -> Iterator[dict[tuple[Kind, str], UnknownName]]:
    """Collect the unknown names that are read from now on, in the order of their first read."""
    global _noted
    before, _noted = _noted, {}
    try:
        yield _noted
    finally:
        _noted = before


def note(kind: Kind, name: str) -> None:
    """Record a read of the unknown ``name``."""
    if _noted is None or (kind, name) in _noted:
        return
    frame = sys._getframe(1)
    while _module(frame).startswith(_TABLES) and frame.f_back is not None:
        frame = frame.f_back
    if (kind == "label" or name in (CPU, MEMORY)) and _module(frame).startswith(_KUBERNETES):
        return
    while "." not in _function(frame) and frame.f_back is not None:  # a helper: its caller has the plugin's name
        frame = frame.f_back
    place = f"{_function(frame)}, {Path(frame.f_code.co_filename).name}:{frame.f_lineno}"
    _noted[kind, name] = UnknownName(kind, name, place)


def _function(frame: FrameType) -> str:
    return frame.f_code.co_qualname.partition(".<locals>")[0]


def _module(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__"))


def _closest_name(name: str, known: Iterable[str]) -> str | None:
    """Return the known name most similar to ``name``, ignoring the domain."""
    by_ending = {_ending(other): other for other in sorted(known, reverse=True)}
    ending = _ending(name)
    within = [other for other in by_ending if len(ending) > 2 and (ending in other or other in ending)]
    close = min(within, key=lambda other: (len(other), other)) if within else nearest(ending, by_ending)
    return None if close is None else by_ending[close]


def _ending(name: str) -> str:
    return name.rpartition("/")[2].lower()
