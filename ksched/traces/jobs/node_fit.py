"""Check that the jobs of a table fit its nodes, and divide a job unevenly where its nodes are unequal."""

from __future__ import annotations

from collections import Counter
from functools import cache
from typing import NamedTuple

import numpy as np
import pyarrow as pa

from ksched.objects.node_labels import PARTITION_LABEL
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.jobs.numbering import codes
from ksched.traces.jobs.placement import gpu_resource, queue_labels
from ksched.traces.nodes import valid_label
from ksched.traces.trace import Array

RESOURCES = ("cpu", "memory", "gpu")
_COLUMNS = ("cpu_milli", "memory_b", "gpu_count", "gpu_model", "partition", "labels", "extended", "count")


class _Kind(NamedTuple):
    """Nodes that are interchangeable for every job. ``admits`` is by queue, and ``gpus`` by requested GPU model."""

    cpu: float
    memory: float
    admits: tuple[bool, ...]
    gpus: tuple[float, ...]


class NodeFit:
    """Compares the jobs' requests, queues and GPU models with the empty nodes, ignoring selectors and taints."""

    def __init__(self, jobs: JobRows, nodes: pa.Table) -> None:
        self._jobs = jobs
        self._asked = np.nan_to_num(np.stack([jobs.cpu, jobs.memory, jobs.gpu]))
        queues, models = jobs.texts("queue"), jobs.texts("gpu_model")
        self._queue, self._model = codes(queues), codes(models)
        required = queue_labels(queues, nodes)
        needs = [required.get(queue) for queue in queues.fill_null("").unique().to_pylist()]
        named = [
            {valid_label(model).casefold() for model in text.split("|") if model}
            for text in models.fill_null("").unique().to_pylist()
        ]
        self._kinds: Counter[_Kind] = Counter()
        for node in nodes.select([name for name in _COLUMNS if name in nodes.column_names]).to_pylist():
            labels = {*(node.get("labels") or ()), (PARTITION_LABEL, node.get("partition"))}
            typed = {entry["name"]: entry["qty"] for entry in node.get("extended") or ()}
            typed.setdefault(gpu_resource(node.get("gpu_model") or ""), node["gpu_count"])
            gpus = (sum(typed.get(gpu_resource(m), 0) for m in some) if some else node["gpu_count"] for some in named)
            admits = tuple(need is None or need in labels for need in needs)
            self._kinds[_Kind(node["cpu_milli"], node.get("memory_b") or 0, admits, tuple(gpus))] += node["count"]

    def unfit(self) -> Array:
        """Mark the rows whose pods cannot start even on the empty cluster."""
        jobs = self._jobs
        spare = (jobs.n_pods - jobs.gang_min)[jobs.job]
        missing = np.maximum(jobs.pods - spare, 1).astype(np.float64)
        rows = np.arange(len(missing))
        for kind, count in self._kinds.most_common():
            each = np.where(jobs.one_per_node[rows], 1, missing[rows]) * np.array(kind.admits)[self._queue[rows]]
            rooms: tuple[float | Array, ...] = (kind.cpu, kind.memory, np.array(kind.gpus)[self._model[rows]])
            for room, asked in zip(rooms, self._asked[:, rows], strict=True):
                each = np.where(asked > 0, np.minimum(each, np.floor((room + 1e-6) / np.maximum(asked, 1e-9))), each)
            missing[rows] -= each * count
            rows = rows[missing[rows] > 0]
        missing[list(jobs.uneven)] = 0
        return np.asarray(missing > 0)

    def divide_unevenly(self) -> None:
        """Divide the totals of jobs whose equal shares do not fit, as evenly as their nodes allow."""
        jobs = self._jobs
        if not jobs.totals or not jobs.one_per_node.any():
            return
        totals = np.stack([jobs.total.get(name, self._asked[r]) for r, name in enumerate(RESOURCES)])
        divide = cache(self._shares)
        for row in np.flatnonzero(self.unfit() & jobs.one_per_node).tolist():
            asked = tuple(np.nan_to_num(totals[:, row]).tolist())
            shares = divide(asked, int(jobs.pods[row]), int(self._queue[row]), int(self._model[row]))
            if shares is not None:
                jobs.uneven[row] = dict(zip(RESOURCES, shares, strict=True))
                jobs.changes["jobs on unequal nodes: divided as evenly as the nodes allow"] += 1

    def _shares(self, asked: tuple[float, ...], pods: int, queue: int, model: int) -> list[Array] | None:
        """Return each resource's amount on each of ``pods`` nodes, or None if the largest nodes are too small."""
        is_total = np.array([name in self._jobs.totals for name in RESOURCES])
        kinds = [kind for kind in self._kinds if kind.admits[queue]]
        sizes = np.array([(kind.cpu, kind.memory, kind.gpus[model]) for kind in kinds]).reshape(-1, len(RESOURCES))
        rooms = np.repeat(sizes, [min(self._kinds[kind], pods) for kind in kinds], axis=0)
        rooms = rooms[((rooms >= asked) | is_total).all(axis=1)]
        for first in range(len(RESOURCES)):
            chosen = rooms[np.lexsort((*-rooms.T, -rooms[:, first]))[:pods]]
            if len(chosen) == pods and (chosen.sum(axis=0) >= asked).all():
                return [
                    _fill(amount, chosen[:, r], 1000 if r == 0 else 1) if is_total[r] else np.full(pods, amount)
                    for r, amount in enumerate(asked)
                ]
        return None


def _fill(amount: float, rooms: Array, step: int) -> Array:
    """Divide an amount in whole steps as evenly as the capacities allow, filling the smallest first."""
    shares = np.zeros(len(rooms))
    for done, node in enumerate(np.argsort(rooms, kind="stable")):
        shares[node] = min(rooms[node], amount, np.ceil(amount / (len(rooms) - done) / step) * step)
        amount -= shares[node]
    return shares
