"""What-if filtering: run the filters on a fork of the table with pods added or removed.

Upstream filters node by node with copies of the node and of the cycle state (RunFilterPluginsWithNominatedPods in
framework/runtime/framework.go). Here node-local filters evaluate any number of rows in one call; the others get their
PreFilter run again, or are notified by AddPod and RemovePod, for one row at a time.
"""

from __future__ import annotations

from functools import cached_property

import numpy as np

from ksched.framework.decide.columns import Watermark
from ksched.framework.decide.evaluation import DecidingPlugins
from ksched.framework.decide.plain import Evaluation
from ksched.framework.decide.verdicts import PASSES, Verdict
from ksched.framework.plugin_record import PluginRecord
from ksched.framework.preempt.nominator import Nominator
from ksched.framework.status import Code, Status
from ksched.tables import COUNTED, ChangeLog, NodeTable, NodeView, PlacedPod, PodView
from ksched.tables.arrays import Int32Array, IntArray

_NO_ROWS: IntArray = np.array([], dtype=np.intp)


class WhatIf:
    """The filters that do not skip the pod of ``evaluation``.

    The table is changed in a quiet fork, which the caller reverts.
    """

    def __init__(self, plugins: DecidingPlugins, evaluation: Evaluation, nominator: Nominator) -> None:
        self.table = plugins.table
        self.verdicts = plugins.verdicts
        self.filters = [each for each in plugins.filters if each[1].name not in evaluation.outcome.skipped]
        self.args = evaluation.args
        self.cycle = evaluation.cycle
        self.pod = evaluation.pod
        self.nominator = nominator
        self.reads = 0
        """Bit set of the column groups read by these filters."""

    @cached_property
    def is_local(self) -> bool:
        """Whether all filters are node-local: then a row's verdict depends on that row alone."""
        return all(plugin.node_local for _, plugin in self.filters)

    def verdict_ids(self, rows: IntArray) -> Int32Array:
        """Return verdict of the first filter that rejects each row, int32; nominated pods are honoured. Local filters
        only.
        """
        ids = self._filter(rows)
        if not self.nominator.concerns(self.pod):
            return ids
        with_nominated = self.with_nominated(rows)
        return np.where(with_nominated == PASSES, ids, with_nominated)

    def with_nominated(self, rows: IntArray) -> Int32Array:
        """Return verdicts while the nominated pods the pod must yield to run there; 0 where there are none."""
        ids = np.zeros(len(rows), dtype=np.int32)
        rivals = {
            place: pods
            for place in np.flatnonzero(self.nominator.any_on(rows)).tolist()
            if (pods := self.rivals(int(rows[place])))
        }
        if rivals:
            places = np.array(list(rivals), dtype=np.intp)
            ids[places] = self._with_pods(rows[places], list(rivals.values()))
        return ids

    def _with_pods(self, rows: IntArray, pods: list[list[PodView]]) -> Int32Array:
        """Return verdicts while ``pods[i]`` run on ``rows[i]``."""
        if not self.is_local:
            return np.array([NodeTrial(self, row).with_nominated() for row in rows.tolist()], dtype=np.int32)
        if not any(pod.host_ports or pod.gpu for added in pods for pod in added):
            held = self.table.held_by_all(pods)
            self.table.shift(rows, held)
            ids = self._filter(rows)
            self.table.shift(rows, -held)
            if not self.reads & COUNTED:
                return ids
        with self.table.fork(quiet=True):
            for row, added in zip(rows.tolist(), pods, strict=True):
                for pod in added:
                    self.table.add_pod(pod, self.table.node_names[row])
            return self._filter(rows)

    def _filter(self, rows: IntArray) -> Int32Array:
        first = np.zeros(len(rows), dtype=np.int32)
        for order, plugin in self.filters:
            nodes = NodeView(self.table, rows)
            answer = plugin.call("filter", *self.args(plugin), nodes)
            self.reads |= nodes.reads
            verdicts = self.verdicts.encode(plugin, order, answer, len(rows))
            if verdicts is not None:
                first = np.where(first == PASSES, verdicts, first)
        return first

    def rivals(self, row: int) -> list[PodView]:
        """Return pods nominated to a row that the pod has to yield to."""
        rivals = self.nominator.rivals(self.pod, self.table.node_names[row])
        return [pod for pod in rivals if self.table.node_of(pod.uid) is None]


