"""How the views of pods and nodes read the columns of a user's own tables.

A Node carries its cells in one annotation. A pod does not, since a Job's pods share a template, and unread columns
must cost nothing: a replay shows its :class:`OwnColumns` for as long as it executes. Objects from no table answer
with their label or annotation of that name.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Sequence
from typing import TYPE_CHECKING, Literal, NoReturn

import numpy as np
import numpy.typing as npt

from ksched.common.nouns import first_of
from ksched.common.power.options import WATTS_COLUMN
from ksched.errors import PluginError, nearest
from ksched.objects import Node
from ksched.objects.own_cells import Cell as Cell
from ksched.objects.own_cells import column_text as column_text
from ksched.objects.own_cells import node_cell, object_cell
from ksched.objects.own_cells import node_column_names as node_column_names
from ksched.tables.arrays import AnyArray
from ksched.tables.input_use import note_use
from ksched.tables.shown import Shown
from ksched.tables.unknown_names import is_reading_for_the_model, note_column, note_optional

if TYPE_CHECKING:
    from ksched.tables.pod_view import PodView

Subject = Literal["job", "node"]

_MAX_LISTED = 20


class OwnColumns:
    """The columns of a cluster that replays no trace: the labels and annotations of its objects."""

    def __init__(self) -> None:
        self.read_of_jobs: set[str] = set()
        """The columns of jobs that anything has read so far."""
        self.refusals: dict[str, PluginError] = {}
        """By header, why nothing may read a column of jobs."""
        self.outcomes: dict[str, PluginError] = {}
        """Likewise for the columns that only a model may read."""
        self.origin_s = 0.0
        self.has_watts = False
        """Whether the job table has the power of its jobs."""

    def of_pod(self, pod: PodView, name: str) -> Cell:
        """Return a pod's cell; NaN if it has none."""
        cell = object_cell(pod.plain_labels, pod.plain_annotations, name)
        if cell is None:
            self.check_absent("job", name, ())
            return math.nan
        return cell

    def job_dtype(self, name: str) -> npt.DTypeLike:
        """Return the type of an array of a job column; ``object`` if only the cells show it."""
        return object

    def node_dtype(self, name: str) -> npt.DTypeLike:
        """Return the type of an array of a node column; ``object`` if only the cells show it."""
        return object

    def check_absent(self, subject: Subject, name: str, present: Collection[str]) -> None:
        """Raise PluginError for a column that a pod or all nodes lack, unless others may have it."""
        if subject == "node":
            refuse_column(subject, name, present)
        note_optional("pod label", name)  # ksched's own keys of equal pods read it too


_shown = Shown(OwnColumns())
showing_columns = _shown.showing


def refuse_column(subject: Subject, name: str, known: Collection[str], remedy: str = "") -> NoReturn:
    """Raise the error for an unknown column, which lists the ``known`` ones."""
    hints = []
    if close := nearest(name, known):
        hints.append(f'did you mean "{close}"?')
    hints.append(f"{subject}s have: {first_of(sorted(known), _MAX_LISTED)}" if known else f"{subject}s have none")
    text = f'a plugin reads the column "{name}", which no {subject} has'
    raise PluginError.for_missing(f"{subject} column", name, text, " ".join(hints) + (f"; {remedy}" if remedy else ""))


def column_array(cells: Sequence[Cell] | AnyArray, dtype: npt.DTypeLike = object) -> AnyArray:
    """Convert cells to float64, or to strings if any is one or ``dtype`` says so."""
    if dtype is np.str_ or any(isinstance(cell, str) for cell in cells):
        return np.array([column_text(cell) for cell in cells], dtype=np.str_)
    return np.array(cells, dtype=np.float64)


def pod_cell(pod: PodView, name: str) -> Cell:
    """Return a pod's value in a column."""
    _note_read(name)
    _shown.value.read_of_jobs.add(name)
    return _shown.value.of_pod(pod, name)


def has_job_watts() -> bool:
    """Return whether the job table of the present run has the power of its jobs."""
    return _shown.value.has_watts


def pod_watts(pod: PodView) -> float:
    """Return the power that the job table gives a pod; NaN if it has none."""
    columns = _shown.value
    if not columns.has_watts:
        return math.nan
    columns.read_of_jobs.add(WATTS_COLUMN)
    return float(columns.of_pod(pod, WATTS_COLUMN))


def job_dtype(name: str) -> npt.DTypeLike:
    """Return the type in which a column of jobs is collected: float64, str or, if that is unknown, ``object``."""
    _note_read(name)
    return _shown.value.job_dtype(name)


def _note_read(name: str) -> None:
    columns = _shown.value
    if name in columns.refusals:
        raise columns.refusals[name]
    if name in columns.outcomes and not is_reading_for_the_model():
        raise columns.outcomes[name]
    note_column("job", name)
    note_use("jobs", name)


def origin_s() -> float:
    """Return the time that the user's table gives for the start of the run."""
    return _shown.value.origin_s


def cells_key(pod: PodView, names: Iterable[str] | None = None) -> tuple[str, ...]:
    """Return a key that pods share if they agree in these columns; by default in all that were read so far."""
    if names is None:
        names = sorted(_shown.value.read_of_jobs)
    return tuple([column_text(_shown.value.of_pod(pod, name)) for name in names])


def node_cells(nodes: Sequence[Node], name: str) -> AnyArray:
    """Return a column of some nodes for a plugin, which must not read one that they all lack."""
    note_use("nodes", name)
    if nodes and all(node_cell(node, name) is None for node in nodes):
        _shown.value.check_absent("node", name, node_column_names(nodes))
    return node_column(nodes, name, _shown.value.node_dtype(name))


def node_column(nodes: Sequence[Node], name: str, dtype: npt.DTypeLike) -> AnyArray:
    """Collect a column of some nodes: float64 or strings. Those of a node group may have no cell."""
    cells = [node_cell(node, name) for node in nodes]
    return column_array([math.nan if cell is None else cell for cell in cells], dtype)
