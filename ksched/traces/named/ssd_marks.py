"""Invented SSD labels, preferences and taints for a named workload. Integer hashes choose them on every platform."""

from __future__ import annotations

import numpy as np

from ksched.common import randomness
from ksched.traces.edit.marks import preferring
from ksched.traces.edit.tables import Tables
from ksched.traces.trace import Array, column, with_column, workload_rows

_LABEL = ("disk", "ssd")
_TAINT = {"key": "maintenance", "value": "planned", "effect": "PreferNoSchedule"}
_ONE_IN = 5
_TAINTED_NODES = 3


def with_ssd_marks(tables: Tables, cells: int = 1) -> Tables:
    """Label a fifth of the nodes, let a fifth of the jobs prefer them, and taint a few others for each cell.

    The nodes have a row each, in the order of their names.
    """
    nodes = tables["nodes"]
    positions = np.arange(nodes.num_rows)
    # One of every five neighbours, so that the order of the nodes does not favour or hide them.
    groups = np.split(positions, positions[_ONE_IN::_ONE_IN])
    has_ssd = np.isin(positions, [_chosen(group, 1, "ssd")[0] for group in groups])
    # First fit keeps the first quarter busy, so a policy that ignores the taint meets it.
    early = positions[~has_ssd & (positions < nodes.num_rows // 4)]
    is_tainted = np.isin(positions, _chosen(early, _TAINTED_NODES * cells, "taint"))
    nodes = with_column(nodes, "labels", [[_LABEL] if marked else None for marked in has_ssd])
    nodes = with_column(nodes, "taints", [[_TAINT] if marked else None for marked in is_tainted])

    jobs = column(tables["workloads"], "workload_id")
    prefers_ssd = np.isin(jobs, _chosen(jobs, round(len(jobs) / _ONE_IN), "preference"))
    return preferring(tables | {"nodes": nodes}, prefers_ssd[workload_rows(tables)], "=".join(_LABEL))


def _chosen(numbers: Array, count: int, purpose: str) -> Array:
    """Return the ``count`` numbers with the lowest hashes."""
    hashes = randomness.draw(randomness.key("named workload", purpose), numbers)
    return np.asarray(numbers[np.argsort(hashes, kind="stable")[:count]])
