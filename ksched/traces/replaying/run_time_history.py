"""Run times predicted from the jobs that have completed in a run, as in QSSF (Hu et al., SC 2021)."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from ksched.traces.trace import Trace, column, workload_rows
from ksched.units import SECOND

_Key = tuple[object, ...]


class RunTimeHistory:
    """The run times of completed workloads. It reads who submits what from the trace, but no times."""

    def __init__(self, trace: Trace) -> None:
        pods, workloads, rows = trace.pods, trace.workloads, workload_rows(trace)
        replicas = np.unique(np.stack([rows, column(pods, "index")]), axis=1, return_index=True)[1]
        milli_gpus = (column(pods, "gpu_count").astype(np.int64) * column(pods, "gpu_milli"))[replicas]
        self._open = np.bincount(rows[replicas], minlength=len(workloads))
        self._gpus = np.bincount(rows[replicas], milli_gpus, minlength=len(workloads))
        self._longest_ns = np.zeros(len(workloads), dtype=np.int64)
        self._rows = {number: row for row, number in enumerate(column(workloads, "workload_id").tolist())}
        self._users, self._apps = (workloads.column(name).cast("string").to_pylist() for name in ("user", "app"))
        self._totals: dict[_Key, tuple[int, int]] = {}
        """Sum (ns) and number of the run times that belong to a key."""

    def completed(self, workload: int, run_ns: int) -> None:
        """Count a completed replica. Once all of a workload's are, the longest gives its run time."""
        row = self._rows[workload]
        self._longest_ns[row] = max(self._longest_ns.item(row), run_ns)
        self._open[row] -= 1
        if not self._open[row]:
            for key in self._keys(row):
                total, count = self._totals.get(key, (0, 0))
                self._totals[key] = (total + self._longest_ns.item(row), count + 1)

    def estimate(self, workload: int) -> float | None:
        """Return the mean run time in seconds of the most similar completed workloads; None before the first."""
        known = next(filter(None, map(self._totals.get, self._keys(self._rows[workload]))), None)
        return None if known is None else known[0] / known[1] / SECOND

    def _keys(self, row: int) -> Iterator[_Key]:
        """Yield the groups that a workload belongs to, the most specific first."""
        user, app = self._users[row], self._apps[row]
        if app is not None:
            if user is not None:
                yield "user, app, GPUs", user, app, self._gpus.item(row)
                yield "user, app", user, app
            yield "app", app
        if user is not None:
            yield "user", user
        yield ("all",)
