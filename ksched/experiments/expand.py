"""Expand an experiment into cells: take the product of the axes, merge fragments and fill placeholders."""

from __future__ import annotations

import itertools
import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from ksched.common.documents import Document, KeyPath, merge
from ksched.errors import InputError, nearest
from ksched.experiments.file import LATER_TARGETS, SEED, Axis, AxisValue, Experiment
from ksched.experiments.placeholders import filled
from ksched.experiments.table_replicates import SIZE_AXIS

TABLE_SELECTOR = "table file"
"""Selects one of several tables under ``only_for``. No axis can have this name."""
_KINDS = ("policy", "trace", "cluster")
_MOUNTED = {"replay": "trace", "kubernetes": "cluster", **dict.fromkeys(LATER_TARGETS, "cluster")}
"""Targets that are one key of a fragment of another kind."""


@dataclass(frozen=True)
class Fragment:
    """A merged and filled fragment that maps its values to their places in the file, for ksched.common.documents."""

    data: dict[str, Any]
    document: Document
    parts: tuple[tuple[KeyPath, KeyPath], ...]
    """(path in ``data``, path in the file) of every fragment that was merged into it, in this order."""
    filled: dict[KeyPath, str]
    """The source text of each substituted placeholder value, by its path in ``data``."""

    def with_keys(self, keys: dict[str, Any]) -> Fragment:
        """Return the fragment with further keys merged into it."""
        return replace(self, data=merge(self.data, keys))

    def where(self, path: Sequence[str | int] = ()) -> str:
        """Return ``file:line: dotted.path`` of the value at ``path``."""
        return self.document.where(self._origin(path))

    def place(self, path: Sequence[str | int] = ()) -> str | None:
        """Return ``file:line`` of the value at ``path``."""
        return self.document.place(self._origin(path))

    def name(self, path: Sequence[str | int]) -> str:
        """Return the dotted path in the file of the value at ``path``."""
        return self.document.name(self._origin(path))

    def written(self, path: Sequence[str | int]) -> str | None:
        """Return the source text of the value at ``path``."""
        return self.filled.get(tuple(path)) or self.document.written(self._origin(path))

    def _origin(self, path: Sequence[str | int]) -> KeyPath:
        """Find the value at ``path`` in the file: it is in the last merged fragment that has it."""
        for mount, part in reversed(self.parts):
            written = (*part, *path[len(mount) :])
            if tuple(path[: len(mount)]) == mount and self.document.has(written):
                return written
        return (*(self.parts[0][1] if self.parts else ()), *path)


@dataclass(frozen=True)
class Cell:
    """One point of the grid: a value of every axis, and the resulting fragments."""

    axes: dict[str, str]
    seed: int
    policy: Fragment
    trace: Fragment
    cluster: Fragment


def count_cells(experiment: Experiment) -> int:
    """Count the grid's cells without building them."""
    return math.prod(len(axis.values) for axis in experiment.axes.values())


def expand(experiment: Experiment) -> list[Cell]:
    """List all cells, in the order of the file with the last axis varying fastest.

    Raises InputError for a placeholder of an unknown axis and for an axis that changes nothing.
    """
    axes = list(experiment.axes.values())
    used: set[str] = set()
    cells = [
        _cell(experiment, dict(zip(experiment.axes, values, strict=True)), used)
        for values in itertools.product(*(axis.values for axis in axes))
    ]
    cells = [cell for cell in cells if not _lacks_table(cell)]
    for axis in axes:
        if axis.target is None and axis.name != SEED and axis.name not in used:
            raise InputError(
                f"axis {axis.name!r} is never used",
                where=experiment.document.where(_place_of(experiment.document, axis)),
                hint=f"write \"${{{axis.name}}}\" in a fragment, or give the axis a 'target'",
            )
    return cells


def _lacks_table(cell: Cell) -> bool:
    """Return whether the cell's size has fewer job tables than another, and none for its seed."""
    trace = cell.trace.data
    if SIZE_AXIS not in cell.axes or not trace.get("by_size"):
        return False
    return cell.seed > len(trace.get("jobs") or trace.get("path") or ())


