"""How the views of pods and nodes read the columns of a user's own tables.

A Node carries its cells in one annotation. A pod does not, since a Job's pods share a template, and unread columns
must cost nothing: a replay shows its :class:`OwnColumns` for as long as it executes. Objects from no table answer
with their label or annotation of that name.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import lru_cache
from typing import TYPE_CHECKING, Literal, NoReturn

import numpy as np
import numpy.typing as npt

from ksched.common.nouns import first_of
from ksched.errors import PluginError, nearest
from ksched.objects import Node
from ksched.objects.node_labels import resolve_label
from ksched.objects.wellknown import COLUMNS_ANNOTATION
from ksched.tables.arrays import AnyArray
from ksched.tables.unknown_names import note, note_column

if TYPE_CHECKING:
    from ksched.tables.pod_view import PodView

Cell = float | str
Subject = Literal["job", "node"]

_NUMBER = re.compile(r"[-+]?((0|[1-9]\d{0,14})(\.\d*)?|\.\d+)([eE][-+]?\d+)?")
"""Leading zeros and more digits than a float holds mark an identifier."""
_MAX_LISTED = 20


class OwnColumns:
    """The columns of a cluster that replays no trace: the labels and annotations of its objects."""

    def __init__(self) -> None:
        self.read_of_jobs: set[str] = set()
        """The columns of jobs that anything has read so far."""

    def of_pod(self, pod: PodView, name: str) -> Cell:
        """Return a pod's cell; NaN if it has none."""
        cell = _cell(pod.plain_labels, pod.plain_annotations, name)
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
        note("pod label", name)


_shown = OwnColumns()


@contextmanager
def showing_columns(columns: OwnColumns) -> Iterator[None]:
    """Let the views read these columns within the context."""
    global _shown
    outer = _shown
    _shown = columns
    try:
        yield
    finally:
        _shown = outer


def refuse_column(subject: Subject, name: str, known: Collection[str], remedy: str = "") -> NoReturn:
    """Raise the error for an unknown column, which lists the ``known`` ones."""
    hints = []
    if close := nearest(name, known):
        hints.append(f'did you mean "{close}"?')
    hints.append(f"{subject}s have: {first_of(sorted(known), _MAX_LISTED)}" if known else f"{subject}s have none")
    text = f'a plugin reads the column "{name}", which no {subject} has'
    raise PluginError(text, hint=" ".join(hints) + (f"; {remedy}" if remedy else ""))


def column_text(cell: Cell) -> str:
    """Write a cell as text: 3.0 as "3", and NaN as ""."""
    if isinstance(cell, str):
        return cell
    return "" if math.isnan(cell) else repr(float(cell)).removesuffix(".0")


def column_array(cells: Sequence[Cell] | AnyArray, dtype: npt.DTypeLike = object) -> AnyArray:
    """Convert cells to float64, or to strings if any is one or ``dtype`` says so."""
    if dtype is np.str_ or any(isinstance(cell, str) for cell in cells):
        return np.array([column_text(cell) for cell in cells], dtype=np.str_)
    return np.array(cells, dtype=np.float64)


def pod_cell(pod: PodView, name: str) -> Cell:
    """Return a pod's value in a column."""
    _shown.read_of_jobs.add(name)
    note_column("job", name)
    return _shown.of_pod(pod, name)


def job_dtype(name: str) -> npt.DTypeLike:
    """Return the type in which a column of jobs is collected: float64, str or, if that is unknown, ``object``."""
    note_column("job", name)
    return _shown.job_dtype(name)


def cells_key(pod: PodView, names: Iterable[str] | None = None) -> tuple[str, ...]:
    """Return a key that pods share if they agree in these columns; by default in all that were read so far."""
    if names is None:
        names = sorted(_shown.read_of_jobs)
    return tuple([column_text(_shown.of_pod(pod, name)) for name in names])


def node_cells(nodes: Sequence[Node], name: str) -> AnyArray:
    """Return a column of some nodes: float64 or strings."""
    cells = [_node_cell(node, name) for node in nodes]
    if nodes and cells.count(None) == len(cells):
        _shown.check_absent("node", name, node_column_names(nodes))
    return column_array([math.nan if cell is None else cell for cell in cells], _shown.node_dtype(name))


def node_text(node: Node, name: str) -> str:
    """Return a node's cell as text; "" if it has none."""
    cell = _node_cell(node, name)
    return "" if cell is None else column_text(cell)


def node_column_names(nodes: Iterable[Node]) -> set[str]:
    """Collect the columns of the nodes of a table, and the labels and annotations of others."""
    names: set[str] = set()
    for node in nodes:
        meta = node.metadata
        if COLUMNS_ANNOTATION in meta.annotations:
            names.update(_parsed(meta.annotations[COLUMNS_ANNOTATION]))
        else:
            names.update(meta.labels, meta.annotations)
    return names


def _node_cell(node: Node, name: str) -> Cell | None:
    labels = node.metadata.labels
    cell = _cell(labels, node.metadata.annotations, name)
    return _cell(labels, {}, resolve_label(name, labels)) if cell is None else cell


def _cell(labels: Mapping[str, str], annotations: Mapping[str, str], name: str) -> Cell | None:
    if COLUMNS_ANNOTATION in annotations and name in (cells := _parsed(annotations[COLUMNS_ANNOTATION])):
        return cells[name]
    text = labels.get(name) or annotations.get(name)
    if not text:
        return None
    return float(text) if _NUMBER.fullmatch(text) else text


@lru_cache(maxsize=1 << 14)
def _parsed(annotation: str) -> dict[str, Cell]:
    """Read the annotation with an object's cells. Anyone may write it, so what is invalid counts as absent."""
    try:
        cells = json.loads(annotation, parse_int=float)
    except ValueError:
        return {}
    if not isinstance(cells, dict):
        return {}
    return {name: cell if isinstance(cell, float | str) else math.nan for name, cell in cells.items()}
