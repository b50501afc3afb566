"""Cached results of node-local plugins, one column per plugin and signature, refreshed row by row.

A column tracks the column groups its plugin read and the change log positions. A refresh calls the plugin only for
rows that have changed since in one of those groups.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import numpy as np

from ksched.errors import KschedError, PluginError
from ksched.framework.cycle import LabelsRead, NodeLocalCycle, NodeLocalPod
from ksched.framework.decide.invoke import Raw, raw_scores
from ksched.framework.decide.verdicts import PASSES, Verdicts
from ksched.framework.mistakes import blamed
from ksched.tables import ALL_GROUPS, ELSEWHERE, GROUPS, IMAGES, NODE, USAGE, NodeTable, NodeView
from ksched.tables.arrays import BoolArray, Int32Array, IntArray

Positions = tuple[int, int, int]
"""Change log positions of all column groups, in the order of GROUPS."""


class Watermark:
    """The change log positions at which a result was computed.

    ``groups``: bit set of the groups watched. ``moved``: those that had changed at the last :meth:`changed_rows`.
    ``before`` and ``positions``: log positions before and after the last time any of them moved. ``nodes``: the
    nodes touched in between; a signature's entry keeps them for its columns.
    """

    __slots__ = ("_logs", "before", "groups", "moved", "nodes", "positions")

    def __init__(self, table: NodeTable, groups: int = ALL_GROUPS) -> None:
        self.groups = groups
        self.moved = 0
        self._logs = (table.logs[NODE], table.logs[USAGE], table.logs[IMAGES])
        self.before: Positions = (-1, -1, -1)
        self.positions: Positions = (-1, -1, -1)
        self.nodes: NodeView

    def changed_rows(self) -> list[int] | IntArray | None:
        """Return the rows changed in the watched groups since the last call; None means all rows."""
        node, usage, images = self._logs
        before, after = self.positions, (node.position, usage.position, images.position)
        self.moved = 0
        if before == after:
            return []
        self.before, self.positions = before, after
        if before[0] == after[0] and before[2] == after[2]:
            # Fast path when only usage changed: 19 % of a decision in SchedulingBasic (test_scheduler_perf.py).
            self.moved = USAGE & self.groups
            return usage.touched(before[1]) if self.moved else []
        rows: list[int] | IntArray | None = []
        for group, log, then, now in zip(GROUPS, self._logs, before, after, strict=True):
            if then == now or not group & self.groups:
                continue
            self.moved |= group
            of_group = log.since(then)
            rows = None if rows is None or of_group is None else np.union1d(np.asarray(rows, dtype=np.intp), of_group)
        return rows

    def advance(self) -> IntArray | None:
        """Return :meth:`changed_rows` as an array, intp[k]."""
        rows = self.changed_rows()
        return None if rows is None else np.asarray(rows, dtype=np.intp)


class CachedColumn(Watermark):
    """Base class of filter and score columns; tracks the rows to recompute.

    ``groups`` are the column groups the plugin read: no refresh is needed until one changes.
    """

    __slots__ = ("_reads", "cycle", "plugin", "pod", "table")

    def __init__(self, table: NodeTable, plugin: Any, pod: NodeLocalPod, cycle: NodeLocalCycle) -> None:
        # A plugin that reads no column is a constant; NODE resizes it when rows are added or removed.
        super().__init__(table, NODE)
        self.plugin = plugin
        self.pod = pod
        self.cycle = cycle
        self.table = table
        self._reads = 0

    def _changed(self, entry: Watermark | None) -> NodeView:
        """Return the nodes that changed since the last call.

        Usually these are the rows that the signature's ``entry`` just found, and its view of them is reused: 8 % of a
        decision in SchedulingBasic (tests/benchmarks/test_scheduler_perf.py).
        """
        if entry is not None and self.positions == entry.before and not entry.moved & ~self.groups:
            self.positions = entry.positions
            return entry.nodes
        return NodeView(self.table, self.changed_rows())

    def _note_reads(self, reads: int) -> None:
        if reads & ELSEWHERE:
            raise PluginError(
                f"plugin {self.plugin.name} is node_local but reads what other nodes hold",
                hint="topology domains span nodes; drop node_local = True to be asked every time",
            )
        self._reads |= reads
        self.groups |= reads & ALL_GROUPS


class FilterColumn(CachedColumn):
    """Verdict ids int32[n] of one Filter for one signature.

    ``rejects`` is False while every row is known to pass; then the codes are not read: 2 % of a decision with all pods
    distinct and 5000 nodes (tests/benchmarks/test_node_count.py).
    """

    __slots__ = ("_order", "_verdicts", "codes", "rejects")

    def __init__(
        self,
        table: NodeTable,
        plugin: Any,
        pod: NodeLocalPod,
        cycle: NodeLocalCycle,
        verdicts: Verdicts,
        order: int,
    ) -> None:
        super().__init__(table, plugin, pod, cycle)
        self._verdicts = verdicts
        self._order = order
        self.codes: Int32Array = np.array([], dtype=np.int32)
        self.rejects = False

    def refresh(self, entry: Watermark | None = None) -> None:
        """Filter the changed nodes again; see :meth:`_changed` for ``entry``."""
        nodes = self._changed(entry)
        if not nodes.n:
            return
        nodes.reads = 0
        try:
            result = self.plugin.filter(self.cycle, self.pod, nodes)
        except KschedError:
            raise
        except Exception as error:
            raise blamed(self.plugin, "filter", (self.pod,), error) from error
        codes = None if result is None else self._verdicts.encode(self.plugin, self._order, result, nodes.n)
        if nodes.everything:
            self.codes = np.zeros(nodes.n, dtype=np.int32) if codes is None else codes
            self.rejects = codes is not None
        elif codes is not None:
            self.codes[nodes.select], self.rejects = codes, True
        elif self.rejects:
            self.codes[nodes.select] = PASSES
        if nodes.reads & ~self._reads:
            self._note_reads(nodes.reads)


class ScoreColumn(CachedColumn):
    """Raw scores int64[n] or float64[n] of one Score for one signature.

    The plugin is called for feasible rows only. Signatures may share a column and differ in which rows are feasible: a
    changed row is stale until :meth:`refresh_where` is called by one for which it is feasible. ``uniform`` is True
    while all values of ``raw`` are equal, those of stale rows included.
    """

    __slots__ = ("_stale", "raw", "shared", "uniform")

    def __init__(self, table: NodeTable, plugin: Any, pod: NodeLocalPod, cycle: NodeLocalCycle) -> None:
        super().__init__(table, plugin, pod, cycle)
        self.shared = False
        """Whether several signatures have this column."""
        self._start()

    def _start(self) -> None:
        self.raw: Raw = np.array([], dtype=np.int64)
        self.uniform = False
        self._stale: BoolArray = np.ones(self.table.n, dtype=np.bool_)

    def refresh(self) -> None:
        """Bring all rows up to the table's present state."""
        self.refresh_where(np.ones(self.table.n, dtype=np.bool_))

    def refresh_where(
        self,
        feasible: BoolArray,
        entry: Watermark | None = None,
        moved: int = ALL_GROUPS,
        among: NodeView | None = None,
    ) -> None:
        """Rescore ``feasible`` rows that changed; only the groups ``moved`` can have changed.

        ``among``: a part of the feasible rows with all stale ones among them; None: any may be stale.
        """
        if self.groups & moved:
            changed = self._changed(entry)
            if changed.everything:
                self._start()
                among = None
            elif changed.n:
                self._stale[changed.select] = True
        stale = self._stale
        if among is None:
            among = NodeView(self.table, (stale & feasible).nonzero()[0])
        elif self.shared or moved & ~self.groups:  # else all of them have just become stale
            among = NodeView(self.table, [row for row in among.numbers if stale[row]])
        if among.n:
            self._score(among)
            stale[among.select] = False

    def _score(self, nodes: NodeView) -> None:
        nodes.reads = 0
        try:
            given = self.plugin.score(self.cycle, self.pod, nodes)
        except KschedError:
            raise
        except Exception as error:
            raise blamed(self.plugin, "score", (self.pod,), error) from error
        raw = raw_scores(self.plugin, given, nodes.n)
        if not len(self.raw):
            self.raw, self.uniform = np.full(self.table.n, raw[0]), True
        elif raw.dtype != self.raw.dtype:
            self.raw = self.raw.astype(np.float64)
        # Before the new values are written: row 0 may be one of them.
        self.uniform = self.uniform and bool((raw == self.raw[0]).all())
        self.raw[nodes.select] = raw
        if nodes.reads & ~self._reads:
            self._note_reads(nodes.reads)


def relevant_labels(labels: Mapping[str, str], read: LabelsRead) -> tuple[tuple[str, str], ...]:
    """Return those of ``labels`` that belong to a signature, sorted by key."""
    if read.everything:
        return tuple(sorted(labels.items()))
    if not read.keys:
        return ()
    return tuple([(key, labels[key]) for key in read.keys if key in labels])