class NodeTrial:
    """A trial of adding and removing pods on one row that keeps PreFilter state consistent.

    A filter with AddPod and RemovePod is notified of each change; any other that is not node-local has its PreFilter
    run again before it is called.
    """

    def __init__(self, what_if: WhatIf, row: int) -> None:
        self._what_if = what_if
        self._row = np.array([row], dtype=np.intp)
        self._name = what_if.table.node_names[row]
        self._cycle = what_if.cycle.branch()
        self._stale = False

    def add(self, placed: PlacedPod) -> None:
        """Put a pod on the node."""
        self._what_if.table.add_pod(placed.pod, self._name, placed.devices)
        self._notify("add_pod", placed.pod)

    def remove(self, uid: str) -> PlacedPod:
        """Take a pod off the node."""
        placed = self._what_if.table.remove_pod(uid)
        self._notify("remove_pod", placed.pod)
        return placed

    def verdict_id(self) -> int:
        """Return verdict of the first filter that rejects the node, with nominated pods or without; 0 if it passes
        both.
        """
        return self.with_nominated() or self._verdict_id()

    def with_nominated(self) -> int:
        """Return verdict while the nominated pods the pod must yield to run there, 0 if there are none."""
        rivals = self._what_if.rivals(int(self._row[0]))
        if not rivals:
            return PASSES
        saved = self._cycle, self._stale
        with self._what_if.table.fork(quiet=True):
            self._cycle = self._cycle.branch()
            for pod in rivals:
                self._what_if.table.add_pod(pod, self._name)
                self._notify("add_pod", pod)
            found = self._verdict_id()
        self._cycle, self._stale = saved
        return found

    def _notify(self, method: str, other: PodView) -> None:
        self._stale = True
        for _, plugin in self._what_if.filters:
            if _has_pre_filter_extensions(plugin):
                self._cycle.plugin = plugin.name
                plugin.call(method, self._cycle, self._what_if.pod, other.on_node(self._name), self._name)

    def _verdict_id(self) -> int:
        for order, plugin in self._what_if.filters:
            found = self._filter(order, plugin)
            if found:
                return found
        return PASSES

    def _filter(self, order: int, plugin: PluginRecord) -> int:
        what_if = self._what_if
        nodes = NodeView(what_if.table, self._row)
        if plugin.node_local:
            result = plugin.call("filter", *what_if.args(plugin), nodes)
        else:
            cycle, pod = self._cycle, what_if.pod
            cycle.plugin = plugin.name
            if self._stale and "pre_filter" in plugin.hooks and not _has_pre_filter_extensions(plugin):
                answer = plugin.call("pre_filter", cycle, pod)
                if isinstance(answer, Status) and answer.code is Code.SKIP:
                    return PASSES
                if isinstance(answer, Status) and answer.rejected:
                    return what_if.verdicts.id(Verdict(plugin.name, answer.code, answer.reasons, order))
            result = plugin.call("filter", cycle, pod, nodes)
        codes = what_if.verdicts.encode(plugin, order, result, 1)
        return PASSES if codes is None else int(codes[0])


def _has_pre_filter_extensions(plugin: PluginRecord) -> bool:
    return "add_pod" in plugin.hooks and "remove_pod" in plugin.hooks


class TouchedRows:
    """A reader of the rows that change in a table, or in further ``logs``."""

    def __init__(self, table: NodeTable, *logs: ChangeLog) -> None:
        self._watermark = Watermark(table)
        self._positions = dict.fromkeys(logs, -1)

    def advance(self) -> IntArray | None:
        """Return the rows that changed since the last call, intp[k]; None means all rows."""
        rows = self._watermark.changed_rows()
        for log, position in self._positions.items():
            more, self._positions[log] = log.touched(position), log.position
            if rows is None or more is None:
                rows = None
            elif len(more):
                rows = np.union1d(np.asarray(rows, dtype=np.intp), more)
        return None if rows is None else np.asarray(rows, dtype=np.intp)


class NominatedPass:
    """The first of the two filter passes, cached per signature: verdicts of node-local filters with nominated pods.

    A full cluster may have hundreds of nominated pods; between two decisions only a few of their nodes change.
    """

    def __init__(self, table: NodeTable, nominator: Nominator) -> None:
        self._table = table
        self._nominator = nominator
        self._touched = TouchedRows(table, nominator.log)
        self._own = _NO_ROWS
        self._ids: Int32Array = np.array([], dtype=np.int32)

    def refresh(self, what_if: WhatIf) -> Int32Array:
        """Return read-only verdict ids int32[n] for the pod of ``what_if``; 0 where a row passes or has no nominee."""
        rows = self._touched.advance()
        if rows is None or len(self._ids) != self._table.n:
            self._ids = np.zeros(self._table.n, dtype=np.int32)
            rows, self._own = self._nominator.rows(), _NO_ROWS
        # A pod does not yield to itself: on the node it is nominated to, others of its signature get other answers.
        row = self._nominator.row_of(what_if.pod.uid)
        own = _NO_ROWS if row is None else np.array([row], dtype=np.intp)
        rows = np.union1d(np.union1d(rows, self._own), own) if len(own) or len(self._own) else rows
        self._own = own
        if len(rows):
            self._ids[rows] = what_if.with_nominated(rows)
        return self._ids


def nominated_everywhere(what_if: WhatIf, table: NodeTable, nominator: Nominator) -> Int32Array:
    """Return the verdict id of each node with its nominated pods in place, uncached; 0 where there are none."""
    ids, rows = np.zeros(table.n, dtype=np.int32), nominator.rows()
    ids[rows] = what_if.with_nominated(rows)
    return ids
