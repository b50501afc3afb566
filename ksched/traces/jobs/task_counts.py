"""Read tables that count tasks as Slurm does: cores are per task, but memory and ``gpu:N`` are per node.

A pod per task would multiply the requests per node, and a pod per node would lose tasks. So the pods are the nodes,
and the requests per task become totals of the job.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import NamedTuple

import numpy as np
import pyarrow as pa

from ksched.common.csv_files import column_key
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.jobs.totals import find_totals, is_gres
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.usual_columns import Taken, counts_nodes
from ksched.traces.table_reader.vocabulary import MEANINGS

_TASKS = r"tasks$|tasks?_?(count|num)$"
_TASKS_PER_NODE = r"tasks_?per_?node$"
_NODES = r"nodes$|nodes?_?(count|num|alloc\w*|req\w*)$"
_NOT_THE_COUNT = r"(?<![a-z])(per|max)|per_?node|fail|free|idle|avail|cluster|array|exc|complet|finish"


class Tasks(NamedTuple):
    """The column with each row's tasks, the requests to multiply by it, and those that are totals over the tasks."""

    column: str = ""
    per_task: frozenset[str] = frozenset()
    totals: frozenset[str] = frozenset()


def group_tasks(table: InputTable, taken: dict[str, Taken], ignored: Collection[str], totals: Collection[str]) -> Tasks:
    """Make the nodes of a job its pods if its requests depend on both tasks and nodes. Updates ``table`` and ``taken``.

    Args:
        table: The jobs.
        taken: Their columns.
        ignored: The keys of the other columns, which may count tasks or nodes.
        totals: The requests that the user declared to be totals.
    """
    rows, pods = table.rows, column_key(taken["pods"].column) if "pods" in taken else ""
    by_task = "tasks" in pods and not counts_nodes(taken["pods"])
    if not by_task and (not counts_nodes(taken["pods"]) if pods else "pods" in table.columns):
        return Tasks()
    keys = {name: column_key(taken[name].column) for name in ("cpu", "memory", "disk", "gpu") if name in taken}
    per_task: set[str] = {name for name, key in keys.items() if re.search(r"per_?task", key)}
    has_gres = "gpu" in taken and is_gres(rows, taken["gpu"])
    if not (by_task or per_task) or (by_task and totals and not has_gres):  # --total makes the others per pod
        return Tasks()
    tasks = pods if by_task else _count_column(rows, ignored, _TASKS, _NOT_THE_COUNT)
    nodes = pods if pods and not by_task else _count_column(rows, ignored, _NODES, _NOT_THE_COUNT)
    density = "" if tasks and nodes else _count_column(rows, ignored, _TASKS_PER_NODE, "max")
    others = [name for name in keys if name not in {"cpu", *per_task, *totals} and not taken[name].per]
    is_slurm = per_task or density or has_gres
    per_node = [name for name in others if is_slurm or re.search(r"per_?node", keys[name])]
    sources = list(filter(None, (tasks, nodes, density)))
    if not (tasks and per_node) and not (per_task and len(sources) == 2):
        return Tasks()

    n_tasks, n_nodes, n_each = (_counts(rows, key) for key in (tasks, nodes, density))
    n_tasks = n_tasks if tasks else n_nodes * n_each
    n_nodes = n_nodes if nodes else np.ceil(n_tasks / n_each)
    unknown = np.isnan(n_nodes) & (n_tasks > 1)
    n_nodes = np.fmax(n_nodes, 1)
    n_tasks = np.where(n_tasks > 0, n_tasks, n_nodes)  # Slurm's default is one task per node
    written = [rows.names[key] for key in sources]
    column = f"{' and '.join(written)} (tasks)"
    table.rows = rows.with_columns({column: pa.array(n_tasks)})
    table.counted.update(sources, [column_key(column)])

    summed = set(totals) & {"cpu"}
    if by_task and "cpu" in keys.keys() - per_task and not taken["cpu"].per and "node" not in keys["cpu"]:
        if not totals:
            summed = find_totals(rows, {name: taken[name] for name in ("pods", "cpu")}, n_tasks, {})
        per_task |= {"cpu"} - summed
    if nodes != pods or not pods:
        name = rows.names[nodes] if nodes else f"{' / '.join(written)} (nodes)"
        table.rows = table.rows.with_columns({name: pa.array(n_nodes)})
        taken["pods"] = Taken(MEANINGS["pods"], name)
    for name in sorted(per_task):
        rows.note(taken[name].column, "multiplied by the job's tasks, and shared by its nodes")
    for name in per_node if unknown.any() else ():
        text = f"read as per node, with one node for {unknown.sum():,} of {len(rows):,} jobs"
        advice = "if they had more, add a column num_nodes"
        advice += "; for a pod per task, give --total none" * (by_task and not has_gres)
        rows.warn(taken[name].column, "totals", f"{text} that have several tasks; {advice}")
    return Tasks(column, frozenset(per_task), frozenset(per_task | summed))


def _count_column(rows: TableRows, keys: Collection[str], pattern: str, excluded: str) -> str:
    """Return the key of the first column that has such a name and holds whole numbers, or an empty string."""
    for key in keys:
        if re.search(pattern, key) and not re.search(excluded, key):
            cells = rows.text(key).drop_null()
            if len(cells) and matches(cells, r"^(-1|\d+)(\.0+)?$").all():
                return key
    return ""


def _counts(rows: TableRows, key: str) -> Array:
    """Read counts; NaN without the column, and for 0 and the placeholders of "not set"."""
    if not key:
        return np.full(len(rows), np.nan)
    values = rows.integers(key)[0]
    rows.refuse(values < -1, key, "is negative")
    return np.where((values > 0) & (values < 2**31 - 1), values, np.nan)