def expand_first_seed(experiment: Experiment) -> list[Cell]:
    """List the cells of the first seed."""
    seeds = experiment.axes[SEED]
    return expand(replace(experiment, axes={**experiment.axes, SEED: replace(seeds, values=seeds.values[:1])}))


def has_one_workload(experiment: Experiment) -> bool:
    """Return whether the baseline runs on only one trace and cluster."""
    cells = [cell for cell in expand_first_seed(experiment) if experiment.baseline.items() <= cell.axes.items()]
    return all((cell.trace.data, cell.cluster.data) == (cells[0].trace.data, cells[0].cluster.data) for cell in cells)


def _place_of(document: Document, axis: Axis) -> KeyPath:
    """Locate an axis or a tuned argument in the file."""
    written: KeyPath = ("axes", axis.name)
    return written if document.has(written) else axis.values[0].at


def _cell(experiment: Experiment, chosen: Mapping[str, AxisValue], used: set[str]) -> Cell:
    axes = experiment.axes
    fragments = {}
    for kind in _KINDS:
        data: dict[str, Any] = {}
        parts = []
        for name in _merge_order(axes, kind):
            target = axes[name].target
            mount: KeyPath = (target,) if target in _MOUNTED else ()
            data = merge(data, {target: chosen[name].value} if mount else chosen[name].value)
            parts.append((mount, chosen[name].at))
        fragment = Fragment(data, experiment.document, tuple(parts), {})
        fragments[kind] = _with_axis_values(fragment, axes, chosen, used)
    if experiment.prices:
        fragments["trace"] = fragments["trace"].with_keys({"edit": {"prices": experiment.prices}})
    names = {name: value.name for name, value in chosen.items()}
    return _with_own_defaults(experiment, Cell(axes=names, seed=chosen[SEED].value, **fragments))


def _with_own_defaults(experiment: Experiment, cell: Cell) -> Cell:
    """Add the keys of each entry of ``only_for`` that selects a cell."""
    selectors = dict(cell.axes)
    key = "jobs" if cell.trace.data.get("jobs") else "path"
    tables = cell.trace.data.get(key)
    if isinstance(tables, list) and 1 <= cell.seed <= len(tables):
        selectors[TABLE_SELECTOR] = tables[cell.seed - 1]
    for entry in experiment.only_for:
        if entry.where.items() <= selectors.items():
            trace = replace(cell.trace, data=merge(entry.trace, cell.trace.data))
            cluster = replace(cell.cluster, data=merge(entry.cluster, cell.cluster.data))
            cell = replace(cell, trace=trace, cluster=cluster)
    return cell


def _merge_order(axes: Mapping[str, Any], kind: str) -> Iterator[str]:
    """Order axes for merging: the one named after the kind first, then file order."""
    targets = (kind, *(target for target, whole in _MOUNTED.items() if whole == kind))
    if kind in axes:
        yield kind
    yield from (name for name, axis in axes.items() if name != kind and axis.target in targets)


def _with_axis_values(
    fragment: Fragment, axes: Mapping[str, Axis], chosen: Mapping[str, AxisValue], used: set[str]
) -> Fragment:
    """Substitute a cell's values for each ``${axis}`` in a fragment, and add those axes to ``used``."""

    def whole_value(axis: str, at: KeyPath) -> Any:
        value = value_of(axis, at)
        fragment.filled[at] = value.name
        # An axis of fragments gives the fragment's name.
        return value.value if axes[axis].target is None else value.name

    def name_of(axis: str, at: KeyPath) -> str:
        return value_of(axis, at).name

    def value_of(axis: str, at: KeyPath) -> AxisValue:
        if axis not in chosen:
            guess = nearest(axis, chosen)
            raise InputError(
                f"${{{axis}}} is not an axis of this experiment",
                where=fragment.where(at),
                hint=f"did you mean ${{{guess}}}?" if guess else f"axes: {', '.join(chosen)}",
            )
        used.add(axis)
        return chosen[axis]

    return replace(fragment, data=filled(fragment.data, whole_value, name_of))
