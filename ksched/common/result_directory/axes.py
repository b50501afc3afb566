"""The axes of an experiment: which cells ``--only axis=value`` means, and what axes are called as columns.

An axis keeps its name as a column unless the table it is joined to has a column called so: the axis ``workload`` is the
column ``axis_workload`` beside the pods, whose own ``workload`` is the job a pod belongs to. The result tables count as
one here, so that an axis has one name beside any of them.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from pathlib import Path

import pyarrow.parquet as pq
from pyarrow import ArrowInvalid

from ksched.common.nouns import did_you_mean
from ksched.common.result_directory.layout import TABLES
from ksched.errors import InputError

PREFIX = "axis_"
ADDED_COLUMNS = {
    "pods": ("job", "replica", "t_end_us", "t_stopped_us", "useful_s", "wasted_s"),
    "nodes": ("pool", "price"),
    "recorded_groups": ("pool", "kept_nodes", "is_max_guessed", "order_lead_us"),
    "offerings": ("instance_type", "assumed", "unknown", "untried"),
    "usage": ("demand_core_s",),
    "traffic": ("from_zone", "to_zone"),
}
"""Columns added to released tables. An axis of the same name keeps its name, and the column gives way."""
_LATER_TABLES = frozenset(
    {
        *("jobs", "replicas", "plugin_values", "plugin_effects", "availability", "kept_nodes"),
        *("node_usage", "unserved", "service_demand", "memory_kills", "requests", "locality", "zone_traffic"),
        *("node_load", "recorded_traffic", "recorded_locality", "job_columns", "node_columns"),
        *("node_power", "node_watts", "signals", "workflow_jobs"),
    }
)
"""Programs refer to axes such as ``replicas`` or ``cpu`` by these names, so a later table renames none."""
_LISTED = 20


def first_as_baseline(policies: Iterable[str]) -> dict[str, str]:
    """Return the baseline of an experiment that names none: its first policy."""
    return {"policy": next(iter(policies))}


def axis_filter(
    axes: Mapping[str, Collection[str]], only: Iterable[str], option: str = "--only"
) -> Callable[[Mapping[str, str]], bool]:
    """Whether a cell, given as axis -> value name, matches every ``axis=value`` of ``only``.

    ``axes`` maps each axis to the names of its values. Several values of one axis are alternatives; an axis the cell
    does not have makes no difference to it, so every value matches. InputError for an unknown axis or value.
    """
    wanted: dict[str, set[str]] = {}
    for name, value in axis_values(only, option):
        check_axis(axes, name, where=f"{option} {name}={value}")
        check_value(name, axes[name], value, where=f"{option} {name}={value}")
        wanted.setdefault(name, set()).add(value)
    return lambda cell: all(cell[name] in values for name, values in wanted.items() if name in cell)


def axis_values(only: Iterable[str], where: str = "--only") -> Iterator[tuple[str, str]]:
    """Split each ``axis=value`` into a pair; raise InputError for any other text."""
    for text in only:
        name, equals, value = text.partition("=")
        if not equals:
            raise InputError(f"{text!r} is not of the form axis=value", where=where)
        yield name, value


def check_axis(axes: Collection[str], name: str, *, where: str) -> None:
    """InputError with the nearest name unless there is an axis called ``name``."""
    if name not in axes:
        hint = did_you_mean(name, axes) or f"axes of this experiment: {', '.join(axes)}"
        raise InputError(f"there is no axis {name!r}", where=where, hint=hint)


def check_value(axis: str, values: Collection[str], name: str, *, where: str) -> None:
    """InputError with the nearest name unless the axis has a value called ``name``."""
    if name not in values:
        hint = did_you_mean(name, values) or f"values of this axis: {', '.join(list(values)[:_LISTED])}"
        raise InputError(f"axis {axis!r} has no value {name!r}", where=where, hint=hint)


def axis_columns(axes: Iterable[str], taken: Collection[str]) -> dict[str, str]:
    """Axis -> the name of its column beside the columns ``taken``, in the order of ``axes``."""
    axes = list(axes)
    used = {*taken, *axes}
    names = {}
    for axis in axes:
        name = axis
        if axis in taken:
            while name in used:
                name = PREFIX + name
            used.add(name)
        names[axis] = name
    return names


def displaced_columns(table: str, axes: Collection[str]) -> dict[str, str]:
    """Map each added column of a table that collides with an axis column to ``<table>_<column>``."""
    # Plugins choose the columns of plugin_values, so any axis may collide with one.
    added = axes if table in ("plugin_values", "plugin_effects") else ADDED_COLUMNS.get(table, ())
    return {column: f"{table}_{column}" for column in added if column in axes}


def result_columns(run: Path) -> set[str]:
    """Every column of the result tables of a finished run, given by its folder. Tables that are not there, or cannot
    be read, have none."""
    found: set[str] = set()
    for table in set(TABLES) - _LATER_TABLES:
        try:
            found |= set(pq.read_schema(run / f"{table}.parquet").names).difference(ADDED_COLUMNS.get(table, ()))
        except (OSError, ArrowInvalid):
            continue
    return found
