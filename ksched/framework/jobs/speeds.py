"""Each job's speed on each node. A job's row is computed on first use, and kept while the answers hold."""

from __future__ import annotations

from math import inf

import numpy as np

from ksched.framework.jobs.columns import Row
from ksched.tables import NODE, NodeTable, NodeView
from ksched.tables.arrays import FloatArray, Int64Array, IntArray
from ksched.tables.node_view import speeds_differ
from ksched.tables.unknown_names import ReadingForTheModel

_SPARE_ROWS = 64


class JobSpeeds:
    """The speeds of the jobs that a policy has asked about, and the seconds that a model adds to their starts.

    Attributes:
        speeds: float64[slots, nodes]; 0 where a job cannot run.
        added_s: The seconds that a model adds to a job's start on each node, float64[slots, nodes].
    """

    def __init__(self, table: NodeTable) -> None:
        self._table = table
        self._version: object = None
        self.basis: object = None
        """What :attr:`differ` was last computed from."""
        self.fastest = 1.0
        """As of then, a speed that no job exceeds on any node."""
        self._differ = False
        self._common: FloatArray | None = None
        self._ids: Int64Array = np.zeros(0, dtype=np.int64)
        """The jobs that have a slot, ascending."""
        self._slots: IntArray = np.zeros(0, dtype=np.intp)
        self.speeds: FloatArray = np.zeros((0, 0))
        self.added_s: FloatArray = np.zeros((0, 0))

    @property
    def differ(self) -> bool:
        """Whether run times depend on the node."""
        table = self._table
        basis = (table.logs[NODE].position, table.run_times)
        if basis != self.basis:
            self.basis = basis
            self._differ = speeds_differ(table)
            is_common = table.run_times is None or table.run_times.depends_only_on_node
            self._common = NodeView(table)._speed.copy() if self._differ and is_common else None
            self.fastest = inf if self._differ else 1.0
            if self._common is not None:
                self.fastest = float(self._common.max(initial=1.0))
        return self._differ

    @property
    def common(self) -> FloatArray | None:
        """The speed of each node, if speeds differ, and are the same for all jobs."""
        return self._common if self.differ else None

    def slots(self, jobs: list[Row], ids: Int64Array, rows: IntArray) -> IntArray:
        """Return where the arrays have some ``rows`` of the job table, which lists these ``jobs`` and ``ids``."""
        if self._version != self._present_version():
            self._version = self._present_version()
            self._ids = self._ids[:0]
            self._slots = self._slots[:0]
            self.speeds = np.zeros((0, self._table.n))
            self.added_s = np.zeros((0, self._table.n))
        wanted = ids[rows]
        at = self._ids.searchsorted(wanted)
        is_known = at < len(self._ids)
        is_known[is_known] = self._ids[at[is_known]] == wanted[is_known]
        if not is_known.all():
            self._add(jobs, ids, np.unique(rows[~is_known]))
            self._version = self._present_version()  # the model may have read the time for the first time
            at = self._ids.searchsorted(wanted)
        return self._slots[at]

    def _present_version(self) -> object:
        model = self._table.run_times
        return self._table.logs[NODE].position, model and model.version

    def _add(self, jobs: list[Row], ids: Int64Array, rows: IntArray) -> None:
        if len(self._ids) + len(rows) > len(self.speeds):
            self._make_space(ids, len(rows))
        slots = len(self._ids) + np.arange(len(rows))
        nodes = NodeView(self._table)
        model = self._table.run_times
        with ReadingForTheModel():  # backfilling needs them under any policy
            for slot, row in zip(slots.tolist(), rows.tolist(), strict=True):
                self.speeds[slot] = nodes.speed(jobs[row].template)
                if model is not None:
                    self.added_s[slot] = model.added_seconds(jobs[row].template, self._table)
        at = self._ids.searchsorted(ids[rows])
        self._ids = np.insert(self._ids, at, ids[rows])
        self._slots = np.insert(self._slots, at, slots)

    def _make_space(self, listed: Int64Array, count: int) -> None:
        """Forget the jobs that are no longer ``listed``, and leave free slots for over ``count`` others."""
        is_kept = np.isin(self._ids, listed)
        kept = self._slots[is_kept]
        self._ids = self._ids[is_kept]
        self._slots = np.arange(len(kept))
        padding = ((0, count + len(kept) // 2 + _SPARE_ROWS), (0, 0))
        self.speeds = np.pad(self.speeds[kept], padding)
        self.added_s = np.pad(self.added_s[kept], padding)
